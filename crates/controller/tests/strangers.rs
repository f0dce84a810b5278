//! Reports count only from devices that were offered the release.

use tidegate_fleet::EventKind::{Crashed, RolledBackLocally, Succeeded};
use tidegate_model::{Basis, Exposure, Gate, Span, Stage};

use crate::continuous::continuous;
use crate::sequential::{play, with_fleet};
use crate::support::{HOUR, Runner, of_env, percent, stage, staged};

#[test]
fn made_up_devices_do_not_stop_a_release() {
    let mut runner = with_fleet(continuous("r1", |gate| gate.fail_on_new_problem = true), 100);
    runner.reported(0..100, "r0", Succeeded);
    (1_000..1_050).for_each(|device| _ = runner.notes(device, "r1", RolledBackLocally, "invented"));
    runner.reported(1_050..1_100, "r1", Succeeded).reported(1_050..1_100, "r1", Crashed).reported(1_050..1_100, "r1", Crashed);
    runner.at(60).expect("r1", "Active canary RUNNING");
    assert_eq!(runner.explain("r1").counts.attempted, 0);
    assert_eq!(play(&mut runner, 0..100, 16, |_| &[Succeeded]).len(), 100);
    let progress = runner.expect("r1", "Completed all -").explain("r1");
    assert_eq!(progress.counts.failed, 0, "completion does not make their reports count");
}

#[test]
fn a_later_stage_does_not_count_the_failures_that_came_before_it() {
    let gate = Some(Gate { max_failures: Some(1), bake: Span::from_secs(HOUR), ..Gate::default() });
    let stages = vec![stage("some", percent(10, Basis::Hash), gate.clone()), stage("all", Exposure::All, gate)];
    let mut runner = Runner::with(staged("r1", stages));
    let admitted = runner.sees(0..40, &[]).offered(40, "r1");
    let other = (0..40).find(|device| !admitted.contains(device)).unwrap();
    runner.reports(other, "r1", RolledBackLocally, "").at(HOUR + 60).expect("r1", "Active all BAKING");
    runner.reports(99, "r1", RolledBackLocally, "").expect("r1", "Paused all - GATE_FAILED");
}

#[test]
fn a_fixed_limit_counts_a_device_outside_the_stage_only_if_its_offer_is_recorded() {
    let gate = Gate { max_failures: Some(1), bake: Span::from_secs(HOUR), ..Gate::default() };
    let mut runner =
        Runner::with(staged("r1", vec![stage("some", percent(10, Basis::Hash), Some(gate)), stage("all", Exposure::All, None)]));
    let admitted = runner.sees(0..40, &[]).offered(40, "r1");
    let other = (0..40).find(|device| !admitted.contains(device)).unwrap();
    runner.reports(other, "r1", RolledBackLocally, "").expect("r1", "Active some BAKING");
    runner.offers(other..other + 1, &[], Some("r1")).expect("r1", "Paused some - GATE_FAILED");
}

#[test]
fn an_admitted_device_counts_although_its_offer_was_not_recorded() {
    let gate = Gate { max_failures: Some(1), bake: Span::from_secs(HOUR), ..Gate::default() };
    let mut runner =
        Runner::with(staged("r1", vec![stage("some", percent(10, Basis::Hash), Some(gate)), stage("all", Exposure::All, None)]));
    let admitted = *runner.offered(100, "r1").first().unwrap();
    runner.reports(admitted, "r1", RolledBackLocally, "").expect("r1", "Paused some - GATE_FAILED");
}

#[test]
fn a_device_that_never_checks_counts_in_a_stage_with_a_selector() {
    let gate = Gate { max_failures: Some(1), bake: Span::from_secs(HOUR), ..Gate::default() };
    let lab = Stage { selector: of_env("test"), ..stage("lab", Exposure::All, Some(gate)) };
    let mut runner = Runner::with(staged("r1", vec![lab, stage("all", Exposure::All, None)]));
    runner.sees(0..1, &[("env", "prod")]).reports(0, "r1", RolledBackLocally, "").expect("r1", "Active lab BAKING");
    runner.reports(1, "r1", RolledBackLocally, "").expect("r1", "Paused lab - GATE_FAILED");
}
