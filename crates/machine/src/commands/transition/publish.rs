//! DRAFT -> ACTIVE: the release becomes a node of its cohort's graph and its first stage opens.

use std::collections::BTreeSet;

use tidegate_model::{Exposure, ObjectRef, Policy, Release, RolloutState, SaltOrigin, Stage, Trigger, full_files};

use super::TransitionRequest;
use crate::commands::{overtaken, stage_change};
use crate::default_policy;
use crate::edit::{BumpRevision, Edit};
use crate::graph::{self, LinkPosition};
use crate::index::cohort_of;
use crate::lifecycle::Action;
use crate::limits::OVERTAKEN_MAX;
use crate::outcome::WarningCode;
use crate::readiness;
use crate::rejection::{Cause, Code};
use crate::stages;

/// Publishes a draft.
pub(super) fn publish(edit: &mut Edit, request: &TransitionRequest, supersede: bool, insert_unphased: bool) -> Result<(), Cause> {
    let draft = request.body();
    let policy = edit.policy_of(draft);
    let position = graph::resolve(edit, draft);
    if draft.rollout.state == RolloutState::Draft
        && position.as_ref().is_ok_and(|position| position.next.is_some())
        && let Some(invalid) = graph::trigger_on_insertion(&policy.body.trigger)
    {
        return Err(Cause::field(Some(ObjectRef::Policy(policy.body.release.clone())), invalid));
    }
    let step = request.allow(Action::Publish)?;
    readiness::check(edit, &request.name(), &draft.bundle)?;
    let position = position?;
    let salt = match &position.next {
        Some(next) if !insert_unphased => {
            let rule = format!("would be available at once to all devices below {next}: confirm with insert_unphased");
            return Err(Cause::guard(Code::InsertNotConfirmed, request.name(), rule));
        }
        Some(_) => {
            end_gates(edit, &policy.body);
            None
        }
        None => replace_latest(edit, request, &position, supersede)?,
    };

    // After the last refusal, because an automatic publication that is refused must write nothing.
    if let Some(default) = default_policy::at_publication(edit, draft) {
        default_policy::store(edit, default);
    }
    let policy = edit.policy_of(draft);
    warn_of_exclusions(edit, draft, &policy.body);
    warn_of_protocols(edit, draft);
    let mut release = request.moved(step);
    release.rollout.flag = None;
    match salt {
        Some(inherited) => {
            release.rollout.salt = inherited.rollout.salt;
            release.rollout.salt_origin = SaltOrigin::Inherited(inherited.id.clone());
            if policy.body.stages.first().is_none_or(inherits_roster) {
                release.rollout.admitted = inherited.rollout.admitted.clone();
                release.rollout.admitted_max = inherited.rollout.admitted_max;
                release.rollout.dismissed = inherited.rollout.dismissed.clone();
            }
        }
        None => draw_salt(edit, &mut release),
    }
    open_first_stage(edit, &mut release, &policy.body);
    graph::link(edit, release, &position);
    Ok(())
}

/// Whether a release with this first stage keeps the roster of the release that it supersedes. A roster that grows on evidence
/// starts empty: devices that were healthy on the former release prove nothing about this one.
fn inherits_roster(first: &Stage) -> bool {
    match first.exposure {
        Exposure::Count(_) => true,
        Exposure::Proven(_) => false,
        Exposure::All | Exposure::Percent { .. } | Exposure::Tags(_) | Exposure::Ramp(_) => !first.is_adaptive(),
    }
}

/// Assigns the cohort's fixed salt, or derives one from the entry's seed.
pub(crate) fn draw_salt(edit: &Edit, release: &mut Release) {
    let fixed = edit.cohort(&release.product, &release.cohort).and_then(|cohort| cohort.body.fixed_salt);
    (release.rollout.salt, release.rollout.salt_origin) = match fixed {
        Some(salt) => (Some(salt), SaltOrigin::CohortFixed),
        None => (Some(edit.seed.salt(&release.id)), SaltOrigin::Fresh),
    };
}

/// The former latest release must be unconstrained or continue behind this one, or is withdrawn by `supersede`. Returns it in that
/// case, to inherit its salt and roster.
fn replace_latest(
    edit: &mut Edit,
    request: &TransitionRequest,
    position: &LinkPosition,
    supersede: bool,
) -> Result<Option<Release>, Cause> {
    let Some(latest) = edit.index().latest(&cohort_of(request.body())).cloned() else { return Ok(None) };
    let Some(former) = edit.release(&latest).filter(|_| position.next.is_none()) else { return Ok(None) };
    let policy = edit.policy_of(&former.body);
    let behind = overtaken::of_cohort(edit, request.body());
    if supersede {
        behind.iter().for_each(|earlier| overtaken::supersede(edit, earlier));
    }
    if stages::is_unconstrained(&former.body, &policy.body, edit.now) {
        if supersede && behind.is_empty() {
            let is_withdrawn = former.body.rollout.state == RolloutState::RolledBack;
            let state = if is_withdrawn { "is withdrawn already" } else { "already admits all devices" };
            let text = format!("{latest} {state}: nothing was withdrawn, and no salt inherited");
            edit.warn(WarningCode::NothingSuperseded, request.name(), text);
        }
        return Ok(None);
    }
    if !supersede {
        let is_current = edit.settings.cluster_version >= crate::settings::SAFE_DEFAULTS;
        let can_continue = if is_current { stages::can_continue_behind } else { stages::could_continue_behind };
        if !can_continue(&former.body, &policy.body, edit.now) {
            return Err(graph::latest_is_constrained(request.name(), &latest));
        }
        if behind.len() < OVERTAKEN_MAX {
            return Ok(None);
        }
        // The older ones have come further, and the fleet needs them to finish.
        let text = format!("{latest} is superseded, because {OVERTAKEN_MAX} earlier rollouts are still in progress");
        edit.warn(WarningCode::TooManyRollouts, request.name(), text);
    }
    if former.body.required && !request.body().required {
        let text = format!("{latest} is required and {} is not: devices may skip both", request.body().id);
        edit.warn(WarningCode::BarrierSuperseded, request.name(), text);
    }
    overtaken::supersede(edit, &former.body);
    Ok(Some(former.body.clone()))
}

/// An insertion is available at once, so it must not count as a rollout that a newer release has overtaken.
fn end_gates(edit: &mut Edit, policy: &Policy) {
    let mut ended = policy.clone();
    ended.stages.iter_mut().flat_map(|stage| &mut stage.gate).for_each(|gate| gate.continuous = false);
    if ended != *policy {
        edit.put(ended, BumpRevision::Yes);
    }
}

fn open_first_stage(edit: &Edit, release: &mut Release, policy: &Policy) {
    let now = edit.now;
    let opens_at = match policy.trigger {
        Trigger::At(at) => now.max(at),
        // Publishing manually fires an After trigger.
        Trigger::Now | Trigger::After(_) => now,
    };
    release.rollout.activated_at = Some(now);
    stage_change::open_stage(edit, release, policy, 0, opens_at);
}

/// An exclusion only constrains stages with domains on its key.
fn warn_of_exclusions(edit: &mut Edit, draft: &Release, policy: &Policy) {
    let keys: BTreeSet<&str> =
        policy.stages.iter().filter_map(|stage| stage.domains.as_ref()).map(|domains| domains.key.as_str()).collect();
    for (id, exclusion) in edit.exclusions() {
        let key = &exclusion.body.key;
        if !keys.contains(key.as_str()) {
            let text = format!("exclusion {id} does not bind this rollout: no stage of its policy has domains on {key}");
            edit.warn(WarningCode::ExclusionNotBinding, ObjectRef::Policy(draft.id.clone()), text);
        }
    }
}

/// Warns if the artifacts lack a field that an enabled protocol requires.
fn warn_of_protocols(edit: &mut Edit, draft: &Release) {
    let (Some(product), Some(bundle)) = (edit.product(&draft.product), edit.bundle(&draft.bundle)) else { return };
    for protocol in &product.body.protocols {
        let full = full_files(&bundle.body.artifacts);
        let fewest = full.map(|artifact| protocol.missing(artifact)).min_by_key(Vec::len);
        let missing = fewest.filter(|missing| !missing.is_empty()).map(|missing| missing.join(", "));
        if let Some(missing) = missing {
            let text = format!("{} clients are offered nothing: its artifact has no {missing}", protocol.as_str());
            edit.warn(WarningCode::MissingForProtocol, ObjectRef::Bundle(draft.bundle.clone()), text);
        }
    }
}
