//! The checks of one candidate, in their order; the first failure is the candidate's code.

use tidegate_model::{DeviceFacts, Requirement, RolloutState};

use crate::bypass::Check;
use crate::compiled::{FromVersion, Node, ReleaseView};
use crate::decide::context::Context;
use crate::decide::holds::{Active, Blocked, windows_open_from};
use crate::decide::phase;
use crate::decide::verdict::{Failure, Verdict};
use crate::facts::Facts;
use crate::monitoring::is_gated_rollout;
use crate::reason::Reason;

/// All checks.
pub(super) fn check(context: &Context<'_, '_>, node: &Node) -> Verdict {
    let view = &node.view;
    before_compatibility(context, node)?;
    not_a_downgrade(context, view)?;
    compatible(context, view)?;
    from_version(context, view)?;
    let past_holds = not_held(context, view)?;
    let is_staged = !context.premises.ignores_stages;
    let past_phase = if is_staged && node.has_stages() && view.release().rollout.state == RolloutState::Active {
        phase::admitted(context, view)?
    } else {
        false
    };
    let past_waitlist = is_staged && view.needs_slots && phase::past_waitlist(context, view)?;
    // Check 17 runs late, so that a more specific failure is reported first.
    if context.may_be_ahead() {
        return Err(Reason::PositionUnknown.into());
    }
    monitored(context, view)?;
    // Check 13: nothing but the user is missing.
    if context.needs_user(view) && !context.premises.asks_user && !context.bypasses(view).allow(Check::NeedsUser) {
        return Err(Reason::NeedsUser.into());
    }
    Ok(past_holds || past_phase || past_waitlist)
}

/// All checks, and then the soft holds (step 11).
pub(super) fn with_soft_holds(context: &Context<'_, '_>, active: &Active, node: &Node) -> Verdict {
    let past_checks = check(context, node)?;
    Ok(test_holds(context, active, &node.view)? || past_checks)
}

/// Whether the device waits for a slot of this release. It will never get one of a release that it cannot install.
pub(super) fn awaits_slot(context: &Context<'_, '_>, view: &ReleaseView) -> bool {
    phase::is_waitlisted(context, view) && compatible(context, view).is_ok() && from_version(context, view).is_ok()
}

/// Checks 1 to 6. Only the latest release can wait for its trigger.
pub(super) fn before_compatibility(context: &Context<'_, '_>, node: &Node) -> Result<(), Failure> {
    let view = &node.view;
    if let Some(reason) = view.failure {
        return Err(reason.into());
    }
    if !view.reinstated_by.is_empty() && !phase::is_reinstated(context, view) {
        return Err(Reason::Withdrawn.into());
    }
    let rollout = &view.release().rollout;
    if node.next.is_none() && view.has_embargo && rollout.waits_for_trigger(context.now) {
        return Err(Failure { reason: Reason::Scheduled, next_eligible_at: rollout.stage_opened_at });
    }
    Ok(())
}

/// Fails for a gated rollout whose reports cannot be judged.
#[inline]
pub(super) fn monitored(context: &Context<'_, '_>, view: &ReleaseView) -> Result<(), Failure> {
    let is_withheld = context.premises.is_unmonitored && is_gated_rollout(view.release(), &view.policy.body);
    if is_withheld { Err(Reason::SnapshotStale.into()) } else { Ok(()) }
}

/// Check 7.
fn not_a_downgrade(context: &Context<'_, '_>, view: &ReleaseView) -> Result<(), Failure> {
    let is_below = view.version().zip(context.version).is_some_and(|(to, from)| to.is_below(&from));
    if epoch_is_kept(context, view) && !is_below { Ok(()) } else { Err(Reason::DowngradeBlocked.into()) }
}

/// True if the release's security epoch is not below the device's.
pub(super) fn epoch_is_kept(context: &Context<'_, '_>, view: &ReleaseView) -> bool {
    view.bundle.as_ref().is_some_and(|bundle| bundle.bundle().security_epoch >= context.epoch)
}

/// Checks 8 to 10: the requirements of the bundle and the release.
pub(super) fn compatible(context: &Context<'_, '_>, view: &ReleaseView) -> Result<(), Failure> {
    if view.bundle.as_ref().is_some_and(|bundle| !bundle.suits(&context.facts)) {
        return Err(Reason::IncompatibleHardware.into());
    }
    let of_bundle = view.bundle.as_ref().map(|bundle| &bundle.bundle().requires);
    let requirements = [of_bundle, Some(&view.release().requirement).filter(|_| view.has_requirement)];
    incompatibility(&requirements, &context.facts).map_or(Ok(()), |reason| Err(reason.into()))
}

/// The first of the checks 8 to 10 that one of the requirements fails.
pub(crate) fn incompatibility(requirements: &[Option<&Requirement>], facts: &Facts<'_>) -> Option<Reason> {
    let failure = |requirement: &&Requirement| {
        if !fits_hardware(requirement, facts) {
            Some(Reason::IncompatibleHardware)
        } else if !fits_os(requirement, facts) {
            Some(Reason::IncompatibleOs)
        } else {
            (!fits_frameworks(requirement, facts)).then_some(Reason::IncompatibleFramework)
        }
    };
    // Reasons are ordered like the checks.
    requirements.iter().flatten().filter_map(failure).min()
}

fn fits_hardware(requirement: &Requirement, facts: &Facts<'_>) -> bool {
    let fits = |(name, values): (&String, &std::collections::BTreeSet<String>)| {
        facts.attribute(name).is_some_and(|value| values.contains(value))
    };
    requirement.attributes.iter().all(fits)
}

fn fits_os(requirement: &Requirement, facts: &Facts<'_>) -> bool {
    if requirement.os_min.is_none() && requirement.os_max.is_none() {
        return true;
    }
    facts.os().is_some_and(|os| requirement.os_min.is_none_or(|min| os >= min) && requirement.os_max.is_none_or(|max| os <= max))
}

fn fits_frameworks(requirement: &Requirement, facts: &Facts<'_>) -> bool {
    requirement.frameworks.iter().all(|asked| facts.framework(&asked.name).is_some_and(|has| has >= asked.min))
}

/// Check 11, if the device reports a version and the release restricts it.
fn from_version(context: &Context<'_, '_>, view: &ReleaseView) -> Result<(), Failure> {
    let Some(version) = context.reported_version else { return Ok(()) };
    let is_accepted = match &view.from_version {
        FromVersion::Any => true,
        FromVersion::Only(requirement) => version.satisfies(requirement),
        FromVersion::Unreadable => false,
    };
    if is_accepted { Ok(()) } else { Err(Reason::IncompatibleFromVersion.into()) }
}

/// Check 12: holds that are limited to the candidate's bundle, and the device's failure with it. True if only being critical gets past one.
pub(super) fn not_held(context: &Context<'_, '_>, view: &ReleaseView) -> Verdict {
    let Some(active) = context.on_bundle(view.bundle_hash, view.release().bundle.as_str()) else { return Ok(false) };
    test_holds(context, &active, view)
}

/// Tests a release against the `active` holds.
pub(super) fn test_holds(context: &Context<'_, '_>, active: &Active, view: &ReleaseView) -> Verdict {
    let verdict = active.test_holds(&context.bypasses(view), context.has_consent(view));
    verdict.map_err(|blocked| held(context, blocked, &view.release().bundle))
}

/// The failure for a blocking hold. For a window, it ends when all windows on the bundle are open.
pub(super) fn held(context: &Context<'_, '_>, blocked: Blocked, bundle: &tidegate_model::BundleId) -> Failure {
    let next_eligible_at = if blocked.reason() == Reason::HoldWindow {
        let holds = &context.view.holds;
        match holds.limited.get(bundle.as_str()) {
            Some(limited) => windows_open_from(&[&holds.unlimited, limited], &context.facts, context.now),
            None => windows_open_from(&[&holds.unlimited], &context.facts, context.now),
        }
    } else {
        blocked.until
    };
    Failure { reason: blocked.reason(), next_eligible_at }
}
