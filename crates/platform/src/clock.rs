//! The clock seam: time since boot (suspend included) and wall time.

use std::time::Duration;

use crate::limits::{BOTH_CLOCKS_MAX, BOTH_CLOCKS_TRIES};

/// Time since the machine booted, counting suspend (`CLOCK_BOOTTIME`). Comparable only within one machine and boot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BootTime(pub Duration);

impl BootTime {
    /// Time elapsed since `earlier`; zero if `earlier` lies ahead.
    #[must_use]
    pub fn since(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

/// Reads time. `std::time::Instant` and tokio time do not count suspend and may not be used for freshness.
pub trait Clock: Send + Sync + 'static {
    /// Time since boot, suspend included.
    fn boot(&self) -> BootTime;
    /// Wall clock, milliseconds since the Unix epoch (UTC).
    fn wall_ms(&self) -> i64;

    /// Both clocks at the same instant. Retries if the thread was preempted between the readings, which would look like a clock
    /// step.
    fn both(&self) -> (BootTime, i64) {
        let mut tries_left = BOTH_CLOCKS_TRIES;
        loop {
            let (before, wall_ms, after) = (self.boot(), self.wall_ms(), self.boot());
            tries_left -= 1;
            if after.since(before) <= BOTH_CLOCKS_MAX || tries_left == 0 {
                return (after, wall_ms);
            }
        }
    }
}

/// The system clocks.
#[derive(Debug, Default)]
pub struct SystemClock;

impl SystemClock {
    /// Clock of this machine.
    #[must_use]
    pub fn new() -> Self {
        Self
    }
}

impl Clock for SystemClock {
    fn boot(&self) -> BootTime {
        let t = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
        let secs = u64::try_from(t.tv_sec).unwrap_or(0);
        let nanos = u32::try_from(t.tv_nsec).unwrap_or(0);
        BootTime(Duration::new(secs, nanos))
    }

    fn wall_ms(&self) -> i64 {
        // Through the C library, so that libfaketime can move it. Linux has no time before 1970.
        let since_epoch = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
        i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;

    /// Advances by the next step, in milliseconds, at every reading.
    struct SteppingClock(Mutex<(i64, Vec<i64>)>);

    impl SteppingClock {
        fn next(&self) -> i64 {
            let mut state = self.0.lock().expect("no panic under this lock");
            state.0 += state.1.pop().unwrap_or_default();
            state.0
        }
    }

    impl Clock for SteppingClock {
        fn boot(&self) -> BootTime {
            BootTime(Duration::from_millis(self.next().unsigned_abs()))
        }

        fn wall_ms(&self) -> i64 {
            self.next() + 1_000
        }
    }

    #[test]
    fn a_preempted_thread_reads_both_clocks_again() {
        // Popped from the end: preempted before the wall clock reading, then after it, then not at all.
        let clock = SteppingClock(Mutex::new((0, vec![0, 0, 1, 700, 0, 3, 0, 500, 2])));
        let (boot, wall_ms) = clock.both();
        assert_eq!(wall_ms - i64::try_from(boot.0.as_millis()).expect("small"), 1_000);
    }

    #[test]
    fn retries_are_bounded() {
        let clock = SteppingClock(Mutex::new((0, vec![500; 1_000])));
        let (boot, _) = clock.both();
        assert!(boot.0 > Duration::ZERO);
    }
}
