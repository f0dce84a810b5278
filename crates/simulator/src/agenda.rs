//! Virtual time: the scheduled actions of devices, and the random numbers that they draw.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use rand_distr::{Binomial, Distribution as _};
use tidegate_fleet::EventKind;
use tidegate_model::{Ppm, Span, Timestamp};

/// Something that a device does, or a message of it that arrives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Action {
    /// A check that may change something.
    Check,
    /// A check that only keeps the device's sighting fresh.
    Refresh,
    /// It reports progress.
    Progress(EventKind),
    /// Its wait ends, and it installs.
    Resume,
    /// Its attempt fails.
    Fail,
    /// It has restarted after the installation.
    Boot,
    /// The fault appears on a device that runs the release.
    Break,
    /// It crashes, and will this many more times.
    Crash(u8),
    /// A message reaches the cluster.
    Arrive(Message),
}

/// What a device sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Message {
    /// An install event, dated by the device's clock.
    Event { id: u64, kind: EventKind, at: Timestamp },
    /// A check, dated by the node that answered it.
    Sighting { is_updated: bool, is_offered: bool, is_refresh: bool, at: Timestamp, memory: Option<u64> },
}

/// Actions in order of time, then of scheduling.
#[derive(Default)]
pub(crate) struct Agenda {
    queue: Queue,
    /// The same for each [`Action::Refresh`] and its arrival.
    refreshes: Queue,
    scheduled: u64,
}

type Queue = BinaryHeap<Reverse<(Timestamp, u64, usize, Action)>>;

impl Agenda {
    pub(crate) fn push(&mut self, at: Timestamp, device: usize, action: Action) {
        self.scheduled += 1;
        let is_refresh = matches!(action, Action::Refresh | Action::Arrive(Message::Sighting { is_refresh: true, .. }));
        let queue = if is_refresh { &mut self.refreshes } else { &mut self.queue };
        queue.push(Reverse((at, self.scheduled, device, action)));
    }

    /// Removes the next action, if it is due by `until`.
    pub(crate) fn pop(&mut self, until: Timestamp) -> Option<(Timestamp, usize, Action)> {
        let queue = if self.refreshes.peek() > self.queue.peek() { &mut self.refreshes } else { &mut self.queue };
        queue.peek().filter(|Reverse((at, ..))| *at <= until)?;
        queue.pop().map(|Reverse((at, _, device, action))| (at, device, action))
    }

    /// When a device next does more than refresh its sighting.
    pub(crate) fn next_at(&self) -> Option<Timestamp> {
        self.queue.peek().map(|Reverse((at, ..))| *at)
    }

    pub(crate) fn next_refresh_at(&self) -> Option<Timestamp> {
        self.refreshes.peek().map(|Reverse((at, ..))| *at)
    }

    /// True if devices have nothing left to do but refresh their sightings.
    pub(crate) fn is_idle(&self) -> bool {
        self.queue.is_empty()
    }
}

/// The seeded random numbers of one run.
pub(crate) struct Random(ChaCha8Rng);

impl Random {
    pub(crate) fn new(seed: u64) -> Self {
        Self(ChaCha8Rng::seed_from_u64(seed))
    }

    /// Uniform in `0..bound`; zero if that is empty.
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.0.random_range(0..bound.max(1))
    }

    pub(crate) fn happens(&mut self, share: Ppm) -> bool {
        self.0.random_range(0..1_000_000) < share.get()
    }

    /// Uniform from `min` to `max`.
    pub(crate) fn between(&mut self, min: Span, max: Span) -> Span {
        min.plus(Span::from_millis(self.below(max.as_millis().saturating_sub(min.as_millis()).saturating_add(1))))
    }

    pub(crate) fn binomial(&mut self, count: u64, chance: f64) -> u64 {
        Binomial::new(count, chance.clamp(0.0, 1.0)).map_or(0, |binomial| binomial.sample(&mut self.0).min(count))
    }
}

/// This percentage of a span.
pub(crate) fn percent_of(span: Span, percent: u64) -> Span {
    Span::from_millis(span.as_millis().saturating_mul(percent) / 100)
}
