//! Plans a repeated request: only what is still missing, which may be to publish the release or to add targets.

use tidegate_model::{
    Command, Document, GraphPlacement, Invalid, Policy, Release, ReleaseSpec, RolloutState, Selector, Spec, Stage, Stored,
    Transition, Verb, continuous, policy_of, waitlist,
};

use super::order::Allowed;
use super::{Action, Count, Notice, Plan, Refusal, Request, bundle, policy, transition};
use crate::{staging, targeting};

pub(super) fn plan(request: &Request<'_>, stored: &Stored<Release>) -> Result<Plan, Refusal> {
    let (Request { wanted, cx, environment, .. }, release @ Release { id, rollout, .. }) = (request, &stored.body);
    require_same_release(request, release)?;
    cx.catalog.bundles().get(&release.bundle).map_or(Ok(()), |stored| bundle::require_same_files(wanted, &stored.body))?;
    let mut plan = Plan { selector: environment.selector.clone(), ..Plan::keep(release) };
    request.product_update(None).into_iter().for_each(|product| plan.write(product));
    let marks = request.marks(&release.bundle).into_iter().chain(request.replaced_versions()?);
    marks.for_each(|spec| plan.write(Document { spec, expected_version: None }));
    add_targets(request, stored, &mut plan)?;
    let described = Some(request.described(ReleaseSpec::of(release))).filter(|spec| *spec != ReleaseSpec::of(release));
    // An earlier step may have raised the revision.
    let expected_version = (plan.action == Action::Keep).then_some(stored.version);
    described.into_iter().for_each(|spec| plan.write(Document { spec: Spec::Release(Box::new(spec)), expected_version }));
    if !wanted.draft && rollout.state == RolloutState::Draft {
        let (supersede, insert_unphased) = (wanted.supersede, wanted.insert_unphased);
        transition::prepare_draft(cx, stored, Allowed { supersede, insert_unphased }, &mut plan)?;
        plan.push(Command::Transition(Transition::new(id.clone(), Verb::Publish { supersede, insert_unphased })));
    }
    if plan.command.is_none() {
        plan.notices.push(Notice::Unchanged(id.clone(), rollout.state));
    }
    // The devices of a reverted release do go back.
    let next = continuous::successors(cx.catalog, release).find(|later| later.rollout.revert_to.is_none());
    let next = next.filter(|_| !wanted.insert_unphased);
    plan.notices.extend(next.map(|next| Notice::NotLatest { release: id.clone(), next: next.id.clone() }));
    Ok(plan)
}

fn require_same_release(request: &Request<'_>, release: &Release) -> Result<(), Refusal> {
    let (id, target) = (release.id.clone(), &request.environment.target);
    let is_same = (&release.product, &release.cohort) == (&target.product, &target.cohort)
        && release.version.as_ref().is_none_or(|version| *version == request.version);
    match release.rollout.state {
        _ if !is_same => Err(Refusal::IdTaken(id)),
        _ if request.wanted.draft => Ok(()),
        RolloutState::RolledBack => Err(Refusal::Withdrawn(id)),
        _ if release.disabled => Err(Refusal::Disabled(id)),
        RolloutState::Draft | RolloutState::Active | RolloutState::Paused | RolloutState::Completed => Ok(()),
    }
}

/// Adds stages for the targets if the release lacks them.
fn add_targets(request: &Request<'_>, stored: &Stored<Release>, plan: &mut Plan) -> Result<(), Refusal> {
    let (catalog, release @ Release { id, rollout, .. }) = (request.cx.catalog, &stored.body);
    let (current, revision) = (policy_of(catalog, id), catalog.policies().get(id).map_or(0, |policy| policy.version));
    let is_limited =
        continuous::has_stages(catalog, release) && !matches!(rollout.state, RolloutState::Completed | RolloutState::RolledBack);
    // A draft without a policy would get the default one, whatever the request says.
    let lacks_policy = revision == 0 && !release.linked && !matches!(release.place, GraphPlacement::Before(_));
    if !is_limited || request.wanted.insert_unphased {
        return Ok(());
    }
    let wanted = policy::choose(request, &mut plan.notices)?;
    let mut policy = match targeting::last_stage_for(&current, &wanted) {
        _ if lacks_policy => wanted.of(id.clone()),
        // Published stages have admitted devices already. A draft's would admit some that the operator did not name.
        Some(_) if !release.linked && current.stages.iter().any(|stage| is_for_more(stage, &plan.selector)) => {
            plan.notices.push(Notice::DraftNarrowed(id.clone()));
            narrow_draft(&current, &plan.selector)?
        }
        Some(index) => {
            plan.last_stage = Some(index).filter(|index| index + 1 < current.stages.len());
            return Ok(());
        }
        None if rollout.state == RolloutState::Paused => return Err(Refusal::Paused(id.clone())),
        None => {
            plan.notices.push(Notice::StagesAdded(id.clone()));
            let widened = targeting::widen(&current, &wanted);
            let ended = waitlist::of(release, &current).filter(|_| !waitlist::can_be_carried(release, &widened));
            plan.notices.extend(ended.map(|devices| Notice::WaitlistEnded(id.clone(), devices.len())));
            widened
        }
    };
    plan.action = Action::Widen;
    let remaining = policy.stages.iter_mut().take(current.stages.len()).skip(rollout.passed.len());
    let mut advances = Vec::new();
    for stage in remaining.take_while(|stage| is_skippable(request, release, stage)) {
        stage.exposure = targeting::SKIPPED;
        plan.notices.push(Notice::StageSkipped { stage: stage.name.clone() });
        advances.push(Command::Transition(Transition {
            // Only the first can be conditional, which makes the batch so.
            expected_version: advances.is_empty().then_some(stored.version),
            reason: Some("the stage selects no known device".to_owned()),
            ..Transition::new(id.clone(), Verb::Advance { domain: None })
        }));
    }
    plan.write(Document { spec: Spec::Policy(policy), expected_version: Some(revision) });
    advances.into_iter().for_each(|advance| plan.push(advance));
    Ok(())
}

fn is_for_more(stage: &Stage, targets: &Selector) -> bool {
    stage.selector.covers(targets) && !targets.covers(&stage.selector)
}

/// A stage that was written for other devices only, such as a lab, stays as it is: dropping it would skip its gate.
fn narrow_draft(policy: &Policy, targets: &Selector) -> Result<Policy, Invalid> {
    let narrow = |stage: &Stage| match staging::narrow_stage(stage, targets) {
        Err(_) if !is_for_more(stage, targets) => Ok(stage.clone()),
        result => {
            result.map_err(|invalid| Invalid { rule: format!("{} of the draft {}", invalid.rule, policy.release), ..invalid })
        }
    };
    Ok(Policy { stages: policy.stages.iter().map(narrow).collect::<Result<_, _>>()?, ..policy.clone() })
}

/// Whether a stage selects no known device, as after a mistyped selector. It would block all later stages.
fn is_skippable(request: &Request<'_>, release: &Release, stage: &Stage) -> bool {
    release.rollout.state == RolloutState::Active
        && stage.automatic_gate().is_some_and(|gate| gate.approvals == 0)
        && stage.domains.is_none()
        && (request.cx.fleet)(&release.product, &release.cohort, &stage.selector) == Count { devices: 0, is_complete: true }
}
