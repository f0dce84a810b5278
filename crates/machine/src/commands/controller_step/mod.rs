//! Controller steps. Each is revalidated here, because the controller may have seen an older state.

mod fire;
mod follow;
mod freeze;
mod gate;
mod held;
mod roster;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use tidegate_model::{
    CellState, ControllerStep, Invalid, ObjectRef, Policy, Release, Rollout, RolloutState, StageState, StepAction, Stored,
    Transition, Verb, waitlist,
};

use crate::commands::{delete, rollback, stage_change, transition};
use crate::edit::{BumpRevision, Edit};
use crate::exclusions;
use crate::rejection::Cause;
use crate::settings::EXPOSURE_RULES;
use crate::stages;

pub(super) fn execute(edit: &mut Edit, command: &ControllerStep) -> Result<(), Cause> {
    let name = ObjectRef::Release(command.release.clone());
    edit.name(name.clone());
    let release = edit.release(&command.release).ok_or_else(|| Cause::NotFound { object: name.clone() })?;
    delete::check_version(&name, Some(command.expected_version), Some(release.version))?;
    let policy = edit.policy_of(&release.body);
    let context = StepContext { release, policy, step: command.step.as_str() };
    match &command.step {
        StepAction::Fire => fire::fire(edit, &context),
        StepAction::Freeze { since } => freeze::freeze(edit, &context, *since),
        StepAction::Thaw { until } => freeze::thaw(edit, &context, *until),
        StepAction::Follow { cohort } => follow::follow(edit, &context, cohort),
        StepAction::OpenCells(domains) => open_cells(edit, &context, domains),
        StepAction::Settle { domain } => gate::settle(edit, &context, domain.as_deref()),
        StepAction::Doubt { domain, lack } => gate::mark_inconclusive(edit, &context, domain.as_deref(), *lack),
        StepAction::Pass { domain: None, .. } if rollback::set_halted(edit, context.body(), false) => Ok(()),
        StepAction::Pass { domain: None, .. } if context.has_open_waitlist(edit) => roster::end_waitlist(edit, &context),
        StepAction::Pass { .. } if edit.trust.distrusts_gates(&context.body().product) => {
            Err(context.illegal("under review, reports of unproven devices pass no gate"))
        }
        StepAction::Pass { domain, evidence } => gate::pass(edit, &context, domain.as_deref(), evidence),
        StepAction::Fail { domain, reason, evidence } => gate::fail(edit, &context, domain.as_deref(), reason, evidence),
        StepAction::Admit { devices, size } => roster::admit(edit, &context, devices, *size),
        StepAction::Dismiss(devices) => roster::dismiss(edit, &context, devices),
        StepAction::SetHeld(held) => held::set_held(edit, &context, held.as_ref()),
        StepAction::OpenBoards(boards) => roster::open_boards(edit, &context, boards),
        StepAction::EndPacing => roster::end_pacing(edit, &context),
        StepAction::TrimRoster { keep } => roster::trim(edit, &context, keep),
        StepAction::Complete => complete(edit, &context),
    }
}

/// The context of a step: the release, its policy and the step's name.
struct StepContext {
    release: Arc<Stored<Release>>,
    policy: Arc<Stored<Policy>>,
    step: &'static str,
}

impl StepContext {
    fn body(&self) -> &Release {
        &self.release.body
    }

    fn rollout(&self) -> &Rollout {
        &self.body().rollout
    }

    fn policy(&self) -> &Policy {
        &self.policy.body
    }

    fn illegal(&self, why: impl Into<Cow<'static, str>>) -> Cause {
        Cause::IllegalStep { release: self.body().id.clone(), step: self.step, why: why.into() }
    }

    fn invalid(&self, field: &str, value: &str, rule: impl Into<String>) -> Cause {
        Cause::field(Some(ObjectRef::Release(self.body().id.clone())), Invalid::new(field, value, rule))
    }

    /// Refuses unless the rollout is ACTIVE and its trigger has fired.
    fn require_running(&self, edit: &Edit) -> Result<(), Cause> {
        if self.rollout().state != RolloutState::Active {
            return Err(self.illegal("it is not ACTIVE"));
        }
        if self.rollout().waits_for_trigger(edit.now) {
            return Err(self.illegal("its trigger has not fired"));
        }
        Ok(())
    }

    /// The same, and refuses if its current stage has passed.
    fn require_open_stage(&self, edit: &Edit) -> Result<(), Cause> {
        self.require_running(edit)?;
        if self.rollout().stage_state == StageState::Passed { Err(self.illegal("its last stage has passed")) } else { Ok(()) }
    }

    /// Whether the rollout is on offer, and paces targets although its last stage has passed.
    fn has_open_waitlist(&self, edit: &Edit) -> bool {
        edit.settings.cluster_version >= EXPOSURE_RULES
            && self.rollout().state != RolloutState::Paused
            && waitlist::is_open(self.body(), self.policy())
    }

    /// Nothing advances automatically during a freeze.
    fn require_unfrozen(&self) -> Result<(), Cause> {
        if self.rollout().frozen_since.is_some() { Err(self.illegal("a freeze holds it")) } else { Ok(()) }
    }
}

/// Opens cells one by one, so that each sees the exclusion tokens of the previous ones.
fn open_cells(edit: &mut Edit, context: &StepContext, wanted: &BTreeSet<String>) -> Result<(), Cause> {
    let domains = stages::current_stage(context.body(), context.policy()).and_then(|stage| stage.domains.as_ref());
    let Some(domains) = domains else { return Err(context.illegal("its current stage has no domains")) };
    if let Some(unlisted) = wanted.iter().find(|value| !domains.values.contains(value)) {
        return Err(context.invalid("domains", unlisted, "must be listed domains of the current stage"));
    }
    context.require_open_stage(edit)?;
    context.require_unfrozen()?;
    let parallel = usize::try_from(domains.parallel).unwrap_or(usize::MAX);
    let mut release = context.body().clone();
    for value in wanted {
        let is_closed = release.rollout.cells.get(value).is_some_and(|cell| cell.state == CellState::Closed);
        if !is_closed {
            return Err(context.illegal(format!("domain {value} is not closed")));
        }
        let open = release.rollout.cells.values().filter(|cell| cell.holds_token()).count();
        if open >= parallel {
            return Err(context.illegal(format!("open domains: {open}, and at most {parallel} may be")));
        }
        if let Some(holder) = exclusions::blocker(edit, &release, value) {
            return Err(context.illegal(exclusions::closed_by(value, &holder)));
        }
        stage_change::open_cell(edit, &mut release.rollout, value);
        edit.put(release.clone(), BumpRevision::Yes);
    }
    Ok(())
}

/// Completes a rollout whose policy has `auto_complete`.
fn complete(edit: &mut Edit, context: &StepContext) -> Result<(), Cause> {
    if !context.policy().auto_complete {
        return Err(context.illegal("its policy does not set auto_complete"));
    }
    transition::execute(edit, &Transition::new(context.body().id.clone(), Verb::Complete))
}
