//! Step 10a: reverts from a withdrawn release when no newer one is available.
//!
//! It starts at the located release, before skipping successors with the same bundle. Otherwise a withdrawn successor could
//! revert a device that got the bundle from an earlier release, in an endless loop.

use tidegate_model::{Ppm, ReleaseId, RolloutState};

use crate::compiled::Node;
use crate::decide::Answer;
use crate::decide::check;
use crate::decide::context::Context;
use crate::decide::holds::Active;
use crate::decide::verdict::Failure;
use crate::decision::Source;
use crate::reason::Reason;
use crate::table::KeyHash;
use crate::trace::{Entry, Tracer};

/// The revert offer, or the soft hold on it. `None` if there is no valid revert target.
pub(super) fn decide<'s>(context: &Context<'s, '_>, active: &Active, tracer: &mut Tracer<'_, 's>) -> Option<Answer<'s>> {
    from(context, active, context.node(context.place.current?), tracer)
}

/// As [`decide`], for a device that runs, or may run, `current`.
#[inline]
pub(super) fn from<'s>(
    context: &Context<'s, '_>,
    active: &Active,
    current: &'s Node,
    tracer: &mut Tracer<'_, 's>,
) -> Option<Answer<'s>> {
    let to = revert_target(context, current)?;
    let graph = &context.cohort?.graph;
    let node = graph.by_release(KeyHash::of(to.as_str()), to.as_str()).map(|node| context.node(node))?;
    let verdict = check(context, current, node);
    tracer.record(Entry::Revert { release: node.view.id(), failure: verdict.err().map(|failure| failure.reason) });
    verdict.ok()?;
    Some(match check::test_holds(context, active, &node.view) {
        Err(failure) => failure.into(),
        Ok(_) => Answer::from(Reason::OfferRevert).with_target(context, &node.view, Source::Revert),
    })
}

/// The revert target, if it applies to this device.
fn revert_target<'s>(context: &Context<'s, '_>, current: &'s Node) -> Option<&'s ReleaseId> {
    let rollout = &current.view.release().rollout;
    let is_meant = || match (rollout.revert_share, context.facts.key, rollout.salt) {
        (Ppm::EVERYBODY, _, _) => true,
        (share, Some((key, _)), Some(salt)) => share.admits(salt.position(key)),
        (_, _, _) => false,
    };
    rollout.revert_to.as_ref().filter(|_| rollout.state == RolloutState::RolledBack && is_meant())
}

/// A revert skips only the version and rollout checks. It never targets the installed bundle, which would loop.
fn check(context: &Context<'_, '_>, current: &Node, node: &Node) -> Result<(), Failure> {
    let view = &node.view;
    check::before_compatibility(context, node)?;
    if !check::epoch_is_kept(context, view) {
        return Err(Reason::DowngradeBlocked.into());
    }
    check::compatible(context, view)?;
    check::not_held(context, view)?;
    let has = context.bundle.map_or(current.view.release().bundle.as_str(), |(id, _)| id);
    if view.release().bundle.as_str() == has { Err(Reason::UpToDate.into()) } else { Ok(()) }
}
