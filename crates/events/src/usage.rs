//! What each product has stored, and the digests of this node's state.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidegate_controller::Shedding;
use tidegate_fleet::Usage;
use tidegate_model::{FleetLimits, ProductId};

use crate::events::Events;
use crate::limits::CAPACITY_INTERVAL;

/// The fleet state of one product.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProductUsage {
    /// The product.
    pub product: ProductId,
    /// Seen devices.
    pub devices: u64,
    /// Attempts, one per device and release.
    pub attempts: u64,
    /// Event ids that are retained for deduplication.
    pub event_ids: u64,
    /// What counts against the quota.
    pub bytes: u64,
    /// The limits in force.
    pub limits: FleetLimits,
    /// What is refused.
    pub shedding: Shedding,
}

/// Reacts to changes of capacity. A new quota or a full disk changes neither the catalog nor the evidence, so nothing else would.
pub(crate) async fn watch_capacity(service: Arc<Events>) {
    let mut before = (false, BTreeMap::new());
    loop {
        tokio::time::sleep(CAPACITY_INTERVAL).await;
        let capacity = |usage: ProductUsage| (usage.product, (usage.limits.quota_bytes, usage.shedding >= Shedding::Reports));
        let now: (bool, BTreeMap<_, _>) =
            (service.log.status().is_disk_low, service.fleet_usage().into_iter().map(capacity).collect());
        if now == before {
            continue;
        }
        service.records.notify_changed();
        let has_room = |product| now.1.get(product).is_some_and(|(_, is_full)| !is_full);
        if before.1.iter().any(|(product, (_, was_full))| *was_full && has_room(product)) {
            service.sightings.forget_recent();
        }
        before = now;
    }
}

impl Events {
    /// The usage of each product, as this node has it.
    #[must_use]
    pub fn fleet_usage(&self) -> Vec<ProductUsage> {
        let (published, fleet_state) = (self.replica.snapshots.load(), self.evidence());
        let usage = |product: &ProductId| {
            let (Usage { devices, attempts, event_ids, bytes }, limits) =
                (fleet_state.usage(product), published.state.fleet_limits(product));
            let shedding = Shedding::at(bytes, limits.quota_bytes);
            ProductUsage { product: product.clone(), devices, attempts, event_ids, bytes, limits, shedding }
        };
        published.state.catalog().products().keys().map(usage).collect()
    }

    /// This node's latest indexes of the event log, each with the digest of the state there, oldest first.
    #[must_use]
    pub fn fleet_digests(&self) -> Vec<(u64, u64)> {
        self.records.digests()
    }
}
