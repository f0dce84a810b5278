//! The details behind a rollout's [status](crate::status): counts, gate verdicts and what each gate lacks. These texts are not stored.

use std::cmp::Reverse;
use std::fmt;

use tidegate_fleet::totals::add_totals;
use tidegate_fleet::{CrashStats, FleetState};
use tidegate_machine::{ReasonCode, State, stopped_slices};
use tidegate_model::{CellState, Gate, Held, Lack, Principal, ReleaseId, RolloutState, Selector, Stage, StageState, Timestamp};

use crate::device_reports::DeviceReports;
use crate::due::{Round, needs_counts};
use crate::engine::{Finding, TestVerdict, table};
use crate::gate::{self, Verdict};
use crate::gate_counts::{Counts, GateCounts, StageCounts};
use crate::ledger::{Ledger, Summary};
use crate::ledgers::Ledgers;
use crate::limits::FINDINGS_MAX;
use crate::metrics::MetricVerdict;
use crate::queries::Queries;
use crate::rollout_view::RolloutView;
use crate::sequential::excluded_percent;
use crate::status::{Cause, Counters, Status, Statuses};
use crate::update_slots::UpdateSlots;
use crate::{judge, quota};

/// Open boards that are named. The others are counted.
const BOARDS_NAMED_MAX: usize = 5;

/// The progress of a rollout.
#[derive(Clone, Debug, PartialEq)]
pub struct Progress {
    /// Lifecycle state.
    pub state: RolloutState,
    /// Name of the stage that it is in.
    pub stage: Option<String>,
    /// Counts for the entire stage.
    pub counts: Counts,
    /// The gate's verdict; `None` without a gate, if it evaluates each cell, or once the attempts have expired.
    pub verdict: Option<Verdict>,
    /// The cells of the stage, as they are listed.
    pub cells: Vec<CellProgress>,
    /// Known devices of the cohort that match the stage.
    pub known: u64,
    /// Size of the roster.
    pub admitted: usize,
    /// Failure codes first reported for this release, with their counts. Includes acknowledged ones.
    pub new_codes: Vec<(String, u64)>,
    /// The next time-driven change, if known.
    pub next_at: Option<Timestamp>,
    /// What the rollout waits for, one line each.
    pub waits: Vec<String>,
    /// The result of each test of its gate, and of each cell and slice that does not pass one, with the cell's domain.
    pub findings: Vec<(Option<String>, Finding)>,
    /// Why it cannot progress, with the current numbers.
    pub held: Option<Held>,
    /// Current outcomes, by the stage in which each device started.
    pub stages: Vec<StageProgress>,
    /// Reported crashes, restarts and uptime.
    pub crash_stats: CrashStats,
}

/// The outcomes of a stage.
#[derive(Clone, Debug, PartialEq)]
pub struct StageProgress {
    /// Its name.
    pub name: String,
    /// Outcomes of the devices that started in it.
    pub outcomes: Counts,
    /// Upper bound of the failure rate in percent, at 95% confidence; `None` unless all devices that tried have succeeded and baked.
    pub excluded_percent: Option<f64>,
}

/// The progress of a cell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CellProgress {
    /// Domain value.
    pub domain: String,
    /// Its state.
    pub state: CellState,
    /// Device counts.
    pub counts: Counts,
    /// The gate's verdict, while the cell is open.
    pub verdict: Option<Verdict>,
}

/// The progress of a rollout at `now`; `None` if there is no such release. Reads all devices of its product.
#[must_use]
pub fn explain(state: &State, fleet_state: &FleetState, release: &ReleaseId, now: Timestamp) -> Option<Progress> {
    let catalog = state.catalog();
    let view = RolloutView::of(catalog, catalog.releases().get(release)?);
    let ledgers = Ledgers::of_one(catalog, fleet_state, view, now);
    let (queries, update_slots) = (&Queries::default(), &UpdateSlots::default());
    progress(state, &DeviceReports { catalog, fleet_state, ledgers: &ledgers, queries, update_slots, now }, release)
}

/// Like [`explain`], from a ledger that is complete and up to date.
pub(crate) fn progress(state: &State, reports: &DeviceReports<'_>, release: &ReleaseId) -> Option<Progress> {
    let DeviceReports { catalog, fleet_state, now, .. } = *reports;
    let view = RolloutView::of(catalog, catalog.releases().get(release)?);
    let round = Round::new(state, reports);
    let counted = counted(&round, &view);
    let targets = judge::targets(&view);
    let has_evicted = evicted(fleet_state, &view) > 0;
    let grace = reports.grace(&view);
    let verdict_of = |domain: Option<&str>| {
        let target = targets.iter().find(|target| target.domain == domain).filter(|_| !has_evicted)?;
        let verdict = target.verdict(&view, &counted.of(domain), now);
        let is_postponed = grace.is_some() && matches!(verdict, Verdict::Pass | Verdict::Lacks(_));
        Some(if is_postponed { Verdict::Unsettled } else { verdict })
    };
    let cells = cells(&view, &counted, &verdict_of);
    let next_at = round.next_at(&view).filter(|_| view.rollout().state == RolloutState::Active);
    let (statuses, counters) = (Statuses::new(state, now), Counters::of(&round, &view, &counted));
    let status = statuses.of(view.release(), Some(&counters));
    let mut progress = Progress {
        state: view.rollout().state,
        stage: view.stage().map(|stage| stage.name.clone()),
        counts: counted.stage.outcomes(),
        verdict: verdict_of(None),
        known: counted.stage.known,
        cells,
        admitted: tidegate_model::roster::size(view.rollout()) as usize,
        new_codes: fleet_state.new_codes(release).map(|(code, reported)| (code.to_owned(), reported.count)).collect(),
        next_at,
        waits: Vec::new(),
        findings: findings(&view, &counted),
        held: counters.held,
        stages: stages(reports, &view),
        crash_stats: fleet_state.crash_stats(view.release(), now),
    };
    progress.waits = waits(&round, &view, &status, &progress, &counted.stage);
    let misses_devices = |ledger: &Ledger| ledger.rules().is_completed() && ledger.summary().population.admitted.missing > 0;
    if view.is_watched() || view.rollout().gate_failed || reports.ledgers.get(view.release()).is_some_and(misses_devices) {
        progress.waits.extend(reports.details(&view));
        progress.waits.extend(reports.queries.describe(&view));
    } else if let Some(ledger) = reports.ledgers.get(view.release()) {
        let population = Some(&ledger.summary().population).filter(|_| view.rollout().state == RolloutState::Completed);
        progress.waits.extend(population.and_then(crate::engine::retrying_finding));
        progress.waits.extend(population.and_then(crate::engine::acknowledged_finding));
        progress.waits.extend(population.and_then(crate::engine::weak_proof_finding));
        progress.waits.extend(ledger.summary().metrics.iter().map(ToString::to_string));
    }
    let stranded = Some(counted.stage.stranded).filter(|count| *count > 0 && view.rollout().state == RolloutState::Completed);
    progress.waits.extend(stranded.map(|count| {
        format!(
            "targets that are stranded on a higher version: {count}; see `tidegate device versions --product {}`",
            view.release().product
        )
    }));
    progress.waits.extend(late_pacing(&view));
    progress.waits.extend(failures_outside_stages(fleet_state, &view));
    progress.waits.extend(reports.ledgers.get(view.release()).and_then(|ledger| crate::roster::shortfall(&view, ledger)));
    progress.waits.extend(crate::update_slots::describe(catalog, fleet_state, reports.ledgers, view.release(), now));
    let stopped = stopped_slices::of(catalog, release).into_iter();
    progress.waits.extend(stopped.map(|(name, value)| format!("stopped for {name} {value}: these devices no longer count")));
    Some(progress)
}

/// Once a rollout is over, only the tests that go on are shown.
fn findings(view: &RolloutView<'_>, counted: &StageCounts) -> Vec<(Option<String>, Finding)> {
    let is_over = view.rollout().is_past_stages();
    let applies =
        |it: &&Finding| view.rollout().state != RolloutState::RolledBack && (!is_over || table::outlasts_stage(it.test));
    let is_open = |domain: &String| view.rollout().cells.get(domain).is_some_and(|cell| cell.holds_token());
    let of_cells = counted.cells.iter().filter(|(domain, _)| is_open(domain)).flat_map(|(domain, counts)| {
        let unmet = counts.findings.iter().filter(|it| it.reading.verdict > TestVerdict::Go);
        unmet.map(move |finding| (Some(domain), finding))
    });
    let all = counted.stage.findings.iter().map(|finding| (None, finding)).chain(of_cells).filter(|(_, it)| applies(it));
    let mut all: Vec<_> = all.map(|(domain, finding)| (domain.cloned(), finding.clone())).collect();
    all.sort_by_key(|(domain, it)| (domain.is_some() || it.slice.is_some()).then_some(Reverse(it.reading.verdict)));
    all.truncate(FINDINGS_MAX);
    all
}

/// Which devices need a slot after the last gate.
fn late_pacing(view: &RolloutView<'_>) -> Option<String> {
    let open = &view.rollout().open_boards;
    let names = open.iter().take(BOARDS_NAMED_MAX).map(|board| if board.is_empty() { "(none)" } else { board });
    let others =
        Some(open.len().saturating_sub(BOARDS_NAMED_MAX)).filter(|more| *more > 0).map(|more| format!(" and {more} more"));
    let devices = match open.len() {
        0 => "further devices".to_owned(),
        _ => format!("devices of other boards or models than {}{}", Vec::from_iter(names).join(", "), others.unwrap_or_default()),
    };
    tidegate_model::late_pacing::is_in_force(view.rollout())
        .then(|| format!("{devices} get it in steps, as the first of them prove it"))
}

/// Only a sequential test counts the attempts that began when no stage was open.
fn failures_outside_stages(fleet_state: &FleetState, view: &RolloutView<'_>) -> Option<String> {
    let counts = *fleet_state.outcomes(&view.release().id).get(&None)?;
    (counts.failed > 0 && !view.has_test()).then(|| {
        format!(
            "outside its stages: {} succeeded, {} failed ({} rolled back)",
            counts.succeeded, counts.failed, counts.rolled_back
        )
    })
}

/// The evidence stored with the last verdict, or else this node's current counts.
pub(crate) fn counted(round: &Round<'_>, view: &RolloutView<'_>) -> StageCounts {
    let (reports, evidence) = (round.reports, &view.rollout().evidence);
    // The controller does not count a stage without a gate, but the operator who advances it needs the numbers.
    let is_under_way = view.is_watched() && view.rollout().stage_state != StageState::Pending;
    let mut counted = if is_under_way { reports.counted(view) } else { round.counted(view) };
    if !evidence.is_empty() {
        counted.stage.set_outcomes(evidence.of(None));
        let cells = view.rollout().cells.keys();
        cells.for_each(|domain| counted.cells.entry(domain.clone()).or_default().set_outcomes(evidence.of(Some(domain))));
    } else if needs_counts(view) && evicted(reports.fleet_state, view) > 0 {
        counted.stage.set_outcomes(from_totals(reports.fleet_state, view, counted.stage.outcomes().silent));
        // Cells have no totals.
        counted.cells.values_mut().for_each(|cell| cell.set_outcomes(Counts::default()));
    }
    counted
}

/// The number of attempts at a finished release of which only the totals remain. The ledger takes their devices for untried.
fn evicted(fleet_state: &FleetState, view: &RolloutView<'_>) -> u64 {
    let is_finished = matches!(view.rollout().state, RolloutState::Completed | RolloutState::RolledBack);
    let attempts = fleet_state.attempts_at(&view.release().id).filter(|_| is_finished);
    attempts.map_or(0, |attempts| attempts.forgotten.iter().map(|(_, totals)| totals.attempted).sum())
}

/// The counts of the current stage from the stored totals. `untried` devices of the stage have no stored attempt.
fn from_totals(fleet_state: &FleetState, view: &RolloutView<'_>, untried: u64) -> Counts {
    // A sequential test counts the devices of all stages.
    let has_test = view.has_test();
    let mut counts = Counts { silent: untried.saturating_sub(evicted(fleet_state, view)), ..Counts::default() };
    for (stage, totals) in fleet_state.outcomes(&view.release().id) {
        if stage.is_some_and(|stage| has_test || stage == view.rollout().stage_index) {
            add_totals(&mut counts, &totals);
        }
    }
    counts
}

fn cells(
    view: &RolloutView<'_>,
    counted: &StageCounts,
    verdict_of: &impl Fn(Option<&str>) -> Option<Verdict>,
) -> Vec<CellProgress> {
    let Some(domains) = view.stage().and_then(|stage| stage.domains.as_ref()) else { return Vec::new() };
    let cell = |value: &String| CellProgress {
        domain: value.clone(),
        state: view.rollout().cells.get(value).map_or(CellState::Closed, |cell| cell.state),
        counts: counted.of(Some(value)).outcomes(),
        verdict: verdict_of(Some(value)),
    };
    domains.values.iter().map(cell).collect()
}

fn stages(reports: &DeviceReports<'_>, view: &RolloutView<'_>) -> Vec<StageProgress> {
    // A sequential test also counts crashes and silence as failures. The stored totals outlast the attempts, which are evicted.
    let has_attempts = reports.fleet_state.attempts_at(&view.release().id).is_none_or(|attempts| attempts.rows.attempts > 0)
        && evicted(reports.fleet_state, view) == 0;
    let ledger = reports.ledgers.get(view.release()).filter(|_| has_attempts && view.has_test());
    let outcomes = match ledger {
        Some(ledger) => {
            let summary = ledger.summary();
            let by_stage = if view.rollout().gate_failed { &summary.by_stage_with_strikes } else { &summary.by_stage };
            by_stage.iter().map(|(stage, outcomes)| (Some(*stage), *outcomes)).collect()
        }
        None => reports.fleet_state.outcomes(&view.release().id),
    };
    // A device that has crashed, or has no outcome, may yet fail.
    let has_trouble = |summary: &Summary| {
        summary.crashes.updated.now.affected + summary.population.admitted.strikes() > 0 || summary.contact.proven.is_most()
    };
    let is_in_doubt = view.rollout().gate_failed || ledger.is_some_and(|ledger| has_trouble(ledger.summary()));
    // So may one that is still baking: a release that cuts devices off looks like that until they are overdue.
    let is_baking = ledger.is_some_and(|ledger| ledger.summary().population.admitted.soaking > 0);
    let stage = |(index, stage): (u32, &Stage)| {
        let is_in_doubt = is_in_doubt || is_baking && index >= view.rollout().stage_index;
        let outcomes = outcomes.get(&Some(index)).copied().unwrap_or_default();
        let excludes = outcomes.failed + outcomes.running == 0 && outcomes.succeeded > 0 && !is_in_doubt;
        let excluded_percent = excludes.then(|| excluded_percent(outcomes.succeeded));
        StageProgress { name: stage.name.clone(), outcomes, excluded_percent }
    };
    (0..).zip(&view.policy.stages).map(stage).collect()
}

/// Why a gate paused the rollout. Lists the new problems that are not acknowledged.
fn pause_cause(fleet_state: &FleetState, view: &RolloutView<'_>, counts: &GateCounts) -> String {
    let (rollout, id) = (view.rollout(), &view.release().id);
    match ReasonCode::of(view.release()) {
        Some(ReasonCode::LateTrouble) => "devices of a passed stage are failing".to_owned(),
        Some(ReasonCode::MoreCrashes) => "its devices crash or restart more than similar devices".to_owned(),
        Some(ReasonCode::MoreSilent) => "too many of its devices have gone silent".to_owned(),
        Some(ReasonCode::QueryFailed) => "its Prometheus query is out of bounds".to_owned(),
        Some(ReasonCode::MetricFailed) => {
            "a metric of its devices is beyond its limit (to accept that, first raise `metrics` in its policy)".to_owned()
        }
        Some(ReasonCode::NewProblem) => {
            let baseline = rollout.acknowledged_at.map(|at| fleet_state.baseline(id, at));
            let codes = fleet_state.new_codes(id).filter(|(_, reports)| !reports.is_acknowledged(baseline));
            let codes = codes.filter(|(_, reports)| reports.reporters_in(rollout.stage_index).next().is_some());
            let codes = codes.map(|(code, _)| code).collect::<Vec<_>>().join(", ");
            format!("of a new problem ({})", if codes.is_empty() { "reported before this node stored evidence" } else { &codes })
        }
        _ => {
            let stored = rollout.evidence.failed_test.as_ref().map(|failed| failed.test);
            let test = stored.or_else(|| Some(gate::failure(&counts.findings)?.test));
            test.map_or_else(|| "its gate failed".to_owned(), |test| format!("its gate failed ({})", Verdict::Fail(test)))
        }
    }
}

/// One line for each condition that interrupts the rollout, and then the details of its stage.
fn waits(
    round: &Round<'_>,
    view: &RolloutView<'_>,
    status: &Status<'_>,
    progress: &Progress,
    counts: &GateCounts,
) -> Vec<String> {
    let (id, state) = (&view.release().id, view.rollout().state);
    if matches!(state, RolloutState::RolledBack | RolloutState::Completed) {
        return Vec::new();
    }
    let is_suspended = state == RolloutState::Active && round.freezes.stop(view.release(), round.now);
    let suspends = |cause: &str| is_suspended.then(|| format!("{cause}: ramps and bakes are suspended"));
    let lines = status.conditions.iter().filter_map(|condition| match condition.cause {
        Cause::NotPublished | Cause::PublishFailed | Cause::AwaitingRelease => {
            Some("a draft: it waits to be published".to_owned())
        }
        Cause::GateFailed => {
            let cause = pause_cause(round.reports.fleet_state, view, counts) + &status.in_slice();
            let back = if status.no_rollback().is_some() { "rollout withdraw" } else { "rollback" };
            let blames_devices =
                !matches!(ReasonCode::of(view.release()), Some(ReasonCode::QueryFailed | ReasonCode::MetricFailed));
            let again = view.rollout().acknowledged_at.filter(|_| blames_devices);
            let again = again.map(|_| " once the devices that keep failing are under a `repair` hold");
            Some(format!("paused, because {cause}: use `{back}`, or `resume --acknowledge`{}", again.unwrap_or_default()))
        }
        Cause::Paused => Some("paused: it waits for resume".to_owned()),
        Cause::Scheduled => Some(format!("its trigger fires at {}", condition.until?)),
        Cause::FilesMissing => Some("a missing file of its bundle: see `tidegate explain files-missing`".to_owned()),
        Cause::ReportsRefused => Some(format!("capacity: {}", quota::held(round.catalog, id)?.message)),
        Cause::Disabled => suspends("the release is disabled"),
        Cause::Recalled => suspends("its bundle is recalled"),
        Cause::Frozen => suspends("a freeze of its targets"),
        Cause::OnHold | Cause::Suspended if status.cause() == condition.cause => suspends("a hold on its targets"),
        Cause::UnauthenticatedReports => Some(format!(
            "no gate passes by itself, because the product has review but accepts reports of unproven devices: \
             use `tidegate rollout advance {id}`, or require device identity"
        )),
        Cause::AwaitingResends => Some(format!(
            "reports may have been refused: it waits until {} for devices to resend them. Reported failures still stop it",
            condition.until?
        )),
        _ => None, // The stage's lines or the status message cover the others.
    });
    let mut waits: Vec<String> = lines.collect();
    // Lines about the stage would promise progress.
    let stands_still =
        [Cause::Scheduled, Cause::ReportsRefused, Cause::AwaitingResends].into_iter().any(|cause| status.has(cause));
    if state == RolloutState::Active && !stands_still {
        waits.extend(stage_waits(round, view, progress, counts));
    }
    waits
}

fn stage_waits(round: &Round<'_>, view: &RolloutView<'_>, progress: &Progress, counts: &GateCounts) -> Vec<String> {
    let mut waits = Vec::new();
    let Some(stage) = view.stage() else { return waits };
    if !view.is_stage_open() {
        let reach = if stage.selector == Selector::default() { "" } else { ", which would offer it to the whole cohort" };
        waits.push(format!("its last stage has passed: it waits for complete{reach}"));
        return waits;
    }
    if let Some(ends_at) = view.exposure_ends_at().filter(|ends_at| *ends_at > round.now) {
        waits.push(format!("the ramp of stage {} ends at {ends_at}", stage.name));
    }
    if crate::after::completes_at(view).is_some_and(|at| crate::after::completes(view, at)) {
        waits.push("it completes when its ramp ends".to_owned());
        return waits;
    } else if stage.gate.is_none() {
        waits.push(format!("stage {} has no gate: it waits for advance", stage.name));
    } else if stage.automatic_gate().is_none() {
        waits.push(format!("stage {} waits for advance, and pauses if devices fail", stage.name));
        return waits;
    }
    let targets = judge::targets(view);
    // During a freeze the end of a bake is unknown.
    let until = |domain: Option<&str>, verdict| {
        let end = targets.iter().find(|target| target.domain == domain).and_then(judge::GateTarget::bake_ends_at);
        let end =
            end.filter(|end| *end > round.now && verdict == Verdict::Baking && !round.freezes.stop(view.release(), round.now));
        let end = end.filter(|_| domain.is_some() || !(counts.is_stalled() || counts.awaits_crashes()));
        end.map(|end| format!(" until {end}")).unwrap_or_default()
    };
    let describe = |verdict| describe(verdict, counts, progress.held.is_some());
    waits.extend(progress.verdict.map(|verdict| format!("stage {}: {}{}", stage.name, describe(verdict), until(None, verdict))));
    waits.extend(stage.gate.as_ref().and_then(|gate| missing_approvals(gate, view)));
    for cell in &progress.cells {
        waits.push(match cell.verdict {
            Some(verdict) => format!("domain {}: {verdict}{}", cell.domain, until(Some(&cell.domain), verdict)),
            None => format!("domain {}: {}", cell.domain, state_of_cell(cell.state)),
        });
    }
    waits
}

/// Who has approved the open stage, until it has enough approvals.
fn missing_approvals(gate: &Gate, view: &RolloutView<'_>) -> Option<String> {
    let names: Vec<&str> = view.rollout().approvals.iter().map(Principal::as_str).collect();
    let by = if names.is_empty() { String::new() } else { format!(" ({})", names.join(", ")) };
    let (given, needed, release) = (names.len(), gate.approvals, &view.release().id);
    (given < needed as usize).then(|| format!("{given} of {needed} approvals{by}: tidegate rollout approve {release}"))
}

fn describe(verdict: Verdict, counts: &GateCounts, is_held: bool) -> String {
    match verdict {
        Verdict::Unsettled | Verdict::Baking if counts.awaits_crashes() => {
            "devices have crashed, so it neither grows nor passes until it is clear whether that recurs".to_owned()
        }
        Verdict::Unsettled | Verdict::Baking if counts.awaits_metric() => {
            "neither grows nor passes until devices report every metric that it limits".to_owned()
        }
        Verdict::Unsettled if counts.metrics == MetricVerdict::InDoubt => {
            "neither grows nor passes while a device metric is in doubt".to_owned()
        }
        Verdict::Unsettled if counts.is_growing && counts.stalls_in_slice() && !counts.is_braked => {
            "grows only outside the stalled slice; `rollout advance` would offer the release to that one too".to_owned()
        }
        Verdict::Unsettled if counts.is_growing && (counts.is_braked || counts.is_stalled()) => {
            "admits no more devices until more outcomes are known, because some have failed, stalled or are missing".to_owned()
        }
        Verdict::Baking if counts.is_stalled() => "cannot pass while so many devices are stalled or missing".to_owned(),
        Verdict::Unsettled if counts.is_growing && is_held => "does not grow while it is held".to_owned(),
        Verdict::Unsettled if counts.is_growing => "grows as devices stay healthy".to_owned(),
        Verdict::Unsettled if counts.known == 0 => "no known devices".to_owned(),
        Verdict::Unsettled => format!("waits for the outcome of {} of {} known devices", counts.awaited, counts.known),
        Verdict::Fail(_) | Verdict::Baking | Verdict::Lacks(_) | Verdict::Finishing | Verdict::Pass => verdict.to_string(),
    }
}

fn state_of_cell(state: CellState) -> &'static str {
    match state {
        CellState::Closed => "closed: waits for its turn, and for the other domains of its exclusion",
        CellState::Open | CellState::Settled => "open",
        CellState::Passed => "passed",
        CellState::Failed => "failed",
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Fail(test) => table::failure(*test),
            Self::Unsettled => "waiting for more outcomes",
            Self::Baking => "baking",
            Self::Lacks(Lack::Sample) => "too few devices have tried",
            Self::Lacks(Lack::Success) => "too few devices have succeeded",
            Self::Lacks(Lack::Approvals) => "waits for approvals",
            Self::Lacks(Lack::Devices) => "no known devices",
            Self::Finishing => "passes when its devices have finished updating",
            Self::Pass => "passes",
        })
    }
}
