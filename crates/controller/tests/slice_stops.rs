//! A fault that is confined to a small slice stops the release only there.

use std::ops::Range;

use tidegate_controller::status::Cause;
use tidegate_fleet::EventKind::{RolledBackLocally, Succeeded};
use tidegate_model::{Gate, ObjectRef, OnGateFail, Policy};

use crate::continuous::continuous;
use crate::sequential::{built_in, play};
use crate::support::{Runner, share};

const PAUSED: &str = "Paused canary - GATE_FAILED";

/// The first `husky` of 400 devices are of that model. Returns how many of the `failing` ones were offered the release.
fn run(policy: Policy, husky: usize, failing: impl Fn(usize) -> bool) -> (Runner, usize) {
    let mut runner = Runner::with(policy);
    runner.sees(0..husky, &[("model", "husky")]).sees(husky..400, &[("model", "akita")]);
    let reached = play(&mut runner, 0..400, 8, |device| if failing(device) { &[RolledBackLocally] } else { &[Succeeded] });
    (runner, reached.into_iter().filter(|device| failing(*device)).count())
}

fn of_husky(policy: Policy, husky: usize) -> (Runner, usize) {
    run(policy, husky, |device| device < husky)
}

fn offered_husky(runner: &Runner, devices: Range<usize>) -> usize {
    devices.filter(|device| runner.decision(&format!("d{device}"), &[("model", "husky")]) == "OFFER_LATEST r1").count()
}

#[test]
fn a_small_slice_is_stopped_and_the_others_go_on() {
    let (mut runner, harmed) = of_husky(built_in(), 40);
    assert_eq!(runner.expect("r1", "Completed all -").stopped_slices("r1"), ["model husky"]);
    assert!(harmed <= 10, "{harmed}");
    assert_eq!((offered_husky(&runner, 0..40), runner.fleet_state.total_outcomes(&runner.release("r1").id).succeeded), (0, 360));
    let (is_named, message) = runner.with_status("r1", |status| (status.has(Cause::SliceStopped), status.to_string()));
    assert!(is_named && message.contains("devices with model husky failed"), "{message}");
}

#[test]
fn a_slice_of_more_than_a_quarter_pauses_the_rollout() {
    let (mut runner, _) = of_husky(built_in(), 101);
    assert!(runner.expect("r1", PAUSED).stopped_slices("r1").is_empty());
}

#[test]
fn failures_outside_the_slice_pause_the_rollout() {
    let (mut runner, harmed) = run(built_in(), 40, |device| device < 40 || device % 4 == 0);
    runner.expect("r1", PAUSED);
    assert!(harmed <= 25, "{harmed}");
}

#[test]
fn a_policy_that_asks_for_more_stops_the_whole_release() {
    let edits: [fn(&mut Gate); 3] = [
        |gate| (gate.auto_rollback, gate.trust_anonymous_reports) = (true, true),
        |gate| gate.max_failures = Some(3),
        |gate| gate.max_failure_share = Some(share(1)),
    ];
    let withdraws = Policy { on_gate_fail: OnGateFail::Withdraw, ..built_in() };
    for policy in edits.map(|edit| continuous("r1", edit)).into_iter().chain([withdraws]) {
        let (runner, _) = of_husky(policy, 40);
        assert!(runner.release("r1").rollout.gate_failed && runner.stopped_slices("r1").is_empty(), "{}", runner.shows("r1"));
    }
}

#[test]
fn deleting_the_hold_accepts_the_failures_so_far() {
    let (mut runner, _) = of_husky(built_in(), 40);
    let hold = runner.state.catalog().holds().keys().next().unwrap().clone();
    assert!(runner.delete(ObjectRef::Hold(hold)).expect("r1", "Completed all -").stopped_slices("r1").is_empty());
    runner.sees(0..40, &[("model", "husky")]);
    assert!((1..=10).contains(&offered_husky(&runner, 0..40)), "the slice has canaries again");
}
