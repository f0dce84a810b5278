//! The numbers that one device has reported: enough to compare its release with the previous one, and to see a trend.

use tidegate_model::gate::METRICS_MAX;
use tidegate_model::{Span, Timestamp};

/// The metrics of one device.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Metrics {
    /// Since when it is known to run its release; `None` until it reports a metric.
    pub since: Option<Timestamp>,
    /// One for each name in its last report.
    pub series: Vec<MetricSeries>,
}

/// One metric of one device. Values are in millionths.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MetricSeries {
    /// Its name.
    pub name: String,
    /// Its last value on the previous release.
    pub before: Option<i64>,
    /// A sample from when the release was at most two thirds as old as at `latest`.
    pub earlier: Option<Sample>,
    /// The sample that will replace `earlier`, unless that is `latest`. So frequent samples leave the two far enough apart.
    pub next_earlier: Option<Sample>,
    /// Its last sample on the current release.
    pub latest: Option<Sample>,
}

/// A value and when it was logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sample {
    /// The time.
    pub at: Timestamp,
    /// The value.
    pub value: i64,
}

impl Metrics {
    /// The device runs another release from `at` on.
    pub(crate) fn record_update(&mut self, at: Timestamp) {
        self.since = self.since.map(|_| at);
        for series in &mut self.series {
            series.before = series.latest.take().map(|sample| sample.value);
            (series.earlier, series.next_earlier) = (None, None);
        }
    }

    pub(crate) fn record<'a>(&mut self, values: impl Iterator<Item = (&'a str, i64)>, at: Timestamp) {
        for (name, value) in values {
            let since = *self.since.get_or_insert(at);
            let series = self.touch(name);
            let is_spaced = |sample: &mut Sample| at.since(since).times(2) >= sample.at.since(since).times(3);
            series.next_earlier = series.next_earlier.or(series.latest.replace(Sample { at, value }));
            series.earlier = series.next_earlier.take_if(is_spaced).or(series.earlier);
        }
    }

    /// Records values from the previous release that are logged after the update.
    pub(crate) fn record_before<'a>(&mut self, values: impl Iterator<Item = (&'a str, i64)>, at: Timestamp) {
        for (name, value) in values {
            self.since.get_or_insert(at);
            self.touch(name).before = Some(value);
        }
    }

    /// Makes a series the last one. The metric that was reported longest ago makes room for a new one.
    fn touch(&mut self, name: &str) -> &mut MetricSeries {
        let index = self.series.iter().position(|series| series.name == name);
        let new = || MetricSeries { name: name.to_owned(), ..MetricSeries::default() };
        let series = index.map_or_else(new, |index| self.series.remove(index));
        self.series.drain(..(self.series.len() + 1).saturating_sub(METRICS_MAX));
        self.series.push(series);
        self.series.last_mut().expect("it was just added")
    }

    /// For how long the device had run its release at a sample.
    pub fn age(&self, sample: Sample) -> Span {
        sample.at.since(self.since.unwrap_or(sample.at))
    }

    /// Its last sample of any metric on its release.
    pub fn latest(&self) -> Option<Sample> {
        self.series.last()?.latest
    }

    /// For the quota.
    pub(crate) fn bytes(&self) -> usize {
        self.series.iter().map(|series| series.name.len() + 7 * size_of::<i64>()).sum()
    }
}
