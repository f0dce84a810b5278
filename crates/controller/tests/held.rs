//! A rollout that cannot progress says why.

use tidegate_controller::EventKind::{Failed, Rebooting, Succeeded};
use tidegate_model::{Exposure, Gate, HeldCause, Proven, Span, Verb};

use crate::adaptive::{built_in, take, with_fleet};
use crate::support::{HOUR, Runner, canary, stage, staged};

/// The stored cause, which must be the one that `rollout status` shows.
fn cause(runner: &Runner) -> Option<HeldCause> {
    let stored = runner.release("r1").rollout.held().map(|held| held.cause);
    assert_eq!(stored, runner.explain("r1").held.map(|held| held.cause));
    stored
}

fn sampled() -> Gate {
    Gate { bake: Span::from_secs(HOUR), min_sample: 20, ..Gate::default() }
}

#[test]
fn slots_that_went_to_retired_devices_hold_a_stored_policy_until_one_reports() {
    let proven = Exposure::Proven(Proven { first: 2, factor: 3, soak: Span::from_secs(HOUR) });
    let mut runner = Runner::with(staged("r1", vec![stage("canary", proven, Some(sampled()))]));
    assert_eq!(cause(runner.sees(0..50, &[]).at(5 * HOUR)), None);
    assert_eq!(cause(runner.at(6 * HOUR)), Some(HeldCause::NoReports));
    let message = runner.release("r1").rollout.held().unwrap().message;
    assert!(message.contains("2 without an outcome") && message.contains("tidegate rollout outcomes r1"), "{message}");
    let first = *runner.offered(50, "r1").first().unwrap();
    assert_eq!(cause(runner.expect("r1", "Active canary RUNNING").reported(first..first + 1, "r1", Succeeded)), None);
}

#[test]
fn a_stage_with_too_few_devices_is_held_as_soon_as_its_bake_is_over() {
    let mut runner = Runner::with(canary("r1", sampled()));
    assert_eq!(cause(runner.at(HOUR)), Some(HeldCause::NoDevices));
    assert_eq!(cause(runner.reported(0..3, "r1", Succeeded)), None);
    assert_eq!(cause(runner.at(2 * HOUR)), Some(HeldCause::TooFewSuccesses));
}

#[test]
fn time_in_a_pause_does_not_hold_a_rollout() {
    let mut runner = Runner::with(canary("r1", sampled()));
    runner.sees(0..50, &[]).reported(0..1, "r1", Succeeded).reported(1..30, "r1", Rebooting).act("r1", Verb::Pause).at(99 * HOUR);
    assert_eq!(cause(runner.act("r1", Verb::Resume { acknowledge: false })), None);
    assert_eq!(cause(runner.at(105 * HOUR)), Some(HeldCause::NoReports));
}

#[test]
fn a_fleet_that_never_checks_holds_the_built_in_policy() {
    assert_eq!(cause(with_fleet(built_in(), 5).at(6 * HOUR)), Some(HeldCause::NoOffers));
}

#[test]
fn download_errors_hold_a_rollout_at_once_and_never_fail_it() {
    let mut runner = with_fleet(built_in(), 100);
    let canaries = take(&mut runner, 0..100, &[]);
    for device in canaries.iter().cycle().take(30) {
        runner.reports(*device, "r1", Failed, "download-failed");
    }
    assert_eq!(cause(&runner), Some(HeldCause::DownloadErrors));
    assert_eq!(cause(runner.at(24 * HOUR).expect("r1", "Active canary RUNNING")), Some(HeldCause::DownloadErrors));
    canaries.iter().for_each(|device| _ = runner.reports(*device, "r1", Succeeded, ""));
    assert_eq!(cause(&runner), None);
}
