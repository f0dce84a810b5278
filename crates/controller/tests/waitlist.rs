//! Targets that were offline or blocked at the last gate are paced after completion.

use std::collections::BTreeSet;
use std::ops::Range;

use tidegate_controller::status::{Cause, Statuses};
use tidegate_eligibility::{Query, Reason, Request, Snapshot, Stamp, decide, decide_unmonitored};
use tidegate_fleet::EventKind::{self, Downloading, Rebooting, Succeeded};
use tidegate_model::{
    Cohort, HoldKind, HoldScope, HoldSpec, Policy, Ppm, ProductTrust, ReleaseSpec, RolloutState, Selector, Spec, Stage,
    StageState, Verb, Window,
};

use crate::sequential::{built_in, play, with_fleet};
use crate::support::{
    ADVANCE, HOUR, PUBLISH, Runner, START, bundle, cohort, cohort_id, hold, key, of_env, os, release, release_id,
};

/// Two devices have completed the rollout, and `offline` more were away.
fn completed_without(offline: usize) -> Runner {
    let mut runner = with_fleet(built_in(), 2 + offline);
    assert_eq!(play(&mut runner, 0..2, 24, |_| &[Succeeded]).len(), 2);
    runner.expect("r1", "Completed all -");
    runner
}

fn has_waitlist(runner: &Runner, release: &str) -> bool {
    Statuses::new(&runner.state, runner.now).of(runner.release(release), None).has(Cause::Waitlist)
}

fn snapshot(runner: &Runner) -> Snapshot {
    Snapshot::of(runner.state.catalog(), Stamp { config_version: runner.state.config_version(), epoch: 1, applied_index: 1 })
}

fn request(device: Option<&str>) -> Request<'_> {
    Request { product: "os", device, release: Some("r0"), ..Request::default() }
}

fn comes_back(runner: &mut Runner, devices: Range<usize>, reports: &'static [EventKind]) -> BTreeSet<usize> {
    play(runner, devices, 12, |_| reports)
}

#[test]
fn a_release_that_breaks_returning_devices_reaches_few_and_is_paused() {
    let mut runner = completed_without(200);
    assert!(has_waitlist(&runner, "r1"));
    let harmed = comes_back(&mut runner, 2..202, &[EventKind::RolledBackLocally]).len();
    assert!((4..=10 + 3 * 2).contains(&harmed), "{harmed}");
    runner.expect("r1", "Paused all - LATE_TROUBLE");
    runner.act_because("r1", Verb::Resume { acknowledge: true }, "known");
    assert_eq!(runner.release("r1").rollout.state, RolloutState::Completed);
    assert!(has_waitlist(&runner, "r1"));
}

#[test]
fn a_good_release_reaches_all_returning_devices_and_the_waitlist_ends() {
    let mut runner = completed_without(200);
    assert_eq!(comes_back(&mut runner, 2..202, &[Succeeded]).len(), 200);
    runner.expect("r1", "Completed all -");
    assert!(runner.release("r1").rollout.dismissed.is_empty());
}

/// The `live` devices have completed the rollout. The others were away, and have another value of `attribute`.
fn completed_without_slice(attribute: &str, live: usize, all: usize) -> Runner {
    let mut runner = Runner::new();
    runner.sees(0..live, &[(attribute, "new")]).sees(live..all, &[(attribute, "retired")]);
    runner.apply(vec![Spec::Policy(crate::sequential::built_in())]).act("r1", PUBLISH);
    assert_eq!(play(&mut runner, 0..live, 20, |_| &[Succeeded]).len(), live);
    runner.expect("r1", "Completed all -");
    runner
}

#[test]
fn a_report_that_is_logged_before_its_offer_frees_no_slot_in_a_slice() {
    for (attribute, kind) in [("model", Rebooting), ("site", Rebooting), ("site", Succeeded)] {
        let mut runner = completed_without_slice(attribute, 40, 200);
        (40..200).for_each(|device| runner.refresh(device));
        runner.settle();
        let canaries = runner.offered(200, "r1").split_off(&40);
        assert_eq!(canaries.len(), 10);
        canaries.iter().for_each(|device| _ = runner.reports(*device, "r1", kind, ""));
        assert_eq!(runner.offered(200, "r1").split_off(&40), canaries, "{attribute}, {kind:?}");
    }
}

#[test]
fn a_waitlist_is_held_while_the_canaries_of_a_slice_do_not_finish() {
    for attribute in ["model", "site"] {
        let mut runner = completed_without_slice(attribute, 300, 500);
        let canaries = play(&mut runner, 300..500, 4, |_| &[Downloading]);
        let message = runner.release("r1").rollout.held().expect(attribute).message;
        assert!(message.contains(&format!("{attribute} retired: ")) && message.contains("tidegate rollback"), "{message}");
        canaries.iter().for_each(|device| _ = runner.reports(*device, "r1", Succeeded, ""));
        assert_eq!((canaries.len(), runner.release("r1").rollout.held()), (10, None));
    }
}

#[test]
fn status_says_that_one_stalled_canary_stops_the_growth() {
    let mut runner = with_fleet(crate::sequential::built_in(), 600);
    let status = |runner: &mut Runner| {
        let counters = runner.cluster.controller.counters(
            &runner.cluster.state,
            &runner.cluster.fleet_state,
            &[release_id("r1")],
            runner.cluster.now,
        );
        let statuses = Statuses::new(&runner.state, runner.now);
        let status = statuses.of(runner.release("r1"), counters.values().next());
        (status.cause(), status.estimated_finish.is_some())
    };
    let stalled = runner.offered(600, "r1").pop_first().unwrap();
    assert_eq!(status(&mut runner), (Cause::AwaitingOutcomes, true));
    play(&mut runner, 0..600, 3, |device| if device == stalled { &[Downloading] } else { &[Succeeded] });
    assert_eq!(status(&mut runner), (Cause::OutcomesInDoubt, false), "{:?}", runner.explain("r1"));
    runner.reports(stalled, "r1", Succeeded, "");
    assert_eq!(status(&mut runner), (Cause::AwaitingOutcomes, true));
}

#[test]
fn a_rollout_is_held_as_soon_as_a_minority_slice_stalls_and_status_names_it() {
    let mut runner = Runner::new();
    runner.sees(0..580, &[("site", "north")]).sees(580..600, &[("site", "south")]);
    runner.apply(vec![Spec::Policy(crate::sequential::built_in())]).act("r1", PUBLISH);
    let mut reached = BTreeSet::new();
    while !runner.explain("r1").waits.concat().contains("site south: ") {
        for device in runner.offered(600, "r1").into_iter().filter(|device| reached.insert(*device)) {
            runner.offer(device);
            runner.notes(device, "r1", if device < 580 { Succeeded } else { Downloading }, "");
        }
        play(&mut runner, 0..0, 1, |_| &[]);
        assert!(runner.now.since(START).as_millis() < 30_000 * HOUR, "{:?}", runner.explain("r1"));
    }
    play(&mut runner, 0..0, 1, |_| &[]);
    let statuses = Statuses::new(&runner.state, runner.now);
    let status = statuses.of(runner.release("r1"), None);
    assert!(status.to_string().starts_with("Held") && status.to_string().contains("(site south)"), "{status}");
    assert_eq!(status.command().unwrap(), "tidegate rollout outcomes r1 --by site");
    assert_eq!(play(&mut runner, 0..580, 20, |_| &[Succeeded]).len(), 580, "the others go on");
    assert!(runner.release("r1").rollout.held().is_some() && runner.offered(600, "r1").split_off(&580).is_subset(&reached));
    play(&mut runner, 0..600, 12, |_| &[Succeeded]);
    runner.expect("r1", "Completed all -");
}

#[test]
fn an_absent_slice_does_not_block_completion_and_keeps_its_canaries() {
    for (attribute, live, absent) in [("model", 40, 600), ("model", 300, 200), ("carrier", 300, 200)] {
        let all = live + absent;
        let mut runner = completed_without_slice(attribute, live, all);
        assert!(has_waitlist(&runner, "r1"), "{attribute}, {live}");
        let harmed = comes_back(&mut runner, live..all, &[Rebooting]).len();
        assert!((1..=10).contains(&harmed), "{attribute}, {live}: {harmed}");
    }
}

#[test]
fn devices_whose_version_has_no_release_have_their_own_canaries() {
    let mut runner = Runner::new();
    runner.sees(0..200, &[]).reported(0..40, "r0", EventKind::Running);
    runner.apply(vec![Spec::Policy(crate::sequential::built_in())]).act("r1", PUBLISH);
    assert_eq!(play(&mut runner, 0..40, 20, |_| &[Succeeded]).len(), 40);
    assert_eq!(comes_back(&mut runner, 40..200, &[Rebooting]).len(), 10);
    assert!(runner.explain("r1").waits.concat().contains("previous release (unknown): "));
}

#[test]
fn few_absent_targets_need_no_waitlist() {
    let runner = completed_without(4);
    assert!(!has_waitlist(&runner, "r1"));
    assert_eq!(runner.offered(6, "r1").len(), 6);
}

#[test]
fn a_slot_is_withheld_while_reports_cannot_be_judged() {
    let mut runner = completed_without(200);
    runner.refresh(100);
    runner.settle();
    let snapshot = snapshot(&runner);
    assert_eq!(decide(&snapshot, &request(Some("d100")), runner.now).reason, Reason::OfferLatest);
    assert_eq!(decide_unmonitored(&snapshot, &request(Some("d100")), Query::Update, runner.now).reason, Reason::SnapshotStale);
}

#[test]
fn advancing_ends_the_waitlist() {
    let mut runner = completed_without(200);
    assert_eq!(runner.act("r1", ADVANCE).offered(202, "r1").len(), 202);
    assert!(!has_waitlist(&runner, "r1"));
}

#[test]
fn the_waitlist_ends_when_its_devices_leave_the_active_window() {
    let mut runner = completed_without(200);
    let window = runner.state.catalog().products()["os"].body.active_window.as_millis() / 1_000;
    assert!(has_waitlist(runner.at(window - HOUR), "r1"));
    assert!(!has_waitlist(runner.at(window + HOUR), "r1"));
}

#[test]
fn a_newer_release_takes_over_the_waitlist_and_its_devices_get_no_earlier_one() {
    let mut runner = completed_without(200);
    let policy = Policy { release: release_id("r2"), ..built_in() };
    runner.apply(vec![Spec::Bundle(bundle("b2")), Spec::Release(Box::new(release(2))), Spec::Policy(policy)]).act("r2", PUBLISH);
    assert!(runner.offered(202, "r1").split_off(&2).is_empty(), "while r2 is in its canary stage");
    for _ in 0..72 {
        (0..2).for_each(|device| runner.refresh(device));
        runner.settle();
        runner.offered(2, "r2").into_iter().for_each(|device| _ = runner.reports(device, "r2", Succeeded, ""));
        runner.at(runner.now.since(START).as_millis() / 1_000 + HOUR / 3);
    }
    runner.expect("r2", "Completed all -");
    assert_eq!((has_waitlist(&runner, "r1"), has_waitlist(&runner, "r2")), (false, true));
    assert!(runner.offered(202, "r1").split_off(&2).is_empty());
    assert!(runner.act("r2", Verb::Pause).offered(202, "r1").split_off(&2).is_empty());
    runner.act("r2", Verb::Withdraw { revert_to: None, revert_share: Ppm::EVERYBODY, open_barrier: false });
    assert!(has_waitlist(&runner, "r1"), "it comes back");
    assert!((1..=10 + 3 * 2).contains(&comes_back(&mut runner, 2..202, &[Rebooting]).len()));
}

#[test]
fn the_copy_in_a_new_environment_keeps_the_waitlist() {
    let mut runner = Runner::with(built_in());
    play(runner.sees(0..202, &[("env", "prod")]), 0..2, 24, |_| &[Succeeded]);
    let copy = |number| {
        let (id, previous) = (release_id(&format!("r{number}@prod")), (number > 0).then(|| release_id("r0@prod")));
        let spec = ReleaseSpec {
            id,
            cohort: cohort_id("prod"),
            adopt: true,
            previous: previous.into_iter().collect(),
            ..release(number)
        };
        Spec::Release(Box::new(spec))
    };
    runner.apply(vec![Spec::Cohort(Cohort { rules: vec![of_env("prod")], ..cohort("prod") }), copy(0), copy(1)]);
    assert_eq!((has_waitlist(&runner, "r1"), has_waitlist(&runner, "r1@prod")), (false, true));
    runner.at(25 * HOUR);
    (2..202).for_each(|device| runner.refresh(device));
    runner.settle();
    let snapshot = snapshot(&runner);
    let is_offered = |key: &String| {
        let request = Request { bundle: Some("b0"), attributes: &[("env", "prod")], ..request(Some(key)) };
        decide(&snapshot, &request, runner.now).target.is_some()
    };
    assert!((1..=10).contains(&(2..202).map(|device| format!("d{device}")).filter(is_offered).count()));
}

#[test]
fn the_waitlist_ends_even_if_no_gate_may_pass_by_itself() {
    let mut runner = completed_without(200);
    let mut parts = runner.state.parts();
    parts.trust.products.insert(os(), ProductTrust { review: true, ..ProductTrust::default() }.into());
    runner.state = tidegate_machine::State::from_parts(parts).unwrap();
    assert_eq!(comes_back(&mut runner, 2..202, &[Succeeded]).len(), 200);
}

#[test]
fn under_review_anonymous_reports_admit_nobody_after_the_canaries() {
    let mut runner = with_fleet(built_in(), 200);
    for review in [true, false] {
        let mut parts = runner.state.parts();
        parts.trust.products.insert(os(), ProductTrust { review, ..ProductTrust::default() }.into());
        runner.state = tidegate_machine::State::from_parts(parts).unwrap();
        assert_eq!(comes_back(&mut runner, 0..200, &[Succeeded]).len() == 10, review);
        assert_eq!(runner.release("r1").rollout.was_completed, !review);
    }
}

/// The first 250 of 1,000 devices have a window of six hours that opens this many hours after the start.
fn with_window(opens_after_hours: u64, policy: Policy) -> Runner {
    let hour = (START.as_millis().cast_unsigned() / 1_000 / HOUR + opens_after_hours) % 24;
    let selector = Selector { devices: (0..250).map(|number| key(&format!("d{number}"))).collect(), ..Selector::default() };
    let window = Window { cron: format!("0 {hour} * * *"), duration: tidegate_model::Span::from_secs(6 * HOUR), timezone: None };
    let hold = HoldSpec { window: Some(window), ..hold("night", HoldKind::Window, HoldScope::Selector(selector)) };
    let mut runner = Runner::new();
    runner.sees(0..1_000, &[]).apply(vec![Spec::Hold(hold), Spec::Policy(policy)]).act("r1", PUBLISH);
    runner
}

#[test]
fn devices_with_a_window_have_their_own_canaries_before_and_after_completion() {
    for opens_after_hours in [0, 3, 12] {
        let mut runner = with_window(opens_after_hours, built_in());
        let reached = play(&mut runner, 0..1_000, 20, |device| if device < 250 { &[Rebooting] } else { &[Succeeded] });
        assert!((1..=10).contains(&reached.range(..250).count()), "after {opens_after_hours} hours: {reached:?}");
        assert_eq!(runner.release("r1").rollout.state, RolloutState::Paused);
        assert_eq!(runner.release("r1").rollout.was_completed, opens_after_hours == 12);
        assert!(runner.explain("r1").waits.concat().contains("devices with a maintenance window: "));

        let mut runner = with_window(opens_after_hours, built_in());
        assert_eq!(play(&mut runner, 0..1_000, 44, |_| &[Succeeded]).len(), 1_000);
        assert!(!has_waitlist(runner.expect("r1", "Completed all -"), "r1"));
    }
}

#[test]
fn the_stage_before_a_widening_waits_for_the_canaries_of_its_devices_with_a_window() {
    let (mut widened, selector) =
        (built_in(), Selector { devices: (0..900).map(|number| key(&format!("d{number}"))).collect(), ..Selector::default() });
    let narrow = |stage: Stage| Stage { name: format!("test-{}", stage.name), selector: selector.clone(), ..stage };
    widened.stages.splice(..0, built_in().stages.into_iter().map(narrow));
    let mut runner = with_window(12, widened.clone());
    let reached = play(&mut runner, 0..1_000, 20, |device| if device < 250 { &[Rebooting] } else { &[Succeeded] });
    assert!((1..=10).contains(&reached.range(..250).count()), "{reached:?}");
    assert_eq!(play(&mut with_window(12, widened), 0..1_000, 44, |_| &[Succeeded]).len(), 1_000);
}

/// Two devices have proven the release in `test`, 200 more of it were away, and it has been widened to `to`, which has 100 others.
fn widened_with_waitlist(to: &Selector) -> Runner {
    let stages = |prefix: &str, selector: &Selector| -> Vec<Stage> {
        let narrow = |stage: Stage| Stage { name: format!("{prefix}-{}", stage.name), selector: selector.clone(), ..stage };
        built_in().stages.into_iter().map(narrow).collect()
    };
    let mut policy = Policy { stages: stages("test", &of_devices(0..202)), ..built_in() };
    let mut runner = with_fleet(policy.clone(), 302);
    play(&mut runner, 0..2, 24, |_| &[Succeeded]);
    assert!(has_waitlist(&runner, "r1"));
    policy.stages.extend(stages("wider", to));
    runner.apply(vec![Spec::Policy(policy)]);
    runner
}

pub fn of_devices(numbers: Range<usize>) -> Selector {
    Selector { devices: numbers.map(|number| key(&format!("d{number}"))).collect(), ..Selector::default() }
}

#[test]
fn a_waitlist_outlives_a_widening() {
    for to in [of_devices(202..302), Selector::default()] {
        let mut runner = widened_with_waitlist(&to);
        assert_eq!((runner.offered(202, "r1").len(), has_waitlist(&runner, "r1")), (2, true));
        // With 20 of the others online, they need a waitlist too.
        assert_eq!(play(&mut runner, 202..222, 24, |_| &[Succeeded]).len(), 20);
        assert!(has_waitlist(&runner, "r1"));
        let harmed = comes_back(&mut runner, 2..202, &[Rebooting]).len();
        assert!((1..=10).contains(&harmed), "the other targets earn them no slots: {harmed}");
        assert_eq!(runner.release("r1").rollout.state, RolloutState::Paused);

        let mut runner = widened_with_waitlist(&to);
        assert_eq!(play(&mut runner, 2..302, 48, |_| &[Succeeded]).len(), 300);
        assert!(!has_waitlist(&runner, "r1"));
    }
}

#[test]
fn a_carried_waitlist_outlives_the_advance_of_the_added_stages() {
    for (to, bakes_before) in [(of_devices(202..302), 0), (of_devices(202..302), 4), (Selector::default(), 0)] {
        let mut runner = widened_with_waitlist(&to);
        let mut updated = play(&mut runner, 202..302, bakes_before, |_| &[Succeeded]).len();
        while runner.release("r1").rollout.stage_state != StageState::Passed {
            runner.act_because("r1", ADVANCE, "urgent");
        }
        updated = updated.max(play(&mut runner, 202..302, 4, |_| &[Succeeded]).len());
        assert!(updated == 100 && has_waitlist(&runner, "r1"), "{updated}");
        let harmed = comes_back(&mut runner, 2..202, &[Rebooting]).len();
        assert!((1..=10).contains(&harmed), "{harmed}");
        runner.act_because("r1", Verb::Resume { acknowledge: true }, "known").act("r1", ADVANCE);
        assert_eq!(runner.offered(302, "r1").len(), 302);
    }
}

#[test]
fn status_says_whether_listed_devices_are_online_also_if_they_returned_during_a_widening() {
    let is_online = |runner: &mut Runner| {
        let counters = runner.cluster.controller.counters(
            &runner.cluster.state,
            &runner.cluster.fleet_state,
            &[release_id("r1")],
            runner.cluster.now,
        );
        Statuses::new(&runner.state, runner.now).of(runner.release("r1"), counters.values().next()).has(Cause::WaitlistOnline)
    };
    let mut runner = completed_without(200);
    assert!(!is_online(&mut runner));
    play(&mut runner, 2..202, 1, |_| &[Succeeded]);
    assert!(is_online(&mut runner));

    let mut runner = widened_with_waitlist(&of_devices(202..302));
    while runner.release("r1").rollout.stage_state != StageState::Passed {
        assert!(!is_online(&mut runner));
        play(&mut runner, 2..302, 1, |_| &[Succeeded]);
    }
    assert!(is_online(&mut runner));
}
