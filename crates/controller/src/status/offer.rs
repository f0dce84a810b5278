//! The conditions that decide whether a release is offered.

use tidegate_eligibility::targets::can_revert_to;
use tidegate_eligibility::{missed_by_revert, needs_monitoring};
use tidegate_fleet::index::min_key;
use tidegate_machine::ReasonCode;
use tidegate_model::{InstallMode, ObjectRef, Release, RolloutState, Stored, Trigger, continuous, waitlist};

use super::cause::{Cause, Condition};
use super::{Status, Statuses};

pub(super) fn conditions(inputs: &Statuses, status: &Status<'_>) -> Vec<Condition> {
    let (release, rollout) = (status.release, &status.release.rollout);
    let lifecycle = match (rollout.state, &status.policy.trigger) {
        (RolloutState::RolledBack, _) => {
            return [withdrawal(release)].into_iter().chain(revert_limits(inputs, status)).collect();
        }
        (RolloutState::Draft, _) if rollout.flag.is_some() => Some(Cause::PublishFailed.into()),
        (RolloutState::Draft, Trigger::After(other)) => Some(Cause::AwaitingRelease.by(ObjectRef::Release(other.clone()))),
        (RolloutState::Draft, _) => Some(Cause::NotPublished.into()),
        (RolloutState::Paused, _) => Some(if rollout.gate_failed { Cause::GateFailed } else { Cause::Paused }.into()),
        (RolloutState::Completed, _) => Some(Condition { object: successor(inputs, release), ..Cause::Completed.into() }),
        (RolloutState::Active, Trigger::At(_)) => {
            let is_embargoed = release.next.is_none() && rollout.stage_index == 0 && rollout.waits_for_trigger(inputs.now);
            is_embargoed.then(|| Cause::Scheduled.until(rollout.stage_opened_at))
        }
        (RolloutState::Active, _) => None,
    };
    let flags = [
        (Cause::Disabled, release.disabled),
        (Cause::DeadEnd, release.dead_end),
        (Cause::ReportsUnavailable, (inputs.is_withheld)(&inputs.catalog, release)),
        (Cause::Waitlist, waitlist::of(release, &status.policy).is_some() || waitlist::is_carried(release, &status.policy)),
        (Cause::Failing, inputs.is_failing(release)),
        (Cause::DevicesFailed, has_failed_devices(inputs, release)),
        (Cause::NeedsUser, release.install_mode != InstallMode::Auto),
    ];
    let mut conditions = inputs.restrictions().on(&inputs.catalog, release);
    conditions.extend(flags.into_iter().filter(|(_, applies)| *applies).map(|(cause, _)| cause.into()).chain(lifecycle));
    let newer = successor(inputs, release).filter(|_| continuous::is_overtaken(release, &status.policy));
    conditions.extend(newer.map(|newer| Cause::Overtaken.by(newer)));
    conditions
}

/// Whether the release is on offer, and a failure keeps it from a device.
fn has_failed_devices(inputs: &Statuses, release: &Release) -> bool {
    let failures = inputs.catalog.failures().range((release.bundle.clone(), min_key())..);
    let mut own = failures.take_while(|((bundle, _), _)| *bundle == release.bundle);
    matches!(release.rollout.state, RolloutState::Active | RolloutState::Completed)
        && own.any(|(_, failure)| failure.body.is_in_force(inputs.now))
}

/// The next release that is not withdrawn.
fn successor(inputs: &Statuses, release: &Release) -> Option<ObjectRef> {
    let found = continuous::successors(&inputs.catalog, release).find(|later| later.rollout.state != RolloutState::RolledBack);
    found.map(|later| ObjectRef::Release(later.id.clone()))
}

/// What keeps the devices of a withdrawn release from its revert target.
fn revert_limits(inputs: &Statuses, status: &Status<'_>) -> Vec<Condition> {
    let (catalog, release) = (&inputs.catalog, status.release);
    let Some(Stored { body: target, .. }) =
        release.rollout.revert_to.as_ref().and_then(|id| Some(&**catalog.releases().get(id)?))
    else {
        return Vec::new();
    };
    let by_target = |cause: Cause| cause.by(ObjectRef::Release(target.id.clone()));
    let unsigned = status.revert_refusal.as_ref().map(|_| by_target(Cause::DowngradeNotSigned));
    let incomplete = inputs.is_rolling_back(release).then(|| by_target(Cause::RollbackIncomplete));
    if tidegate_model::withdrawal::is_halted(&release.rollout) {
        return [by_target(Cause::RollbackFailed)].into_iter().chain(unsigned).chain(incomplete).collect();
    }
    let restrictions = inputs.restrictions().on(catalog, target);
    let paused_origin = restrictions.iter().find(|it| it.cause == Cause::OriginPaused).and_then(|it| it.object.clone());
    let blocker = if can_revert_to(catalog, target) { paused_origin } else { Some(ObjectRef::Release(target.id.clone())) };
    if let Some(blocker) = blocker {
        return [Cause::RevertBlocked.by(blocker)].into_iter().chain(incomplete).collect();
    }
    let staged =
        (continuous::has_stages(catalog, target) && needs_monitoring(catalog, target)).then(|| by_target(Cause::RevertStaged));
    let missed = missed_by_revert(catalog, &release.id).pop();
    let missed = missed.map(|(_, cohort)| Cause::CopyNotReverted.by(ObjectRef::Cohort(release.product.clone(), cohort)));
    let own = restrictions.into_iter().filter(|it| matches!(it.cause, Cause::Pinned | Cause::Window));
    own.chain(staged).chain(missed).chain(unsigned).chain(incomplete).collect()
}

fn withdrawal(release: &Release) -> Condition {
    match (ReasonCode::of(release), &release.next) {
        (Some(ReasonCode::Superseded), Some(next)) => Cause::Superseded.by(ObjectRef::Release(next.clone())),
        (Some(_), _) => Cause::GateFailed.into(),
        (None, _) => Cause::Withdrawn.into(),
    }
}
