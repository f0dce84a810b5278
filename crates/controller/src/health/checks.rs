//! When a device last checked, and how often it does.

use tidegate_model::cadence::Cadence;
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
        let cadence = match check.interval {
            _ if has_offer && cadence.usual().is_some() => cadence,
            Some(Span::ZERO) => cadence,
            Some(interval) => cadence.after_measurement(interval),
            None if is_unchanged => cadence.after_gap(check.at.since(last_at)),
            None => cadence,
        };
        Self { last_at: last_at.max(check.at), cadence }
    }
}
