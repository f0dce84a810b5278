//! Metrics of each product's fleet state. Product ids are safe as labels: only operators create them.

use std::cmp::Reverse;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;
use tidegate_events::{ProductUsage, Shedding};

use crate::limits::PRODUCTS_MEASURED_MAX;

/// Name, help text and value.
type Definition = (&'static str, &'static str, fn(&ProductUsage) -> u64);

const GAUGES: [Definition; 4] = [
    ("tidegate_fleet_bytes", "Accounted size of a product's fleet state", |usage| usage.bytes),
    ("tidegate_fleet_quota_bytes", "Quota of a product's fleet state", |usage| usage.limits.quota_bytes),
    ("tidegate_fleet_devices", "Devices of a product that were seen", |usage| usage.devices),
    (
        "tidegate_fleet_shedding_level",
        "What a product refuses: 0 nothing, 1 heartbeats, 2 all but failure reports, 3 those too",
        |usage| match usage.shedding {
            Shedding::Nothing => 0,
            Shedding::Heartbeats => 1,
            Shedding::Reports => 2,
            Shedding::Failures => 3,
        },
    ),
];

/// Collects the latest sample, so that the series of a deleted product disappear. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct FleetMetrics(Arc<Mutex<Arc<Vec<ProductUsage>>>>);

impl FleetMetrics {
    /// Replaces the sample.
    pub(crate) fn refresh(&self, mut products: Vec<ProductUsage>) {
        products.sort_by_key(|usage| Reverse((u128::from(usage.bytes) << 32).checked_div(usage.limits.quota_bytes.into())));
        products.truncate(PRODUCTS_MEASURED_MAX);
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(products);
    }
}

impl Collector for FleetMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let products = Arc::clone(&self.0.lock().unwrap_or_else(PoisonError::into_inner));
        for (name, help, read) in GAUGES {
            let mut metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for usage in products.iter() {
                metric.encode_family(&[("product", usage.product.as_str())])?.encode_gauge(&read(usage))?;
            }
        }
        Ok(())
    }
}

impl fmt::Debug for FleetMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FleetMetrics").finish_non_exhaustive()
    }
}
