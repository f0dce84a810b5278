//! Pause, resume and complete.

use tidegate_model::{Cell, CellState, Evidence, Release, Rollout, RolloutState, StageState};

use super::TransitionRequest;
use crate::commands::{held, late_pacing, stage_change, waitlist};
use crate::edit::{BumpRevision, Edit};
use crate::lifecycle::Action;
use crate::rejection::{Cause, Code};
use crate::settings::EXPOSURE_RULES;
use crate::stages;

/// ACTIVE or COMPLETED -> PAUSED. Nothing is offered until it resumes.
pub(super) fn pause(edit: &mut Edit, request: &TransitionRequest) -> Result<(), Cause> {
    request.allow(Action::Pause)?;
    let state = request.body().rollout.state;
    if state == RolloutState::Completed && edit.settings.cluster_version < EXPOSURE_RULES {
        return Err(Cause::IllegalTransition { release: request.body().id.clone(), action: Action::Pause, state });
    }
    let mut release = request.body().clone();
    halt(edit, &mut release, request.reason.clone());
    edit.put(release, BumpRevision::Yes);
    Ok(())
}

/// Pauses an ACTIVE or COMPLETED rollout.
pub(crate) fn halt(edit: &Edit, release: &mut Release, reason: String) {
    let rollout = &mut release.rollout;
    (rollout.state, rollout.paused_at, rollout.reason) = (RolloutState::Paused, Some(edit.now), reason);
    held::clear(rollout);
}

/// PAUSED -> ACTIVE or COMPLETED, with the same salt, stage and exposure. Ramps and bakes resume where they stopped.
pub(super) fn resume(edit: &mut Edit, request: &TransitionRequest, acknowledge: bool) -> Result<(), Cause> {
    let mut release = request.moved(request.allow(Action::Resume)?);
    if release.rollout.gate_failed && !acknowledge {
        let rule = "its gate failed: resume with acknowledge and a reason";
        return Err(Cause::guard(Code::GateNotAcknowledged, request.name(), rule));
    }
    end_pause(edit, &mut release);
    if release.rollout.gate_failed {
        acknowledge_failure(edit, &mut release.rollout);
    }
    edit.put(release, BumpRevision::Yes);
    Ok(())
}

/// Reopens the failed stage or cells and restarts their bake. Earlier failures become the baseline.
fn acknowledge_failure(edit: &Edit, rollout: &mut Rollout) {
    rollout.gate_failed = false;
    rollout.acknowledged_at = Some(edit.now);
    rollout.evidence = Evidence::default();
    if rollout.stage_state == StageState::Failed {
        rollout.stage_state = StageState::Open;
        rollout.stage_settled_at = None;
    }
    for cell in rollout.cells.values_mut().filter(|cell| cell.state == CellState::Failed) {
        *cell = Cell { state: CellState::Open, settled_at: None, lack: None, ..*cell };
    }
}

/// Excludes the paused time from ramps and bakes, and fires a trigger that fell into it. An overlapping freeze is accounted up to
/// now, so that no time counts twice.
pub(super) fn end_pause(edit: &Edit, release: &mut Release) {
    let now = edit.now;
    let rollout = &mut release.rollout;
    let Some(paused_at) = rollout.paused_at.take() else { return };
    rollout.paused_total = rollout.paused_total.plus(now.since(paused_at));
    let stood_since = rollout.frozen_since.map_or(paused_at, |frozen| frozen.min(paused_at));
    rollout.frozen_since = rollout.frozen_since.map(|_| now);
    match rollout.stage_opened_at {
        Some(opened_at) if opened_at > paused_at => rollout.stage_opened_at = Some(opened_at.max(now)),
        Some(_) => stage_change::exclude_interval(rollout, stood_since, now),
        None => {}
    }
}

/// ACTIVE -> COMPLETED: offered to all devices.
pub(super) fn complete(edit: &mut Edit, request: &TransitionRequest) -> Result<(), Cause> {
    let step = request.allow(Action::Complete)?;
    if request.is_waiting_for_trigger(edit) {
        return Err(request.illegal(Action::Complete, "its trigger has not fired"));
    }
    let policy = edit.policy_of(request.body());
    let (release, policy, now) = (request.body(), &policy.body, edit.now);
    if !request.has_reason() {
        let rule = "complete it with a reason to override";
        if !stages::last_stage_has_passed(release, policy, now) {
            return Err(Cause::guard(Code::NotEverybody, request.name(), format!("its last stage has not passed; {rule}")));
        }
        if !stages::last_stage_is_for_everybody(release, policy, now) {
            return Err(Cause::guard(
                Code::NotEverybody,
                request.name(),
                format!("its last stage does not admit all devices; {rule}"),
            ));
        }
    }
    let mut release = request.moved(step);
    if release.rollout.stage_state != StageState::Passed {
        stage_change::skip_bake(edit, &mut release.rollout, policy);
    }
    release.rollout.was_completed = true;
    release.rollout.frozen_since = None;
    waitlist::take_over(edit, &release);
    late_pacing::replace_earlier(edit, &release);
    edit.put(release, BumpRevision::Yes);
    Ok(())
}
