//! All metrics of this crate. No label value is client-controlled.

use std::sync::atomic::AtomicU64;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

type Level = Gauge<f64, AtomicU64>;

/// Counters and gauges of one edge.
#[derive(Clone, Debug, Default)]
pub(crate) struct Metrics {
    pub(crate) config_version: Gauge,
    pub(crate) objects: Gauge,
    pub(crate) ready: Gauge,
    pub(crate) rollouts_withheld: Gauge,
    pub(crate) connected: Gauge,
    pub(crate) staleness: Level,
    pub(crate) stops: Gauge,
    pub(crate) followers: Gauge,
    pub(crate) clock_alarm: Gauge,
    pub(crate) connects: Counter,
    pub(crate) refused: Counter,
    pub(crate) replaced: Counter,
    pub(crate) advanced: Counter,
    pub(crate) probes: Counter,
    pub(crate) copies: Counter,
    pub(crate) copies_failed: Counter,
    pub(crate) queue: QueueMetrics,
}

/// Metrics of the event queue.
#[derive(Clone, Debug, Default)]
pub(crate) struct QueueMetrics {
    pub(crate) bytes: Gauge,
    pub(crate) rejected: Counter,
    pub(crate) discarded: Counter,
}

impl QueueMetrics {
    pub(crate) fn set_bytes(&self, bytes: u64) {
        self.bytes.set(bytes.try_into().unwrap_or(i64::MAX));
    }
}

impl Metrics {
    /// Creates and registers the metrics.
    pub(crate) fn register(registry: &mut Registry) -> Self {
        let this = Self::default();
        let mut gauge =
            |name: &str, help: &str, gauge: &Gauge| registry.register(format!("tidegate_edge_{name}"), help, gauge.clone());
        gauge("config_version", "Config version of the snapshot", &this.config_version);
        gauge("objects", "Objects of the snapshot", &this.objects);
        gauge("ready", "1 if checks are answered from a fresh snapshot", &this.ready);
        gauge(
            "rollouts_withheld",
            "1 while gated rollouts are withheld because reports cannot be delivered or judged",
            &this.rollouts_withheld,
        );
        gauge("connected", "1 while an upstream is followed", &this.connected);
        gauge("stops", "Stops in force that the snapshot does not hold yet", &this.stops);
        gauge("followers", "Edges and programs that follow this edge", &this.followers);
        gauge("clock_alarm", "1 while the wall clock is far from the upstream's", &this.clock_alarm);
        gauge("events_queued_bytes", "Install events that wait on disk for an upstream", &this.queue.bytes);
        registry.register("tidegate_edge_staleness_seconds", "Proven age of the snapshot; -1: not known", this.staleness.clone());
        let mut counter =
            |name: &str, help: &str, count: &Counter| registry.register(format!("tidegate_edge_{name}"), help, count.clone());
        counter("connects", "Streams opened to upstreams", &this.connects);
        counter("refused", "Streams closed because a message failed verification", &this.refused);
        counter("snapshots", "Full snapshots applied", &this.replaced);
        counter("batches", "Config versions applied as deltas", &this.advanced);
        counter("probes", "Probes that proved an age", &this.probes);
        counter("copies", "Disk copies written", &this.copies);
        counter("copies_failed", "Disk copies that could not be written", &this.copies_failed);
        counter("events_rejected", "Queued install events that the upstream rejected as invalid", &this.queue.rejected);
        counter("events_discarded", "Queued install events that the upstream did not admit as evidence", &this.queue.discarded);
        this
    }
}
