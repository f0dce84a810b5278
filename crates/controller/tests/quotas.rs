//! A product near its quota holds its gated rollouts, and loses its oldest attempts.

use tidegate_controller::{HoldOrigin, Shedding, expired_attempts, inactive_devices};
use tidegate_fleet::EventKind::{Failed, Installing, Succeeded};
use tidegate_fleet::Finished;
use tidegate_model::{
    Command, FleetLimitOverrides, FleetLimitsChange, Gate, HeldCause, HoldKind, HoldScope, Retention, SettingsChange, Span, Spec,
};

use crate::support::{HOUR, PUBLISH, Runner, WITHDRAW, after, canary, event, hold, os, release_id};

fn set_limits(runner: &mut Runner, overrides: FleetLimitOverrides) {
    let fleet_limits = Some(FleetLimitsChange { product: Some(os()), overrides });
    runner.propose("ops", Command::Settings(SettingsChange { fleet_limits, ..SettingsChange::default() })).unwrap();
    runner.settle();
}

/// Sets the quota so that the product uses this much of it.
pub fn fill(runner: &mut Runner, percent: u64) -> Shedding {
    let quota_bytes = Some(runner.fleet_state.usage(&os()).bytes * 100 / percent);
    set_limits(runner, FleetLimitOverrides { quota_bytes, ..FleetLimitOverrides::default() });
    Shedding::of(&runner.state, &runner.fleet_state, &os())
}

fn rollout(gate: Gate) -> Runner {
    let mut runner = Runner::with(canary("r1", gate));
    runner.sees(0..100, &[("note", &"x".repeat(1_000))]);
    runner
}

/// The cause that is stored in the rollout, and the one that the leader reports.
fn causes(runner: &Runner) -> [Option<HeldCause>; 2] {
    [runner.release("r1").rollout.held(), runner.explain("r1").held].map(|held| held.map(|held| held.cause))
}

#[test]
fn a_rollout_admits_nobody_while_reports_are_refused() {
    let mut runner = rollout(Gate { min_sample: 10, ..Gate::default() });
    for (percent, level, offers) in [
        (79, Shedding::Nothing, 5),
        (89, Shedding::Heartbeats, 5),
        (90, Shedding::Reports, 0),
        (100, Shedding::Failures, 0),
        (85, Shedding::Heartbeats, 0),
        (84, Shedding::Heartbeats, 5),
    ] {
        assert_eq!((fill(&mut runner, percent), runner.offered(5, "r1").len()), (level, offers), "{percent}%");
        assert_eq!(format!("{:?}", runner.explain("r1")).contains("fleet quota"), offers == 0);
        assert_eq!(causes(&runner), [(offers == 0).then_some(HeldCause::ReportsRefused); 2], "{percent}%");
    }
}

#[test]
fn refused_reports_replace_another_cause_and_all_advice_about_the_stage() {
    let mut runner = rollout(Gate { min_sample: 10, ..Gate::default() });
    assert_eq!(causes(runner.at(6 * HOUR)), [Some(HeldCause::NoReports); 2]);
    fill(&mut runner, 110);
    let message = "device reports are refused, because product os is near or over its fleet quota. \
                   No more devices are admitted until there is room: see `tidegate doctor`";
    assert_eq!(runner.at(7 * HOUR).release("r1").rollout.held().unwrap().message, message);
    assert_eq!(runner.explain("r1").waits, [format!("capacity: {message}")]);
    fill(&mut runner, 50);
    assert_eq!(causes(&runner), [Some(HeldCause::NoReports); 2]);
}

#[test]
fn the_cause_ends_with_its_hold_although_another_freeze_remains() {
    let mut runner = rollout(Gate { min_sample: 10, ..Gate::default() });
    runner.apply(vec![Spec::Hold(hold("f", HoldKind::Freeze, HoldScope::Product))]);
    for (percent, cause) in [(50, None), (100, Some(HeldCause::ReportsRefused)), (50, None)] {
        fill(&mut runner, percent);
        assert_eq!(causes(&runner), [cause; 2], "{percent}%");
    }
}

#[test]
fn a_stage_does_not_bake_while_the_log_is_full() {
    let mut runner = rollout(Gate { bake: Span::from_secs(HOUR), ..Gate::default() });
    let mut set_full = |is_full, at| {
        runner.at(at).controller.is_log_full = is_full;
        for command in runner.cluster.controller.due(&runner.cluster.state, &runner.cluster.fleet_state, runner.cluster.now) {
            runner.propose("controller", command).unwrap();
        }
        runner.settle();
        runner.offered(5, "r1").len()
    };
    assert_eq!([set_full(true, 0), set_full(false, 10 * HOUR)], [0, 5]);
    assert_eq!(runner.at(11 * HOUR - 1).release("r1").rollout.stage_index, 0);
    assert_eq!(runner.at(11 * HOUR).release("r1").rollout.stage_index, 1);
}

#[test]
fn a_deadline_stands_still_while_reports_are_refused() {
    let mut runner =
        rollout(Gate { deadline: Some(Span::from_secs(HOUR)), max_failures: Some(1), min_sample: 10, ..Gate::default() });
    runner.reported(0..2, "r1", Installing);
    fill(&mut runner, 100);
    assert_eq!(runner.at(10 * HOUR).explain("r1").counts.failed, 0);
    fill(&mut runner, 50);
    assert_eq!((runner.offered(5, "r1").len(), causes(&runner)[0] == Some(HeldCause::ReportsRefused)), (5, false));
    runner.at(10 * HOUR + HOUR / 2).reported(0..1, "r1", Succeeded).expect("r1", "Active canary RUNNING");
    runner.at(12 * HOUR).expect("r1", "Paused canary - GATE_FAILED");
    assert_eq!(runner.explain("r1").counts.failed, 1);
    runner.act("r1", WITHDRAW);
    assert!(!runner.state.catalog().holds().values().any(|hold| HoldOrigin::of(&hold.body) == HoldOrigin::RefusedReports));
}

#[test]
fn a_rollout_without_a_gate_continues() {
    let mut runner = Runner::new();
    runner.act("r1", PUBLISH).sees(0..100, &[("note", &"x".repeat(1_000))]);
    assert_eq!((fill(&mut runner, 100), runner.offered(5, "r1").len()), (Shedding::Failures, 5));
}

#[test]
fn only_a_success_that_ends_an_attempt_is_taken_with_failures() {
    let mut runner = rollout(Gate { min_sample: 10, ..Gate::default() });
    runner.reported(0..2, "r1", Installing).reported(1..2, "r1", Succeeded);
    let is_taken = |level: Shedding, device| {
        level.admits_success(
            runner.state.catalog(),
            &runner.fleet_state,
            &event("e", device, "r1", Succeeded, runner.now),
            runner.now,
        )
    };
    assert_eq!(["d0", "d1", "d2"].map(|device| is_taken(Shedding::Reports, device)), [true, false, false]);
    assert!(!is_taken(Shedding::Failures, "d0"));
}

#[test]
fn attempts_expire_only_when_finished_and_by_a_setting_or_the_quota() {
    let mut runner = rollout(Gate { min_sample: 10, ..Gate::default() });
    runner.reported(0..2, "r1", Failed);
    let expired = |runner: &Runner, secs| expired_attempts(&runner.state, &runner.fleet_state, after(secs));
    fill(&mut runner, 80);
    assert_eq!(expired(&runner, 0), []);
    let finished = [Finished { release: release_id("r1"), is_deleted: false }];
    assert_eq!(expired(runner.act("r1", WITHDRAW), 0), finished);
    fill(&mut runner, 79);
    assert_eq!(expired(&runner, 100_000 * HOUR), []);
    let attempt_retention = Some(Retention::For(Span::from_secs(HOUR)));
    set_limits(&mut runner, FleetLimitOverrides { attempt_retention, ..FleetLimitOverrides::default() });
    assert_eq!((expired(&runner, HOUR - 1), expired(&runner, HOUR)), (Vec::new(), finished.to_vec()));
}

#[test]
fn attempts_without_an_outcome_are_retained_too() {
    let mut runner = rollout(Gate { min_sample: 10, ..Gate::default() });
    runner.reported(0..2, "r1", Installing).act("r1", WITHDRAW);
    let attempt_retention = Some(Retention::For(Span::from_secs(HOUR)));
    set_limits(&mut runner, FleetLimitOverrides { attempt_retention, ..FleetLimitOverrides::default() });
    assert_eq!([HOUR - 1, HOUR].map(|secs| expired_attempts(&runner.state, &runner.fleet_state, after(secs)).len()), [0, 1]);
}

#[test]
fn an_inactive_device_expires_unless_it_returns_first() {
    let mut runner = Runner::new();
    runner.sees(0..3, &[]).at(HOUR).sees(2..3, &[]);
    let (product, cutoff) = (os(), after(HOUR));
    let scanned = inactive_devices(runner.state.catalog(), &runner.fleet_state, &product, None, cutoff);
    let inactive: Vec<_> = scanned.filter_map(|(key, is_inactive)| is_inactive.then_some(key)).collect();
    runner.sees(1..2, &[]).fleet_state.remove_devices(&product, &inactive, Some(cutoff), cutoff);
    assert_eq!((inactive.len(), runner.fleet_state.usage(&product).devices), (2, 2));
}
