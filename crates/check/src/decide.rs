//! The steps of a check: decide on a snapshot, withhold unmonitored rollouts, apply the stop list, and only **then** read the
//! snapshot's age.
//!
//! A process stall between these steps makes the response look older, never fresher. Beyond the staleness bound the response is
//! `SNAPSHOT_STALE`, whatever was decided: no update is always safe, a wrong one is not.

use std::borrow::Cow;
use std::time::Duration;

use tidegate_eligibility::{Decision, InstallMode, Premises, Query, Reason, Request, Snapshot, Source, Stamp, Target, Urgency};
use tidegate_model::updater::Abilities;
use tidegate_model::{Artifact, CohortId, ReleaseId, Span, Timestamp, VersionText};

use crate::download::Download;
use crate::files;
use crate::guard::{SnapshotGuard, Stop};
use crate::limits::{RETRIES_PER_OUTAGE, RETRY_DELAYS};
use crate::monitoring::{gated_target, is_monitored};
use crate::offer::Offer;
use crate::response::CheckResponse;
use crate::trace::{Trace, TraceLine};

/// Why a check has no decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoDecision {
    /// A field of the request is over a limit.
    InvalidRequest,
    /// There is no such product.
    UnknownProduct,
    /// There is no snapshot yet.
    NotReady,
}

/// A decision and the age of its snapshot.
pub struct Decided<'s> {
    decision: Decision<'s>,
    artifacts: Cow<'s, [Artifact]>,
    notes: &'s str,
    deadline: Option<Timestamp>,
    no_rollback: bool,
    download: Option<Box<Download<'s>>>,
    check_within: Option<Span>,
    trace: Vec<TraceLine>,
    /// The release that the device would have got with a recent proof of monitoring.
    pub withheld: Option<&'s ReleaseId>,
    queued_in: Option<&'s CohortId>,
    /// Identifies the snapshot.
    pub stamp: Stamp,
    /// The decision time.
    pub now: Timestamp,
    /// Age of the snapshot after the decision; `None` is unknown.
    pub staleness: Option<Duration>,
    /// The staleness bound for this product.
    pub max_staleness: Option<Duration>,
}

/// The final result of [`decide_query`].
#[derive(Clone, Debug)]
pub struct Verdict<'s> {
    /// The reason code, as the device may see it.
    pub reason: Reason,
    /// What the device may install.
    pub offer: Option<Offer<'s>>,
    /// What it may only download.
    pub download: Option<Box<Download<'s>>>,
    /// When the device should check again, without jitter.
    pub retry_after: Span,
    /// A limit on that delay with its jitter, so that the check falls in the device's next maintenance window.
    pub check_within: Option<Span>,
    /// See [`Decided::queued_in`].
    pub queued_in: Option<&'s CohortId>,
}

/// Decides one check at `now`.
pub fn decide<'s>(guard: &'s (impl SnapshotGuard + ?Sized), request: &Request<'_>, now: Timestamp, explain: bool) -> Decided<'s> {
    let snapshot = guard.snapshot();
    let mut lines = Vec::new();
    let decision = if explain {
        let mut trace = Trace::default();
        let decision = tidegate_eligibility::decide_traced(snapshot, request, now, &mut trace);
        lines = trace.lines(snapshot, request);
        decision
    } else {
        // `CheckRequest::finish` has already normalized the strings.
        tidegate_eligibility::decide_plain(snapshot, request, now)
    };
    // The response says that the user must be asked.
    let abilities = Abilities { downloads_ahead: true, ..Abilities::default() };
    conclude(guard, request, (Query::Update, abilities), decision, lines, now)
}

/// Decides a query of another updater's protocol at `now`. This is the only source of an [`Offer`].
pub fn decide_query<'s>(
    guard: &'s (impl SnapshotGuard + ?Sized),
    request: &Request<'_>,
    query: Query<'_>,
    abilities: Abilities,
    now: Timestamp,
) -> Verdict<'s> {
    let premises = Premises { asks_user: abilities.asks_user, ..Premises::default() };
    let decision = tidegate_eligibility::decide_under(guard.snapshot(), request, query, premises, now);
    let decided = conclude(guard, request, (query, abilities), decision, Vec::new(), now);
    let is_fresh = !decided.is_stale();
    let decision = decided.stale_refusal().unwrap_or(decided.decision).public();
    Verdict {
        reason: decision.reason,
        queued_in: decided.queued_in(),
        offer: Offer::of(&decision, decided.artifacts, guard.snapshot().catalog()),
        download: decided.download.filter(|_| is_fresh),
        retry_after: decision.retry_after,
        check_within: decided.check_within,
    }
}

/// Like [`decide_query`], for an operator: the result has the trace, and cannot become an [`Offer`]. `obstacle` says why the adapter
/// would drop an offer with these files.
pub fn explain_query<'s>(
    guard: &'s (impl SnapshotGuard + ?Sized),
    request: &Request<'_>,
    (query, abilities): (Query<'_>, Abilities),
    now: Timestamp,
    obstacle: impl FnOnce(&Target<'s>, &[Artifact]) -> Option<Reason>,
) -> (Decided<'s>, Reason) {
    let (premises, mut trace) = (Premises { asks_user: abilities.asks_user, ..Premises::default() }, Trace::default());
    let decision = tidegate_eligibility::trace_under(guard.snapshot(), request, (query, premises), now, &mut trace);
    let mut decided = conclude(guard, request, (query, abilities), decision, trace.lines(guard.snapshot(), request), now);
    if let Some(reason) =
        decided.decision.target.filter(|_| decided.decision.is_offer()).and_then(|it| obstacle(&it, &decided.artifacts))
    {
        decided.decision = denied(decided.decision, reason);
    }
    let reason = decided.decision.public().reason;
    (decided, reason)
}

/// Withholds an unmonitored rollout, applies the stop list and the update slots, and then reads the snapshot's age.
#[inline]
fn conclude<'s>(
    guard: &'s (impl SnapshotGuard + ?Sized),
    request: &Request<'_>,
    (query, abilities): (Query<'_>, Abilities),
    mut decision: Decision<'s>,
    mut trace: Vec<TraceLine>,
    now: Timestamp,
) -> Decided<'s> {
    let may_withhold = decision.target.is_some() && lacks_monitoring(guard);
    let withheld = if may_withhold { gated_target(guard.snapshot().catalog(), &decision, request.device) } else { None };
    if let Some(release) = withheld {
        decision = fall_back(guard, request, (query, abilities), now);
        if trace.pop().is_some() {
            trace.extend(TraceLine::withheld(release, decision.reason));
        }
    }
    let (decision, queued_in) = apply_update_slots(guard.snapshot(), request, query, apply_stops(guard, decision));
    if let Some(cohort) = queued_in.filter(|_| trace.pop().is_some()) {
        trace.extend(TraceLine::queued(cohort, decision.reason));
    }
    let (snapshot, target) = (guard.snapshot(), decision.target.as_ref());
    let artifacts = files::fitting(target, guard, request, abilities);
    let notes = target.and_then(|target| snapshot.notes(target)).unwrap_or_default();
    let deadline = target.filter(|_| decision.install_mode == InstallMode::Ask).and_then(|it| snapshot.deadline(it.bundle));
    let no_rollback = target.is_some_and(|target| snapshot.forbids_rollback(request, target));
    let is_early = abilities.downloads_ahead && decision.reason == Reason::HoldWindow;
    let download =
        is_early.then(|| Download::ahead_of(&decision, guard, (request, query, abilities), now)).flatten().map(Box::new);
    let check_within = tidegate_eligibility::check_in_window(snapshot, request, &decision, now).map(|at| at.since(now));
    let max_staleness = staleness_bound(guard, request.product);
    // Must come last: the clock is read after the decision.
    let staleness = guard.staleness();
    let stamp = snapshot.stamp();
    Decided {
        decision,
        artifacts,
        notes,
        deadline,
        no_rollback,
        download,
        check_within,
        trace,
        withheld,
        queued_in,
        stamp,
        now,
        staleness,
        max_staleness,
    }
}

/// Withholds the offer from a device that lacks an update slot, and then also returns its cohort. Overrides need no slot, nor do feature
/// flags and notices, which install nothing.
#[inline]
#[must_use]
pub fn apply_update_slots<'s>(
    snapshot: &'s Snapshot,
    request: &Request<'_>,
    query: Query<'_>,
    decision: Decision<'s>,
) -> (Decision<'s>, Option<&'s CohortId>) {
    let installs =
        |_: &&ReleaseId| decision.is_offer() && decision.reason != Reason::OfferInfo && !matches!(query, Query::Release(_));
    match decision.target.and_then(|target| snapshot.awaited_slot(request, target.release.filter(installs)?)) {
        Some(cohort) => {
            (denied(decision, if request.device.is_some() { Reason::NotInPhase } else { Reason::NoDeviceKey }), Some(cohort))
        }
        None => (decision, None),
    }
}

/// Whether gated rollouts must be withheld. Hypothetical checks assume monitoring.
pub(crate) fn lacks_monitoring(guard: &(impl SnapshotGuard + ?Sized)) -> bool {
    guard.max_staleness().is_some_and(|bound| !is_monitored(guard.monitoring_age(), bound))
}

/// The decision without gated rollouts. Unless it has a target, it is `SNAPSHOT_STALE`: devices then keep what they have downloaded,
/// and ask another node.
#[cold]
fn fall_back<'s>(
    guard: &'s (impl SnapshotGuard + ?Sized),
    request: &Request<'_>,
    (query, abilities): (Query<'_>, Abilities),
    now: Timestamp,
) -> Decision<'s> {
    let premises = Premises { is_unmonitored: true, asks_user: abilities.asks_user, ..Premises::default() };
    let decision = tidegate_eligibility::decide_under(guard.snapshot(), request, query, premises, now);
    if decision.target.is_some() { decision } else { denied_as_stale(decision, guard.monitoring_age()) }
}

/// The tighter of the process's and the product's staleness bounds.
pub(crate) fn staleness_bound(guard: &(impl SnapshotGuard + ?Sized), product: &str) -> Option<Duration> {
    let product_bound = guard.snapshot().product(product).and_then(|product| product.max_staleness);
    let product_bound = product_bound.map_or(Duration::MAX, |bound| Duration::from_millis(bound.as_millis()));
    guard.max_staleness().map(|bound| bound.min(product_bound))
}

/// Whether a snapshot is too old. An unknown age exceeds every bound.
pub(crate) fn exceeds(staleness: Option<Duration>, bound: Option<Duration>) -> bool {
    bound.is_some_and(|bound| staleness.is_none_or(|age| age > bound))
}

/// Applies the stop list, which can only deny.
fn apply_stops<'s>(guard: &(impl SnapshotGuard + ?Sized), decision: Decision<'s>) -> Decision<'s> {
    let Some(target) = decision.target else { return decision };
    match guard.stopped(target.release.map(ReleaseId::as_str), target.bundle.id.as_str()) {
        None => decision,
        Some(Stop::Paused) => denied(decision, Reason::Paused),
        Some(Stop::Withdrawn) => denied(decision, Reason::Withdrawn),
    }
}

impl<'s> Decided<'s> {
    /// Whether the snapshot exceeded the staleness bound.
    #[must_use]
    pub fn is_stale(&self) -> bool {
        exceeds(self.staleness, self.max_staleness)
    }

    /// The cohort in which the device waits for an update slot, if that is all that it lacks.
    #[must_use]
    pub fn queued_in(&self) -> Option<&'s CohortId> {
        self.queued_in.filter(|_| !self.is_stale())
    }

    /// What replaces the decision if the snapshot was too old.
    fn stale_refusal(&self) -> Option<Decision<'s>> {
        (self.is_stale() && self.decision.reason != Reason::InvalidRequest)
            .then(|| denied_as_stale(self.decision, self.staleness))
    }

    /// Builds the response to the device. `retry_after_s` converts the poll interval to seconds. An offer expires after that
    /// interval.
    ///
    /// # Errors
    /// See [`NoDecision`].
    pub fn response<'a>(
        &'a self,
        node: &'a str,
        nonce: Option<&'a str>,
        retry_after_s: impl FnOnce(Span) -> u64,
    ) -> Result<CheckResponse<'a>, NoDecision> {
        // Omit the trace of a withheld decision, which would mislead.
        let (decision, trace) = self.stale_refusal().map_or((self.decision, self.trace.as_slice()), |refusal| (refusal, &[]));
        let decision = public_decision(decision)?;
        let target = decision.target.as_ref();
        Ok(CheckResponse {
            eligible: decision.is_offer(),
            reason: decision.reason,
            target_release: target.and_then(|target| target.release).map(ReleaseId::as_str),
            target_bundle: target.map(|target| target.bundle.id.as_str()),
            version: target.and_then(|target| target.version).map(VersionText::as_str),
            artifacts: target.map_or(&[], |_| &self.artifacts),
            urgency: target.map(|_| decision.urgency.as_str()),
            install_mode: target.map(|_| decision.install_mode.as_str()),
            source: decision.source.map(Source::as_str),
            config_version: self.stamp.config_version,
            epoch: self.stamp.epoch,
            staleness_ms: self.staleness.map(ceil_ms),
            node,
            notes: target.map_or("", |_| self.notes),
            deadline: target.and(self.deadline),
            no_rollback: target.is_some() && self.no_rollback,
            download: self.download.as_deref().filter(|_| !self.is_stale()),
            retry_after_s: limited(retry_after_s(decision.retry_after), self.check_within),
            next_eligible_at: decision.next_eligible_at,
            expires_at: decision.is_offer().then(|| self.now.plus(decision.retry_after)),
            nonce,
            hypothetical: self.max_staleness.is_none(),
            trace: if trace.is_empty() { Vec::new() } else { trace.to_vec() },
        })
    }
}

/// A delay in seconds, at most [`Verdict::check_within`].
#[must_use]
pub fn limited(delay_s: u64, check_within: Option<Span>) -> u64 {
    check_within.map_or(delay_s, |limit| delay_s.min(limit.as_millis() / 1_000).max(1))
}

/// Removes from a decision what the device must not see.
///
/// # Errors
/// The reason code is an error, not a decision.
pub fn public_decision(decision: Decision<'_>) -> Result<Decision<'_>, NoDecision> {
    match decision.reason {
        Reason::InvalidRequest => Err(NoDecision::InvalidRequest),
        Reason::UnknownProduct => Err(NoDecision::UnknownProduct),
        Reason::NotReady => Err(NoDecision::NotReady),
        _ => Ok(decision.public()), // Every other code is a decision.
    }
}

/// Turns a decision into a denial, and removes the offer.
fn denied(decision: Decision<'_>, reason: Reason) -> Decision<'_> {
    Decision {
        reason,
        target: None,
        urgency: Urgency::Normal,
        install_mode: InstallMode::Auto,
        source: None,
        next_eligible_at: None,
        ..decision
    }
}

/// A device never waits longer than it would between two checks.
fn denied_as_stale(decision: Decision<'_>, outage: Option<Duration>) -> Decision<'_> {
    let retry_after = retry_delay(outage.unwrap_or_default()).min(decision.retry_after).max(retry_delay(Duration::ZERO));
    Decision { retry_after, ..denied(decision, Reason::SnapshotStale) }
}

/// When to retry during an outage that has lasted this long. The delay grows, so that a fleet does not overload a cluster that recovers.
#[must_use]
pub fn retry_delay(outage: Duration) -> Span {
    Span::from_millis(ceil_ms((outage / RETRIES_PER_OUTAGE).clamp(RETRY_DELAYS.0, RETRY_DELAYS.1)))
}

/// Rounds up to milliseconds, so that a response never understates its age.
#[must_use]
pub fn ceil_ms(age: Duration) -> u64 {
    u64::try_from(age.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}
