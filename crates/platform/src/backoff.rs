//! Exponential backoff, for every retry loop.

use std::time::Duration;

/// Delays that double from a minimum up to a maximum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    min: Duration,
    max: Duration,
    retries: u32,
}

impl Backoff {
    /// A backoff whose first delay is `min`.
    #[must_use]
    pub const fn new(min: Duration, max: Duration) -> Self {
        Self { min, max, retries: 0 }
    }

    /// The delay that follows this many earlier retries, for callers that store the count themselves.
    #[must_use]
    pub fn delay(&self, retries: u32) -> Duration {
        // 64 doublings take a nanosecond to centuries.
        (0..retries.min(64)).fold(self.min, |delay, _| delay.saturating_mul(2)).min(self.max)
    }

    /// [`delay`](Self::delay), reduced by up to half in proportion to the uniform number `random`.
    #[must_use]
    pub fn jittered(&self, retries: u32, random: u64) -> Duration {
        let delay = self.delay(retries);
        delay - delay.mul_f64(random as f64 / u64::MAX as f64 / 2.0)
    }

    /// Counts a retry and returns the delay before it.
    pub fn next_delay(&mut self) -> Duration {
        let delay = self.delay(self.retries);
        self.retries = self.retries.saturating_add(1);
        delay
    }

    /// Starts again at the minimum, after a success.
    pub fn reset(&mut self) {
        self.retries = 0;
    }
}

/// A delay from zero to `ceiling`, in proportion to the uniform number `random`.
#[must_use]
pub fn full_jitter(ceiling: Duration, random: u64) -> Duration {
    let nanos = u128::from(u64::try_from(ceiling.as_nanos()).unwrap_or(u64::MAX));
    Duration::from_nanos(u64::try_from((nanos * u128::from(random)) >> 64).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_the_maximum_until_reset() {
        let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(5));
        assert_eq!([(); 5].map(|()| backoff.next_delay().as_secs()), [1, 2, 4, 5, 5]);
        assert_eq!(backoff.delay(u32::MAX).as_secs(), 5);
        assert_eq!([0, u64::MAX / 2, u64::MAX].map(|random| backoff.jittered(2, random).as_secs()), [4, 3, 2]);
        backoff.reset();
        assert_eq!(backoff.next_delay().as_secs(), 1);
    }
}
