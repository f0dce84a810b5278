//! The automatic lifecycle of rollouts: triggers, completion, followers, freezes and backoff holds.

use tidegate_controller::Controller;
use tidegate_fleet::EventKind::{Failed, RolledBackLocally, Succeeded};
use tidegate_machine::Code;
use tidegate_model::{
    Command, ControllerStep, Exposure, Gate, HoldId, HoldKind, HoldScope, HoldSpec, ObjectRef, Policy, Ramp, ReleaseSpec,
    RolloutState, Span, Spec, Trigger, Verb,
};

use crate::support::{ADVANCE, HOUR, PUBLISH, Runner, after, canary, hold, retrying, stage, staged};

fn waiting(release: &str, awaited: &str) -> Spec {
    let mut policy = Policy::implicit(crate::support::release_id(release));
    policy.trigger = Trigger::After(crate::support::release_id(awaited));
    Spec::Policy(policy)
}

fn state(runner: &Runner, release: &str) -> RolloutState {
    runner.release(release).rollout.state
}

/// Release `rN` of cohort `beta`.
fn beta(number: u8, adopt: bool) -> Vec<Spec> {
    let spec = ReleaseSpec { cohort: crate::support::cohort_id("beta"), adopt, ..crate::support::release(number) };
    vec![Spec::Bundle(crate::support::bundle(&format!("b{number}"))), Spec::Release(Box::new(spec))]
}

fn following(id: &str, followed: &str) -> Spec {
    Spec::Cohort(crate::support::follower(id, followed))
}

#[test]
fn g_61_what_waits_for_a_release_is_published_with_its_completion() {
    let mut runner = Runner::new();
    runner.apply(
        [vec![Spec::Cohort(crate::support::cohort("beta"))], beta(3, false), vec![waiting("r3", "r1"), waiting("r2", "r1")]]
            .concat(),
    );
    let mut policy = staged("r1", vec![stage("all", Exposure::All, None)]);
    policy.auto_complete = true;
    policy.stages[0].exposure = Exposure::Ramp(Ramp::Apple);
    runner.apply(vec![Spec::Policy(policy)]).act("r1", PUBLISH);
    let days = 24 * HOUR;
    runner.at(6 * days - 1);
    assert_eq!(
        [state(&runner, "r1"), state(&runner, "r2"), state(&runner, "r3")],
        [RolloutState::Active, RolloutState::Draft, RolloutState::Draft]
    );
    runner.at(6 * days);
    assert_eq!(
        [state(&runner, "r1"), state(&runner, "r2"), state(&runner, "r3")],
        [RolloutState::Completed, RolloutState::Active, RolloutState::Active]
    );
    assert_eq!(runner.steered.len(), 2, "one entry completes it, one publishes all that wait");
    assert_eq!(runner.release("r3").rollout.activated_at, Some(after(6 * days)));
}

#[test]
fn p_40_a_trigger_fires_once_and_only_on_completion() {
    let mut runner = Runner::new();
    runner.apply(vec![waiting("r2", "r1")]).act("r1", PUBLISH);
    assert_eq!(state(&runner, "r2"), RolloutState::Draft);
    runner.act("r1", crate::support::WITHDRAW);
    assert_eq!(state(&runner, "r2"), RolloutState::Draft);
    assert_eq!(runner.release("r2").rollout.flag.as_deref(), Some("AFTER_WITHDRAWN"));
    // A new leader knows nothing of devices, and fires nothing again.
    assert!(Controller::default().due(&runner.state, &tidegate_fleet::FleetState::new(), runner.now).is_empty());
}

#[test]
fn g_37_completed_releases_come_to_the_cohorts_that_follow() {
    let mut runner = Runner::new();
    runner.apply([vec![following("beta", "stable"), following("nightly", "beta")], beta(3, true)].concat());
    let names = |runner: &Runner| -> Vec<String> { runner.state.catalog().releases().keys().map(ToString::to_string).collect() };
    // r0 is below what beta has; what beta has goes on to nightly.
    assert_eq!(names(&runner), ["r0", "r1", "r2", "r3", "r3@nightly"]);
    assert_eq!(state(&runner, "r3@nightly"), RolloutState::Completed);
    let four = ReleaseSpec { adopt: true, ..crate::support::release(4) };
    runner.apply(vec![Spec::Bundle(crate::support::bundle("b4")), Spec::Release(Box::new(ReleaseSpec { adopt: false, ..four }))]);
    runner.act("r4", PUBLISH).act("r4", Verb::Complete);
    assert_eq!(names(&runner), ["r0", "r1", "r2", "r3", "r3@nightly", "r4", "r4@beta", "r4@beta@nightly"]);
    assert_eq!(state(&runner, "r4@beta@nightly"), RolloutState::Completed);
}

#[test]
fn an_empty_follower_gets_all_releases_in_version_order() {
    let mut runner = Runner::new();
    runner.act("r1", PUBLISH).act("r1", Verb::Complete).act("r2", PUBLISH).act("r2", Verb::Complete);
    runner.apply(vec![following("beta", "stable")]);
    let next = |id: &str| runner.release(id).next.as_ref().map(ToString::to_string);
    assert_eq!(next("r0@beta").as_deref(), Some("r1@beta"));
    assert_eq!(next("r1@beta").as_deref(), Some("r2@beta"));
    assert_eq!(next("r2@beta"), None);
}

#[test]
fn a_rollout_completes_by_itself_when_its_last_stage_has_passed_for_everybody() {
    let mut policy = canary("r1", Gate::default());
    policy.auto_complete = true;
    assert_eq!(state(&Runner::with(policy.clone()), "r1"), RolloutState::Completed);
    policy.stages[1].gate = Some(Gate { bake: Span::from_secs(HOUR), ..Gate::default() });
    let mut runner = Runner::with(policy.clone());
    runner.expect("r1", "Active all BAKING").at(HOUR);
    assert_eq!(state(&runner, "r1"), RolloutState::Completed);
    // Manual completion works too; a last stage that is not for everybody is left to an operator.
    policy.stages[1].gate = None;
    policy.stages[1].exposure = crate::support::percent(50, tidegate_model::Basis::Hash);
    let mut runner = Runner::with(policy);
    runner.at(999 * HOUR);
    assert_eq!(state(&runner, "r1"), RolloutState::Active);
}

#[test]
fn a_trigger_at_opens_the_first_stage_at_its_time() {
    let mut policy = canary("r1", Gate { bake: Span::from_secs(HOUR), ..Gate::default() });
    policy.trigger = Trigger::At(after(HOUR));
    policy.stages[0].domains = crate::support::domains(&["fd0"], 1);
    let mut runner = Runner::with(policy);
    runner.expect("r1", "Active canary WAITING_TRIGGER").at(HOUR - 1).expect("r1", "Active canary WAITING_TRIGGER");
    assert_eq!(runner.cells("r1"), "fd0:Closed");
    runner.at(HOUR);
    assert_eq!(runner.cells("r1"), "fd0:Settled");
    runner.at(2 * HOUR).expect("r1", "Active all RUNNING");
}

#[test]
fn a_freeze_stands_between_a_ramp_and_its_end() {
    let ramp = Ramp::Groups { groups: 2, interval: Span::from_secs(10 * HOUR) };
    let mut policy = staged("r1", vec![stage("all", Exposure::Ramp(ramp), None)]);
    policy.auto_complete = true;
    let mut runner = Runner::with(policy);
    let mut freeze = hold("f", HoldKind::Freeze, HoldScope::Cohort(crate::support::cohort_id("stable")));
    freeze.from = Some(after(4 * HOUR));
    freeze.until = Some(after(6 * HOUR));
    runner.apply(vec![Spec::Hold(freeze)]);
    runner.at(5 * HOUR);
    assert_eq!(runner.release("r1").rollout.frozen_since, Some(after(4 * HOUR)));
    assert_eq!(runner.decision("d0", &[]), "HOLD_FREEZE");
    runner.at(12 * HOUR - 1);
    assert_eq!(state(&runner, "r1"), RolloutState::Active);
    runner.at(12 * HOUR);
    assert_eq!(state(&runner, "r1"), RolloutState::Completed);
}

#[test]
fn freezes_of_another_bundle_or_of_some_devices_stop_no_bake() {
    let mut runner = Runner::with(canary("r1", Gate { bake: Span::from_secs(HOUR), ..Gate::default() }));
    let mut of_bundle = hold("a", HoldKind::Freeze, HoldScope::Product);
    of_bundle.release = Some(crate::support::release_id("r2"));
    let of_device = hold("b", HoldKind::Freeze, HoldScope::Device(crate::support::key("d1")));
    runner.apply(vec![Spec::Hold(of_bundle), Spec::Hold(of_device)]).at(HOUR).expect("r1", "Active all RUNNING");
}

#[test]
fn a_freeze_of_all_that_a_stage_selects_suspends_its_bake() {
    let env = |value: &str| tidegate_model::Selector {
        attributes: [("env".to_owned(), [value.to_owned()].into())].into(),
        ..Default::default()
    };
    for (frozen, stage_index) in [("prod", 0), ("test", 1)] {
        let mut policy = canary("r1", Gate { bake: Span::from_secs(HOUR), ..Gate::default() });
        policy.stages[0].selector = env("prod");
        let mut runner = Runner::with(policy);
        let mut freeze = hold("f", HoldKind::Freeze, HoldScope::Selector(env(frozen)));
        freeze.until = Some(after(3 * HOUR));
        runner.apply(vec![Spec::Hold(freeze)]).at(4 * HOUR - 1);
        assert_eq!(runner.release("r1").rollout.stage_index, stage_index, "{frozen}");
        runner.at(4 * HOUR).expect("r1", "Active all RUNNING");
    }
}

#[test]
fn g_71_concurrent_advances_by_operator_and_controller_conflict() {
    let gate = Gate { bake: Span::from_secs(HOUR), ..Gate::default() };
    let third = stage("three", Exposure::All, Some(gate.clone()));
    let runner =
        Runner::with(staged("r1", vec![stage("one", Exposure::All, Some(gate)), third, stage("all", Exposure::All, None)]));
    let mut runner = runner.clone();
    runner.at(HOUR - 1);
    runner.now = after(HOUR);
    let commands = runner.due();
    assert!(matches!(commands[..], [Command::ControllerStep(ControllerStep { expected_version: 2, .. })]), "{commands:?}");
    // The operator's advance commits first.
    let advance = Command::Transition(tidegate_model::Transition {
        release: crate::support::release_id("r1"),
        expected_version: Some(2),
        reason: Some("now".to_owned()),
        verb: ADVANCE,
    });
    assert!(runner.propose("ops", advance).is_ok());
    assert_eq!(runner.propose("controller", commands[0].clone()), Err(Code::Conflict));
    assert_eq!(runner.release("r1").rollout.stage_index, 1);
    runner.settle();
    runner.expect("r1", "Active three BAKING now");
}

#[test]
fn g_83_what_a_device_rolled_back_is_not_offered_until_an_operator_clears_it() {
    let mut runner = Runner::with(staged("r1", vec![stage("all", Exposure::All, None)]));
    runner.reported(1..2, "r1", RolledBackLocally);
    assert_eq!(
        (runner.decision("d1", &[]), runner.decision("d2", &[])),
        ("HOLD_BACKOFF".to_owned(), "OFFER_LATEST r1".to_owned())
    );
    // The hold survives later reports and a leader change.
    runner.at(400 * 24 * HOUR).reported(1..2, "r1", Succeeded);
    runner.lose_evidence();
    assert_eq!(runner.decision("d1", &[]), "HOLD_BACKOFF");
    runner.act("r1", Verb::Clear { device: crate::support::key("d1") });
    assert_eq!(runner.decision("d1", &[]), "OFFER_LATEST r1");
    // And again.
    runner.reported(1..2, "r1", RolledBackLocally).act("r1", Verb::Clear { device: crate::support::key("d1") });
    assert_eq!(runner.decision("d1", &[]), "OFFER_LATEST r1");
}

#[test]
fn the_failures_with_a_bundle_last_only_while_a_release_can_offer_it() {
    let mut runner = Runner::with(staged("r1", vec![stage("all", Exposure::All, None)]));
    let failures = |runner: &Runner| runner.state.catalog().failures().len();
    runner.reported(1..601, "r1", RolledBackLocally).act("r1", Verb::Pause);
    assert_eq!(failures(&runner), 600);
    runner.act_because(
        "r1",
        Verb::Withdraw { revert_to: None, revert_share: tidegate_model::Ppm::EVERYBODY, open_barrier: false },
        "test",
    );
    assert_eq!(failures(&runner), 0);
    runner.reported(601..602, "r1", RolledBackLocally);
    assert_eq!(failures(&runner), 0);
    let again = ReleaseSpec {
        id: crate::support::release_id("again"),
        cohort: crate::support::cohort_id("beta"),
        ..crate::support::release(1)
    };
    runner.apply(vec![Spec::Cohort(crate::support::cohort("beta")), Spec::Release(Box::new(again))]);
    assert_eq!(failures(&runner), 601, "a draft of the same bundle brings them back");
}

#[test]
fn too_many_failed_attempts_start_a_backoff() {
    let mut runner = Runner::with(staged("r1", vec![stage("all", Exposure::All, None)]));
    runner.apply(vec![Spec::Product(retrying(3, 24))]);
    runner.reported(1..2, "r1", Failed).reported(1..2, "r1", Failed);
    assert_eq!(runner.decision("d1", &[]), "OFFER_LATEST r1");
    runner.at(HOUR).reported(1..2, "r1", Failed);
    assert_eq!(runner.decision("d1", &[]), "HOLD_BACKOFF");
    runner.at(25 * HOUR - 1);
    assert_eq!(runner.decision("d1", &[]), "HOLD_BACKOFF");
    runner.at(25 * HOUR);
    assert_eq!(runner.decision("d1", &[]), "OFFER_LATEST r1");
    // The next backoff starts after as many failures again, and an operator may end it.
    runner.reported(1..2, "r1", Failed).reported(1..2, "r1", Failed);
    assert_eq!(runner.decision("d1", &[]), "OFFER_LATEST r1");
    runner.reported(1..2, "r1", Failed);
    assert_eq!(runner.decision("d1", &[]), "HOLD_BACKOFF");
    runner.act("r1", Verb::Clear { device: crate::support::key("d1") });
    assert_eq!(runner.decision("d1", &[]), "OFFER_LATEST r1");
}

#[test]
fn a_bundle_that_has_failed_twice_is_not_offered_again_until_it_is_cleared_or_has_succeeded() {
    let mut runner = Runner::with(staged("r1", vec![stage("all", Exposure::All, None)]));
    runner.act("r1", Verb::Complete).reported(1..5, "r1", Failed).at(HOUR).reported(1..4, "r1", Failed).at(999 * HOUR);
    let decisions = |runner: &Runner| ["d1", "d2", "d3", "d4"].map(|device| runner.decision(device, &[]));
    assert_eq!(decisions(&runner), ["HOLD_BACKOFF", "HOLD_BACKOFF", "HOLD_BACKOFF", "OFFER_LATEST r1"]);
    assert!(runner.state.catalog().holds().is_empty());
    runner.act("r1", Verb::Clear { device: crate::support::key("d1") }).reported(2..3, "r1", Succeeded);
    assert_eq!(decisions(&runner), ["OFFER_LATEST r1", "OFFER_LATEST r1", "HOLD_BACKOFF", "OFFER_LATEST r1"]);
    runner.delete(ObjectRef::Failure(runner.release("r1").bundle.clone(), crate::support::key("d3")));
    assert_eq!(runner.decision("d3", &[]), "HOLD_BACKOFF", "only `clear` resets the attempt");
    runner.apply(vec![Spec::Product(retrying(1, 24))]);
    assert_eq!(runner.decision("d3", &[]), "OFFER_LATEST r1", "`retry` also applies to earlier failures");
}

#[test]
fn failed_downloads_never_withhold_a_bundle() {
    let mut runner = Runner::with(staged("r1", vec![stage("all", Exposure::All, None)]));
    for product in [crate::support::product(), retrying(3, 24)] {
        runner.apply(vec![Spec::Product(product)]);
        for _ in 0..30 {
            runner.reports(1, "r1", Failed, "DOWNLOAD_FAILED");
        }
        assert_eq!(runner.decision("d1", &[]), "OFFER_LATEST r1");
    }
    runner.reported(1..2, "r1", Failed).reported(1..2, "r1", Failed);
    assert_eq!(runner.decision("d1", &[]), "OFFER_LATEST r1");
    assert_eq!(runner.reported(1..2, "r1", Failed).decision("d1", &[]), "HOLD_BACKOFF");
    runner.apply(vec![Spec::Product(crate::support::product())]);
    assert!(runner.state.catalog().failures().values().all(|it| it.body.until.is_none()), "a wait ends with `retry`");
}

#[test]
fn one_failure_is_final_for_a_hawkbit_device_unless_it_had_succeeded() {
    let mut runner = Runner::with(staged("r1", vec![stage("all", Exposure::All, None)]));
    for device in ["d1", "d2"] {
        let action = tidegate_fleet::Register { revision: 1, value: b"action"[..].into() };
        runner.fleet_state.write_register(format!("ddi/os/{device}"), 0, action);
    }
    runner.reported(2..3, "r1", Succeeded).at(HOUR).reported(1..4, "r1", Failed);
    assert_eq!(Vec::from_iter(runner.state.catalog().failures().keys().map(|(_, device)| device.as_str())), ["d1"]);
}

#[test]
fn the_gate_waits_only_for_a_retry_that_the_device_will_be_offered() {
    use tidegate_model::Updater::{Ddi, Mender};
    let (plain, retrying) = (crate::support::product(), retrying(3, 24));
    for (updater, product, may_retry) in
        [(None, &plain, true), (Some(Ddi), &plain, false), (Some(Mender), &plain, false), (Some(Ddi), &retrying, true)]
    {
        let mut runner = Runner::with(crate::sequential::built_in());
        runner.apply(vec![Spec::Product(product.clone())]).record(&tidegate_fleet::Sighting {
            product: crate::support::os(),
            device: crate::support::key("d1"),
            attributes: Default::default(),
            tags: Default::default(),
            report: Some(tidegate_fleet::Report { release: "r0".to_owned(), updater, ..Default::default() }),
            runs: Some(crate::support::release_id("r0")),
            offered: Some(crate::support::release_id("r1")),
            timing: None,
        });
        runner.settle();
        let explained = format!("{:?}", runner.reported(1..2, "r1", Failed).explain("r1"));
        assert_eq!(explained.contains("may retry"), may_retry, "{updater:?}: {explained}");
    }
}

#[test]
fn the_holds_of_earlier_cluster_versions_become_failures() {
    let mut runner = Runner::with(staged("r1", vec![stage("all", Exposure::All, None)]));
    let (bundle, os) = (runner.release("r1").bundle.clone(), crate::support::os());
    let old = |number: u64| {
        let device = crate::support::key(&format!("d{number}"));
        let id = tidegate_machine::failure_holds::id(&os, &device, &bundle);
        let until = number.is_multiple_of(2).then(|| crate::support::after(HOUR));
        let hold = HoldSpec::new(id, os.clone(), HoldScope::Device(device), HoldKind::Backoff);
        HoldSpec { bundle: Some(bundle.clone()), until, ..hold }
    };
    let own = HoldSpec { id: HoldId::new("memory-leak").unwrap(), ..old(701) };
    runner.apply((1..701).map(old).chain([own]).map(Spec::Hold).collect());
    let catalog = runner.state.catalog();
    assert_eq!(
        (Vec::from_iter(catalog.holds().keys().map(HoldId::as_str)), catalog.failures().len()),
        (vec!["memory-leak"], 700)
    );
    assert_eq!(["d1", "d2"].map(|device| runner.decision(device, &[])), ["HOLD_BACKOFF"; 2]);
    runner.at(HOUR);
    assert_eq!(["d1", "d2"].map(|device| runner.decision(device, &[])), ["HOLD_BACKOFF", "OFFER_LATEST r1"]);
}

#[test]
fn a_local_rollback_overrides_a_backoff() {
    let mut runner = Runner::with(staged("r1", vec![stage("all", Exposure::All, None)]));
    runner.apply(vec![Spec::Product(retrying(1, 24))]).reported(1..2, "r1", Failed).reported(1..2, "r1", RolledBackLocally);
    runner.at(999 * HOUR);
    assert_eq!(runner.decision("d1", &[]), "HOLD_BACKOFF");
}

#[test]
fn nothing_is_due_where_nothing_happens() {
    let mut runner = Runner::new();
    assert!(runner.due().is_empty());
    assert_eq!(runner.next_due(), None);
}
