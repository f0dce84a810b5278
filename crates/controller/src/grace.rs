//! The time that devices get to resend their reports after the cluster could not take them.
//!
//! A missing report then says nothing about a device, and a missing failure nothing about a release. So during a grace period the
//! rollout's ledger stays at the time at which reports stopped, and the rollout takes no step except to fail.

use tidegate_model::{Catalog, RolloutState, Span, Timestamp};

use crate::limits::{GRACE_MAX, GRACE_PER_OUTAGE, OUTAGE_MIN, RESEND_DELAY_MAX};
use crate::quota;
use crate::rollout_view::RolloutView;

/// A time in which the cluster took no reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outage {
    from: Timestamp,
    to: Timestamp,
    /// The end of its first part, if it consists of several.
    recovered_at: Timestamp,
}

/// The grace period of one rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Grace {
    /// Deadlines after this time have not passed yet.
    pub(crate) since: Timestamp,
    pub(crate) until: Timestamp,
}

impl Outage {
    /// The last `length` before `to`; `None` if that is too short to have lost reports.
    #[must_use]
    pub fn ending(to: Timestamp, length: Span) -> Option<Self> {
        (length >= OUTAGE_MIN).then(|| Self { from: before(to, length), to, recovered_at: to })
    }

    /// Extends `previous` if devices had no time to resend in between. That is bounded, so that deadlines pass in a flapping cluster.
    #[must_use]
    pub fn after(self, previous: Option<Self>) -> Self {
        let continues = |previous: &Self| {
            self.from < previous.to.plus(RESEND_DELAY_MAX)
                && self.from < previous.recovered_at.plus(GRACE_MAX)
                && previous.to <= self.to
        };
        previous.filter(continues).map_or(self, |previous| Self { to: self.to, ..previous })
    }
}

impl Grace {
    /// The grace period that is running at `now`, after `outage` or after the rollout's quota hold.
    pub(crate) fn of(catalog: &Catalog, view: &RolloutView<'_>, outage: Option<Outage>, now: Timestamp) -> Option<Self> {
        let rollout = view.rollout();
        if !matches!(rollout.state, RolloutState::Active | RolloutState::Paused) || !view.has_gate() {
            return None;
        }
        // A clock that was set back must not prolong it.
        let after_outage = outage.filter(|outage| outage.to <= now).and_then(|outage| {
            let since = outage.from.max(rollout.stage_opened_at?);
            let length = Some(outage.to.since(since)).filter(|length| *length >= OUTAGE_MIN)?;
            let wait = length.times(GRACE_PER_OUTAGE).min(view.period().clamp(RESEND_DELAY_MAX, GRACE_MAX));
            Some(Self { since, until: outage.to.plus(wait) })
        });
        let after_hold = quota::awaits_resends_since(catalog, view.release()).map(|lifted_at| {
            // When the hold began is not stored, but it is a part of the time for which the stage stood still.
            let since = before(rollout.frozen_since.unwrap_or(lifted_at).min(lifted_at), rollout.stage_paused);
            Self { since, until: lifted_at.plus(RESEND_DELAY_MAX) }
        });
        let running = [after_outage, after_hold].into_iter().flatten().filter(|grace| now < grace.until);
        running.reduce(|one, other| Self { since: one.since.min(other.since), until: one.until.max(other.until) })
    }
}

fn before(at: Timestamp, span: Span) -> Timestamp {
    Timestamp::from_millis(at.as_millis().saturating_sub_unsigned(span.as_millis()))
}
