//! Controller steps. Each is revalidated here, because the controller may have seen an older state.

mod fire;
mod follow;
mod freeze;
mod gate;
mod roster;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use tidegate_model::{
    CellState, ControllerStep, Invalid, ObjectRef, Policy, Release, Rollout, RolloutState, StageState, StepAction, Stored,
};

use crate::commands::{delete, passage, transition};
use crate::edit::{Counts, Edit};
use crate::exclusions;
use crate::rejection::Cause;
use crate::stages;

pub(super) fn carry_out(edit: &mut Edit, steer: &ControllerStep) -> Result<(), Cause> {
    let name = ObjectRef::Release(steer.release.clone());
    edit.name(name.clone());
    let release = edit.release(&steer.release).ok_or_else(|| Cause::NotFound { object: name.clone() })?;
    delete::check_version(&name, Some(steer.expected_version), Some(release.version))?;
    let policy = edit.policy_of(&release.body);
    let due = Due { release, policy, step: steer.step.as_str() };
    match &steer.step {
        StepAction::Fire => fire::fire(edit, &due),
        StepAction::Freeze { since } => freeze::freeze(edit, &due, *since),
        StepAction::Thaw { until } => freeze::thaw(edit, &due, *until),
        StepAction::Follow { cohort } => follow::follow(edit, &due, cohort),
        StepAction::OpenCells(domains) => open_cells(edit, &due, domains),
        StepAction::Settle { domain } => gate::settle(edit, &due, domain.as_deref()),
        StepAction::Doubt { domain, lack } => gate::doubt(edit, &due, domain.as_deref(), *lack),
        StepAction::Pass { domain, evidence } => gate::pass(edit, &due, domain.as_deref(), evidence),
        StepAction::Fail { domain, reason, evidence } => gate::fail(edit, &due, domain.as_deref(), reason, evidence),
        StepAction::Admit { devices, size } => roster::admit(edit, &due, devices, *size),
        StepAction::Complete => complete(edit, &due),
    }
}

/// The context of a step: the release, its policy and the step's name.
struct Due {
    release: Arc<Stored<Release>>,
    policy: Arc<Stored<Policy>>,
    step: &'static str,
}

impl Due {
    fn body(&self) -> &Release {
        &self.release.body
    }

    fn rollout(&self) -> &Rollout {
        &self.body().rollout
    }

    fn policy(&self) -> &Policy {
        &self.policy.body
    }

    fn not_now(&self, why: impl Into<Cow<'static, str>>) -> Cause {
        Cause::IllegalStep { release: self.body().id.clone(), step: self.step, why: why.into() }
    }

    fn invalid(&self, field: &str, value: &str, rule: impl Into<String>) -> Cause {
        Cause::field(Some(ObjectRef::Release(self.body().id.clone())), Invalid::new(field, value, rule))
    }

    /// Refuses unless the rollout is ACTIVE and its trigger has fired.
    fn ask_for_a_running_rollout(&self, edit: &Edit) -> Result<(), Cause> {
        if self.rollout().state != RolloutState::Active {
            return Err(self.not_now("it is not ACTIVE"));
        }
        if self.rollout().waits_for_trigger(edit.now) {
            return Err(self.not_now("its trigger has not fired"));
        }
        Ok(())
    }

    /// The same, and refuses if its current stage has passed.
    fn ask_for_an_open_stage(&self, edit: &Edit) -> Result<(), Cause> {
        self.ask_for_a_running_rollout(edit)?;
        match self.rollout().stage_state {
            StageState::Passed => Err(self.not_now("its last stage has passed")),
            StageState::Pending
            | StageState::Open
            | StageState::Baking
            | StageState::Inconclusive
            | StageState::AwaitingApproval
            | StageState::Failed => Ok(()),
        }
    }

    /// Nothing advances by itself while a freeze lasts.
    fn ask_for_no_freeze(&self) -> Result<(), Cause> {
        if self.rollout().frozen_since.is_some() { Err(self.not_now("a freeze holds it")) } else { Ok(()) }
    }
}

/// Opens cells one by one, so that each sees the exclusion tokens of the previous ones.
fn open_cells(edit: &mut Edit, due: &Due, wanted: &BTreeSet<String>) -> Result<(), Cause> {
    let domains = stages::current_stage(due.body(), due.policy()).and_then(|stage| stage.domains.as_ref());
    let Some(domains) = domains else { return Err(due.not_now("its current stage has no domains")) };
    if let Some(unlisted) = wanted.iter().find(|value| !domains.values.contains(value)) {
        return Err(due.invalid("domains", unlisted, "must be listed domains of the current stage"));
    }
    due.ask_for_an_open_stage(edit)?;
    due.ask_for_no_freeze()?;
    let parallel = usize::try_from(domains.parallel).unwrap_or(usize::MAX);
    let mut release = due.body().clone();
    for value in wanted {
        let is_closed = release.rollout.cells.get(value).is_some_and(|cell| cell.state == CellState::Closed);
        if !is_closed {
            return Err(due.not_now(format!("domain {value} is not closed")));
        }
        let open = release.rollout.cells.values().filter(|cell| cell.holds_token()).count();
        if open >= parallel {
            return Err(due.not_now(format!("open domains: {open}, and at most {parallel} may be")));
        }
        if let Some(holder) = exclusions::blocker(edit, &release, value) {
            return Err(due.not_now(exclusions::closed_by(value, &holder)));
        }
        passage::open_cell(edit, &mut release.rollout, value);
        edit.put(release.clone(), Counts::Yes);
    }
    Ok(())
}

/// Completes a rollout whose policy has `auto_complete`.
fn complete(edit: &mut Edit, due: &Due) -> Result<(), Cause> {
    if !due.policy().auto_complete {
        return Err(due.not_now("its policy does not complete by itself"));
    }
    transition::complete_by_itself(edit, &due.body().id)
}
