//! The system clock, with a wall clock that tests can step and drift.

use std::sync::Mutex;
use std::time::{Duration, SystemTime};

use tidegate_platform::{BootTime, Clock, SystemClock};

/// A wall clock's offset and drift.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Skew {
    /// The boot time at which the offset was `ahead_us`.
    from: Duration,
    ahead_us: i128,
    /// Microseconds gained per second.
    drift_ppm: i32,
}

impl Skew {
    fn ahead_us(self, now: Duration) -> i128 {
        let elapsed_us = now.saturating_sub(self.from).as_micros().cast_signed();
        self.ahead_us + elapsed_us * i128::from(self.drift_ppm) / 1_000_000
    }

    /// Changes the drift from `now` on, without a step.
    fn drifting(self, now: Duration, drift_ppm: i32) -> Self {
        Self { from: now, ahead_us: self.ahead_us(now), drift_ppm }
    }
}

/// A clock whose wall time tests control. Boot time is unchanged.
#[derive(Default)]
pub struct CommandedClock {
    skew: Mutex<Skew>,
}

impl CommandedClock {
    /// Sets the wall clock's offset from the system clock, and stops any drift.
    pub fn set(&self, ahead_ms: i64) {
        *self.skew.lock().expect("no panic under this lock") = Skew { ahead_us: i128::from(ahead_ms) * 1_000, ..Skew::default() };
    }

    /// Sets the drift rate without stepping the clock.
    pub fn drift(&self, drift_ppm: i32) {
        let mut skew = self.skew.lock().expect("no panic under this lock");
        *skew = skew.drifting(self.boot().0, drift_ppm);
    }
}

impl Clock for CommandedClock {
    fn boot(&self) -> BootTime {
        SystemClock::new().boot()
    }

    fn wall_ms(&self) -> i64 {
        let skew = *self.skew.lock().expect("no panic under this lock");
        let machine_us = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_micros().cast_signed();
        // Add before rounding, so that a slow clock never goes backwards.
        let wall_ms = (machine_us + skew.ahead_us(self.boot().0)).div_euclid(1_000);
        i64::try_from(wall_ms).unwrap_or(i64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drift_begins_where_the_clock_is_and_goes_both_ways() {
        let at = Duration::from_secs;
        let set = Skew { ahead_us: 5_000_000, ..Skew::default() };
        assert_eq!([0, 100].map(|secs| set.ahead_us(at(secs))), [5_000_000; 2]);
        let fast = set.drifting(at(100), 500);
        assert_eq!([100, 101, 1_100].map(|secs| fast.ahead_us(at(secs))), [5_000_000, 5_000_500, 5_500_000]);
        let slow = fast.drifting(at(1_100), -100_000);
        assert_eq!([1_100, 1_110].map(|secs| slow.ahead_us(at(secs))), [5_500_000, 4_500_000]);
    }

    #[test]
    fn the_wall_clock_shows_what_it_is_set_to() {
        let clock = CommandedClock::default();
        clock.drift(1_000_000);
        clock.set(3_600_000);
        let machine_ms = SystemClock::new().wall_ms();
        assert!((3_599_000..3_660_000).contains(&(clock.wall_ms() - machine_ms)), "an hour ahead, give or take a slow machine");
    }
}
