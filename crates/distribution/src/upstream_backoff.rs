//! Timeouts and delays for upstream failover. Pure: [`crate::follow`] supplies time and randomness.

use std::time::Duration;

use tidegate_platform::{Backoff, full_jitter};

use crate::limits::{
    BACKOFF_MAX, BACKOFF_MIN, LAGGING_AGE_TENTHS, LAGGING_STAY_MAX, LAGGING_STAY_MIN, OPEN_TIMEOUT_MAX, OPEN_TIMEOUT_MIN,
};

/// How a stream ended, as far as the next one depends on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StreamEnd {
    /// The upstream responds, but is stale.
    Lagging,
    /// Anything else.
    Broken,
}

/// The failure history of a follower.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UpstreamBackoff {
    upstreams: u32,
    /// Streams that broke in a row.
    failures: u32,
    /// Upstreams in a row that lagged.
    stale_streak: u32,
}

/// The upstream staleness that triggers failover: early enough to stay within `max_staleness`, but longer than an election,
/// during which all upstreams are equally stale.
pub(crate) fn lagging_age(max_staleness: Duration) -> Duration {
    max_staleness * LAGGING_AGE_TENTHS / 10
}

impl UpstreamBackoff {
    pub(crate) fn new(upstreams: usize) -> Self {
        Self { upstreams: u32::try_from(upstreams).unwrap_or(u32::MAX), failures: 0, stale_streak: 0 }
    }

    pub(crate) fn resize(&mut self, upstreams: usize) {
        self.upstreams = Self::new(upstreams).upstreams;
    }

    /// How long to tolerate a stale upstream: zero while one is untried, then longer with each round.
    pub(crate) fn stay(&self, random: u64) -> Duration {
        if self.stale_streak + 1 < self.upstreams {
            return Duration::ZERO;
        }
        let rounds = (self.stale_streak + 1) / self.upstreams - 1;
        let stay = Backoff::new(LAGGING_STAY_MIN, LAGGING_STAY_MAX).delay(rounds);
        stay / 2 + full_jitter(stay, random)
    }

    /// The timeout for opening the next stream.
    pub(crate) fn open_timeout(&self) -> Duration {
        Backoff::new(OPEN_TIMEOUT_MIN, OPEN_TIMEOUT_MAX).delay(self.failures)
    }

    /// Records the end of a stream, and whether it had proved freshness. Returns the reconnect delay.
    pub(crate) fn ended(&mut self, ended: StreamEnd, was_proven: bool, random: u64) -> Duration {
        // A stale upstream is still reachable, so it does not count as a failure.
        self.failures = if was_proven || ended == StreamEnd::Lagging { 0 } else { self.failures.saturating_add(1) };
        if was_proven {
            self.stale_streak = 0;
        }
        if ended == StreamEnd::Lagging {
            self.stale_streak = self.stale_streak.saturating_add(1);
        }
        let ceiling = Backoff::new(BACKOFF_MIN, BACKOFF_MAX).delay(self.failures);
        full_jitter(ceiling, random)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The default of nodes and edges.
    const BOUND: Duration = Duration::from_secs(5);
    /// The default interval of an edge's probes.
    const PROBE_INTERVAL: Duration = Duration::from_millis(200);
    /// Upper bound for a connect and a round trip.
    const HOP: Duration = Duration::from_millis(20);
    const SEEDS: u64 = 20_000;

    struct Rng(u64);

    impl Rng {
        /// SplitMix64.
        fn roll(&mut self) -> u64 {
            self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
            let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
            let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
            mixed ^ (mixed >> 31)
        }
    }

    /// Three upstreams; from time zero on the first is cut off, and there is no leader until `elected`. Returns the greatest
    /// age of a follower's copy until the others are fresh to it, and how many streams it opened.
    fn through_an_election(elected: Duration, start: usize, rng: &mut Rng) -> (Duration, u32) {
        let age_of = |number: usize, at: Duration| if number != 0 && at >= elected { Duration::ZERO } else { at };
        let mut backoff = UpstreamBackoff::new(3);
        let (mut at, mut number, mut streams) = (full_jitter(PROBE_INTERVAL, rng.roll()), start, 1);
        let (mut as_of, mut oldest) = (Duration::ZERO, Duration::ZERO);
        loop {
            let stay = backoff.stay(rng.roll());
            let (mut was_proven, mut lagging_since) = (false, None);
            loop {
                let age = age_of(number, at);
                oldest = oldest.max(at + HOP - as_of);
                as_of = as_of.max(at - age);
                if number != 0 && at >= elected {
                    return (oldest, streams);
                }
                if age <= lagging_age(BOUND) {
                    was_proven = true;
                } else if at - *lagging_since.get_or_insert(at) >= stay {
                    break;
                }
                at += PROBE_INTERVAL;
            }
            at += backoff.ended(StreamEnd::Lagging, was_proven, rng.roll()) + HOP;
            number = (number + 1) % 3;
            streams += 1;
        }
    }

    #[test]
    fn p_41_an_election_of_four_seconds_leaves_no_follower_behind_the_bound() {
        for seed in 0..SEEDS {
            let mut rng = Rng(seed);
            let elected = Duration::from_secs(1) + full_jitter(Duration::from_secs(3), rng.roll());
            let start = usize::try_from(seed % 3).expect("below three");
            let (oldest, streams) = through_an_election(elected, start, &mut rng);
            assert!(oldest < BOUND, "seed {seed}: {oldest:?} old after an election of {elected:?}, {streams} streams");
        }
    }

    #[test]
    fn p_41_one_upstream_that_falls_silent_and_one_that_hangs_leave_no_follower_behind_the_bound() {
        let mut backoff = UpstreamBackoff::new(3);
        let mut at = PROBE_INTERVAL + crate::limits::READ_TIMEOUT;
        at += backoff.ended(StreamEnd::Broken, true, u64::MAX) + backoff.open_timeout();
        at += backoff.ended(StreamEnd::Broken, false, u64::MAX) + HOP;
        assert!(at < BOUND, "the third one is reached after {at:?}");
        for _ in 0..20 {
            backoff.ended(StreamEnd::Broken, false, 0);
        }
        assert_eq!(backoff.open_timeout(), OPEN_TIMEOUT_MAX, "where all are slow there is time");
    }

    #[test]
    fn a_typical_election_moves_only_the_followers_of_the_isolated_node() {
        for seed in 0..SEEDS {
            let mut rng = Rng(seed);
            let start = usize::try_from(seed % 3).expect("below three");
            let (_, streams) = through_an_election(Duration::from_millis(3_300), start, &mut rng);
            assert_eq!(streams, if start == 0 { 2 } else { 1 }, "seed {seed}");
        }
    }

    #[test]
    fn rounds_slow_down_without_a_quorum() {
        let mut backoff = UpstreamBackoff::new(3);
        let mut rng = Rng(1);
        let mut round = || {
            let one = |_| {
                let stay = backoff.stay(rng.roll());
                stay + backoff.ended(StreamEnd::Lagging, false, rng.roll())
            };
            (0..3).map(one).sum::<Duration>()
        };
        let rounds: Vec<Duration> = (0..10).map(|_| round()).collect();
        assert!(rounds[0] < Duration::from_secs(2), "{rounds:?}");
        assert!(rounds[9] >= 3 * LAGGING_STAY_MAX / 2, "{rounds:?}");
        assert!(rounds[9] <= 3 * (LAGGING_STAY_MAX * 3 / 2 + BACKOFF_MIN), "{rounds:?}");
    }

    #[test]
    fn delays_double_with_failures_and_reset_on_success() {
        let mut backoff = UpstreamBackoff::new(1);
        let delays: Vec<Duration> = (0..8).map(|_| backoff.ended(StreamEnd::Broken, false, u64::MAX)).collect();
        assert!(delays.windows(2).all(|pair| pair[0] <= pair[1]), "{delays:?}");
        assert!(delays[7] <= BACKOFF_MAX && delays[7] > BACKOFF_MAX / 2, "{delays:?}");
        assert!(backoff.ended(StreamEnd::Broken, true, u64::MAX) <= BACKOFF_MIN);
    }
}
