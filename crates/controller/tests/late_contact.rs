//! Checks as evidence after the last stage: on a waitlist, and after completion.

use tidegate_controller::status::{Cause, Statuses};
use tidegate_fleet::EventKind::{Deferred, Installing, RolledBackLocally, Succeeded};
use tidegate_model::{HeldCause, Policy, RolloutState, Selector, Stage, StageState, Verb};

use crate::fleet::{Act, COMPLETED, Fleet, IS_CUT_OFF, STEP, SUCCEEDS, Script};
use crate::support::{HOUR, release_id};
use crate::waitlist::of_devices;

#[test]
fn a_completed_release_that_cuts_off_its_waitlist_is_held_in_every_status() {
    let mut fleet = Fleet { rare: 40, is_cut: |device, secs| device < 40 && (1..30 * HOUR).contains(&secs), ..Fleet::new(100) };
    fleet.play(30, |_| SUCCEEDS).runner.expect("r1", COMPLETED);
    assert_eq!(fleet.play(8, |_| SUCCEEDS).offered.len(), 70);
    let (runner, id) = (&mut fleet.runner, release_id("r1"));
    let counters = runner.counters(&id).unwrap();
    let statuses = Statuses::new(&runner.state, runner.now);
    for counters in [Some(&counters), None] {
        let status = statuses.of(runner.release("r1"), counters);
        assert!(
            status.cause() == Cause::NoReports && status.held.is_some() && !status.to_string().contains("advance"),
            "{status}"
        );
    }
}

#[test]
fn a_held_waitlist_continues_when_its_devices_return() {
    const RETURNS: Script = &[(0, Act::Report(Succeeded)), (0, Act::GoOffline), (9 * HOUR, Act::GoOnline)];
    let mut fleet =
        Fleet { is_cut: |device, secs| device >= 2 && (1..30 * HOUR).contains(&secs), ..Fleet::new(200) }.introduced();
    fleet.play(29, |_| SUCCEEDS).runner.expect("r1", COMPLETED);
    assert_eq!(fleet.play(8, |_| RETURNS).held(), Some(HeldCause::NoReports));
    assert_eq!(fleet.play(24, |_| SUCCEEDS).offered.len(), 200);
    assert_eq!(fleet.runner.release("r1").rollout.held, None);
}

#[test]
fn devices_that_a_completed_release_has_cut_off_are_silent_after_its_rollback() {
    let mut fleet = Fleet { rare: 40, is_cut: |device, secs| device < 40 && (1..30 * HOUR).contains(&secs), ..Fleet::new(100) };
    fleet.play(38, |_| SUCCEEDS).runner.expect("r1", COMPLETED);
    crate::rollback::roll_back(&mut fleet.runner, "r1", None, false).unwrap();
    assert_eq!(fleet.succeeded_and_silent(), (60, 10));
}

/// The first 100 devices have checked only once when the rollout completes. The nodes measure them three hours after their return.
fn with_unmeasured_waitlist(size: usize, rare: usize) -> Fleet {
    let is_cut = |device, secs| device < 100 && (1..60 * HOUR).contains(&secs);
    let is_regular = |device, secs| device >= 100 || secs >= 63 * HOUR;
    let mut fleet = Fleet { rare, is_cut, is_regular, ..Fleet::new(size) }.polling().introduced();
    assert_eq!(fleet.play(59, |_| SUCCEEDS).runner.shows("r1"), COMPLETED, "{}", fleet.status());
    fleet
}

#[test]
fn the_canaries_of_a_waitlist_must_check_if_the_devices_behind_them_do() {
    // A model of their own, or a fault that nothing which they report explains.
    for (size, rare, slots) in [(160, 100, 10), (104, 0, 18)] {
        let mut fleet = with_unmeasured_waitlist(size, rare);
        fleet.play(12, |_| IS_CUT_OFF);
        let harmed = fleet.offered.range(..100).count();
        assert!(harmed <= slots && fleet.held() == Some(HeldCause::NoReports), "{harmed}: {}", fleet.status());
        assert_eq!(fleet.succeeded_and_silent(), (size as u64 - 100, harmed as u64));
    }
    let mut fleet = with_unmeasured_waitlist(160, 0);
    (0..12).for_each(|_| assert_eq!(fleet.play(1, |_| SUCCEEDS).held(), None));
    assert_eq!(fleet.offered.len(), 160);
}

#[test]
fn devices_that_return_to_a_waitlist_one_at_a_time_are_not_all_proven_by_time() {
    const fn returns_at(device: usize) -> u64 {
        60 * HOUR + device as u64 * 2 * STEP
    }
    // Scripts that the nodes never measure all get the release.
    let habits: [fn(usize, u64) -> bool; 2] =
        [|device, secs| device >= 60 || secs >= returns_at(device) + HOUR, |device, _| device >= 60];
    for (is_regular, expected) in habits.into_iter().zip([10..=30, 60..=60]) {
        let is_cut = |device, secs| device < 60 && (1..returns_at(device)).contains(&secs);
        let mut fleet = Fleet { is_cut, is_regular, ..Fleet::new(64) }.polling().introduced();
        fleet.play(59, |_| SUCCEEDS).runner.expect("r1", COMPLETED);
        let reached = fleet.play(30, |_| IS_CUT_OFF).offered.range(..60).count();
        assert!(expected.contains(&reached) && fleet.held().is_some() == (reached < 60), "{reached}: {}", fleet.status());
    }
}

#[test]
fn the_first_regular_device_on_a_waitlist_decides_if_few_wait_at_a_time() {
    const fn returns_at(device: usize) -> u64 {
        60 * HOUR + device as u64 * 4 * STEP
    }
    for (rare, expected) in [(30, 11..=13), (0, 30..=30)] {
        let is_cut = |device, secs| device < 30 && (1..returns_at(device)).contains(&secs);
        let is_regular = |device, secs| device >= 30 || secs >= returns_at(device) + HOUR;
        let mut fleet = Fleet { is_cut, is_regular, rare, ..Fleet::new(if rare > 0 { 36 } else { 32 }) }.polling().introduced();
        fleet.play(59, |_| SUCCEEDS).runner.expect("r1", COMPLETED);
        let was_held = (0..30).filter(|_| fleet.play(1, |_| SUCCEEDS).held().is_some()).count() > 0;
        let reached = fleet.offered.range(..30).count();
        assert!(expected.contains(&reached), "{reached}: {}", fleet.status());
        assert_eq!((was_held, fleet.held().is_some()), (rare > 0, rare > 0), "{}", fleet.status());
    }
}

#[test]
fn scripts_stay_proven_when_regular_devices_return_to_a_waitlist() {
    let is_cut = |device, secs| device < 200 && (1..30 * HOUR).contains(&secs);
    let mut fleet = Fleet { is_cut, is_regular: |device, _| device < 200, ..Fleet::new(220) }.introduced();
    fleet.play(29, |turn| if turn % 2 == 0 { SUCCEEDS } else { IS_CUT_OFF }).runner.expect("r1", COMPLETED);
    (0..16).for_each(|_| assert_eq!(fleet.play(1, |_| SUCCEEDS).held(), None, "{}", fleet.status()));
    assert_eq!(fleet.offered.len(), 220);
}

#[test]
fn a_completed_release_is_closed_once_it_has_cut_off_most_devices() {
    let completed = || {
        let mut fleet =
            Fleet { is_cut: |device, secs| device >= 2 && (1..30 * HOUR).contains(&secs), ..Fleet::new(5) }.introduced();
        fleet.play(29, |_| SUCCEEDS).runner.expect("r1", COMPLETED);
        assert!(fleet.runner.release("r1").rollout.dismissed.is_empty(), "there is no waitlist");
        fleet
    };
    let mut fleet = completed();
    assert_eq!(fleet.play(4, |_| IS_CUT_OFF).succeeded_and_silent(), (2, 3));
    assert_closed_until_accepted(&mut fleet);

    let mut fleet = completed();
    fleet.play(4, |turn| if turn == 4 { IS_CUT_OFF } else { SUCCEEDS }).runner.expect("r1", COMPLETED);
    assert!(fleet.status().contains("1 missing, 4 healthy") && fleet.succeeded_and_silent() == (4, 1), "{}", fleet.status());
    let logged = fleet.logged_checks;
    assert_eq!(fleet.play(5, |_| SUCCEEDS).logged_checks, logged);
}

#[test]
fn a_completed_release_is_closed_once_it_has_cut_off_clearly_more_than_a_quarter() {
    for (cut_off, is_closed) in [(5, false), (14, true)] {
        let mut fleet = with_latecomers();
        fleet.play(4, |turn| if turn < 15 + cut_off { IS_CUT_OFF } else { SUCCEEDS }).runner.expect("r1", COMPLETED);
        assert_eq!(fleet.runner.release("r1").rollout.is_closed(), is_closed, "{}", fleet.status());
    }
}

#[test]
fn a_completed_release_opens_again_when_its_devices_return() {
    const RETURNS: Script = &[(0, Act::Report(Succeeded)), (0, Act::GoOffline), (6 * HOUR, Act::GoOnline)];
    let mut fleet = with_latecomers();
    assert!(fleet.play(4, |_| RETURNS).runner.release("r1").rollout.is_closed(), "{}", fleet.status());
    fleet.size += 5;
    assert_eq!(fleet.play(2, |_| SUCCEEDS).offered.len(), 30);
    assert_eq!((fleet.play(4, |_| SUCCEEDS).offered.len(), fleet.held()), (35, None));
}

#[test]
fn no_rollback_leads_to_a_closed_release_by_itself() {
    let mut fleet = with_latecomers();
    let runner = &mut fleet.play(4, |_| IS_CUT_OFF).runner;
    runner.act("r2", crate::support::PUBLISH);
    let target = tidegate_machine::rollback::last_healthy(runner.state.catalog(), runner.release("r2"));
    assert_eq!(target.map(|it| it.id.as_str()), Some("r0"));
}

#[test]
fn a_critical_release_that_cuts_off_its_devices_is_paused_because_it_bypasses_a_hold() {
    let mut fleet = Fleet::new(30);
    let critical = tidegate_model::ReleaseSpec { urgency: tidegate_model::Urgency::Critical, ..crate::support::release(1) };
    fleet.runner.apply(vec![tidegate_model::Spec::Release(Box::new(critical))]).act_because("r1", Verb::Complete, "urgent");
    assert_paused_until_acknowledged(fleet.introduced().play(8, |_| IS_CUT_OFF));
}

#[test]
fn a_release_that_awaits_its_completion_is_closed_once_it_has_cut_off_most_devices() {
    let policy = Policy { auto_complete: false, ..crate::sequential::built_in() };
    let mut fleet =
        Fleet { is_cut: |device, secs| device >= 2 && (1..30 * HOUR).contains(&secs), ..Fleet::with(policy, 5) }.introduced();
    let passed = fleet.play(29, |_| SUCCEEDS).runner.shows("r1");
    assert_eq!(fleet.runner.release("r1").rollout.stage_state, StageState::Passed, "{passed}");
    assert_closed_until_accepted(fleet.play(8, |_| IS_CUT_OFF));
}

#[test]
fn the_reports_of_new_devices_are_weaker_evidence_after_the_last_gate() {
    let policy = Policy { auto_complete: false, ..crate::sequential::built_in() };
    let mut fleet = Fleet { is_regular: |device, _| device < 5, ..Fleet::with(policy, 5) }.introduced();
    assert!(!fleet.play(29, |_| SUCCEEDS).status().contains("weaker evidence"), "{}", fleet.status());
    fleet.size += 3;
    assert!(fleet.play(8, |_| IS_CUT_OFF).status().contains("weaker evidence: 3 of"), "{}", fleet.status());
}

#[test]
fn the_status_of_a_completed_release_explains_acknowledged_missing_devices() {
    let mut fleet = with_latecomers();
    assert_closed_until_accepted(fleet.play(12, |_| IS_CUT_OFF));
    assert!(fleet.status().contains("acknowledged failures: 15, including any missing"), "{}", fleet.status());
}

#[test]
fn after_the_last_gate_only_reported_failures_roll_back_automatically() {
    const DIES: Script = &[(0, Act::Report(Installing)), (0, Act::GoOffline)];
    const FAILS: Script = &[(0, Act::Report(RolledBackLocally))];
    // Sixty devices need a waitlist, and twenty do not.
    for (size, auto_complete) in [(60, true), (60, false), (20, true), (20, false)] {
        for (script, state) in [(DIES, RolloutState::Paused), (FAILS, RolloutState::RolledBack)] {
            let automatic = crate::continuous::continuous("r1", |gate| {
                (gate.auto_rollback, gate.trust_anonymous_reports) = (true, true);
            });
            let is_cut = |device, secs| device >= 8 && (1..30 * HOUR).contains(&secs);
            let mut fleet = Fleet { is_cut, ..Fleet::with(Policy { auto_complete, ..automatic }, size) }.introduced();
            assert_eq!(fleet.play(29, |_| SUCCEEDS).runner.release("r1").rollout.dismissed.is_empty(), size == 20);
            fleet.play(24, |_| script);
            assert_eq!(fleet.runner.release("r1").rollout.state, state, "{size} {auto_complete}: {}", fleet.status());
        }
    }
}

#[test]
fn devices_that_all_go_offline_after_the_last_gate_stop_nothing_but_are_not_called_healthy() {
    let policy = Policy { auto_complete: false, ..crate::sequential::built_in() };
    let mut fleet = Fleet { is_cut: |_, secs| secs >= 30 * HOUR, ..Fleet::with(policy, 30) }.introduced();
    assert!(fleet.play(29, |_| SUCCEEDS).status().contains("30 healthy"), "{}", fleet.status());
    assert!(!fleet.runner.with_status("r1", |status| status.has(Cause::DevicesOffline)));
    let status = fleet.play(12, |_| SUCCEEDS).status();
    assert!(fleet.runner.with_status("r1", |status| status.has(Cause::DevicesOffline) && status.is_offered()));
    assert!(status.contains("30 of 30 sampled devices are offline") && !status.contains("30 healthy"), "{status}");
    assert_eq!(fleet.runner.release("r1").rollout.state, RolloutState::Active);
}

#[test]
fn a_release_that_was_advanced_to_everybody_is_closed_once_it_has_cut_off_most_devices() {
    // The canaries are missing after the advance, or before it.
    for hours in [0, 8] {
        let mut fleet = Fleet::new(40).introduced();
        fleet.play(hours, |_| IS_CUT_OFF).runner.act_because("r1", Verb::Advance { domain: None }, "urgent");
        assert!(fleet.play(8, |_| IS_CUT_OFF).runner.release("r1").rollout.is_closed(), "{}", fleet.status());
        assert_eq!(fleet.runner.decision("new", &[]), "NOT_IN_PHASE");
        // Skipping the last gate does not accept their loss.
        fleet.runner.act_because("r1", Verb::Advance { domain: None }, "urgent");
        assert_closed_until_accepted(&mut fleet);
    }
}

#[test]
fn canaries_without_a_known_interval_stay_missing_after_an_advance() {
    let mut fleet = Fleet { is_regular: |_, secs| secs >= 4 * STEP, ..Fleet::new(300) };
    assert!(fleet.play(12, |_| IS_CUT_OFF).status().contains("10 missing"), "{}", fleet.status());
    fleet.runner.act_because("r1", Verb::Advance { domain: None }, "urgent");
    assert!(fleet.status().contains("10 missing"), "{}", fleet.status());
    assert!(fleet.runner.release("r1").rollout.is_closed());
}

#[test]
fn the_status_of_a_completed_release_names_a_first_failure() {
    let mut fleet = Fleet::new(20).introduced();
    fleet.play(29, |_| SUCCEEDS).runner.expect("r1", COMPLETED);
    fleet.check(20, true);
    fleet.runner.reports(20, "r1", tidegate_fleet::EventKind::Failed, "");
    assert!(fleet.status().contains("failed once and may retry: 1;"), "{}", fleet.status());
}

#[test]
fn a_release_with_a_waitlist_is_paused_once_it_has_cut_off_the_devices_that_need_no_slot() {
    for (new, is_paused) in [(3, false), (8, true)] {
        let mut fleet = Fleet { is_cut: |device, secs| (40..200).contains(&device) && secs > 0, ..Fleet::new(200) }.introduced();
        fleet.play(29, |_| SUCCEEDS).runner.expect("r1", COMPLETED);
        let rollout = &fleet.runner.release("r1").rollout;
        assert_eq!((rollout.dismissed.len(), rollout.open_boards.len()), (160, 1));
        fleet.size += new;
        fleet.play(8, |_| IS_CUT_OFF);
        if is_paused {
            assert_paused_until_acknowledged(&mut fleet);
        } else {
            fleet.runner.expect("r1", COMPLETED);
            assert!(fleet.status().contains("3 missing"), "{}", fleet.status());
        }
    }
}

#[test]
fn a_widened_release_is_paused_once_it_has_cut_off_new_targets_of_a_passed_stage() {
    for (wider, new) in [(of_devices(0..98), 12), (Selector::default(), 12), (of_devices(0..98), 3)] {
        let mut policy = crate::sequential::built_in();
        let test = |it: &Stage| Stage { name: format!("test-{}", it.name), selector: of_devices(98..200), ..it.clone() };
        let added = policy.stages.iter().map(|stage| Stage { selector: wider.clone(), ..stage.clone() });
        policy.stages = policy.stages.iter().map(test).chain(added).collect();
        let mut fleet = Fleet::with(policy, 100).introduced();
        assert!((0..100).any(|_| fleet.play_steps(1, |_| SUCCEEDS).runner.release("r1").rollout.stage_index == 2));
        fleet.size += new;
        fleet.play(8, |_| IS_CUT_OFF);
        if new == 3 {
            assert_eq!(fleet.held(), Some(HeldCause::NoReports), "the ten missing canaries had slots");
        } else {
            assert_paused_until_acknowledged(&mut fleet);
        }
    }
}

fn assert_closed_until_accepted(fleet: &mut Fleet) {
    assert!(fleet.runner.release("r1").rollout.is_closed(), "{}", fleet.status());
    assert_eq!(fleet.runner.decision("new", &[]), "NOT_IN_PHASE");
    assert_eq!(fleet.runner.with_status("r1", |status| status.cause()), Cause::NoReports);
    assert!(fleet.runner.try_act("r1", crate::support::ADVANCE, None).is_err(), "it takes a reason");
    fleet.runner.act_because("r1", crate::support::ADVANCE, "retired");
    assert_eq!(fleet.play(8, |_| SUCCEEDS).held(), None, "{}", fleet.status());
}

fn assert_paused_until_acknowledged(fleet: &mut Fleet) {
    let rollout = &fleet.runner.release("r1").rollout;
    assert!(rollout.state == RolloutState::Paused && rollout.reason == "MORE_SILENT", "{}", fleet.runner.shows("r1"));
    fleet.runner.act_because("r1", Verb::Resume { acknowledge: true }, "retired");
    assert!(!fleet.play(8, |_| SUCCEEDS).runner.release("r1").rollout.gate_failed, "{}", fleet.status());
}

/// Half of 30 devices return after completion, and need no slot.
fn with_latecomers() -> Fleet {
    let mut fleet =
        Fleet { is_cut: |device, secs| device >= 15 && (1..30 * HOUR).contains(&secs), ..Fleet::new(30) }.introduced();
    fleet.play(29, |_| SUCCEEDS).runner.expect("r1", COMPLETED);
    assert!(fleet.runner.release("r1").rollout.dismissed.is_empty(), "there is no waitlist");
    fleet
}

#[test]
fn a_completed_release_is_paused_once_devices_die_while_they_install_it() {
    const AT_ONCE: Script = &[(0, Act::Report(Installing)), (0, Act::GoOffline)];
    const AFTER_WAITING: Script = &[(0, Act::Report(Installing)), (6 * HOUR, Act::GoOffline)];
    let mut fleet = with_latecomers();
    assert!(fleet.play(4, |_| AT_ONCE).runner.release("r1").rollout.is_closed(), "{}", fleet.status());
    fleet.play(8, |_| AT_ONCE).runner.expect("r1", "Paused all - MORE_SILENT");
    fleet.runner.act_because("r1", Verb::Resume { acknowledge: true }, "retired");
    fleet.play(12, |_| AT_ONCE).runner.expect("r1", "Completed all - retired");
    // These may only have been switched off.
    assert_closed_until_accepted(with_latecomers().play(12, |_| AFTER_WAITING));
}

#[test]
fn after_completion_the_checks_of_devices_that_wait_are_logged_ever_more_rarely() {
    const WAITS: Script = &[(0, Act::Report(Installing))];
    let mut fleet = with_latecomers();
    let mut logged_on = |_| {
        let before = fleet.logged_checks;
        fleet.play(24, |_| WAITS).runner.expect("r1", COMPLETED);
        assert!(!fleet.status().contains("missing"), "{}", fleet.status());
        (fleet.logged_checks - before) / 15
    };
    let per_device = [0, 1, 2].map(&mut logged_on);
    assert!(per_device[0] <= 12 && per_device[1] <= 2 && per_device[2] <= 1, "{per_device:?} of 72 a day");
}

#[test]
fn an_outage_of_the_cluster_closes_no_completed_release_whose_devices_wait() {
    const WAITS: Script = &[(0, Act::Report(Installing))];
    let mut fleet = with_latecomers();
    let from = fleet.play(3, |_| WAITS).secs;
    fleet.secs += 6 * HOUR;
    crate::grace::outage(&mut fleet.runner, from, fleet.secs).expect("r1", COMPLETED);
    let mut lost =
        Fleet { runner: fleet.runner.clone(), offered: fleet.offered.clone(), is_cut: |device, _| device >= 15, ..fleet };
    let is_closed = |fleet: &mut Fleet| fleet.play(3, |_| WAITS).runner.release("r1").rollout.is_closed();
    assert_eq!([&mut fleet, &mut lost].map(is_closed), [false, true]);
}

#[test]
fn a_few_devices_that_are_switched_off_while_they_wait_stop_no_completed_release() {
    const IS_SWITCHED_OFF: Script = &[(0, Act::Report(Installing)), (2 * HOUR, Act::GoOffline)];
    let mut fleet = with_latecomers();
    fleet.play(24, |turn| if turn < 20 { IS_SWITCHED_OFF } else { SUCCEEDS }).runner.expect("r1", COMPLETED);
    assert!(fleet.status().contains("5 missing"), "{}", fleet.status());
}

#[test]
fn a_slice_that_has_only_deferred_keeps_its_canary_limit_after_completion() {
    for (rare, has_waitlist) in [(25, true), (8, false)] {
        let mut fleet = Fleet { rare, rare_script: &[(0, Act::Report(Deferred))], ..Fleet::new(75) }.introduced();
        fleet.play(30, |_| SUCCEEDS).runner.expect("r1", COMPLETED);
        assert_eq!(fleet.offered.len(), 75, "every device has had a turn");
        assert_eq!(fleet.runner.offered(rare, "r1").len(), rare.min(10));
        assert_eq!(!fleet.runner.release("r1").rollout.dismissed.is_empty(), has_waitlist);
    }
}

#[test]
fn a_report_stays_weaker_evidence_after_completion_until_its_device_checks() {
    const RETURNS: Script = &[(0, Act::Report(Succeeded)), (0, Act::GoOffline), (4 * HOUR, Act::GoOnline)];
    let is_cut = |device, secs| device >= 2 && (1..30 * HOUR).contains(&secs);
    let mut fleet = Fleet { is_cut, is_regular: |device, _| device < 2, ..Fleet::new(5) }.introduced();
    fleet.play(29, |_| SUCCEEDS).runner.expect("r1", COMPLETED);
    assert!(fleet.play(3, |_| RETURNS).status().contains("weaker evidence: 3 of"), "{}", fleet.status());
    assert!(!fleet.play(3, |_| RETURNS).status().contains("weaker evidence"), "{}", fleet.status());
}
