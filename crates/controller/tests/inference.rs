//! Outcomes that follow from checks, and reports from devices with wrong clocks.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_controller::count_outcomes;
use tidegate_fleet::EventKind::{Downloading, Failed, Rebooting, RolledBackLocally, Succeeded};
use tidegate_fleet::rows::FleetRow;
use tidegate_fleet::{Event, IngestResult, Sighting};
use tidegate_model::{Gate, Ppm, ReleaseId, Span, Timestamp, Verb};

use crate::support::{HOUR, PUBLISH, Runner, after, canary, event, key, os, release_id};

/// With a bake of one minute, the margin is ten seconds.
fn runner() -> Runner {
    let mut runner = Runner::with(canary("r1", Gate { bake: Span::from_secs(60), min_sample: 9, ..Gate::default() }));
    runner.sees(0..9, &[]);
    runner
}

/// A check of `d1`, made `checked_at` seconds after the start: what is recorded of it, and what it implies.
fn check(runner: &Runner, runs: Option<&str>, checked_at: Option<u64>) -> (Sighting, Option<Event>) {
    let offered = (runs != Some("r1")).then(|| release_id("r1"));
    let mut sighting = Sighting {
        report: None,
        product: os(),
        device: key("d1"),
        attributes: BTreeMap::new(),
        tags: BTreeSet::new(),
        runs: runs.map(release_id),
        offered,
        timing: None,
    };
    let event = runner.fleet_state.reconcile(runner.state.catalog(), &mut sighting, checked_at.map(after), runner.now);
    (sighting, event)
}

#[test]
fn a_check_from_the_previous_release_after_a_success_implies_a_rollback() {
    let mut runner = runner();
    runner.at(5).reported(1..2, "r1", Succeeded).at(20);
    let event = check(&runner, Some("r0"), Some(15)).1.unwrap();
    assert_eq!((event.kind, event.release.as_ref()), (RolledBackLocally, Some(&release_id("r1"))));
    runner.ingest(&event);
    assert_eq!(check(&runner, Some("r0"), Some(20)).1, None, "it is known");
    assert_eq!(runner.ingest(&event), IngestResult::Duplicate);
}

#[test]
fn a_check_that_is_logged_behind_a_later_success_does_not_undo_it() {
    let mut runner = runner();
    let (mut sighting, _) = check(runner.at(5), Some("r0"), Some(4));
    sighting.timing = Some(tidegate_fleet::CheckTiming { at: after(4), interval: None });
    runner.reported(1..2, "r1", Succeeded);
    runner.record(&sighting);
    let catalog = runner.state.catalog();
    let known = tidegate_fleet::known_device(catalog, &runner.fleet_state, &catalog.products()[&os()].body, &key("d1"));
    assert_eq!(known.unwrap().runs, Some(release_id("r1")));
}

/// The check of a device that gets its first offer, four seconds after the start.
fn offer(device: &str, runs: &str) -> Sighting {
    Sighting {
        report: None,
        product: os(),
        device: key(device),
        attributes: BTreeMap::new(),
        tags: BTreeSet::new(),
        runs: Some(release_id(runs)),
        offered: Some(release_id("r1")),
        timing: Some(tidegate_fleet::CheckTiming { at: after(4), interval: None }),
    }
}

/// What a device runs and has updated from, and the previous release of its outcome.
fn history(runner: &Runner, device: &str) -> [Option<ReleaseId>; 3] {
    let is_own = |row: FleetRow| if let FleetRow::Seen(_, own, seen) = row { (own == key(device)).then_some(seen) } else { None };
    let seen = runner.fleet_state.rows().find_map(is_own).unwrap();
    let outcomes = count_outcomes(runner.state.catalog(), &runner.fleet_state, &release_id("r1"), None, runner.now).unwrap();
    let [counts] = &outcomes.counts[..] else { panic!("{outcomes:?}") };
    [seen.runs, seen.history.previous, counts.before.clone()]
}

#[test]
fn the_previous_release_does_not_depend_on_whether_the_check_or_the_report_is_logged_first() {
    for kinds in [&[Downloading][..], &[Failed], &[Downloading, Succeeded], &[Succeeded, RolledBackLocally]] {
        // The cluster does not know the first device, and has an outdated release of the second.
        for device in ["d9", "d1"] {
            let [in_order, late, late_on_followers] =
                [(false, true), (true, true), (true, false)].map(|(is_late, reconciles)| {
                    let mut runner = runner();
                    runner.record(&Sighting { offered: None, timing: None, ..offer("d1", "r2") });
                    let log_check = |runner: &mut Runner| {
                        let mut sighting = offer(device, "r0");
                        if reconciles {
                            assert_eq!(
                                runner.fleet_state.reconcile(runner.state.catalog(), &mut sighting, Some(after(4)), runner.now),
                                None
                            );
                        }
                        runner.record(&sighting);
                    };
                    runner.at(5);
                    if !is_late {
                        log_check(&mut runner);
                    }
                    for (number, kind) in kinds.iter().enumerate() {
                        runner.ingest(&event(&format!("e{number}"), device, "r1", *kind, after(5)));
                    }
                    if is_late {
                        log_check(&mut runner);
                    }
                    runner.settle();
                    history(&runner, device)
                });
            assert_eq!(in_order[2], Some(release_id("r0")));
            assert_eq!([&late[2], &late_on_followers[2]], [&in_order[2]; 2], "{kinds:?} {device}");
            if !kinds.contains(&RolledBackLocally) {
                assert_eq!([&late, &late_on_followers], [&in_order; 2], "{kinds:?} {device}");
            }
        }
    }
}

#[test]
fn an_offer_does_not_change_the_previous_release_of_an_older_attempt() {
    let mut runner = runner();
    runner.record(&Sighting { offered: None, timing: None, ..offer("d1", "r0") });
    runner.at(1).reported(1..2, "r1", Failed).at(5).reported(1..2, "r1", Downloading);
    runner.record(&offer("d1", "r2"));
    assert_eq!(history(&runner, "d1")[2], Some(release_id("r0")));
}

#[test]
fn a_device_that_obeys_a_revert_has_not_failed() {
    for (revert_to, implied) in [(None, Some(RolledBackLocally)), (Some(release_id("r0")), None)] {
        let mut runner = runner();
        runner.at(5).reported(1..2, "r1", Succeeded);
        runner.act("r1", Verb::Withdraw { revert_to, revert_share: Ppm::EVERYBODY, open_barrier: false }).at(20);
        let (sighting, event) = check(&runner, Some("r0"), Some(15));
        assert_eq!((sighting.runs, event.map(|event| event.kind)), (Some(release_id("r0")), implied));
    }
}

/// The release that a check of `d1` with `r0` blames, an hour from now.
fn blamed(runner: &mut Runner) -> Option<String> {
    let secs = runner.now.since(after(0)).as_millis() / 1_000 + HOUR;
    let event = check(runner.at(secs), Some("r0"), Some(secs)).1.filter(|event| event.kind == RolledBackLocally);
    event.map(|event| event.release.unwrap().to_string())
}

fn revert() -> Verb {
    Verb::Withdraw { revert_to: Some(release_id("r0")), revert_share: Ppm::EVERYBODY, open_barrier: false }
}

#[test]
fn a_revert_does_not_excuse_a_fallback_from_the_next_release() {
    let mut runner = runner();
    runner.at(5).reported(1..2, "r1", Succeeded).act("r1", revert()).act("r2", PUBLISH);
    assert_eq!(blamed(&mut runner), None);
    assert_eq!(blamed(runner.reported(1..2, "r2", Succeeded)).as_deref(), Some("r2"));
}

#[test]
fn a_revert_of_a_later_release_excuses_only_what_the_device_had_installed_before() {
    for (installs, expected) in [(["r1", "r2"], None), (["r2", "r1"], Some("r1"))] {
        let mut runner = runner();
        runner.act_because("r1", Verb::Complete, "test").act("r2", PUBLISH);
        runner.at(5).reported(1..2, installs[0], Succeeded).at(9).reported(1..2, installs[1], Succeeded).act("r2", revert());
        assert_eq!(blamed(&mut runner).as_deref(), expected, "{installs:?}");
    }
}

#[test]
fn a_fallback_across_several_releases_counts_first_for_the_newest() {
    let mut runner = runner();
    runner.reported(1..2, "r1", Succeeded).act_because("r1", Verb::Complete, "test").act("r2", PUBLISH);
    assert_eq!(blamed(runner.at(5).reported(1..2, "r2", Succeeded)).as_deref(), Some("r2"));
}

#[test]
fn a_fallback_to_a_factory_version_is_found_whatever_the_device_is_offered() {
    let mut runner = runner();
    runner.reported(1..2, "r1", Succeeded).at(HOUR);
    for (version, offered, implied) in [("0.9", None, true), ("0.9", Some("r2"), true), ("9.9.0", None, false)] {
        let attributes = [("tidegate.version".to_owned(), version.to_owned())].into();
        let mut sighting = Sighting { attributes, offered: offered.map(release_id), ..check(&runner, None, None).0 };
        let event = runner.fleet_state.reconcile(runner.state.catalog(), &mut sighting, Some(after(HOUR)), runner.now);
        let expected = implied.then(|| (RolledBackLocally, Some(release_id("r1"))));
        assert_eq!(event.map(|event| (event.kind, event.release)), expected, "{version} {offered:?}");
    }
}

#[test]
fn a_quick_revert_is_recorded_in_whatever_order_its_reports_arrive() {
    let mut runner = runner();
    runner.at(5).reported(1..2, "r1", Succeeded);
    runner.act("r1", Verb::Withdraw { revert_to: Some(release_id("r0")), revert_share: Ppm::EVERYBODY, open_barrier: false });
    assert_eq!(check(runner.at(7), Some("r0"), Some(7)).0.runs, Some(release_id("r0")), "within the margin");
    assert_eq!(check(&runner, Some("r0"), Some(4)).0.runs, None, "before the installation");
    runner.at(8).reported(1..2, "r0", Succeeded).at(9);
    assert_eq!(check(&runner, Some("r1"), Some(6)).0.runs, None, "the check that fetched the revert");
    assert_eq!(check(&runner, Some("r1"), Some(9)).0.runs, Some(release_id("r1")));
}

#[test]
fn a_delayed_sighting_neither_implies_a_rollback_nor_overwrites_the_success() {
    let mut runner = runner();
    runner.at(5).reported(1..2, "r1", Succeeded).at(600);
    for checked_at in [Some(4), Some(14), None] {
        let (sighting, event) = check(&runner, Some("r0"), checked_at);
        assert_eq!((sighting.runs, event), (None, None), "{checked_at:?}");
    }
    assert!(check(runner.at(605), Some("r0"), None).1.is_some(), "no sighting is delayed for longer");
}

#[test]
fn a_rollback_to_a_version_that_was_never_released_here_is_found() {
    let mut runner = runner();
    runner.reported(1..2, "r1", Succeeded).at(HOUR);
    assert_eq!(check(&runner, None, Some(20)).1.unwrap().kind, RolledBackLocally);
    assert_eq!(check(&runner, None, None).1, None, "the check named no version");
}

#[test]
fn the_first_check_from_the_release_implies_success() {
    let mut runner = runner();
    let event = check(&runner, Some("r1"), Some(0)).1.unwrap();
    assert_eq!((event.kind, runner.ingest(&event)), (Succeeded, IngestResult::Counted));
    assert_eq!(check(&runner, Some("r1"), Some(0)).1, None, "it is known");
    runner.at(20).reported(1..2, "r1", Failed).at(HOUR);
    assert_eq!(check(&runner, Some("r1"), Some(HOUR)).1, None, "it failed while it ran the release");
    assert_eq!(check(&runner, Some("r0"), Some(HOUR)).1, None, "no stage of r0 is open");
}

#[test]
fn a_later_check_overrules_a_failed_attempt_even_if_the_clock_was_ahead() {
    let mut runner = runner();
    runner.ingest(&event("e", "d1", "r1", Failed, after(5 * HOUR)));
    runner.at(20);
    assert_eq!(check(&runner, Some("r1"), Some(9)).1, None, "the failure may be newer than the check");
    let event = check(&runner, Some("r1"), Some(10)).1.unwrap();
    runner.ingest(&event);
    assert_eq!((runner.explain("r1").counts.succeeded, runner.explain("r1").counts.failed), (1, 0));
}

#[test]
fn a_wrong_clock_hides_no_outcome() {
    let reset = Timestamp::from_secs(30);
    for (first, second, at, failed) in [
        (Succeeded, RolledBackLocally, reset, 1),
        (Succeeded, RolledBackLocally, after(0), 1),
        (Succeeded, Failed, reset, 1),
        (Failed, Succeeded, reset, 0),
        (Succeeded, Failed, after(0), 0),
    ] {
        let mut runner = runner();
        runner.at(HOUR).reported(1..2, "r1", first).at(HOUR + 60).ingest(&event("late", "d1", "r1", second, at));
        assert_eq!(runner.explain("r1").counts.failed, failed, "{first:?}, then {second:?} dated {at}");
    }
}

#[test]
fn a_device_that_falls_back_at_the_restart_and_tries_again_has_rolled_back() {
    let mut runner = runner();
    runner.reported(1..2, "r1", Rebooting).at(20);
    assert_eq!(check(&runner, Some("r0"), Some(20)).1, None, "its restart may be pending");
    runner.reported(1..2, "r1", Downloading).reported(1..2, "r1", Rebooting);
    assert_eq!(check(&runner, Some("r0"), Some(5)).1, None, "a delayed sighting");
    let event = check(&runner, Some("r0"), Some(20)).1.unwrap();
    runner.ingest(&event);
    runner.settle();
    assert_eq!((runner.explain("r1").counts.rolled_back, runner.offered(2, "r1").contains(&1)), (1, false));
}

#[test]
fn a_cleared_device_that_falls_back_again_has_rolled_back_again() {
    for has_succeeded in [false, true] {
        let mut runner = runner();
        if has_succeeded {
            runner.reported(1..2, "r1", Succeeded);
        }
        for start in [100, 200, 300] {
            runner.at(start).reported(1..2, "r1", Rebooting).at(start + 20).reported(1..2, "r1", Downloading);
            let event = check(&runner, Some("r0"), Some(start + 20)).1.unwrap();
            assert_eq!((event.kind, runner.ingest(&event)), (RolledBackLocally, IngestResult::Counted), "{start}");
            let bundle = runner.release("r1").bundle.clone();
            runner.fleet_state.clear(&os(), &key("d1"), &bundle);
        }
    }
}
