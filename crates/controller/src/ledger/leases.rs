//! Roster slots whose devices have not been offered the release, and devices that lost theirs.
//!
//! The times are those at which this controller first saw each state, so a new leader starts all leases again.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_fleet::index::min_key;
use tidegate_fleet::limits::SIGHTING_LAG;
use tidegate_model::{DeviceKey, Span, Timestamp};

use super::Change;
use super::candidates::Details;
use crate::limits::LEASES_PER_STAGE_AGE;

/// When the stage opened, and its period.
type Terms = (Timestamp, Span);

/// The state of a device whose slot may be reassigned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Slot {
    /// It is on the roster, and cannot install the release without another offer.
    Leased,
    /// It lost its slot in that state.
    Dismissed,
    /// It lost its slot, but has the release after all.
    Returning,
}

/// A queue of devices for each state: by the end of their lease, or by the time at which they entered the state.
#[derive(Clone, Debug)]
pub(crate) struct Leases {
    by_device: BTreeMap<DeviceKey, (Slot, Timestamp)>,
    queues: BTreeSet<(Slot, Timestamp, DeviceKey)>,
    /// The dismissed devices that could use a slot now, by the time of dismissal: all, and the present ones.
    turns: [BTreeMap<(Timestamp, DeviceKey), Details>; 2],
    pub(super) now: Timestamp,
}

impl Leases {
    pub(super) fn new(now: Timestamp) -> Self {
        Self { by_device: BTreeMap::new(), queues: BTreeSet::new(), turns: Default::default(), now }
    }

    /// Devices that are added in the state that they had in `previous` keep their time.
    pub(super) fn succeed(&mut self, previous: Self) {
        self.by_device = previous.by_device;
    }

    /// A device that is removed and added again in the same state keeps its time.
    pub(super) fn apply(&mut self, key: &DeviceKey, slot: Option<(Slot, Option<Details>)>, change: Change, terms: Terms) {
        let known = self.by_device.get(key).copied();
        match (change, slot, known) {
            (Change::Remove, _, Some((slot, at))) => {
                self.queues.remove(&(slot, at, key.clone()));
                for turns in &mut self.turns {
                    turns.remove(&(at, key.clone()));
                }
            }
            (Change::Add, None, Some(_)) => drop(self.by_device.remove(key)),
            (Change::Add, Some((slot, turn)), _) => {
                let new = if slot == Slot::Leased { lease_end(self.now, terms) } else { self.now };
                let at = known.filter(|(before, _)| *before == slot).map_or(new, |(_, at)| at);
                self.by_device.insert(key.clone(), (slot, at));
                self.queues.insert((slot, at, key.clone()));
                for (turns, turn) in self.turns.iter_mut().zip([turn, turn.filter(|turn| turn.is_present)]) {
                    turns.extend(turn.map(|turn| ((at, key.clone()), turn)));
                }
            }
            (Change::Remove, _, None) | (Change::Add, None, None) => {}
        }
    }

    pub(crate) fn queue(&self, slot: Slot) -> impl Iterator<Item = (Timestamp, &DeviceKey)> {
        self.queue_from(slot, Timestamp::from_millis(0))
    }

    pub(super) fn turns(&self, only_present: bool) -> impl Iterator<Item = (&DeviceKey, &Details)> {
        self.turns[usize::from(only_present)].iter().map(|((_, key), turn)| (key, turn))
    }

    /// The devices whose lease has ended. A lease grows with the stage's age, and would outlast a window. So it ends when blocked
    /// targets are freed or, if it had not lasted a period by then, one period later.
    pub(super) fn expired(&self, unblocked_at: Option<Timestamp>, terms: Terms) -> impl Iterator<Item = &DeviceKey> {
        let until = unblocked_at.map_or(self.now, |at| {
            let least = terms.1.plus(SIGHTING_LAG);
            let age_ms = if self.now < at.plus(least) { least.as_millis().cast_signed() } else { 1 };
            lease_end(Timestamp::from_millis(at.as_millis() - age_ms), terms).max(self.now)
        });
        self.queue(Slot::Leased).take_while(move |(end, _)| *end <= until).map(|(_, key)| key)
    }

    /// When the next lease ends.
    pub(crate) fn next_expiry(&self) -> Option<Timestamp> {
        self.queue_from(Slot::Leased, self.now.plus(Span::from_millis(1))).next().map(|(at, _)| at)
    }

    /// When the offers that came just before a recent dismissal will have been recorded.
    pub(crate) fn next_confirmation(&self) -> Option<Timestamp> {
        let recent = self.queues.range(..(Slot::Returning, Timestamp::from_millis(0), min_key())).next_back();
        let (_, at, _) = recent.filter(|(slot, ..)| *slot == Slot::Dismissed)?;
        Some(at.plus(SIGHTING_LAG)).filter(|at| *at > self.now)
    }

    fn queue_from(&self, slot: Slot, from: Timestamp) -> impl Iterator<Item = (Timestamp, &DeviceKey)> {
        let queued = self.queues.range((slot, from, min_key())..);
        queued.take_while(move |(of, ..)| *of == slot).map(|(_, at, key)| (*at, key))
    }
}

/// A lease that begins later also ends later.
fn lease_end(start: Timestamp, (opened_at, period): Terms) -> Timestamp {
    start.plus(period.max(Span::from_millis(start.since(opened_at).as_millis() / LEASES_PER_STAGE_AGE))).plus(SIGHTING_LAG)
}
