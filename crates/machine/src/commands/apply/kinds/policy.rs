//! Policies. `apply::policy` checks edits of a running rollout's policy.

use std::collections::BTreeSet;

use tidegate_model::{Basis, Exposure, ObjectRef, Policy, Ppm, Release, ReleaseId, RolloutState, Trigger, limits};

use super::{Findings, Rules};
use crate::edit::Edit;
use crate::outcome::WarningCode;
use crate::{graph, stages};

impl Rules for Policy {
    fn complete(&self, _edit: &Edit, _stored: Option<&Self>) -> Self {
        self.clone()
    }

    fn check(&self, found: &mut Findings<'_>) {
        let Some(release) = found.edit.release(&self.release) else {
            return found.rule(false, "release", self.release.as_str(), "must be an existing release");
        };
        check_trigger(found, self, &release.body);
        check_roster(found, self, &release.body);
    }

    fn warn(&self, edit: &mut Edit, name: &ObjectRef) {
        if !stages::can_reach_everybody(self) {
            let text = if self.auto_complete {
                "its last stage does not admit the entire cohort: it will not complete automatically"
            } else {
                "its last stage does not admit the entire cohort: completing it will need a reason"
            };
            edit.warn(WarningCode::LastStageNotEverybody, name.clone(), text);
        }
    }
}

/// A trigger must be able to fire, and an insertion must have none.
fn check_trigger(found: &mut Findings<'_>, policy: &Policy, release: &Release) {
    let Some(on_insertion) = graph::trigger_on_insertion(&policy.trigger) else { return };
    if let Trigger::After(other) = &policy.trigger {
        found.rule(found.edit.release(other).is_some(), "trigger.after", other.as_str(), "must be an existing release");
        if release.rollout.state == RolloutState::Draft {
            let rule = "must not create a cycle of triggers";
            found.rule(!waits_for(found.edit, other, &policy.release), "trigger.after", other.as_str(), rule);
        }
    }
    if !release.linked && graph::resolve(found.edit, release).is_ok_and(|position| position.next.is_some()) {
        found.errors.push(on_insertion);
    }
}

/// True if `draft` transitively waits for `awaited`.
fn waits_for(edit: &Edit, draft: &ReleaseId, awaited: &ReleaseId) -> bool {
    let mut seen = BTreeSet::new();
    let mut current = draft.clone();
    while current != *awaited {
        let is_draft = edit.release(&current).is_some_and(|release| release.body.rollout.state == RolloutState::Draft);
        let next = match edit.policy(&current).map(|policy| policy.body.trigger.clone()) {
            Some(Trigger::After(next)) if is_draft => next,
            Some(Trigger::After(_) | Trigger::Now | Trigger::At(_)) | None => return false,
        };
        if !seen.insert(std::mem::replace(&mut current, next)) {
            return false;
        }
    }
    true
}

/// Rejects a roster share that the cohort's registered devices already push over the limit.
fn check_roster(found: &mut Findings<'_>, policy: &Policy, release: &Release) {
    let cohort = ObjectRef::Cohort(release.product.clone(), release.cohort.clone());
    let registered = u128::from(found.edit.index().devices(&cohort));
    for (i, stage) in policy.stages.iter().enumerate() {
        let Exposure::Percent { share, basis: Basis::Roster } = &stage.exposure else { continue };
        let size = (u128::from(share.get()) * registered).div_ceil(1_000_000);
        let fits = *share == Ppm::EVERYBODY || size <= limits::DEVICE_KEYS_MAX as u128;
        let rule = format!("must make a roster of at most {} devices: use basis hash", limits::DEVICE_KEYS_MAX);
        found.rule(fits, &format!("stages[{i}].exposure.percent"), &share.to_string(), &rule);
    }
}
