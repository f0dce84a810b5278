//! The size and the digest of a set of rows.

use tidegate_model::{DeviceKey, ProductId, ReleaseId};

use crate::attempt::Attempt;
use crate::facts::SeenFacts;
use crate::register_row::Register;
use crate::row_hash;
use crate::seen::Seen;

const ROW_BYTES: usize = 64;
const OUTCOME_BYTES: usize = 32;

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
            Self { devices: 1, attempts: 0, bytes, digest: row_hash::of_device(product, key, seen) }
        })
    }

    pub(crate) fn of_attempt(release: &ReleaseId, key: &DeviceKey, attempt: Option<&Attempt>) -> Self {
        attempt.map_or_else(Self::default, |attempt| {
            let history = OUTCOME_BYTES * attempt.outcomes.len() + size_of_val(&attempt.failures[..]);
            let bytes = (ROW_BYTES + key.as_str().len() + history) as u64;
            Self { devices: 0, attempts: 1, bytes, digest: row_hash::of_attempt(release, key, attempt) }
        })
    }

    pub(crate) fn of_register(key: &str, register: Option<&Register>) -> Self {
        register.map_or_else(Self::default, |register| {
            let bytes = register_bytes(key, &register.value) as u64;
            Self { devices: 0, attempts: 0, bytes, digest: row_hash::of_register(key, register) }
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

pub(crate) fn device_bytes(key: &DeviceKey, facts: &SeenFacts) -> u64 {
    (ROW_BYTES + key.as_str().len() + facts.as_bytes().len()) as u64
}

/// The size of a register. An empty one does not exist.
pub(crate) const fn register_bytes(key: &str, value: &[u8]) -> usize {
    if value.is_empty() { 0 } else { ROW_BYTES + key.len() + value.len() }
}
