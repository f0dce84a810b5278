//! Check metrics, sharded by thread and summed at scrape time. Shared counters would be contended on every check.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use prometheus_client::encoding::{EncodeLabelSet, EncodeLabelValue, EncodeMetric, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use tidegate_eligibility::Reason;

use crate::latency_buckets;

/// Further threads share shards, which is slower but correct.
const SHARDS: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, EncodeLabelValue)]
pub(crate) enum Transport {
    Http,
    Grpc,
}

impl Transport {
    pub(crate) const ALL: [Self; 2] = [Self::Http, Self::Grpc];
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct CheckLabels {
    transport: Transport,
    /// A reason code, or the code of an error: both are fixed sets.
    reason: &'static str,
}

/// Clones share the counters.
#[derive(Clone, Debug, Default)]
pub(crate) struct CheckCounters {
    shards: Arc<[ThreadCounters; SHARDS]>,
    /// Errors are rare, so they need no shards.
    refused: Family<CheckLabels, Counter>,
}

/// One shard, aligned to prevent false sharing.
#[derive(Debug)]
#[repr(align(128))]
struct ThreadCounters {
    decided: [[AtomicU64; Reason::ALL.len()]; Transport::ALL.len()],
    buckets: [AtomicU64; latency_buckets::BUCKETS],
    nanos: AtomicU64,
}

impl Default for ThreadCounters {
    fn default() -> Self {
        let zeros = || std::array::from_fn(|_| AtomicU64::new(0));
        Self {
            decided: std::array::from_fn(|_| zeros()),
            buckets: std::array::from_fn(|_| AtomicU64::new(0)),
            nanos: AtomicU64::new(0),
        }
    }
}

/// The shard of this thread.
fn shard() -> usize {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    thread_local!(static OWN: usize = NEXT.fetch_add(1, Ordering::Relaxed) % SHARDS);
    OWN.with(|own| *own)
}

impl CheckCounters {
    /// Records a decision and its latency.
    pub(crate) fn decided(&self, transport: Transport, reason: Reason, latency: Duration) {
        self.shards[shard()].decided[transport as usize][reason as usize].fetch_add(1, Ordering::Relaxed);
        self.observe_latency(latency);
    }

    /// Records an error and its latency.
    pub(crate) fn refused(&self, transport: Transport, code: &'static str, latency: Duration) {
        self.refused.get_or_create(&CheckLabels { transport, reason: code }).inc();
        self.observe_latency(latency);
    }

    fn observe_latency(&self, latency: Duration) {
        let nanos = u64::try_from(latency.as_nanos()).unwrap_or(u64::MAX);
        let shard = &self.shards[shard()];
        shard.buckets[latency_buckets::bucket(nanos)].fetch_add(1, Ordering::Relaxed);
        shard.nanos.fetch_add(nanos, Ordering::Relaxed);
    }

    fn sum(&self, count: impl Fn(&ThreadCounters) -> &AtomicU64) -> u64 {
        self.shards.iter().map(|shard| count(shard).load(Ordering::Relaxed)).fold(0, u64::wrapping_add)
    }
}

impl EncodeMetric for CheckCounters {
    /// Writes a counter for each transport and reason or error that was counted.
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> Result<(), fmt::Error> {
        for transport in Transport::ALL {
            for reason in Reason::ALL {
                let count = self.sum(|shard| &shard.decided[transport as usize][*reason as usize]);
                if count > 0 {
                    let labels = CheckLabels { transport, reason: reason.as_str() };
                    encoder.encode_family(&labels)?.encode_counter::<NoLabelSet, _, u64>(&count, None)?;
                }
            }
        }
        self.refused.encode(encoder)
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Counter
    }
}

/// Exposes the latencies in [`CheckCounters`] as a histogram.
#[derive(Debug)]
pub(crate) struct DurationHistogram(pub(crate) CheckCounters);

impl EncodeMetric for DurationHistogram {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> Result<(), fmt::Error> {
        let counts = (0..latency_buckets::BUCKETS).map(|at| self.0.sum(|shard| &shard.buckets[at]));
        let buckets: Vec<(f64, u64)> = latency_buckets::bounds().zip(counts).collect();
        let sum = Duration::from_nanos(self.0.sum(|shard| &shard.nanos)).as_secs_f64();
        encoder.encode_histogram::<NoLabelSet>(sum, buckets.iter().map(|(_, count)| count).sum(), &buckets, None)
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Histogram
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use prometheus_client::encoding::text;
    use prometheus_client::registry::Registry;

    use super::*;

    #[test]
    fn the_histogram_sums_all_threads() {
        let counters = CheckCounters::default();
        let mut registry = Registry::default();
        registry.register("t", "Time", DurationHistogram(counters.clone()));
        std::thread::scope(|scope| {
            for micros in [5, 10, 11, 50_000, 9_000_000] {
                let counters = &counters;
                scope.spawn(move || counters.observe_latency(Duration::from_micros(micros)));
            }
        });
        let mut text = String::new();
        text::encode(&mut text, &registry).unwrap();
        for line in
            ["t_sum 9.050026", "t_count 5", "t_bucket{le=\"0.00001\"} 2", "t_bucket{le=\"0.00004\"} 3", "t_bucket{le=\"+Inf\"} 5"]
        {
            assert!(text.contains(&format!("{line}\n")), "{line}: {text}");
        }
    }

    #[test]
    fn more_threads_than_shards_lose_nothing() {
        let counters = CheckCounters::default();
        std::thread::scope(|scope| {
            for _ in 0..3 * SHARDS {
                scope.spawn(|| (0..100).for_each(|_| counters.decided(Transport::Grpc, Reason::Paused, Duration::ZERO)));
            }
        });
        let counted = counters.sum(|shard| &shard.decided[Transport::Grpc as usize][Reason::Paused as usize]);
        assert_eq!((counted, counters.sum(|shard| &shard.buckets[0])), (300 * SHARDS as u64, 300 * SHARDS as u64));
    }
}
