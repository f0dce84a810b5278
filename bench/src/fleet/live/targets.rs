//! Compares the runs with the targets for a large fleet.

use serde_json::{Value, json};

use super::results::{Rollout, Run, megabytes, milliseconds};
use super::timings::Timing;
use crate::table;

const EMPTY_MB_MAX: f64 = 80.0;
const PEAK_MB_MAX: f64 = 1_000.0;
const PAUSE_MS_MAX: f64 = 1_000.0;
const QUERY_MS_MAX: f64 = 100.0;
/// A report reads every device, so this is for each million.
const REPORT_MS_MAX: f64 = 2_000.0;
const RECOVERY_MS_MAX: f64 = 10_000.0;
/// The limit of a full restart against an empty one, and of memory, recovery and query times against a tenth of the fleet.
const RATIO_MAX: f64 = 2.0;

/// One figure and its limit.
struct Target {
    devices: u64,
    name: String,
    /// `None` if the measurement failed, which misses the target.
    value: Option<f64>,
    /// `None` for a ratio of sizes that are not a factor of ten apart.
    limit: Option<f64>,
}

impl Target {
    fn is_missed(&self) -> bool {
        self.limit.is_some_and(|limit| self.value.is_none_or(|value| value > limit))
    }
}

pub fn print(runs: &[&Run]) {
    let targets = evaluate(runs);
    let number = |value: Option<f64>| value.map_or_else(|| "-".to_owned(), |value| ((value * 100.0).round() / 100.0).to_string());
    let row = |target: &Target| {
        let value = number(target.value) + if target.is_missed() { "†" } else { "" };
        vec![target.devices.to_string(), target.name.clone(), value, number(target.limit)]
    };
    table::print("Targets", &["devices", "figure", "measured", "at most"], &targets.iter().map(row).collect::<Vec<_>>());
    table::print_line(format!("\nmissed targets (†): {}", targets.iter().filter(|target| target.is_missed()).count()));
}

pub fn json(runs: &[&Run]) -> Vec<Value> {
    let json = |target: &Target| {
        let Target { devices, name, value, limit } = target;
        json!({ "devices": devices, "figure": name, "value": value, "limit": limit, "missed": target.is_missed() })
    };
    evaluate(runs).iter().map(json).collect()
}

/// The targets of each run, and its growth over the run before it.
fn evaluate(runs: &[&Run]) -> Vec<Target> {
    let mut targets = Vec::new();
    for (index, run) in runs.iter().enumerate() {
        targets.extend(absolute(run));
        if let Some(smaller) = runs[..index].last() {
            targets.extend(growth(run, smaller));
        }
    }
    targets
}

fn absolute(run: &Run) -> impl Iterator<Item = Target> {
    let count = |count: Option<u64>| count.map(|count| count as f64);
    let successes_lost = run.rollouts.iter().map(|rollout| rollout.successes.lost()).sum();
    let delivered = run.phases().filter(|phase| phase.refusal.is_none()).count() as u64;
    let restart = ratio(ms(&run.restart_full.checks), ms(&run.restart_empty.checks));
    let query =
        |wanted: &str| run.rollouts.last()?.queries.iter().find(|(name, _)| *name == wanted).and_then(|(_, time)| ms(time));
    let millions = (run.fleet.devices as f64 / 1e6).max(1.0);
    let figures = [
        ("resident MB, empty", run.empty.iter().filter_map(|node| node.resident_bytes).max().map(megabytes), EMPTY_MB_MAX),
        ("resident MB, peak", peak_mb(run), PEAK_MB_MAX),
        ("phases refused or not run", count(Some(1 + run.fleet.rollouts - delivered)), 0.0),
        ("sightings lost", count(run.devices.lost()), 0.0),
        ("acknowledged events lost", count(run.events.lost()), 0.0),
        ("acknowledged successes not counted", count(successes_lost), 0.0),
        ("restart until checks, against an empty fleet", restart, RATIO_MAX),
        ("ms of status", query("status"), QUERY_MS_MAX),
        ("ms of device get", query("device get"), QUERY_MS_MAX),
        ("ms of a report by attribute", query("device versions --by"), REPORT_MS_MAX * millions),
        ("ms from failure report until pause", ms(&run.pause), PAUSE_MS_MAX),
        ("ms from restarting all nodes until pause", ms(&run.pause_after_restart), RECOVERY_MS_MAX),
        ("ms from restarting all nodes until counters", ms(&run.recovery.counters), RECOVERY_MS_MAX),
    ];
    let devices = run.fleet.devices;
    figures.into_iter().map(move |(name, value, limit)| Target { devices, name: name.to_owned(), value, limit: Some(limit) })
}

fn growth(run: &Run, smaller: &Run) -> Vec<Target> {
    let (devices, base) = (run.fleet.devices, smaller.fleet.devices);
    let limit = (devices == base * 10).then_some(RATIO_MAX);
    let target = |name: &str, value| Target { devices, name: format!("{name}, against {base} devices"), value, limit };
    let mut targets = vec![target("peak memory", ratio(peak_mb(run), peak_mb(smaller)))];
    // A refused rollout has fewer outcomes to query, so compare the last one that both runs delivered.
    let is_delivered = |rollout: &Rollout| rollout.events.refusal.is_none();
    let mut pairs = run.rollouts.iter().zip(&smaller.rollouts);
    let first = pairs.clone().next();
    if let Some((ours, theirs)) = pairs.rfind(|(ours, theirs)| is_delivered(ours) && is_delivered(theirs)).or(first) {
        for ((name, time), (_, base_time)) in ours.queries.iter().zip(&theirs.queries) {
            targets.push(target(&format!("{name} after {}", ours.events.name), ratio(ms(time), ms(base_time))));
        }
    }
    targets.push(target("restart of all nodes", ratio(ms(&run.recovery.counters), ms(&smaller.recovery.counters))));
    targets
}

fn peak_mb(run: &Run) -> Option<f64> {
    run.peak_bytes.into_iter().flatten().max().map(megabytes)
}

fn ms(timing: &Timing) -> Option<f64> {
    timing.as_ref().ok().copied().map(milliseconds)
}

fn ratio(value: Option<f64>, base: Option<f64>) -> Option<f64> {
    Some(value? / base?)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::devices::Fleet;
    use super::super::load::Phase;
    use super::super::results::Count;
    use super::*;

    /// Each rollout is the time of its query in milliseconds, and whether it was refused.
    fn run(devices: u64, rollouts: &[(Option<u64>, bool)]) -> Run {
        let mut run = Run::new(Fleet { devices, products: 1, rollouts: rollouts.len() as u64 });
        for &(ms, is_refused) in rollouts {
            run.rollouts.push(Rollout {
                events: Phase { refusal: is_refused.then(|| "429".to_owned()), ..Phase::default() },
                successes: Count::new(0, Ok(0)),
                queries: vec![("query", ms.map(Duration::from_millis).ok_or_else(|| "timed out".to_owned()))],
            });
        }
        run
    }

    #[test]
    fn queries_are_compared_on_the_last_rollout_that_both_runs_delivered() {
        let smaller = run(100, &[(Some(10), false), (Some(20), false)]);
        let check = |devices, rollouts: &[_]| {
            let query = &growth(&run(devices, rollouts), &smaller)[1];
            (query.value, query.is_missed())
        };
        assert_eq!(check(1_000, &[(Some(90), false), (Some(40), false)]), (Some(2.0), false));
        assert_eq!(check(1_000, &[(Some(90), false), (Some(40), true)]), (Some(9.0), true));
        assert_eq!(check(1_000, &[(Some(10), false), (None, false)]), (None, true));
        assert_eq!(check(5_000, &[(Some(90), false), (Some(80), false)]), (Some(4.0), false));
    }
}
