//! Promotion: drafts a release of the same bundle in another cohort, so that exactly what was tested is shipped.

use tidegate_model::{CohortId, GraphPlacement, ObjectRef, Release, ReleaseId, RolloutState, VersionScheme, VersionText};

use super::TransitionRequest;
use crate::default_policy;
use crate::edit::{BumpRevision, Edit};
use crate::follows;
use crate::index::CohortKey;
use crate::lifecycle::Action;
use crate::promotion;
use crate::readiness;
use crate::rejection::{Cause, Code};
use crate::settings::{EXPOSURE_RULES, SAFE_DEFAULTS};

/// Stages the release's bundle in another cohort of the product, at the place of the latest.
pub(super) fn promote(
    edit: &mut Edit,
    request: &TransitionRequest,
    to: &CohortId,
    new_id: Option<&ReleaseId>,
    keep_version: bool,
) -> Result<(), Cause> {
    let source = request.body();
    let target: CohortKey = (source.product.clone(), to.clone());
    if *to == source.cohort {
        return Err(request.invalid("to", to.as_str(), "must be another cohort"));
    }
    if edit.cohort(&target.0, &target.1).is_none() {
        return Err(request.invalid("to", to.as_str(), format!("must be a cohort of product {}", source.product)));
    }
    let version = if keep_version { source.version.clone() } else { Some(next_number(edit, request, &target)?) };
    let id = match new_id {
        Some(id) => id.clone(),
        None => default_id(request, to, version.as_ref())?,
    };
    let name = ObjectRef::Release(id.clone());
    if edit.release(&id).is_some() {
        return Err(Cause::AlreadyExists { object: name });
    }
    request.allow(Action::Promote)?;
    readiness::check(edit, &request.name(), &source.bundle)?;
    refuse_identical(edit, request, &target)?;
    refuse_used_version(edit, request, &target, version.as_ref())?;
    edit.name(name);
    // Build numbers are per cohort.
    let version_requirement = source.version_requirement.clone().filter(|_| keep_version);
    let copy = Release { version, version_requirement, ..follows::draft_of(source, id, to.clone()) };
    let id = copy.id.clone();
    edit.put(copy, BumpRevision::Yes);
    default_policy::assign(edit, &id);
    if edit.settings.cluster_version >= EXPOSURE_RULES {
        let default = edit.policy(&id).map(|assigned| assigned.body.clone().into());
        let kept =
            if edit.settings.cluster_version >= SAFE_DEFAULTS { promotion::policy } else { promotion::policy_of_version_8 };
        if let Some(kept) = kept(edit.before(), source, &edit.policy_of(source).body, default.as_ref()) {
            default_policy::store(edit, kept.of(id));
        }
    }
    Ok(())
}

/// One more than the greatest number in the cohort, drafts included.
fn next_number(edit: &Edit, request: &TransitionRequest, target: &CohortKey) -> Result<VersionText, Cause> {
    let scheme = edit.product(&target.0).map(|product| product.body.version_scheme);
    if scheme != Some(VersionScheme::Integer) {
        let rule = "must be given: only products with whole-number versions have a next number";
        return Err(request.invalid("keep_version", "false", rule));
    }
    let next = promotion::next_number(edit.index().releases(target).filter_map(|id| edit.release(id)?.body.version.clone()));
    next.ok_or_else(|| request.invalid("keep_version", "false", "must be given: the cohort's version numbers are exhausted"))
}

fn default_id(request: &TransitionRequest, to: &CohortId, version: Option<&VersionText>) -> Result<ReleaseId, Cause> {
    let text = promotion::default_id(request.body(), to, version);
    ReleaseId::new(&text).map_err(|invalid| request.invalid("as", &text, format!("must be given: {}", invalid.rule)))
}

/// Refuses if the bundle is what the cohort has or is about to get as its latest.
fn refuse_identical(edit: &Edit, request: &TransitionRequest, target: &CohortKey) -> Result<(), Cause> {
    let latest = edit.index().latest(target).into_iter();
    let staged = edit.index().drafts(target, &GraphPlacement::Latest);
    let is_same = |id: &&ReleaseId| edit.release(id).is_some_and(|release| release.body.bundle == request.body().bundle);
    let is_withdrawn =
        |id: &ReleaseId| edit.release(id).is_some_and(|release| release.body.rollout.state == RolloutState::RolledBack);
    match latest.filter(|id| !is_withdrawn(id)).chain(staged).find(is_same) {
        Some(id) => {
            let rule =
                format!("bundle {} is already used by release {id}, the latest of cohort {}", request.body().bundle, target.1);
            Err(Cause::guard(Code::IdenticalLatest, request.name(), rule))
        }
        None => Ok(()),
    }
}

fn refuse_used_version(
    edit: &Edit,
    request: &TransitionRequest,
    target: &CohortKey,
    version: Option<&VersionText>,
) -> Result<(), Cause> {
    let Some((wanted, product)) = version.zip(edit.product(&target.0)) else { return Ok(()) };
    let is_same = |used: &VersionText| product.body.scheme().is_same(used.as_str(), wanted.as_str());
    match edit
        .index()
        .releases(target)
        .find(|id| edit.release(id).is_some_and(|it| it.body.version.as_ref().is_some_and(is_same)))
    {
        Some(id) => {
            let rule = format!(
                "version {} is already used by release {id} in cohort {}",
                version.map_or("", VersionText::as_str),
                target.1
            );
            Err(Cause::guard(Code::VersionUsed, request.name(), rule))
        }
        None => Ok(()),
    }
}
