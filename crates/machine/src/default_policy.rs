//! A release without a policy of its own gets that of its cohort, or else the built-in one.

use tidegate_model::{DefaultPolicy, ObjectRef, Policy, Release, ReleaseId, environment};

use crate::edit::{BumpRevision, Edit};
use crate::settings::{EXPOSURE_RULES, SAFE_DEFAULTS};
use crate::{built_in, graph};

/// The policy that a draft without one is published with. Every way of publishing comes here, except an insertion, which the caller
/// has confirmed to be for all devices at once.
pub(crate) fn at_publication(edit: &Edit, draft: &Release) -> Option<Policy> {
    if edit.settings.cluster_version < SAFE_DEFAULTS || !lacks_policy(edit, draft) {
        return None;
    }
    let policy = of_cohort(edit, draft).or_else(|| Some(built_in::of(&edit.product(&draft.product)?.body)))?;
    Some(policy.of(draft.id.clone()))
}

/// The default policy of the release's cohort.
pub(crate) fn of_cohort(edit: &Edit, release: &Release) -> Option<DefaultPolicy> {
    let cohort = edit.cohort(&release.product, &release.cohort)?;
    let policy = if edit.settings.cluster_version >= EXPOSURE_RULES {
        environment::default_policy(edit.before(), &cohort)
    } else {
        cohort.body.default_policy.as_ref()
    };
    policy.cloned()
}

/// Gives a new draft without a policy a copy of its cohort's, which can be reviewed and edited before the publication.
pub(crate) fn assign(edit: &mut Edit, id: &ReleaseId) {
    let Some(draft) = edit.release(id).filter(|release| lacks_policy(edit, &release.body)) else { return };
    if let Some(policy) = of_cohort(edit, &draft.body) {
        store(edit, policy.of(id.clone()));
    }
}

/// Stores a policy that the caller did not write, and lists it in the outcome.
pub(crate) fn store(edit: &mut Edit, policy: Policy) {
    let name = ObjectRef::Policy(policy.release.clone());
    edit.put(if edit.settings.cluster_version >= SAFE_DEFAULTS { policy.with_rules(None) } else { policy }, BumpRevision::Yes);
    edit.name(name);
}

/// Insertions need none, since they ignore policies.
fn lacks_policy(edit: &Edit, release: &Release) -> bool {
    !release.linked
        && edit.policy(&release.id).is_none()
        && !graph::resolve(edit, release).is_ok_and(|position| position.next.is_some())
}
