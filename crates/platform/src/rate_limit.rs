//! Rate limiting for log messages that clients can trigger.

use std::sync::Mutex;
use std::time::Duration;

use crate::clock::BootTime;

/// Admits one event in an interval and counts the others.
#[derive(Debug)]
pub struct RateLimit {
    interval: Duration,
    last: Mutex<Last>,
}

#[derive(Debug, Default)]
struct Last {
    admitted_at: Option<BootTime>,
    suppressed: u64,
}

impl RateLimit {
    /// A limit that admits its first event.
    #[must_use]
    pub fn new(interval: Duration) -> Self {
        Self { interval, last: Mutex::default() }
    }

    /// If this event is admitted, returns how many were suppressed since the last admitted one.
    pub fn admit(&self, now: BootTime) -> Option<u64> {
        let mut last = self.last.lock().expect("no panic happens under this lock");
        if last.admitted_at.is_some_and(|at| now.since(at) < self.interval) {
            last.suppressed += 1;
            return None;
        }
        last.admitted_at = Some(now);
        Some(std::mem::take(&mut last.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_event_per_interval_is_admitted_with_the_suppressed_count() {
        let limit = RateLimit::new(Duration::from_secs(10));
        let admitted = [0, 1, 9, 10, 11, 25, 40].map(|s| limit.admit(BootTime(Duration::from_secs(s))));
        assert_eq!(admitted, [Some(0), None, None, Some(2), None, Some(1), Some(0)]);
    }
}
