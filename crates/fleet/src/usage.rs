//! The size of each product's evidence.
//!
//! A size is what a row counts against the quota: about what it takes in a snapshot. It does not depend on the node.

use tidegate_model::ProductId;

use crate::FleetState;
use crate::event::Sighting;
use crate::facts::SeenFacts;
use crate::layered::TableId;
use crate::sum::{Sum, device_bytes};

const ID_BYTES: u64 = 24;

/// What a product has stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Seen devices.
    pub devices: u64,
    /// Attempts, one per device and release.
    pub attempts: u64,
    /// Event ids that have not expired.
    pub event_ids: u64,
    /// The size of all these, and of its registers.
    pub bytes: u64,
}

impl FleetState {
    /// What a product has stored. It reads no rows.
    #[must_use]
    pub fn usage(&self, product: &ProductId) -> Usage {
        self.products.get(product).map_or_else(Usage::default, |product| {
            let (Sum { devices, attempts, bytes, .. }, event_ids) = (product.totals, self.ids.count(product.table));
            Usage { devices, attempts, event_ids, bytes: bytes + event_ids * ID_BYTES }
        })
    }

    /// The number of event ids that are retained for deduplication.
    #[must_use]
    pub fn ids_remembered(&self) -> u64 {
        self.products.values().map(|product| product.table).chain([TableId::SHARED]).map(|table| self.ids.count(table)).sum()
    }

    /// By how many bytes recording a sighting would enlarge its product.
    #[must_use]
    pub fn growth(&self, sighting: &Sighting) -> u64 {
        let bytes = |facts: &SeenFacts| device_bytes(&sighting.device, facts);
        let before = self.device(&sighting.product, &sighting.device).map_or(0, |seen| bytes(&seen.facts));
        bytes(&SeenFacts::of(sighting)).saturating_sub(before)
    }
}
