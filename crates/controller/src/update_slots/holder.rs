//! What a device does with its update slot.

use tidegate_eligibility::limits::POLL_INTERVAL_DEFAULT;
use tidegate_fleet::Ending;
use tidegate_fleet::attempt::Attempt;
use tidegate_fleet::limits::OVERDUE_INTERVALS;
use tidegate_fleet::limits::SIGHTING_LAG;
use tidegate_fleet::{FleetState, Seen};
use tidegate_model::withdrawal::{self, UNHEALTHY_ATTRIBUTE};
use tidegate_model::{Catalog, DeviceKey, Release, Span, Timestamp};

use crate::contact::silence_limit;

/// The state of a device that has a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Holder {
    /// It has not checked since. It loses the slot at this time.
    Waiting(Timestamp),
    /// It was offered an update and has not begun, or may retry it. It loses the slot at this time.
    Offered(Timestamp),
    /// It downloads or installs, and is down at this time unless it reports.
    Updating(Timestamp),
    /// It is unhealthy, or silent in the middle of its update. It keeps the slot: until this time, if an operator has stepped in since.
    Down(Option<Timestamp>),
    /// It serves again, and may be offered another update.
    Available,
    /// It needs nothing more, or the cluster has forgotten it.
    Finished,
}

impl Holder {
    /// The state of a device that got its slot at `granted_at`, under the limit of the release `latest`.
    pub(super) fn of(
        catalog: &Catalog,
        fleet_state: &FleetState,
        latest: &Release,
        key: &DeviceKey,
        granted_at: Timestamp,
        now: Timestamp,
    ) -> Self {
        let Some(seen) = fleet_state.device(&latest.product, key) else { return Self::Finished };
        let attempt = |release| fleet_state.attempt(release, key);
        let installed = seen.runs.as_ref().and_then(attempt);
        let (lease, patience) =
            (lease(catalog, latest, &seen), silence_limit(withdrawal::patience(catalog, latest), &seen, installed.as_deref()));
        // Otherwise the devices that a release has broken would keep its rollback or fix from the others. They get time to go first.
        let rollout = &latest.rollout;
        let stepped_in_at = rollout.activated_at.max(rollout.acknowledged_at).max(withdrawal::rollback_since(rollout));
        let is_reverted = rollout.revert_to.as_ref().is_some_and(|target| seen.offered.as_ref() != Some(target));
        let down = |since: Option<Timestamp>| {
            // Its slot would let the rollback that took it down take another. That halts once it has all slots.
            let is_by_rollback = rollback_to_offer(catalog, &seen).is_some_and(|began_at| since >= Some(began_at));
            let is_earlier = |at: &Timestamp| !is_by_rollback && (is_reverted || since < Some(*at));
            Self::Down(stepped_in_at.filter(is_earlier).map(|at| at.plus(lease)))
        };
        let attempts = seen.open_attempts.iter().map(|open| &open.release).chain(&seen.offered).filter_map(attempt);
        let is_current = |it: &Attempt| it.reported_at >= installed.as_ref().and_then(|installed| installed.reported_at);
        let under_way = attempts.filter(|it| is_current(it) && (it.is_installing() || it.is_downloading && !it.is_deferred));
        if let Some(reported_at) = under_way.filter_map(|attempt| attempt.reported_at).max() {
            let silent_at = reported_at.max(seen.at).plus(patience);
            // A device that asks for a slot again has given its attempt up.
            if seen.queued_in().is_none() || seen.checks.is_none_or(|checks| checks.last_at <= reported_at) {
                return if now < silent_at { Self::Updating(silent_at) } else { down(Some(reported_at)) };
            }
        }
        let last = seen.offered.as_ref().and_then(attempt).and_then(|attempt| attempt.outcomes.last().copied());
        if seen.facts.attribute(UNHEALTHY_ATTRIBUTE).is_some() {
            down(seen.offered_at)
        } else if seen.queued_in().is_some() {
            Self::Waiting(granted_at.plus(lease))
        } else if let Some(failure) = last.filter(|last| last.ending == Ending::Failed && last.ingested.at >= granted_at) {
            // Only its next check shows whether the failure has left it unhealthy.
            Self::Offered(failure.ingested.at.plus(lease))
        } else if seen.has_pending_offer() && last.is_none_or(|last| last.ingested.at < granted_at) {
            Self::Offered(granted_at.plus(patience))
        } else if seen.runs.as_ref() == Some(rollout.revert_to.as_ref().unwrap_or(&latest.id)) {
            Self::Finished
        } else {
            Self::Available
        }
    }

    /// When the state ends without a new report.
    pub(super) fn ends_at(self) -> Option<Timestamp> {
        match self {
            Self::Waiting(at) | Self::Offered(at) | Self::Updating(at) => Some(at),
            Self::Down(at) => at,
            Self::Available | Self::Finished => None,
        }
    }

    pub(super) fn keeps_slot(self, now: Timestamp) -> bool {
        !matches!(self, Self::Available | Self::Finished) && self.ends_at().is_none_or(|at| now < at)
    }
}

/// When the rollback began that has sent the device to its last offer, unless that is halted.
fn rollback_to_offer(catalog: &Catalog, seen: &Seen) -> Option<Timestamp> {
    let had = [&seen.runs, &seen.history.previous].into_iter().flatten().filter_map(|id| catalog.releases().get(id));
    let mut leading = had.map(|it| &it.body.rollout).filter(|it| it.revert_to == seen.offered && !withdrawal::is_halted(it));
    leading.find_map(withdrawal::rollback_since)
}

/// The time in which a device that is online checks.
fn lease(catalog: &Catalog, latest: &Release, seen: &Seen) -> Span {
    let expected = || catalog.products().get(&latest.product)?.body.check_interval();
    seen.overdue_after()
        .unwrap_or_else(|| expected().unwrap_or(POLL_INTERVAL_DEFAULT).times(OVERDUE_INTERVALS))
        .plus(SIGHTING_LAG)
}
