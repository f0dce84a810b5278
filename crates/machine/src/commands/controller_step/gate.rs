//! Gate steps: settle, inconclusive, pass, fail. The controller evaluates evidence; bakes and approvals are rechecked here.

use tidegate_model::withdrawal::ROLLBACK_FAILED;
use tidegate_model::{
    CellState, Evidence, Gate, LATE_TROUBLE, Lack, OnGateFail, Release, Rollout, Span, Stage, StageState, continuous, pacing,
};

use super::StepContext;
use crate::commands::held;
use crate::commands::stage_change::{self, PassedBy};
use crate::commands::{overtaken, rollback, transition};
use crate::edit::{BumpRevision, Edit};
use crate::reason_code::ReasonCode;
use crate::rejection::Cause;
use crate::stages::{self, EMPTY_STAGE};

/// Starts the bake. Does not change the revision.
pub(super) fn settle(edit: &mut Edit, context: &StepContext, domain: Option<&str>) -> Result<(), Cause> {
    context.require_open_stage(edit)?;
    context.require_unfrozen()?;
    gate_of(context, domain)?;
    let mut release = context.body().clone();
    let rollout = &mut release.rollout;
    match domain {
        None => {
            if rollout.stage_settled_at.is_some() {
                return Err(context.illegal("its stage has settled"));
            }
            if !rollout.all_cells_passed() {
                return Err(context.illegal("a listed domain has not passed"));
            }
            rollout.stage_state = StageState::Baking;
            rollout.stage_settled_at = Some(edit.now);
        }
        Some(domain) => {
            let Some(cell) = rollout.cells.get_mut(domain).filter(|cell| cell.state == CellState::Open) else {
                return Err(context.illegal(format!("domain {domain} is not open")));
            };
            (cell.state, cell.settled_at, cell.lack) = (CellState::Settled, Some(edit.now), None);
        }
    }
    stage_change::clear_empty_stage(rollout);
    edit.put(release, BumpRevision::No);
    Ok(())
}

/// Marks the gate as inconclusive. Does not change the revision.
pub(super) fn mark_inconclusive(edit: &mut Edit, context: &StepContext, domain: Option<&str>, lack: Lack) -> Result<(), Cause> {
    context.require_open_stage(edit)?;
    gate_of(context, domain)?;
    let mut release = context.body().clone();
    let rollout = &mut release.rollout;
    match domain {
        None => rollout.stage_state = inconclusive_state(lack),
        Some(domain) => {
            let cell = rollout.cells.get_mut(domain).filter(|cell| cell.holds_token() && cell.state != CellState::Failed);
            let Some(cell) = cell else { return Err(context.illegal(format!("domain {domain} is not open"))) };
            cell.lack = Some(lack);
        }
    }
    if lack == Lack::Devices {
        EMPTY_STAGE.clone_into(&mut rollout.reason);
    } else {
        stage_change::clear_empty_stage(rollout);
    }
    edit.put(release, BumpRevision::No);
    Ok(())
}

fn inconclusive_state(lack: Lack) -> StageState {
    match lack {
        Lack::Approvals => StageState::AwaitingApproval,
        Lack::Sample | Lack::Success | Lack::Devices => StageState::Inconclusive,
    }
}

/// Passes the stage or cell. Evidence is stored only for the last stage.
pub(super) fn pass(edit: &mut Edit, context: &StepContext, domain: Option<&str>, evidence: &Evidence) -> Result<(), Cause> {
    context.require_open_stage(edit)?;
    context.require_unfrozen()?;
    let gate = gate_of(context, domain)?;
    let rollout = context.rollout();
    // A gate without a bake may pass without settling first.
    let bake_ends_at = rollout.bake_ends_at(domain, gate.bake);
    let is_baked = bake_ends_at.map_or(gate.bake == Span::ZERO, |at| at <= edit.now);
    if !is_baked && !pacing::can_skip_bake(context.body(), context.policy()) {
        return Err(context.illegal("its bake is not over"));
    }
    if rollout.approvals.len() < usize::try_from(gate.approvals).unwrap_or(usize::MAX) {
        return Err(context.illegal("approvals are missing"));
    }
    let mut release = context.body().clone();
    release.rollout.reason.clear();
    match domain {
        None => {
            if !release.rollout.all_cells_passed() {
                return Err(context.illegal("a listed domain has not passed"));
            }
            stage_change::pass_stage(edit, &mut release, context.policy(), PassedBy::Gate);
        }
        Some(domain) => {
            let cell = release.rollout.cells.get(domain);
            if !cell.is_some_and(|cell| matches!(cell.state, CellState::Open | CellState::Settled)) {
                return Err(context.illegal(format!("domain {domain} is not open")));
            }
            stage_change::pass_cell(edit, &mut release, context.policy(), domain, PassedBy::Gate);
        }
    }
    if release.rollout.stage_state == StageState::Passed {
        release.rollout.evidence = evidence.clone();
    }
    edit.put(release, BumpRevision::Yes);
    overtaken::end_behind(edit, &context.body().id);
    Ok(())
}

/// The gate failed: PAUSED or ROLLED_BACK, and a resume must acknowledge it. A freeze does not keep a gate from failing.
pub(super) fn fail(
    edit: &mut Edit,
    context: &StepContext,
    domain: Option<&str>,
    reason: &str,
    evidence: &Evidence,
) -> Result<(), Cause> {
    if reason == ROLLBACK_FAILED && rollback::set_halted(edit, context.body(), true) {
        return Ok(());
    }
    let mut release: Release = context.body().clone();
    if continuous::is_on(edit.before(), &release) {
        if domain.is_some()
            || !matches!(
                ReasonCode::split(reason).0,
                Some(ReasonCode::LateTrouble | ReasonCode::MoreSilent | ReasonCode::MetricFailed)
            )
        {
            return Err(context.illegal("it has completed"));
        }
    } else if reason == LATE_TROUBLE || is_late_silence(context, reason) {
        // An earlier stage failed, so the current one keeps its state.
        if !context.has_open_waitlist(edit) {
            context.require_running(edit)?;
        }
        require_tested_stage(context)?;
    } else {
        context.require_open_stage(edit)?;
        if context.policy().stages.get(stages::current_index(context.body())).is_none_or(|stage| stage.gate.is_none()) {
            return Err(context.illegal("its current stage has no gate"));
        }
        mark_failed(&mut release.rollout, context, domain)?;
    }
    held::clear(&mut release.rollout);
    release.rollout.gate_failed = true;
    release.rollout.evidence = evidence.clone();
    match context.policy().on_gate_fail {
        OnGateFail::Pause => transition::progress::halt(edit, &mut release, reason.to_owned()),
        OnGateFail::Withdraw => transition::roll_back(edit, &mut release, reason.to_owned()),
    }
    edit.put(release.clone(), BumpRevision::Yes);
    // Devices may be silent because their network is down.
    if ReasonCode::of(&release) == Some(ReasonCode::MoreSilent) {
        return Ok(());
    }
    let gate = stages::current_stage(&release, context.policy()).and_then(|stage| stage.gate.as_ref());
    rollback::after_failed_gate(edit, &release, gate)
}

/// Whether a continuous gate reports lost contact after it has passed.
fn is_late_silence(context: &StepContext, reason: &str) -> bool {
    let gate = stages::current_stage(context.body(), context.policy()).and_then(|stage| stage.gate.as_ref());
    reason == ReasonCode::MoreSilent.as_str()
        && context.rollout().stage_state == StageState::Passed
        && gate.is_some_and(|gate| gate.continuous)
}

fn require_tested_stage(context: &StepContext) -> Result<(), Cause> {
    let passed = context.policy().stages.iter().take(context.rollout().passed.len());
    let has_test = |stage: &Stage| stage.gate.as_ref().is_some_and(|gate| gate.sequential_test.is_some());
    if passed.into_iter().any(has_test) { Ok(()) } else { Err(context.illegal("no stage that has passed had a test")) }
}

fn mark_failed(rollout: &mut Rollout, context: &StepContext, domain: Option<&str>) -> Result<(), Cause> {
    match domain {
        None => rollout.stage_state = StageState::Failed,
        Some(domain) => {
            let cell = rollout.cells.get_mut(domain).filter(|cell| cell.holds_token());
            let Some(cell) = cell else { return Err(context.illegal(format!("domain {domain} is not open"))) };
            cell.state = CellState::Failed;
        }
    }
    Ok(())
}

/// The automatic gate of the stage or cell. If the stage is gated as a whole, its cells have an empty gate.
fn gate_of(context: &StepContext, domain: Option<&str>) -> Result<Gate, Cause> {
    let stage = stages::current_stage(context.body(), context.policy());
    let Some(gate) = stage.and_then(|stage| stage.gate.clone()) else {
        return Err(context.illegal("its current stage has no gate: advance it manually"));
    };
    if gate.manual {
        return Err(context.illegal("its gate is manual: advance it manually"));
    }
    let domains = stage.and_then(|stage| stage.domains.as_ref());
    match (domain, domains) {
        (None, None) => Ok(gate),
        (None, Some(domains)) if domains.gate_each => Err(context.illegal("its gate evaluates each domain separately")),
        (None, Some(_)) => Ok(gate),
        (Some(_), Some(domains)) if domains.gate_each => Ok(gate),
        (Some(_), Some(_)) => Ok(Gate::default()),
        (Some(_), None) => Err(context.illegal("its current stage has no domains")),
    }
}
