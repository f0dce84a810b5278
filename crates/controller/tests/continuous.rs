//! Continuous gates: after completion, and behind a newer release.

use std::collections::BTreeSet;

use tidegate_controller::status::{Cause, Statuses};
use tidegate_fleet::EventKind::{self, Crashed, Rebooting, RolledBackLocally, Succeeded};
use tidegate_fleet::Sighting;
use tidegate_machine::Code;
use tidegate_machine::limits::OVERTAKEN_MAX;
use tidegate_machine::rollback::{self, Target};
use tidegate_model::{Command, Gate, HeldCause, Policy, ReleaseSpec, Rollback, RolloutState, Spec, Verb};

use crate::sequential::{built_in, play, with_fleet};
use crate::support::{HOUR, PUBLISH, Runner, START, SUPERSEDE, bundle, key, of_env, os, release, release_id};

pub fn continuous(release: &str, edit: impl FnMut(&mut Gate)) -> Policy {
    let mut policy = Policy { release: release_id(release), ..built_in() };
    policy.stages.iter_mut().flat_map(|stage| &mut stage.gate).for_each(edit);
    policy
}

fn without_last_gate() -> Policy {
    let mut policy = built_in();
    policy.stages[1] = tidegate_model::Stage::everybody();
    policy
}

fn wait(runner: &mut Runner, secs: u64) -> &mut Runner {
    runner.at(runner.now.since(START).as_millis() / 1_000 + secs)
}

fn completed(policy: Policy, devices: usize) -> Runner {
    let mut runner = with_fleet(policy, devices);
    play(&mut runner, 0..devices, 12, |_| &[Succeeded]);
    runner.expect("r1", "Completed all -");
    runner
}

/// Publishes a release with continuous gates.
fn deploy(runner: &mut Runner, number: u8, verb: Verb) -> Result<(), Code> {
    let id = format!("r{number}");
    let objects = [Spec::Bundle(bundle(&format!("b{number}"))), Spec::Release(Box::new(release(number)))];
    runner.apply(objects.into_iter().chain([Spec::Policy(continuous(&id, |_| {}))]).collect()).try_act(&id, verb, None)
}

/// The devices that are offered the release send one report each, and an hour passes.
fn install(runner: &mut Runner, id: &str, done: &mut BTreeSet<usize>, kind: EventKind) {
    for device in runner.offered(100, id).into_iter().filter(|device| done.insert(*device)) {
        runner.notes(device, id, kind, "");
    }
    runner.settle();
    wait(runner, HOUR + 1);
}

#[test]
fn late_failures_pause_a_completed_release() {
    let mut runner = completed(continuous("r1", |_| {}), 60);
    runner.reported(0..1, "r1", RolledBackLocally).expect("r1", "Completed all -");
    assert_eq!(runner.decision("new", &[]), "OFFER_LATEST r1");
    runner.reported(1..10, "r1", RolledBackLocally).expect("r1", "Paused all - LATE_TROUBLE");
    assert_eq!(runner.decision("new", &[]), "PAUSED");
    wait(&mut runner, 60).act_because("r1", Verb::Resume { acknowledge: true }, "understood");
    assert_eq!(runner.release("r1").rollout.state, RolloutState::Completed);
}

#[test]
fn one_failure_in_a_tiny_fleet_stops_nothing_after_completion() {
    completed(continuous("r1", |_| {}), 5).reported(0..1, "r1", RolledBackLocally).expect("r1", "Completed all -");
}

#[test]
fn a_tiny_fleet_stops_a_completed_release_once_most_of_it_has_failed() {
    let mut runner = completed(continuous("r1", |_| {}), 5);
    runner.reported(0..2, "r1", RolledBackLocally).expect("r1", "Completed all -");
    runner.reported(2..3, "r1", RolledBackLocally).expect("r1", "Paused all - LATE_TROUBLE");
    wait(&mut runner, 60)
        .act_because("r1", Verb::Resume { acknowledge: true }, "understood")
        .expect("r1", "Completed all - understood");
    let stages = runner.explain("r1").stages;
    assert_eq!(stages.iter().map(|stage| stage.outcomes.rolled_back).sum::<u64>(), 3, "they remain rolled back");
}

#[test]
fn devices_that_crashed_once_before_a_late_rollback_are_not_called_healthy() {
    let mut runner = completed(continuous("r1", |gate| (gate.auto_rollback, gate.trust_anonymous_reports) = (true, true)), 20);
    wait(&mut runner, HOUR).reported(0..20, "r1", Crashed).reported(0..8, "r1", Crashed);
    assert_eq!(runner.release("r1").rollout.state, RolloutState::RolledBack);
    assert!(
        runner.explain("r1").waits.contains(&"admitted devices: 8 failed, 12 crashed".to_owned()),
        "{:?}",
        runner.explain("r1")
    );
}

#[test]
fn late_failures_roll_back_automatically_but_silence_only_pauses() {
    let automatic = continuous("r1", |gate| (gate.auto_rollback, gate.trust_anonymous_reports) = (true, true));
    let mut runner = completed(automatic.clone(), 60);
    runner.reported(0..10, "r1", RolledBackLocally);
    assert_eq!(runner.release("r1").rollout.revert_to, Some(release_id("r0")));

    let mut runner = completed(automatic, 60);
    runner.sees(60..80, &[]).reported(60..80, "r1", Rebooting);
    wait(&mut runner, 7 * HOUR).expect("r1", "Paused all - MORE_SILENT");
}

#[test]
fn after_a_rollback_the_gate_of_the_target_counts_only_the_devices_that_never_left_it() {
    let mut runner = completed(continuous("r1", |_| {}), 40);
    runner.act("r2", PUBLISH).reported(0..20, "r2", Succeeded);
    let rollback = Rollback { release: release_id("r2"), to: release_id("r1"), others: vec![], acknowledge: false, reason: None };
    runner.propose("anonymous", Command::Rollback(rollback)).unwrap();
    wait(&mut runner, 60).reported(0..20, "r1", RolledBackLocally).expect("r1", "Completed all -");
    runner.reported(20..30, "r1", RolledBackLocally).expect("r1", "Paused all - LATE_TROUBLE");
}

#[test]
fn an_overtaken_rollout_keeps_its_pace_and_its_gate() {
    for (kind, state) in [(Succeeded, RolloutState::Completed), (RolledBackLocally, RolloutState::Paused)] {
        let (mut runner, mut done) = (with_fleet(continuous("r1", |_| {}), 100), BTreeSet::new());
        deploy(&mut runner, 2, PUBLISH).unwrap();
        assert!((1..=10).contains(&runner.offered(100, "r1").len()) && runner.offered(100, "r2").len() == 2);
        for _ in 0..16 {
            let allowed = 10 + 3 * done.len();
            install(&mut runner, "r1", &mut done, kind);
            assert!(done.len() <= allowed);
        }
        assert_eq!((runner.release("r1").rollout.state, runner.release("r2").rollout.state), (state, RolloutState::Active));
        assert_eq!(done.len() > 80, kind == Succeeded);
    }
}

#[test]
fn a_device_that_goes_on_to_a_newer_release_within_its_soak_proves_nothing() {
    for (stays, slots) in [(HOUR / 2, 10), (HOUR + 60, 40)] {
        let mut runner = with_fleet(continuous("r1", |_| {}), 300);
        let canaries = runner.offered(300, "r1");
        canaries.iter().for_each(|device| _ = runner.notes(*device, "r1", Succeeded, ""));
        deploy(&mut runner, 2, PUBLISH).unwrap();
        wait(&mut runner, stays);
        canaries.iter().for_each(|device| _ = runner.notes(*device, "r2", Succeeded, ""));
        runner.settle();
        wait(&mut runner, 3 * HOUR / 4);
        let rollout = &runner.release("r1").rollout;
        let others = rollout.admitted.len() - canaries.len();
        assert_eq!(others + if stays > HOUR { canaries.len() } else { 0 }, slots, "after {stays} s");
    }
}

#[test]
fn an_overtaken_release_that_no_device_has_soaked_is_no_rollback_target() {
    let mut runner = with_fleet(continuous("r1", |_| {}), 5);
    deploy(&mut runner, 2, PUBLISH).unwrap();
    runner.reported(0..5, "r1", Succeeded).reported(0..5, "r2", Succeeded);
    wait(&mut runner, 60).act("r2", Verb::Pause);
    (0..12).for_each(|_| _ = wait(&mut runner, HOUR));
    let overtaken = &runner.release("r1").rollout;
    assert_eq!((overtaken.state, overtaken.stage_index, overtaken.held()), (RolloutState::Active, 0, None));
    let plan = rollback::plan(runner.state.catalog(), runner.release("r2"), Target::Default, false).unwrap();
    assert_eq!(plan.target, release_id("r0"));
}

#[test]
fn an_overtaken_rollout_with_an_empty_stage_is_held_if_other_targets_wait_behind_it() {
    for (env, cause) in [("test", None), ("prod", Some(HeldCause::NoDevices))] {
        let mut policy = continuous("r1", |_| {});
        (policy.stages[0].selector, policy.stages[1].selector) = (of_env("test"), of_env(env));
        let mut runner = Runner::with(policy);
        deploy(runner.sees(0..5, &[("env", "prod")]), 2, PUBLISH).unwrap();
        assert_eq!(wait(&mut runner, 2 * HOUR).release("r1").rollout.held().map(|held| held.cause), cause);
    }
}

#[test]
fn it_is_superseded_when_the_newer_release_completes_or_an_operator_says_so() {
    let (mut runner, mut done) = (with_fleet(continuous("r1", |_| {}), 100), BTreeSet::new());
    deploy(&mut runner, 2, PUBLISH).unwrap();
    let mut other = runner.clone();
    (0..16).for_each(|_| install(&mut runner, "r2", &mut done, Succeeded));
    runner.expect("r2", "Completed all -").expect("r1", "RolledBack canary - SUPERSEDED");

    deploy(&mut other, 3, SUPERSEDE).unwrap();
    other.expect("r1", "RolledBack canary - SUPERSEDED").expect("r2", "RolledBack canary - SUPERSEDED");
}

#[test]
fn only_a_healthy_rollout_with_continuous_gates_is_overtaken() {
    let mut paused = with_fleet(continuous("r1", |_| {}), 100);
    paused.act("r1", Verb::Pause);
    let by_domain = tidegate_model::Stage {
        domains: crate::support::domains(&["a", "b"], 1),
        exposure: tidegate_model::Exposure::All,
        ..built_in().stages.remove(0)
    };
    for mut runner in
        [paused, with_fleet(without_last_gate(), 100), with_fleet(Policy { stages: vec![by_domain], ..built_in() }, 100)]
    {
        assert_eq!(deploy(&mut runner, 2, PUBLISH), Err(Code::LatestConstrained));
    }
}

#[test]
fn beyond_the_limit_a_release_supersedes_the_latest_and_the_oldest_go_on() {
    let (mut runner, last) = (with_fleet(continuous("r1", |_| {}), 20), u8::try_from(OVERTAKEN_MAX).unwrap() + 2);
    (2..=last).for_each(|number| deploy(&mut runner, number, PUBLISH).unwrap());
    let is_withdrawn = |number: &u8| runner.release(&format!("r{number}")).rollout.state == RolloutState::RolledBack;
    assert_eq!(Vec::from_iter((1..=last).filter(is_withdrawn)), [last - 1]);
}

#[test]
fn a_rollback_neither_leads_to_an_overtaken_release_nor_withdraws_it() {
    let mut runner = with_fleet(continuous("r1", |_| {}), 100);
    deploy(&mut runner, 2, PUBLISH).unwrap();
    let chosen = rollback::plan(runner.state.catalog(), runner.release("r2"), Target::Chosen(&release_id("r1")), false);
    assert_eq!(chosen, Err(rollback::Refusal::RollingOut(release_id("r1"))));
    let plan = rollback::plan(runner.state.catalog(), runner.release("r2"), Target::Default, false).unwrap();
    assert_eq!(
        (plan.target, plan.releases, plan.passed_over),
        (release_id("r0"), vec![release_id("r2")], vec![release_id("r1")])
    );
}

#[test]
fn an_inserted_release_is_open_to_all_although_its_policy_was_continuous() {
    let mut runner = Runner::new();
    let inserted = ReleaseSpec { previous: [release_id("r0")].into(), ..release(1) };
    runner.act("r2", PUBLISH).act("r2", Verb::Pause);
    runner.apply(vec![Spec::Release(Box::new(inserted)), Spec::Policy(continuous("r1", |_| {}))]);
    runner.act("r1", Verb::Publish { supersede: false, insert_unphased: true });
    assert_eq!(runner.offered(100, "r1").len(), 100);
}

#[test]
fn the_gate_stays_on_when_an_operator_completes_the_rollout() {
    let mut runner = with_fleet(continuous("r1", |_| {}), 100);
    runner.act_because("r1", Verb::Complete, "urgent").reported(50..60, "r1", RolledBackLocally);
    runner.expect("r1", "Paused canary - LATE_TROUBLE");
}

#[test]
fn after_completion_only_a_check_that_follows_an_offer_implies_a_success() {
    let mut runner = completed(continuous("r1", |_| {}), 5);
    runner.offers(5..6, &[], Some("r1")).sees(6..7, &[]);
    let implies = |device: &str| {
        let mut check =
            Sighting { runs: Some(release_id("r1")), ..runner.fleet_state.last_sighting(&os(), &key(device)).unwrap() };
        runner.fleet_state.reconcile(runner.state.catalog(), &mut check, Some(runner.now), runner.now).map(|event| event.kind)
    };
    assert_eq!(["d5", "d6"].map(implies), [Some(Succeeded), None]);
}

#[test]
fn the_crashes_that_paused_a_completed_release_stay_in_its_status() {
    let mut runner = completed(continuous("r1", |_| {}), 5);
    runner.reported(0..5, "r1", Crashed).reported(0..5, "r1", Crashed).expect("r1", "Paused all - LATE_TROUBLE");
    assert!(wait(&mut runner, 5 * HOUR).explain("r1").waits.contains(&"admitted devices: 5 failed".to_owned()));
}

#[test]
fn devices_that_fall_back_from_a_later_release_and_then_crash_do_not_stop_this_one() {
    let mut runner = completed(continuous("r1", |_| {}), 40);
    runner.act("r2", PUBLISH).offers(0..10, &[], Some("r2")).reported(0..10, "r2", RolledBackLocally);
    runner.reported(0..10, "r1", Crashed).reported(0..10, "r1", Crashed).expect("r1", "Completed all -");
}

#[test]
fn devices_that_crash_after_going_back_halt_the_rollback_whatever_gate_the_target_has() {
    for is_continuous in [true, false] {
        let mut runner = completed(if is_continuous { built_in() } else { without_last_gate() }, 40);
        runner.act("r2", PUBLISH).reported(0..40, "r2", Succeeded);
        let (release, to) = (release_id("r2"), release_id("r1"));
        let rollback = Rollback { release, to, others: vec![], acknowledge: false, reason: None };
        runner.propose("anonymous", Command::Rollback(rollback)).unwrap();
        wait(&mut runner, 60).reported(0..40, "r1", Succeeded).reported(0..40, "r1", Crashed).reported(0..40, "r1", Crashed);
        let statuses = Statuses::new(&runner.state, runner.now).with_fleet_state(&runner.fleet_state);
        let status = statuses.of(runner.release("r2"), None);
        assert!(status.has(Cause::RollbackFailed) && status.has(Cause::RollbackIncomplete), "{is_continuous}: {status}");
        runner.expect("r1", "Completed all -");
    }
}

#[test]
fn a_rollback_whose_target_has_failed_late_points_further_back() {
    let mut runner = completed(continuous("r1", |_| {}), 40);
    runner.act("r2", PUBLISH).reported(0..10, "r1", RolledBackLocally);
    let plan = rollback::plan(runner.state.catalog(), runner.release("r2"), Target::Chosen(&release_id("r1")), false);
    assert_eq!(plan, Err(rollback::Refusal::Failing(release_id("r1"))));
}

#[test]
fn late_failures_of_a_release_whose_last_stage_has_no_gate_only_alert() {
    let mut runner = completed(without_last_gate(), 40);
    let command = |runner: &Runner| {
        let statuses = Statuses::new(&runner.state, runner.now).with_fleet_state(&runner.fleet_state);
        let status = statuses.of(runner.release("r1"), None);
        assert!(status.is_offered());
        status.has(Cause::Failing).then(|| status.command().unwrap())
    };
    assert_eq!(command(runner.reported(0..1, "r1", RolledBackLocally)), None);
    runner.reported(1..10, "r1", RolledBackLocally).expect("r1", "Completed all -");
    assert_eq!(command(&runner).as_deref(), Some("tidegate rollback os --version r1"));
    assert_eq!(command(runner.act("r2", PUBLISH).act_because("r2", Verb::Complete, "test")), None);
}

/// The size of each roster, from `r1` on.
fn rosters<const N: usize>(runner: &Runner) -> [usize; N] {
    std::array::from_fn(|index| runner.release(&format!("r{}", index + 1)).rollout.admitted.len())
}

fn stacked(releases: u8) -> Runner {
    let mut runner = with_fleet(continuous("r1", |_| {}), 100);
    (2..=releases).for_each(|number| deploy(&mut runner, number, PUBLISH).unwrap());
    runner
}

#[test]
fn stacked_releases_that_all_brick_devices_take_two_more_each() {
    let (mut runner, mut bricked) = (stacked(4), BTreeSet::new());
    assert_eq!(rosters(&runner), [10, 2, 2, 2]);
    let progress = runner
        .cluster
        .controller
        .explain(&runner.cluster.state, &runner.cluster.fleet_state, &release_id("r4"), runner.cluster.now)
        .unwrap();
    assert!(progress.waits.iter().any(|line| line.contains("until it or r3 has a proven device")), "{progress:?}");
    for id in ["r1", "r2", "r3", "r4"].repeat(4) {
        install(&mut runner, id, &mut bricked, Rebooting);
    }
    assert!((10..=16).contains(&bricked.len()), "{bricked:?}");
    assert!(runner.release("r4").rollout.held().is_some());
}

#[test]
fn a_stacked_release_gets_all_its_canaries_once_the_one_behind_it_is_proven() {
    let mut runner = stacked(3);
    install(&mut runner, "r1", &mut BTreeSet::new(), Succeeded);
    assert_eq!(rosters::<3>(wait(&mut runner, 60))[1..], [10, 2]);
}

#[test]
fn a_release_that_was_published_before_a_rollback_must_prove_itself_on_two_devices() {
    let mut runner = stacked(2);
    crate::rollback::roll_back(wait(&mut runner, 60), "r1", None, false).unwrap();
    assert_eq!(rosters(&runner), [0, 2]);
    install(&mut runner, "r2", &mut BTreeSet::new(), Succeeded);
    assert_eq!(rosters(wait(&mut runner, 60)), [0, 16]);

    let mut runner = stacked(1);
    crate::rollback::roll_back(&mut runner, "r1", None, false).unwrap();
    deploy(wait(&mut runner, 60), 2, PUBLISH).unwrap();
    assert_eq!(rosters(&runner), [0, 10], "one that is published afterwards is probably the fix");
}

#[test]
fn a_stacked_release_is_held_as_soon_as_both_its_canaries_are_lost() {
    let mut runner = stacked(2);
    install(&mut runner, "r2", &mut BTreeSet::new(), Rebooting);
    assert!(wait(&mut runner, 600).release("r2").rollout.held().is_some(), "{:?}", runner.explain("r2"));
}

#[test]
fn a_release_over_a_failed_one_reaches_its_own_verdict() {
    for (kind, state, devices) in
        [(Succeeded, RolloutState::Completed, 100..=100), (RolledBackLocally, RolloutState::Paused, 3..=4)]
    {
        let (mut runner, mut done) = (stacked(2), BTreeSet::new());
        install(&mut runner, "r1", &mut BTreeSet::new(), RolledBackLocally);
        runner.expect("r1", "Paused canary - GATE_FAILED");
        (0..16).for_each(|_| install(&mut runner, "r2", &mut done, kind));
        assert_eq!(runner.release("r2").rollout.state, state);
        assert!(devices.contains(&done.len()), "{done:?}");
    }
}

#[test]
fn stacked_releases_share_the_canaries_of_a_slice_that_neither_has_proven() {
    let mut runner = Runner::new();
    runner.sees(0..50, &[("model", "akita")]).sees(50..100, &[("model", "boxer")]);
    let mut boxers_on = |number, id| {
        deploy(&mut runner, number, PUBLISH).unwrap();
        runner.offered(50, id).into_iter().for_each(|akita| _ = runner.notes(akita, id, Succeeded, ""));
        runner.settle();
        let offered = wait(&mut runner, HOUR + 60).offered(100, id);
        assert!(offered.len() > 10, "{offered:?}");
        offered.range(50..).count()
    };
    assert!(boxers_on(1, "r1") > 2);
    assert_eq!(boxers_on(2, "r2"), 2);
    runner.offered(100, "r2").range(50..).for_each(|boxer| _ = runner.reports(*boxer, "r2", Rebooting, ""));
    wait(&mut runner, HOUR + 60).sees(50..100, &[("model", "boxer")]);
    let progress = runner
        .cluster
        .controller
        .explain(&runner.cluster.state, &runner.cluster.fleet_state, &release_id("r2"), runner.cluster.now)
        .unwrap();
    assert!(progress.waits.iter().any(|line| line.starts_with("model boxer: only 2 devices")), "{progress:?}");
}

#[test]
fn status_suggests_no_rollback_that_would_be_refused() {
    let mut runner = stacked(1);
    install(&mut runner, "r1", &mut BTreeSet::new(), RolledBackLocally);
    let advice = |runner: &Runner| {
        let statuses = Statuses::new(&runner.state, runner.now);
        let status = statuses.of(runner.release("r1"), None);
        (status.command().unwrap(), status.to_string().contains("no earlier release is healthy"))
    };
    assert_eq!(advice(&runner), ("tidegate rollback os --version r1".to_owned(), false));
    assert_eq!(advice(runner.act("r0", Verb::Pause)), ("tidegate rollout withdraw r1".to_owned(), true));
}

#[test]
fn devices_that_go_on_to_a_newer_release_stay_in_their_slices() {
    let mut runner = Runner::new();
    let region = |device: usize| [("region", ["north", "south"][device / 150])];
    runner.sees(0..150, &region(0)).sees(150..300, &region(150));
    runner.apply(vec![Spec::Policy(continuous("r1", |_| ()))]).act("r1", PUBLISH);
    let mut done = BTreeSet::new();
    for _ in 0..3 {
        for device in runner.offered(300, "r1").into_iter().filter(|device| done.insert(*device)) {
            runner.offer(device);
            runner.notes(device, "r1", Succeeded, "");
        }
        runner.settle();
        wait(&mut runner, HOUR + 60);
    }
    deploy(&mut runner, 2, PUBLISH).unwrap();
    let failed = Vec::from_iter(done.iter().copied().take(4));
    for device in done.into_iter().filter(|device| !failed.contains(device)) {
        runner.offers(device..device + 1, &region(device), Some("r2"));
    }
    failed.iter().for_each(|device| _ = runner.reports(*device, "r1", RolledBackLocally, ""));
    assert_eq!(runner.release("r1").rollout.state, RolloutState::Active, "{:?}", runner.explain("r1"));
}

#[test]
fn a_stacked_release_is_held_once_only_a_slice_with_two_lost_canaries_is_left() {
    let mut runner = Runner::new();
    runner.sees(0..20, &[("model", "akita")]).sees(20..40, &[("model", "boxer")]);
    (1..=2).for_each(|number| deploy(&mut runner, number, PUBLISH).unwrap());
    let mut done = BTreeSet::new();
    for _ in 0..6 {
        assert!(runner.release("r2").rollout.held().is_none(), "{:?}", runner.explain("r2"));
        for device in runner.offered(40, "r2").into_iter().filter(|device| done.insert(*device)) {
            runner.notes(device, "r2", if device < 20 { Succeeded } else { Rebooting }, "");
        }
        runner.settle();
        wait(&mut runner, HOUR + 600);
        if done.len() >= 22 {
            break;
        }
    }
    assert_eq!((done.len(), done.range(20..).count()), (22, 2));
    let held = runner.release("r2").rollout.held().expect("a hold");
    assert!(held.message.contains("model boxer"), "{held}");
}
