//! Wald's sequential probability ratio test (1945), between a gate's tolerated failure rate and its stop rate.
//!
//! Each outcome adds to the log-likelihood ratio. At the tolerated rate, the ratio ever exceeds a bound B with probability at
//! most 1/B, however often it is evaluated, so the sample size need not be fixed.

use tidegate_model::{Gate, Ppm, SequentialTest};

use crate::engine::Limit;
use crate::limits::{IMPLIED_STOP_FACTOR, MISSED_FAILURES, USUAL_FAILURES_MAX};

/// The log-likelihood ratio of one outcome.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Weights {
    failed: f64,
    healthy: f64,
    /// The tolerated and the unacceptable rate.
    rates: (f64, f64),
}

impl Weights {
    pub(crate) fn of(test: SequentialTest) -> Self {
        Self::between(fraction(test.tolerate), fraction(test.stop))
    }

    /// The test for parts of the fleet: the gate's own, or one that tolerates its `max_failure_percent`. Applying that limit to each
    /// small part would stop good releases by chance.
    pub(crate) fn for_parts(gate: &Gate) -> Option<Self> {
        gate.sequential_test.map(Self::of).or_else(|| {
            let tolerate = fraction(gate.max_failure_share.filter(|share| ![Ppm::NOBODY, Ppm::EVERYBODY].contains(share))?);
            Some(Self::between(tolerate, (IMPLIED_STOP_FACTOR * tolerate).min(tolerate.midpoint(1.0))))
        })
    }

    /// The same for a fleet on which installations usually fail at this rate. Both rates rise, up to a limit.
    pub(crate) fn above_usual(test: SequentialTest, usual: f64) -> Self {
        let (tolerate, stop) = (fraction(test.tolerate), fraction(test.stop));
        let rise = ((1.25 * usual).min(USUAL_FAILURES_MAX) - tolerate).max(0.0);
        Self::between(tolerate + rise, stop + 2.0 * rise * (1.0 - stop))
    }

    /// The test between `rates`, or between the gate's own where those are higher.
    pub(crate) fn at_least(test: SequentialTest, (tolerate, stop): (f64, f64)) -> Self {
        Self::between(fraction(test.tolerate).max(tolerate), fraction(test.stop).max(stop))
    }

    pub(crate) fn between(tolerate: f64, stop: f64) -> Self {
        Self { failed: (stop / tolerate).ln(), healthy: ((1.0 - stop) / (1.0 - tolerate)).ln(), rates: (tolerate, stop) }
    }

    pub(crate) fn sum(self, failed: u64, healthy: u64) -> f64 {
        failed as f64 * self.failed + healthy as f64 * self.healthy
    }

    /// True if the outcomes stop the release, at the false-positive rate `false_alarms`.
    pub(crate) fn stop(self, failed: u64, healthy: u64, false_alarms: f64) -> bool {
        self.sum(failed, healthy) >= -false_alarms.ln()
    }

    pub(crate) fn pass(self, failed: u64, healthy: u64) -> bool {
        self.sum(failed, healthy) <= MISSED_FAILURES.ln()
    }

    /// The healthy devices with which so many failures pass.
    pub(crate) fn healthy_to_pass(self, failed: u64) -> u64 {
        ((MISSED_FAILURES.ln() - self.sum(failed, 0)) / self.healthy).ceil() as u64
    }

    /// Its rates, to a hundredth of a percent.
    pub(crate) fn limit(self) -> Limit {
        let share = |rate: f64| Ppm::new((rate * 1e4).round() as u32 * 100).unwrap_or(Ppm::EVERYBODY);
        Limit::Rates { tolerated: share(self.rates.0), unacceptable: share(self.rates.1) }
    }
}

pub(crate) fn fraction(share: Ppm) -> f64 {
    f64::from(share.get()) / 1e6
}

/// Upper bound of the failure rate in percent, at 95% confidence, after `healthy` successes and no failure.
pub(crate) fn excluded_percent(healthy: u64) -> f64 {
    100.0 * (1.0 - 0.05_f64.powf(1.0 / healthy.max(1) as f64))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_model::{Position, Salt};

    use super::*;
    use crate::limits::FALSE_ALARMS;

    fn weights(tolerate: u32, stop: u32) -> Weights {
        let share = |percent: u32| Ppm::new(percent * 10_000).unwrap();
        Weights::of(SequentialTest { tolerate: share(tolerate), stop: share(stop) })
    }

    #[test]
    fn five_failures_stop_and_seventy_three_healthy_devices_pass() {
        let test = weights(1, 5);
        assert!(!test.stop(4, 0, FALSE_ALARMS) && test.stop(5, 0, FALSE_ALARMS));
        assert!(!test.pass(0, 72) && test.pass(0, 73));
        assert_eq!([0, 1].map(|failed| test.healthy_to_pass(failed)), [73, 112], "a failure costs 39 healthy devices");
    }

    #[test]
    fn a_healthy_sample_bounds_the_failure_rate() {
        assert!((excluded_percent(59) - 4.95).abs() < 0.01, "{}", excluded_percent(59));
        assert!((excluded_percent(1) - 95.0).abs() < 0.01);
    }

    /// Devices of one run until the test decides, and whether it stopped the release.
    fn run(test: Weights, seed: u32, failing: Ppm) -> (u64, bool) {
        let salt = Salt(u128::from(seed).to_be_bytes());
        let (mut failed, mut healthy) = (0, 0);
        loop {
            let position: Position = salt.position(&(failed + healthy).to_string());
            if failing.admits(position) {
                failed += 1
            } else {
                healthy += 1
            }
            if test.stop(failed, healthy, FALSE_ALARMS) {
                return (failed + healthy, true);
            }
            if test.pass(failed, healthy) {
                return (failed + healthy, false);
            }
        }
    }

    /// The bounds of the derivation, and how soon a bad release is stopped: 4,000 seeded runs of each rate.
    #[test]
    fn simulated_releases_are_stopped_and_passed_as_derived() {
        let test = weights(1, 5);
        let runs = |percent: u32| {
            let failing = Ppm::new(percent * 10_000).unwrap();
            let runs: Vec<(u64, bool)> = (0..4_000).map(|seed| run(test, seed, failing)).collect();
            let devices = runs.iter().map(|(devices, _)| devices).sum::<u64>() as f64 / 4_000.0;
            (runs.iter().filter(|(_, is_stopped)| *is_stopped).count(), devices)
        };
        let (stopped, _) = runs(1);
        assert!(stopped <= 12, "{stopped} of 4000 releases at the tolerated rate were stopped");
        for (percent, at_least, devices_at_most) in [(100, 4_000, 5.0), (20, 3_990, 30.0), (10, 3_950, 75.0), (5, 3_780, 200.0)] {
            let (stopped, devices) = runs(percent);
            assert!(stopped >= at_least, "{stopped} of 4000 releases that fail on {percent} % were stopped");
            assert!(devices <= devices_at_most, "{devices} devices at {percent} %");
        }
    }
}
