//! All metrics of this crate. No label contains a device, a product or any other client-controlled value.

use std::fmt;
use std::time::Duration;

use prometheus_client::encoding::{EncodeMetric, MetricEncoder};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tidegate_eligibility::Reason;

use crate::check_counters::{CheckCounters, CheckLabels, DurationHistogram, Transport};
use crate::problem::Refusal;
use crate::source::IngestCounts;

/// Combines the sharded decision counters with the rare errors.
#[derive(Debug)]
struct Checks {
    counters: CheckCounters,
    refused: Family<CheckLabels, Counter>,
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
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    counters: CheckCounters,
    refused: Family<CheckLabels, Counter>,
    pub(crate) probes_waited: Counter,
    pub(crate) shed: Counter,
    /// By `outcome`: `accepted`, `duplicate`, `queued`, `discarded`, or the error code of a rejected request.
    events: Family<[(&'static str, &'static str); 1], Counter>,
    pub(crate) connections: Gauge,
    pub(crate) connections_refused: Counter,
}

impl Metrics {
    /// Creates and registers the metrics.
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let build = prometheus_client::metrics::info::Info::new(vec![("version", tidegate_platform::build::get())]);
        registry.register("tidegate_build", "The version and commit of this process", build);
        let this = Self::default();
        registry.register(
            "tidegate_gateway_checks",
            "Checks served, by transport and reason or error code",
            Checks { counters: this.counters.clone(), refused: this.refused.clone() },
        );
        let latency = DurationHistogram(this.counters.clone());
        registry.register("tidegate_gateway_check_seconds", "Check latency, from request headers to response", latency);
        registry.register(
            "tidegate_gateway_probes_waited",
            "Checks that waited for a freshness probe because the snapshot was too old",
            this.probes_waited.clone(),
        );
        registry.register("tidegate_gateway_shed", "Checks refused because too many were running", this.shed.clone());
        registry.register(
            "tidegate_gateway_events",
            "Ingested install events by outcome, and rejected requests by error code",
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

    pub(crate) fn check_decided(&self, transport: Transport, reason: Reason, latency: Duration) {
        self.counters.decided(transport, reason, latency);
    }

    #[inline]
    pub(crate) fn check_ended<T>(&self, transport: Transport, result: &Result<(Reason, T), Refusal>, latency: Duration) {
        match result {
            Ok((reason, _)) => self.check_decided(transport, *reason, latency),
            Err(refusal) => self.check_refused(transport, refusal.code(), latency),
        }
    }

    pub(crate) fn check_refused(&self, transport: Transport, code: &'static str, latency: Duration) {
        self.refused.get_or_create(&CheckLabels { transport, reason: code }).inc();
        self.counters.observe_latency(latency);
    }

    pub(crate) fn events_ingested(&self, counts: IngestCounts) {
        let count = |outcome, events: u32| self.events.get_or_create(&[("outcome", outcome)]).inc_by(events.into());
        count("accepted", counts.accepted);
        count("duplicate", counts.duplicates);
        count("queued", counts.queued);
        count("discarded", counts.discarded);
    }

    pub(crate) fn events_refused(&self, code: &'static str) {
        self.events.get_or_create(&[("outcome", code)]).inc();
    }
}
