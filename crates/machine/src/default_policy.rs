//! New releases without a policy of their own get that of their cohort.

use tidegate_model::{ObjectRef, Policy, Release, ReleaseId, environment};

use crate::edit::{BumpRevision, Edit};
use crate::graph;
use crate::settings::EXPOSURE_RULES;

/// The default policy of the release's cohort, for this release.
pub(crate) fn of(edit: &Edit, release: &Release) -> Option<Policy> {
    let cohort = edit.cohort(&release.product, &release.cohort)?;
    let policy = if edit.settings.cluster_version >= EXPOSURE_RULES {
        environment::default_policy(edit.before(), &cohort)
    } else {
        cohort.body.default_policy.as_ref()
    };
    policy.map(|policy| policy.of(release.id.clone()))
}

/// Assigns the cohort's default policy to a new draft without one. Insertions get none, since they ignore policies.
pub(crate) fn assign(edit: &mut Edit, id: &ReleaseId) {
    let Some(release) = edit.release(id).filter(|release| !release.body.linked) else { return };
    let is_insertion = graph::resolve(edit, &release.body).is_ok_and(|position| position.next.is_some());
    if is_insertion || edit.policy(id).is_some() {
        return;
    }
    if let Some(policy) = of(edit, &release.body) {
        edit.put(policy, BumpRevision::Yes);
        edit.name(ObjectRef::Policy(id.clone()));
    }
}
