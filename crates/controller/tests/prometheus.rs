//! Gates with a Prometheus query.

use std::collections::BTreeSet;
use std::ops::Range;

use tidegate_controller::status::{Cause, Statuses};
use tidegate_controller::{Controller, Series};
use tidegate_fleet::EventKind::Succeeded;
use tidegate_model::{Exposure, Gate, Policy, PrometheusQuery, RolloutState, Span, Threshold, Verb};

use crate::sequential::{built_in, with_fleet};
use crate::support::{HOUR, Runner, START, domains, release_id, stage, staged};

type QueryResult = Result<Vec<Series>, String>;

fn with_query(mut policy: Policy) -> Policy {
    let [min, max] = ["0", "0.01"].map(|text| Threshold::parse(text).ok());
    let query = PrometheusQuery::new("prod", r#"errors{release="{{release}}"}"#).within(min, max);
    policy.stages.iter_mut().flat_map(|stage| &mut stage.gate).for_each(|gate| gate.prometheus = Some(query.clone()));
    policy
}

/// One stage that only bakes.
fn plain() -> Policy {
    let gate = Gate { bake: Span::from_secs(HOUR), ..Gate::default() };
    with_query(Policy { auto_complete: true, ..staged("r1", vec![stage("all", Exposure::All, Some(gate))]) })
}

fn values(values: &[f64]) -> QueryResult {
    Ok((0..).zip(values).map(|(index, value)| Series { labels: format!("{{site=\"{index}\"}}"), value: *value }).collect())
}

/// Prometheus gives this result for some minutes, while 100 devices install what they are offered. Returns those with an offer.
fn play(runner: &mut Runner, minutes: u64, result: &QueryResult) -> BTreeSet<usize> {
    play_with(runner, 0..100, minutes, result)
}

fn play_with(runner: &mut Runner, online: Range<usize>, minutes: u64, result: &QueryResult) -> BTreeSet<usize> {
    let mut reached = BTreeSet::new();
    for minute in 0..minutes {
        for query in runner.cluster.controller.take_due_queries(&runner.cluster.state, runner.cluster.now) {
            assert_eq!((query.endpoint.as_str(), query.promql.as_str()), ("prod", r#"errors{release="r1"}"#));
            runner.cluster.controller.record_query(&query, result.clone(), runner.cluster.now);
        }
        runner.settle();
        if minute % 20 == 0 {
            online.clone().for_each(|device| runner.refresh(device));
            for device in runner
                .offered(online.end, "r1")
                .split_off(&online.start)
                .into_iter()
                .filter(|device| reached.insert(*device))
                .collect::<Vec<_>>()
            {
                runner.offer(device);
                runner.notes(device, "r1", Succeeded, "");
            }
            runner.settle();
        }
        runner.at(runner.now.since(START).as_millis() / 1_000 + 60);
    }
    reached
}

fn cause(runner: &mut Runner) -> Cause {
    let counters = runner.cluster.controller.counters(
        &runner.cluster.state,
        &runner.cluster.fleet_state,
        &[release_id("r1")],
        runner.cluster.now,
    );
    Statuses::new(&runner.state, runner.now).of(runner.release("r1"), counters.values().next()).cause()
}

fn waits(runner: &mut Runner) -> String {
    runner
        .cluster
        .controller
        .explain(&runner.cluster.state, &runner.cluster.fleet_state, &release_id("r1"), runner.cluster.now)
        .unwrap()
        .waits
        .join("\n")
}

#[test]
fn a_release_completes_while_all_series_are_within_bounds() {
    let mut runner = with_fleet(with_query(built_in()), 100);
    assert_eq!(play(&mut runner, 8 * 60, &values(&[0.0, 0.01, f64::NAN])).len(), 100);
    runner.expect("r1", "Completed all -");
    assert!(runner.cluster.controller.take_due_queries(&runner.cluster.state, runner.cluster.now).is_empty());
}

#[test]
fn three_results_out_of_bounds_fail_the_gate_and_status_names_the_worst_series() {
    let above = (0.5, "returned 0.5 for {site=\"1\"}, above its max of 0.01", "0.5, above its max of 0.01");
    for (bad, named, stored) in [above, (-1.0, "below its min of 0", "-1, below its min of 0")] {
        let (mut runner, bad) = (with_fleet(with_query(built_in()), 100), values(&[0.02, bad, 0.0]));
        for result in [&bad, &values(&[0.0]), &bad, &values(&[])] {
            play(&mut runner, 2, result);
        }
        assert_eq!(runner.release("r1").rollout.state, RolloutState::Active, "a good result resets the count");
        play(&mut runner, 1, &bad);
        assert!(waits(runner.expect("r1", &format!("Paused canary - QUERY_FAILED: {stored}"))).contains(named));

        play(runner.act_because("r1", Verb::Resume { acknowledge: true }, "known"), 2, &bad);
        assert_eq!(runner.release("r1").rollout.state, RolloutState::Active, "the count starts again");
    }
}

#[test]
fn without_data_a_stage_neither_grows_nor_passes_and_continues_when_there_is_some() {
    let nothing =
        [(values(&[]), "returned no data"), (values(&[f64::NAN]), "no data"), (Err("timeout".to_owned()), "failed: timeout")];
    for ((result, named), (policy, first)) in nothing.iter().zip([(with_query(built_in()), 10), (plain(), 100), (plain(), 100)]) {
        let mut runner = with_fleet(policy, 100);
        play(&mut runner, 10, result);
        assert_ne!(cause(&mut runner), Cause::QueryUnavailable, "a new release has no metrics yet");
        assert_eq!(play(&mut runner, 3 * 60, result).len(), first);
        assert_eq!(cause(&mut runner), Cause::QueryUnavailable);
        assert!(runner.release("r1").rollout.held().is_some_and(|held| held.message.contains(named)));
        assert!(!runner.release("r1").rollout.is_held_for_silence(), "the devices are not to blame");
        play(&mut runner, 8 * 60, &values(&[0.0]));
        runner.expect("r1", "Completed all -");
    }
}

#[test]
fn a_rollout_that_was_held_for_long_is_not_held_for_another_cause_when_it_continues() {
    let mut runner = with_fleet(with_query(built_in()), 100);
    play(&mut runner, 12 * 60, &values(&[]));
    play_with(&mut runner, 0..0, 2, &values(&[0.0]));
    assert_eq!(runner.release("r1").rollout.held(), None);
}

#[test]
fn the_query_also_guards_the_waitlist() {
    let mut runner = with_fleet(with_query(built_in()), 100);
    play_with(&mut runner, 0..2, 24 * 60, &values(&[0.0]));
    play_with(runner.expect("r1", "Completed all -"), 0..2, 1, &values(&[]));
    assert_eq!(play_with(&mut runner, 2..100, 60, &values(&[])), BTreeSet::new());
    play_with(&mut runner, 2..100, 3, &values(&[1.0]));
    assert!(waits(runner.expect("r1", "Paused all - LATE_TROUBLE")).contains("above its max"));
}

#[test]
fn an_old_result_or_one_of_another_leader_passes_nothing() {
    for changes_leader in [false, true] {
        let mut runner = with_fleet(plain(), 100);
        play(&mut runner, if changes_leader { 59 } else { 50 }, &values(&[0.0]));
        if changes_leader {
            runner.controller = Controller::default();
        }
        assert_eq!(runner.at(2 * HOUR).release("r1").rollout.state, RolloutState::Active);
        play(&mut runner, 1, &values(&[0.0]));
        runner.expect("r1", "Completed all -");
    }
}

#[test]
fn a_stage_with_domains_needs_the_query_whether_or_not_each_has_a_gate() {
    for gate_each in [true, false] {
        let mut policy = plain();
        policy.stages[0].domains = domains(&["a", "b"], 1).map(|domains| tidegate_model::Domains { gate_each, ..domains });
        let mut runner = with_fleet(policy, 100);
        play(&mut runner, 3 * 60, &values(&[]));
        assert_eq!(runner.release("r1").rollout.state, RolloutState::Active);
        play(&mut runner, 3, &values(&[1.0]));
        assert_eq!(runner.release("r1").rollout.reason, "QUERY_FAILED: 1, above its max of 0.01");
    }
}

#[test]
fn tools_without_prometheus_take_the_query_to_hold() {
    let mut runner = with_fleet(plain(), 100);
    runner.controller = Controller::offline();
    runner.at(2 * HOUR).expect("r1", "Completed all -");
}

#[test]
fn the_query_runs_again_for_a_device_that_appears_after_completion() {
    for (value, offers) in [(0.0, 2), (0.5, 0)] {
        let mut runner = with_fleet(with_query(crate::continuous::continuous("r1", |_| {})), 3);
        play_with(&mut runner, 0..3, 8 * 60, &values(&[0.0]));
        runner.expect("r1", "Completed all -").sees(3..5, &[]);
        assert_eq!(play_with(&mut runner, 3..5, 60, &values(&[value])).len(), offers);
    }
}
