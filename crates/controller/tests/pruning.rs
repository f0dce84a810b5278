//! Old releases are deleted unless a device, a rollback or the operator needs them.

use std::collections::BTreeSet;

use tidegate_controller::{expired_attempts, plan_pruning};
use tidegate_fleet::EventKind::{Installing, RolledBackLocally, Succeeded};
use tidegate_machine::Code;
use tidegate_machine::retention::{Kept, clear_excess_failures, first_batch};
use tidegate_model::{
    Bundle, BundleState, Command, HoldKind, HoldScope, HoldSpec, ObjectRef, PruneReleases, ReleaseId, ReleaseSpec,
    RetentionChange, RetentionRule, Span, Spec, Verb, roster,
};

use crate::sequential::{built_in, take, with_fleet};
use crate::support::{HOUR, PUBLISH, Runner, bundle, hold, os, release, release_id};

/// The completed releases r0 to r7, an hour apart.
fn history(edit: impl Fn(u8, &mut ReleaseSpec)) -> Runner {
    let mut runner = Runner::new();
    for number in 1..8 {
        let mut spec = ReleaseSpec { version_requirement: Some(format!("<{number}.0.0")), ..release(number) };
        edit(number, &mut spec);
        runner
            .at(u64::from(number) * HOUR)
            .apply(vec![Spec::Bundle(bundle(&format!("b{number}"))), Spec::Release(Box::new(spec))]);
        runner.act(&format!("r{number}"), PUBLISH).act_because(&format!("r{number}"), Verb::Complete, "test");
    }
    runner
}

fn kept(runner: &Runner, keep: u32, hours: u64) -> String {
    let rule = RetentionRule { keep, min_age: Span::from_secs(hours * HOUR) };
    let plan = plan_pruning(&runner.state, (&runner.fleet_state, &BTreeSet::new()), &os(), rule, &BTreeSet::new(), runner.now);
    let kept = plan.iter().filter_map(|(id, kept)| Some(format!("{id} {}", kept.map(Kept::as_str)?)));
    kept.collect::<Vec<_>>().join(", ")
}

fn prune(runner: &mut Runner, releases: Vec<ReleaseId>) -> Result<u64, Code> {
    runner.propose("anonymous", Command::PruneReleases(PruneReleases { product: os(), releases }))
}

#[test]
fn the_newest_and_the_recent_stay_with_the_target_of_a_rollback() {
    let runner = history(|_, _| {});
    assert_eq!(kept(&runner, 0, 0), "r6 ROLLBACK_TARGET, r7 NEWEST");
    assert_eq!(kept(&runner, 3, 0), "r5 NEWEST, r6 NEWEST, r7 NEWEST");
    assert_eq!(kept(&runner, 1, 3), "r5 RECENT, r6 RECENT, r7 NEWEST");
}

#[test]
fn a_release_that_a_device_runs_stays_with_its_own_way_back() {
    let mut runner = history(|_, _| {});
    runner.reported(0..1, "r3", Succeeded);
    assert_eq!(kept(&runner, 0, 0), "r2 ROLLBACK_TARGET, r3 IN_USE, r6 ROLLBACK_TARGET, r7 NEWEST");
}

#[test]
fn a_release_that_a_device_is_installing_stays() {
    let mut runner = history(|_, _| {});
    runner.reported(0..1, "r3", Installing);
    assert!(kept(&runner, 0, 0).contains("r3 IN_USE"), "{}", kept(&runner, 0, 0));
}

#[test]
fn a_recall_outlasts_pruning() {
    let mut runner = history(|_, _| {});
    runner.apply(vec![Spec::Bundle(Bundle { state: BundleState::Recalled, ..bundle("b3") })]);
    assert_eq!(kept(&runner, 0, 0), "r3 RECALLED, r6 ROLLBACK_TARGET, r7 NEWEST");
    assert_eq!(prune(&mut runner, vec![release_id("r3")]), Err(Code::InUse));
}

#[test]
fn a_release_stays_with_its_rollback_target_if_devices_need_it_to_go_on() {
    let required = history(|number, spec| spec.required = number == 3);
    assert_eq!(kept(&required, 2, 0), "r2 ROLLBACK_TARGET, r3 REQUIRED, r6 NEWEST, r7 NEWEST");
    let narrower =
        history(|number, spec| spec.version_requirement = Some(if number < 4 { "<4.0.0" } else { ">=3.0.0" }.to_owned()));
    assert_eq!(kept(&narrower, 2, 0), "r0 NOT_REPLACED, r2 ROLLBACK_TARGET, r3 NOT_REPLACED, r6 NEWEST, r7 NEWEST");
    let closed = history(|_, spec| spec.version_requirement = None);
    assert_eq!(kept(&closed, 2, 0).matches("NO_WAY_FORWARD").count(), 6);
}

#[test]
fn the_state_machine_refuses_a_release_that_is_needed() {
    let mut runner = history(|number, spec| spec.required = number == 3);
    for (id, code) in [("r3", Code::InUse), ("r6", Code::InUse), ("r7", Code::InUse), ("r9", Code::NotFound)] {
        assert_eq!(prune(&mut runner, vec![release_id("r1"), release_id(id)]), Err(code), "{id}");
    }
    assert_eq!(runner.state.catalog().releases().len(), 8);
}

#[test]
fn pruning_deletes_bundles_holds_and_attempts_and_closes_the_gaps() {
    let mut runner = history(|number, spec| spec.required = number == 1);
    let limited = HoldSpec { release: Some(release_id("r3")), ..hold("h", HoldKind::Safeguard, HoldScope::Product) };
    runner.apply(vec![Spec::Hold(limited)]).reported(0..3, "r4", RolledBackLocally);
    assert_eq!((runner.state.catalog().holds().len(), runner.state.catalog().failures().len()), (1, 3));
    let rule = RetentionRule { keep: 2, min_age: Span::ZERO };
    let plan = plan_pruning(&runner.state, (&runner.fleet_state, &BTreeSet::new()), &os(), rule, &BTreeSet::new(), runner.now);
    let batch = first_batch(&runner.state, &os(), &plan);
    prune(&mut runner, batch).unwrap();
    let catalog = runner.state.catalog();
    let edges: Vec<_> =
        catalog.releases().values().map(|it| (it.body.id.as_str(), it.body.next.as_ref().map(ReleaseId::as_str))).collect();
    assert_eq!(edges, [("r0", Some("r1")), ("r1", Some("r6")), ("r6", Some("r7")), ("r7", None)]);
    assert_eq!((catalog.bundles().len(), catalog.holds().len() + catalog.failures().len()), (4, 0));
    let expired = expired_attempts(&runner.state, &runner.fleet_state, runner.now);
    runner.fleet_state.forget(&expired);
    assert_eq!(runner.fleet_state.usage(&os()).attempts, 0);
}

#[test]
fn failures_beyond_one_command_are_cleared_only_if_nothing_else_keeps_their_release() {
    let plan = |runner: &Runner| {
        let rule = RetentionRule { keep: 0, min_age: Span::ZERO };
        plan_pruning(&runner.state, (&runner.fleet_state, &BTreeSet::new()), &os(), rule, &BTreeSet::new(), runner.now)
    };
    let mut runner = history(|_, _| {});
    runner.reported(0..tidegate_machine::limits::CASCADE_OBJECTS_MAX, "r2", RolledBackLocally);
    let mut needed = runner.clone();
    needed.reported(0..1, "r3", Succeeded);
    assert!(
        kept(&needed, 0, 0).starts_with("r2 ROLLBACK_TARGET") && clear_excess_failures(&needed.state, &plan(&needed)).is_none()
    );

    assert!(kept(&runner, 0, 0).starts_with("r2 TOO_MANY_HOLDS"));
    while let Some(command) = clear_excess_failures(&runner.state, &plan(&runner)) {
        runner.propose("controller", command).unwrap();
    }
    assert_eq!(kept(&runner, 0, 0), "r6 ROLLBACK_TARGET, r7 NEWEST");
}

#[test]
fn a_rule_goes_with_its_product() {
    let mut runner = history(|_, _| {});
    let change = Command::Retention(RetentionChange { product: os(), rule: Some(RetentionRule::default()) });
    runner.propose("anonymous", change.clone()).unwrap();
    assert_eq!(runner.state.trust().retention.len(), 1);
    let delete = tidegate_model::CascadeDelete { product: os(), expected_version: None };
    runner.propose("anonymous", delete.into()).unwrap();
    assert!(runner.state.trust().retention.is_empty() && runner.state.catalog().get(&ObjectRef::Product(os())).is_none());
    assert_eq!(runner.propose("anonymous", change), Err(Code::NotFound));
}

#[test]
fn a_completed_rollout_keeps_only_the_size_of_its_roster() {
    let mut policy = built_in();
    policy.stages[1] = tidegate_model::Stage::everybody();
    let mut runner = with_fleet(policy, 60);
    for hour in 1..20 {
        take(&mut runner, 0..60, &[Succeeded]);
        runner.at(hour * HOUR);
    }
    let rollout = &runner.expect("r1", "Completed all -").release("r1").rollout;
    assert!(rollout.admitted.is_empty() && rollout.dismissed.is_empty());
    assert_eq!(roster::size(rollout), 60);
}

#[test]
fn a_bad_release_stays_until_two_higher_versions_are_healthy_unless_it_is_named() {
    let mut runner = history(|_, _| {});
    crate::rollback::roll_back(&mut runner, "r7", None, false).unwrap();
    for (number, expected) in [(8, Some(Kept::Withdrawn)), (9, None)] {
        let version = Some(tidegate_model::VersionText::new(&format!("{number}.0.0")).unwrap());
        let spec = ReleaseSpec { version, version_requirement: Some(format!("<{number}.0.0")), ..release(number) };
        runner.apply(vec![Spec::Bundle(bundle(&format!("b{number}"))), Spec::Release(Box::new(spec))]);
        runner.act(&format!("r{number}"), PUBLISH).act_because(&format!("r{number}"), Verb::Complete, "test");
        let (rule, bad) = (RetentionRule { keep: 0, min_age: Span::ZERO }, release_id("r7"));
        let kept =
            |only| plan_pruning(&runner.state, (&runner.fleet_state, &BTreeSet::new()), &os(), rule, &only, runner.now)[&bad];
        assert_eq!([BTreeSet::new(), [bad.clone()].into()].map(kept), [expected, None]);
    }
}
