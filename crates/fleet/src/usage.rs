//! The size of each product's evidence.
//!
//! A size is what a row counts against the quota: about what it takes in a snapshot. It does not depend on the node.

use tidegate_model::{DeviceKey, ProductId, ReleaseId};

use crate::attempt::Attempt;
use crate::event::Sighting;
use crate::facts::SeenFacts;
use crate::layered::TableId;
use crate::register_row::Register;
use crate::seen::Seen;
use crate::{FleetState, digest};

const ROW_BYTES: usize = 64;
const ID_BYTES: u64 = 24;
const OUTCOME_BYTES: usize = 32;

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

/// The totals of some rows.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sum {
    pub(crate) devices: u64,
    /// The number of attempts.
    pub attempts: u64,
    pub(crate) bytes: u64,
    pub(crate) digest: u64,
}

impl Sum {
    pub(crate) fn of_device(product: &ProductId, key: &DeviceKey, seen: Option<&Seen>) -> Self {
        seen.map_or_else(Self::default, |seen| {
            let bytes = device_bytes(key, &seen.facts) + seen.history.metrics.bytes() as u64;
            Self { devices: 1, attempts: 0, bytes, digest: digest::of_device(product, key, seen) }
        })
    }

    pub(crate) fn of_attempt(release: &ReleaseId, key: &DeviceKey, attempt: Option<&Attempt>) -> Self {
        attempt.map_or_else(Self::default, |attempt| {
            let history = OUTCOME_BYTES * attempt.outcomes.len() + size_of_val(&attempt.failures[..]);
            let bytes = (ROW_BYTES + key.as_str().len() + history) as u64;
            Self { devices: 0, attempts: 1, bytes, digest: digest::of_attempt(release, key, attempt) }
        })
    }

    pub(crate) fn of_register(key: &str, register: Option<&Register>) -> Self {
        register.map_or_else(Self::default, |register| {
            let bytes = register_bytes(key, &register.value) as u64;
            Self { devices: 0, attempts: 0, bytes, digest: digest::of_register(key, register) }
        })
    }

    /// Replaces a part of the rows.
    pub(crate) fn replace(&mut self, old: Self, new: Self) {
        self.devices = (self.devices + new.devices).saturating_sub(old.devices);
        self.attempts = (self.attempts + new.attempts).saturating_sub(old.attempts);
        self.bytes = (self.bytes + new.bytes).saturating_sub(old.bytes);
        self.digest = self.digest.wrapping_add(new.digest).wrapping_sub(old.digest);
    }
}

fn device_bytes(key: &DeviceKey, facts: &SeenFacts) -> u64 {
    (ROW_BYTES + key.as_str().len() + facts.as_bytes().len()) as u64
}

/// The size of a register. An empty one does not exist.
pub(crate) const fn register_bytes(key: &str, value: &[u8]) -> usize {
    if value.is_empty() { 0 } else { ROW_BYTES + key.len() + value.len() }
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
