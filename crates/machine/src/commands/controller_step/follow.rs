//! Copies a COMPLETED release into a following cohort, where it is staged like any release without a policy.

use tidegate_model::{CohortId, Created, ObjectRef, Policy, Release, ReleaseId, RolloutState, VersionText};

use super::{StepContext, fire};
use crate::default_policy;
use crate::edit::{BumpRevision, Edit};
use crate::follows;
use crate::index::CohortKey;
use crate::rejection::Cause;
use crate::settings::SAFE_DEFAULTS;

/// Makes the copy `RELEASE@COHORT` and publishes it; a refusal leaves it a flagged draft.
pub(super) fn follow(edit: &mut Edit, context: &StepContext, cohort: &CohortId) -> Result<(), Cause> {
    let source = context.body();
    let target: CohortKey = (source.product.clone(), cohort.clone());
    let is_follower =
        edit.cohort(&target.0, &target.1).is_some_and(|follower| follower.body.follows.as_ref() == Some(&source.cohort));
    if !is_follower {
        return Err(context.invalid("cohort", cohort.as_str(), format!("must be a cohort that follows {}", source.cohort)));
    }
    let text = follows::copy_name(&source.id, cohort);
    let id = ReleaseId::new(&text).map_err(|invalid| context.invalid("cohort", &text, invalid.rule))?;
    if edit.release(&id).is_some() {
        return Err(Cause::AlreadyExists { object: ObjectRef::Release(id) });
    }
    if source.rollout.state != RolloutState::Completed {
        return Err(context.illegal("it is not COMPLETED"));
    }
    if !is_newer(edit, source, &target) {
        return Err(context.illegal(format!("its version is not above that of the latest of cohort {cohort}")));
    }
    edit.name(ObjectRef::Release(id.clone()));
    let copy = Release {
        version: source.version.clone(),
        version_requirement: source.version_requirement.clone(),
        disabled: source.disabled,
        ..follows::draft_of(source, id.clone(), cohort.clone())
    };
    // Earlier versions offered the copy to all devices, unless its cohort had a default policy.
    let is_unstaged = edit.settings.cluster_version < SAFE_DEFAULTS;
    let everybody = || is_unstaged.then(|| Policy { auto_complete: true, ..Policy::implicit(id.clone()) });
    let policy = default_policy::of_cohort(edit, &copy).map(|policy| policy.of(id.clone())).or_else(everybody);
    edit.put(copy, BumpRevision::Yes);
    if let Some(policy) = policy {
        edit.put(if is_unstaged { policy } else { policy.with_rules(None) }, BumpRevision::Yes);
    }
    fire::publish_or_flag(edit, &id);
    Ok(())
}

/// True if the follower has no latest release, or one of a lower version. Versions that are not known are not compared.
fn is_newer(edit: &Edit, source: &Release, target: &CohortKey) -> bool {
    let Some(((version, created), product)) = software(edit, source).zip(edit.product(&source.product)) else { return false };
    let precedes =
        |(own, since): (VersionText, Created)| product.body.scheme().precedes((own.as_str(), since), (version.as_str(), created));
    let latest = edit.index().latest(target).and_then(|latest| edit.release(latest));
    latest.is_none_or(|latest| software(edit, &latest.body).is_some_and(precedes))
}

/// The version of a release, its own or else its bundle's, and the creation of that bundle.
fn software(edit: &Edit, release: &Release) -> Option<(VersionText, Created)> {
    let bundle = edit.bundle(&release.bundle)?;
    Some((release.version.clone().or_else(|| bundle.body.version.clone())?, bundle.created))
}
