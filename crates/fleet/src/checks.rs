//! When a device last checked, and how often it does.

use tidegate_model::cadence::{Cadence, WAITING_GAP_MIN, advised_gaps};
use tidegate_model::{Span, Timestamp};

use crate::event::CheckTiming;
use crate::limits::OVERESTIMATE_MAX;

/// What is stored of a device's checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checks {
    /// The time of the last one that was logged.
    pub last_at: Timestamp,
    /// How often it checks.
    pub cadence: Cadence,
}

impl Checks {
    /// Whether a check at `at` comes after about the `advised` interval, although the device's own is clearly longer.
    pub fn is_corrected_by(&self, at: Timestamp, advised: impl FnOnce() -> Span) -> bool {
        let gap = at.since(self.last_at);
        let is_overestimate = |usual: Span| gap.times(2) < usual && usual <= gap.times(OVERESTIMATE_MAX);
        gap >= WAITING_GAP_MIN && self.cadence.usual().is_some_and(is_overestimate) && advised_gaps(advised()).contains(&gap)
    }

    /// Adds a logged check. Only the gap before an unchanged one counts: a device that checks only to update has no interval.
    /// Checks with an offer may be retries, so they change no known interval.
    pub fn after(old: Option<Self>, check: CheckTiming, is_unchanged: bool, has_offer: bool) -> Self {
        let Self { last_at, cadence } = old.unwrap_or(Self { last_at: check.at, cadence: Cadence::default() });
        let gap = check.at.since(last_at);
        // A node has not seen the checks that others answered, so a shorter gap corrects it.
        let is_routine = is_unchanged && gap >= WAITING_GAP_MIN;
        let cadence = match check.interval {
            _ if has_offer && cadence.usual().is_some() => cadence,
            Some(Span::ZERO) if is_routine && cadence.usual() > Some(gap) => cadence.after_measurement(gap),
            Some(Span::ZERO) => cadence,
            Some(interval) if is_routine => cadence.after_measurement(interval.min(gap)),
            Some(interval) => cadence.after_measurement(interval),
            None if is_unchanged => cadence.after_gap(gap),
            None => cadence,
        };
        Self { last_at: last_at.max(check.at), cadence }
    }
}
