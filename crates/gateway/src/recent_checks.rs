//! A lock-free table of each device's last recorded check, and of how often it checks, in twelve bytes per slot.
//! A device that finds no slot is recorded again.
//!
//! Buckets form a grid. A device's hash selects two columns, and the part of it that the slot stores selects the row. So the table can
//! double its rows without forgetting a device.

use std::sync::atomic::{AtomicU32, AtomicU64, AtomicUsize, Ordering};

use tidegate_model::cadence::{Cadence, LocalCadence, WAITING_GAP_MIN, advised_gaps};
use tidegate_model::{Span, Timestamp};

use crate::limits::{SIGHTING_SLOTS_MAX, SIGHTINGS_INTERVAL};

const WAYS: usize = 8;
const COLUMNS: usize = 1 << 12;
const TICK_MS: u64 = SIGHTINGS_INTERVAL.as_millis() as u64;

/// The fields of a slot. Ticks wrap after nine hours, so [`RecentChecks::expire`] must free a slot before that.
const DEVICE_BITS: u64 = 0xffff_fc00_0000_0000;
const CONTENT_BITS: u64 = 0x0000_03ff_ffe0_0000;
/// Whether the device had nothing to install.
const IDLE_BIT: u64 = 0x0000_0000_0010_0000;
/// The number of changes in a row, up to three.
const CHANGE_BITS: u64 = 0x0000_0000_000c_0000;
const CONFIRMATION_BITS: u64 = 0x0000_0000_0003_0000;
const TICK_BITS: u64 = 0x0000_0000_0000_ffff;
const FREE: u64 = 0;
/// A slot's pace has the tick of its last check in [`TICK_BITS`], then its [`LocalCadence`], with the interval in ticks.
const GAPS_SHIFT: u32 = 16;
const FOLLOWS_ADVICE_BIT: u64 = 1 << 18;
const INTERVAL_SHIFT: u32 = 19;

pub(crate) struct RecentChecks {
    /// Row by row. The number of rows is a power of two.
    buckets: Box<[Bucket]>,
    /// The pace of each slot.
    paces: Box<[[AtomicU32; WAYS]]>,
    slots_used: AtomicUsize,
}

/// One cache line.
#[derive(Default)]
#[repr(align(64))]
struct Bucket([AtomicU64; WAYS]);

/// How a check relates to the device's last recorded one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Novelty {
    /// The table does not know the device.
    First,
    /// It differs.
    Changed,
    /// It is the same.
    Repeat {
        /// Time since it was recorded, in whole batch intervals.
        age: Span,
        /// What was passed to [`Lookup::store`].
        confirmations: u8,
    },
}

/// The usual interval of a device that checks regularly.
#[derive(Clone, Copy)]
pub(crate) struct Measured {
    pub(crate) interval: Span,
    /// Whether this check has made it regular.
    pub(crate) is_new: bool,
}

/// The result of a lookup.
pub(crate) struct Lookup<'a> {
    pub(crate) novelty: Novelty,
    table: &'a RecentChecks,
    /// The slot and its pace; `None` if both buckets are full.
    slot: Option<(&'a AtomicU64, &'a AtomicU32)>,
    before: u64,
    after: u64,
}

impl Default for RecentChecks {
    fn default() -> Self {
        Self::with_rows(1)
    }
}

impl RecentChecks {
    /// Compares `content` with the device's last one only, so that a return to an earlier state is a change. Both are hashes.
    pub(crate) fn lookup(&self, device: u64, content: u64, now: Timestamp) -> Lookup<'_> {
        let after = (device & DEVICE_BITS) | (content & CONTENT_BITS) | tick(now);
        let column = device as usize % COLUMNS;
        let other_column = column ^ ((device >> (u64::BITS - COLUMNS.ilog2())) as usize | 1);
        let buckets = [self.bucket(device, column), self.bucket(device, other_column)];
        for (slot, pace) in buckets.into_iter().flat_map(|bucket| self.slots(bucket)) {
            let before = slot.load(Ordering::Relaxed);
            if before == FREE || (before ^ after) & DEVICE_BITS != 0 {
                continue;
            }
            let confirmations = ((before & CONFIRMATION_BITS) >> CONFIRMATION_BITS.trailing_zeros()) as u8;
            let is_same = (before ^ after) & CONTENT_BITS == 0;
            let novelty = if is_same { Novelty::Repeat { age: age(before, now), confirmations } } else { Novelty::Changed };
            let changes = (before & CHANGE_BITS) + (1 << CHANGE_BITS.trailing_zeros());
            let after = if is_same { after } else { after | changes.min(CHANGE_BITS) };
            return Lookup { novelty, table: self, slot: Some((slot, pace)), before, after };
        }
        // Choosing the emptier of two buckets lets the table fill to three quarters with hardly a full pair.
        let emptier = buckets.into_iter().max_by_key(|bucket| self.free_slots(*bucket).count());
        Lookup {
            novelty: Novelty::First,
            table: self,
            slot: emptier.and_then(|bucket| self.free_slots(bucket).next()),
            before: FREE,
            after,
        }
    }

    /// Frees the slots older than `age_max` in one column. Consecutive values of `round` cover the table.
    pub(crate) fn expire(&self, round: usize, age_max: Span, now: Timestamp) {
        for slot in self.buckets.iter().skip(round % COLUMNS).step_by(COLUMNS).flat_map(|bucket| &bucket.0) {
            let value = slot.load(Ordering::Relaxed);
            if value != FREE && age(value, now) > age_max && replace(slot, value, FREE) {
                self.slots_used.fetch_sub(1, Ordering::Relaxed);
            }
        }
    }

    /// A copy of twice the size, if this table is three quarters full and may grow. It can miss concurrent stores.
    pub(crate) fn grown(&self) -> Option<Self> {
        let slots = self.buckets.len() * WAYS;
        if slots >= SIGHTING_SLOTS_MAX || self.slots_used.load(Ordering::Relaxed) < slots / 4 * 3 {
            return None;
        }
        let mut grown = Self::with_rows(2 * self.rows());
        for bucket in 0..self.buckets.len() {
            let values = self.slots(bucket).map(|(slot, pace)| (slot.load(Ordering::Relaxed), pace.load(Ordering::Relaxed)));
            for (value, pace) in values.filter(|(value, _)| *value != FREE) {
                let free = grown.free_slots(grown.bucket(value, bucket % COLUMNS)).next();
                let (new_slot, new_pace) = free.expect("each new bucket is filled from one old bucket");
                new_slot.store(value, Ordering::Relaxed);
                new_pace.store(pace, Ordering::Relaxed);
                *grown.slots_used.get_mut() += 1;
            }
        }
        Some(grown)
    }

    fn with_rows(rows: usize) -> Self {
        let paces = (0..rows * COLUMNS).map(|_| Default::default()).collect();
        Self { buckets: (0..rows * COLUMNS).map(|_| Bucket::default()).collect(), paces, slots_used: AtomicUsize::new(0) }
    }

    fn rows(&self) -> usize {
        self.buckets.len() / COLUMNS
    }

    /// The index of a bucket. Uses only the [`DEVICE_BITS`] of `device`.
    fn bucket(&self, device: u64, column: usize) -> usize {
        let row = (device >> DEVICE_BITS.trailing_zeros()) as usize & (self.rows() - 1);
        row * COLUMNS + column
    }

    fn slots(&self, bucket: usize) -> impl Iterator<Item = (&AtomicU64, &AtomicU32)> {
        self.buckets[bucket].0.iter().zip(&self.paces[bucket])
    }

    fn free_slots(&self, bucket: usize) -> impl Iterator<Item = (&AtomicU64, &AtomicU32)> {
        self.slots(bucket).filter(|(slot, _)| slot.load(Ordering::Relaxed) == FREE)
    }
}

impl Lookup<'_> {
    /// Whether this is at least the third change in a row, as when the device reports its uptime.
    pub(crate) fn keeps_changing(&self) -> bool {
        self.after & CHANGE_BITS == CHANGE_BITS
    }

    /// Whether the device had a usual interval before this check.
    pub(crate) fn is_regular(&self) -> bool {
        cadence(self.pace()).usual().is_some()
    }

    fn pace(&self) -> u64 {
        self.slot.filter(|_| self.novelty != Novelty::First).map_or(0, |(_, pace)| pace.load(Ordering::Relaxed).into())
    }

    /// Notes the time of the check, and returns the device's usual interval. Only the gap before an idle check counts that is unchanged,
    /// or follows another idle one of a device that keeps changing. A device that waits for a release is idle unless it polls rapidly,
    /// and faster than `advised`. Concurrent checks may lose a gap, which lengthens the interval.
    pub(crate) fn measure(&mut self, is_idle: bool, is_waiting: bool, advised: Span, now: Timestamp) -> Option<Measured> {
        let (_, pace) = self.slot?;
        let before = self.pace();
        let is_idle = is_idle || is_waiting && age(before, now) >= WAITING_GAP_MIN.min(*advised_gaps(advised).start());
        self.after |= if is_idle { IDLE_BIT } else { 0 };
        let (mut cadence, mut follows_advice) = (cadence(before), before & FOLLOWS_ADVICE_BIT != 0);
        let is_new = cadence.usual().is_none();
        let is_routine = matches!(self.novelty, Novelty::Repeat { .. }) || self.keeps_changing() && self.before & IDLE_BIT != 0;
        if is_routine && is_idle {
            LocalCadence { cadence, follows_advice } =
                LocalCadence { cadence, follows_advice }.after_gap(age(before, now), advised);
        }
        let ticks = (cadence.interval.as_millis() / TICK_MS).min(u64::from(u32::MAX >> INTERVAL_SHIFT));
        let flag = if follows_advice { FOLLOWS_ADVICE_BIT } else { 0 };
        pace.store(
            (ticks << INTERVAL_SHIFT | flag | u64::from(cadence.gaps) << GAPS_SHIFT | tick(now)) as u32,
            Ordering::Relaxed,
        );
        cadence.usual().map(|interval| Measured { interval, is_new })
    }

    /// Makes it the device's last recorded check, with a counter of up to 3. Does nothing if another thread has changed the slot.
    pub(crate) fn store(self, confirmations: u8) {
        let after = self.after | ((u64::from(confirmations) << CONFIRMATION_BITS.trailing_zeros()) & CONFIRMATION_BITS);
        if self.slot.is_some_and(|(slot, _)| replace(slot, self.before, after)) && self.before == FREE {
            self.table.slots_used.fetch_add(1, Ordering::Relaxed);
        }
    }
}

fn cadence(pace: u64) -> Cadence {
    let gaps = ((pace % FOLLOWS_ADVICE_BIT) >> GAPS_SHIFT) as u8;
    Cadence { interval: Span::from_millis((pace >> INTERVAL_SHIFT) * TICK_MS), gaps }
}

fn replace(slot: &AtomicU64, before: u64, after: u64) -> bool {
    slot.compare_exchange(before, after, Ordering::Relaxed, Ordering::Relaxed).is_ok()
}

fn tick(now: Timestamp) -> u64 {
    (now.as_millis().unsigned_abs() / TICK_MS) & TICK_BITS
}

/// A clock that went back makes a slot very old.
fn age(slot: u64, now: Timestamp) -> Span {
    Span::from_millis((tick(now).wrapping_sub(slot) & TICK_BITS) * TICK_MS)
}

#[cfg(test)]
mod tests {
    use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

    use super::*;

    const NOW: Timestamp = Timestamp::from_secs(7);

    fn lookup(table: &RecentChecks, number: u32, now: Timestamp) -> Lookup<'_> {
        table.lookup(BuildHasherDefault::<DefaultHasher>::default().hash_one(number), 0, now)
    }

    #[test]
    fn a_million_devices_fit_into_24_mib_and_survive_its_growth() {
        let mut table = RecentChecks::default();
        assert_eq!(size_of_val(&*table.buckets) + size_of_val(&*table.paces), 384 << 10);
        for number in 0..1_000_000 {
            lookup(&table, number, NOW).store(0);
            if number % 1_024 == 0 {
                table = table.grown().unwrap_or(table);
            }
        }
        assert_eq!(size_of_val(&*table.buckets) + size_of_val(&*table.paces), 24 << 20);
        let missed = (0..1_000_000).filter(|number| lookup(&table, *number, NOW).novelty == Novelty::First).count();
        assert!(missed < 1_000, "{missed}");
    }

    #[test]
    fn old_slots_are_freed_before_their_time_wraps() {
        let (table, hour) = (RecentChecks::default(), Span::from_secs(3_600));
        let later = NOW.plus(hour.times(2));
        lookup(&table, 1, NOW).store(0);
        lookup(&table, 2, NOW.plus(hour)).store(3);
        (0..COLUMNS).for_each(|round| table.expire(round, hour, later));
        assert_eq!(lookup(&table, 1, later).novelty, Novelty::First);
        assert_eq!(lookup(&table, 2, later).novelty, Novelty::Repeat { age: hour, confirmations: 3 });
        assert_eq!(table.slots_used.into_inner(), 1);
    }
}
