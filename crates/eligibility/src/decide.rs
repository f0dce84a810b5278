//! The decision procedure, step by step; the numbers are those of `docs/reference/decisions.md`.
//!
//! This file holds the order of the steps. Each step that is more than a line has a file: [`context`] what is known of
//! the device (3), [`overriding`] (5), [`position`] where it is (7, 8), [`candidate_search`] the search (9, 11), [`check`] one
//! candidate, [`phase`] its stages, domains and exposure, [`revert`] the way back (10a), [`holds`] what holds it back.
//! [`any_version`] and [`feed`] apply the same checks for clients that report no version, or no device.

mod any_version;
mod bypasses;
mod candidate_search;
mod check;
mod context;
pub(crate) mod feed;
mod holds;
pub(crate) mod next_check;
mod overriding;
mod path;
mod phase;
mod position;
mod revert;
mod verdict;

use std::cell::OnceCell;

use tidegate_model::hardware::Hardware;
use tidegate_model::platform::Platform;
use tidegate_model::{Product, Timestamp};

pub(crate) use self::check::incompatibility;
pub(crate) use self::holds::is_hold_bypassed;
pub(crate) use self::revert::revert_admits;
use crate::compiled::{ProductView, ReleaseView};
use crate::decide::candidate_search::Search;
use crate::decide::context::Context;
use crate::decide::holds::Active;
use crate::decide::path::Path;
use crate::decide::verdict::Failure;
use crate::decision::{Decision, InstallMode, Source, Target, Urgency};
use crate::facts::Facts;
use crate::limits;
use crate::premises::Premises;
use crate::query::Query;
use crate::reason::Reason;
use crate::request::Request;
use crate::snapshot::Snapshot;
use crate::table::KeyHash;
use crate::trace::{Entry, TraceSink, Tracer};

/// Decides an update check at `now`. Pure and total; allocates nothing.
#[must_use]
pub fn decide<'s>(snapshot: &'s Snapshot, request: &Request<'_>, now: Timestamp) -> Decision<'s> {
    answer(snapshot, request, &Query::Update, Premises::default(), now, &mut Tracer(None))
}

/// The platform that decisions assume for a device: what the request names, completed from the device's record.
#[must_use]
pub fn platform_of<'a>(snapshot: &'a Snapshot, request: &'a Request<'a>) -> Platform<'a> {
    hardware_of(snapshot, request).platform()
}

/// The same for all that selects its files.
pub fn hardware_of<'a>(snapshot: &'a Snapshot, request: &'a Request<'a>) -> Hardware<impl Fn(&str) -> Option<&'a str>> {
    let record = || snapshot.view(request.product)?.0.devices.get(request.device?);
    Facts { request, device: record(), key: None, cohort: None }.hardware()
}

/// As [`decide`], for any [`Query`]. For a device without a position, time and memory grow with the releases of its cohort.
#[must_use]
pub fn decide_query<'s>(snapshot: &'s Snapshot, request: &Request<'_>, query: Query<'_>, now: Timestamp) -> Decision<'s> {
    answer(snapshot, request, &query, Premises::default(), now, &mut Tracer(None))
}

/// As [`decide`], but skips normalization. All strings must already be normalized ([`crate::spelling::plain`]) and tag lists
/// expanded; otherwise selectors fail to match, including those of holds.
#[must_use]
pub fn decide_plain<'s>(snapshot: &'s Snapshot, request: &Request<'_>, now: Timestamp) -> Decision<'s> {
    debug_assert!(!request.is_well_formed() || request.is_expanded(), "{request:?}");
    decide_normalized(snapshot, request, &Query::Update, Premises::default(), request.is_well_formed(), now, &mut Tracer(None))
}

/// As [`decide`], and records every step and candidate in `trace`. Time and memory are linear in the path length.
pub fn decide_traced<'s>(
    snapshot: &'s Snapshot,
    request: &Request<'_>,
    now: Timestamp,
    trace: &mut dyn TraceSink<'s>,
) -> Decision<'s> {
    answer(snapshot, request, &Query::Update, Premises::default(), now, &mut Tracer(Some(trace)))
}

/// As [`decide_query`], but a candidate that [needs monitoring](crate::needs_monitoring) fails with `SNAPSHOT_STALE`. Earlier releases,
/// reverts to them, and overrides are still offered.
#[must_use]
pub fn decide_unmonitored<'s>(snapshot: &'s Snapshot, request: &Request<'_>, query: Query<'_>, now: Timestamp) -> Decision<'s> {
    decide_under(snapshot, request, query, Premises { is_unmonitored: true, ..Premises::default() }, now)
}

/// As [`decide_query`], under these premises.
#[must_use]
pub fn decide_under<'s>(
    snapshot: &'s Snapshot,
    request: &Request<'_>,
    query: Query<'_>,
    premises: Premises,
    now: Timestamp,
) -> Decision<'s> {
    answer(snapshot, request, &query, premises, now, &mut Tracer(None))
}

/// As [`decide_under`], and records every step and candidate in `trace`.
pub fn trace_under<'s>(
    snapshot: &'s Snapshot,
    request: &Request<'_>,
    (query, premises): (Query<'_>, Premises),
    now: Timestamp,
    trace: &mut dyn TraceSink<'s>,
) -> Decision<'s> {
    answer(snapshot, request, &query, premises, now, &mut Tracer(Some(trace)))
}

/// The result of the steps, without the fields that all decisions share.
#[derive(Clone, Copy)]
struct Answer<'s> {
    reason: Reason,
    target: Option<Target<'s>>,
    source: Option<Source>,
    urgency: Urgency,
    install_mode: InstallMode,
    next_eligible_at: Option<Timestamp>,
}

impl From<Reason> for Answer<'_> {
    fn from(reason: Reason) -> Self {
        Self::from(Failure { reason, next_eligible_at: None })
    }
}

impl From<Failure> for Answer<'_> {
    fn from(failure: Failure) -> Self {
        Self {
            reason: failure.reason,
            target: None,
            source: None,
            urgency: Urgency::Normal,
            install_mode: InstallMode::Auto,
            next_eligible_at: failure.next_eligible_at,
        }
    }
}

impl<'s> Answer<'s> {
    /// Sets the target release.
    fn with_target(self, context: &Context<'s, '_>, view: &'s ReleaseView, source: Source) -> Self {
        let Some(bundle) = &view.bundle else { return self };
        let urgency = if context.is_critical(view) { Urgency::Critical } else { Urgency::Normal };
        Self {
            target: Some(Target { release: Some(view.id()), bundle: bundle.bundle(), version: view.version_text() }),
            source: Some(source),
            urgency,
            install_mode: context.install_mode(view),
            ..self
        }
    }
}

/// Normalizes the request if needed, which is rare and allocates, and decides it.
fn answer<'s>(
    snapshot: &'s Snapshot,
    request: &Request<'_>,
    query: &Query<'_>,
    premises: Premises,
    now: Timestamp,
    tracer: &mut Tracer<'_, 's>,
) -> Decision<'s> {
    if !request.is_well_formed() {
        return decide_normalized(snapshot, request, query, premises, false, now, tracer);
    }
    if request.is_tidy() {
        return decide_normalized(snapshot, request, query, premises, true, now, tracer);
    }
    let tidied = request.tidied();
    tidied.with(request, |request| decide_normalized(snapshot, request, query, premises, tidied.is_valid(), now, tracer))
}

/// Steps 1 and 2, and the common fields. `REPLICA_BEHIND` precedes `UNKNOWN_PRODUCT`, so that reads stay monotonic.
fn decide_normalized<'s>(
    snapshot: &'s Snapshot,
    request: &Request<'_>,
    query: &Query<'_>,
    premises: Premises,
    is_valid: bool,
    now: Timestamp,
    tracer: &mut Tracer<'_, 's>,
) -> Decision<'s> {
    let config_version = snapshot.stamp().config_version;
    let found = snapshot.view(request.product);
    let answer = if !is_valid {
        Reason::InvalidRequest.into()
    } else if request.min_config_version.is_some_and(|min| min > config_version) {
        Reason::ReplicaBehind.into()
    } else {
        found.map_or(Reason::UnknownProduct.into(), |(view, product)| {
            in_product(view, product, request, query, premises, now, tracer)
        })
    };
    tracer.record(Entry::Decided { reason: answer.reason });
    let product = found.map(|(_, product)| product);
    Decision {
        reason: answer.reason,
        target: answer.target,
        urgency: answer.urgency,
        install_mode: answer.install_mode,
        source: answer.source,
        next_eligible_at: answer.next_eligible_at,
        config_version,
        retry_after: product.and_then(|product| product.poll_interval).unwrap_or(limits::POLL_INTERVAL_DEFAULT),
        flatten: product.is_some_and(|product| product.flatten_reasons),
    }
}

/// Steps 3 to 6.
fn in_product<'s>(
    view: &'s ProductView,
    product: &'s Product,
    request: &Request<'_>,
    query: &Query<'_>,
    premises: Premises,
    now: Timestamp,
    tracer: &mut Tracer<'_, 's>,
) -> Answer<'s> {
    let owned = OnceCell::new();
    let premises = Premises { is_unpaced: premises.is_unpaced || matches!(query, Query::Release(_)), ..premises };
    let context = Context::new(view, product, request, premises, now, &owned);
    if let Some(reason) = context.refusal {
        return reason.into();
    }
    if let Some(cohort) = context.cohort {
        tracer.record(Entry::Cohort { cohort: &cohort.stored.body.id });
    }
    if tracer.is_on() {
        holds::visit_active(&view.holds.unlimited, &context.facts, now, |hold| {
            tracer.record(Entry::Hold { hold: &hold.hold().id, reason: Reason::of_hold(hold.hold().kind) });
        });
    }
    let active = context.active(&view.holds.unlimited);
    if let Some(blocked) = active.hard() {
        let rollback = (!matches!(query, Query::Release(_))).then(|| revert::past_freeze(&context, &active, tracer)).flatten();
        return rollback.unwrap_or(Failure { reason: blocked.reason(), next_eligible_at: blocked.until }.into());
    }
    if let Some(answer) = overriding::decide(&context, &active, tracer) {
        return answer;
    }
    match context.cohort {
        None => Reason::NoCohort.into(),
        Some(cohort) if cohort.graph.is_empty() => Reason::NoReleases.into(),
        Some(_) => match *query {
            Query::UpdateFromAnyVersion { required, can_install } if any_version::applies(&context) => {
                any_version::decide(&context, &active, required, can_install)
            }
            Query::Update | Query::UpdateFromAnyVersion { .. } => in_graph(&context, &active, tracer),
            Query::Release(id) => one_release(&context, &active, id),
        },
    }
}

/// Steps 9, 11 and 12 for a single candidate.
#[inline(never)]
fn one_release<'s>(context: &Context<'s, '_>, active: &Active, id: &str) -> Answer<'s> {
    let Some(node) = context.graph().by_release(KeyHash::of(id), id) else { return Reason::NotPublished.into() };
    check::with_soft_holds(context, active, context.node(node))
        .map_or_else(Answer::from, |as_critical| offer(context, node, as_critical))
}

/// Steps 7 to 12.
fn in_graph<'s>(context: &Context<'s, '_>, active: &Active, tracer: &mut Tracer<'_, 's>) -> Answer<'s> {
    let path = match path::find(context, tracer) {
        Ok(path) => path,
        Err(reason @ Reason::PositionUnknown) => return revert::decide(context, active, tracer).unwrap_or(reason.into()),
        Err(reason) => return reason.into(),
    };
    let search = match path.start {
        Some(start) => candidate_search::search(context, active, start, tracer),
        None => Search::default(),
    };
    if let Some((node, as_critical)) = search.target {
        return offer(context, node, as_critical);
    }
    if let Some(blocked) = search.held {
        return blocked.into();
    }
    if let Some(answer) = revert::decide(context, active, tracer) {
        return answer;
    }
    nothing_found(context, &path, &search)
}

/// Steps 10b and 10c.
fn nothing_found<'s>(context: &Context<'s, '_>, path: &Path, search: &Search) -> Answer<'s> {
    if let Some(node) = search.needs_user {
        return Answer::from(Reason::NeedsUser).with_target(context, &context.node(node).view, Source::Release);
    }
    if let Some(failure) = search.highest {
        return failure.into();
    }
    let current = path.current.map(|node| context.node(node).view.release());
    match current {
        Some(release) if release.dead_end => Reason::DeadEnd.into(),
        Some(release) if release.rollout.state == tidegate_model::RolloutState::RolledBack => Reason::Withdrawn.into(),
        _ => Reason::UpToDate.into(),
    }
}

/// Step 12.
fn offer<'s>(context: &Context<'s, '_>, node: usize, as_critical: bool) -> Answer<'s> {
    let node = context.node(node);
    let reason = if context.is_informational(&node.view) {
        Reason::OfferInfo
    } else if as_critical {
        Reason::OfferCritical
    } else if node.view.counts_as_required {
        Reason::OfferRequired
    } else if node.next.is_none() {
        Reason::OfferLatest
    } else {
        Reason::OfferCandidate
    };
    Answer::from(reason).with_target(context, &node.view, Source::Release)
}
