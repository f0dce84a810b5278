//! The time that devices get to resend their reports after the cluster could not take them.
//!
//! A missing report then says nothing about a device, and a missing failure nothing about a release. So during a grace period the
//! rollout's ledger stays at the time at which reports stopped, and the rollout takes no step except to fail.

use tidegate_model::{Catalog, Span, Timestamp, continuous, waitlist};

use crate::limits::{BACKOFF_MAX, BACKOFF_PER_OUTAGE, FLAPPING_MAX, OUTAGE_MIN, RESEND_DELAY_MAX};
use crate::quota;
use crate::rollout_view::RolloutView;

/// A time in which the cluster took no reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outage {
    from: Timestamp,
    to: Timestamp,
    /// The end of its first part, if it consists of several.
    recovered_at: Timestamp,
    /// When all agents have retried.
    resent_by: Timestamp,
}

/// The grace period of one rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Grace {
    /// Deadlines after this time have not passed yet.
    pub(crate) since: Timestamp,
    pub(crate) until: Timestamp,
}

impl Outage {
    /// The grace period of a stage or rollback that began at `began_at`. What came before that has delayed none of its reports.
    pub(crate) fn grace(self, began_at: Timestamp) -> Option<Grace> {
        let since = self.from.max(began_at);
        let length = Some(self.to.since(since)).filter(|length| *length >= OUTAGE_MIN)?;
        Some(Grace { since, until: self.resent_by.min(resent_by(self.to, length)) })
    }

    /// The last `length` before `to`; `None` if that is too short to have lost reports.
    #[must_use]
    pub fn ending(to: Timestamp, length: Span) -> Option<Self> {
        (length >= OUTAGE_MIN).then(|| Self { from: before(to, length), to, recovered_at: to, resent_by: resent_by(to, length) })
    }

    /// The start of the part after `earliest`, if that is long enough to count and has ended by `now`.
    pub(crate) fn part_after(self, earliest: Timestamp, now: Timestamp) -> Option<Timestamp> {
        Some(self.from.max(earliest)).filter(|since| self.to <= now && self.to.since(*since) >= OUTAGE_MIN)
    }

    /// Extends `previous` if devices had no time to resend in between. That is bounded, so that deadlines pass in a flapping cluster.
    #[must_use]
    pub fn after(self, previous: Option<Self>) -> Self {
        let continues = |previous: &Self| {
            let is_bounded = self.from < previous.recovered_at.plus(FLAPPING_MAX) || self.resent_by <= previous.resent_by;
            self.from < previous.resent_by && is_bounded && previous.to <= self.to
        };
        let extend = |previous: Self| Self { to: self.to, resent_by: self.resent_by.max(previous.resent_by), ..previous };
        previous.filter(continues).map_or(self, extend)
    }
}

/// When an agent that has backed off during the `length` before `to` has retried.
fn resent_by(to: Timestamp, length: Span) -> Timestamp {
    to.plus(length.times(BACKOFF_PER_OUTAGE).min(BACKOFF_MAX)).plus(RESEND_DELAY_MAX)
}

/// Whether an outage would make any rollout wait. A completed one only counts silence later then, which is not worth keep-alive entries.
#[must_use]
pub fn is_any_rollout_gated(catalog: &Catalog) -> bool {
    catalog
        .releases()
        .values()
        .any(|stored| waitlist::is_watched(catalog, &stored.body) && RolloutView::of(catalog, stored).has_gate())
}

impl Grace {
    /// The grace period that is running at `now`, after `outage` or after the rollout's quota hold.
    pub(crate) fn of(catalog: &Catalog, view: &RolloutView<'_>, outage: Option<Outage>, now: Timestamp) -> Option<Self> {
        let rollout = view.rollout();
        if !continuous::is_monitored(catalog, view.release()) || !view.has_gate() {
            return None;
        }
        // A clock that was set back must not prolong it.
        let after_outage = outage.filter(|outage| outage.to <= now).and_then(|outage| outage.grace(rollout.stage_opened_at?));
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
