//! What the fleet state says that a device runs, and the counters and reports that follow from it.

use proptest::prelude::*;
use tidegate_eligibility::{Reason, Snapshot, Stamp};
use tidegate_fleet::EventKind::{self, Crashed, Downloading, Installing, RolledBackLocally, Succeeded};
use tidegate_fleet::breakdown::{Breakdown, Counted, Share};
use tidegate_fleet::census::{Census, Signs};
use tidegate_fleet::known::Loaded;
use tidegate_fleet::limits::FIT_SAMPLE_ROWS;
use tidegate_fleet::status::{Cause, FleetStatus};
use tidegate_fleet::{CheckTiming, LastCheck, ReleaseFinder, ReportedRelease, Sighting, Software, find_devices};
use tidegate_model::withdrawal::UNHEALTHY_ATTRIBUTE;
use tidegate_model::{Bundle, Cohort, Exposure, Ppm, Requirement, Span, Spec, Stage, Verb};

use crate::rollback::{progress, roll_back};
use crate::support::{
    HOUR, PUBLISH, Runner, SUPERSEDE, bundle, cohort, device, key, of_env, os, release, release_id, stage, staged, texts,
};

fn snapshot(runner: &Runner) -> Snapshot {
    Snapshot::of(runner.state.catalog(), Stamp { config_version: runner.state.config_version(), epoch: 1, applied_index: 1 })
}

/// Passes a check through the steps of the leader, so that it is recorded only if it is news.
fn check(runner: &mut Runner, name: &str, version: &str, attributes: &[(&str, &str)], offered: Option<&str>) {
    let (catalog, now) = (runner.state.catalog().clone(), runner.now);
    let mut sighting = Sighting {
        product: os(),
        device: key(name),
        attributes: attributes.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
        tags: Default::default(),
        report: None,
        runs: None,
        offered: offered.map(release_id),
        timing: Some(CheckTiming { at: now, interval: None }),
    };
    ReleaseFinder::new(&catalog).resolve(ReportedRelease { version, ..Default::default() }, &mut sighting);
    let inferred = runner.fleet_state.reconcile(&catalog, &mut sighting, Some(now), now);
    if inferred.is_some() || tidegate_controller::is_informative(&runner.fleet_state, &catalog, &sighting, now, 6 * HOUR * 1_000)
    {
        runner.fleet_state.record_sighting(&sighting, now);
    }
    inferred.iter().for_each(|event| _ = runner.ingest(event));
}

fn runs(runner: &Runner, name: &str) -> String {
    let seen = runner.fleet_state.device(&os(), &key(name)).unwrap();
    let software = match seen.software() {
        Software::Release(id) => id.to_string(),
        other => format!("{other:?}"),
    };
    runner.fleet_state.may_have(&key(name), &seen).into_iter().fold(software, |text, other| format!("{text}, may have {other}"))
}

/// `r0` and `r1` are completed.
fn completed() -> Runner {
    let mut runner = Runner::new();
    runner.act("r1", PUBLISH).act_because("r1", Verb::Complete, "test");
    runner
}

fn status_of(runner: &Runner, census: &Census) -> FleetStatus {
    let product = &runner.state.catalog().products()[&os()].body;
    FleetStatus::of(census, &snapshot(runner), &runner.fleet_state, product, runner.now).unwrap()
}

pub fn status(runner: &Runner) -> FleetStatus {
    let mut census = Census::new(os());
    census.advance(runner.state.catalog(), &runner.fleet_state, runner.now, u64::MAX);
    status_of(runner, &census)
}

/// For each place: its desired versions, and the devices that are running, updating, unhealthy, behind, silent and departed.
fn rows(runner: &Runner) -> Vec<String> {
    let row = |(place, it): (_, tidegate_fleet::status::Devices)| {
        format!("{place} {:?} {:?}", it.desired, [it.running, it.updating, it.unhealthy, it.behind, it.silent, it.departed])
    };
    status(runner).places.into_iter().map(row).collect()
}

#[test]
fn a_device_runs_what_its_last_check_says() {
    let mut runner = completed();
    for (version, expected) in [
        ("", "Unreported"),
        ("1.0.0", "r1"),
        ("", "r1"),
        ("0.5.0", "Unknown(\"0.5.0\")"),
        ("1.0.0", "r1"),
        ("1.0.0-test", "Unknown(\"1.0.0-test\")"),
    ] {
        check(&mut runner, "d1", version, &[], None);
        assert_eq!(runs(&runner, "d1"), expected, "{version}");
        let counted = Vec::from_iter(runner.fleet_state.current_versions(&os()).map(|(runs, devices)| (runs.is_some(), devices)));
        assert_eq!(counted, [(expected == "r1", 1)], "{version}");
    }
}

#[test]
fn a_device_that_asks_for_its_first_installation_runs_nothing() {
    let report = Some(tidegate_fleet::Report { version: "0".to_owned(), ..Default::default() }.into());
    assert_eq!(
        tidegate_fleet::Seen {
            report,
            ..tidegate_fleet::Seen::new(Default::default(), tidegate_fleet::facts::SeenFacts::new([].into_iter(), []))
        }
        .software(),
        Software::Nothing
    );
}

#[test]
fn a_device_that_has_checked_with_a_release_in_rollout_is_believed_at_once_when_it_leaves_that() {
    for (version, expected) in [("0.0.0", "r0"), ("0.3.7-factory", "Unknown(\"0.3.7-factory\")")] {
        let mut runner = Runner::with(staged("r1", vec![Stage::everybody()]));
        check(&mut runner, "d1", "1.0.0", &[], None);
        check(runner.at(20), "d1", version, &[], None);
        assert_eq!(runs(&runner, "d1"), expected);
    }
}

#[test]
fn a_device_that_names_no_version_is_never_confirmed_as_back() {
    let mut runner = completed();
    check(&mut runner, "d1", "", &[], Some("r1"));
    roll_back(runner.at(60), "r1", None, false).unwrap();
    check(runner.at(70), "d1", "", &[], Some("r0"));
    assert_eq!(progress(&runner, "r1"), "UNCONFIRMED 1");
}

#[test]
fn the_first_new_name_after_a_success_is_a_spelling_of_the_release() {
    for (names, expected) in [
        (&["1.0.1-build7"][..], "r1"),
        (&["1.0.1-build7", "1.0.1-build7"], "r1"),
        (&["1.0.1-build7", "1.0.1-build8"], "Unknown(\"1.0.1-build8\")"),
        (&["0.5.0"], "Unknown(\"0.5.0\")"),
    ] {
        let mut runner = completed();
        check(&mut runner, "d1", "0.5.0", &[], Some("r1"));
        runner.at(10).reported(1..2, "r1", Succeeded).at(HOUR);
        names.iter().for_each(|name| check(&mut runner, "d1", name, &[], None));
        assert_eq!(runs(&runner, "d1"), expected, "{names:?}");
    }
}

#[test]
fn the_last_check_is_replayed_as_it_was_sent_until_a_success_outdates_it() {
    let mut runner = completed();
    let replay = |runner: &Runner| {
        let device = Loaded::find(runner.state.catalog(), &runner.fleet_state, &os(), &key("d1"));
        LastCheck::reason(&snapshot(runner), &os(), &device.known(), runner.now)
    };
    check(&mut runner, "d1", "9.0.0", &[], None);
    assert!(!replay(&runner).is_offer());
    check(&mut runner, "d1", "0.0.0", &[], Some("r1"));
    assert_eq!((replay(&runner), runs(&runner, "d1").as_str()), (Reason::OfferLatest, "r0, may have r1"));
    runner.at(10).reported(1..2, "r1", Succeeded);
    assert_eq!((replay(&runner), runs(&runner, "d1").as_str()), (Reason::UpToDate, "r1"));
}

#[test]
fn a_device_that_returns_from_an_ungated_release_is_not_offered_it_again() {
    let mut runner = Runner::with(staged("r1", vec![Stage::everybody()]));
    runner.act_because("r1", Verb::Complete, "test").at(HOUR);
    for (name, first_offer) in [("d1", Some("r1")), ("reflashed", None)] {
        check(&mut runner, name, "0.0.0", &[], first_offer);
        check(&mut runner, name, "1.0.0", &[], None);
    }
    runner.at(2 * HOUR);
    ["d1", "reflashed"].into_iter().for_each(|name| check(&mut runner, name, "0.0.0", &[], Some("r1")));
    let has_failed = |name| runner.fleet_state.has_failed(&os(), &key(name), &bundle("b1").id);
    assert_eq!(["d1", "reflashed"].map(has_failed), [true, false]);
}

#[test]
fn only_contact_after_a_rollback_began_makes_a_device_back() {
    let mut runner = completed();
    ["d1", "d2"].into_iter().for_each(|name| check(&mut runner, name, "0.0.0", &[], Some("r1")));
    runner.at(10).reported(2..3, "r1", RolledBackLocally);
    roll_back(runner.at(60), "r1", None, false).unwrap();
    assert_eq!(progress(&runner, "r1"), "PENDING 2");
    check(runner.at(70), "d2", "0.0.0", &[], None);
    assert_eq!(progress(&runner, "r1"), "BACK 1, PENDING 1");
    assert_eq!(progress(runner.at(2 * HOUR), "r1"), "BACK 1, OFFLINE 1");
    check(&mut runner, "d1", "0.0.0", &[], None);
    assert_eq!((progress(&runner, "r1").as_str(), runs(&runner, "d1").as_str()), ("BACK 2", "r0, may have r1"));
}

#[test]
fn each_environment_has_its_own_desired_version_and_counts() {
    let mut runner = completed();
    let for_test = Stage {
        selector: of_env("test"),
        ..stage("test", Exposure::Percent { share: Ppm::EVERYBODY, basis: tidegate_model::Basis::Hash }, None)
    };
    runner.apply(vec![Spec::Policy(staged("r2", vec![for_test]))]).act("r2", PUBLISH);
    check(&mut runner, "gone", "1.0.0", &[], None);
    check(runner.at(29 * 24 * HOUR), "quiet", "1.0.0", &[], None);
    runner.at(31 * 24 * HOUR);
    for (name, version, env) in
        [("d1", "1.0.0", "test"), ("d2", "1.0.0", "test"), ("d3", "2.0.0", "test"), ("d4", "1.0.0", "prod"), ("d5", "1.0.0", "")]
    {
        check(&mut runner, name, version, &[("env", env)], None);
    }
    check(&mut runner, "down", "1.0.0", &[(UNHEALTHY_ATTRIBUTE, "r1")], None);
    runner.reported(2..3, "r2", Downloading).reported(5..6, "r1", Crashed).at(31 * 24 * HOUR + 60).reported(5..6, "r1", Crashed);
    assert_eq!(rows(&runner), [r#"stable {"1.0.0"} [1, 0, 2, 0, 1, 1]"#, r#"stable (env=test) {"2.0.0"} [1, 1, 0, 1, 0, 0]"#]);
    let findings = |runner: &Runner| Vec::from_iter(status(runner).findings.iter().map(|it| (it.cause, it.devices)));
    assert_eq!(findings(&runner), [(Cause::Unhealthy, 2)]);
    check(runner.at(31 * 24 * HOUR + HOUR), "down", "1.0.0", &[], None);
    assert_eq!(findings(&runner), []);
    roll_back(&mut runner, "r2", None, false).unwrap();
    assert!(rows(&runner)[1].starts_with(r#"stable (env=test) {"1.0.0"}"#), "{:?}", rows(&runner));
}

fn desired(runner: &Runner) -> String {
    status(runner).places.into_values().flat_map(|place| place.desired).collect()
}

#[test]
fn the_desired_version_after_a_rollback_is_its_target_also_if_that_was_superseded() {
    let mut runner = completed();
    runner.act("r1", Verb::Pause).act("r2", SUPERSEDE);
    roll_back(&mut runner, "r2", Some("r1"), true).unwrap();
    assert_eq!(desired(&runner), "1.0.0");
}

#[test]
fn devices_that_stay_behind_an_unproven_target_of_a_rollback_need_attention() {
    for has_passed in [false, true] {
        let mut runner = Runner::new();
        runner.apply(vec![Spec::Policy(staged("r1", vec![stage("canary", Exposure::Count(1), None)]))]).act("r1", PUBLISH);
        if has_passed {
            runner.act_because("r1", Verb::Complete, "test");
        }
        runner.act("r1", Verb::Pause).act("r2", SUPERSEDE);
        check(&mut runner, "old", "0.0.0", &[], None);
        check(&mut runner, "bad", "2.0.0", &[], None);
        roll_back(&mut runner, "r2", Some("r1"), true).unwrap();
        assert_eq!(runner.decision("old", &[]).ends_with("r1"), has_passed);
        let findings = Vec::from_iter(status(&runner).findings.iter().map(|it| (it.cause, it.devices)));
        assert_eq!(findings, Vec::from_iter((!has_passed).then_some((Cause::Unproven, 1))));
    }
}

#[test]
fn the_last_error_outlasts_a_success_and_takes_a_log_that_follows_it() {
    let mut runner = completed();
    let mut report = |id: &str, kind, code: &str, message: &str| {
        let (code, message) = (code.to_owned(), message.to_owned());
        let event = tidegate_fleet::Event { code, message, ..crate::support::event(id, "d1", "r1", kind, runner.now) };
        runner.ingest(&event);
        let seen = runner.fleet_state.device(&os(), &key("d1")).unwrap();
        seen.history.last_error.as_ref().map(|last| format!("{}: {}", last.event.code, last.event.message))
    };
    assert_eq!(report("e1", EventKind::Offered, "", "hello"), None);
    assert_eq!(report("e2", EventKind::Failed, "E_FLASH", "").unwrap(), "E_FLASH: ");
    assert_eq!(report("e3", EventKind::Offered, "", "bad block").unwrap(), "E_FLASH: bad block");
    assert_eq!(report("e4", EventKind::Offered, "", "again").unwrap(), "E_FLASH: bad block");
    assert_eq!(report("e5", EventKind::Succeeded, "", "").unwrap(), "E_FLASH: bad block");
    assert_eq!(report("e6", EventKind::Crashed, "SIGSEGV", "at 0x0").unwrap(), "SIGSEGV: at 0x0");
}

#[test]
fn a_version_that_a_rollback_has_skipped_is_desired_once_it_is_resumed() {
    let mut runner = completed();
    runner.act("r2", PUBLISH).act_because("r2", Verb::Complete, "test").act("r1", Verb::Pause);
    roll_back(&mut runner, "r2", None, false).unwrap();
    assert_eq!((desired(&runner), runner.decision("d1", &[]).ends_with("r1")), ("0.0.0".to_owned(), false));
    runner.act("r1", Verb::Resume { acknowledge: false });
    assert_eq!((desired(&runner), runner.decision("d1", &[]).ends_with("r1")), ("1.0.0".to_owned(), true));
}

#[test]
fn a_release_that_fits_no_device_needs_attention() {
    let mut runner = Runner::new();
    let requires = Requirement { attributes: [("model".to_owned(), texts(&["x"]))].into(), ..Requirement::default() };
    runner.apply(vec![Spec::Bundle(Bundle { requires, ..bundle("b3") }), Spec::Release(Box::new(release(3)))]);
    runner.act("r3", PUBLISH);
    check(&mut runner, "d1", "0.0.0", &[("model", "y")], None);
    assert_eq!(Vec::from_iter(status(&runner).findings.iter().map(|it| it.cause)), [Cause::FitsNoDevice]);
    check(&mut runner, "d2", "0.0.0", &[("model", "x")], None);
    assert_eq!(status(&runner).findings, []);
}

#[test]
fn a_small_environment_that_a_release_does_not_fit_is_found_in_a_large_fleet() {
    let mut runner = Runner::new();
    let requires = Requirement { attributes: [("model".to_owned(), texts(&["x"]))].into(), ..Requirement::default() };
    let stages = ["test", "prod"].map(|env| Stage { selector: of_env(env), ..stage(env, Exposure::All, None) });
    runner.apply(vec![Spec::Bundle(Bundle { requires, ..bundle("b3") }), Spec::Release(Box::new(release(3)))]);
    runner.apply(vec![Spec::Policy(staged("r3", stages.into()))]).act("r3", PUBLISH);
    // The keys of the devices that it fits come last in their environment.
    for number in 0..FIT_SAMPLE_ROWS + 100 {
        let model = if number < FIT_SAMPLE_ROWS { "y" } else { "x" };
        check(&mut runner, &format!("prod-{number:05}"), "0.0.0", &[("env", "prod"), ("model", model)], None);
    }
    check(&mut runner, "test-1", "0.0.0", &[("env", "test"), ("model", "y")], None);
    let findings = Vec::from_iter(status(&runner).findings.iter().map(|it| (it.cause, it.place.to_string())));
    assert_eq!(findings, [(Cause::FitsNoDevice, "stable (env=test)".to_owned())]);
}

#[test]
fn a_device_that_stops_checking_during_an_update_is_silent_within_two_hours() {
    let mut runner = completed();
    let condition = |runner: &Runner, name| {
        let product = &runner.state.catalog().products()[&os()].body;
        Signs::of(product, runner.fleet_state.device(&os(), &key(name)).as_deref()).condition(product, runner.now).as_str()
    };
    for name in ["d1", "d2", "d3", "d4"] {
        check(&mut runner, name, "0.0.0", &[], Some("r1"));
        let timing = Some(CheckTiming { at: runner.now, interval: Some(Span::from_secs(300)) });
        let regular = Sighting { timing, ..runner.fleet_state.last_sighting(&os(), &key(name)).unwrap() };
        runner.record(&regular);
    }
    runner.at(10).reported(1..5, "r1", Installing).at(60).reported(3..5, "r1", Succeeded);
    // `d2` waits for a restart, and `d4` has updated.
    for secs in (300..20 * HOUR).step_by(300) {
        check(runner.at(secs), "d2", "0.0.0", &[], Some("r1"));
        check(&mut runner, "d4", "1.0.0", &[], None);
        assert_eq!(["d2", "d4"].map(|name| condition(&runner, name)), ["updating", "healthy"], "{secs}");
        let broken = ["d1", "d3"].map(|name| condition(&runner, name));
        assert!(secs > HOUR || broken == ["updating", "healthy"], "{secs} {broken:?}");
        assert!(secs < 2 * HOUR || broken == ["silent", "silent"], "{secs} {broken:?}");
    }
}

#[test]
fn a_breakdown_gives_each_value_its_share_of_its_group() {
    let mut runner = completed();
    for (name, version, model, patch) in
        [("d1", "1.0.0", "a", "06"), ("d2", "1.0.0", "a", "05"), ("d3", "7.7", "a", "06"), ("d4", "1.0.0", "b", "06")]
    {
        check(&mut runner, name, version, &[("model", model), ("patch", patch)], None);
    }
    let count = |of: Option<&str>| {
        let breakdown = Breakdown { of: of.map(str::to_owned), by: vec!["model".to_owned()], ..Default::default() };
        let shares = scan(&runner, &breakdown);
        Vec::from_iter(shares.iter().map(|it| format!("{} {} {}/{}", it.group[0], it.value, it.devices, it.group_devices)))
    };
    assert_eq!(count(Some("patch")), ["a 05 1/3", "a 06 2/3", "b 06 1/1"]);
    assert_eq!(count(None), ["a 7.7 1/3", "a 1.0.0 2/3", "b 1.0.0 1/1"]);
}

/// Counts each range of keys by itself.
fn scan(runner: &Runner, breakdown: &Breakdown) -> Vec<Share> {
    let inputs @ (catalog, fleet_state) = (runner.state.catalog(), &runner.fleet_state);
    let count = |range| breakdown.count(inputs, &catalog.products()[&os()].body, [range].into_iter(), runner.now).unwrap();
    Counted::sum(fleet_state.key_ranges(&os()).into_iter().map(count)).unwrap()
}

#[test]
fn a_report_splits_the_fleet_whatever_its_keys_and_counts_each_device_once() {
    let mut runner = completed();
    let before: u64 = scan(&runner, &Breakdown::default()).iter().map(|share| share.devices).sum();
    let odd = ["a", "ab", "abc", "ü", "\u{10ffff}", "\u{10ffff}\u{10ffff}z"].map(str::to_owned);
    for key in (0..300).map(|number| format!("serial-{number:05}")).chain(odd) {
        check(&mut runner, &key, "1.0.0", &[], None);
    }
    assert!(runner.fleet_state.key_ranges(&os()).len() >= 30);
    assert_eq!(scan(&runner, &Breakdown::default()).iter().map(|share| share.devices).sum::<u64>(), before + 306);
}

#[test]
fn the_counters_give_the_same_report_as_a_scan_or_none() {
    let (mut runner, breakdown) = (completed(), Breakdown::default());
    for (name, version, can_tell) in [("d1", "0.0.0", true), ("d2", "1.0.0", true), ("d3", "1.0.0", true), ("d4", "7.7", false)] {
        check(&mut runner, name, version, &[], None);
        let counted = Breakdown::by_counters(runner.state.catalog(), &status(&runner).releases);
        assert_eq!(counted, can_tell.then(|| scan(&runner, &breakdown)), "{name}");
    }
}

#[test]
fn a_device_is_found_by_its_key_or_else_by_its_host_name() {
    let mut runner = completed();
    for name in ["web", "web-1", "web-1-5f3a9c01d2e4", "web-10-77aa0102bb33", "db-0a1b2c3d4e5f"] {
        check(&mut runner, name, "1.0.0", &[], None);
    }
    check(&mut runner, "00:11:22", "1.0.0", &[("hostname", "kiosk")], None);
    let find = |name| {
        let found = find_devices(runner.state.catalog(), &runner.fleet_state, &[&os()], &key(name));
        Vec::from_iter(found.iter().map(|(_, key)| key.as_str())).join(" ")
    };
    assert_eq!(
        ["web", "web-10", "db.example.org", "kiosk", "d"].map(find),
        ["web", "web-10-77aa0102bb33", "db-0a1b2c3d4e5f", "00:11:22", ""]
    );
}

#[test]
fn a_count_in_steps_follows_changes_and_holds_on_to_no_old_version_of_the_store() {
    for (changes_per_step, scans) in [(1, 1), (20, 2)] {
        let (mut runner, mut census, mut versions) = (completed(), Census::new(os()), Vec::new());
        (0..100).for_each(|number| check(&mut runner, &format!("d{number:02}"), "0.0.0", &[], None));
        census.advance(runner.state.catalog(), &runner.fleet_state, runner.now, u64::MAX);
        (0..100).for_each(|number| check(&mut runner, &format!("d{number:02}"), "7.7", &[], None));
        for step in 0..5 * scans {
            let changed = (0..100).skip(step * changes_per_step).take(changes_per_step);
            changed.for_each(|number| check(&mut runner, &format!("d{number:02}"), "1.0.0", &[], None));
            versions.push(runner.store.flush(&mut runner.cluster.fleet_state));
            census.advance(runner.state.catalog(), &runner.fleet_state, runner.now, 20);
            assert!(versions.iter().rev().skip(1).all(|old| old.upgrade().is_none()), "{changes_per_step} {step}");
            assert_eq!(status_of(&runner, &census).releases.values().sum::<u64>(), 100);
        }
        assert_eq!(status_of(&runner, &census), status(&runner), "{changes_per_step}");
    }
}

proptest! {
    #[test]
    fn running_counters_equal_a_new_count(steps in prop::collection::vec((0..9_usize, 0..12_usize, 0..3_usize), 1..80), rows_max in 2..100_u64) {
        const KINDS: [EventKind; 3] = [Installing, Succeeded, Crashed];
        let (mut runner, mut census) = (completed(), Census::new(os()));
        for (step, number, choice) in steps {
            let (name, env) = (format!("d{number}"), ["test", "prod", "lab"][choice]);
            match step {
                0 | 1 => check(&mut runner, &name, ["0.0.0", "1.0.0", "7.7"][choice], &[("env", env)], Some("r1").filter(|_| step == 0)),
                2 => check(&mut runner, &name, "1.0.0", &[(UNHEALTHY_ATTRIBUTE, "r1")], None),
                3 => _ = runner.reported(number..number + 1, "r1", KINDS[choice]),
                4 => _ = runner.apply(vec![Spec::Device(device(&name, None, &[("env", env)]))]),
                5 => _ = runner.apply(vec![Spec::Cohort(Cohort { rules: vec![of_env(env)], ..cohort("other") })]),
                6 => runner.cluster.fleet_state.remove_devices(&os(), &[key(&name)], None, runner.cluster.now),
                7 => runner.now = runner.now.plus(Span::from_secs([1, 600, 20 * HOUR][choice])),
                _ => census.advance(runner.state.catalog(), &runner.fleet_state, runner.now, rows_max),
            }
        }
        // The scan in progress may have missed changes.
        for _ in 0..2 {
            census.advance(runner.state.catalog(), &runner.fleet_state, runner.now, 1_000);
        }
        prop_assert_eq!(status_of(&runner, &census), status(&runner));
    }
}
