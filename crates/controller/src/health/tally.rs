//! Counts the devices of each release by their progress, so that its outcomes can be reported without a scan.
//!
//! Whether a device without an outcome is silent depends on the time of the query. So it is counted under its times, rounded up.

use imbl::OrdMap;
use tidegate_model::{ReleaseId, Timestamp};

use super::layered::TableId;
use super::seen::{OpenAttempt, Phase, Seen};
use super::trial::Trial;
use crate::bucket::{self, round_up};
use crate::event::Ending;
use crate::limits::{SIGHTING_LAG, TALLY_PROGRESS_BUCKET, TALLY_SEEN_BUCKET};

/// What the devices of one counter have in common.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Group {
    pub(crate) first_in: Option<u32>,
    pub(crate) before: Option<ReleaseId>,
    pub(crate) state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum State {
    Ended(Ending),
    /// `since` is when its deadline began, if it has one.
    Open {
        phase: Phase,
        since: Option<Timestamp>,
        seen_at: Timestamp,
    },
}

/// The counters of one release. None is zero.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tally(pub(super) OrdMap<Group, u64>);

impl Tally {
    pub(super) fn count(&mut self, group: Group, is_present: bool) {
        bucket::count(&mut self.0, group, is_present);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Group, u64)> {
        self.0.iter().map(|(group, devices)| (group, *devices))
    }
}

impl Trial {
    /// Repeated crashes may count as a failure, depending on the gate. Such attempts have no counter, and are read one by one.
    pub(super) fn is_crashing(&self) -> bool {
        self.crashes.len() > 1
    }

    pub(crate) fn phase(&self) -> Phase {
        match self.reported_at {
            None => Phase::Offered,
            Some(_) if self.is_downloading => Phase::Downloading,
            Some(_) => Phase::Installing,
        }
    }

    /// Its counter, if it has an outcome.
    pub(super) fn ended_group(&self) -> Option<Group> {
        let ending = self.outcomes.last().filter(|_| !self.is_crashing())?.ending;
        Some(Group { first_in: self.first_in, before: self.before.clone(), state: State::Ended(ending) })
    }

    pub(super) fn is_open(&self) -> bool {
        self.outcomes.is_empty() && !self.is_crashing()
    }

    /// An attempt that stands for all of an open counter.
    pub(crate) fn like(phase: Phase, since: Option<Timestamp>) -> Self {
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
    pub(super) fn link(&mut self, release: &ReleaseId, table: TableId, trial: &Trial) {
        self.is_offer_open &= self.offered.as_ref() != Some(release);
        self.open_attempts.retain(|open| open.release != *release);
        if trial.is_open() {
            let (first_in, before, phase) = (trial.first_in, trial.before.clone(), trial.phase());
            let reported_at = if phase == Phase::Installing { trial.reported_at } else { trial.began_at.or(trial.reported_at) };
            let (release, is_deferred, has_rebooted) = (release.clone(), trial.is_deferred, trial.rebooted_at.is_some());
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
    pub(super) fn attempt_group(&self, open: &OpenAttempt) -> Group {
        let offered_at = self.offer_of(&open.release).filter(|_| open.phase != Phase::Installing);
        let checked_at = self.checks.filter(|_| open.phase == Phase::Installing && !open.has_rebooted).map(|it| it.last_at);
        let checked_at = checked_at.filter(|at| Some(*at) > open.reported_at).map(|at| at.plus(SIGHTING_LAG));
        let since = open.reported_at.into_iter().chain(offered_at).min().max(checked_at).filter(|_| !open.is_deferred);
        Group { first_in: open.first_in, before: open.before.clone(), state: self.open_state(open.phase, since) }
    }

    /// The release that it was offered and has not tried, and its counter there.
    pub(super) fn offer_group(&self) -> Option<(&ReleaseId, Group)> {
        let release = self.offered.as_ref().filter(|_| self.is_offer_open)?;
        let state = self.open_state(Phase::Offered, self.offer_of(release));
        Some((release, Group { first_in: None, before: self.runs.clone(), state }))
    }

    fn open_state(&self, phase: Phase, since: Option<Timestamp>) -> State {
        let since = since.map(|since| round_up(since, TALLY_PROGRESS_BUCKET));
        State::Open { phase, since, seen_at: round_up(self.at, TALLY_SEEN_BUCKET) }
    }
}
