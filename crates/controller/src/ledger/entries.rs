//! How many devices have each entry, now and later.
//!
//! An entry is large, and is scheduled for many deadlines. So each is stored once, and the schedule has its number.

use std::collections::BTreeMap;

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;
use tidegate_model::Timestamp;

use super::Change;
use super::entry::{Entry, Period};
use tidegate_fleet::bucket::add;

#[derive(Clone, Debug)]
pub(super) struct Entries {
    pub(super) now: Timestamp,
    /// Every entry so far, with its current count. Its index is its number.
    counts: IndexMap<Entry, i64, FxBuildHasher>,
    /// The numbers of those whose count is not zero, in an order that does not depend on the order of reports.
    current: BTreeMap<Entry, usize>,
    /// Future changes of the counts.
    scheduled: BTreeMap<(Timestamp, usize), i64>,
    /// The scheduled times at which a step may become due.
    wakeups: BTreeMap<Timestamp, i64>,
    /// The latest deadline that the counts treat as past.
    pub(super) latest_past: Option<Timestamp>,
    /// The entries of the row that was removed last, which still count. Its next version usually adds most of them again.
    removed: Vec<(Entry, Period)>,
}

impl Entries {
    pub(super) fn new(now: Timestamp) -> Self {
        let (counts, current, scheduled, wakeups, removed) = Default::default();
        Self { now, counts, current, scheduled, wakeups, latest_past: None, removed }
    }

    pub(super) fn current(&self) -> impl Iterator<Item = (Entry, u64)> + Clone {
        let count = |number: usize| u64::try_from(self.counts[number]).expect("only rows that were added are removed");
        self.current.iter().map(move |(entry, number)| (*entry, count(*number)))
    }

    pub(super) fn next_wakeup(&self) -> Option<Timestamp> {
        self.wakeups.keys().next().copied()
    }

    pub(super) fn apply(&mut self, entry: Entry, period: Period, change: Change) {
        if change == Change::Remove {
            self.removed.push((entry, period));
        } else if let Some(index) = self.removed.iter().position(|removed| *removed == (entry, period)) {
            self.removed.swap_remove(index);
        } else {
            self.add(entry, period, 1);
        }
    }

    pub(super) fn flush_removed(&mut self) {
        while let Some((entry, period)) = self.removed.pop() {
            self.add(entry, period, -1);
        }
    }

    fn add(&mut self, entry: Entry, period: Period, delta: i64) {
        let number = self.counts.get_index_of(&entry).unwrap_or_else(|| self.counts.insert_full(entry, 0).0);
        match period.from {
            Some(from) => self.add_at(from, number, delta),
            None => self.add_now(number, delta),
        }
        if let Some(until) = period.until {
            self.add_at(until, number, -delta);
        }
        if let Some(at) = entry.wakeup(period).filter(|at| *at > self.now) {
            add(&mut self.wakeups, at, delta);
        }
    }

    fn add_at(&mut self, at: Timestamp, number: usize, delta: i64) {
        if at > self.now {
            return add(&mut self.scheduled, (at, number), delta);
        }
        self.latest_past = self.latest_past.max(Some(at));
        self.add_now(number, delta);
    }

    fn add_now(&mut self, number: usize, delta: i64) {
        let (entry, count) = self.counts.get_index_mut(number).expect("no entry loses its number");
        *count += delta;
        if *count == 0 {
            self.current.remove(entry);
        } else if *count == delta {
            self.current.insert(*entry, number);
        }
    }

    /// Returns whether any count changed.
    pub(super) fn advance(&mut self, now: Timestamp) -> bool {
        self.flush_removed();
        self.now = now;
        let scheduled = self.scheduled.len();
        while let Some(first) = self.scheduled.first_entry().filter(|first| first.key().0 <= now) {
            let ((at, number), delta) = first.remove_entry();
            self.add_at(at, number, delta);
        }
        while let Some(first) = self.wakeups.first_entry().filter(|first| *first.key() <= now) {
            self.latest_past = self.latest_past.max(Some(first.remove_entry().0));
        }
        self.scheduled.len() < scheduled
    }
}
