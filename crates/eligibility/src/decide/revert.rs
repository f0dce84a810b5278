//! Step 10a: reverts from a withdrawn release when no newer one is available.
//!
//! It starts at the located release, before skipping successors with the same bundle. Otherwise a withdrawn successor could
//! revert a device that got the bundle from an earlier release, in an endless loop.

use tidegate_model::{Ppm, ReleaseId, RolloutState, Salt, withdrawal};

use crate::compiled::{CohortView, Graph, Node};
use crate::decide::context::Context;
use crate::decide::holds::Active;
use crate::decide::verdict::Failure;
use crate::decide::{Answer, check, overriding, phase, position};
use crate::decision::Source;
use crate::monitoring::is_gated_rollout;
use crate::reason::Reason;
use crate::request::present;
use crate::table::KeyHash;
use crate::trace::{Entry, Tracer};

/// The release that a device has to leave, and the one that it goes back to.
#[derive(Clone, Copy)]
struct Way<'s> {
    from: &'s Node,
    to: &'s Node,
    /// The device has `from` on its disk, although it names an earlier release as the last that worked.
    is_repair: bool,
}

/// The revert offer, or the soft hold on it. `None` if there is no valid revert target.
pub(super) fn decide<'s>(context: &Context<'s, '_>, active: &Active, tracer: &mut Tracer<'_, 's>) -> Option<Answer<'s>> {
    offer(context, active, way(context)?, tracer)
}

/// As [`decide`], for a device under a hard hold: a rollback passes freezes, unless they are limited to its target.
#[cold]
pub(super) fn past_freeze<'s>(context: &Context<'s, '_>, active: &Active, tracer: &mut Tracer<'_, 's>) -> Option<Answer<'s>> {
    let others = Some(active.without_freezes()).filter(|others| others.hard().is_none() && context.cohort.is_some())?;
    let way = way(context).filter(|way| withdrawal::rollback_since(&way.from.view.release().rollout).is_some())?;
    overriding::choose(context).map_or_else(|| offer(context, &others, way, tracer), |_| None)
}

/// As [`decide`], for a device that runs, or may run, `current`.
pub(super) fn from<'s>(
    context: &Context<'s, '_>,
    active: &Active,
    current: &'s Node,
    tracer: &mut Tracer<'_, 's>,
) -> Option<Answer<'s>> {
    offer(context, active, in_cohort(context, current)?, tracer)
}

#[inline]
fn way<'s>(context: &Context<'s, '_>) -> Option<Way<'s>> {
    let Some(current) = context.place.current.map(|node| context.node(node)) else {
        return repair(context).or_else(|| from_parent(context)).or_else(|| after_move(context));
    };
    // Only a release of another cohort can have failed on top of the latest one.
    let is_possible = |way: &Way<'_>| current.next.is_some() || way.from.view.release().cohort != current.view.release().cohort;
    repair(context).filter(is_possible).or_else(|| in_cohort(context, current))
}

#[inline]
fn in_cohort<'s>(context: &Context<'s, '_>, from: &'s Node) -> Option<Way<'s>> {
    Some(Way { from, to: find(&context.cohort?.graph, revert_target(context, from)?.as_str())?, is_repair: false })
}

/// For a device that reports a failed installation which it could not undo.
#[inline]
fn repair<'s>(context: &Context<'s, '_>) -> Option<Way<'s>> {
    from_unhealthy(context, context.facts.request.attribute(withdrawal::UNHEALTHY_ATTRIBUTE)?)
}

#[cold]
fn from_unhealthy<'s>(context: &Context<'s, '_>, id: &str) -> Option<Way<'s>> {
    let way = find(&context.cohort?.graph, id).map_or_else(|| from_release(context, id), |from| in_cohort(context, from))?;
    Some(Way { is_repair: true, ..way })
}

/// For a device that got its release before its environment was split off. A rollout in progress is not copied to the new cohort,
/// but its revert target is.
#[cold]
fn from_parent<'s>(context: &Context<'s, '_>) -> Option<Way<'s>> {
    let parent = context.view.parent_of(context.cohort?)?;
    let release = present(context.facts.request.release).map(|id| (id, KeyHash::of(id)));
    let text = crate::version::reported(context.facts.request.version);
    let named = text.and_then(|text| position::by_name(context.view, parent, text));
    let software = position::Reported { release, bundle: context.bundle, text, named, version: context.reported_version };
    let place = position::locate(context.view, context.product, parent, &software);
    across(context, parent, parent.graph.node(place.current?))
}

/// For a device that got its release in another cohort. The release that it names counts, else its bundle, else its version.
#[cold]
fn after_move<'s>(context: &Context<'s, '_>) -> Option<Way<'s>> {
    let (view, request) = (context.view, context.facts.request);
    if let Some(id) = request.release.filter(|id| ReleaseId::is_valid(id)) {
        return from_release(context, id);
    }
    let version = match context.bundle {
        Some((id, hash)) => view.bundles.get_hashed(hash, id)?.bundle().version.as_ref()?.as_str(),
        None => crate::version::reported(request.version).filter(|_| context.product.version_identifies_release == Some(true))?,
    };
    let mut ways = view.versions.reverted(version).iter().filter_map(|id| from_release(context, id.as_str()));
    ways.find(|way| context.bundle.is_none_or(|(id, _)| way.from.view.release().bundle.as_str() == id))
}

fn from_release<'s>(context: &Context<'s, '_>, id: &str) -> Option<Way<'s>> {
    let other = context.view.cohorts.get(context.view.releases.get(id)?.release().cohort.as_str())?;
    across(context, other, find(&other.graph, id)?)
}

/// Leads from a release of another cohort to the device's own release of its revert target. A cohort that has the withdrawn bundle
/// too decides about that itself.
fn across<'s>(context: &Context<'s, '_>, other: &'s CohortView, from: &'s Node) -> Option<Way<'s>> {
    let own = |node: &Node| context.graph().by_bundle(node.view.bundle_hash, node.view.release().bundle.as_str());
    let to = own(find(&other.graph, revert_target(context, from)?.as_str())?).filter(|_| own(from).is_none())?;
    Some(Way { from, to: context.node(to), is_repair: false })
}

fn find<'s>(graph: &'s Graph, id: &str) -> Option<&'s Node> {
    graph.by_release(KeyHash::of(id), id).map(|node| graph.node(node))
}

fn offer<'s>(context: &Context<'s, '_>, active: &Active, way: Way<'s>, tracer: &mut Tracer<'_, 's>) -> Option<Answer<'s>> {
    let (verdict, target) = (check(context, way), way.to);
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
fn check(context: &Context<'_, '_>, Way { from: current, to: node, is_repair }: Way<'_>) -> Result<(), Failure> {
    let view = &node.view;
    if let Err(failure) = check::before_compatibility(context, node)
        && (failure.reason != Reason::Withdrawn || !withdrawal::is_superseded_healthy(view.release()))
    {
        return Err(failure);
    }
    let epoch = |node: &Node| node.view.bundle.as_ref().map(|bundle| bundle.bundle().security_epoch);
    if !check::epoch_is_kept(context, view) || is_repair && epoch(node) < epoch(current) {
        return Err(Reason::DowngradeBlocked.into());
    }
    check::compatible(context, view)?;
    check::not_held(context, view)?;
    if node.has_stages() && is_gated_rollout(view.release(), &view.policy.body) {
        phase::admitted(context, view)?;
        check::monitored(context, view)?;
    }
    let has = context.bundle.filter(|_| !is_repair).map_or(current.view.release().bundle.as_str(), |(id, _)| id);
    if view.release().bundle.as_str() == has { Err(Reason::UpToDate.into()) } else { Ok(()) }
}
