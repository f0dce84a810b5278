//! The closed list of this crate's metrics. No label ever holds a device, a product or anything else that clients choose.

use std::fmt;
use std::time::Duration;

use prometheus_client::encoding::{EncodeLabelSet, EncodeMetric, MetricEncoder};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tidegate_eligibility::Reason;

use crate::check_counters::{Answered, CheckCounters, DurationHistogram, Transport};
use crate::source::TakenIn;

/// Combines the sharded decision counters with the rare errors.
#[derive(Debug)]
struct Checks {
    counters: CheckCounters,
    refused: Family<Answered, Counter>,
}

impl EncodeMetric for Checks {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> Result<(), fmt::Error> {
        self.counters.encode_decided(&mut encoder)?;
        self.refused.encode(encoder)
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Counter
    }
}

/// Counters and gauges of one gateway.
#[derive(Clone, Debug)]
pub struct Metrics {
    counters: CheckCounters,
    refused: Family<Answered, Counter>,
    probes_waited: Counter,
    shed: Counter,
    events: Family<EventOutcome, Counter>,
    connections: Gauge,
    connections_refused: Counter,
}

/// `accepted`, `duplicate`, `queued`, `discarded`, or the error code of a rejected request.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct EventOutcome {
    outcome: &'static str,
}

impl Metrics {
    /// Creates and registers the metrics.
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let this = Self {
            counters: CheckCounters::default(),
            refused: Family::default(),
            probes_waited: Counter::default(),
            shed: Counter::default(),
            events: Family::default(),
            connections: Gauge::default(),
            connections_refused: Counter::default(),
        };
        registry.register(
            "tidegate_gateway_checks",
            "Checks answered, by transport and reason or error code",
            Checks { counters: this.counters.clone(), refused: this.refused.clone() },
        );
        let took = DurationHistogram(this.counters.clone());
        registry.register("tidegate_gateway_check_seconds", "Time from a check's head to its answer", took);
        registry.register(
            "tidegate_gateway_probes_waited",
            "Checks that waited for a freshness probe because the snapshot was too old",
            this.probes_waited.clone(),
        );
        registry.register("tidegate_gateway_shed", "Checks refused because too many were running", this.shed.clone());
        registry.register(
            "tidegate_gateway_events",
            "Install events taken in, by whether they were new, were discarded or wait for the cluster, and requests with events that were refused, by error code",
            this.events.clone(),
        );
        registry.register("tidegate_gateway_connections", "Open device connections", this.connections.clone());
        registry.register(
            "tidegate_gateway_connections_refused",
            "Connections closed at once because too many were open",
            this.connections_refused.clone(),
        );
        this
    }

    pub(crate) fn check_decided(&self, transport: Transport, reason: Reason, took: Duration) {
        self.counters.decided(transport, reason, took);
    }

    pub(crate) fn check_refused(&self, transport: Transport, code: &'static str, took: Duration) {
        self.refused.get_or_create(&Answered { transport, reason: code }).inc();
        self.counters.took(took);
    }

    pub(crate) fn probe_waited(&self) {
        self.probes_waited.inc();
    }

    pub(crate) fn check_shed(&self) {
        self.shed.inc();
    }

    pub(crate) fn events_taken_in(&self, taken_in: TakenIn) {
        let count = |outcome, events: u32| self.events.get_or_create(&EventOutcome { outcome }).inc_by(events.into());
        count("accepted", taken_in.accepted);
        count("duplicate", taken_in.duplicates);
        count("queued", taken_in.queued);
        count("discarded", taken_in.discarded);
    }

    pub(crate) fn events_refused(&self, code: &'static str) {
        self.events.get_or_create(&EventOutcome { outcome: code }).inc();
    }

    pub(crate) fn connection_opened(&self) {
        self.connections.inc();
    }

    pub(crate) fn connection_closed(&self) {
        self.connections.dec();
    }

    pub(crate) fn connection_refused(&self) {
        self.connections_refused.inc();
    }
}
