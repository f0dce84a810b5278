//! Rollout transitions.
//!
//! Before writing, each verb checks, in the precedence of error codes: existence, expected revision, options, lifecycle, guards.

mod advance;
mod consent;
pub(super) mod progress;
mod promote;
mod publish;
pub(super) mod withdraw;

pub(super) use publish::draw_salt;
pub(super) use withdraw::roll_back;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use tidegate_model::{DeviceKey, Invalid, ObjectRef, Release, ReleaseId, RolloutState, Stored, Transition, Verb, limits};

use crate::commands::delete;
use crate::commands::held;
use crate::edit::Edit;
use crate::lifecycle::{Action, Step, step_of};
use crate::outcome::WarningCode;
use crate::rejection::Cause;
use crate::{follows, known_failure};

pub(super) fn execute(edit: &mut Edit, transition: &Transition) -> Result<(), Cause> {
    let name = ObjectRef::Release(transition.release.clone());
    edit.name(name.clone());
    let release = edit.release(&transition.release).ok_or_else(|| Cause::NotFound { object: name.clone() })?;
    delete::check_version(&name, transition.expected_version, Some(release.version))?;
    if let Some(reason) = transition.reason.as_ref().filter(|reason| reason.len() > limits::TEXT_BYTES_MAX) {
        let rule = format!("must be at most {} bytes", limits::TEXT_BYTES_MAX);
        return Err(Cause::field(Some(name), Invalid::new("reason", reason, rule)));
    }
    let request = TransitionRequest { release, reason: transition.reason.clone().unwrap_or_default() };
    match &transition.verb {
        Verb::Publish { supersede, insert_unphased } => publish::publish(edit, &request, *supersede, *insert_unphased),
        Verb::Pause => progress::pause(edit, &request),
        Verb::Resume { acknowledge } => progress::resume(edit, &request, *acknowledge),
        Verb::Withdraw { revert_to, revert_share, open_barrier } => {
            withdraw::withdraw(edit, &request, revert_to.as_ref(), *revert_share, *open_barrier)
        }
        Verb::Complete => progress::complete(edit, &request).map(|()| super::overtaken::end_behind(edit, &request.body().id)),
        Verb::Advance { domain } => advance::advance(edit, &request, domain.as_deref()),
        Verb::Approve { by, device: None } => consent::approve(edit, &request, by.as_ref()),
        Verb::Approve { device: Some(device), .. } => consent::consent(edit, &request, device),
        Verb::Discard => {
            request.allow(Action::Discard)?;
            delete::remove_draft(edit, &transition.release)
        }
        Verb::Disable => set_disabled(edit, &request, Action::Disable, true),
        Verb::Enable => set_disabled(edit, &request, Action::Enable, false),
        Verb::Clear { device } => clear(edit, &request, device),
        Verb::Promote { to, new_id, keep_version } => promote::promote(edit, &request, to, new_id.as_ref(), *keep_version),
    }
}

/// Publishes a draft whose trigger has fired. A refusal writes nothing.
pub(super) fn auto_publish(edit: &mut Edit, release: &ReleaseId) -> Result<(), Cause> {
    let release = edit.release(release).ok_or_else(|| Cause::NotFound { object: ObjectRef::Release(release.clone()) })?;
    known_failure::check_trigger(edit, &release.body)?;
    if crate::graph::resolve(edit, &release.body).is_ok_and(|position| position.next.is_none()) {
        crate::version_order::require_highest(edit, &release.body)?;
    }
    publish::publish(edit, &TransitionRequest { release, reason: String::new() }, false, false)
}

/// The current release and the caller's reason.
struct TransitionRequest {
    release: Arc<Stored<Release>>,
    reason: String,
}

impl TransitionRequest {
    fn body(&self) -> &Release {
        &self.release.body
    }

    fn name(&self) -> ObjectRef {
        ObjectRef::Release(self.body().id.clone())
    }

    fn has_reason(&self) -> bool {
        !self.reason.trim().is_empty()
    }

    /// Checks the lifecycle table.
    fn allow(&self, action: Action) -> Result<Step, Cause> {
        let state = self.body().rollout.state;
        match step_of(&self.body().rollout, action) {
            Step::No => Err(Cause::IllegalTransition { release: self.body().id.clone(), action, state }),
            step @ (Step::Stays | Step::To(_) | Step::Gone) => Ok(step),
        }
    }

    /// A copy of the release with the step's state and the caller's reason.
    fn moved(&self, step: Step) -> Release {
        let mut release = self.body().clone();
        if let Step::To(state) = step {
            release.rollout.state = state;
            held::clear(&mut release.rollout);
        }
        release.rollout.reason.clone_from(&self.reason);
        release
    }

    /// The lifecycle allows the action, but a precondition fails.
    fn illegal(&self, action: Action, why: impl Into<Cow<'static, str>>) -> Cause {
        Cause::IllegalStep { release: self.body().id.clone(), step: action.as_str(), why: why.into() }
    }

    /// An option of the verb breaks a rule.
    fn invalid(&self, field: &str, value: &str, rule: impl Into<String>) -> Cause {
        Cause::field(Some(self.name()), Invalid::new(field, value, rule))
    }

    fn is_waiting_for_trigger(&self, edit: &Edit) -> bool {
        let rollout = &self.body().rollout;
        let now = match rollout.state {
            // A trigger that falls into a pause opens at resume.
            RolloutState::Paused => rollout.paused_at.unwrap_or(edit.now),
            RolloutState::Draft | RolloutState::Active | RolloutState::RolledBack | RolloutState::Completed => edit.now,
        };
        rollout.stage_opened_at.is_none_or(|at| now < at)
    }
}

fn set_disabled(edit: &mut Edit, request: &TransitionRequest, action: Action, disabled: bool) -> Result<(), Cause> {
    request.allow(action)?;
    follows::set_disabled(edit, request.body(), disabled, &BTreeSet::new());
    Ok(())
}

/// Deletes the device's failure with the bundle. Its attempts are outside this state; their owner resets them when it sees the entry.
fn clear(edit: &mut Edit, request: &TransitionRequest, device: &DeviceKey) -> Result<(), Cause> {
    request.allow(Action::Clear)?;
    let release = request.body();
    edit.cleared.insert(release.product.clone());
    let old = ObjectRef::Hold(crate::failure_holds::id(&release.product, device, &release.bundle));
    let names = [ObjectRef::Failure(release.bundle.clone(), device.clone()), old];
    let stored = Vec::from_iter(names.iter().filter(|name| edit.get(name).is_some()));
    stored.iter().for_each(|name| edit.remove(name));
    if stored.is_empty() {
        let text = format!("reset any failed attempts of {device}; it had no backoff hold for bundle {}", release.bundle);
        edit.warn(WarningCode::NothingToClear, request.name(), text);
    }
    Ok(())
}
