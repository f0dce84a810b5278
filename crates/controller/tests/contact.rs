//! Checks as evidence under the built-in policy.

use tidegate_controller::count_outcomes;
use tidegate_fleet::EventKind::{self, Deferred, Downloading, Installing, Rebooting, RolledBackLocally, Succeeded};
use tidegate_fleet::rows::FleetRow;
use tidegate_fleet::{CheckTiming, FleetState, Sighting};
use tidegate_model::cadence::{Cadence, LocalCadence};
use tidegate_model::{HeldCause, Span, Spec};

use crate::fleet::{Act, COMPLETED, Fleet, IS_CUT_OFF, STEP, SUCCEEDS, Script};
use crate::support::{HOUR, PUBLISH, Runner, after, bundle, key, os, release, release_id};

#[test]
fn devices_are_healthy_only_once_they_are_proven() {
    let bound = |fleet: &Fleet| fleet.runner.explain("r1").stages[0].excluded_percent;
    let mut fleet = Fleet::new(300);
    fleet.play(1, |_| IS_CUT_OFF);
    assert!(fleet.status().contains("admitted devices: 10 still baking") && bound(&fleet).is_none(), "{}", fleet.status());
    let mut fleet = Fleet::new(5);
    fleet.play(24, |_| SUCCEEDS).runner.expect("r1", COMPLETED);
    assert!(bound(&fleet).is_some(), "{}", fleet.status());
}

#[test]
fn missing_devices_stay_missing_when_an_operator_advances_the_stage() {
    let mut fleet = Fleet::new(60);
    fleet.play(4, |_| IS_CUT_OFF).runner.act("r1", crate::support::ADVANCE);
    assert!(fleet.status().contains("10 missing"), "{}", fleet.status());
}

#[test]
fn the_estimated_finish_stays_within_an_eighth_of_the_duration() {
    for size in [5, 150, 500] {
        let (mut fleet, mut estimates) = (Fleet::new(size).polling().introduced(), Vec::new());
        while !fleet.runner.release("r1").rollout.was_completed {
            assert!(fleet.secs < 24 * HOUR, "{}", fleet.status());
            let tidegate_virtual::Cluster { controller, state, fleet_state, now, .. } = &mut fleet.runner.cluster;
            let remaining = controller.counters(state, fleet_state, &[release_id("r1")], *now)[&release_id("r1")].remaining;
            estimates.extend(remaining.map(|remaining| fleet.secs + remaining.as_millis() / 1_000));
            fleet.play_steps(1, |_| SUCCEEDS);
        }
        let is_close = |estimate: &u64| estimate.abs_diff(fleet.secs) * 8 <= fleet.secs;
        assert!(estimates.len() > 10 && estimates.iter().all(is_close), "{size}: {} {estimates:?}", fleet.secs);
    }
}

#[test]
fn status_names_a_device_that_fails_again_after_an_acknowledgement() {
    let mut fleet = Fleet::new(60);
    fleet.play(1, |_| &[(0, Act::Report(RolledBackLocally))]);
    let status = fleet.status();
    assert!(status.contains("failed devices include d") && !status.contains("hold: repair"), "{status}");
    fleet.runner.act_because("r1", tidegate_model::Verb::Resume { acknowledge: true }, "known");
    let status = fleet.play(2, |_| &[(0, Act::Report(RolledBackLocally))]).status();
    assert!(status.contains("failed devices include d") && status.contains("hold: repair"), "{status}");
}

#[test]
fn skipping_a_gate_after_a_short_soak_gives_missing_devices_no_new_deadline() {
    let short = Span::from_secs(20);
    let mut policy = crate::continuous::continuous("r1", |gate| gate.bake = short);
    for stage in &mut policy.stages {
        if let tidegate_model::Exposure::Proven(proven) = &mut stage.exposure {
            proven.soak = short;
        }
    }
    for verb in [crate::support::ADVANCE, tidegate_model::Verb::Complete] {
        let mut fleet = Fleet { interval: 5, ..Fleet::with(policy.clone(), 60) }.introduced();
        for device in 0..60 {
            fleet.check(device, true);
            fleet.runner.notes(device, "r1", Succeeded, "");
        }
        fleet.runner.settle();
        assert!(!fleet.runner.at(STEP + 60).release("r1").rollout.gate_failed, "{}", fleet.status());
        fleet.runner.act_because("r1", verb, "urgent");
        let rollout = &fleet.runner.release("r1").rollout;
        assert!((rollout.gate_failed || rollout.is_closed()) && fleet.status().contains("60 missing"), "{}", fleet.status());
    }
}

#[test]
fn a_release_that_cuts_devices_off_after_their_success_is_held_at_its_canaries() {
    for (size, canaries) in [(5, 1), (300, 10)] {
        let mut fleet = Fleet::new(size);
        fleet.play(12, |_| IS_CUT_OFF);
        assert_eq!((fleet.offered.len(), fleet.held()), (canaries, Some(HeldCause::NoReports)));
        assert!(fleet.status().contains(&format!("{canaries} missing")), "{}", fleet.status());
        let message = fleet.runner.release("r1").rollout.held().unwrap().message;
        assert!(message.contains("tidegate rollback os --version r1") && !message.contains("advance"), "{message}");
        let counts = fleet.runner.explain("r1").counts;
        assert_eq!((counts.attempted, counts.succeeded), (canaries as u64, 0));
        let named = fleet.runner.explain("r1").waits.into_iter().find(|line| line.starts_with("missing or silent")).unwrap();
        assert!(
            fleet.offered.keys().all(|device| named.split([' ', ',', ';']).any(|key| key == format!("d{device}"))),
            "{named}"
        );
        assert!(named.ends_with("after they had reported success"), "{named}");
        let tidegate_virtual::Cluster { state, fleet_state, now, .. } = &fleet.runner.cluster;
        let outcomes = count_outcomes(state.catalog(), fleet_state, &release_id("r1"), None, *now).unwrap();
        assert_eq!(outcomes.counts.iter().map(|counts| counts.silent).sum::<u64>(), canaries as u64);
    }
}

#[test]
fn the_canaries_of_a_fleet_that_has_just_connected_must_check_like_the_others() {
    for (size, canaries) in [(5, 1), (300, 10)] {
        let fresh = || Fleet { is_regular: |_, secs| secs >= 4 * STEP, ..Fleet::new(size) };
        let mut fleet = fresh();
        fleet.play(12, |_| IS_CUT_OFF);
        assert_eq!((fleet.offered.len(), fleet.held()), (canaries, Some(HeldCause::NoReports)), "{}", fleet.status());
        assert!(fleet.status().contains(&format!("{canaries} missing")) && fleet.status().contains("missing or silent devices"));
        let tidegate_virtual::Cluster { state, fleet_state, now, .. } = &fleet.runner.cluster;
        let outcomes = count_outcomes(state.catalog(), fleet_state, &release_id("r1"), None, *now).unwrap();
        assert_eq!(outcomes.counts.iter().map(|counts| counts.silent).sum::<u64>(), canaries as u64);
        let mut fleet = fresh();
        (0..20).for_each(|_| assert_eq!(fleet.play(1, |_| SUCCEEDS).held(), None));
        fleet.runner.expect("r1", COMPLETED);
    }
}

#[test]
fn the_first_canary_earns_no_slots_by_time_while_the_others_soak() {
    const IS_CUT_OFF_LATER: Script = &[(2 * STEP, Act::Report(Succeeded)), (2 * STEP, Act::GoOffline)];
    let is_regular = |device: usize, secs| secs >= 4 * STEP && !device.is_multiple_of(4);
    let mut fleet = Fleet { is_regular, ..Fleet::new(300) };
    fleet.play(12, |turn| if turn == 0 { IS_CUT_OFF } else { IS_CUT_OFF_LATER });
    assert_eq!(fleet.offered.len(), 10, "{}", fleet.status());
}

#[test]
fn time_proves_nothing_while_the_nodes_may_still_be_measuring_the_intervals() {
    let fleet = |is_regular| Fleet { is_regular, ..Fleet::new(300) }.polling();
    let mut balanced = fleet(|_, secs| secs >= 3 * HOUR);
    balanced.play(12, |_| IS_CUT_OFF);
    assert_eq!((balanced.offered.len(), balanced.held()), (10, Some(HeldCause::NoReports)), "{}", balanced.status());

    let mut scripts = fleet(|_, _| false);
    (0..20).for_each(|_| assert_eq!(scripts.play(1, |_| IS_CUT_OFF).held(), None));
    scripts.runner.expect("r1", COMPLETED);
}

#[test]
fn scripts_that_never_check_again_do_not_hold_a_release_among_regular_devices() {
    let mut fleet = Fleet { is_regular: |device, _| device % 3 > 0, ..Fleet::new(300) };
    for _ in 0..24 {
        fleet.play(1, |_| SUCCEEDS);
        fleet.offered.iter_mut().filter(|(device, _)| *device % 3 == 0).for_each(|(_, (script, _))| *script = IS_CUT_OFF);
    }
    fleet.runner.expect("r1", COMPLETED);
}

#[test]
fn status_says_that_a_failure_has_stopped_the_growth() {
    let mut fleet = Fleet::new(300);
    fleet.play(1, |turn| if turn == 0 { &[(0, Act::Report(RolledBackLocally))] } else { SUCCEEDS });
    assert!(fleet.status().contains("admits no more devices until more outcomes are known"), "{}", fleet.status());
}

#[test]
fn a_rollback_does_not_wait_for_devices_that_were_missing_already() {
    for (hours, expected) in [(1, "PENDING 10"), (6, "OFFLINE 10")] {
        let mut fleet = Fleet::new(300);
        fleet.play(hours, |_| IS_CUT_OFF);
        crate::rollback::roll_back(&mut fleet.runner, "r1", None, false).unwrap();
        assert_eq!(crate::rollback::progress(&fleet.runner, "r1"), expected);
    }
}

#[test]
fn a_release_that_cuts_off_a_fifth_harms_at_most_twenty_five() {
    let mut fleet = Fleet::new(600);
    fleet.play(30, |turn| if turn % 5 == 4 { IS_CUT_OFF } else { SUCCEEDS });
    assert!(fleet.offered.len() / 5 <= 25 && fleet.held().is_some(), "{}: {}", fleet.offered.len(), fleet.status());
}

#[test]
fn a_few_devices_that_vanish_do_not_hold_a_good_release() {
    let mut fleet = Fleet::new(300);
    fleet.play(16, |turn| if turn % 100 == 3 { IS_CUT_OFF } else { SUCCEEDS }).runner.expect("r1", COMPLETED);
}

#[test]
fn outcomes_count_a_device_as_silent_once_status_calls_it_missing() {
    const IS_BRICKED: Script = &[(0, Act::Report(Installing)), (0, Act::GoOffline)];
    let mut fleet = Fleet::new(60);
    assert!(fleet.play(3, |_| IS_BRICKED).status().contains("10 missing"), "{}", fleet.status());
    let tidegate_virtual::Cluster { state, fleet_state, now, .. } = &fleet.runner.cluster;
    let counts = &count_outcomes(state.catalog(), fleet_state, &release_id("r1"), None, *now).unwrap().counts[0];
    assert_eq!((counts.installing, counts.silent), (0, 10));
}

#[test]
fn the_status_of_a_failed_gate_names_a_slice_only_if_that_has_the_failures() {
    const ROLLS_BACK: Script = &[(0, Act::Report(RolledBackLocally))];
    for (others, is_named) in [(SUCCEEDS, true), (ROLLS_BACK, false)] {
        let mut fleet = Fleet { rare: 60, rare_script: ROLLS_BACK, ..Fleet::new(200) };
        let message = fleet.play(12, |_| others).runner.with_status("r1", |status| status.to_string());
        assert!(message.starts_with("Stopped automatically"), "{message}");
        assert_eq!(
            [message.contains("mostly in one slice (model corgi)"), message.contains("slice")],
            [is_named; 2],
            "{message}"
        );
    }
}

#[test]
fn a_rollout_is_held_as_soon_as_status_names_a_slice_that_is_cut_off() {
    let mut fleet = Fleet { rare: 20, ..Fleet::new(2_000) };
    assert!((0..20).any(|_| fleet.play(1, |_| SUCCEEDS).status().contains("model corgi: 10 missing") || fleet.held().is_some()));
    assert_eq!(fleet.held(), Some(HeldCause::NoReports), "{}", fleet.status());
    assert!(fleet.status().contains("model corgi: devices have stopped checking"), "{}", fleet.status());
    let admitted = fleet.runner.release("r1").rollout.admitted.len();
    assert_eq!(fleet.play(3, |_| SUCCEEDS).runner.release("r1").rollout.admitted.len(), admitted);
}

#[test]
fn a_first_release_stays_at_a_hundred_devices_once_its_own_installations_are_slow() {
    const IS_SLOW: Script = &[(0, Act::Report(Downloading)), (4 * HOUR, Act::Report(Succeeded))];
    const HANGS: Script = &[(0, Act::Report(Downloading))];
    let mut fleet = Fleet::new(300);
    assert_eq!(fleet.play(20, |turn| if turn % 5 == 4 { HANGS } else { IS_SLOW }).offered.len(), 100);
    assert_eq!(Fleet::new(300).play(24, |_| IS_SLOW).offered.len(), 300);
}

#[test]
fn devices_that_wait_for_their_own_window_hold_a_rollout_only_after_a_day() {
    const AT_NIGHT: Script = &[(20 * HOUR, Act::Report(Installing)), (20 * HOUR + STEP, Act::Report(Succeeded))];
    let fleet = |has_history: bool| {
        let mut fleet = Fleet { runner: Runner::new(), ..Fleet::new(100) }.introduced();
        fleet.runner.reported(0..usize::from(has_history), "r0", Installing).at(2 * STEP);
        fleet.runner.reported(0..usize::from(has_history), "r0", Succeeded);
        fleet.runner.apply(vec![Spec::Policy(crate::sequential::built_in())]).act("r1", PUBLISH);
        Fleet { secs: 2 * STEP, ..fleet }
    };
    let was_held = |fleet: &Fleet| fleet.runner.audited.iter().any(|action| action.contains("held"));
    let hours_until_held = |mut fleet: Fleet, script| (1..=30).find(|_| was_held(fleet.play(1, |_| script)));
    assert_eq!(hours_until_held(fleet(true), AT_NIGHT), None);
    assert!(hours_until_held(fleet(true), &[]).is_some_and(|hours| hours >= 25));
    assert!(hours_until_held(fleet(true), &[(0, Act::GoOffline)]).is_some_and(|hours| hours <= 6));
    assert!(hours_until_held(fleet(false), AT_NIGHT).is_some_and(|hours| hours <= 6));
}

#[test]
fn one_absent_device_is_no_outage() {
    let mut fleet = Fleet { is_cut: |device, secs| device < 2 && secs > HOUR, ..Fleet::new(90) };
    let held = fleet.play(8, |_| IS_CUT_OFF).runner.explain("r1").held.unwrap();
    assert!(held.message.contains("since they began to update"), "{}", held.message);
}

#[test]
fn the_rollout_continues_when_missing_devices_return() {
    const POWER_CUT: Script = &[(0, Act::Report(Succeeded)), (0, Act::GoOffline), (9 * HOUR, Act::GoOnline)];
    let mut fleet = Fleet::new(60);
    assert!(fleet.play(8, |_| POWER_CUT).held().is_some());
    fleet.play(12, |_| SUCCEEDS).runner.expect("r1", COMPLETED);
}

#[test]
fn slow_silent_installations_hold_a_first_release_only_until_its_canaries_have_succeeded() {
    const IS_SLOW: Script =
        &[(0, Act::Report(Installing)), (0, Act::GoOffline), (3 * HOUR, Act::GoOnline), (3 * HOUR, Act::Report(Succeeded))];
    let mut fleet = Fleet::new(90);
    assert!(fleet.play(2, |_| IS_SLOW).held().is_some());
    fleet.play(2, |_| IS_SLOW);
    (0..20).for_each(|hour| assert_eq!(fleet.play(1, |_| IS_SLOW).held(), None, "{hour}: {}", fleet.status()));
    fleet.runner.expect("r1", COMPLETED);
}

#[test]
fn the_first_measured_interval_of_a_device_is_logged_once() {
    let mut fleet = Fleet { is_regular: |_, _| false, ..Fleet::new(1) };
    fleet.check(0, false);
    fleet.is_regular = |_, _| true;
    (0..3).for_each(|_| fleet.check(0, false));
    assert_eq!(fleet.logged_checks, 2);
    fleet.is_regular = |_, _| false;
    assert_eq!(fleet.play(12, |_| IS_CUT_OFF).held(), Some(HeldCause::NoReports), "a node that has restarted measures nothing");
}

#[test]
fn the_report_of_a_device_that_does_not_check_regularly_is_weaker_proof() {
    let mut fleet = Fleet { is_regular: |_, _| false, ..Fleet::new(60) };
    fleet.play(2, |_| IS_CUT_OFF);
    assert!(fleet.status().contains("weaker evidence: 10 of"), "{}", fleet.status());
    fleet.play(10, |_| IS_CUT_OFF).runner.expect("r1", COMPLETED);
}

#[test]
fn a_device_that_checks_while_it_waits_to_restart_is_not_silent() {
    const WAITS: Script = &[(0, Act::Report(Installing)), (4 * HOUR, Act::Report(Succeeded))];
    Fleet::new(20).play(24, |_| WAITS).runner.expect("r1", COMPLETED);
}

#[test]
fn a_device_that_stops_checking_fails_and_one_that_keeps_its_version_after_a_restart_holds() {
    const DIES_WHILE_WAITING: Script = &[(0, Act::Report(Installing)), (2 * HOUR, Act::GoOffline)];
    const FALLS_BACK: Script = &[(0, Act::Report(Rebooting))];
    Fleet::new(20).play(10, |_| DIES_WHILE_WAITING).runner.expect("r1", "Paused canary - GATE_FAILED");
    let mut fleet = Fleet::new(20);
    assert_eq!(fleet.play(10, |_| FALLS_BACK).held(), Some(HeldCause::NoReports), "{}", fleet.status());
    assert_eq!(fleet.offered.len(), 3);
}

#[test]
fn a_device_is_not_silent_before_its_own_interval_has_passed() {
    const REPORTS_AT_ITS_NEXT_CHECK: Script =
        &[(0, Act::Report(Rebooting)), (0, Act::GoOffline), (2 * HOUR, Act::GoOnline), (2 * HOUR, Act::Report(Succeeded))];
    let mut fleet = Fleet { interval: HOUR, ..Fleet::new(20) };
    fleet.play(30, |_| REPORTS_AT_ITS_NEXT_CHECK).runner.expect("r1", COMPLETED);
}

#[test]
fn a_rollout_that_awaits_punctual_devices_is_not_held() {
    let mut fleet = Fleet { interval: 12 * HOUR, ..Fleet::new(1) };
    fleet.play(13, |_| SUCCEEDS);
    assert_eq!(fleet.offered.len(), 1);
    assert_eq!(fleet.play(10, |_| SUCCEEDS).held(), None);
    fleet.play(4, |_| SUCCEEDS).runner.expect("r1", COMPLETED);
}

#[test]
fn deadlines_follow_the_measured_interval_while_the_rollout_stands_still() {
    const DOWNLOADS_SLOWLY: Script = &[(0, Act::Report(Downloading)), (5 * HOUR, Act::Report(Succeeded))];
    let told = Fleet { interval: STEP, is_regular: |_, secs| secs >= 4 * HOUR, ..Fleet::new(300) }.polling();
    let mut fleet = Fleet { interval: 2 * HOUR, ..told };
    assert!(fleet.play(3, |_| DOWNLOADS_SLOWLY).held().is_some(), "{}", fleet.status());
    assert_eq!(fleet.play(2, |_| DOWNLOADS_SLOWLY).held(), None, "{}", fleet.status());
}

#[test]
fn devices_that_hang_hold_a_rollout_whose_other_installations_are_prompt() {
    const HANGS_DOWNLOADING: Script = &[(0, Act::Report(Downloading))];
    const HANGS_INSTALLING: Script = &[(0, Act::Report(Installing))];
    const IS_PROMPT: Script = &[(0, Act::Report(Downloading)), (STEP, Act::Report(Succeeded))];
    for (size, hangs) in [(5, HANGS_INSTALLING), (300, HANGS_INSTALLING), (300, HANGS_DOWNLOADING)] {
        let mut fleet = Fleet::new(size);
        fleet.play(48, |turn| if turn % 5 == 4 { hangs } else { IS_PROMPT });
        assert!(fleet.offered.len() <= 150 && fleet.held() == Some(HeldCause::NoReports), "{}", fleet.status());
        assert!(
            fleet.status().contains("stalled devices include d") && !fleet.status().contains("deferred"),
            "{}",
            fleet.status()
        );
        let advice = &fleet.runner.release(fleet.release).rollout.held().expect("it is held").message;
        assert!(advice.contains("tidegate rollback") && !advice.contains("advance"), "{advice}");
    }
}

#[test]
fn prompt_successes_do_not_outvote_slow_failures() {
    const FAILS_SLOWLY: Script = &[(0, Act::Report(Downloading)), (4 * HOUR, Act::Report(RolledBackLocally))];
    let mut fleet = Fleet::new(600);
    fleet
        .play(24, |turn| if turn % 10 == 9 { FAILS_SLOWLY } else { SUCCEEDS })
        .runner
        .expect("r1", "Paused canary - GATE_FAILED");
    assert!(fleet.offered.len() <= 130, "{}", fleet.offered.len());
}

#[test]
fn first_failures_are_weighed_against_the_devices_that_waited_for_the_same_window() {
    const fn at_window(first: EventKind, second: EventKind) -> [(u64, Act); 4] {
        use Act::Report;
        [(0, Report(Downloading)), (0, Report(Deferred)), (6 * HOUR, Report(first)), (6 * HOUR + STEP, Report(second))]
    }
    const IS_SLOWER: Script = &at_window(Deferred, Succeeded);
    const RECOVERS: Script = &at_window(EventKind::Failed, Succeeded);
    const FAILS: Script = &at_window(EventKind::Failed, EventKind::Failed);
    for (failing, state) in [(RECOVERS, COMPLETED), (FAILS, "Paused canary - GATE_FAILED")] {
        let script = |turn| match turn {
            10..19 => failing,
            19..40 => IS_SLOWER,
            _ => SUCCEEDS,
        };
        Fleet::new(100).play(24, script).runner.expect("r1", state);
    }
}

#[test]
fn silence_in_an_outage_holds_the_rollout_and_otherwise_pauses_it() {
    const IS_INTERRUPTED: Script =
        &[(0, Act::Report(Rebooting)), (0, Act::GoOffline), (9 * HOUR, Act::GoOnline), (9 * HOUR, Act::Report(Succeeded))];
    let script = |turn| if turn < 5 { IS_INTERRUPTED } else { SUCCEEDS };
    Fleet::new(100).play(8, script).runner.expect("r1", "Paused canary - GATE_FAILED");

    let mut fleet = Fleet { is_cut: |device, secs| device % 2 == 0 && (HOUR..10 * HOUR).contains(&secs), ..Fleet::new(100) };
    assert_eq!(fleet.play(8, script).held(), Some(HeldCause::NoReports));
    assert!(fleet.status().contains("possible outage"), "{}", fleet.status());
    fleet.play(20, script).runner.expect("r1", COMPLETED);
}

#[test]
fn a_check_that_is_logged_behind_the_success_proves_nothing() {
    let mut fleet = Fleet::new(300);
    (0..300).for_each(|device| fleet.check(device, false));
    fleet.runner.settle();
    for device in fleet.runner.offered(300, "r1") {
        fleet.check(device, true);
        fleet.runner.notes(device, "r1", Succeeded, "");
        let (attributes, tags, runs, offered) = ([].into(), [].into(), Some(release_id("r0")), Some(release_id("r1")));
        let timing = Some(CheckTiming { at: after(0), interval: None });
        let late =
            Sighting { report: None, product: os(), device: key(&format!("d{device}")), attributes, tags, runs, offered, timing };
        fleet.runner.fleet_state.record_sighting(&late, after(0));
    }
    fleet.runner.settle();
    let status = format!("{:?}", fleet.runner.at(4 * HOUR).explain("r1"));
    assert!(status.contains("admitted devices: 10 missing\""), "{status}");
}

#[test]
fn a_withdrawn_release_is_not_excused_by_checks_that_are_no_longer_logged() {
    let mut fleet = Fleet::new(100);
    fleet.play(8, |_| &[(0, Act::Report(Rebooting)), (0, Act::GoOffline)]).runner.expect("r1", "Paused canary - GATE_FAILED");
    let withdraw =
        tidegate_model::Verb::Withdraw { revert_to: None, revert_share: tidegate_model::Ppm::EVERYBODY, open_barrier: false };
    fleet.runner.act("r1", withdraw);
    let status = fleet.play(8, |_| SUCCEEDS).status();
    assert!(status.contains("10 failed (10 silent since installing)") && !status.contains("possible outage"), "{status}");
}

#[test]
fn a_release_that_cuts_off_three_in_a_hundred_is_held() {
    let mut fleet = Fleet::new(2_000);
    fleet.play(20, |turn| if turn % 33 == 32 { IS_CUT_OFF } else { SUCCEEDS });
    assert!(fleet.offered.len() <= 1_300 && fleet.held().is_some(), "{}: {}", fleet.offered.len(), fleet.status());
}

#[test]
fn a_release_that_cuts_devices_off_after_their_proof_is_held_until_they_return() {
    const DIES_LATER: Script = &[(0, Act::Report(Succeeded)), (2 * HOUR, Act::GoOffline), (12 * HOUR, Act::GoOnline)];
    let mut fleet = Fleet::new(2_000);
    assert_eq!(fleet.play(10, |_| DIES_LATER).held(), Some(HeldCause::NoReports), "{}", fleet.status());
    assert!(fleet.offered.len() <= 130, "{}", fleet.offered.len());
    let message = fleet.runner.release("r1").rollout.held().unwrap().message;
    assert!(message.contains("stopped checking after the release worked on them, and 0 of"), "{message}");
    assert!(message.contains("succeeded at first") && !message.contains("healthy"), "{message}");
    assert!(fleet.status().contains("missing or silent devices include d"), "{}", fleet.status());
    let tidegate_virtual::Cluster { state, fleet_state, now, .. } = &fleet.runner.cluster;
    let outcomes = count_outcomes(state.catalog(), fleet_state, &release_id("r1"), None, *now).unwrap().counts;
    assert!(outcomes.iter().map(|counts| counts.silent).sum::<u64>() >= 3, "{outcomes:?}");
    fleet.play(16, |_| SUCCEEDS).runner.expect("r1", COMPLETED);
}

#[test]
fn a_later_outage_of_the_control_group_does_not_end_a_hold_for_lost_proven_devices() {
    const DIES_LATER: Script = &[(0, Act::Report(Succeeded)), (2 * HOUR, Act::GoOffline), (24 * HOUR, Act::GoOnline)];
    let is_cut = |device, secs| device % 50 > 0 && (10 * HOUR..16 * HOUR).contains(&secs);
    for (rare, others) in [(0, DIES_LATER), (500, SUCCEEDS)] {
        let mut fleet = Fleet { is_cut, rare, rare_script: DIES_LATER, ..Fleet::new(1_000) };
        assert_eq!(fleet.play(10, |_| others).held(), Some(HeldCause::NoReports), "{}", fleet.status());
        let offered = fleet.offered.len();
        assert_eq!((fleet.play(10, |_| others).offered.len(), fleet.held()), (offered, Some(HeldCause::NoReports)));
        fleet.rare_script = SUCCEEDS;
        fleet.play(20, |_| SUCCEEDS).runner.expect("r1", COMPLETED);
    }
}

#[test]
fn devices_that_are_switched_off_do_not_hide_those_that_a_release_cuts_off() {
    const DIES_LATER: Script = &[(0, Act::Report(Succeeded)), (2 * HOUR, Act::GoOffline)];
    let cuts: [fn(usize, u64) -> bool; 2] =
        [|device, secs| device % 4 == 0 && secs > 0, |device, secs| device % 12 == 0 && secs >= HOUR];
    for is_cut in cuts {
        let mut fleet = Fleet { is_cut, ..Fleet::new(1_000) };
        assert_eq!(fleet.play(16, |_| DIES_LATER).held(), Some(HeldCause::NoReports), "{}", fleet.status());
        assert!(fleet.offered.len() <= 200, "{}: {}", fleet.offered.len(), fleet.status());
    }
}

#[test]
fn an_outage_that_hits_proven_devices_and_others_alike_holds_nothing() {
    let mut fleet = Fleet { is_cut: |device, secs| device % 4 == 0 && secs >= 2 * HOUR, ..Fleet::new(2_000) };
    for _ in 0..8 {
        assert_eq!(fleet.play(1, |_| SUCCEEDS).held(), None, "{}", fleet.status());
    }
    assert!(fleet.offered.len() > 130, "{}", fleet.offered.len());
}

#[test]
fn the_control_group_is_logged_only_during_a_rollout() {
    let mut fleet = Fleet::new(60);
    fleet.play(12, |_| SUCCEEDS).runner.expect("r1", COMPLETED);
    let logged = fleet.logged_checks;
    assert_eq!(fleet.play(5, |_| SUCCEEDS).logged_checks, logged);
}

#[test]
fn a_device_that_checks_after_rebooting_may_wait_for_a_lock() {
    const WAITS: Script = &[(0, Act::Report(Rebooting)), (9 * HOUR, Act::Report(Succeeded))];
    for has_quick_history in [false, true] {
        let mut fleet = Fleet::new(20);
        fleet.runner.reported(0..usize::from(has_quick_history), "r0", Succeeded);
        fleet.play(48, |_| WAITS).runner.expect("r1", COMPLETED);
    }
    // If it has fallen back instead, it earns no slot.
    let mut fleet = Fleet::new(300);
    assert!(fleet.play(48, |_| &[(0, Act::Report(Rebooting))]).held().is_some());
    assert_eq!(fleet.offered.len(), 10);
}

#[test]
fn a_device_that_defers_before_it_has_begun_yields_its_slot() {
    const DECLINES: Script = &[(0, Act::Report(Deferred))];
    const DEFERS_LATER: Script = &[(0, Act::Report(Installing)), (STEP, Act::Report(Deferred))];
    let mut fleet = Fleet::new(100);
    fleet.play(1, |_| DECLINES);
    let first: Vec<usize> = fleet.offered.keys().copied().collect();
    fleet.play(3, |_| DEFERS_LATER);
    let offered = fleet.runner.offered(100, "r1");
    assert!(offered.len() == 10 && !offered.iter().any(|device| first[..].contains(device)), "{first:?} {offered:?}");
    assert_eq!(fleet.play(12, |_| SUCCEEDS).runner.offered(100, "r1"), offered, "those that have begun keep theirs");
}

fn usual(gaps: &[u64]) -> Option<u64> {
    let cadence = gaps.iter().map(|secs| Span::from_secs(*secs)).fold(Cadence::default(), Cadence::after_gap);
    cadence.usual().map(|interval| interval.as_millis() / 1_000)
}

#[test]
fn three_gaps_of_at_most_four_days_make_a_device_regular() {
    assert_eq!([usual(&[60, 60]), usual(&[60, 0, 60]), usual(&[60, 60, 60])], [None, None, Some(60)]);
    assert_eq!(usual(&[60, 60, 5 * 86_400, 60]), None);
}

#[test]
fn checks_at_other_nodes_hardly_raise_the_interval_of_a_device_that_follows_the_advice() {
    let usual = |gaps: &[u64]| {
        let next = |local: LocalCadence, gap: &u64| local.after_gap(Span::from_secs(*gap), Span::from_secs(60));
        gaps.iter().fold(LocalCadence::default(), next).cadence.interval.as_millis() / 1_000
    };
    assert_eq!([usual(&[60, 240, 420]), usual(&[60, 60, 60, 3_000])], [93, 75]);
    assert_eq!(usual(&[&[60][..], &[600; 8]].concat()), 600, "it was reconfigured");
    assert_eq!([usual(&[360, 360, 60, 360]), usual(&[360, 360, 60, 1, 360])], [225, 360], "it has its own schedule");
}

#[test]
fn the_gaps_between_logged_checks_correct_a_node_that_answers_only_some() {
    for measured in [8 * STEP, 0] {
        let mut fleet = Fleet { runner: Runner::new(), interval: STEP, ..Fleet::new(1) }.polling();
        for step in 0..9 {
            (fleet.secs, fleet.interval) = (step * STEP, if step == 0 { 8 * STEP } else { measured });
            fleet.check(0, false);
        }
        let usual = |row| if let FleetRow::Seen(_, _, seen) = row { seen.checks?.cadence.usual() } else { None };
        assert_eq!((fleet.runner.fleet_state.rows().find_map(usual), fleet.logged_checks), (Some(Span::from_secs(2 * STEP)), 3));
    }
}

#[test]
fn a_longer_measured_interval_does_not_end_a_hold() {
    let mut fleet = Fleet::new(100);
    fleet.play(4, |turn| if turn < 2 { SUCCEEDS } else { &[(0, Act::Report(Downloading))] });
    assert_eq!(fleet.held(), Some(HeldCause::NoReports), "{}", fleet.status());
    let tidegate_virtual::Cluster { state, fleet_state, now, controller, .. } = &mut fleet.runner.cluster;
    for device in 0..100 {
        let known = fleet_state.last_sighting(&os(), &key(&format!("d{device}"))).unwrap();
        let timing = Some(CheckTiming { at: *now, interval: Some(Span::from_secs(9 * HOUR)) });
        fleet_state.record_sighting(&Sighting { timing, tags: ["back".to_owned()].into(), ..known }, *now);
    }
    assert!(controller.explain(state, fleet_state, &release_id("r1"), *now).unwrap().held.is_some());
}

#[test]
fn an_absence_is_no_interval_unless_it_repeats() {
    const DAY: u64 = 86_400;
    assert_eq!([&[60, 60, 60, 20 * DAY][..], &[DAY, DAY, DAY, 20 * DAY]].map(usual), [Some(480), Some(4 * DAY)]);
    assert_eq!(usual(&[60, 60, 60, DAY, DAY, DAY, DAY]), Some(DAY));
}

#[test]
fn a_long_gap_counts_at_once_and_is_forgotten_gradually() {
    assert_eq!([&[60, 60, 480][..], &[60, 480, 60], &[480, 60, 60, 60]].map(usual), [Some(480), Some(240), Some(60)]);
}

#[test]
fn the_gaps_between_logged_checks_count_unless_the_device_waits_or_changes() {
    let learned = |interval: Option<Span>, releases: [&str; 4]| {
        let mut fleet_state = FleetState::new();
        for (day, release) in (0..).zip(releases) {
            let (at, runs) = (after(day * 24 * HOUR), Some(release_id(release)));
            let (device, timing) = (key("d1"), Some(CheckTiming { at, interval }));
            fleet_state.record_sighting(
                &Sighting {
                    report: None,
                    product: os(),
                    device,
                    attributes: [].into(),
                    tags: [].into(),
                    runs,
                    offered: None,
                    timing,
                },
                at,
            );
        }
        fleet_state.rows().find_map(|row| if let FleetRow::Seen(_, _, seen) = row { seen.checks?.cadence.usual() } else { None })
    };
    assert_eq!(learned(None, ["r0"; 4]), Some(Span::from_days(1)));
    assert_eq!([learned(Some(Span::ZERO), ["r0"; 4]), learned(None, ["r0", "r1", "r2", "r3"])], [None; 2]);
}

#[test]
fn a_device_that_ignores_its_offer_becomes_regular_and_its_retries_change_no_interval() {
    let mut fleet_state = FleetState::new();
    for (secs, interval) in (0..4).map(|day| (day * 24 * HOUR, None)).chain([(73 * HOUR, Some(Span::from_secs(30)))]) {
        let (at, runs, offered) = (after(secs), Some(release_id("r0")), Some(release_id("r1")));
        let (device, timing) = (key("d1"), Some(CheckTiming { at, interval }));
        fleet_state.record_sighting(
            &Sighting { report: None, product: os(), device, attributes: [].into(), tags: [].into(), runs, offered, timing },
            at,
        );
    }
    let usual =
        fleet_state.rows().find_map(|row| if let FleetRow::Seen(_, _, seen) = row { seen.checks?.cadence.usual() } else { None });
    assert_eq!(usual, Some(Span::from_days(1)));
}

#[test]
fn a_stacked_release_with_a_cut_off_slice_is_not_held_while_other_devices_will_join() {
    let learning = |id| Spec::Policy(crate::continuous::continuous(id, |_| ()));
    let mut fleet = Fleet { runner: Runner::new(), rare: 50, release: "r2", ..Fleet::new(100) };
    fleet.runner.apply(vec![learning("r1"), Spec::Bundle(bundle("b2")), Spec::Release(Box::new(release(2))), learning("r2")]);
    fleet.play(1, |_| SUCCEEDS).runner.act("r1", PUBLISH);
    let earlier = fleet.runner.offered(50, "r1");
    for corgi in &earlier {
        fleet.runner.notes(*corgi, "r1", Succeeded, "");
        fleet.offered.insert(*corgi, (&[(0, Act::GoOffline)], 0));
    }
    fleet.runner.act("r2", PUBLISH);
    assert!((0..24).any(|_| fleet.play(1, |_| SUCCEEDS).held().is_some()), "{}", fleet.status());
    let offered = fleet.offered.len();
    assert_eq!(fleet.play(6, |_| SUCCEEDS).offered.len(), offered, "{}", fleet.status());
    assert_eq!(fleet.offered.range(..50).count(), earlier.len() + 2);
}

#[test]
fn an_offer_that_is_recorded_just_after_its_slot_expired_adds_no_canary() {
    let mut fleet = Fleet::new(100);
    (0..100).for_each(|device| fleet.check(device, false));
    fleet.runner.settle();
    let first = fleet.runner.offered(100, "r1");
    let expires = |secs: &u64| !fleet.runner.at(*secs).release("r1").rollout.dismissed.is_empty();
    fleet.secs = (1..2 * HOUR).find(expires).unwrap();
    first.iter().take(4).for_each(|device| fleet.check(*device, true));
    fleet.runner.settle();
    let offered = fleet.runner.at(fleet.secs + 2).offered(100, "r1");
    assert_eq!((offered.len(), offered.intersection(&first).count()), (10, 4));
}

#[test]
fn the_check_that_got_a_revert_does_not_undo_it_if_its_node_is_slightly_ahead() {
    for (later_ms, runs) in [(0, "r0"), (20, "r0"), (5_000, "r1")] {
        let mut runner = Runner::new();
        runner.act("r1", PUBLISH).reported(0..1, "r1", Succeeded).at(HOUR).reported(0..1, "r0", Succeeded);
        let sighting = Sighting {
            report: None,
            product: os(),
            device: key("d0"),
            attributes: [].into(),
            tags: [].into(),
            runs: Some(release_id("r1")),
            offered: Some(release_id("r0")),
            timing: Some(CheckTiming { at: after(HOUR).plus(Span::from_millis(later_ms)), interval: None }),
        };
        runner.fleet_state.record_sighting(&sighting, after(HOUR + 6));
        assert_eq!(runner.fleet_state.running_release(&os(), &key("d0")), Some(release_id(runs)), "{later_ms}");
    }
}

#[test]
fn a_stage_without_slots_offers_nothing_while_its_updated_devices_are_missing_and_goes_on_when_they_return() {
    const RETURNS: Script = &[(0, Act::Report(Succeeded)), (0, Act::GoOffline), (6 * HOUR, Act::GoOnline)];
    let at_once = crate::sequential::policy(tidegate_model::Exposure::All, &crate::sequential::gate());
    for (policy, is_advanced) in [(crate::sequential::built_in(), true), (at_once, false)] {
        let mut fleet = Fleet::with(policy, 60).introduced();
        if is_advanced {
            fleet.runner.act_because("r1", crate::support::ADVANCE, "urgent");
        }
        fleet.is_cut = |device, secs| device >= 20 && secs < 4 * HOUR;
        let updated = fleet.play(3, |_| RETURNS).offered.len();
        assert!(updated > 10 && fleet.runner.release("r1").rollout.is_closed(), "{}", fleet.status());
        let roster = fleet.play(2, |_| SUCCEEDS).runner.release("r1").rollout.admitted.clone();
        assert!(
            fleet.offered.range(20..).all(|(device, _)| roster.contains(format!("d{device}").as_str())),
            "{}",
            fleet.status()
        );
        assert_eq!(fleet.held(), Some(HeldCause::NoReports));
        fleet.play(8, |_| SUCCEEDS).runner.expect("r1", COMPLETED);
        assert_eq!(fleet.offered.len(), 60);
    }
}

#[test]
fn the_second_stage_waits_for_no_bake_of_its_own() {
    let mut fleet = Fleet::new(30).introduced();
    while fleet.runner.release("r1").rollout.stage_index == 0 {
        assert!(fleet.play_steps(1, |_| SUCCEEDS).secs < 24 * HOUR, "{}", fleet.status());
    }
    fleet.runner.expect("r1", COMPLETED);
}

#[test]
fn a_rollout_ends_with_its_last_update_once_enough_devices_have_baked() {
    for (size, waits) in [(300, false), (100, true), (12, true)] {
        let mut fleet = Fleet::new(size).introduced();
        while fleet.offered.len() < size {
            assert!(fleet.play_steps(1, |_| SUCCEEDS).secs < 24 * HOUR, "{}", fleet.status());
        }
        assert_eq!(fleet.runner.release("r1").rollout.was_completed, !waits, "{size}: {}", fleet.status());
        fleet.play(2, |_| SUCCEEDS).runner.expect("r1", COMPLETED);
    }
}

#[test]
fn a_rollout_keeps_its_bake_while_a_device_installs() {
    const IS_SLOW: Script = &[(0, Act::Report(tidegate_fleet::EventKind::Installing)), (2 * STEP, Act::Report(Succeeded))];
    let mut fleet = Fleet::new(300).introduced();
    while fleet.offered.len() < 300 {
        assert!(fleet.play_steps(1, |turn| if turn == 299 { IS_SLOW } else { SUCCEEDS }).secs < 24 * HOUR, "{}", fleet.status());
    }
    fleet.runner.expect("r1", "Active canary BAKING");
    fleet.play_steps(2, |_| SUCCEEDS).runner.expect("r1", COMPLETED);
}
