//! The sums behind the comparison. They are integers, so removing a device restores them exactly.

use std::collections::BTreeMap;

use tidegate_fleet::{Metrics, Sample};
use tidegate_model::metrics::UNIT;
use tidegate_model::{Span, Timestamp};

use super::Limit;
use crate::limits::{METRIC_AGES, METRIC_LASTING_SOAKS};

/// How one device takes part.
pub(crate) struct Contribution<'a> {
    pub(crate) metrics: &'a Metrics,
    /// Its slices if it runs the release; `None` in the control group.
    pub(crate) slices: Option<Vec<String>>,
    /// The release that it ran before, or still runs.
    pub(crate) baseline: &'a str,
}

/// A part of the evidence on one metric.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    /// The latest values on the release.
    Updated,
    /// The changes since the update from a release, overall or in a slice.
    Level { slice: Option<String>, baseline: String },
    /// The same for devices with two samples: the smaller of the two changes, by the period of the later sample.
    Confirmed { slice: Option<String>, baseline: String, period: u64 },
    /// The same overall, for the devices that have run the release for several soaks.
    Lasting { baseline: String, period: u64 },
    /// The growth per soak between two samples, overall or in a slice. The later one is from an age of at least 2^`age` soaks.
    Trend { slice: Option<String>, age: u32 },
    /// The values on another release, by the period in which they were logged.
    Control { period: u64, baseline: String },
}

/// Sums over devices, in millionths.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Moments {
    pub(super) devices: i128,
    changes: i128,
    squares: i128,
    /// Of the values themselves; for a level, those before the update.
    values: i128,
}

/// The sums of one rollout, by the index of the limit.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sums(pub(super) BTreeMap<(usize, Part), Moments>);

impl Moments {
    pub(super) fn add(&mut self, other: Self, times: i128) {
        self.devices += times * other.devices;
        self.changes += times * other.changes;
        self.squares += times * other.squares;
        self.values += times * other.values;
    }

    pub(super) fn mean_value(self) -> Option<i64> {
        i64::try_from(self.values.checked_div(self.devices)?).ok()
    }

    /// The mean change and its standard error. Two imagined devices with the deviation `prior` keep a small sample from looking exact.
    pub(super) fn estimate(self, prior: f64) -> (f64, f64) {
        let (devices, sum) = (self.devices.max(1) as f64, self.changes as f64 / UNIT);
        let deviations = (self.squares as f64 / (UNIT * UNIT) - sum * sum / devices).max(0.0);
        (sum / devices, ((deviations + 2.0 * prior * prior) / (devices + 1.0) / devices).sqrt())
    }
}

impl Sums {
    /// Adds a device once, or removes it with -1. Periods count from the opening of the stage, and control samples only from then on.
    pub(crate) fn apply(
        &mut self,
        limits: &[Limit],
        (opened_at, period): (Timestamp, Span),
        soak: Span,
        device: &Contribution<'_>,
        times: i64,
    ) {
        let Contribution { metrics, slices, baseline } = device;
        let soaks = |span: Span| span.as_millis() as f64 / soak.as_millis().max(1) as f64;
        for (index, limit) in limits.iter().enumerate() {
            let Some(series) = metrics.series.iter().find(|series| series.name == limit.name) else { continue };
            let Some(latest) = series.latest else { continue };
            let period = latest.at.since(opened_at).as_millis() / period.as_millis().max(1);
            let earlier = series.earlier.filter(|earlier| soaks(metrics.age(*earlier)) >= 0.5);
            let mut add = |part, change: f64, value: i64| self.add((index, part), change, value, times);
            let Some(slices) = slices else {
                if latest.at >= opened_at {
                    add(Part::Control { period, baseline: (*baseline).to_owned() }, 0.0, latest.value);
                }
                continue;
            };
            let age = soaks(metrics.age(latest));
            if age < 1.0 {
                continue;
            }
            add(Part::Updated, 0.0, latest.value);
            if let Some(before) = series.before {
                let change = |sample: Sample| limit.change(before as f64, sample.value as f64);
                if let Some(earlier) = earlier.filter(|_| age >= METRIC_LASTING_SOAKS) {
                    add(Part::Lasting { baseline: (*baseline).to_owned(), period }, change(earlier).min(change(latest)), before);
                }
                for slice in slices.iter().cloned().map(Some).chain([None]) {
                    if let Some(earlier) = earlier {
                        let part = Part::Confirmed { slice: slice.clone(), baseline: (*baseline).to_owned(), period };
                        add(part, change(earlier).min(change(latest)), before);
                    }
                    add(Part::Level { slice, baseline: (*baseline).to_owned() }, change(latest), before);
                }
            }
            if let Some(earlier) = earlier.filter(|_| limit.has_trend()) {
                let growth = limit.change(earlier.value as f64, latest.value as f64) / soaks(latest.at.since(earlier.at));
                for slice in slices.iter().cloned().map(Some).chain([None]) {
                    add(Part::Trend { slice, age: (age as u64).ilog2().min(METRIC_AGES) }, growth, latest.value);
                }
            }
        }
    }

    fn add(&mut self, key: (usize, Part), change: f64, value: i64, times: i64) {
        let changes = (change * UNIT) as i128;
        let moments = self.0.entry(key.clone()).or_default();
        moments.add(Moments { devices: 1, changes, squares: changes * changes, values: value.into() }, times.into());
        if moments.devices == 0 {
            self.0.remove(&key);
        }
    }
}
