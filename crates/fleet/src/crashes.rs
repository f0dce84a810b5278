//! Compares crashes and unexpected restarts on a release with a control group: devices of the same model and region on other
//! releases of the product.
//!
//! Let w be the release's share of the group. At equal crash rates an event comes from the release with probability w; at twice
//! the rate, with 2w/(1+w). The likelihood ratio is thus 2/(1+w) for an event on the release and 1/(1+w) for any other. Its
//! expectation is 1 at equal rates, so the product exceeds a bound B with probability at most 1/B. An outage that hits both sides
//! cancels out.
//!
//! A device counts at most once per [`CRASH_INTERVAL_MIN`](crate::limits::CRASH_INTERVAL_MIN), whichever release it runs, so that
//! one device in a crash loop stops nothing.
//!
//! A good history must not mask later crashes, so the log sum is clamped at 0 (CUSUM). Since any event can then restart the test,
//! the bound rises with the number of events.

use imbl::OrdMap;
use tidegate_model::{ProductId, ReleaseId, Timestamp};

use crate::event::EventKind;
use crate::facts::SeenFacts;
use crate::limits::{COMPARISON_ATTRIBUTES, COMPARISON_FALSE_ALARMS, CRASH_HOURS_MAX};
use crate::version_counts::hour;

/// A comparison group: the product, and the values of [`COMPARISON_ATTRIBUTES`].
type Group = (ProductId, [String; 2]);

/// Reported stability of a release.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CrashStats {
    /// Crashes.
    pub crashes: u64,
    /// Unexpected restarts.
    pub restarts: u64,
    /// Reported uptime in minutes.
    pub run_minutes: u64,
    /// Crashes and restarts compared, including those of the control group.
    pub compared: u64,
    /// Log-likelihood ratio in millionths, by hour since 1970.
    pub hours: Vec<(u32, i64)>,
}

/// Group sizes and crash statistics of all releases.
#[derive(Clone, Debug, Default)]
pub(crate) struct CrashComparison {
    /// How many devices run each release, by group.
    pub(crate) running: OrdMap<Group, OrdMap<ReleaseId, u64>>,
    pub(crate) stats: OrdMap<ReleaseId, CrashStats>,
}

/// The log-likelihood ratio of one affected device, between twice the control group's rate and the same rate. `share` of all
/// devices are updated.
pub fn evidence(share: f64, is_updated: bool) -> f64 {
    // libm rounds identically on all platforms.
    libm::log(if is_updated { 2.0 } else { 1.0 } / (1.0 + share))
}

fn group_of(product: &ProductId, facts: &SeenFacts) -> Group {
    (product.clone(), COMPARISON_ATTRIBUTES.map(|name| facts.attribute(name).unwrap_or_default().to_owned()))
}

impl CrashComparison {
    /// Adds a device to its group, or removes it.
    pub(crate) fn count(&mut self, product: &ProductId, facts: &SeenFacts, runs: Option<&ReleaseId>, is_present: bool) {
        let Some(runs) = runs else { return };
        let group = group_of(product, facts);
        let releases = self.running.entry(group.clone()).or_default();
        crate::bucket::count(releases, runs.clone(), is_present);
        if releases.is_empty() {
            self.running.remove(&group);
        }
    }

    pub(crate) fn remove_product(&mut self, product: &ProductId) {
        self.running = std::mem::take(&mut self.running).into_iter().filter(|((of, _), _)| of != product).collect();
    }

    /// Adds a report to the release's totals.
    pub(crate) fn add_totals(&mut self, runs: &ReleaseId, kind: EventKind, run_minutes: u32) {
        let stats = self.stats.entry(runs.clone()).or_default();
        stats.crashes += u64::from(kind == EventKind::Crashed);
        stats.restarts += u64::from(kind == EventKind::Restarted);
        stats.run_minutes += u64::from(run_minutes);
    }

    /// Adds a crashing device to the comparison.
    pub(crate) fn compare(&mut self, product: &ProductId, facts: &SeenFacts, runs: &ReleaseId, at: Timestamp) {
        let Some(releases) = self.running.get(&group_of(product, facts)) else { return };
        let total: u64 = releases.values().sum();
        for (release, devices) in releases.iter().filter(|(_, devices)| **devices < total) {
            let millionths = (evidence(*devices as f64 / total as f64, release == runs) * 1e6).round() as i64;
            self.stats.entry(release.clone()).or_default().add(hour(at), millionths);
        }
    }
}

impl CrashStats {
    fn add(&mut self, hour: u32, millionths: i64) {
        self.compared += 1;
        match self.hours.last_mut() {
            Some((last, sum)) if *last >= hour => *sum += millionths,
            _ => self.hours.push((hour, millionths)),
        }
        if self.hours.len() > CRASH_HOURS_MAX {
            self.hours.remove(0);
        }
    }

    /// True if the reports after `since` show significantly more crashes than in the control group.
    pub(crate) fn is_worse(&self, since: Option<Timestamp>) -> bool {
        let begin = since.map_or(0, |since| hour(since) + 1);
        let sums = self.hours.iter().filter(|(hour, _)| *hour >= begin);
        let bound = (self.compared.max(1) as f64 / COMPARISON_FALSE_ALARMS).ln();
        let highest = sums.fold((0, 0), |(sum, highest): (i64, i64), (_, millionths)| {
            let sum = (sum + millionths).max(0);
            (sum, highest.max(sum))
        });
        highest.1 as f64 >= bound * 1e6
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_model::Salt;

    use super::*;

    fn at(hours: u64) -> Timestamp {
        Timestamp::from_secs(i64::try_from(hours).unwrap() * 3_600)
    }

    /// Simulates one crash per hour among 1,000 devices. 100 run the new release and crash `times` as often. Returns the number
    /// of events until detection.
    fn play(seed: u32, times: f64) -> Option<u64> {
        let (product, old, new) = (ProductId::new("os").unwrap(), ReleaseId::new("r1").unwrap(), ReleaseId::new("r2").unwrap());
        let facts = SeenFacts::default();
        let mut comparison = CrashComparison::default();
        (0..900).for_each(|_| comparison.count(&product, &facts, Some(&old), true));
        (0..100).for_each(|_| comparison.count(&product, &facts, Some(&new), true));
        let salt = Salt(u128::from(seed).to_be_bytes());
        let chance = 100.0 * times / (100.0 * times + 900.0);
        (0..700).find(|number| {
            let drawn = f64::from(salt.position(&number.to_string()).group(1_000_000)) / 1e6;
            let runs = if drawn < chance { &new } else { &old };
            comparison.compare(&product, &facts, runs, at(*number));
            comparison.stats.get(&new).unwrap().is_worse(None)
        })
    }

    #[test]
    fn equal_crash_rates_pass_and_higher_ones_are_detected() {
        let found = |times| (0..200).filter_map(|seed| play(seed, times)).collect::<Vec<u64>>();
        let alarms = found(1.0).len();
        assert!(alarms <= 4, "{alarms} of 200 equally ill releases were stopped");
        let worse = found(5.0);
        assert!(worse.len() >= 198, "{} of 200 releases that crash five times as often were stopped", worse.len());
        let mean = worse.iter().sum::<u64>() / worse.len() as u64;
        assert!(mean < 100, "after {mean} crashes on average");
    }

    #[test]
    fn acknowledged_crashes_no_longer_count() {
        let mut stats = CrashStats::default();
        stats.add(10, 9_000_000);
        assert!(stats.is_worse(None) && !stats.is_worse(Some(at(10))));
        stats.add(12, 9_000_000);
        assert!(stats.is_worse(Some(at(10))));
    }
}
