//! Counts the devices of each release by their progress, so that its outcomes can be reported without a scan.
//!
//! Whether a device without an outcome is silent depends on the time of the query. So it is counted under its times, rounded up.

use imbl::OrdMap;
use tidegate_model::{ReleaseId, Timestamp};

use crate::attempt::Attempt;
use crate::bucket::{self, round_up};
use crate::event::Ending;
use crate::layered::TableId;
use crate::limits::{SIGHTING_LAG, TALLY_PROGRESS_BUCKET, TALLY_SEEN_BUCKET};
use crate::seen::{OpenAttempt, Phase, Seen};

/// What the devices of one counter have in common.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Group {
    /// The stage that was open at their first event.
    pub first_in: Option<u32>,
    /// Their previous release.
    pub before: Option<ReleaseId>,
    /// Their progress.
    pub state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
/// How far an attempt has come.
pub enum State {
    /// It has an outcome.
    Ended(Ending),
    /// It has none.
    Open {
        /// Its phase.
        phase: Phase,
        /// When its deadline began, if it has one.
        since: Option<Timestamp>,
        /// When its device was last seen.
        seen_at: Timestamp,
    },
}

/// The counters of one release. None is zero.
#[derive(Clone, Debug, Default)]
pub struct Tally(pub(crate) OrdMap<Group, u64>);

impl Tally {
    pub(crate) fn count(&mut self, group: Group, is_present: bool) {
        bucket::count(&mut self.0, group, is_present);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Each group with its number of devices.
    pub fn iter(&self) -> impl Iterator<Item = (&Group, u64)> {
        self.0.iter().map(|(group, devices)| (group, *devices))
    }
}

impl Attempt {
    /// Repeated crashes may count as a failure, depending on the gate. Such attempts have no counter, and are read one by one.
    pub(crate) fn is_crashing(&self) -> bool {
        self.crashes.len() > 1
    }

    /// How far it has come, if it has no outcome.
    pub fn phase(&self) -> Phase {
        match self.reported_at {
            None => Phase::Offered,
            Some(_) if self.is_downloading => Phase::Downloading,
            Some(_) => Phase::Installing,
        }
    }

    /// Its counter, if it has an outcome.
    pub(crate) fn ended_group(&self) -> Option<Group> {
        let ending = self.outcomes.last().filter(|_| !self.is_crashing())?.ending;
        Some(Group { first_in: self.first_in, before: self.before.clone(), state: State::Ended(ending) })
    }

    pub(crate) fn is_open(&self) -> bool {
        self.outcomes.is_empty() && !self.is_crashing()
    }

    /// An attempt that stands for all of an open counter.
    pub fn like(phase: Phase, since: Option<Timestamp>) -> Self {
        Self {
            began_at: since,
            reported_at: (phase != Phase::Offered).then(|| since.unwrap_or_default()),
            is_downloading: phase == Phase::Downloading,
            is_deferred: since.is_none(),
            ..Self::default()
        }
    }
}

impl Seen {
    /// Copies what the counters need from its attempt at a release.
    pub(crate) fn link(&mut self, release: &ReleaseId, table: TableId, attempt: &Attempt) {
        self.is_offer_open &= self.offered.as_ref() != Some(release);
        self.open_attempts.retain(|open| open.release != *release);
        if attempt.is_open() {
            let (first_in, before, phase) = (attempt.first_in, attempt.before.clone(), attempt.phase());
            let reported_at =
                if phase == Phase::Installing { attempt.reported_at } else { attempt.began_at.or(attempt.reported_at) };
            let (release, is_deferred, has_rebooted) = (release.clone(), attempt.is_deferred, attempt.rebooted_at.is_some());
            self.open_attempts.push(OpenAttempt {
                release,
                table,
                first_in,
                before,
                phase,
                reported_at,
                is_deferred,
                has_rebooted,
            });
        }
    }

    /// The counter of one of its open attempts.
    pub(crate) fn attempt_group(&self, open: &OpenAttempt) -> Group {
        let offered_at = self.offer_of(&open.release).filter(|_| open.phase != Phase::Installing);
        let checked_at = self.checks.filter(|_| open.phase == Phase::Installing && !open.has_rebooted).map(|it| it.last_at);
        let checked_at = checked_at.filter(|at| Some(*at) > open.reported_at).map(|at| at.plus(SIGHTING_LAG));
        let since = open.reported_at.into_iter().chain(offered_at).min().max(checked_at).filter(|_| !open.is_deferred);
        Group { first_in: open.first_in, before: open.before.clone(), state: self.open_state(open.phase, since) }
    }

    /// The release that it was offered and has not tried, and its counter there.
    pub(crate) fn offer_group(&self) -> Option<(&ReleaseId, Group)> {
        let release = self.offered.as_ref().filter(|_| self.is_offer_open)?;
        let state = self.open_state(Phase::Offered, self.offer_of(release));
        Some((release, Group { first_in: None, before: self.runs.clone(), state }))
    }

    fn open_state(&self, phase: Phase, since: Option<Timestamp>) -> State {
        let since = since.map(|since| round_up(since, TALLY_PROGRESS_BUCKET));
        State::Open { phase, since, seen_at: round_up(self.at, TALLY_SEEN_BUCKET) }
    }
}
