//! The results of `verdict`, as a table and as JSON.

use std::time::Duration;

use serde_json::{Value, json};

use super::background::Traffic;
use super::sites::Sites;
use crate::latencies::{Latencies, ms};
use crate::table;

/// Target for the slowest verdict, in microseconds.
const TARGET_US: i64 = 1_000_000;

/// Latencies, and the CPU usage of the leader.
pub struct Measurement {
    /// From sending the rollbacks until the follower answers PAUSED.
    pub latencies: Latencies,
    /// CPU time during all of these intervals, including the background's share.
    pub verdicts_cpu: Duration,
    /// Percent of one core while only the background runs.
    pub background_cpu_percent: f64,
    /// Percent of one core while rollouts fail, including the gaps between them.
    pub failures_cpu_percent: f64,
}

/// One run.
pub struct Results {
    pub sites: Sites,
    pub seed: u64,
    /// Background requests per second.
    pub rate: u32,
    /// From starting the nodes until every rollout has a roster.
    pub setup: Duration,
    pub measurement: Measurement,
    pub traffic: Traffic,
}

impl Results {
    /// Prints the table.
    pub fn print(&self) {
        let (measurement, Traffic { checks, reports, errors }) = (&self.measurement, self.traffic);
        let latency = |us| format!("{} ms", ms(us));
        let target = format!("<= {} ms: {}", TARGET_US / 1_000, if measurement.is_met() { "met" } else { "NOT MET" });
        let row = |what: &str, value: String| vec![what.to_owned(), value, String::new()];
        let rows = [
            row("report to PAUSED on a follower, median", latency(measurement.latencies.at(500))),
            vec![format!("worst of {}", measurement.latencies.count()), latency(measurement.latencies.max()), target],
            row("leader CPU from report to PAUSED, mean", format!("{:.0} ms", measurement.cpu_ms_per_verdict())),
            row("leader CPU, background only", format!("{:.1}% of a core", measurement.background_cpu_percent)),
            row("leader CPU, while rollouts fail", format!("{:.1}% of a core", measurement.failures_cpu_percent)),
            row("background", format!("{}/s: {checks} checks, {reports} reports, {errors} errors", self.rate)),
            row("setup", format!("{:.1} s", self.setup.as_secs_f64())),
        ];
        let title = format!("Verdicts with {} active rollouts and {} devices", self.sites.count, self.sites.devices);
        table::print(&title, &["", "measured", "target"], &rows);
    }

    /// The results as JSON.
    pub fn json(&self, machine: &Value) -> Value {
        let (measurement, Traffic { checks, reports, errors }) = (&self.measurement, self.traffic);
        let rounded = |value: f64| (value * 10.0).round() / 10.0;
        json!({
            "machine": machine,
            "rollouts": self.sites.count,
            "devices": self.sites.devices,
            "seed": self.seed,
            "setup_s": rounded(self.setup.as_secs_f64()),
            "background": {"per_second": self.rate, "checks": checks, "reports": reports, "errors": errors},
            "latency": measurement.latencies.json(),
            "target_ms": TARGET_US / 1_000,
            "met": measurement.is_met(),
            "leader_cpu": {
                "ms_per_verdict": rounded(measurement.cpu_ms_per_verdict()),
                "background_percent": rounded(measurement.background_cpu_percent),
                "failures_percent": rounded(measurement.failures_cpu_percent),
            },
        })
    }
}

impl Measurement {
    fn is_met(&self) -> bool {
        self.latencies.max().is_some_and(|us| us <= TARGET_US)
    }

    fn cpu_ms_per_verdict(&self) -> f64 {
        self.verdicts_cpu.as_secs_f64() * 1_000.0 / self.latencies.count() as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_slow_verdict_misses_the_target() {
        let mut measurement = Measurement {
            latencies: Latencies::default(),
            verdicts_cpu: Duration::from_secs(1),
            background_cpu_percent: 0.0,
            failures_cpu_percent: 0.0,
        };
        [1_000, 2_000, TARGET_US].into_iter().for_each(|us| measurement.latencies.add(us));
        assert!(measurement.is_met());
        measurement.latencies.add(TARGET_US + 1);
        assert!(!measurement.is_met());
        assert_eq!(measurement.cpu_ms_per_verdict(), 250.0);
    }
}
