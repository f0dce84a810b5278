//! A rollout that cannot progress says why.

use tidegate_fleet::EventKind::{Failed, Rebooting, Succeeded};
use tidegate_model::{Exposure, Gate, HeldCause, HoldKind, HoldScope, HoldSpec, Proven, Span, Spec, Verb, Window};

use crate::sequential::{built_in, take, with_fleet};
use crate::support::{HOUR, PUBLISH, Runner, canary, hold, stage, staged};
use crate::waitlist::of_devices;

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

/// Three devices, of which the first `windowed` have a daily window that opens at `hour` for 90 minutes.
fn with_short_window(windowed: usize, hour: u64) -> Runner {
    let window = Some(Window { cron: format!("0 {hour} * * *"), duration: Span::from_secs(90 * 60), timezone: None });
    let hold = HoldSpec { window, ..hold("night", HoldKind::Window, HoldScope::Selector(of_devices(0..windowed))) };
    let mut runner = Runner::new();
    runner.sees(0..3, &[]).apply(vec![Spec::Hold(hold), Spec::Policy(built_in())]).act("r1", PUBLISH);
    runner
}

#[test]
fn absent_devices_yield_their_slots_when_a_window_opens() {
    // At 13:00 and 20:00, the last lease is younger than a bake.
    for (hour, wait) in [(12, 60), (13, HOUR + 60), (20, HOUR + 60), (21, 60)] {
        assert_eq!(with_short_window(1, hour).at(hour * HOUR + wait).offered(1, "r1").len(), 1, "at {hour}:00");
    }
}

#[test]
fn the_estimated_finish_includes_the_wait_for_a_closed_window() {
    let finish = |hour: u64| {
        let window = Some(Window { cron: format!("0 {hour} * * *"), duration: Span::from_secs(HOUR), timezone: None });
        let night = HoldSpec { window, ..hold("night", HoldKind::Window, HoldScope::Product) };
        let policy = crate::sequential::built_in();
        let mut runner = Runner::new();
        runner.sees(0..600, &[]).apply(vec![Spec::Hold(night), Spec::Policy(policy)]).act("r1", PUBLISH).at(60);
        runner.with_status("r1", |status| status.estimated_finish.unwrap_or_else(|| panic!("{status}")))
    };
    assert_eq!(finish(20).since(finish(12)), Span::from_secs(8 * HOUR));
}

#[test]
fn a_short_window_postpones_the_hold_of_a_fleet_that_never_checks_only_once() {
    let mut runner = with_short_window(3, 12);
    let held_at = |hour| runner.at(hour * HOUR).release("r1").rollout.held().map(|held| held.cause);
    assert_eq!([13, 35, 37].map(held_at), [None, None, Some(HeldCause::NoOffers)]);
}
