//! Gates with a sequential test. `tidegate-simulator` measures their error rates; these tests state each rule.

use std::collections::BTreeSet;
use std::ops::Range;

use tidegate_controller::count_outcomes;
use tidegate_fleet::Event;
use tidegate_fleet::EventKind::{self, Crashed, Deferred, Downloading, Failed, Rebooting, RolledBackLocally, Succeeded};
use tidegate_model::presence::Tracking;
use tidegate_model::{Basis, Exposure, Gate, Policy, Proven, SequentialTest, Span, Verb};

use crate::support::{ADVANCE, HOUR, Runner, START, domains, event, percent, release_id, share, stage, staged};

const BAKE: Span = Span::from_secs(HOUR);
const PAUSED: &str = "Paused canary - GATE_FAILED";

pub fn gate() -> Gate {
    let sequential_test = Some(SequentialTest { tolerate: share(1), stop: share(10) });
    Gate { bake: BAKE, deadline: Some(BAKE), sequential_test, ..Gate::default() }
}

pub fn policy(canary: Exposure, gate: &Gate) -> Policy {
    let stages = vec![stage("canary", canary, Some(gate.clone())), stage("all", Exposure::All, Some(gate.clone()))];
    Policy { auto_complete: !gate.manual, ..staged("r1", stages) }
}

pub fn built_in() -> Policy {
    let mut policy = policy(Exposure::Proven(Proven { first: 10, factor: 3, soak: BAKE }), &gate());
    policy.stages[1].exposure = policy.stages[0].exposure.clone();
    policy
}

pub fn with_fleet(policy: Policy, known: usize) -> Runner {
    let mut runner = Runner::with(policy);
    runner.sees(0..known, &[]);
    runner
}

fn wait(runner: &mut Runner, secs: u64) {
    runner.at(runner.now.since(START).as_millis() / 1_000 + secs);
}

/// The `active` devices check. Those that are offered the release send `reports`, and are returned.
pub fn take(runner: &mut Runner, active: Range<usize>, reports: &[EventKind]) -> BTreeSet<usize> {
    let offered = runner.offered(active.end, "r1").split_off(&active.start);
    for device in &offered {
        runner.offer(*device);
        reports.iter().for_each(|kind| _ = runner.notes(*device, "r1", *kind, ""));
    }
    runner.settle();
    offered
}

/// The `active` devices check three times per bake for `bakes`, and each sends its `reports` once. Returns those with an offer.
pub fn play(
    runner: &mut Runner,
    active: Range<usize>,
    bakes: u64,
    reports: impl Fn(usize) -> &'static [EventKind],
) -> BTreeSet<usize> {
    let mut reached = BTreeSet::new();
    for _ in 0..3 * bakes {
        if Tracking::of(runner.state.catalog(), runner.release("r1")).is_some() {
            active.clone().for_each(|device| runner.refresh(device));
        }
        for device in runner.offered(active.end, "r1").split_off(&active.start) {
            if reached.insert(device) {
                runner.offer(device);
                reports(device).iter().for_each(|kind| _ = runner.notes(device, "r1", *kind, ""));
            }
        }
        runner.settle();
        wait(runner, HOUR / 3);
    }
    reached
}

#[test]
fn a_good_release_completes_at_every_size_although_devices_are_absent() {
    for active in [1_usize, 5, 30, 100] {
        for policy in [built_in(), policy(percent(1, Basis::Hash), &gate()), policy(percent(1, Basis::Roster), &gate())] {
            let mut runner = with_fleet(policy, active + active.div_ceil(2));
            assert_eq!(play(&mut runner, 0..active, 14, |_| &[Failed, Succeeded]).len(), active);
            runner.expect("r1", "Completed all -");
        }
    }
}

#[test]
fn the_few_live_devices_of_a_stale_fleet_are_found() {
    for policy in [built_in(), policy(percent(1, Basis::Hash), &gate()), policy(percent(1, Basis::Roster), &gate())] {
        let mut runner = with_fleet(policy, 3_000);
        assert_eq!(play(&mut runner, 0..5, 16, |_| &[Succeeded]).len(), 5);
        runner.expect("r1", "Completed all -");
    }
    let mut runner = with_fleet(built_in(), 3_000);
    assert_eq!(play(&mut runner, 0..5, 8, |_| &[Failed]).len(), 1, "the live devices have a canary");
    runner.expect("r1", PAUSED);
}

#[test]
fn devices_that_check_rarely_are_not_taken_for_absent() {
    let mut runner = with_fleet(built_in(), 1_000);
    for hour in 1..16 {
        play(&mut runner, 0..1, 1, |_| &[Succeeded]);
        (5 * hour..5 * hour + 5).for_each(|device| runner.refresh(device));
    }
    runner.expect("r1", "Active canary RUNNING");
}

#[test]
fn a_release_that_breaks_every_device_reaches_only_the_first_ones() {
    let faults: [&[EventKind]; 5] =
        [&[Failed], &[Rebooting], &[Succeeded, Crashed], &[Succeeded, Crashed, Crashed], &[Succeeded, RolledBackLocally]];
    for (active, most) in [(1_usize, 1), (5, 1), (30, 7), (100, 10)] {
        for fault in faults {
            let mut runner = with_fleet(built_in(), active + active.div_ceil(2));
            let reached = play(&mut runner, 0..active, 8, |_| fault).len();
            assert_eq!((runner.shows("r1").as_str(), reached <= most), (PAUSED, true), "{fault:?} reached {reached} of {active}");
        }
    }
}

#[test]
fn devices_that_vanish_without_a_report_stop_the_growth() {
    let mut runner = with_fleet(built_in(), 600);
    let reached = play(&mut runner, 0..600, 24, |device| if device % 3 == 0 { &[] } else { &[Succeeded] });
    assert!(reached.len() <= 40, "{}", reached.len());
    assert!(runner.release("r1").rollout.held().is_some());
}

#[test]
fn a_rare_model_that_goes_silent_gets_ten_slots_and_is_stopped_alone() {
    let mut runner = Runner::with(built_in());
    runner.sees(0..30, &[("model", "rare")]).sees(30..1_500, &[("model", "common")]);
    let reached = play(&mut runner, 0..1_500, 16, |device| if device < 30 { &[Rebooting] } else { &[Succeeded] });
    assert!(reached.range(..30).count() <= 10 && reached.range(30..).count() == 1_470);
    assert_eq!(runner.expect("r1", "Completed all -").stopped_slices("r1"), ["model rare"]);
}

#[test]
fn successes_outside_the_stage_do_not_pass_it() {
    let mut runner = with_fleet(policy(percent(10, Basis::Hash), &gate()), 100);
    let canaries = take(&mut runner, 0..100, &[Rebooting]);
    (0..100).filter(|device| !canaries.contains(device)).for_each(|device| _ = runner.reports(device, "r1", Succeeded, ""));
    runner.at(6 * HOUR - 1).expect("r1", "Active canary RUNNING").at(6 * HOUR).expect("r1", PAUSED);
}

#[test]
fn successes_count_without_a_recorded_offer() {
    let mut runner = with_fleet(policy(Exposure::All, &gate()), 50);
    runner.reported(0..50, "r1", Succeeded).at(HOUR).expect("r1", "Active all BAKING");
}

#[test]
fn one_device_in_a_crash_loop_stops_nothing_but_one_crash_on_most_does() {
    let mut runner = with_fleet(policy(Exposure::All, &gate()), 100);
    take(&mut runner, 0..100, &[Succeeded]);
    (0..30).for_each(|_| _ = runner.reported(0..1, "r1", Crashed));
    runner.expect("r1", "Active canary BAKING");
    for device in 1..60 {
        let crash = event(&format!("crash{device}"), &format!("d{device}"), "r1", Crashed, runner.now);
        runner.ingest(&Event { release: None, ..crash });
    }
    runner.settle();
    runner.expect("r1", PAUSED);
}

#[test]
fn devices_that_are_switched_off_or_defer_are_no_failures() {
    for kind in [Downloading, Deferred] {
        let mut runner = with_fleet(policy(Exposure::All, &gate()), 200);
        take(&mut runner, 0..10, &[kind]);
        take(&mut runner, 10..200, &[Succeeded]);
        runner.at(2 * HOUR).expect("r1", "Completed all -");
    }
}

#[test]
fn first_attempts_that_nearly_all_fail_stop_the_release_before_any_retry() {
    let mut runner = with_fleet(policy(Exposure::All, &gate()), 1_000);
    runner.reported(0..20, "r1", Failed).expect("r1", "Active canary RUNNING");
    assert_eq!(runner.explain("r1").counts.failed, 0, "the offers to the healthy devices may not be recorded yet");
    take(&mut runner, 0..25, &[]);
    runner.expect("r1", PAUSED);
}

#[test]
fn failures_of_an_earlier_stage_stop_a_later_one() {
    let mut runner = with_fleet(policy(percent(5, Basis::Hash), &gate()), 1_000);
    let mut canaries = BTreeSet::new();
    while runner.release("r1").rollout.stage_index == 0 {
        canaries.extend(take(&mut runner, 0..1_000, &[Succeeded]));
        assert!(runner.now < crate::support::after(12 * HOUR));
        wait(&mut runner, HOUR);
    }
    take(&mut runner, 0..1_000, &[Succeeded]);
    canaries.iter().take(12).for_each(|device| _ = runner.reports(*device, "r1", RolledBackLocally, ""));
    runner.expect("r1", "Paused all - GATE_FAILED");
}

#[test]
fn after_an_acknowledgement_only_new_attempts_pass_the_stage() {
    let acknowledged = |policy| {
        let mut runner = with_fleet(policy, 200);
        let failed = take(&mut runner, 0..200, &[Succeeded, RolledBackLocally]);
        runner.expect("r1", PAUSED).at(60).act_because("r1", Verb::Resume { acknowledge: true }, "known").at(120);
        (runner, failed)
    };
    for policy in [built_in(), policy(percent(5, Basis::Hash), &gate())] {
        let (mut runner, failed) = acknowledged(policy.clone());
        let again = play(&mut runner, 0..200, 8, |_| &[Succeeded, RolledBackLocally]);
        assert!((1..=10).contains(&again.len()) && again.is_disjoint(&failed), "{again:?}");
        runner.expect("r1", PAUSED);
        let (mut runner, _) = acknowledged(policy);
        play(&mut runner, 0..200, 10, |_| &[Succeeded]);
        assert!(runner.shows("r1").starts_with("Completed"), "{}", runner.shows("r1"));
    }
}

#[test]
fn a_slot_is_reassigned_only_if_it_was_never_offered_and_a_count_stays_a_hard_cap() {
    let mut runner = with_fleet(built_in(), 12);
    let first = runner.offered(12, "r1");
    let (active, absent) = (*first.first().unwrap(), *first.last().unwrap());
    runner.at(HOUR / 2).offer(active);
    let second = runner.at(HOUR + 4).offered(12, "r1");
    assert!(second.len() == 2 && second.contains(&active) && !second.contains(&absent), "{first:?}, {second:?}");
    runner.offer(absent);
    runner.settle();
    assert!(runner.offered(12, "r1").contains(&absent), "its offer was recorded late, so it gets its slot back");

    let mut runner = with_fleet(policy(Exposure::Count(2), &gate()), 12);
    let first = runner.offered(12, "r1");
    assert_eq!(runner.at(99 * HOUR).offered(12, "r1"), first);
    assert!(runner.release("r1").rollout.held().is_some());
}

#[test]
fn a_manual_gate_never_passes_but_still_fails() {
    let mut runner = with_fleet(policy(percent(20, Basis::Hash), &Gate { manual: true, ..gate() }), 100);
    take(&mut runner, 0..100, &[Succeeded]);
    assert_eq!(runner.at(24 * HOUR).expect("r1", "Active canary RUNNING").explain("r1").held, None);
    take(runner.act("r1", ADVANCE), 0..100, &[RolledBackLocally]);
    runner.expect("r1", "Paused all - GATE_FAILED");
}

#[test]
fn each_domain_is_judged_by_its_own_devices() {
    let mut policy = policy(Exposure::All, &gate());
    policy.stages[0].domains = domains(&["a", "b"], 1);
    let mut runner = Runner::with(policy);
    runner.sees(0..3, &[("fd", "a")]).sees(3..6, &[("fd", "b")]).reported(0..3, "r1", Succeeded).at(HOUR);
    assert_eq!(runner.cells("r1"), "a:Passed b:Open");
    runner
        .reported(3..5, "r1", Succeeded)
        .reported(5..6, "r1", Rebooting)
        .at(7 * HOUR)
        .expect("r1", "Paused canary - MORE_SILENT");
}

#[test]
fn a_small_fleet_does_not_pass_while_a_sixth_of_it_has_vanished() {
    let mut runner = with_fleet(policy(Exposure::All, &gate()), 30);
    take(&mut runner, 0..5, &[]);
    take(&mut runner, 5..30, &[Succeeded]);
    let progress = runner.at(24 * HOUR).expect("r1", "Active canary BAKING").explain("r1");
    assert_eq!((progress.held.is_some(), progress.stages[0].excluded_percent), (true, None));
}

#[test]
fn status_and_outcomes_count_silent_and_crashing_devices_as_the_gate_does() {
    let mut runner = with_fleet(policy(Exposure::All, &gate()), 7);
    runner.reported(0..3, "r1", Rebooting).reported(3..7, "r1", Succeeded).at(HOUR / 2).reported(3..5, "r1", Crashed).reported(
        3..5,
        "r1",
        Crashed,
    );
    let stage = runner.at(6 * HOUR).expect("r1", PAUSED).explain("r1").stages[0].outcomes;
    assert_eq!((stage.succeeded, stage.failed, stage.running), (2, 5, 0));
    let outcomes = count_outcomes(runner.state.catalog(), &runner.fleet_state, &release_id("r1"), None, runner.now).unwrap();
    let counts = &outcomes.counts[0];
    assert_eq!((counts.succeeded, counts.failed, counts.silent), (2, 2, 3));
}

#[test]
fn outcomes_count_single_crashes_as_failures_once_they_have_failed_the_gate() {
    let mut runner = with_fleet(policy(Exposure::All, &gate()), 10);
    let failed = |runner: &Runner| {
        let outcomes = count_outcomes(runner.state.catalog(), &runner.fleet_state, &release_id("r1"), None, runner.now).unwrap();
        outcomes.counts.iter().map(|counts| counts.failed).sum::<u64>()
    };
    runner.reported(0..10, "r1", Succeeded).reported(0..1, "r1", Crashed);
    assert_eq!(failed(&runner), 0);
    runner.reported(1..10, "r1", Crashed).expect("r1", PAUSED);
    assert_eq!([failed(&runner), runner.explain("r1").counts.failed], [10, 10]);
}

#[test]
fn a_failure_counts_soon_although_its_offer_was_never_logged() {
    let mut runner = with_fleet(policy(Exposure::All, &gate()), 100);
    runner.reported(0..10, "r1", Failed).expect("r1", "Active canary RUNNING");
    runner.at(5).expect("r1", PAUSED);
}

/// As `--max-failure-percent 10` sets it. Its test accepts a fifth of failures.
fn at_most_a_tenth(gate: &Gate) -> Gate {
    let sequential_test = Some(SequentialTest { tolerate: share(10), stop: share(55) });
    Gate { sequential_test, max_failure_share: Some(share(10)), ..gate.clone() }
}

#[test]
fn a_roster_does_not_grow_while_first_failures_could_exceed_a_fixed_limit() {
    let gate = at_most_a_tenth(&Gate { deadline: Some(BAKE.times(3)), ..gate() });
    let mut runner = with_fleet(policy(built_in().stages[0].exposure.clone(), &gate), 600);
    let first = Vec::from_iter(take(&mut runner, 0..600, &[]));
    for (number, device) in first.iter().enumerate() {
        runner.notes(*device, "r1", if number < 2 { Failed } else { Succeeded }, "");
    }
    assert_eq!(runner.at(5 * HOUR / 2).offered(600, "r1").len(), 10);
    runner.at(4 * HOUR).expect("r1", PAUSED);
}

#[test]
fn a_release_that_crashes_on_every_device_just_after_the_soak_is_stopped() {
    for (devices, minutes, fails) in [(5, 70, true), (100, 70, true), (100, 130, false)] {
        let gate = Gate { approvals: 1, ..gate() };
        let mut runner = with_fleet(policy(Exposure::All, &gate), devices);
        take(&mut runner, 0..devices, &[Succeeded]);
        runner.at(60 * minutes).reported(0..devices, "r1", Crashed);
        assert_eq!(runner.release("r1").rollout.gate_failed, fails, "{devices} devices, {minutes} minutes");
        assert_eq!(runner.explain("r1").stages[0].excluded_percent, None);
    }
}

#[test]
fn five_devices_that_each_crash_just_after_the_soak_fail_the_canary() {
    let policy = built_in();
    let (mut runner, mut updated_at) = (with_fleet(policy, 5), [None; 5]);
    // Twelve steps are one bake.
    for step in 0..48 {
        for device in runner.offered(5, "r1") {
            if updated_at[device].is_none() {
                updated_at[device] = Some(step);
                runner.offer(device);
                runner.notes(device, "r1", Succeeded, "");
            }
        }
        (0..5)
            .filter(|device| updated_at[*device] == Some(step - 15))
            .for_each(|device| _ = runner.reports(device, "r1", Crashed, ""));
        wait(&mut runner, HOUR / 12);
    }
    runner.expect("r1", PAUSED);
}

#[test]
fn crashes_on_most_of_a_small_fleet_stop_a_release_while_others_still_soak() {
    let mut runner = with_fleet(policy(Exposure::All, &gate()), 5);
    take(&mut runner, 0..5, &[Succeeded]);
    let bound = |runner: &Runner| runner.explain("r1").stages[0].excluded_percent;
    runner.at(60).reported(0..2, "r1", Crashed).expect("r1", "Active canary BAKING");
    assert_eq!(bound(&runner), None);
    runner.reported(2..3, "r1", Crashed).expect("r1", PAUSED);
}

#[test]
fn a_stage_does_not_pass_while_first_failures_could_still_fail_it() {
    let tested = Gate { deadline: Some(BAKE.times(3)), ..gate() };
    let gates = [
        tested.clone(),
        at_most_a_tenth(&tested),
        Gate { max_failure_share: None, max_failures: Some(40), ..at_most_a_tenth(&tested) },
    ];
    for (gate, retry) in gates.iter().flat_map(|gate| [(gate, Some(Succeeded)), (gate, None)]) {
        let mut runner = with_fleet(policy(Exposure::All, gate), 200);
        take(&mut runner, 0..160, &[Succeeded]);
        take(&mut runner, 160..200, &[Failed]);
        assert_eq!(runner.at(5 * HOUR / 2).release("r1").rollout.stage_index, 0);
        retry.into_iter().for_each(|kind| _ = runner.reported(160..200, "r1", kind));
        let rollout = &runner.at(5 * HOUR).release("r1").rollout;
        assert_eq!((rollout.stage_index, rollout.gate_failed), (u32::from(retry.is_some()), retry.is_none()));
    }
}

#[test]
fn a_gate_that_fails_on_strikes_shows_them_as_failures() {
    let mut runner = with_fleet(policy(Exposure::All, &gate()), 10);
    take(&mut runner, 0..10, &[Failed]);
    let progress = runner.expect("r1", PAUSED).explain("r1");
    assert_eq!([progress.counts.failed, progress.stages[0].outcomes.failed, progress.counts.running], [10, 10, 0]);
    assert!(progress.waits[0].contains("too many devices fail their first attempt or crash"), "{:?}", progress.waits);
}
