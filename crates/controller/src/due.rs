//! Computes the commands that are due.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidegate_machine::settings::SAFE_DEFAULTS;
use tidegate_machine::{ReasonCode, State};
use tidegate_model::{
    Catalog, CellState, CohortId, Command, Evidence, Policy, ProductId, Release, ReleaseId, RolloutState, Stage, StageState,
    StepAction, Stored, Timestamp, Version, continuous, late_pacing,
};

use crate::device_reports::DeviceReports;
use crate::domains::Tokens;
use crate::freeze::Freezes;
use crate::gate_counts::StageCounts;
use crate::ledgers::{Coverage, Unread};
use crate::rollout_view::RolloutView;
use crate::stale::Stale;
use crate::status::Cause;
use crate::{after, domains, held, judge, late, slice_stop};

/// The rollouts for which nothing was due when they were last judged, each with the next time at which that may change.
#[derive(Clone, Default)]
pub(crate) struct Idle {
    until: BTreeMap<ReleaseId, Option<Timestamp>>,
    as_of: Timestamp,
    /// How often a rollout was judged.
    pub(crate) judged: u64,
}

impl Idle {
    /// Keeps the rollouts whose inputs are unchanged and whose time has not come.
    pub(crate) fn retain(&mut self, stale: &Stale, now: Timestamp) {
        let is_forward = self.as_of <= now;
        self.until.retain(|id, until| is_forward && !stale.contains(id) && until.is_none_or(|until| now < until));
        self.as_of = now;
    }

    /// Has the rollout judged again.
    pub(crate) fn forget(&mut self, release: &ReleaseId) {
        self.until.remove(release);
    }
}

/// The commands that are due for all rollouts.
pub(crate) fn due_by(state: &State, reports: &DeviceReports<'_>, idle: &mut Idle) -> Vec<Command> {
    let catalog = state.catalog();
    let round = Round::new(state, reports);
    let mut tokens = Tokens::of(catalog);
    let mut commands = Vec::new();
    for stored in catalog.releases().values().filter(|stored| takes_steps(catalog, &stored.body)) {
        if idle.until.contains_key(&stored.body.id) {
            continue;
        }
        idle.judged += 1;
        let view = RolloutView::of(catalog, stored);
        // A closed cell also waits for other rollouts.
        let has_closed_cell = view.rollout().cells.values().any(|cell| cell.state == CellState::Closed);
        let is_scanning = reports.ledgers.coverage(view.release()).is_some_and(|coverage| coverage != Coverage::All);
        match round.step(&view, &mut tokens) {
            Some(command) => commands.push(command),
            None if has_closed_cell || is_scanning => {}
            None => drop(idle.until.insert(stored.body.id.clone(), round.wakeup(&view))),
        }
    }
    for release in after::awaited(catalog) {
        let stored = catalog.releases().get(&release).map(|stored| RolloutView::of(catalog, stored));
        commands.extend(stored.map(|view| view.command(StepAction::Fire)));
    }
    commands.extend(follow(catalog));
    commands
}

/// The next time at which one may become due without new input.
pub(crate) fn next_due_by(state: &State, reports: &DeviceReports<'_>, idle: &Idle) -> Option<Timestamp> {
    let catalog = state.catalog();
    let round = Round::new(state, reports);
    let active = catalog.releases().values().filter(|stored| takes_steps(catalog, &stored.body));
    let wakeup = |stored: &Stored<Release>| {
        idle.until.get(&stored.body.id).copied().unwrap_or_else(|| round.wakeup(&RolloutView::of(catalog, stored)))
    };
    let has_test = |policy: &Arc<Stored<Policy>>| {
        let is_active = || catalog.releases().get(&policy.body.release).is_some_and(|it| takes_steps(catalog, &it.body));
        policy.body.stages.iter().any(Stage::has_test) && is_active()
    };
    // Only sequential tests depend on which targets are blocked.
    let edge = reports.ledgers.restrictions.next_edge().filter(|_| catalog.policies().values().any(has_test));
    active.filter_map(|stored| wakeup(stored)).chain(edge).min()
}

fn takes_steps(catalog: &Catalog, release: &Release) -> bool {
    release.rollout.state != RolloutState::Paused && continuous::is_monitored(catalog, release)
}

/// Whether a gate or the order of domains depends on the counts of the rollout's current stage.
pub(crate) fn needs_counts(view: &RolloutView<'_>) -> bool {
    let has_gate = view.stage().is_some_and(|stage| stage.gate.is_some() || stage.domains.is_some());
    view.rollout().stage_state != StageState::Pending && (has_gate || late::tests(view).next().is_some())
}

/// Whether a gate still evaluates the counts of the rollout's current stage.
fn is_judged(view: &RolloutView<'_>) -> bool {
    view.is_stage_open() || late::tests(view).next().is_some()
}

/// The inputs of one controller round.
pub(crate) struct Round<'a> {
    pub(crate) catalog: &'a Catalog,
    pub(crate) reports: &'a DeviceReports<'a>,
    pub(crate) now: Timestamp,
    pub(crate) freezes: Freezes<'a>,
    /// Whether all members can store the test that has failed, and a hold that closes a stage.
    has_current_format: bool,
}

impl<'a> Round<'a> {
    pub(crate) fn new(state: &'a State, reports: &'a DeviceReports<'a>) -> Self {
        let (catalog, has_current_format) = (state.catalog(), state.settings().cluster_version >= SAFE_DEFAULTS);
        Round { catalog, reports, now: reports.now, freezes: Freezes::of(catalog, state.log_time()), has_current_format }
    }

    /// The next command for a rollout. Priority: freezes, failures, widening the stage, other verdicts, completion, the held mark.
    fn step(&self, view: &RolloutView<'_>, tokens: &mut Tokens) -> Option<Command> {
        if view.rollout().state == RolloutState::Completed {
            return self.step_after_completion(view);
        }
        if !view.is_running(self.now) {
            return None;
        }
        if self.reports.ledgers.assumes_offers && view.fills_share() {
            return Some(view.command(StepAction::EndPacing));
        }
        if let Some(step) = self.freezes.step(view, self.reports.ledgers.outage, self.now) {
            return Some(view.command(step));
        }
        match self.reports.ledgers.coverage(view.release()) {
            Some(Coverage::Part) => return None,
            Some(Coverage::Failures(unread)) => return self.early_failure(view, unread).map(|step| view.command(step)),
            Some(Coverage::All) | None => {}
        }
        let is_frozen = self.is_suspended(view);
        let counted = self.open_counts(view);
        let judged = judge::step(view, &counted, self.now, is_frozen);
        let has_failed = |step: &Option<StepAction>| matches!(step, Some(StepAction::Fail { .. }));
        let judged = if has_failed(&judged) { judged } else { late::failure(self.catalog, view, &counted).or(judged) };
        if has_failed(&judged)
            && let Some(hold) = slice_stop::due(self.reports, view, &counted)
        {
            return Some(hold);
        }
        // Boards open before the last gate passes, so that their devices are never denied in between.
        let passes = matches!(judged, Some(StepAction::Pass { .. }));
        let boards = passes.then(|| self.reports.slots(view)?.open_boards()).flatten();
        // The rest of a share that is larger than a roster must bake too.
        let rest = (passes && view.fills_share() && !view.has_free_slot()).then_some(StepAction::EndPacing);
        let judged = rest.or(boards).or(judged.map(|step| self.with_evidence(view, step, &counted)));
        let held = || self.mark_held(view, &counted, is_frozen);
        let step = if is_frozen || has_failed(&judged) {
            judged.or_else(held)
        } else {
            let widening = self.roster_step(view, &counted).or_else(|| self.open(view, &counted, tokens));
            // The cause comes before the inconclusive state, so that one notification has both.
            let judged = if matches!(judged, Some(StepAction::Doubt { .. })) { held().or(judged) } else { judged };
            let completion = || after::completes(view, self.now).then_some(StepAction::Complete);
            widening.or(judged).or_else(completion).or_else(held)
        };
        step.map(|step| view.command(step))
    }

    /// A completed rollout fails if its devices do, and gives slots to the devices that need one.
    fn step_after_completion(&self, view: &RolloutView<'_>) -> Option<Command> {
        self.reports.ledgers.coverage(view.release()).filter(|coverage| *coverage == Coverage::All)?;
        let counted = self.counted(view);
        if let Some(failure) = late::failure(self.catalog, view, &counted) {
            let hold = slice_stop::due(self.reports, view, &counted);
            return hold.or_else(|| Some(view.command(self.with_evidence(view, failure, &counted))));
        }
        let step = if !self.is_suspended(view) {
            self.roster_step(view, &counted).or_else(|| self.mark_held(view, &counted, false))
        } else {
            // No slot is given during a grace period, so new devices go on the waitlist, which status names.
            self.reports.grace(view).filter(|_| late_pacing::is_in_force(view.rollout()) && !view.is_watched())?;
            self.reports.slots(view)?.listing(true)
        };
        step.map(|step| view.command(step))
    }

    /// The change of the roster or waitlist that is due, unless it admits devices while the gate's query or a metric is in doubt.
    fn roster_step(&self, view: &RolloutView<'_>, counted: &StageCounts) -> Option<StepAction> {
        let is_paced = view.is_watched() || late_pacing::is_in_force(view.rollout());
        let must_close = || self.reports.slots(view).is_some_and(|slots| slots.observed.closes_stage());
        if !is_paced || view.rollout().is_past_stages() && (view.rollout().is_closed() || must_close()) {
            return None;
        }
        let step = self.reports.roster_step(view, &counted.stage);
        // Ending the waitlist admits its devices.
        step.filter(|step| matches!(step, StepAction::Dismiss(_)) || !counted.stage.awaits_signal())
    }

    /// Whether the rollout may only fail: during a freeze, or a grace period.
    pub(crate) fn is_suspended(&self, view: &RolloutView<'_>) -> bool {
        self.freezes.stop(view.release(), self.now) || self.reports.grace(view).is_some()
    }

    /// A failure that the devices which the ledger still lacks cannot refute. No other step is taken before the ledger is complete.
    fn early_failure(&self, view: &RolloutView<'_>, unread: Unread) -> Option<StepAction> {
        if !is_judged(view) || !needs_counts(view) {
            return None;
        }
        let counted = self.reports.counted_so_far(view, unread);
        let failure = judge::step(view, &counted, self.now, true).or_else(|| late::failure(self.catalog, view, &counted))?;
        Some(self.with_evidence(view, failure, &counted))
    }

    /// The next time at which a command for this active rollout may become due without new input.
    fn wakeup(&self, view: &RolloutView<'_>) -> Option<Timestamp> {
        let held =
            held::edges(self.reports, view).into_iter().filter(|at| *at > self.now && view.rollout().frozen_since.is_none());
        held.chain(self.next_at(view)).min()
    }

    /// The next time at which it may progress or fail without new input.
    pub(crate) fn next_at(&self, view: &RolloutView<'_>) -> Option<Timestamp> {
        let mut instants: Vec<Timestamp> = self.freezes.edges(view.release(), self.now).collect();
        if let Some(grace) = self.reports.grace(view) {
            return instants.into_iter().chain([grace.until]).min();
        }
        instants.extend(view.rollout().stage_opened_at.filter(|_| !view.is_running(self.now)));
        instants.extend(self.reports.next_at(view).filter(|_| view.is_stage_open() || view.stage().is_some_and(Stage::has_test)));
        if view.rollout().frozen_since.is_none() {
            instants.extend(judge::targets(view).iter().flat_map(|target| target.edges(view)));
            instants.extend(after::completes_at(view));
        }
        instants.into_iter().filter(|at| *at > self.now).min()
    }

    /// Attaches the evidence to a verdict.
    fn with_evidence(&self, view: &RolloutView<'_>, mut step: StepAction, counted: &StageCounts) -> StepAction {
        let has_failed = matches!(step, StepAction::Fail { .. });
        if let StepAction::Fail { reason, evidence: Evidence { failed_test: Some(failed), .. }, .. } = &mut step
            && let Some(code @ (ReasonCode::MetricFailed | ReasonCode::QueryFailed)) = ReasonCode::parse(reason)
            && let Some(details) = self.reports.failure_details(view, failed.test)
        {
            *reason = code.with_details(&details);
        }
        if let StepAction::Fail { evidence, .. } | StepAction::Pass { evidence, .. } = &mut step {
            let failed_test = evidence.failed_test.take().filter(|_| self.has_current_format);
            *evidence =
                Evidence { failed_test, ..if evidence.is_empty() { counted.evidence(has_failed) } else { evidence.clone() } };
        }
        step
    }

    /// The counts for the current stage; empty if no gate still evaluates them.
    pub(crate) fn open_counts(&self, view: &RolloutView<'_>) -> StageCounts {
        if is_judged(view) { self.counted(view) } else { StageCounts::default() }
    }

    /// The counts for the current stage, even after its verdict.
    pub(crate) fn counted(&self, view: &RolloutView<'_>) -> StageCounts {
        if needs_counts(view) { self.reports.counted(view) } else { StageCounts::default() }
    }

    /// Records that the rollout is held, or no longer is. The stored numbers are not updated while the cause stays the same.
    fn mark_held(&self, view: &RolloutView<'_>, counted: &StageCounts, is_frozen: bool) -> Option<StepAction> {
        let held = held::held(self.reports, view, counted, is_frozen);
        // Such a hold cannot be stored yet, so only a pause protects devices.
        if held.as_ref().is_some_and(held::Diagnosis::closes_stage) && !self.has_current_format {
            let reason = ReasonCode::MoreSilent.as_str().to_owned();
            return Some(StepAction::Fail { domain: None, reason, evidence: counted.evidence(true) });
        }
        // Other causes are not judged during a freeze, so clearing one would announce progress that was not made.
        let recorded = view.rollout().held().map(|held| Cause::of_held(&held));
        let recorded = recorded.filter(|cause| !is_frozen || *cause == Cause::ReportsRefused);
        let closes = held.as_ref().is_some_and(held::Diagnosis::closes_stage);
        let is_recorded =
            held.as_ref().map(held::Diagnosis::cause) == recorded && (is_frozen || closes == view.rollout().is_closed());
        let can_be_held = if view.rollout().is_past_stages() {
            !is_frozen && view.rollout().frozen_since.is_none()
        } else {
            view.is_stage_open()
        };
        (can_be_held && !is_recorded)
            .then(|| StepAction::SetHeld(held.map(|held| held.with_advice(self.catalog, view.release()))))
    }

    fn open(&self, view: &RolloutView<'_>, counted: &StageCounts, tokens: &mut Tokens) -> Option<StepAction> {
        if !view.is_stage_open() {
            return None;
        }
        let devices: BTreeMap<String, u64> = counted.cells.iter().map(|(value, counts)| (value.clone(), counts.known)).collect();
        let opening = domains::to_open(self.catalog, tokens, view, &devices);
        (!opening.is_empty()).then_some(StepAction::OpenCells(opening))
    }
}

/// For each follower the lowest version that it lacks: the others come after it, in the next rounds.
fn follow(catalog: &Catalog) -> Vec<Command> {
    let mut lowest: BTreeMap<(ProductId, CohortId), (Version, &Stored<Release>, StepAction)> = BTreeMap::new();
    let followed: BTreeSet<(&ProductId, &CohortId)> =
        catalog.cohorts().values().filter_map(|stored| Some((&stored.body.product, stored.body.follows.as_ref()?))).collect();
    for stored in catalog.releases().values().filter(|stored| followed.contains(&(&stored.body.product, &stored.body.cohort))) {
        let release = &stored.body;
        let Some(product) = catalog.products().get(&release.product) else { continue };
        for step in after::followers(catalog, release) {
            let StepAction::Follow { cohort } = &step else { continue };
            let Some(version) = after::version_of(catalog, &product.body, release) else { continue };
            let follower = (release.product.clone(), cohort.clone());
            if lowest.get(&follower).is_none_or(|(found, _, _)| version.is_below(found)) {
                lowest.insert(follower, (version, stored, step));
            }
        }
    }
    lowest.into_values().map(|(_, stored, step)| RolloutView::of(catalog, stored).command(step)).collect()
}
