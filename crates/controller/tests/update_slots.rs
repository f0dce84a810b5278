//! Who holds the slots of a cohort under `max_unavailable`.

use std::collections::BTreeSet;

use tidegate_fleet::EventKind::{Installing, Running, Succeeded};
use tidegate_fleet::{CheckTiming, Sighting};
use tidegate_model::update_slots::{QUEUED_ATTRIBUTE, hold_id, holders};
use tidegate_model::withdrawal::UNHEALTHY_ATTRIBUTE;
use tidegate_model::{
    Command, Exposure, Gate, HoldKind, HoldScope, MaxUnavailable, ObjectRef, Policy, Rollback, Selector, Span, Spec, Stage, Verb,
};

use crate::sequential::built_in;
use crate::support::{HOUR, Runner, cohort_id, domains, hold, key, of_env, os, release_id, stage, staged};

fn limited(limit: Option<&str>) -> Policy {
    let mut policy = built_in();
    let limit = limit.map(|limit| MaxUnavailable::parse(limit).unwrap());
    policy.stages.iter_mut().flat_map(|stage| &mut stage.gate).for_each(|gate| gate.max_unavailable = limit);
    policy
}

/// Eight devices check every minute, and wait for the completed `r1`.
fn queued(limit: &str) -> Runner {
    let mut runner = Runner::with(limited(Some(limit)));
    runner.act_because("r1", Verb::Complete, "test");
    (0..8).for_each(|device| checks(&mut runner, device, "r0", None, Some((QUEUED_ATTRIBUTE, "stable"))));
    runner.settle();
    runner
}

fn checks(runner: &mut Runner, device: usize, runs: &str, offered: Option<&str>, attribute: Option<(&str, &str)>) {
    let sighting = Sighting {
        report: None,
        product: os(),
        device: key(&format!("d{device}")),
        attributes: attribute.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        tags: BTreeSet::new(),
        runs: Some(release_id(runs)),
        offered: offered.map(release_id),
        timing: Some(CheckTiming { at: runner.now, interval: Some(Span::from_secs(60)) }),
    };
    runner.record(&sighting);
}

fn begins(runner: &mut Runner, device: usize) {
    checks(runner, device, "r0", Some("r1"), None);
    runner.reports(device, "r1", Installing, "");
}

fn slots(runner: &mut Runner) -> String {
    runner.settle();
    let all = holders(runner.state.catalog(), &hold_id(&os(), &cohort_id("stable")));
    Vec::from_iter(all.into_iter().flatten().map(ToString::to_string)).join(" ")
}

/// Four devices are queued in the domain `east`, whose gate needs only one of them.
fn in_regions() -> Runner {
    let max_unavailable = Some(MaxUnavailable::parse("1").unwrap());
    let gate = Gate { bake: Span::from_secs(10), min_sample: 1, max_unavailable, ..Gate::default() };
    let regions = Stage { domains: domains(&["east", "west"], 1), ..stage("regions", Exposure::All, Some(gate)) };
    let mut runner = Runner::with(staged("r1", vec![regions]));
    runner.sees(0..4, &[("fd", "east"), (QUEUED_ATTRIBUTE, "stable")]).sees(4..8, &[("fd", "west")]);
    runner
}

fn updates_in_east(runner: &mut Runner, device: usize, from: u64) {
    runner.at(from).offers(device..device + 1, &[("fd", "east")], Some("r1")).reports(device, "r1", Installing, "");
    assert_ne!(runner.at(from + 30).cells("r1"), "east:Passed west:Open", "d{device} is still installing");
    runner.reports(device, "r1", Succeeded, "");
}

#[test]
fn a_domain_passes_when_its_last_queued_device_has_finished() {
    let mut runner = in_regions();
    (0..4).for_each(|device| updates_in_east(&mut runner, device, 30 * device as u64));
    assert_eq!(runner.cells("r1"), "east:Passed west:Open");
}

#[test]
fn a_domain_does_not_wait_for_a_queued_device_that_has_missed_its_turn() {
    let mut runner = in_regions();
    (0..3).for_each(|device| updates_in_east(&mut runner, device, 30 * device as u64));
    assert_eq!(runner.cells("r1"), "east:Settled west:Closed");
    assert_eq!(runner.at(HOUR).cells("r1"), "east:Passed west:Open");
}

#[test]
fn a_slot_is_freed_by_a_success() {
    let mut runner = queued("25%");
    assert_eq!(slots(&mut runner), "d0 d1");
    (0..2).for_each(|device| begins(&mut runner, device));
    assert_eq!(slots(runner.at(600)), "d0 d1");
    assert_eq!(slots(runner.reports(1, "r1", Succeeded, "")), "d0 d2");
}

#[test]
fn a_percentage_counts_the_targets_that_are_blocked() {
    let mut policy = limited(Some("25%"));
    policy.stages.iter_mut().for_each(|stage| stage.selector = of_env("prod"));
    let mut runner = Runner::with(policy);
    runner.sees(0..12, &[("env", "prod")]).sees(12..40, &[("env", "test")]).reported(0..40, "r0", Running);
    let devices = (0..6).map(|device| key(&format!("d{device}"))).collect();
    runner.apply(vec![Spec::Hold(hold(
        "h",
        HoldKind::Safeguard,
        HoldScope::Selector(Selector { devices, ..Selector::default() }),
    ))]);
    runner.settle();
    let waits = runner.explain("r1").waits.join("\n");
    assert!(waits.contains("max_unavailable 25%: 0 of 3 updating"), "{waits}");
}

#[test]
fn absent_devices_are_not_tried_one_at_a_time() {
    let policy = limited(Some("1"));
    let (mut runner, mut updated) = (Runner::new(), BTreeSet::new());
    runner.sees(0..60, &[]).at(60).apply(vec![Spec::Policy(policy)]).act("r1", crate::support::PUBLISH);
    for step in 1..=6 * 30 {
        let roster = runner.at(step * HOUR / 6).release("r1").rollout.admitted.clone();
        let next = (0..20).find(|device| roster.contains(&key(&format!("d{device}"))) && updated.insert(*device));
        next.into_iter()
            .for_each(|device| _ = runner.offers(device..device + 1, &[], Some("r1")).reports(device, "r1", Succeeded, ""));
    }
    assert_eq!(updated.len(), 20, "{:?}", runner.explain("r1").waits);
    runner.expect("r1", "Completed all -");
}

#[test]
fn a_device_that_runs_a_copy_of_its_last_offer_frees_a_slot_that_it_no_longer_needs() {
    let mut runner = queued("2");
    assert_eq!(slots(&mut runner), "d0 d1");
    checks(&mut runner, 0, "r0", Some("r0"), None);
    checks(&mut runner, 0, "r0@prod", None, None);
    assert_eq!(slots(&mut runner), "d1");
    assert_eq!(slots(runner.at(60)), "d1 d2");
}

#[test]
fn an_unused_slot_goes_to_the_next_device_unless_its_offer_arrives_late() {
    let mut runner = queued("2");
    assert_eq!(slots(runner.at(185)), "");
    checks(&mut runner, 1, "r0", Some("r1"), None);
    assert_eq!(slots(&mut runner), "d1");
    assert_eq!(slots(runner.at(200)), "d1 d2");
}

#[test]
fn devices_that_are_down_keep_their_slots_until_an_operator_frees_them() {
    let mut runner = queued("2");
    begins(&mut runner, 0);
    checks(&mut runner, 1, "r0", Some("r1"), Some((UNHEALTHY_ATTRIBUTE, "r1")));
    assert_eq!(slots(runner.at(24 * HOUR)), "d0 d1");
    let waits = runner.explain("r1").waits.join("\n");
    assert!(waits.contains("0 of 2 updating, 6 queued, 2 down since their update (d0, d1)"), "{waits}");
    let statuses = tidegate_controller::status::Statuses::new(&runner.state, runner.now).with_fleet_state(&runner.fleet_state);
    assert_eq!(statuses.of(runner.release("r1"), None).cause().as_str(), "NO_UPDATE_SLOT");
    assert_eq!(statuses.of(runner.release("r1"), None).command().as_deref(), Some("tidegate rollout outcomes r1"));
    assert_eq!(slots(runner.delete(ObjectRef::Hold(hold_id(&os(), &cohort_id("stable"))))), "d2 d3");
}

#[test]
fn a_release_that_takes_down_all_slots_fails_its_gate() {
    let mut runner = Runner::with(limited(Some("2")));
    (0..40).for_each(|device| checks(&mut runner, device, "r0", None, None));
    runner.settle();
    let canaries = runner.offered(40, "r1");
    canaries.iter().for_each(|device| checks(&mut runner, *device, "r0", None, Some((QUEUED_ATTRIBUTE, "stable"))));
    assert_eq!((canaries.len(), slots(&mut runner).split(' ').count()), (2, 2));
    canaries.iter().for_each(|device| begins(&mut runner, *device));
    for minute in (1..400).step_by(3) {
        let admitted = runner.at(60 * minute).offered(40, "r1");
        for device in (0..40).filter(|device| !canaries.contains(device)) {
            checks(&mut runner, device, "r0", None, admitted.contains(&device).then_some((QUEUED_ATTRIBUTE, "stable")));
        }
        runner.settle();
    }
    runner.expect("r1", "Paused canary - GATE_FAILED");
}

#[test]
fn the_limit_can_be_changed_after_completion() {
    let mut runner = queued("1");
    assert_eq!(slots(runner.apply(vec![Spec::Policy(limited(Some("3")))])), "d0 d1 d2");
    assert_eq!(slots(runner.apply(vec![Spec::Policy(limited(None))])), "");
}

#[test]
fn a_failed_device_keeps_its_slot_until_a_check_could_show_it_unhealthy() {
    let mut runner = queued("2");
    (0..2).for_each(|device| begins(&mut runner, device));
    assert_eq!(slots(runner.at(10).reported(0..2, "r1", tidegate_fleet::EventKind::Failed)), "d0 d1");
    checks(runner.at(70), 0, "r0", None, Some((UNHEALTHY_ATTRIBUTE, "r1")));
    assert_eq!(slots(runner.at(300)), "d0 d2");
}

#[test]
fn a_rollback_halts_when_its_silent_devices_hold_all_slots_and_a_fix_does_not_restart_it() {
    let mut runner = Runner::with(limited(Some("2")));
    runner.act_because("r1", Verb::Complete, "test").reported(0..8, "r1", Succeeded);
    let rollback =
        Rollback { release: release_id("r1"), to: release_id("r0"), others: Vec::new(), acknowledge: false, reason: None };
    runner.at(60).propose("anonymous", Command::Rollback(rollback)).unwrap();
    (0..8).for_each(|device| checks(&mut runner, device, "r1", None, Some((QUEUED_ATTRIBUTE, "stable"))));
    assert_eq!(slots(&mut runner), "d0 d1");
    (0..2).for_each(|device| checks(runner.at(120), device, "r1", Some("r0"), None));
    runner.reported(0..2, "r0", Installing);
    let is_halted = |runner: &Runner| tidegate_model::withdrawal::is_halted(&runner.release("r1").rollout);
    assert!(!is_halted(runner.at(600)) && is_halted(runner.at(2 * HOUR)));
    runner
        .apply(vec![Spec::Policy(Policy { release: release_id("r2"), ..limited(Some("2")) })])
        .act("r2", crate::support::PUBLISH);
    assert!(!slots(runner.at(3 * HOUR)).contains("d0") && is_halted(&runner));
}
