//! A stage with a share and a sequential test fills that share in steps.

use std::collections::BTreeSet;

use tidegate_controller::Controller;
use tidegate_controller::limits::ROSTER_KEYS_MAX;
use tidegate_controller::status::Statuses;
use tidegate_eligibility::{Premises, Query, Request, Snapshot, decide_under};
use tidegate_fleet::EventKind::{Rebooting, Succeeded};
use tidegate_model::{Basis, Command, ControllerStep, Exposure, Policy, RolloutState, Spec, Stage, StepAction, pacing};

use crate::sequential::{gate, play, policy, take, with_fleet};
use crate::support::{ADVANCE, HOUR, PUBLISH, Runner, key, percent, release_id, share, stage};

fn shares(canary: u32) -> Policy {
    policy(percent(canary, Basis::Hash), &gate())
}

fn within_share(runner: &Runner, part: u32, devices: usize) -> BTreeSet<usize> {
    let salt = runner.release("r1").rollout.salt.unwrap();
    (0..devices).filter(|number| share(part).admits(salt.position(&format!("d{number}")))).collect()
}

#[test]
fn a_release_that_bricks_all_reaches_only_the_canaries_of_any_share() {
    for canary in [percent(50, Basis::Hash), percent(50, Basis::Roster)] {
        let mut runner = with_fleet(policy(canary, &gate()), 300);
        assert_eq!(play(&mut runner, 0..300, 12, |_| &[Rebooting]).len(), 10);
        assert_eq!(runner.release("r1").rollout.state, RolloutState::Paused);
    }
}

#[test]
fn a_good_release_fills_exactly_its_share() {
    let only = |exposure| Policy { stages: vec![stage("some", exposure, Some(gate()))], ..shares(1) };
    let mut runner = with_fleet(only(percent(30, Basis::Hash)), 300);
    assert_eq!(play(&mut runner, 0..300, 12, |_| &[Succeeded]), within_share(&runner, 30, 300));
    assert_eq!(runner.release("r1").rollout.passed.len(), 1);

    let mut runner = with_fleet(only(percent(30, Basis::Roster)), 301);
    assert_eq!(play(&mut runner, 0..301, 12, |_| &[Succeeded]).len(), 91);
    assert_eq!(runner.release("r1").rollout.passed.len(), 1);
}

#[test]
fn absent_devices_do_not_widen_a_share() {
    let policy = Policy { stages: vec![stage("some", percent(30, Basis::Hash), Some(gate()))], ..shares(1) };
    let mut runner = with_fleet(policy, 300);
    assert_eq!(play(&mut runner, 0..100, 40, |_| &[Succeeded]), within_share(&runner, 30, 100));
}

#[test]
fn a_share_without_any_device_gets_one() {
    let mut runner = with_fleet(shares(1), 20);
    assert!(within_share(&runner, 1, 20).is_empty());
    assert_eq!(take(&mut runner, 0..20, &[]).len(), 1);

    let mut runner = with_fleet(shares(1), 20);
    assert_eq!(play(&mut runner, 0..20, 12, |_| &[Succeeded]).len(), 20);
    assert_eq!(runner.release("r1").rollout.state, RolloutState::Completed);
}

#[test]
fn the_status_says_that_proof_can_end_the_bake_of_a_paced_share() {
    let mut runner = with_fleet(shares(50), 1);
    assert_eq!(take(&mut runner, 0..1, &[Succeeded]).len(), 1);
    let message = Statuses::new(&runner.state, runner.now).of(runner.release("r1"), None).message(&|_| "later".to_owned());
    assert!(message.ends_with("opens later, or sooner if enough devices prove the release."), "{message}");
}

#[test]
fn a_passed_share_does_not_admit_the_devices_that_appear_later() {
    let mut runner = with_fleet(shares(90), 1);
    while runner.release("r1").rollout.stage_index == 0 {
        assert_eq!(play(&mut runner, 0..1, 1, |_| &[Succeeded]).len(), 1);
    }
    runner.expect("r1", "Active all BAKING").sees(1..151, &[("model", "new")]);
    assert_eq!(play(&mut runner, 1..151, 12, |_| &[Rebooting]).len(), 10);
}

#[test]
fn an_operator_who_advances_a_paced_stage_opens_the_whole_next_share() {
    let mut policy = shares(10);
    policy.stages.insert(1, stage("half", percent(50, Basis::Hash), Some(gate())));
    let mut runner = with_fleet(policy, 300);
    assert_eq!(runner.act("r1", ADVANCE).offered(300, "r1"), within_share(&runner, 50, 300));
}

#[test]
fn advancing_a_stage_without_a_gate_leaves_the_next_one_paced() {
    let mut policy = shares(10);
    policy.stages[0].gate = None;
    let mut runner = with_fleet(policy, 300);
    assert_eq!(runner.act("r1", ADVANCE).offered(300, "r1"), within_share(&runner, 10, 300));
    assert_eq!(runner.release("r1").rollout.admitted.len(), 10);
}

#[test]
fn a_policy_that_asks_for_all_devices_at_once_is_not_paced() {
    let at_once = Policy { stages: vec![Stage { gate: Some(gate()), ..Stage::everybody() }], ..shares(1) };
    assert_eq!(with_fleet(at_once, 300).offered(300, "r1").len(), 300);
}

#[test]
fn an_edit_to_a_share_keeps_the_pace() {
    let mut runner = with_fleet(crate::sequential::built_in(), 300);
    runner.apply(vec![Spec::Policy(policy(Exposure::All, &gate()))]);
    assert_eq!(runner.offered(300, "r1").len(), 300, "all its stages ask for all devices");
    let mut runner = with_fleet(crate::sequential::built_in(), 300);
    assert_eq!(runner.apply(vec![Spec::Policy(shares(80))]).offered(300, "r1").len(), 10);
}

#[test]
fn a_client_that_cannot_get_a_slot_is_admitted_by_its_position() {
    let runner = with_fleet(shares(50), 0);
    let snapshot = Snapshot::of(runner.state.catalog(), runner.state.stamp());
    let offered = |is_unpaced| {
        let is_offered = |number: &usize| {
            let key = format!("d{number}");
            let request = Request { product: "os", device: Some(&key), release: Some("r0"), ..Request::default() };
            let premises = Premises { is_unpaced, ..Premises::default() };
            decide_under(&snapshot, &request, Query::Update, premises, runner.now).is_offer()
        };
        BTreeSet::from_iter((0..100).filter(is_offered))
    };
    assert_eq!([false, true].map(offered), [BTreeSet::new(), within_share(&runner, 50, 100)]);
}

#[test]
fn a_tool_without_checks_opens_the_share_at_once() {
    let mut runner = Runner::new();
    runner.apply(vec![Spec::Policy(shares(50))]).act("r1", PUBLISH);
    for command in Controller::without_checks().due(&runner.state, &runner.fleet_state, runner.now) {
        runner.propose("controller", command).unwrap();
    }
    assert_eq!(runner.offered(100, "r1"), within_share(&runner, 50, 100));
}

#[test]
fn a_preview_counts_the_canaries_that_get_a_slot() {
    for policy in [shares(50), crate::sequential::built_in()] {
        for devices in [1, 12, 35, 300] {
            let runner = with_fleet(policy.clone(), devices);
            let previewed = pacing::canaries(runner.release("r1"), &policy.clone().with_rules(None), devices as u64);
            assert_eq!(previewed, Some(runner.offered(devices, "r1").len() as u64), "{devices}");
        }
    }
}

#[test]
fn a_share_that_outgrows_the_roster_opens_and_bakes_before_it_passes() {
    let mut runner = with_fleet(shares(50), 40);
    let others =
        BTreeSet::from_iter((runner.release("r1").rollout.admitted.len()..ROSTER_KEYS_MAX).map(|it| key(&format!("x{it}"))));
    for step in [StepAction::Admit { devices: others.clone(), size: ROSTER_KEYS_MAX as u32 }, StepAction::Dismiss(others)] {
        let step = ControllerStep { release: release_id("r1"), expected_version: runner.version("r1"), step };
        runner.propose("controller", Command::ControllerStep(step)).unwrap();
    }
    let canaries = take(&mut runner, 0..40, &[Succeeded]);
    runner.at(HOUR + 60).expect("r1", "Active canary BAKING");
    assert!(canaries.len() == 6 && runner.offered(40, "r1") == within_share(&runner, 50, 40), "{canaries:?}");
}
