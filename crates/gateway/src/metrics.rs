//! All metrics of this crate. No label contains a device, a product or any other client-controlled value.

use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tidegate_eligibility::Reason;

use crate::check_counters::{CheckCounters, DurationHistogram, Transport};
use crate::problem::Refusal;
use crate::source::IngestCounts;

/// Counters and gauges of one gateway.
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    pub(crate) checks: CheckCounters,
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
        registry.register("tidegate_gateway_checks", "Checks served, by transport and reason or error code", this.checks.clone());
        let latency = DurationHistogram(this.checks.clone());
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

    #[inline]
    pub(crate) fn check_ended<T>(&self, transport: Transport, result: &Result<(Reason, T), Refusal>, latency: Duration) {
        match result {
            Ok((reason, _)) => self.checks.decided(transport, *reason, latency),
            Err(refusal) => self.checks.refused(transport, refusal.code(), latency),
        }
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
