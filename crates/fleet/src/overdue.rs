//! A device that an update has broken says nothing, so its silence counts sooner while an update is unconfirmed.

use tidegate_model::{ReleaseId, Span, Timestamp};

use crate::Seen;
use crate::limits::{OVERDUE_INTERVALS, UPDATE_SILENCE};
use crate::seen::{OpenAttempt, Phase};

/// From when the next check of a device is logged that has waited `since` its offer or report. It may wait for days, so that happens
/// ever more rarely.
pub fn next_logged_wait(deadline: Span, since: Timestamp, last_at: Option<Timestamp>) -> Timestamp {
    let last_at = last_at.map_or(since, |at| at.max(since));
    last_at.plus(Span::from_millis(deadline.max(last_at.since(since)).as_millis() / 2))
}

impl Seen {
    /// The installations that it has begun, and has neither postponed nor given up for another.
    pub(crate) fn installations(&self) -> impl Iterator<Item = &OpenAttempt> {
        let is_current = |id: &ReleaseId| self.runs.as_ref() != Some(id) && self.offered.as_ref().is_none_or(|it| it == id);
        self.open_attempts
            .iter()
            .filter(move |open| open.phase != Phase::Offered && !open.is_deferred && is_current(&open.release))
    }

    /// For how long it may stay away; `None` unless it checks regularly.
    pub fn overdue_after(&self) -> Option<Span> {
        Some(self.checks?.cadence.usual()?.times(OVERDUE_INTERVALS))
    }

    /// The time of its last update, if no check has been logged since.
    pub fn unchecked_since(&self) -> Option<Timestamp> {
        self.history.updated_at.filter(|at| self.checks.is_some_and(|checks| checks.last_at <= *at))
    }

    /// The time from which its next check must be logged, because it checks regularly and is installing, or has just updated.
    pub fn sign_of_life_from(&self) -> Option<Timestamp> {
        self.overdue_after()?;
        let installing = self.installations().filter(|open| open.phase == Phase::Installing);
        let began_at = installing.filter_map(|open| open.reported_at).max();
        let next = |at| next_logged_wait(UPDATE_SILENCE, at, Some(self.at));
        began_at.map(next).or_else(|| Some(self.unchecked_since()?.max(self.at).plus(Span::from_millis(1))))
    }

    /// When that check is overdue.
    pub(crate) fn overdue_at(&self) -> Option<Timestamp> {
        Some(self.sign_of_life_from()?.plus(UPDATE_SILENCE).plus(self.overdue_after()?))
    }
}
