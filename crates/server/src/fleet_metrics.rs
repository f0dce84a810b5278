//! Metrics of each product's fleet state. Product ids are safe as labels: only operators create them.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use tidegate_events::{ProductUsage, Shedding};
use tidegate_fleet::status::{Cause, FleetStatus};
use tidegate_model::ProductId;

use crate::gauges::{Sampled, Series};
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

/// Samples the products that are nearest to their quota.
pub(crate) fn sample(mut products: Vec<ProductUsage>) -> [Sampled; 4] {
    products.sort_by_key(|usage| Reverse((u128::from(usage.bytes) << 32).checked_div(usage.limits.quota_bytes.into())));
    products.truncate(PRODUCTS_MEASURED_MAX);
    GAUGES.map(|(name, help, read)| {
        (name, help, products.iter().map(|usage| (vec![("product", usage.product.to_string())], read(usage))).collect())
    })
}

/// Samples what needs attention, for the products with the most.
pub(crate) fn attention(statuses: &BTreeMap<ProductId, Arc<FleetStatus>>) -> Sampled {
    let series = statuses.iter().flat_map(|(product, status)| {
        Cause::ALL.map(|cause| {
            let devices = status.findings.iter().filter(|finding| finding.cause == cause).map(|finding| finding.devices).sum();
            (vec![("product", product.to_string()), ("cause", cause.as_str().to_owned())], devices)
        })
    });
    let mut series: Vec<Series> = series.collect();
    series.sort_by_key(|(_, devices)| Reverse(*devices));
    series.truncate(PRODUCTS_MEASURED_MAX);
    ("tidegate_fleet_attention_devices", "Devices of a product that need attention, by cause", series)
}
