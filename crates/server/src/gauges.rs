//! Gauges whose series come and go with products and rollouts.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;

/// Labels and value.
pub(crate) type Series = (Vec<(&'static str, String)>, u64);
/// Name, help text and series.
pub(crate) type Sampled = (&'static str, &'static str, Vec<Series>);

/// Collects the latest sample, so that the series of deleted objects disappear. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Gauges(Arc<Mutex<Arc<Vec<Sampled>>>>);

impl Gauges {
    /// Replaces the sample.
    pub(crate) fn set(&self, gauges: impl IntoIterator<Item = Sampled>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(Vec::from_iter(gauges));
    }
}

impl Collector for Gauges {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let latest = Arc::clone(&self.0.lock().unwrap_or_else(PoisonError::into_inner));
        for (name, help, series) in latest.iter() {
            let mut metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for (labels, value) in series {
                if labels.is_empty() { metric.encode_gauge(value)? } else { metric.encode_family(labels)?.encode_gauge(value)? }
            }
        }
        Ok(())
    }
}
