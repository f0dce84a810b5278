//! Turns gate verdicts into controller steps.

use tidegate_machine::ReasonCode;
use tidegate_model::{CellState, Domains, Evidence, FailedTest, Gate, GateTest, Lack, Stage, StageState, StepAction, Timestamp};

use crate::engine::Finding;
use crate::gate::{self, BakeState, Verdict};
use crate::gate_counts::{GateCounts, StageCounts};
use crate::rollout_view::RolloutView;

/// The stage or cell that a gate evaluates.
pub(crate) struct GateTarget<'a> {
    pub(crate) domain: Option<&'a str>,
    pub(crate) gate: Gate,
    /// False for a cell that passes as soon as it settles.
    is_tested: bool,
    /// The gate whose sample decides when it settles.
    settles_by: Gate,
    opened_at: Timestamp,
    settled_at: Option<Timestamp>,
    /// The unmet condition recorded in the rollout.
    shortfall: Option<Lack>,
}

/// The targets to evaluate now, in domain order.
pub(crate) fn targets<'a>(view: &'a RolloutView<'_>) -> Vec<GateTarget<'a>> {
    let Some(stage) = view.stage() else { return Vec::new() };
    let Some(gate) = stage.gate.as_ref().filter(|_| view.is_stage_open()) else { return Vec::new() };
    let Some(domains) = &stage.domains else { return stage_target(view, gate) };
    if view.rollout().all_cells_passed() {
        return if domains.gate_each { Vec::new() } else { stage_target(view, gate) };
    }
    domains.values.iter().filter_map(|value| cell(view, domains, gate, value)).collect()
}

fn stage_target<'a>(view: &RolloutView<'_>, gate: &Gate) -> Vec<GateTarget<'a>> {
    let rollout = view.rollout();
    let Some(opened_at) = view.opened_at() else { return Vec::new() };
    let shortfall = match rollout.stage_state {
        StageState::AwaitingApproval => Some(Lack::Approvals),
        StageState::Inconclusive if ReasonCode::of(view.release()) == Some(ReasonCode::EmptyStage) => Some(Lack::Devices),
        StageState::Inconclusive => Some(Lack::Sample),
        StageState::Pending | StageState::Open | StageState::Baking | StageState::Passed | StageState::Failed => None,
    };
    vec![GateTarget {
        domain: None,
        gate: gate.clone(),
        is_tested: true,
        settles_by: gate.clone(),
        opened_at,
        settled_at: rollout.stage_settled_at,
        shortfall,
    }]
}

fn cell<'a>(view: &RolloutView<'_>, domains: &Domains, gate: &Gate, value: &'a str) -> Option<GateTarget<'a>> {
    let cell = view.rollout().cells.get(value)?;
    match cell.state {
        CellState::Open | CellState::Settled => {}
        CellState::Closed | CellState::Passed | CellState::Failed => return None,
    }
    // Without `gate_each`, a cell passes as soon as it settles.
    let settles_by = gate.clone();
    let gate = if domains.gate_each {
        gate.clone()
    } else {
        Gate { allow_empty: gate.allow_empty, manual: gate.manual, ..Gate::default() }
    };
    let (settled_at, shortfall) = (cell.settled_at, cell.lack);
    Some(GateTarget {
        domain: Some(value),
        gate,
        is_tested: domains.gate_each,
        settles_by,
        opened_at: cell.opened_at?,
        settled_at,
        shortfall,
    })
}

impl GateTarget<'_> {
    pub(crate) fn verdict(&self, view: &RolloutView<'_>, counts: &GateCounts, now: Timestamp) -> Verdict {
        let bake_state = match self.bake_ends_at() {
            None => BakeState::Open,
            Some(ends_at) if now < ends_at && !counts.has_baked => BakeState::Baking,
            Some(_) => BakeState::Baked,
        };
        let findings = if self.is_tested { &counts.findings[..] } else { &[] };
        gate::verdict(&self.gate, counts, findings, bake_state, view.rollout().approvals.len() as u64)
    }

    /// When time alone can change the verdict: at the end of the exposure and of the bake.
    pub(crate) fn edges(&self, view: &RolloutView<'_>) -> impl Iterator<Item = Timestamp> {
        let begins = self.begins_at(view);
        let bake_ends_at = self.settled_at.or(begins).map(|at| at.plus(self.gate.bake));
        [begins, bake_ends_at].into_iter().flatten()
    }

    /// The earliest time to settle: after it opens and the exposure ends.
    pub(crate) fn begins_at(&self, view: &RolloutView<'_>) -> Option<Timestamp> {
        view.exposure_ends_at().map(|ends_at| ends_at.max(self.opened_at))
    }

    /// `None` until it has settled. A pause or freeze postpones the end.
    pub(crate) fn bake_ends_at(&self) -> Option<Timestamp> {
        self.settled_at.map(|at| at.plus(self.gate.bake))
    }

    pub(crate) fn has_test(&self) -> bool {
        self.gate.sequential_test.is_some()
    }

    fn domain(&self) -> Option<String> {
        self.domain.map(str::to_owned)
    }

    fn step(&self, view: &RolloutView<'_>, counts: &GateCounts, now: Timestamp) -> Option<StepAction> {
        let domain = self.domain();
        match self.verdict(view, counts, now) {
            Verdict::Fail(_) => gate::failure(&counts.findings).map(|finding| fail(domain, finding)),
            _ if self.gate.manual => None,
            Verdict::Unsettled => self.settle(view, counts, now),
            Verdict::Baking | Verdict::Finishing => None,
            Verdict::Lacks(lack) => self.doubt(lack),
            Verdict::Pass => Some(StepAction::Pass { domain, evidence: Evidence::default() }),
        }
    }

    fn settle(&self, view: &RolloutView<'_>, counts: &GateCounts, now: Timestamp) -> Option<StepAction> {
        let begins_at = self.begins_at(view)?;
        if now < begins_at {
            return None;
        }
        if gate::is_settled(&self.settles_by, counts) || counts.is_vacuous(&self.gate) {
            return Some(StepAction::Settle { domain: self.domain() });
        }
        let is_over = now >= begins_at.plus(self.gate.bake);
        match self.shortfall {
            _ if counts.known == 0 && is_over => self.doubt(Lack::Devices),
            // It has devices now, but no outcomes yet.
            Some(Lack::Devices) => self.doubt(Lack::Sample),
            Some(Lack::Approvals | Lack::Sample | Lack::Success) | None => None,
        }
    }

    fn doubt(&self, lack: Lack) -> Option<StepAction> {
        // A stage does not record which kind of evidence it lacks.
        let is_evidence = |lack| matches!(lack, Lack::Sample | Lack::Success);
        let is_known = self.shortfall.is_some_and(|known| known == lack || is_evidence(known) && is_evidence(lack));
        (!is_known).then(|| StepAction::Doubt { domain: self.domain(), lack })
    }
}

fn fail(domain: Option<String>, finding: &Finding) -> StepAction {
    let reason = match finding.test {
        GateTest::NewProblem => ReasonCode::NewProblem,
        GateTest::Query => ReasonCode::QueryFailed,
        GateTest::Metrics => ReasonCode::MetricFailed,
        GateTest::CrashRate => ReasonCode::MoreCrashes,
        GateTest::LongSilence | GateTest::LostContact => ReasonCode::MoreSilent,
        _ => ReasonCode::GateFailed, // The other tests have no code of their own.
    };
    fail_because(domain, reason, finding)
}

/// The step for a finding that stops the release. Its counts are added later.
pub(crate) fn fail_because(domain: Option<String>, reason: ReasonCode, Finding { test, slice, .. }: &Finding) -> StepAction {
    let evidence = Evidence { failed_test: Some(FailedTest { test: *test, slice: slice.clone() }), ..Evidence::default() };
    StepAction::Fail { domain, reason: reason.as_str().to_owned(), evidence }
}

/// The step due for the current stage. Failures take precedence.
pub(crate) fn step(view: &RolloutView<'_>, counted: &StageCounts, now: Timestamp, is_frozen: bool) -> Option<StepAction> {
    let targets = targets(view);
    let steps = || targets.iter().filter_map(|target| target.step(view, &counted.of(target.domain), now));
    if let Some(failed) = steps().find(|step| matches!(step, StepAction::Fail { .. })) {
        return Some(failed);
    }
    if let Some(failed) = view.stage().and_then(|stage| untargeted_failure(view, stage, counted)) {
        return Some(failed);
    }
    // Nothing advances while a freeze lasts.
    if is_frozen { None } else { steps().next() }
}

/// A failure outside the current targets: of the stage while cells are pending, of a passed cell, or a new problem reported
/// outside all evaluated cells.
fn untargeted_failure(view: &RolloutView<'_>, stage: &Stage, counted: &StageCounts) -> Option<StepAction> {
    stage.gate.as_ref().filter(|_| view.is_stage_open())?;
    let domains = stage.domains.as_ref()?;
    if !domains.gate_each {
        return gate::failure(&counted.stage.findings).map(|finding| fail(None, finding));
    }
    let has_passed = |value: &&String| view.rollout().cells.get(*value).is_some_and(|cell| cell.state == CellState::Passed);
    let mut passed = domains.values.iter().filter(has_passed).filter_map(|value| counted.cells.get(value));
    // The fixed limits apply to each cell.
    let applies =
        |it: &&Finding| !matches!(it.test, GateTest::MaxFailurePercent | GateTest::MaxFailures | GateTest::PassedStages);
    let finding = passed.find_map(|cell| gate::failure(&cell.findings)).or_else(|| counted.stage.stops().find(applies))?;
    Some(fail(None, finding))
}
