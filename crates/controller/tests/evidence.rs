//! Evidence: serialization round trips, implied events and version counts.

use proptest::prelude::*;
use tidegate_fleet::rows::FleetRow;
use tidegate_fleet::{
    Attribution, DeviceFilter, Event, EventKind, Finished, FleetState, ReleaseFinder, ReportedRelease, Sighting, count_versions,
    known_devices,
};
use tidegate_model::{Cohort, Gate, Outcomes, ReleaseId, ReleaseSpec, Span, Spec, Timestamp};

use crate::support::{
    Runner, Store, WITHDRAW, after, canary, cohort, device, event, key, of_env, os, product, release, release_id,
};

fn rows(fleet_state: &FleetState) -> Vec<FleetRow> {
    fleet_state.rows().collect()
}

pub fn restored(fleet_state: &FleetState) -> FleetState {
    let mut restored = FleetState::new();
    rows(fleet_state).into_iter().for_each(|row| restored.restore(row).unwrap());
    restored
}

/// A device report: event id, device, release, kind, code, and whether it is a check instead.
type Report = (usize, usize, usize, usize, usize, bool);

fn report(runner: &Runner, fleet_state: &mut FleetState, (id, device, release, kind, code, is_check): Report, secs: u64) {
    let (at, device) = (after(secs), format!("d{device}"));
    if is_check {
        let attributes = [("region".to_owned(), format!("r{code}"))].into();
        let sighting = Sighting {
            report: None,
            product: os(),
            device: key(&device),
            attributes,
            tags: [format!("t{id}")].into(),
            runs: None,
            offered: None,
            timing: None,
        };
        return fleet_state.record_sighting(&sighting, at);
    }
    let reported = event(&format!("e{id}"), &device, &format!("r{release}"), EventKind::ALL[kind], at);
    let reported = Event { code: ["", "wifi", "modem"][code].to_owned(), ..reported };
    tidegate_controller::ingest(fleet_state, runner.state.catalog(), &reported, at);
}

proptest! {
    #[test]
    fn evidence_does_not_depend_on_when_its_rows_are_stored(
        steps in prop::collection::vec(((0..60_usize, 0..8_usize, 0..3_usize, 0..9_usize, 0..3_usize, any::<bool>()), 0..12_u8), 1..80),
    ) {
        let runner = Runner::with(canary("r1", Gate::default()));
        let (mut plain, mut stored, mut store, mut snapshots) = (FleetState::new(), FleetState::new(), Store::default(), Vec::new());
        for (day, (what, action)) in (0..).zip(steps) {
            for fleet_state in [&mut plain, &mut stored] {
                report(&runner, fleet_state, what, day * 86_400);
                match action {
                    0 => fleet_state.forget(&[Finished { release: release_id("r1"), is_deleted: what.5 }]),
                    1 => fleet_state.clear(&os(), &key(&format!("d{}", what.1)), &runner.release("r1").bundle),
                    2 | 3 => fleet_state.remove_devices(&os(), &[key(&format!("d{}", what.0 % 8))], None, after(day * 86_400)),
                    4 if what.0 < 10 => fleet_state.remove_product(&os()),
                    _ => {}
                }
            }
            if action % 3 == 0 {
                store.compact(&stored);
                store.flush(&mut stored);
                let reopened = store.reopen(&stored);
                prop_assert_eq!(reopened.counters(), stored.counters());
                stored = if what.5 { reopened } else { stored };
                let is_large = |row: &&FleetRow| matches!(row, FleetRow::Id(..) | FleetRow::Seen(..) | FleetRow::Attempt(..));
                prop_assert_eq!((stored.unstored_bytes(), store.compact(&stored)), (0, rows(&plain).iter().filter(is_large).count()));
            }
            prop_assert_eq!(stored.ids_remembered(), plain.ids_remembered());
            let derived = |fleet_state: &FleetState| (fleet_state.usage(&os()), fleet_state.digest());
            prop_assert_eq!(derived(&stored), derived(&restored(&plain)));
            snapshots.push((stored.clone(), rows(&plain)));
        }
        for (snapshot, expected) in snapshots {
            prop_assert_eq!(rows(&snapshot), expected);
        }
    }

    #[test]
    fn restored_evidence_behaves_like_the_original(
        reports in prop::collection::vec((0..60_usize, 0..8_usize, 0..3_usize, 0..9_usize, 0..3_usize, any::<bool>()), 1..80),
        cut in any::<prop::sample::Index>(),
    ) {
        let runner = Runner::with(canary("r1", Gate::default()));
        let cut = cut.index(reports.len());
        let (mut fleet_state, mut other) = (FleetState::new(), FleetState::new());
        for (number, what) in reports.into_iter().enumerate() {
            if number == cut {
                other = restored(&fleet_state);
                prop_assert_eq!(rows(&other), rows(&fleet_state));
            }
            report(&runner, &mut fleet_state, what, number as u64);
            if number >= cut {
                report(&runner, &mut other, what, number as u64);
            }
        }
        prop_assert_eq!(rows(&other), rows(&fleet_state));
        let failed_attempts = |fleet_state: &FleetState| tidegate_controller::Controller::default().due(&runner.state, fleet_state, after(100));
        prop_assert_eq!(failed_attempts(&other), failed_attempts(&fleet_state));
    }
}

#[test]
fn attribution_is_fixed_at_ingestion() {
    let gate = Gate { bake: Span::from_secs(60), ..Gate::default() };
    let mut runner = Runner::with(canary("r1", gate));
    let failed = event("e", "d1", "r1", EventKind::Failed, runner.now);
    let about = Attribution::of(runner.state.catalog(), &failed, runner.now);
    assert_eq!(about.as_ref().and_then(|about| about.stage), Some(0));
    let mut elsewhere = FleetState::new();
    elsewhere.record(&failed, about.as_ref(), runner.now);
    runner.ingest(&failed);
    assert_eq!(rows(&elsewhere), rows(&runner.fleet_state));
}

#[test]
fn a_row_about_a_release_that_has_none_is_refused() {
    let runner = Runner::with(canary("r1", Gate::default()));
    let mut fleet_state = FleetState::new();
    report(&runner, &mut fleet_state, (1, 1, 1, 5, 1, false), 1);
    let orphans = rows(&fleet_state).into_iter().filter(|row| matches!(row, FleetRow::Attempt(..) | FleetRow::Code(..)));
    for row in orphans {
        let refused = FleetState::new().restore(row).unwrap_err();
        assert_eq!(refused, "a row refers to release r1 before its release row");
    }
}

#[test]
fn version_history_is_hourly() {
    let mut runner = Runner::with(canary("r1", Gate::default()));
    let began = runner.now;
    runner.sees(0..4, &[]);
    runner.at(2 * 3_600).reported(0..3, "r1", EventKind::Succeeded);
    let reported = |since: Timestamp| -> Vec<(Option<ReleaseId>, u64)> {
        let past = runner.fleet_state.past_versions(&os(), since);
        past.into_iter().map(|change| (change.runs, change.devices)).collect()
    };
    assert_eq!(reported(began), [(None, 4), (None, 1), (Some(release_id("r1")), 3)]);
    assert_eq!(reported(runner.now.plus(Span::from_secs(3_600))), [(None, 1), (Some(release_id("r1")), 3)]);
    assert_eq!(tidegate_fleet::FleetState::new().past_versions(&os(), began), []);
}

#[test]
fn version_counts_follow_the_latest_reports() {
    let mut runner = Runner::with(canary("r1", Gate::default()));
    runner.sees(0..4, &[("region", "eu")]).sees(4..6, &[("region", "us")]).reported(0..3, "r1", EventKind::Succeeded);
    runner.apply(vec![Spec::Device(device("new", None, &[("region", "us")]))]);
    let counted = |attribute| count_versions(runner.state.catalog(), &runner.fleet_state, &product(), attribute);
    let by_region = counted(Some("region"));
    let of = |release: Option<&str>, region: &str| by_region.get(&(release.map(release_id), region.to_owned())).copied();
    assert_eq!((of(Some("r1"), "eu"), of(None, "eu"), of(None, "us")), (Some(3), Some(1), Some(3)));
    assert_eq!(counted(None).into_values().collect::<Vec<_>>(), [4, 3]);
    assert_eq!(counted(Some("cohort")).into_keys().map(|(_, cohort)| cohort).collect::<Vec<_>>(), ["stable", "stable"]);
}

#[test]
fn known_devices_are_listed_in_order_and_from_any_one_on() {
    let mut runner = Runner::with(canary("r1", Gate::default()));
    runner.sees(0..4, &[("region", "eu")]).reported(1..2, "r1", EventKind::Succeeded);
    runner.apply(vec![Spec::Device(device("d2", None, &[("region", "us")])), Spec::Device(device("a", None, &[]))]);
    let product = product();
    let listed = |last: Option<&str>, filter: &DeviceFilter| -> Vec<String> {
        let last = last.map(key);
        let scanned = known_devices(runner.state.catalog(), &runner.fleet_state, &product, last.as_ref(), (filter, runner.now));
        scanned.filter_map(|scanned| Some(scanned.device?.key.to_string())).collect()
    };
    assert_eq!(listed(None, &DeviceFilter::default()), ["a", "d0", "d1", "d2", "d3"]);
    assert_eq!(listed(Some("d1"), &DeviceFilter::default()), ["d2", "d3"]);
    assert_eq!(listed(Some("c"), &DeviceFilter::default()), ["d0", "d1", "d2", "d3"]);
    let with = |name: &str, value: &str| DeviceFilter { attributes: [(name.into(), value.into())].into(), ..Default::default() };
    assert_eq!(listed(None, &with("region", "eu")), ["d0", "d1", "d3"], "the record says where d2 is");
    assert_eq!(listed(None, &with("cohort", "beta")), Vec::<String>::new());
    let runs = DeviceFilter { runs: Some(release_id("r1")), ..DeviceFilter::default() };
    assert_eq!(listed(None, &runs), ["d1"]);
}

#[test]
fn totals_survive_the_eviction_of_attempts() {
    let mut runner = Runner::with(canary("r1", Gate::default()));
    runner.sees(0..9, &[]).reported(0..5, "r1", EventKind::Succeeded).reported(3..4, "r1", EventKind::RolledBackLocally);
    runner.reported(5..6, "r1", EventKind::Installing).reported(6..7, "r1", EventKind::Offered);
    let outcomes = runner.fleet_state.outcomes(&release_id("r1"));
    let sum = |of: fn(&Outcomes) -> u64| outcomes.values().map(of).sum::<u64>();
    assert_eq!((sum(|of| of.attempted), sum(|of| of.succeeded), sum(|of| of.running)), (6, 4, 1));
    assert_eq!((sum(|of| of.failed), sum(|of| of.rolled_back)), (1, 1));
    runner.act("r1", WITHDRAW);
    runner.cluster.fleet_state.remove_devices(&os(), &[key("d3")], None, runner.cluster.now);
    assert_eq!(runner.fleet_state.outcomes(&release_id("r1")), outcomes);
    runner.fleet_state.forget(&[Finished { release: release_id("r1"), is_deleted: false }]);
    assert_eq!(runner.fleet_state.outcomes(&release_id("r1")), outcomes);
    assert_eq!(restored(&runner.fleet_state).outcomes(&release_id("r1")), outcomes);
}

#[test]
fn a_reported_release_resolves_by_id_bundle_or_version() {
    let runner = Runner::with(canary("r1", Gate::default()));
    let (attributes, tags) = Default::default();
    let sighting = Sighting {
        report: None,
        product: os(),
        device: crate::support::key("d1"),
        attributes,
        tags,
        runs: None,
        offered: None,
        timing: None,
    };
    let found = |release, bundle, version| {
        ReleaseFinder::new(runner.state.catalog()).find(ReportedRelease { release, bundle, version }, &sighting)
    };
    assert_eq!(found("r0", "", ""), Some(release_id("r0")));
    assert_eq!(found("gone", "b1", ""), Some(release_id("r1")));
    assert_eq!(found("", "", "1.0.0"), Some(release_id("r1")));
    assert_eq!([found("", "", ""), found("", "", "7.0.0"), found("", "b7", "1.0.0")], [None, None, None]);
}

#[test]
fn a_version_that_a_cohort_lacks_resolves_unless_it_has_several_bundles() {
    let mut runner = Runner::new();
    runner.apply(vec![Spec::Cohort(Cohort { rules: vec![of_env("lab")], ..cohort("lab") })]);
    let (attributes, tags) = ([("env".to_owned(), "lab".to_owned())].into(), Default::default());
    let sighting =
        Sighting { report: None, product: os(), device: key("d1"), attributes, tags, runs: None, offered: None, timing: None };
    for (name, bundle, expected) in [("copy", "b0", Some(release_id("r0"))), ("rebuild", "b1", None)] {
        let (own, bundle) = (cohort(name), crate::support::bundle(bundle).id);
        let spec = ReleaseSpec { id: release_id(name), cohort: own.id.clone(), bundle, ..release(0) };
        runner.apply(vec![Spec::Cohort(own), Spec::Release(Box::new(spec))]);
        let reported = ReportedRelease { version: "0.0.0", ..ReportedRelease::default() };
        let found = ReleaseFinder::new(runner.state.catalog()).find(reported, &sighting);
        assert_eq!(found, expected, "{name}");
    }
}

#[test]
fn a_device_that_names_a_release_of_another_cohort_runs_that_bundle_in_its_own() {
    let mut runner = Runner::new();
    for env in (0..40).map(|number| format!("site-{number}")) {
        let cohort = Cohort { rules: vec![of_env(&env)], ..cohort(&env) };
        let copy = ReleaseSpec { id: release_id(&format!("r0-{env}")), cohort: cohort.id.clone(), ..release(0) };
        runner.apply(vec![Spec::Cohort(cohort), Spec::Release(Box::new(ReleaseSpec { adopt: true, ..copy }))]);
    }
    let mut releases = ReleaseFinder::new(runner.state.catalog());
    for (env, named, runs) in
        [("site-3", "r0", "r0-site-3"), ("site-39", "r0-site-3", "r0-site-39"), ("test", "r0", "r0"), ("test", "r0-site-3", "r0")]
    {
        let (attributes, device) = ([("env".to_owned(), env.to_owned())].into(), key("d1"));
        let sighting = Sighting {
            report: None,
            product: os(),
            device,
            attributes,
            tags: Default::default(),
            runs: None,
            offered: None,
            timing: None,
        };
        let reported = ReportedRelease { release: named, ..ReportedRelease::default() };
        assert_eq!(releases.find(reported, &sighting), Some(release_id(runs)), "{env} {named}");
    }
}

#[test]
fn an_event_that_names_only_a_bundle_belongs_to_the_release_of_its_device() {
    let mut runner = Runner::new();
    for env in ["eu", "us"] {
        let release = ReleaseSpec { id: release_id(env), cohort: crate::support::cohort_id(env), ..release(1) };
        let cohort = Cohort { rules: vec![of_env(env)], ..cohort(env) };
        runner.apply(vec![Spec::Cohort(cohort), Spec::Release(Box::new(release))]).act(env, crate::support::PUBLISH);
    }
    // `d2` has moved to `us` since its offer.
    runner.sees(0..1, &[("env", "eu")]).sees(1..2, &[("env", "us")]).offers(2..3, &[("env", "us")], Some("eu"));
    let release_of = |device| {
        let named = event("e1", device, "r1", EventKind::Failed, runner.now);
        let event = Event { release: None, bundle: Some(release(1).bundle), ..named };
        tidegate_controller::attribute(&runner.fleet_state, runner.state.catalog(), &event, runner.now).unwrap().release
    };
    assert_eq!(["d0", "d1", "d2"].map(release_of), ["eu", "us", "eu"].map(release_id));
}
