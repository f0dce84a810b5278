//! Counts in buckets.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use imbl::OrdMap;
use tidegate_model::{Span, Timestamp};

use crate::limits::{DEADLINE_BUCKET, DEADLINE_EXACT_BELOW};

/// The end of `span`, rounded up so that devices share their scheduled entries.
pub fn end_of(start: Timestamp, span: Span) -> Timestamp {
    let end = start.plus(span);
    if span < DEADLINE_EXACT_BELOW { end } else { round_up(end, DEADLINE_BUCKET) }
}

/// The first multiple of `width` since 1970 that is not before `at`.
pub fn round_up(at: Timestamp, width: Span) -> Timestamp {
    let (epoch, width) = (Timestamp::from_millis(0), width.as_millis().max(1));
    epoch.plus(Span::from_millis(at.since(epoch).as_millis().div_ceil(width).saturating_mul(width)))
}

/// The last multiple of `width` since 1970 that is not after `at`.
pub fn round_down(at: Timestamp, width: Span) -> Timestamp {
    let (epoch, width) = (Timestamp::from_millis(0), width.as_millis().max(1));
    epoch.plus(Span::from_millis(at.since(epoch).as_millis() / width * width))
}

/// Changes the count of a bucket, and removes the bucket if it is then empty.
pub fn add<K: Ord + Copy>(counts: &mut BTreeMap<K, i64>, key: K, delta: i64) {
    match counts.entry(key) {
        Entry::Occupied(count) if *count.get() == -delta => _ = count.remove(),
        entry if delta != 0 => *entry.or_default() += delta,
        Entry::Occupied(_) | Entry::Vacant(_) => {}
    }
}

/// Adds a device to a bucket of a persistent map or removes it, and returns the new count. No bucket is left empty.
pub fn count<K: Ord + Clone>(counts: &mut OrdMap<K, u64>, key: K, is_present: bool) -> u64 {
    let before = counts.get(&key).copied().unwrap_or_default();
    let devices = if is_present { before + 1 } else { before.saturating_sub(1) };
    _ = if devices == 0 { counts.remove(&key) } else { counts.insert(key, devices) };
    devices
}
