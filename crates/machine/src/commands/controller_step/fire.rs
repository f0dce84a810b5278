//! Triggers that wait for a release: all of them fire in one entry, once.

use tidegate_model::{ObjectRef, Policy, Release, ReleaseId, Rollout, RolloutState, Trigger};

use super::StepContext;
use crate::commands::transition;
use crate::edit::{BumpRevision, Edit};
use crate::rejection::Cause;

/// The flag of a draft whose trigger can never fire.
const AFTER_WITHDRAWN: &str = "AFTER_WITHDRAWN";

/// Publishes the drafts that wait for a COMPLETED release, oldest first, or flags them if it is ROLLED_BACK. Flagged drafts are
/// skipped until their policy changes.
pub(super) fn fire(edit: &mut Edit, context: &StepContext) -> Result<(), Cause> {
    let has_completed = match context.rollout().state {
        RolloutState::Completed => true,
        RolloutState::RolledBack => false,
        RolloutState::Draft | RolloutState::Active | RolloutState::Paused => {
            return Err(context.illegal("it is neither COMPLETED nor ROLLED_BACK"));
        }
    };
    for id in waiting(edit, &context.body().id) {
        if has_completed {
            publish_or_flag(edit, &id);
        } else {
            flag(edit, &id, AFTER_WITHDRAWN);
        }
    }
    Ok(())
}

/// Publishes a draft, or flags it with the rejection code.
pub(super) fn publish_or_flag(edit: &mut Edit, id: &ReleaseId) {
    if let Err(cause) = transition::auto_publish(edit, id) {
        flag(edit, id, cause.code().as_str());
    }
}

fn flag(edit: &mut Edit, id: &ReleaseId, flag: &str) {
    let Some(draft) = edit.release(id) else { return };
    let rollout = Rollout { flag: Some(flag.to_owned()), ..draft.body.rollout.clone() };
    edit.put(Release { rollout, ..draft.body.clone() }, BumpRevision::No);
}

/// Drafts without a flag whose trigger waits for this release, in the order of their creation.
fn waiting(edit: &Edit, awaited: &ReleaseId) -> Vec<ReleaseId> {
    let name = ObjectRef::Release(awaited.clone());
    let policies = edit.index().users(&name).filter_map(|user| edit.stored::<Policy>(user));
    let waits = |trigger: &Trigger| matches!(trigger, Trigger::After(release) if release == awaited);
    let releases = policies.filter(|policy| waits(&policy.body.trigger)).filter_map(|policy| edit.release(&policy.body.release));
    let is_waiting = |rollout: &Rollout| rollout.state == RolloutState::Draft && rollout.flag.is_none();
    let mut drafts: Vec<_> = releases.filter(|draft| is_waiting(&draft.body.rollout)).collect();
    drafts.sort_by_key(|draft| draft.created);
    drafts.iter().map(|draft| draft.body.id.clone()).collect()
}
