//! A lossy, lock-free table of each device's last recorded check. An evicted device is recorded again.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::atomic::{AtomicU64, Ordering};

use crate::limits::{SIGHTING_SLOTS, SIGHTING_WINDOW_TICKS};

/// Slots that a device can use. With one, a seventh of 10,000 devices would evict each other at every check.
const WAYS: usize = 4;
/// A slot has a hash of the device, a hash of its software and offer, and the tick at which it was recorded.
const DEVICE_BITS: u64 = 0xffff_ff00_0000_0000;
const SOFTWARE_BITS: u64 = 0x0000_00ff_ffff_0000;
const TICK_BITS: u64 = 0x0000_0000_0000_ffff;

pub(crate) struct RecentChecks {
    buckets: Box<[Bucket]>,
    /// Batch intervals since the start.
    tick: AtomicU64,
}

/// Aligned, so that a lookup reads one cache line.
#[derive(Default)]
#[repr(align(32))]
struct Bucket([AtomicU64; WAYS]);

/// How a check relates to the device's last recorded one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Novelty {
    /// It differs, or is the first in this window.
    New,
    /// It equals one from an earlier batch interval.
    Repeat,
    /// It equals one from this batch interval.
    Duplicate,
}

/// The result of a lookup.
pub(crate) struct Lookup<'a> {
    pub(crate) novelty: Novelty,
    slot: &'a AtomicU64,
    value: u64,
}

impl Default for RecentChecks {
    fn default() -> Self {
        Self { buckets: (0..SIGHTING_SLOTS / WAYS).map(|_| Bucket::default()).collect(), tick: AtomicU64::new(1) }
    }
}

impl RecentChecks {
    /// Compares `software` with the device's last one only, so that a return to an earlier version is new.
    pub(crate) fn lookup(&self, device: impl Hash, software: impl Hash) -> Lookup<'_> {
        let tick = self.tick.load(Ordering::Relaxed);
        let mut hasher = DefaultHasher::new();
        // With the window, so that the next one invalidates all slots.
        (tick / SIGHTING_WINDOW_TICKS, device).hash(&mut hasher);
        let device = hasher.finish();
        software.hash(&mut hasher);
        let value = (device & DEVICE_BITS) | (hasher.finish() & SOFTWARE_BITS) | (tick & TICK_BITS);
        let Bucket(slots) = &self.buckets[usize::try_from(device % (SIGHTING_SLOTS / WAYS) as u64).expect("a bucket number")];
        for slot in slots {
            let difference = slot.load(Ordering::Relaxed) ^ value;
            let novelty = match difference {
                0 => Novelty::Duplicate,
                _ if difference & !TICK_BITS == 0 => Novelty::Repeat,
                _ if difference & DEVICE_BITS == 0 => Novelty::New,
                _ => continue,
            };
            return Lookup { novelty, slot, value };
        }
        let age = |slot: &&AtomicU64| tick.wrapping_sub(slot.load(Ordering::Relaxed)) & TICK_BITS;
        Lookup { novelty: Novelty::New, slot: slots.iter().max_by_key(age).expect("a bucket has slots"), value }
    }

    /// Starts the next batch interval.
    pub(crate) fn advance(&self) {
        self.tick.fetch_add(1, Ordering::Relaxed);
    }
}

impl Lookup<'_> {
    /// Makes it the device's last recorded check.
    pub(crate) fn store(self) {
        self.slot.store(self.value, Ordering::Relaxed);
    }
}
