//! The queue of devices that may join a roster.

use std::collections::BTreeMap;

use indexmap::IndexSet;
use rustc_hash::FxBuildHasher;
use tidegate_model::{DeviceKey, Position, Timestamp};

use super::entry::{Slices, Traits};
use super::{Change, Claim};
use crate::limits::{ADMIT_KEYS_MAX, ROSTER_KEYS_MAX};

/// A device's place in the queue. The order of the fields is the order of admission.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    /// False for all devices, unless records can limit the roster.
    pub(super) is_unregistered: bool,
    /// False for a dismissed device.
    pub(super) is_new: bool,
    pub(super) position: Position,
    pub(super) key: DeviceKey,
}

/// A device that matches the stage and is not on its roster.
#[derive(Clone)]
pub(super) struct Candidate {
    pub(super) rank: Rank,
    pub(super) details: Details,
    /// When it leaves the active window; `None` if it is registered and has no sighting.
    pub(super) expires_at: Option<Timestamp>,
}

/// What many candidates have in common.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Details {
    pub(super) slices: Slices,
    pub(super) traits: Traits,
    /// Whether it has a sighting since the stage opened.
    pub(super) is_present: bool,
    pub(super) is_in_share: bool,
    pub(super) claim: Claim,
}

#[derive(Clone, Copy, Debug)]
struct Queued {
    /// An index into [`Candidates::details`].
    details: usize,
    expires_at: Timestamp,
}

/// An `Option` would make [`Queued`] half as large again.
const NEVER: Timestamp = Timestamp::from_millis(i64::MAX);

/// The first [`ROSTER_KEYS_MAX`] candidates.
#[derive(Clone, Debug, Default)]
pub(super) struct Candidates {
    queue: BTreeMap<Rank, Queued>,
    details: IndexSet<Details, FxBuildHasher>,
    /// The lowest rank that did not fit. The queue is complete below it.
    dropped_from: Option<Rank>,
}

impl Candidates {
    pub(super) fn apply(&mut self, Candidate { rank, details, expires_at }: Candidate, change: Change) {
        if change == Change::Remove {
            self.queue.remove(&rank);
        } else if self.dropped_from.as_ref().is_none_or(|dropped| rank < *dropped) {
            self.queue
                .insert(rank, Queued { details: self.details.insert_full(details).0, expires_at: expires_at.unwrap_or(NEVER) });
        }
        if self.queue.len() > ROSTER_KEYS_MAX {
            self.dropped_from = self.queue.pop_last().map(|(rank, _)| rank);
        }
    }

    /// Removes expired devices from the front, where they would accumulate. A new sighting adds them again. Returns whether there were any.
    pub(super) fn expire(&mut self, now: Timestamp) -> bool {
        let before = self.queue.len();
        while let Some(first) = self.queue.first_entry().filter(|first| first.get().expires_at <= now) {
            first.remove();
        }
        self.queue.len() < before
    }

    pub(super) fn needs_refill(&self) -> bool {
        self.dropped_from.is_some() && self.queue.len() < ADMIT_KEYS_MAX
    }

    pub(super) fn in_order(&self, only_registered: bool, now: Timestamp) -> impl Iterator<Item = (&Rank, &Details)> {
        let allowed = self.queue.iter().take_while(move |(rank, _)| !(only_registered && rank.is_unregistered));
        allowed.filter(move |(_, queued)| now < queued.expires_at).map(|(rank, queued)| (rank, &self.details[queued.details]))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn candidate(position: usize) -> Candidate {
        let key = DeviceKey::new(&position.to_string()).unwrap();
        Candidate {
            rank: Rank { is_unregistered: true, is_new: true, position: Position(position as u64), key },
            details: Details::default(),
            expires_at: None,
        }
    }

    #[test]
    fn a_full_queue_admits_nobody_ahead_of_a_dropped_device() {
        let mut candidates = Candidates::default();
        (0..=ROSTER_KEYS_MAX).for_each(|position| candidates.apply(candidate(position), Change::Add));
        (0..ROSTER_KEYS_MAX - ADMIT_KEYS_MAX).for_each(|position| candidates.apply(candidate(position), Change::Remove));
        candidates.apply(candidate(ROSTER_KEYS_MAX + 1), Change::Add);
        let last = candidates.in_order(false, Timestamp::from_secs(0)).last().unwrap().0;
        assert_eq!(last.key.as_str(), (ROSTER_KEYS_MAX - 1).to_string());
        assert!(!candidates.needs_refill());
        candidates.apply(candidate(ROSTER_KEYS_MAX - 1), Change::Remove);
        assert!(candidates.needs_refill());
    }
}
