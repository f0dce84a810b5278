//! Step 10a: reverts from a withdrawn release when no newer one is available.
//!
//! It starts at the located release, before skipping successors with the same bundle. Otherwise a withdrawn successor could
//! revert a device that got the bundle from an earlier release, in an endless loop.

use tidegate_model::{Ppm, ReleaseId, RolloutState, Salt};

use crate::compiled::{CohortView, Graph, Node};
use crate::decide::context::Context;
use crate::decide::holds::Active;
use crate::decide::verdict::Failure;
use crate::decide::{Answer, check, phase, position};
use crate::decision::Source;
use crate::monitoring::is_gated_rollout;
use crate::reason::Reason;
use crate::request::present;
use crate::table::KeyHash;
use crate::trace::{Entry, Tracer};

/// The revert offer, or the soft hold on it. `None` if there is no valid revert target.
pub(super) fn decide<'s>(context: &Context<'s, '_>, active: &Active, tracer: &mut Tracer<'_, 's>) -> Option<Answer<'s>> {
    match context.place.current {
        Some(current) => from(context, active, context.node(current), tracer),
        None => from_parent(context, active, context.view.parent_of(context.cohort?)?, tracer),
    }
}

/// As [`decide`], for a device that runs, or may run, `current`.
#[inline]
pub(super) fn from<'s>(
    context: &Context<'s, '_>,
    active: &Active,
    current: &'s Node,
    tracer: &mut Tracer<'_, 's>,
) -> Option<Answer<'s>> {
    let target = find(&context.cohort?.graph, revert_target(context, current)?)?;
    offer(context, active, current, target, tracer)
}

/// As [`decide`], for a device that got its release before its environment was split off `parent`. A rollout in progress is not
/// copied to the new cohort, but its revert target is.
#[cold]
fn from_parent<'s>(
    context: &Context<'s, '_>,
    active: &Active,
    parent: &'s CohortView,
    tracer: &mut Tracer<'_, 's>,
) -> Option<Answer<'s>> {
    let release = present(context.facts.request.release).map(|id| (id, KeyHash::of(id)));
    let place = position::locate(context.product, parent, release, context.bundle, context.reported_version);
    let own = |node: &Node| context.graph().by_bundle(node.view.bundle_hash, node.view.release().bundle.as_str());
    let current = Some(parent.graph.node(place.current?)).filter(|current| own(current).is_none())?;
    let target = own(find(&parent.graph, revert_target(context, current)?)?)?;
    offer(context, active, current, context.node(target), tracer)
}

fn find<'s>(graph: &'s Graph, id: &ReleaseId) -> Option<&'s Node> {
    graph.by_release(KeyHash::of(id.as_str()), id.as_str()).map(|node| graph.node(node))
}

fn offer<'s>(
    context: &Context<'s, '_>,
    active: &Active,
    current: &Node,
    target: &'s Node,
    tracer: &mut Tracer<'_, 's>,
) -> Option<Answer<'s>> {
    let verdict = check(context, current, target);
    tracer.record(Entry::Revert { release: target.view.id(), failure: verdict.err().map(|failure| failure.reason) });
    verdict.ok()?;
    Some(match check::test_holds(context, active, &target.view) {
        Err(failure) => failure.into(),
        Ok(_) => Answer::from(Reason::OfferRevert).with_target(context, &target.view, Source::Revert),
    })
}

/// The revert target, if it applies to this device.
fn revert_target<'s>(context: &Context<'s, '_>, current: &'s Node) -> Option<&'s ReleaseId> {
    let rollout = &current.view.release().rollout;
    let is_meant = || revert_admits(rollout.revert_share, rollout.salt, context.facts.key.map(|(key, _)| key));
    rollout.revert_to.as_ref().filter(|_| rollout.state == RolloutState::RolledBack && is_meant())
}

/// Whether a device is within the share of a revert.
pub(crate) fn revert_admits(share: Ppm, salt: Option<Salt>, key: Option<&str>) -> bool {
    share == Ppm::EVERYBODY || salt.zip(key).is_some_and(|(salt, key)| share.admits(salt.position(key)))
}

/// A revert skips the version checks, and the stages unless they are gated. It never targets the installed bundle, which would loop.
fn check(context: &Context<'_, '_>, current: &Node, node: &Node) -> Result<(), Failure> {
    let view = &node.view;
    check::before_compatibility(context, node)?;
    if !check::epoch_is_kept(context, view) {
        return Err(Reason::DowngradeBlocked.into());
    }
    check::compatible(context, view)?;
    check::not_held(context, view)?;
    if node.next.is_none() && is_gated_rollout(view.release(), &view.policy.body) {
        phase::admitted(context, view)?;
        check::monitored(context, view)?;
    }
    let has = context.bundle.map_or(current.view.release().bundle.as_str(), |(id, _)| id);
    if view.release().bundle.as_str() == has { Err(Reason::UpToDate.into()) } else { Ok(()) }
}
