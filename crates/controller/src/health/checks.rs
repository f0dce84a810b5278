//! When a device last checked, and how often it does.

use tidegate_model::cadence::{Cadence, WAITING_GAP_MIN};
use tidegate_model::{Span, Timestamp};

use crate::event::CheckTiming;

/// What is stored of a device's checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checks {
    /// The time of the last one that was logged.
    pub last_at: Timestamp,
    /// How often it checks.
    pub cadence: Cadence,
}

impl Checks {
    /// Adds a logged check. Only the gap before an unchanged one counts: a device that checks only to update has no interval.
    /// Checks with an offer may be retries, so they change no known interval.
    pub(crate) fn after(old: Option<Self>, check: CheckTiming, is_unchanged: bool, has_offer: bool) -> Self {
        let Self { last_at, cadence } = old.unwrap_or(Self { last_at: check.at, cadence: Cadence::default() });
        let gap = check.at.since(last_at);
        let cadence = match check.interval {
            _ if has_offer && cadence.usual().is_some() => cadence,
            Some(Span::ZERO) => cadence,
            // The node has not seen the checks that others answered.
            Some(interval) if is_unchanged && gap >= WAITING_GAP_MIN => cadence.after_measurement(interval.min(gap)),
            Some(interval) => cadence.after_measurement(interval),
            None if is_unchanged => cadence.after_gap(gap),
            None => cadence,
        };
        Self { last_at: last_at.max(check.at), cadence }
    }
}
