//! Manually passes the current stage, or one of its cells. It skips the gate; nothing else does.

use tidegate_model::{CellState, Policy, RolloutState, late_pacing, waitlist};

use super::TransitionRequest;
use crate::commands::stage_change::{self, PassedBy};
use crate::edit::{BumpRevision, Edit};
use crate::exclusions;
use crate::lifecycle::{Action, Step};
use crate::rejection::Cause;
use crate::stages::{self, SubStatus};

/// Passes the stage or one listed cell. After the last gate, it accepts the loss of the devices that hold the release, or else ends the
/// pacing.
pub(super) fn advance(edit: &mut Edit, request: &TransitionRequest, domain: Option<&str>) -> Result<(), Cause> {
    let policy = edit.policy_of(request.body());
    if let Some(domain) = domain {
        check_listed(request, &policy.body, domain)?;
    }
    let rollout = &request.body().rollout;
    if rollout.is_closed() && rollout.is_past_stages() {
        if !request.has_reason() {
            return Err(request.illegal(Action::Advance, "its devices have stopped checking: give a reason to accept that"));
        }
        let mut release = request.moved(Step::Stays);
        (release.rollout.held, release.rollout.acknowledged_at) = (None, Some(edit.now));
        edit.put(release, BumpRevision::Yes);
        return Ok(());
    }
    let is_paced = waitlist::of(request.body(), &policy.body).is_some() || late_pacing::is_in_force(&request.body().rollout);
    if request.body().rollout.state != RolloutState::Paused && is_paced {
        let mut release = request.moved(Step::Stays);
        crate::commands::waitlist::end(&mut release.rollout, &policy.body);
        crate::commands::late_pacing::end(&mut release.rollout);
        edit.put(release, BumpRevision::Yes);
        return Ok(());
    }
    request.allow(Action::Advance)?;
    if request.is_waiting_for_trigger(edit) {
        return Err(request.illegal(Action::Advance, "its trigger has not fired"));
    }
    match domain {
        None => advance_stage(edit, request, &policy.body)?,
        Some(domain) => advance_cell(edit, request, &policy.body, domain)?,
    }
    crate::commands::overtaken::end_behind(edit, &request.body().id);
    Ok(())
}

fn check_listed(request: &TransitionRequest, policy: &Policy, domain: &str) -> Result<(), Cause> {
    let domains = stages::current_stage(request.body(), policy).and_then(|stage| stage.domains.as_ref());
    match domains {
        None => Err(request.invalid("domain", domain, "must be a listed domain of the current stage, which has none")),
        Some(domains) if domains.values.iter().any(|value| value == domain) => Ok(()),
        Some(_) => Err(request.invalid("domain", domain, "must be a listed domain of the current stage")),
    }
}

fn advance_stage(edit: &mut Edit, request: &TransitionRequest, policy: &Policy) -> Result<(), Cause> {
    let release = request.body();
    let is_last = stages::current_index(release).saturating_add(1) >= policy.stages.len();
    if is_last && stages::last_stage_has_passed(release, policy, edit.now) {
        return Err(request.illegal(Action::Advance, "its last stage has passed"));
    }
    if let Some((value, _)) = release.rollout.cells.iter().find(|(_, cell)| cell.state != CellState::Passed) {
        return Err(request.illegal(Action::Advance, format!("domain {value} has not passed: advance the domains")));
    }
    require_reason(request, stages::sub_status(release, edit.now))?;
    let mut release = request.moved(Step::Stays);
    stage_change::pass_stage(edit, &mut release, policy, PassedBy::Operator);
    edit.put(release, BumpRevision::Yes);
    Ok(())
}

fn advance_cell(edit: &mut Edit, request: &TransitionRequest, policy: &Policy, domain: &str) -> Result<(), Cause> {
    let release = request.body();
    let cell = release.rollout.cells.get(domain).copied().unwrap_or(tidegate_model::Cell::CLOSED);
    match cell.state {
        CellState::Passed => return Err(request.illegal(Action::Advance, format!("domain {domain} has passed"))),
        CellState::Settled => require_reason(request, Some(stages::status_of_cell(&cell)))?,
        CellState::Closed | CellState::Open | CellState::Failed => {
            require_reason(request, stages::sub_status(release, edit.now))?;
        }
    }
    if cell.state == CellState::Closed
        && let Some(holder) = exclusions::blocker(edit, release, domain)
    {
        return Err(request.illegal(Action::Advance, exclusions::closed_by(domain, &holder)));
    }
    let mut release = request.moved(Step::Stays);
    if cell.state == CellState::Closed {
        stage_change::open_cell(edit, &mut release.rollout, domain);
    }
    stage_change::pass_cell(edit, &mut release, policy, domain, PassedBy::Operator);
    edit.put(release, BumpRevision::Yes);
    Ok(())
}

fn require_reason(request: &TransitionRequest, status: Option<SubStatus>) -> Result<(), Cause> {
    let why = match status {
        Some(SubStatus::Baking) => "it is baking: give a reason to skip the bake",
        Some(SubStatus::AwaitingApproval) => "it awaits approval: give a reason to skip it",
        Some(SubStatus::WaitingDomain) => "its domains wait for their turn: give a reason to override",
        Some(SubStatus::WaitingTrigger | SubStatus::Running | SubStatus::Inconclusive) | None => return Ok(()),
    };
    if request.has_reason() { Ok(()) } else { Err(request.illegal(Action::Advance, why)) }
}
