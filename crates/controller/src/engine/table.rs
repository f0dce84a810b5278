//! The table of tests. Every verdict on a release comes from one of its rows.

mod census;
mod counts;

use tidegate_model::{Gate, GateTest};

use super::{Census, Finding, Observed, Reading, TestVerdict};
use crate::gate_counts::GateCounts;

struct Row {
    test: GateTest,
    source: Source,
    /// Whether it can still stop the release once the last stage has passed.
    outlasts_stage: bool,
    /// What has happened if it stops the release; `None` if it never does.
    failure: Option<&'static str>,
}

enum Source {
    /// The totals of a stage or cell. The result is `None` unless the gate has this test.
    Counts(fn(&Gate, &GateCounts) -> Option<Reading>),
    /// The census, under a gate with a sequential test: all devices, and optionally each slice.
    Census(fn(&Observed<'_>) -> Option<Reading>, Option<OfSlice>),
}

type OfSlice = fn(&Observed<'_>, &Census) -> Reading;

/// If several tests stop a release, the first is its cause.
const TABLE: [Row; GateTest::ALL.len()] = [
    Row {
        test: GateTest::NewProblem,
        source: Source::Counts(counts::new_problem),
        outlasts_stage: false,
        failure: Some("a failure code that is new to the product"),
    },
    Row {
        test: GateTest::Query,
        source: Source::Counts(counts::query),
        outlasts_stage: true,
        failure: Some("the Prometheus query is out of bounds"),
    },
    Row {
        test: GateTest::Metrics,
        source: Source::Counts(counts::metrics),
        outlasts_stage: true,
        failure: Some("a device metric is beyond its limit"),
    },
    Row {
        test: GateTest::CrashRate,
        source: Source::Counts(counts::crash_rate),
        outlasts_stage: false,
        failure: Some("more crashes and restarts than similar devices on other releases"),
    },
    Row {
        test: GateTest::LongSilence,
        source: Source::Counts(counts::long_silence),
        outlasts_stage: false,
        failure: Some("too many devices have gone silent"),
    },
    Row {
        test: GateTest::MaxFailurePercent,
        source: Source::Counts(counts::max_failure_percent),
        outlasts_stage: false,
        failure: Some("failure rate above max_failure_percent"),
    },
    Row {
        test: GateTest::MaxFailures,
        source: Source::Counts(counts::max_failures),
        outlasts_stage: false,
        failure: Some("max_failures reached"),
    },
    Row {
        test: GateTest::Failures,
        source: Source::Census(census::failures, Some(census::failures_in)),
        outlasts_stage: true,
        failure: Some("failure rate significantly above tolerate_percent"),
    },
    Row {
        test: GateTest::Strikes,
        source: Source::Census(census::strikes, Some(census::strikes_in)),
        outlasts_stage: true,
        failure: Some("too many devices fail their first attempt or crash"),
    },
    Row {
        test: GateTest::SmallSample,
        source: Source::Census(census::small_sample, None),
        outlasts_stage: true,
        failure: Some("too many devices have failed for the remaining ones to change the result"),
    },
    Row {
        test: GateTest::LostContact,
        source: Source::Census(census::lost_contact, Some(census::lost_contact_in)),
        outlasts_stage: true,
        failure: Some("too many devices have gone silent"),
    },
    Row { test: GateTest::LostProven, source: Source::Census(census::lost_proven, None), outlasts_stage: true, failure: None },
    Row {
        test: GateTest::Stalls,
        source: Source::Census(census::stalls, Some(census::stalls_in)),
        outlasts_stage: true,
        failure: None,
    },
    Row {
        test: GateTest::RecentCrashes,
        source: Source::Census(census::recent_crashes, None),
        outlasts_stage: true,
        failure: None,
    },
    Row {
        test: GateTest::LateFailures,
        source: Source::Counts(counts::late_failures),
        outlasts_stage: false,
        failure: Some("too many devices fail some time after installing"),
    },
    Row {
        test: GateTest::PassedStages,
        source: Source::Counts(counts::passed_stages),
        outlasts_stage: true,
        failure: Some("devices of a passed stage are failing"),
    },
    Row {
        test: GateTest::Proof,
        source: Source::Census(census::proof, Some(census::proof_in)),
        outlasts_stage: false,
        failure: None,
    },
    Row { test: GateTest::MinSample, source: Source::Counts(counts::min_sample), outlasts_stage: false, failure: None },
    Row { test: GateTest::MinSuccessPercent, source: Source::Counts(counts::min_success), outlasts_stage: false, failure: None },
];

/// The result of each test that the gate has, and of each slice that does not pass one.
pub(crate) fn run(gate: &Gate, counts: &GateCounts, observed: Option<&Observed<'_>>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for Row { test, source, .. } in &TABLE {
        let (whole, of_slice) = match (source, observed) {
            (Source::Counts(read), _) => (read(gate, counts), None),
            (Source::Census(read, read_slice), Some(observed)) => (read(observed), read_slice.zip(Some(observed))),
            (Source::Census(..), None) => continue,
        };
        findings.extend(whole.map(|reading| Finding { test: *test, slice: None, reading }));
        let Some((read, observed)) = of_slice else { continue };
        // A slice with all devices would only repeat the finding.
        let repeats = |census: &Census, reading: &Reading| {
            *census == observed.population.admitted && whole.is_some_and(|whole| whole.verdict >= reading.verdict)
        };
        for (slice, census) in observed.population.slices() {
            let reading = read(observed, census);
            if reading.verdict > TestVerdict::Go && !repeats(census, &reading) {
                findings.push(Finding { test: *test, slice: Some(slice.to_string()), reading });
            }
        }
    }
    findings
}

/// Whether a test can still stop the release once the last stage has passed.
pub(crate) fn outlasts_stage(test: GateTest) -> bool {
    TABLE.iter().any(|row| row.test == test && row.outlasts_stage)
}

/// What has happened if the test stops a release.
pub(crate) fn failure(test: GateTest) -> &'static str {
    TABLE.iter().find(|row| row.test == test).and_then(|row| row.failure).unwrap_or(test.as_str())
}

impl Observed<'_> {
    /// The worst verdict of the census on all devices.
    pub(crate) fn verdict(&self) -> TestVerdict {
        let read = |row: &Row| if let Source::Census(read, _) = row.source { read(self) } else { None };
        TABLE.iter().filter_map(read).map(|reading| reading.verdict).max().unwrap_or_default()
    }

    /// The worst verdict on a slice.
    pub(crate) fn verdict_in(&self, slice: &Census) -> TestVerdict {
        let read = |row: &Row| if let Source::Census(_, Some(read)) = row.source { Some(read(self, slice)) } else { None };
        TABLE.iter().filter_map(read).map(|reading| reading.verdict).max().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_test_has_one_row() {
        assert_eq!(TABLE.map(|row| row.test), GateTest::ALL);
    }
}
