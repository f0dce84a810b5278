//! The figures of one fleet size, as tables and as JSON.

use std::time::Duration;

use serde_json::{Map, Value, json};

use super::devices::Fleet;
use super::load::Phase;
use super::nodes::Footprint;
use super::timings::{Recovery, Restart, Timing};
use crate::table;
use crate::usage::Usage;

/// Everything that was measured on one cluster.
pub struct Run {
    pub fleet: Fleet,
    /// Each node before the first check.
    pub empty: Vec<Footprint>,
    /// Each node after the last rollout.
    pub full: Vec<Footprint>,
    /// The largest resident memory of each node.
    pub peak_bytes: [Option<u64>; 3],
    pub checks: Option<Phase>,
    /// Devices that checked, and known devices. A device counts once for each product.
    pub devices: Count,
    pub rollouts: Vec<Rollout>,
    /// Acknowledged and applied events of the rollouts so far.
    pub events: Count,
    pub pause: Timing,
    pub pause_after_restart: Timing,
    pub restart_empty: Restart,
    pub restart_full: Restart,
    pub recovery: Recovery,
    /// Nodes that exited by themselves.
    pub exits: Vec<String>,
    /// Why the run ended early, or that it has not ended yet.
    pub aborted: Option<String>,
}

/// One rollout of every product.
pub struct Rollout {
    pub events: Phase,
    /// Acknowledged `succeeded` events, and the successes in `rollout outcomes`.
    pub successes: Count,
    pub queries: Vec<(&'static str, Timing)>,
}

/// What the cluster acknowledged, and what it counts.
pub struct Count {
    pub acknowledged: u64,
    pub counted: Result<u64, String>,
}

impl Count {
    pub fn new(acknowledged: u64, counted: anyhow::Result<u64>) -> Self {
        Self { acknowledged, counted: counted.map_err(|error| format!("{error:#}")) }
    }

    /// A surplus is no loss: a request that timed out may still have been applied.
    pub fn lost(&self) -> Option<u64> {
        self.counted.as_ref().ok().map(|&counted| self.acknowledged.saturating_sub(counted))
    }

    fn json(&self) -> Value {
        json!({ "acknowledged": self.acknowledged, "counted": self.counted.as_ref().ok(), "error": self.counted.as_ref().err() })
    }

    fn row(&self, name: &str) -> Vec<String> {
        vec![name.to_owned(), self.acknowledged.to_string(), self.counted.as_ref().map_or_else(String::clone, u64::to_string)]
    }
}

impl Run {
    /// A run in which nothing is measured yet.
    pub fn new(fleet: Fleet) -> Self {
        let count = || Count { acknowledged: 0, counted: Err("not measured".to_owned()) };
        let timing = || Err("not measured".to_owned());
        Self {
            fleet,
            empty: Vec::new(),
            full: Vec::new(),
            peak_bytes: [None; 3],
            checks: None,
            devices: count(),
            rollouts: Vec::new(),
            events: count(),
            pause: timing(),
            pause_after_restart: timing(),
            restart_empty: Restart { checks: timing(), fleet_state: timing() },
            restart_full: Restart { checks: timing(), fleet_state: timing() },
            recovery: Recovery { offers: timing(), counters: timing() },
            exits: Vec::new(),
            aborted: Some("not finished".to_owned()),
        }
    }

    pub fn record_peaks(&mut self, usage: &[Option<Usage>]) {
        for (peak, usage) in self.peak_bytes.iter_mut().zip(usage) {
            *peak = (*peak).max(usage.map(|usage| usage.resident_bytes_peak));
        }
    }

    pub fn phases(&self) -> impl Iterator<Item = &Phase> {
        self.checks.iter().chain(self.rollouts.iter().map(|rollout| &rollout.events))
    }

    pub fn print(&self) {
        let print = |title: &str, header: &[&str], rows: Vec<Vec<String>>| {
            table::print(&format!("{}: {title}", self.fleet), header, &rows);
        };
        let sizes = self.sizes().map(|(name, bytes)| vec![name.replace('_', ", "), each(&bytes, megabytes)]);
        print("memory and disk", &["", "MB of each node"], sizes.into());

        let header =
            ["", "acknowledged", "of", "retries", "s", "per s", "CPU s of each node", "CPU s of the load", "resident MB"];
        print("phases", &header, self.phases().map(phase_row).collect());

        let mut counts = vec![self.devices.row("devices"), self.events.row("events")];
        counts
            .extend(self.rollouts.iter().map(|rollout| rollout.successes.row(&format!("successes of {}", rollout.events.name))));
        print("counts", &["", "acknowledged", "counted"], counts);

        let row = |name: String, timing: &Timing| {
            vec![name, timing.as_ref().map_or_else(String::clone, |&time| format!("{:.1}", milliseconds(time)))]
        };
        let mut times = Vec::new();
        for Rollout { events, queries, .. } in &self.rollouts {
            times.extend(queries.iter().map(|(name, timing)| row(format!("{name}, after {}", events.name), timing)));
        }
        times.extend(self.timings().map(|(name, timing)| row(name.replace('_', " "), timing)));
        print("times", &["", "ms"], times);

        let refusals = self.phases().filter_map(|phase| Some(format!("refused: {}: {}", phase.name, phase.refusal.as_ref()?)));
        let aborted = self.aborted.iter().map(|error| format!("aborted: {error}"));
        refusals.chain(self.exits.iter().cloned()).chain(aborted).for_each(table::print_line);
    }

    pub fn json(&self) -> Value {
        let rollout = |rollout: &Rollout| {
            let queries = timings_json(rollout.queries.iter().map(|(name, timing)| (*name, timing)));
            json!({ "events": phase_json(&rollout.events), "successes": rollout.successes.json(), "queries": queries })
        };
        json!({
            "devices": self.fleet.devices,
            "products": self.fleet.products,
            "bytes": self.sizes().into_iter().map(|(name, bytes)| (name.to_owned(), json!(bytes))).collect::<Map<_, _>>(),
            "checks": self.checks.as_ref().map(phase_json),
            "known_devices": self.devices.json(),
            "rollouts": self.rollouts.iter().map(rollout).collect::<Vec<_>>(),
            "events": self.events.json(),
            "times": timings_json(self.timings().into_iter()),
            "exits": self.exits,
            "aborted": self.aborted,
        })
    }

    /// Bytes of each node.
    fn sizes(&self) -> [(&'static str, Vec<Option<u64>>); 5] {
        let resident = |nodes: &[Footprint]| nodes.iter().map(|node| node.resident_bytes).collect();
        let disk = |nodes: &[Footprint]| nodes.iter().map(|node| Some(node.disk_bytes)).collect();
        [
            ("resident_empty", resident(&self.empty)),
            ("resident_peak", self.peak_bytes.to_vec()),
            ("resident_final", resident(&self.full)),
            ("disk_empty", disk(&self.empty)),
            ("disk_final", disk(&self.full)),
        ]
    }

    fn timings(&self) -> [(&'static str, &Timing); 8] {
        [
            ("failure_report_until_pause", &self.pause),
            ("empty_restart_until_checks", &self.restart_empty.checks),
            ("empty_restart_until_fleet_queries", &self.restart_empty.fleet_state),
            ("full_restart_until_checks", &self.restart_full.checks),
            ("full_restart_until_fleet_queries", &self.restart_full.fleet_state),
            ("restart_of_all_nodes_until_offers", &self.recovery.offers),
            ("restart_of_all_nodes_until_pause", &self.pause_after_restart),
            ("restart_of_all_nodes_until_counters", &self.recovery.counters),
        ]
    }
}

pub fn megabytes(bytes: u64) -> f64 {
    bytes as f64 / 1e6
}

pub fn milliseconds(time: Duration) -> f64 {
    time.as_micros() as f64 / 1e3
}

fn seconds(time: Duration) -> f64 {
    time.as_millis() as f64 / 1e3
}

fn rate(phase: &Phase) -> f64 {
    (phase.acknowledged as f64 / phase.elapsed.as_secs_f64()).round()
}

/// One value for each node, with a dash for a node that has exited.
fn each<T: Copy>(values: &[Option<T>], convert: fn(T) -> f64) -> String {
    let cell = |value: &Option<T>| value.map_or_else(|| "-".to_owned(), |value| format!("{:.1}", convert(value)));
    values.iter().map(cell).collect::<Vec<_>>().join(" / ")
}

fn phase_row(phase: &Phase) -> Vec<String> {
    vec![
        format!("{}{}", phase.name, if phase.refusal.is_some() { " (refused)" } else { "" }),
        phase.acknowledged.to_string(),
        phase.planned.to_string(),
        phase.retries.to_string(),
        format!("{:.1}", seconds(phase.elapsed)),
        rate(phase).to_string(),
        each(&phase.node_cpu, seconds),
        each(&[phase.generator_cpu], seconds),
        each(&phase.resident_bytes, megabytes),
    ]
}

fn phase_json(phase: &Phase) -> Value {
    json!({
        "planned": phase.planned,
        "acknowledged": phase.acknowledged,
        "retries": phase.retries,
        "seconds": seconds(phase.elapsed),
        "per_second": rate(phase),
        "node_cpu_s": phase.node_cpu.iter().map(|cpu| cpu.map(seconds)).collect::<Vec<_>>(),
        "generator_cpu_s": phase.generator_cpu.map(seconds),
        "resident_bytes": phase.resident_bytes,
        "refusal": phase.refusal,
    })
}

fn timings_json<'a>(timings: impl Iterator<Item = (&'static str, &'a Timing)>) -> Map<String, Value> {
    let json = |timing: &Timing| match timing {
        Ok(time) => json!({ "ms": milliseconds(*time) }),
        Err(error) => json!({ "error": error }),
    };
    timings.map(|(name, timing)| (name.to_owned(), json(timing))).collect()
}
