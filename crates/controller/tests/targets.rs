//! Pacing covers all targets of a rollout: registered or not, blocked or not, and known at its start or not.

use std::sync::Arc;

use tidegate_controller::Controller;
use tidegate_controller::status::{Cause, Statuses};
use tidegate_fleet::EventKind::{Rebooting, RolledBackLocally, Succeeded};
use tidegate_model::{
    Basis, HoldKind, HoldScope, HoldSpec, ObjectRef, Policy, Product, ReleaseSpec, RolloutState, Selector, Spec, Stage,
};

use crate::sequential::{built_in, gate, play, policy, with_fleet};
use crate::support::{ADVANCE, PUBLISH, Runner, cohort, device, hold, key, percent, product, release, release_id, texts};

fn name(number: usize) -> String {
    format!("d{number}")
}

/// It ends with a stage for everybody, so no device is paced after its gates.
fn unpaced(mut policy: Policy) -> Policy {
    policy.stages.push(tidegate_model::Stage { name: "rest".to_owned(), ..tidegate_model::Stage::everybody() });
    policy
}

/// A freeze of the devices from `first` to 59, which is in place when `policy` is published.
fn with_held_devices(policy: Policy, first: usize) -> (Runner, ObjectRef) {
    let selector = Selector { devices: (first..60).map(|number| key(&name(number))).collect(), ..Selector::default() };
    let (freeze, mut runner) = (hold("some", HoldKind::Freeze, HoldScope::Selector(selector)), Runner::new());
    let reference = ObjectRef::Hold(freeze.id.clone());
    runner.sees(0..60, &[]).apply(vec![Spec::Hold(freeze), Spec::Policy(policy)]).act("r1", PUBLISH);
    (runner, reference)
}

#[test]
fn a_registered_device_is_one_target_among_the_others() {
    for named in [None, Some("stable")] {
        let mut runner = Runner::new();
        runner
            .sees(0..100, &[])
            .apply(vec![Spec::Device(device(&name(0), named, &[])), Spec::Policy(built_in())])
            .act("r1", PUBLISH);
        assert_eq!(play(&mut runner, 0..100, 6, |number| if number == 0 { &[Succeeded] } else { &[Rebooting] }).len(), 10);
        runner.expect("r1", "Paused canary - GATE_FAILED");
    }
}

#[test]
fn the_counts_of_a_failed_gate_include_devices_that_fail_after_its_verdict() {
    let mut runner = with_fleet(built_in(), 100);
    let canaries = play(&mut runner, 0..100, 1, |_| &[]);
    for device in canaries {
        runner.reports(device, "r1", RolledBackLocally, "");
    }
    assert!(runner.expect("r1", "Paused canary - GATE_FAILED").release("r1").rollout.evidence.stage.failed < 10);
    let id = release_id("r1");
    let counters = Controller::default().counters(&runner.state, &runner.fleet_state, std::slice::from_ref(&id), runner.now);
    assert_eq!(counters[&id].stage.failed, 10);
}

#[test]
fn devices_that_appear_in_the_last_stage_are_paced() {
    let mut policy = built_in();
    policy.stages[1].gate = Some(tidegate_model::Gate { approvals: 1, ..gate() });
    let mut runner = with_fleet(policy, 1);
    play(&mut runner, 0..1, 1, |_| &[Succeeded]);
    runner.expect("r1", "Active all AWAITING_APPROVAL");
    runner.sees(1..200, &[]);
    assert_eq!(play(&mut runner, 1..200, 6, |_| &[Rebooting]).len(), 10 + 3 - 1);
    runner.expect("r1", "Paused all - GATE_FAILED");
}

#[test]
fn advancing_the_canary_opens_the_release_to_all() {
    let mut runner = with_fleet(built_in(), 100);
    runner.act("r1", ADVANCE);
    assert_eq!(runner.offered(100, "r1").len(), 100);
    play(&mut runner, 0..100, 2, |_| &[Succeeded]);
    runner.expect("r1", "Completed all -");
}

#[test]
fn a_hard_hold_on_the_release_suspends_its_stages() {
    for kind in [HoldKind::Freeze, HoldKind::Safeguard] {
        let mut runner = with_fleet(built_in(), 3);
        play(&mut runner, 0..3, 1, |_| &[Succeeded]);
        runner.apply(vec![Spec::Hold(HoldSpec { release: Some(release_id("r1")), ..hold("doubt", kind, HoldScope::Product) })]);
        assert_eq!(play(&mut runner, 0..3, 12, |_| &[Succeeded]).len(), 0);
        assert_eq!(runner.release("r1").rollout.stage_index, 0);
    }
}

#[test]
fn a_held_majority_is_paced_when_its_hold_ends() {
    let (mut runner, freeze) = with_held_devices(unpaced(built_in()), 3);
    assert_eq!(play(&mut runner, 0..60, 12, |_| &[Succeeded]).len(), 3);
    runner.expect("r1", "Active canary RUNNING");
    assert_eq!(runner.release("r1").rollout.held(), None, "waiting for a hold is no fault");
    runner.delete(freeze);
    assert_eq!(runner.offered(60, "r1").len(), 10 + 3 * 3);
    assert_eq!(play(&mut runner, 3..60, 6, |_| &[Succeeded]).len(), 57);
    runner.expect("r1", "Completed rest -");
}

#[test]
fn a_cached_wait_for_held_targets_applies_to_its_stage_only() {
    let (mut runner, _) = with_held_devices(unpaced(built_in()), 3);
    play(&mut runner, 0..60, 12, |_| &[Succeeded]);
    let id = release_id("r1");
    let waits =
        Controller::default().counters(&runner.state, &runner.fleet_state, std::slice::from_ref(&id), runner.now)[&id].waits;
    for (stage, is_named) in [(0, true), (1, false)] {
        let statuses =
            Statuses::new(&runner.state, runner.now).with_recent_waits(Arc::new([(id.clone(), (stage, waits))].into()));
        assert_eq!(statuses.of(runner.release("r1"), None).has(Cause::TargetsBlocked), is_named);
    }
}

#[test]
fn a_held_minority_does_not_delay_the_rollout() {
    let (mut runner, _) = with_held_devices(built_in(), 40);
    assert_eq!(play(&mut runner, 0..60, 5, |_| &[Succeeded]).len(), 40);
    runner.expect("r1", "Completed all -");
}

#[test]
fn a_share_does_not_pass_on_the_few_devices_that_are_not_held() {
    let (mut runner, freeze) = with_held_devices(unpaced(policy(percent(50, Basis::Hash), &gate())), 6);
    assert!(!play(&mut runner, 0..60, 12, |_| &[Succeeded]).is_empty());
    runner.delete(freeze);
    play(&mut runner, 6..60, 7, |_| &[Rebooting]);
    runner.expect("r1", "Paused canary - GATE_FAILED");
}

#[test]
fn a_later_share_does_not_pass_on_the_proof_of_the_canary_while_its_devices_are_held() {
    let mut runner = with_fleet(unpaced(policy(tidegate_model::Exposure::Count(60), &gate())), 300);
    let canaries = runner.offered(300, "r1");
    let others = (0..300).filter(|number| !canaries.contains(number));
    let selector = Selector { devices: others.map(|number| key(&name(number))).collect(), ..Selector::default() };
    let opt_out = hold("others", HoldKind::OptOut, HoldScope::Selector(selector));
    runner.apply(vec![Spec::Hold(opt_out.clone())]);
    assert_eq!(play(&mut runner, 0..300, 12, |_| &[Succeeded]).len(), 60);
    assert_eq!((runner.release("r1").rollout.state, runner.release("r1").rollout.stage_index), (RolloutState::Active, 1));
    runner.delete(ObjectRef::Hold(opt_out.id));
    let reached = play(&mut runner, 0..300, 7, |_| &[Rebooting]);
    assert_eq!(reached.len(), 10 + 3 * 60, "only the slots that the canaries have earned");
    runner.expect("r1", "Paused all - GATE_FAILED");
}

#[test]
fn a_release_that_no_device_can_get_passes_no_stage() {
    let dead_end = Spec::Release(ReleaseSpec { dead_end: true, ..release(1) }.into());
    for change in [dead_end, Spec::Product(Product { trusted_keys: texts(&["k"]), ..product() })] {
        let mut runner = with_fleet(built_in(), 3);
        play(&mut runner, 0..3, 1, |_| &[Succeeded]);
        runner.apply(vec![change]);
        play(&mut runner, 0..3, 12, |_| &[Succeeded]);
        assert_eq!(runner.release("r1").rollout.stage_index, 0);
    }
}

#[test]
fn canaries_that_move_to_another_cohort_keep_their_slots() {
    let mut runner = with_fleet(built_in(), 100);
    let canaries = play(&mut runner, 0..100, 1, |_| &[]);
    let moved = canaries.iter().map(|number| Spec::Device(device(&name(*number), Some("repair"), &[])));
    runner.apply(moved.chain([Spec::Cohort(cohort("repair"))]).collect());
    assert_eq!((canaries.len(), play(&mut runner, 0..100, 8, |_| &[]).len()), (10, 0));
}

#[test]
fn a_device_that_a_hold_keeps_off_the_roster_is_told_about_the_hold() {
    let mut runner = Runner::new();
    let opt_out = hold("mine", HoldKind::OptOut, HoldScope::Device(key("d0")));
    runner.sees(0..60, &[]).apply(vec![Spec::Hold(opt_out), Spec::Policy(built_in())]).act("r1", PUBLISH);
    assert_eq!([runner.decision("d0", &[]), runner.decision("new", &[])], ["HOLD_OPTED_OUT", "NOT_IN_PHASE"]);
}

#[test]
fn widening_to_all_devices_starts_with_new_canaries() {
    let (mut widened, selector) =
        (built_in(), Selector { devices: (0..30).map(|number| key(&name(number))).collect(), ..Selector::default() });
    let narrow = |stage: Stage| Stage { name: format!("test-{}", stage.name), selector: selector.clone(), ..stage };
    widened.stages.splice(..0, built_in().stages.into_iter().map(narrow));
    let mut runner = with_fleet(widened, 200);
    assert_eq!(play(&mut runner, 0..200, 16, |number| if number < 30 { &[Succeeded] } else { &[Rebooting] }).len(), 30 + 10);
    runner.expect("r1", "Paused canary - GATE_FAILED");
}
