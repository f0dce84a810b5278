//! Failures by time since installation.
//!
//! A fault that shows after six hours says nothing about a device that installed one hour ago. So for each age, the failures at or
//! after that age are tested against only the devices that have reached it. Each age is one sequential test, and they share the
//! false-positive budget.

use std::collections::BTreeMap;

use tidegate_fleet::bucket::round_down;
use tidegate_fleet::limits::DEADLINE_BUCKET;
use tidegate_fleet::spans::class as age_class;
use tidegate_model::{Span, Timestamp};

use crate::engine::End;
use crate::engine::control::Counted;
use crate::gate_counts::Tally;
use crate::limits::{AGES_TESTED, FALSE_ALARMS};
use crate::sequential::Weights;

/// When devices reported success, and how long the ones that failed later had run the release.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ages {
    installed: BTreeMap<Timestamp, i64>,
    failed: BTreeMap<Span, i64>,
    failed_or_crashed: BTreeMap<Span, i64>,
}

impl Ages {
    /// Counts devices that reported success at `at`. A negative number removes them.
    pub(crate) fn add_installed(&mut self, at: Timestamp, devices: i64) {
        tidegate_fleet::bucket::add(&mut self.installed, round_down(at, DEADLINE_BUCKET), devices);
    }

    /// Counts devices that reported success at `installed_at`, and failed later. A negative number removes them.
    pub(crate) fn add_failed(&mut self, installed_at: Timestamp, end: End, devices: i64) {
        let (End::Failure(at) | End::Crashes(at)) = end;
        let age = age_class(at.since(installed_at));
        tidegate_fleet::bucket::add(&mut self.failed_or_crashed, age, devices);
        if matches!(end, End::Failure(_)) {
            tidegate_fleet::bucket::add(&mut self.failed, age, devices);
        }
    }

    /// When the last device reported success.
    pub(crate) fn last_installed(&self) -> Option<Timestamp> {
        self.installed.keys().next_back().copied()
    }

    /// The ages of the last `devices` to report success, each with its number of devices.
    pub(crate) fn of_last(&self, mut devices: u64, now: Timestamp) -> impl Iterator<Item = (Span, u64)> {
        self.installed.iter().rev().map_while(move |(at, more)| {
            let more = more.unsigned_abs().min(devices);
            devices -= more;
            (more > 0).then(|| (now.since(*at), more))
        })
    }

    /// For each age at which a device failed, oldest first: the outcomes of the devices that have reached it.
    pub(crate) fn tallies(&self, now: Timestamp, crashes: Counted) -> Vec<Tally> {
        let mut installed = self.installed.iter().peekable();
        let (mut reached, mut failed) = (0, 0);
        let tally = |(age, devices): (&Span, &i64)| {
            while let Some((_, more)) = installed.next_if(|(at, _)| at.plus(*age) <= now) {
                reached += more.unsigned_abs();
            }
            failed += devices.unsigned_abs();
            Tally { healthy: reached.saturating_sub(failed), failed }
        };
        if crashes == Counted::All { &self.failed_or_crashed } else { &self.failed }.iter().rev().map(tally).collect()
    }
}

/// The first of `tallies` in which too many devices failed.
pub(crate) fn failing(tallies: &[Tally], weights: Weights) -> Option<Tally> {
    tallies.iter().copied().find(|tally| weights.stop(tally.failed, tally.healthy, FALSE_ALARMS / AGES_TESTED))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ages_of_a_year_fit_into_the_budget() {
        let ages = std::iter::successors(Some(1), |ms: &u64| Some(ms + 1 + ms / 100));
        let ages = ages.map(Span::from_millis).take_while(|age| *age <= Span::from_days(366));
        let classes: std::collections::BTreeSet<Span> = ages.map(age_class).collect();
        assert!((120..=AGES_TESTED as usize).contains(&classes.len()), "{}", classes.len());
    }

    #[test]
    fn failures_are_compared_with_the_devices_that_are_as_old() {
        let hours = |hours: u64| Span::from_secs(hours * 3_600);
        let at = |time| Timestamp::from_secs(0).plus(hours(time));
        let mut ages = Ages::default();
        [(0, 10), (3, 100), (6, 1_000)].into_iter().for_each(|(time, devices)| ages.add_installed(at(time), devices));
        ages.add_failed(at(0), End::Failure(at(6)), 8);
        ages.add_failed(at(3), End::Crashes(at(5)), 1);
        let tallies: Vec<_> = ages.tallies(at(7), Counted::All).iter().map(|tally| (tally.failed, tally.healthy)).collect();
        assert_eq!(tallies, [(8, 2), (9, 101)]);
    }
}
