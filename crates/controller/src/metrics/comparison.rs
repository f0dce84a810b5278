//! The verdict on each metric.

use std::collections::BTreeMap;
use std::fmt;

use tidegate_model::metrics::UNIT;
use tidegate_model::{Span, named_enum};

use super::Limit;
use super::sums::{Moments, Part, Sums};
use crate::limits::{METRIC_AGES, METRIC_DOUBT_ERRORS, METRIC_FAIL_ERRORS, METRIC_HORIZON_SOAKS, METRIC_PRIORS};

named_enum! {
    /// What a gate concludes from a metric.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
    pub enum MetricVerdict {
        /// Nothing speaks against the release.
        #[default]
        Fine = "FINE",
        /// It looks worse or keeps growing, so the rollout waits for more samples.
        InDoubt = "IN_DOUBT",
        /// It is clearly over its limit.
        Failed = "FAILED",
    }
}

/// The means of one metric, in millionths.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetricComparison {
    /// Its name.
    pub name: String,
    /// The verdict.
    pub verdict: MetricVerdict,
    /// The devices that have reported it after the soak.
    pub devices: u64,
    /// Their mean.
    pub updated: i64,
    /// Their mean before the update.
    pub before: Option<i64>,
    /// The mean of the devices that are not updated yet.
    pub control: Option<i64>,
}

/// A comparison with its reason.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Finding {
    pub(crate) comparison: MetricComparison,
    limit_percent: i32,
    reason: Option<Reason>,
}

#[derive(Clone, Debug, PartialEq)]
enum Reason {
    Level,
    /// Only in this slice, by about so many percent.
    Slice {
        slice: String,
        percent: f64,
    },
    /// Overall, or in a slice beyond that of all devices.
    Growth {
        slice: Option<String>,
        per_hour: f64,
    },
}

/// The sums of one metric, without the releases that are no baseline.
#[derive(Default)]
struct Evidence<'a> {
    updated: Moments,
    levels: BTreeMap<Option<&'a str>, Moments>,
    confirmed: BTreeMap<(Option<&'a str>, u64), Moments>,
    lasting: BTreeMap<u64, Moments>,
    trends: BTreeMap<Option<&'a str>, BTreeMap<u32, Moments>>,
    control: BTreeMap<u64, Moments>,
}

impl Sums {
    /// A finding for each metric that updated devices report.
    pub(crate) fn findings(&self, limits: &[Limit], soak: Span, mut is_baseline: impl FnMut(&str) -> bool) -> Vec<Finding> {
        let mut all: BTreeMap<usize, Evidence<'_>> = BTreeMap::new();
        for ((index, part), moments) in &self.0 {
            let evidence = all.entry(*index).or_default();
            let sum = match part {
                Part::Level { baseline, .. }
                | Part::Confirmed { baseline, .. }
                | Part::Lasting { baseline, .. }
                | Part::Control { baseline, .. }
                    if !is_baseline(baseline) =>
                {
                    continue;
                }
                Part::Updated => &mut evidence.updated,
                Part::Level { slice, .. } => evidence.levels.entry(slice.as_deref()).or_default(),
                Part::Confirmed { slice, period, .. } => evidence.confirmed.entry((slice.as_deref(), *period)).or_default(),
                Part::Lasting { period, .. } => evidence.lasting.entry(*period).or_default(),
                Part::Trend { slice, age } => evidence.trends.entry(slice.as_deref()).or_default().entry(*age).or_default(),
                Part::Control { period, .. } => evidence.control.entry(*period).or_default(),
            };
            sum.add(*moments, 1);
        }
        all.into_iter().filter_map(|(index, evidence)| evidence.finding(&limits[index], soak)).collect()
    }
}

impl Evidence<'_> {
    fn finding(&self, limit: &Limit, soak: Span) -> Option<Finding> {
        let (updated, before) = (self.updated.mean_value()?, self.levels.get(&None).and_then(|all| all.mean_value()));
        let mut recent = Moments::default();
        self.control.values().rev().take(2).for_each(|period| recent.add(*period, 1));
        let control = recent.mean_value();
        // What has happened to the other devices too, such as more load, is not due to the release.
        let drift = before.zip(control).map_or(0.0, |(before, control)| limit.change(before as f64, control as f64).max(0.0));
        let excess = |moments: &Moments, errors: f64| {
            let (mean, error) = moments.estimate(METRIC_PRIORS.0);
            mean - drift - errors * error
        };
        let level = |slice, errors| self.levels.get(&slice).map(|moments| excess(moments, errors));
        // A burst of load may have ended since an older sample, and the control group no longer shows it.
        let (current, mut confirmed) = (self.control.keys().last().copied().unwrap_or_default(), BTreeMap::new());
        for ((slice, _), moments) in self.confirmed.iter().filter(|((_, period), _)| *period >= current) {
            Moments::add(confirmed.entry(*slice).or_default(), *moments, 1);
        }
        let clearly_worse = |slices: &BTreeMap<Option<&str>, Moments>| {
            let (slice, moments) = slices.iter().find(|(_, moments)| excess(moments, METRIC_FAIL_ERRORS) > limit.bound())?;
            let percent = limit.percent_of(excess(moments, 0.0));
            Some(slice.map_or(Reason::Level, |slice| Reason::Slice { slice: slice.to_owned(), percent }))
        };
        let looks_worse = (level(None, 0.0) > Some(limit.bound())).then_some(Reason::Level);
        let mut lasting = Moments::default();
        self.lasting.range(current..).for_each(|(_, moments)| lasting.add(*moments, 1));
        let stays_worse = looks_worse.clone().filter(|_| excess(&lasting, 0.0) > limit.bound());
        let growing = self.trends.keys().filter_map(|&slice| {
            let (age, per_soak) = self.growth(limit, slice)?;
            let has_risen = age == METRIC_AGES && level(slice, METRIC_FAIL_ERRORS) > Some(limit.bound() / 2.0);
            let is_open = (age < METRIC_AGES || self.is_awaiting_last_age(slice)).then_some(MetricVerdict::InDoubt);
            Some((has_risen.then_some(MetricVerdict::Failed).or(is_open)?, per_soak, slice))
        });
        let fastest = growing.max_by(|a, b| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1)));
        let (verdict, reason) = match (clearly_worse(&confirmed).or(stays_worse), fastest) {
            (Some(reason), _) => (MetricVerdict::Failed, Some(reason)),
            (None, Some((verdict, per_soak, slice))) => {
                let per_hour = per_soak * 3.6e6 / soak.as_millis().max(1) as f64;
                (verdict, Some(Reason::Growth { slice: slice.map(str::to_owned), per_hour }))
            }
            (None, None) => match looks_worse.or_else(|| clearly_worse(&self.levels)) {
                Some(reason) => (MetricVerdict::InDoubt, Some(reason)),
                None => (MetricVerdict::Fine, None),
            },
        };
        let (name, devices) = (limit.name.clone(), u64::try_from(self.updated.devices).ok()?);
        let comparison = MetricComparison { name, verdict, devices, updated, before, control };
        Some(Finding { comparison, limit_percent: limit.percent, reason })
    }

    /// The greatest age at which the metric clearly grows so fast that it would reach its limit within the horizon, unless older
    /// devices show that it levels off. With its growth per soak. A slice must outgrow all devices of that age.
    fn growth(&self, limit: &Limit, slice: Option<&str>) -> Option<(u32, f64)> {
        let harmless = limit.bound() / METRIC_HORIZON_SOAKS;
        // Samples at a greater age are further apart.
        let estimate = |slice, age: u32| self.trends[&slice][&age].estimate(METRIC_PRIORS.1 / f64::from(1 << age) * 2.0);
        let estimates = self.trends[&slice].keys().map(|&age| {
            let (rate, error) = estimate(slice, age);
            (age, (rate - slice.map_or(0.0, |_| estimate(None, age).0.max(0.0)), error))
        });
        // There can be hundreds of slices.
        let errors = if slice.is_some() { METRIC_FAIL_ERRORS } else { METRIC_DOUBT_ERRORS };
        let (age, (rate, _)) = estimates.clone().rfind(|(_, (rate, error))| rate - errors * error > harmless)?;
        let mut older = estimates.filter(|(older, _)| *older > age);
        (!older.any(|(_, (later, error))| later + METRIC_DOUBT_ERRORS * error < harmless.max(rate / 2.0))).then_some((age, rate))
    }

    /// Whether most devices have yet to report at the last age.
    fn is_awaiting_last_age(&self, slice: Option<&str>) -> bool {
        let ages = &self.trends[&slice];
        ages.get(&METRIC_AGES).is_none_or(|last| 2 * last.devices < ages.values().map(|it| it.devices).sum())
    }
}

/// A value in millionths, with three significant digits and an SI prefix.
#[must_use]
pub fn format_metric(millionths: i64) -> String {
    let value = millionths as f64 / UNIT;
    let prefixes = [(1e12, "T"), (1e9, "G"), (1e6, "M"), (1e3, "k")];
    let (unit, prefix) = prefixes.into_iter().find(|(unit, _)| value.abs() >= *unit).unwrap_or((1.0, ""));
    let places = (2.0 - libm::log10((value / unit).abs()).floor()).clamp(0.0, 6.0) as usize;
    let digits = format!("{:.places$}", value / unit);
    format!("{}{prefix}", if places > 0 { digits.trim_end_matches('0').trim_end_matches('.') } else { &digits })
}

fn for_slice(slice: Option<&str>) -> String {
    slice.map(|slice| format!(" for {slice}")).unwrap_or_default()
}

impl Finding {
    /// The first metric that the policy limits, and on which there is no finding.
    pub(crate) fn unreported<'a>(limits: &'a [Limit], findings: &[Self]) -> Option<&'a str> {
        let mut written = limits.iter().filter(|limit| limit.is_written).map(|limit| limit.name.as_str());
        written.find(|name| findings.iter().all(|finding| finding.comparison.name != *name))
    }

    /// The metric, its slice and its change, if it fails the gate.
    pub(crate) fn failure(&self) -> Option<String> {
        let MetricComparison { name, verdict, updated, before, .. } = &self.comparison;
        (*verdict == MetricVerdict::Failed).then(|| match (&self.reason, before) {
            (Some(Reason::Slice { slice, percent }), _) => format!("{name} for {slice} ({percent:+.0}%)"),
            (Some(Reason::Growth { slice, per_hour }), _) => {
                format!("{name}{} ({:+.0}% an hour)", for_slice(slice.as_deref()), 100.0 * per_hour)
            }
            (Some(Reason::Level) | None, Some(before)) => {
                format!("{name} (from {} to {})", format_metric(*before), format_metric(*updated))
            }
            (Some(Reason::Level) | None, None) => name.clone(),
        })
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let MetricComparison { name, devices, updated, before, control, .. } = &self.comparison;
        write!(
            f,
            "metric {name}: {} on {devices} updated device{}",
            format_metric(*updated),
            if *devices == 1 { "" } else { "s" }
        )?;
        before.iter().try_for_each(|before| write!(f, ", {} before the update", format_metric(*before)))?;
        control.iter().try_for_each(|control| write!(f, ", {} on the others", format_metric(*control)))?;
        let limit = format!("its limit of {:+}%", self.limit_percent);
        match &self.reason {
            None if before.is_none() => write!(f, "; they have no earlier value to compare it with")?,
            None => write!(f, "; within {limit}")?,
            Some(Reason::Level) => write!(f, "; beyond {limit}")?,
            Some(Reason::Slice { slice, percent }) => write!(f, "; about {percent:+.0}% for {slice}, beyond {limit}")?,
            Some(Reason::Growth { slice, per_hour }) => {
                write!(f, "; grows by {:.0}% an hour{}", 100.0 * per_hour, for_slice(slice.as_deref()))?
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn values_have_three_digits() {
        let printed = [0, 1_234, -1_500_000, 100_000_000, 268_435_456_000_000].map(super::format_metric);
        assert_eq!(printed, ["0", "0.00123", "-1.5", "100", "268M"]);
    }
}
