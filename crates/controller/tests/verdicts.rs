//! Verdicts that must not depend on the order of reports, on an earlier acknowledgement, or on how many other devices are healthy.

use tidegate_fleet::EventKind::{Crashed, Downloading, Failed, Installing, RolledBackLocally, Succeeded};
use tidegate_model::{Gate, SequentialTest, Span, Verb};

use crate::support::{HOUR, Runner, canary, share};

const ACKNOWLEDGE: Verb = Verb::Resume { acknowledge: true };

fn limited() -> Gate {
    Gate { bake: Span::from_secs(HOUR), min_sample: 20, max_failure_share: Some(share(2)), ..Gate::default() }
}

fn tested() -> Gate {
    let sequential_test = Some(SequentialTest { tolerate: share(1), stop: share(5) });
    Gate { bake: Span::from_secs(24 * HOUR), sequential_test, ..Gate::default() }
}

/// 60 of 300 devices have failed, and an operator has acknowledged that.
fn acknowledged() -> Runner {
    let mut runner = Runner::with(canary("r1", limited()));
    runner.sees(0..300, &[]).reported(0..60, "r1", Failed).expect("r1", "Paused canary - GATE_FAILED");
    runner.at(60).act_because("r1", ACKNOWLEDGE, "mirror fixed").at(120);
    runner
}

#[test]
fn devices_that_fail_again_after_an_acknowledgement_stop_the_release_again() {
    let mut runner = acknowledged();
    runner.reported(0..60, "r1", Installing).expect("r1", "Active canary BAKING mirror fixed");
    runner.reported(0..60, "r1", RolledBackLocally).expect("r1", "Paused canary - GATE_FAILED");
}

#[test]
fn recovered_devices_hide_no_new_failures() {
    let mut runner = acknowledged();
    runner.reported(0..30, "r1", Succeeded).reported(60..70, "r1", Failed).expect("r1", "Paused canary - GATE_FAILED");
}

#[test]
fn failures_that_arrive_before_the_successes_do_not_stop_a_good_release() {
    let mut runner = Runner::with(canary("r1", tested()));
    runner.sees(0..2_000, &[]).reported(0..2_000, "r1", Downloading).at(60).reported(0..5, "r1", Failed);
    runner.at(600).reported(5..2_000, "r1", Succeeded).at(2 * HOUR).expect("r1", "Active canary BAKING");
}

#[test]
fn devices_that_never_finish_dilute_failures_only_for_five_deadlines() {
    let mut runner = Runner::with(canary("r1", Gate { deadline: Some(Span::from_secs(HOUR)), ..tested() }));
    runner.sees(0..2_000, &[]).reported(0..2_000, "r1", Downloading).reported(0..20, "r1", RolledBackLocally);
    runner.at(5 * HOUR - 1).expect("r1", "Active canary RUNNING").at(5 * HOUR).expect("r1", "Paused canary - GATE_FAILED");
}

/// Ten devices install, and five hours later a thousand. An hour after that, `rolling_back` roll back.
fn after_rollbacks(gate: Gate, rolling_back: std::ops::Range<usize>) -> String {
    let mut runner = Runner::with(canary("r1", Gate { bake: Span::from_secs(24 * HOUR), ..gate }));
    runner.sees(0..1_010, &[]).reported(0..10, "r1", Succeeded).at(5 * HOUR).reported(10..1_010, "r1", Succeeded);
    runner.at(6 * HOUR).reported(rolling_back, "r1", RolledBackLocally).shows("r1")
}

#[test]
fn fresh_installs_do_not_outvote_a_fault_that_shows_late() {
    for gate in [tested(), limited()] {
        assert_eq!(after_rollbacks(gate.clone(), 0..10), "Paused canary - GATE_FAILED");
        assert_eq!(after_rollbacks(gate, 9..19), "Active canary BAKING", "as many failures among all devices are tolerated");
    }
}

#[test]
fn crashes_are_compared_by_device_not_by_event() {
    let mut runner = Runner::with(canary("r1", tested()));
    runner.reported(0..900, "r0", Succeeded).reported(900..1_000, "r1", Succeeded);
    (1..=30).for_each(|hour| _ = runner.at(hour * 600).reported(900..901, "r1", Crashed));
    runner.expect("r1", "Active canary BAKING").reported(901..960, "r1", Crashed).expect("r1", "Paused canary - MORE_CRASHES");
}
