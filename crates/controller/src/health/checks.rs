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
    /// Adds a logged check. Only the gap before an idle one counts: a device that checks only to update has no interval.
    pub(crate) fn after(old: Option<Self>, check: CheckTiming, is_idle: bool) -> Self {
        let Self { last_at, cadence } = old.unwrap_or(Self { last_at: check.at, cadence: Cadence::default() });
        let cadence = match check.interval {
            Some(Span::ZERO) => cadence,
            Some(interval) => cadence.after_measurement(interval),
            // No absence makes it irregular again, or time alone would prove the devices that return to a waitlist.
            None if is_idle && cadence.usual().is_some() && check.at > last_at => {
                cadence.after_measurement(check.at.since(last_at))
            }
            None if is_idle => cadence.after_gap(check.at.since(last_at)),
            None => cadence,
        };
        Self { last_at: last_at.max(check.at), cadence }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn usual(days: &[i64]) -> Option<Span> {
        let checks = days.iter().map(|day| CheckTiming { at: Timestamp::from_secs(day * 86_400), interval: None });
        checks.fold(None, |old, check| Some(Checks::after(old, check, true)))?.cadence.usual()
    }

    #[test]
    fn a_regular_device_stays_regular_after_a_long_absence() {
        assert_eq!(usual(&[0, 1, 2, 3, 3]), Some(Span::from_days(1)));
        assert_eq!(usual(&[0, 1, 2, 3, 20]), Some(Span::from_days(4)));
        assert_eq!(usual(&[0, 1, 2, 3, 20, 21, 22]), Some(Span::from_days(1)));
        assert_eq!(usual(&[0, 1, 2, 20, 21]), None);
    }
}
