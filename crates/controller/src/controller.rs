//! The controller of a cluster, with the counters that it keeps between passes.

use std::collections::BTreeMap;

use tidegate_fleet::FleetState;
use tidegate_machine::State;
use tidegate_model::{Command, ControllerStep, ReleaseId, Span, StageState, StepAction, Timestamp, continuous};

use crate::device_failures::DeviceFailures;
use crate::device_reports::DeviceReports;
use crate::due::{Idle, Round, due_by, needs_counts, next_due_by};
use crate::explain::{self, Progress};
use crate::grace::Outage;
use crate::ledgers::{Coverage, Ledgers};
use crate::queries::{DueQuery, Queries, Series};
use crate::rollbacks::Rollbacks;
use crate::rollout_view::RolloutView;
use crate::status::Counters;
use crate::update_slots::UpdateSlots;
use crate::{limits, quota};

/// Computes the commands that are due.
///
/// Between calls it keeps counters, so that a call costs only as much as the devices that have changed. A new controller, such as that of
/// a new leader, first reads all devices once. It comes to the same results, except that it starts the leases of roster slots again,
/// and does not know when a hold ended.
#[derive(Clone, Default)]
pub struct Controller {
    ledgers: Ledgers,
    idle: Idle,
    device_failures: DeviceFailures,
    rollbacks: Rollbacks,
    queries: Queries,
    update_slots: UpdateSlots,
    /// Whether the event log refuses all reports for lack of disk space.
    pub is_log_full: bool,
    /// The latest time in which the cluster took no reports. After it, gated rollouts wait for devices to resend them.
    pub outage: Option<Outage>,
    /// About how many rows one call may scan; `None` for all that it needs. A rollout that is still [scanning](Self::scanning) takes no
    /// step, except to record a freeze, or a failure that the remaining devices cannot refute.
    pub scan_rows_max: Option<u64>,
}

/// What a controller's counters say about a rollout.
#[derive(Debug)]
pub enum Lookup {
    /// Its progress.
    Found(Box<Progress>),
    /// They are incomplete. Call again.
    Scanning,
    /// It has none. Call [`explain()`](crate::explain()).
    Untracked,
}

/// Whether the command passes a gate, or admits more than the canaries, on reports that one person could have invented.
fn needs_operator(state: &State, reports: &DeviceReports<'_>, command: &Command) -> bool {
    let Command::ControllerStep(ControllerStep { release, step, .. }) = command else { return false };
    let Some(stored) = state.catalog().releases().get(release) else { return false };
    // After the last gate, these steps only serve the waitlist.
    if stored.body.rollout.stage_state == StageState::Passed || !state.trust().distrusts_gates(&stored.body.product) {
        return false;
    }
    match step {
        StepAction::Pass { .. } | StepAction::OpenBoards(_) => true,
        StepAction::Admit { .. } => reports.slots(&RolloutView::of(state.catalog(), stored)).is_some_and(|it| it.has_earned()),
        _ => false, // No other step widens a rollout because of reports.
    }
}

impl Controller {
    /// A controller for tools that have neither Prometheus nor device metrics: it takes the gates' limits on them to hold.
    #[must_use]
    pub fn offline() -> Self {
        Self { queries: Queries::assumed_to_hold(), ..Self::default() }
    }

    /// The same for a tool that records no checks either: it takes every device that reports on a release to have had its offer.
    /// No device can ask it for a slot, so it opens the share of a stage at once.
    #[must_use]
    pub fn without_checks() -> Self {
        let mut controller = Self::offline();
        controller.ledgers.assumes_offers = true;
        controller
    }

    /// The Prometheus queries to run now. Pass each result to [`Self::record_query`].
    #[must_use]
    pub fn take_due_queries(&mut self, state: &State, now: Timestamp) -> Vec<DueQuery> {
        self.queries.take_due(state.catalog(), now)
    }

    /// Records the series that a query returned, or why it failed. A step may then be due.
    pub fn record_query(&mut self, query: &DueQuery, result: Result<Vec<Series>, String>, now: Timestamp) {
        self.queries.record(query, result, now);
        self.idle.forget(&query.release);
    }

    /// The commands due at `now`, in order: one per log entry, at most one per release. Apply them and call again until the result
    /// is empty, which takes a bounded number of rounds. A `CONFLICT` means a concurrent write: call again.
    #[must_use]
    pub fn due(&mut self, state: &State, fleet_state: &FleetState, now: Timestamp) -> Vec<Command> {
        let mut commands = quota::holds_due(state, fleet_state, self.is_log_full, now);
        commands.extend(self.device_failures.due(state.catalog(), fleet_state, now));
        commands.extend(self.rollbacks.due(state.catalog(), fleet_state, self.outage, self.is_log_full, now));
        let (reports, idle) = self.update(state, fleet_state, now, self.slice_rows());
        commands.extend(due_by(state, &reports, idle).into_iter().filter(|command| !needs_operator(state, &reports, command)));
        // Without reports, no slot can be known to be free.
        if !self.is_log_full {
            commands.extend(self.update_slots.due(state.catalog(), fleet_state, &self.ledgers, now));
        }
        // Stopping a bad release must not wait for the steps of other rollouts.
        commands.sort_by_key(|command| !is_gate_failure(command));
        commands.truncate(limits::COMMANDS_MAX);
        commands
    }

    /// The next time after `now` at which a command may become due without new input. While a scan is pending, that is at once.
    #[must_use]
    pub fn next_due(&mut self, state: &State, fleet_state: &FleetState, now: Timestamp) -> Option<Timestamp> {
        // The next slice is left to `due`, which can act on it.
        let scan_rows_max = if self.scan_rows_max.is_some() { 0 } else { u64::MAX };
        let others = self.rollbacks.next_due(now).into_iter().chain(self.update_slots.next_due(now));
        let (reports, idle) = self.update(state, fleet_state, now, scan_rows_max);
        if reports.ledgers.incomplete().next().is_some() {
            return Some(now.plus(Span::from_millis(1)));
        }
        next_due_by(state, &reports, idle).into_iter().chain(others).min()
    }

    /// Like [`explain()`](crate::explain()), but reads no devices if the controller keeps counters for the rollout. It ignores
    /// [`Self::scan_rows_max`].
    #[must_use]
    pub fn explain(&mut self, state: &State, fleet_state: &FleetState, release: &ReleaseId, now: Timestamp) -> Option<Progress> {
        match self.look_up_after(state, fleet_state, release, now, u64::MAX)? {
            Lookup::Found(progress) => Some(*progress),
            Lookup::Scanning | Lookup::Untracked => explain::explain(state, fleet_state, release, now),
        }
    }

    /// The progress of a rollout from its counters; `None` if there is no such release. Scans one slice if they are incomplete.
    #[must_use]
    pub fn look_up(&mut self, state: &State, fleet_state: &FleetState, release: &ReleaseId, now: Timestamp) -> Option<Lookup> {
        match self.look_up_after(state, fleet_state, release, now, 0)? {
            Lookup::Scanning => self.look_up_after(state, fleet_state, release, now, self.slice_rows()),
            lookup @ (Lookup::Found(_) | Lookup::Untracked) => Some(lookup),
        }
    }

    /// The counters of those of `releases` that have complete ones. With [`Self::scan_rows_max`] it scans nothing.
    #[must_use]
    pub fn counters(
        &mut self,
        state: &State,
        fleet_state: &FleetState,
        releases: &[ReleaseId],
        now: Timestamp,
    ) -> BTreeMap<ReleaseId, Counters> {
        let (reports, _) = self.update(state, fleet_state, now, self.scan_rows_max.map_or(u64::MAX, |_| 0));
        let (catalog, round) = (state.catalog(), Round::new(state, &reports));
        let views = releases.iter().filter_map(|id| Some(RolloutView::of(catalog, catalog.releases().get(id)?)));
        views
            .filter(|view| has_counters(view) && reports.ledgers.coverage(view.release()) == Some(Coverage::All))
            .map(|view| (view.release().id.clone(), Counters::of(&round, &view, &explain::counted(&round, &view))))
            .collect()
    }

    /// Whether its gates have learned the same from their fleets as those of another. A gate keeps what it has learned until its rollout
    /// changes, so a new controller may count the same devices differently.
    #[must_use]
    pub fn has_learned_as(&self, other: &Self) -> bool {
        self.ledgers.learned().eq(other.ledgers.learned())
    }

    /// The releases whose counters were incomplete at the end of the last call.
    pub fn scanning(&self) -> impl Iterator<Item = &ReleaseId> {
        self.ledgers.incomplete()
    }

    /// How many device rows this controller has read so far, as a measure of its work.
    #[must_use]
    pub fn rows_read(&self) -> u64 {
        self.ledgers.rows_read
    }

    /// How often it has judged a rollout so far.
    #[must_use]
    pub fn rollouts_judged(&self) -> u64 {
        self.idle.judged
    }

    fn slice_rows(&self) -> u64 {
        self.scan_rows_max.unwrap_or(u64::MAX)
    }

    fn look_up_after(
        &mut self,
        state: &State,
        fleet_state: &FleetState,
        release: &ReleaseId,
        now: Timestamp,
        scan_rows_max: u64,
    ) -> Option<Lookup> {
        let (reports, _) = self.update(state, fleet_state, now, scan_rows_max);
        Some(match reports.ledgers.coverage(&state.catalog().releases().get(release)?.body) {
            Some(Coverage::All) => Lookup::Found(Box::new(explain::progress(state, &reports, release)?)),
            Some(Coverage::Failures(_) | Coverage::Part) => Lookup::Scanning,
            None => Lookup::Untracked,
        })
    }

    fn update<'a>(
        &'a mut self,
        state: &'a State,
        fleet_state: &'a FleetState,
        now: Timestamp,
        scan_rows_max: u64,
    ) -> (DeviceReports<'a>, &'a mut Idle) {
        let catalog = state.catalog();
        let under_way = catalog.releases().values().filter(|stored| continuous::is_monitored(catalog, &stored.body));
        let rollouts = under_way.map(|stored| RolloutView::of(catalog, stored)).filter(needs_ledger);
        let stale = self.ledgers.update(catalog, fleet_state, rollouts, self.outage, now, scan_rows_max);
        self.idle.retain(&stale, now);
        let Self { ledgers, queries, update_slots, idle, .. } = self;
        (DeviceReports { catalog, fleet_state, ledgers, queries, update_slots, now }, idle)
    }
}

/// Whether the status of a rollout needs the controller's counters. A paused one keeps them.
#[must_use]
pub fn has_counters(view: &RolloutView<'_>) -> bool {
    view.is_watched() && needs_ledger(view)
}

fn needs_ledger(view: &RolloutView<'_>) -> bool {
    view.stage().is_some_and(|stage| stage.exposure.needs_roster()) || needs_counts(view)
}

/// Whether the command stops a release because its gate failed.
#[must_use]
pub fn is_gate_failure(command: &Command) -> bool {
    matches!(command, Command::ControllerStep(step) if matches!(step.step, StepAction::Fail { .. }))
}
