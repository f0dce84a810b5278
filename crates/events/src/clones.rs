//! Finds device keys that several machines share.
//!
//! Each node watches the checks that it receives, in memory. What it finds goes into registers, which `discards` writes.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use tidegate_model::identity::BOOT_ATTRIBUTE;
use tidegate_model::{Span, Timestamp};
use tidegate_proto::edge::v1::Sighting;
use tidegate_proto::storage::v1::DiscardedReports;

use crate::discard_counter::CLONE_PREFIX;
use crate::events::Events;
use crate::limits::{CLONE_REGISTERS_PER_PRODUCT, DISCARDS_RECENT_MS};

/// A known clone is recorded again after this time.
const REFRESH_INTERVAL: Span = Span::from_secs(3_600);

impl Events {
    /// The keys that several machines have used recently: `product`, `last_device` and `last_at_ms` of each.
    pub fn clones(&self) -> Vec<DiscardedReports> {
        let since_ms = self.replica.platform.clock.wall_ms() - DISCARDS_RECENT_MS;
        let clones = self.all_discards(CLONE_PREFIX).unwrap_or_default().into_iter().map(|(_, clone)| clone);
        clones.filter(|it| it.last_at_ms >= since_ms && !it.last_device.is_empty()).collect()
    }

    /// Compares the boot id of an admitted check with the earlier ones of its device.
    pub(crate) fn watch_boot(&self, Sighting { product, device, attributes, checked_at_ms, .. }: &Sighting) {
        let Some((boot, at)) = attributes.get(BOOT_ATTRIBUTE).zip(checked_at_ms.map(Timestamp::from_millis)) else { return };
        let hasher = BuildHasherDefault::<DefaultHasher>::new();
        let sender = hasher.hash_one((product, device));
        if !self.discards.boots.reveals_clone(sender, hasher.hash_one(boot), at) {
            return;
        }
        let (key, now) = (format!("{CLONE_PREFIX}{product}/{}", sender % CLONE_REGISTERS_PER_PRODUCT), self.replica.now());
        let (_, stored) = self.stored_discards(&key).unwrap_or_default();
        if Timestamp::from_millis(stored.last_at_ms).plus(REFRESH_INTERVAL) <= now {
            let (product, last_device, last_at_ms) = (product.clone(), device.clone(), now.as_millis());
            self.discards.add_to(key, DiscardedReports { product, last_device, last_at_ms, ..DiscardedReports::default() });
        }
    }
}
