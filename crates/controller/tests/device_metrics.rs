//! How a gate compares the numbers that devices report.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_fleet::EventKind::Succeeded;
use tidegate_fleet::{CheckTiming, Sighting};
use tidegate_model::{MetricLimit, RolloutState, Span, Spec, metrics};

use crate::sequential::{built_in, with_fleet};
use crate::support::{HOUR, PUBLISH, Runner, key, os, release_id};

const DEVICES: usize = 200;

/// The end of a rollout.
struct Ending {
    state: RolloutState,
    updated: usize,
    status: String,
    held: String,
    /// For each device, the checks that were logged after its update.
    samples: [usize; DEVICES],
}

/// Plays 40 soaks of an hour. `value` gives the metric from the device, the hour, and the hours since the device's update.
fn play(name: &str, limits: &[&str], value: impl Fn(usize, u64, Option<f64>) -> f64) -> Ending {
    let (mut runner, mut policy, mut updated, mut samples) = (Runner::new(), built_in(), BTreeMap::new(), [0; DEVICES]);
    let limits = MetricLimit::parse_all(&Vec::from_iter(limits.iter().map(ToString::to_string))).unwrap();
    policy.stages.iter_mut().flat_map(|stage| &mut stage.gate).for_each(|gate| gate.metrics = limits.clone());
    runner.apply(vec![Spec::Policy(policy)]).act("r1", PUBLISH);
    for half in 0..80 {
        let offered = runner.at(half * HOUR / 2).offered(DEVICES, "r1");
        for (device, logged) in samples.iter_mut().enumerate() {
            let age = updated.get(&device).map(|since| (half - since) as f64 / 2.0);
            let model = if device % 10 == 0 { "rare" } else { "common" };
            let metric = ([metrics::PREFIX, name].concat(), value(device, half / 2, age).to_string());
            let sighting = Sighting {
                report: None,
                product: os(),
                device: key(&format!("d{device}")),
                attributes: [("model".to_owned(), model.to_owned()), metric].into(),
                tags: BTreeSet::new(),
                runs: Some(release_id(if age.is_some() { "r1" } else { "r0" })),
                offered: (age.is_none() && offered.contains(&device)).then(|| release_id("r1")),
                timing: Some(CheckTiming { at: runner.now, interval: Some(Span::from_secs(HOUR / 2)) }),
            };
            if tidegate_controller::is_informative(&runner.fleet_state, runner.state.catalog(), &sighting, runner.now, u64::MAX) {
                *logged += usize::from(age.is_some());
                runner.record(&sighting);
            }
            if sighting.offered.is_some() {
                runner.notes(device, "r1", Succeeded, "");
                updated.insert(device, half);
            }
        }
        runner.settle();
    }
    Ending {
        state: runner.release("r1").rollout.state,
        updated: updated.len(),
        status: runner.explain("r1").waits.join("\n") + "\nreason " + &runner.release("r1").rollout.reason,
        held: runner.release("r1").rollout.held().map(|held| held.message).unwrap_or_default(),
        samples,
    }
}

#[track_caller]
fn assert_stopped(Ending { state, updated, status, .. }: Ending, updated_max: usize, finding: &str) {
    assert!(
        state == RolloutState::Paused && updated <= updated_max && status.contains(finding),
        "{state:?} at {updated}: {status}"
    );
}

#[test]
fn a_change_beyond_the_limit_stops_the_release_only_in_the_bad_direction() {
    let halves = |device: usize, _, age: Option<f64>| (1 + device) as f64 * age.map_or(1.0, |_| 0.5);
    assert_stopped(play("uptime", &["uptime=-10%"], halves), 10, "beyond its limit of -10%\nreason METRIC_FAILED: uptime");
    assert_eq!(play("uptime", &["uptime=+10%"], halves).updated, DEVICES);
    assert_eq!(play("uptime", &[], halves).updated, DEVICES);
}

#[test]
fn the_metrics_of_the_agent_have_limits_unless_they_are_ignored() {
    let busy = |_, _, age: Option<f64>| age.map_or(10.0, |_| 100.0);
    assert_stopped(play(metrics::CPU, &[], busy), 10, "metric cpu_percent: 100 on 10 updated devices, 10 before the update");
    assert_eq!(play(metrics::CPU, &["cpu_percent=ignore"], busy).updated, DEVICES);
    assert_eq!(play(metrics::CPU, &[], |_, _, age| age.map_or(0.1, |_| 1.0)).updated, DEVICES);
}

#[test]
fn a_limit_on_a_metric_that_no_device_reports_holds_the_rollout_at_its_canaries() {
    let Ending { state, updated, held, .. } = play("latency_ms", &["latency=+20%"], |_, _, _| 10.0);
    assert_eq!((state, updated), (RolloutState::Active, 10));
    assert!(held.contains("no updated device reports the metric latency,"), "{held}");
}

#[test]
fn a_change_in_one_slice_is_named() {
    let rare = |device: usize, _, age: Option<f64>| if device.is_multiple_of(10) && age.is_some() { 3e8 } else { 1e8 };
    assert_stopped(play(metrics::MEMORY, &[], rare), DEVICES / 2, "about +200% for model rare, beyond its limit");
}

#[test]
fn memory_that_grows_in_one_slice_holds_the_rollout_and_is_named() {
    let leaks =
        |device: usize, _, age: Option<f64>| 1e8 * (1.0 + age.filter(|_| device.is_multiple_of(10)).map_or(0.0, |age| 0.2 * age));
    assert_stopped(play(metrics::MEMORY, &[], leaks), 130, "for model rare");
}

#[test]
fn a_change_that_the_control_group_shares_stops_nothing() {
    let Ending { state, updated, .. } = play("latency", &["latency=+20%"], |_, hour, _| if hour == 1 { 30.0 } else { 10.0 });
    assert_eq!((state, updated), (RolloutState::Completed, DEVICES));
}

#[test]
fn growing_memory_holds_the_rollout_until_it_levels_off_or_passes_the_limit() {
    assert_stopped(play(metrics::MEMORY, &[], |_, _, age| 1e8 * (0.5 + 0.1 * age.unwrap_or(5.0))), 40, "metric memory_bytes");
    let Ending { state, updated, samples, .. } =
        play(metrics::MEMORY, &[], |_, _, age| 1e8 * (0.5 + 0.1 * age.unwrap_or(5.0).min(5.0)));
    assert_eq!((state, updated), (RolloutState::Completed, DEVICES));
    // The others are sampled for their contact.
    assert!(samples.iter().filter(|logged| **logged <= 7).count() >= DEVICES / 6, "{samples:?}");
}

#[test]
fn a_lasting_change_fails_the_gate_although_the_sample_is_too_small_to_be_sure() {
    assert_stopped(play(metrics::MEMORY, &[], |_, _, age| age.map_or(1e8, |_| 1.6e8)), 10, "beyond its limit of +50%");
}

#[test]
fn the_check_that_got_the_offer_is_the_baseline_also_if_the_success_is_logged_before_it() {
    for (first, finding) in [(Some("10"), "10 before the update; beyond its limit"), (None, "no earlier value")] {
        let policy = built_in();
        let mut runner = with_fleet(policy, 5);
        let canary = runner.offered(5, "r1").pop_first().unwrap();
        let check = |runner: &mut Runner, runs: Option<&str>, value: Option<&str>| {
            let sighting = Sighting {
                report: None,
                product: os(),
                device: key(&format!("d{canary}")),
                attributes: value
                    .map(|value| ([metrics::PREFIX, metrics::MEMORY].concat(), value.to_owned()))
                    .into_iter()
                    .collect(),
                tags: BTreeSet::new(),
                runs: runs.map(release_id),
                offered: runs.is_none().then(|| release_id("r1")),
                timing: Some(CheckTiming { at: runner.now, interval: None }),
            };
            runner.record(&sighting);
        };
        runner.notes(canary, "r1", Succeeded, "");
        check(&mut runner, None, first);
        check(runner.at(1), Some("r1"), Some("10"));
        check(runner.at(2 * HOUR), Some("r1"), Some("20"));
        runner.settle();
        let status = runner.explain("r1").waits.join("\n");
        assert!(status.contains(finding), "{status}");
    }
}
