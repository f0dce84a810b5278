//! Steps 7 to 12 for a device that has no position, in a protocol that does not require one.
//!
//! The device enters at the start of the graph. If its version is unknown, check 7 cannot protect it from a downgrade, so the
//! search ends at the first release that the device may have installed before: pausing a release must not offer its predecessor.

use std::cell::OnceCell;
use std::cmp::Ordering;

use tidegate_model::{Basis, Bundle, Exposure, RolloutState};

use crate::compiled::{FromVersion, Node};
use crate::decide::context::Context;
use crate::decide::holds::Active;
use crate::decide::position::By;
use crate::decide::verdict::Failure;
use crate::decide::{Answer, check, offer, phase, revert};
use crate::limits;
use crate::query::RequiredReleases;
use crate::reason::Reason;
use crate::trace::Tracer;
use crate::version::VersionRef;

/// Whether the ordinary search cannot serve the device. An entry release alone does not prevent a downgrade.
pub(super) fn applies(context: &Context<'_, '_>) -> bool {
    context.place.by.is_none_or(|by| by == By::Entry && context.version.is_none())
}

/// The newest release that the device may have without going back.
#[inline(never)]
pub(super) fn decide<'s>(
    context: &Context<'s, '_>,
    active: &Active,
    required: RequiredReleases,
    can_install: &dyn Fn(&Bundle) -> bool,
) -> Answer<'s> {
    let owned = OnceCell::new();
    let lowest = VersionRef::read(context.view.scheme, "0", &owned);
    let entry = lowest.and_then(|lowest| context.graph().by_version(&lowest)).or(context.place.entry);
    let Some(start) = entry.or_else(|| context.graph().first_release()) else { return Reason::NotReady.into() };
    // A device that installs step by step honors version requirements as the oldest device would.
    let assumed = lowest.filter(|_| required == RequiredReleases::Install && entry.is_some() && context.version.is_none());

    let (mut highest, mut is_waitlisted) = (None::<Failure>, false);
    for index in path(context, active, start, required).into_iter().rev().take(limits::CANDIDATES_TESTED_MAX + 1) {
        let node = context.node(index);
        if compared_to_device(context, node).is_some_and(Ordering::is_eq) {
            break;
        }
        if let Some(reason) = unsuitable(node, assumed, can_install) {
            highest.get_or_insert(reason.into());
            continue;
        }
        let past_waitlist = if is_waitlisted { phase::past_later_waitlist(context, &node.view) } else { Ok(false) };
        let failure =
            match check::with_soft_holds(context, active, node).and_then(|past_checks| Ok(past_waitlist? || past_checks)) {
                Ok(as_critical) => return offer(context, index, as_critical),
                Err(failure) => *highest.get_or_insert(failure),
            };
        if context.version.is_none() && may_be_installed(context, node) {
            return revert::from(context, active, node, &mut Tracer(None)).unwrap_or(failure.into());
        }
        is_waitlisted |= check::awaits_slot(context, &node.view);
    }
    revert::decide(context, active, &mut Tracer(None)).unwrap_or_else(|| highest.map_or(Reason::UpToDate.into(), Answer::from))
}

/// The releases from `start` to the first required one that the device cannot pass, or to the latest.
fn path(context: &Context<'_, '_>, active: &Active, start: usize, required: RequiredReleases) -> Vec<usize> {
    let can_pass = |node: &Node| match compared_to_device(context, node) {
        Some(order) => order.is_le(),
        None => required == RequiredReleases::Pass && check::with_soft_holds(context, active, node).is_ok(),
    };
    let next = |index: &usize| {
        let node = context.node(*index);
        node.next.filter(|_| node.is_acyclic() && (!node.view.counts_as_required || can_pass(node)))
    };
    std::iter::successors(Some(start), next).collect()
}

fn compared_to_device(context: &Context<'_, '_>, node: &Node) -> Option<Ordering> {
    node.view.version()?.precedence(&context.version?)
}

/// Why this client is never offered the release, whatever the state of its rollout.
fn unsuitable(node: &Node, assumed: Option<VersionRef<'_>>, can_install: &dyn Fn(&Bundle) -> bool) -> Option<Reason> {
    if node.view.bundle.as_ref().is_some_and(|bundle| !can_install(bundle.bundle())) {
        return Some(Reason::NotAvailable);
    }
    let FromVersion::Only(requirement) = &node.view.from_version else { return None };
    assumed.is_some_and(|version| !version.satisfies(requirement)).then_some(Reason::IncompatibleFromVersion)
}

/// False only if the catalog shows that the release has never been offered to the device.
fn may_be_installed(context: &Context<'_, '_>, node: &Node) -> bool {
    let view = &node.view;
    if check::compatible(context, view).is_err() {
        return false;
    }
    let rollout = &view.release().rollout;
    let is_by_hash = |exposure: &Exposure| matches!(exposure, Exposure::All | Exposure::Percent { basis: Basis::Hash, .. });
    let has_stages = match rollout.state {
        RolloutState::Active | RolloutState::Paused => node.has_stages(),
        // Rosters and ramps do not describe a rollout that has ended.
        RolloutState::RolledBack => view.policy.body.stages.iter().all(|stage| is_by_hash(&stage.exposure)),
        RolloutState::Draft | RolloutState::Completed => false,
    };
    // An edited policy may have admitted more devices than it does now.
    if !has_stages || rollout.was_completed || view.policy.version > 1 {
        return true;
    }
    let is_scheduled = rollout.state == RolloutState::Active && view.has_embargo && rollout.waits_for_trigger(context.now);
    // A closed domain may have been open before it failed.
    let is_outside = phase::admitted(context, view).is_err_and(|failure| failure.reason != Reason::DomainClosed);
    !is_scheduled && !is_outside
}
