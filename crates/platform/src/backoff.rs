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
        self.min.saturating_mul(2_u32.saturating_pow(retries)).min(self.max)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_the_maximum_until_reset() {
        let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(5));
        assert_eq!([(); 5].map(|()| backoff.next_delay().as_secs()), [1, 2, 4, 5, 5]);
        assert_eq!(backoff.delay(u32::MAX).as_secs(), 5);
        backoff.reset();
        assert_eq!(backoff.next_delay().as_secs(), 1);
    }
}
