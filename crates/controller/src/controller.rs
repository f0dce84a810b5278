//! The controller of a cluster, with the counters that it keeps between passes.

use tidegate_machine::State;
use tidegate_model::{Command, ReleaseId, RolloutState, Timestamp};

use crate::backoff_holds::Backoffs;
use crate::device_reports::DeviceReports;
use crate::due::{due_by, needs_counts, next_due_by};
use crate::explain::{self, Progress};
use crate::health::Health;
use crate::ledgers::Ledgers;
use crate::limits;
use crate::rollout_view::RolloutView;

/// Computes the commands that are due.
///
/// Between calls it keeps counters, so that a call costs only as much as the devices that have changed. A new controller, such as that of
/// a new leader, first reads all devices once. It comes to the same results, except that it starts the leases of roster slots again.
#[derive(Clone, Default)]
pub struct Controller {
    ledgers: Ledgers,
    backoffs: Backoffs,
}

impl Controller {
    /// The commands due at `now`, in order: one per log entry, at most one per release. Apply them and call again until the result
    /// is empty, which takes a bounded number of rounds. A `CONFLICT` means a concurrent write: call again.
    #[must_use]
    pub fn due(&mut self, state: &State, health: &Health, now: Timestamp) -> Vec<Command> {
        let mut commands = self.backoffs.due(state.catalog(), health, now);
        commands.extend(due_by(state, &self.reports(state, health, now), now));
        commands.truncate(limits::COMMANDS_MAX);
        commands
    }

    /// The next time after `now` at which a command may become due without new input.
    #[must_use]
    pub fn next_due(&mut self, state: &State, health: &Health, now: Timestamp) -> Option<Timestamp> {
        next_due_by(state, &self.reports(state, health, now), now)
    }

    /// Like [`explain()`](crate::explain()), but reads no devices if the controller keeps counters for the rollout.
    #[must_use]
    pub fn explain(&mut self, state: &State, health: &Health, release: &ReleaseId, now: Timestamp) -> Option<Progress> {
        let reports = self.reports(state, health, now);
        match reports.ledgers.get(&state.catalog().releases().get(release)?.body) {
            Some(_) => explain::progress(state, &reports, release, now),
            None => explain::explain(state, health, release, now),
        }
    }

    /// How many device rows this controller has read so far, as a measure of its work.
    #[must_use]
    pub fn rows_read(&self) -> u64 {
        self.ledgers.rows_read
    }

    fn reports<'a>(&'a mut self, state: &'a State, health: &'a Health, now: Timestamp) -> DeviceReports<'a> {
        let catalog = state.catalog();
        // A paused rollout keeps its ledger, so that resuming it needs no scan.
        let is_under_way = |state| matches!(state, RolloutState::Active | RolloutState::Paused);
        let under_way = catalog.releases().values().filter(|stored| is_under_way(stored.body.rollout.state));
        let has_roster = |view: &RolloutView<'_>| view.stage().is_some_and(|stage| stage.exposure.needs_roster());
        let rollouts =
            under_way.map(|stored| RolloutView::of(catalog, stored)).filter(|view| has_roster(view) || needs_counts(view));
        self.ledgers.update(catalog, health, rollouts, now);
        DeviceReports { catalog, health, ledgers: &self.ledgers, now }
    }
}
