//! The hash of each kind of row.

use crate::attempt::Attempt;
use crate::register_row::Register;
use crate::seen::Seen;
use siphasher::sip::SipHasher13;
use std::hash::{Hash, Hasher as _};
use tidegate_model::{DeviceKey, ProductId, ReleaseId};

/// Equal on all 64-bit little-endian platforms.
pub(crate) fn hash(value: &impl Hash) -> u64 {
    let mut hasher = SipHasher13::new();
    value.hash(&mut hasher);
    hasher.finish()
}

pub(crate) fn of_device(product: &ProductId, key: &DeviceKey, seen: &Seen) -> u64 {
    let releases = [&seen.runs, &seen.offered].map(|release| release.as_ref().map_or("", ReleaseId::as_str));
    hash(&(product.as_str(), key.as_str(), seen.at.as_millis(), seen.facts.as_bytes(), releases))
}

pub(crate) fn of_attempt(release: &ReleaseId, key: &DeviceKey, attempt: &Attempt) -> u64 {
    if attempt.attempted_in.is_empty() && attempt.outcomes.is_empty() {
        return 0;
    }
    let ending = attempt.outcomes.last().map(|outcome| outcome.ending);
    hash(&(release.as_str(), key.as_str(), &attempt.attempted_in, attempt.failures.len(), ending))
}

pub(crate) fn of_register(key: &str, register: &Register) -> u64 {
    hash(&(key, register.revision, &register.value))
}
