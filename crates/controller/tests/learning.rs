//! What a gate compares a release with: the crashes of other devices, earlier releases, and the rest of the fleet.

use std::collections::BTreeSet;

use tidegate_controller::count_outcomes;
use tidegate_fleet::EventKind::{Crashed, Downloading, Failed, RolledBackLocally, Succeeded};
use tidegate_fleet::rows::FleetRow;
use tidegate_fleet::{ReleaseFinder, ReportedRelease, Sighting};
use tidegate_model::{GateTest, Policy, RolloutState, Spec, Verb};

use crate::sequential::built_in;
use crate::support::{HOUR, PUBLISH, Runner, START, SUPERSEDE, WITHDRAW, key, os, release_id};

const DEVICES: usize = 400;

/// A fleet on `r0`, whose devices install what they are offered.
struct Fleet {
    runner: Runner,
    release: &'static str,
    updated: BTreeSet<usize>,
    tried: BTreeSet<usize>,
}

impl Fleet {
    fn new(attributes: impl Fn(usize) -> Vec<(&'static str, &'static str)>) -> Self {
        let mut fleet = Self { runner: Runner::new(), release: "r1", updated: BTreeSet::new(), tried: BTreeSet::new() };
        (0..DEVICES).for_each(|device| fleet.checks(device, "r0", None, &attributes(device)));
        fleet
    }

    fn checks(&mut self, device: usize, runs: &str, offered: Option<&str>, attributes: &[(&str, &str)]) {
        let sighting = Sighting {
            report: None,
            product: os(),
            device: key(&format!("d{device}")),
            attributes: attributes.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
            tags: BTreeSet::new(),
            runs: Some(release_id(runs)),
            offered: offered.map(release_id),
            timing: None,
        };
        self.runner.record(&sighting);
    }

    fn deploy(&mut self, release: &'static str, verb: Verb) -> &mut Self {
        let policy = Policy { release: release_id(release), ..built_in() };
        self.runner.apply(vec![Spec::Policy(policy)]).act(release, verb);
        (self.release, self.updated, self.tried) = (release, BTreeSet::new(), BTreeSet::new());
        self
    }

    /// Plays half an hour at a time until the rollout ends. `each` runs for every device, and `fails` when one is offered the release.
    fn play(&mut self, fails: impl Fn(usize) -> bool, each: impl Fn(&mut Self, usize)) -> RolloutState {
        for _ in 0..40 {
            for device in self.runner.offered(DEVICES, self.release).into_iter().filter(|device| self.tried.insert(*device)) {
                let known = self.runner.fleet_state.last_sighting(&os(), &key(&format!("d{device}"))).unwrap();
                self.runner.record(&Sighting { offered: Some(release_id(self.release)), ..known });
                self.runner.notes(device, self.release, if fails(device) { RolledBackLocally } else { Succeeded }, "");
                self.updated.extend((!fails(device)).then_some(device));
            }
            (0..DEVICES).for_each(|device| each(self, device));
            self.runner.settle();
            self.runner.at(self.runner.now.since(START).as_millis() / 1_000 + HOUR / 2);
            if self.runner.release(self.release).rollout.state != RolloutState::Active {
                break;
            }
        }
        self.runner.release(self.release).rollout.state
    }

    fn crashes(&mut self, device: usize, previous: &str) {
        self.runner.notes(device, if self.updated.contains(&device) { self.release } else { previous }, Crashed, "");
    }

    fn status(&self) -> String {
        self.runner.explain(self.release).waits.join("\n")
    }
}

#[test]
fn crashes_count_only_beyond_what_the_fleet_shows_anyway() {
    // One device in eight always crashes. The release makes one in this many crash too.
    for (part, expected) in [(8, RolloutState::Completed), (1, RolloutState::Paused)] {
        let mut fleet = Fleet::new(|_| vec![]);
        (0..DEVICES).step_by(8).for_each(|device| fleet.crashes(device, "r0"));
        let crashes = |fleet: &mut Fleet, device| {
            if device % 8 == 0 || device % part == 0 && fleet.updated.contains(&device) {
                fleet.crashes(device, "r0");
            }
        };
        assert_eq!(fleet.deploy("r1", PUBLISH).play(|_| false, crashes), expected, "{}", fleet.status());
        if expected == RolloutState::Paused {
            assert_eq!(fleet.tried.len(), 10);
            assert!(fleet.status().contains("on earlier releases"), "{}", fleet.status());
        }
    }
}

#[test]
fn the_crashes_of_a_stopped_release_excuse_nothing() {
    let mut fleet = Fleet::new(|_| vec![]);
    fleet
        .runner
        .act("r1", PUBLISH)
        .reported(0..DEVICES, "r1", Succeeded)
        .reported(0..DEVICES, "r1", Crashed)
        .act("r1", Verb::Pause);
    let state = fleet.deploy("r2", SUPERSEDE).play(|_| false, |fleet, device| fleet.crashes(device, "r1"));
    assert_eq!((state, fleet.tried.len()), (RolloutState::Paused, 10));
}

#[test]
fn usual_failures_raise_the_tolerance_up_to_a_limit() {
    // One device in this many fails: with the earlier release, and with the new one.
    for (before, now, expected) in
        [(DEVICES, 14, RolloutState::Paused), (14, 14, RolloutState::Completed), (4, 4, RolloutState::Paused)]
    {
        let mut fleet = Fleet::new(|_| vec![]);
        (0..DEVICES)
            .for_each(|device| _ = fleet.runner.notes(device, "r0", if device % before == 0 { Failed } else { Succeeded }, ""));
        assert_eq!(fleet.deploy("r1", PUBLISH).play(|device| device % now == 0, |_, _| {}), expected, "{before} {now}");
    }
}

#[test]
fn the_failures_of_a_stopped_slice_do_not_raise_the_tolerance() {
    let is_rare = |device: usize| device.is_multiple_of(30);
    let mut fleet = Fleet::new(|device| vec![("carrier", if is_rare(device) { "rare" } else { "large" })]);
    assert_eq!(fleet.deploy("r1", PUBLISH).play(is_rare, |_, _| {}), RolloutState::Completed);
    assert_eq!(fleet.runner.stopped_slices("r1"), ["carrier rare"]);
    let findings = fleet.deploy("r2", PUBLISH).runner.explain("r2").findings;
    let limit = findings.iter().find(|(_, it)| it.test == GateTest::Failures).unwrap().1.reading.limit.to_string();
    assert_eq!(limit, "1% tolerated, 10% unacceptable");
}

#[test]
fn lab_devices_with_many_attributes_hide_no_slice() {
    let is_rare = |device: usize| device.is_multiple_of(30);
    // Each has its own names, or all share theirs.
    for (lab_devices, shares_names) in [(1, false), (6, false), (12, true)] {
        let mut fleet = Fleet { runner: Runner::new(), release: "r1", updated: BTreeSet::new(), tried: BTreeSet::new() };
        for (device, boot) in (DEVICES..DEVICES + lab_devices).flat_map(|device| [(device, 0), (device, 1)]) {
            let owner = if shares_names { 0 } else { device };
            let names = Vec::from_iter((0..60).map(|number| format!("veth{owner}_{boot}_{number}")));
            let value = if device % 2 == 0 { "up" } else { "down" };
            fleet.checks(device, "r0", None, &Vec::from_iter(names.iter().map(|name| (name.as_str(), value))));
        }
        for device in 0..DEVICES {
            let carrier = if is_rare(device) { "rare" } else { ["one", "other"][device % 2] };
            fleet.checks(device, "r0", None, &[("carrier", carrier)]);
        }
        let status = fleet.deploy("r1", PUBLISH).status();
        assert!(status.contains("slices with their own canaries: by carrier, previous release"), "{lab_devices}: {status}");
        fleet.play(is_rare, |_, _| {});
        let harmed = fleet.tried.iter().filter(|device| is_rare(**device)).count();
        assert!(
            harmed <= 10 && fleet.runner.stopped_slices("r1") == ["carrier rare"],
            "{lab_devices}: {harmed}, {}",
            fleet.status()
        );
    }
}

#[test]
fn a_fault_of_one_carrier_or_previous_release_reaches_ten_of_its_devices_and_is_named() {
    let is_rare = |device: usize| device.is_multiple_of(30);
    let mut by_carrier = Fleet::new(|device| vec![("carrier", if is_rare(device) { "rare" } else { "large" })]);
    let mut by_release = Fleet::new(|_| vec![]);
    by_release.runner.act("r1", PUBLISH).act_because("r1", Verb::Complete, "test");
    (0..DEVICES).filter(|device| !is_rare(*device)).for_each(|device| by_release.checks(device, "r1", None, &[]));
    assert_eq!(by_carrier.deploy("r2", PUBLISH).play(is_rare, |_, _| {}), RolloutState::Completed);
    assert_eq!(by_carrier.runner.stopped_slices("r2"), ["carrier rare"]);
    // No hold can select these devices.
    assert_eq!(by_release.deploy("r2", PUBLISH).play(is_rare, |_, _| {}), RolloutState::Paused);
    assert!([&by_carrier, &by_release].iter().all(|fleet| fleet.tried.iter().filter(|device| is_rare(**device)).count() <= 10));

    let (mut fleet, name) = (by_release, "previous release r0: ");
    assert!(fleet.status().contains(name), "{}", fleet.status());
    fleet.runner.act("r2", WITHDRAW);
    for device in fleet.tried.clone() {
        let known = fleet.runner.fleet_state.last_sighting(&os(), &key(&format!("d{device}"))).unwrap();
        fleet.runner.record(&Sighting { offered: Some(release_id("r1")), ..known });
    }
    fleet.runner.settle();
    assert!(fleet.status().contains(name), "after its devices were offered another release: {}", fleet.status());
}

#[test]
fn successes_that_are_logged_before_their_offers_stay_in_their_slice() {
    let mut fleet = Fleet::new(|_| vec![]);
    (0..DEVICES).for_each(|device| fleet.checks(device, "r0", Some("r0"), &[]));
    fleet.deploy("r1", PUBLISH);
    let offered = fleet.runner.offered(DEVICES, "r1");
    for device in &offered {
        let known = fleet.runner.fleet_state.last_sighting(&os(), &key(&format!("d{device}"))).unwrap();
        fleet.runner.notes(*device, "r1", Succeeded, "");
        fleet.runner.record(&Sighting { runs: None, offered: Some(release_id("r1")), ..known });
    }
    let skipped =
        fleet.runner.fleet_state.rows().filter(|row| matches!(row, FleetRow::Seen(_, _, seen) if seen.history.skipped.is_some()));
    assert_eq!((offered.len(), skipped.count()), (10, 0));
}

#[test]
fn an_attribute_that_the_update_changes_makes_no_slice_of_the_failures() {
    let mut fleet = Fleet::new(|device| vec![("kernel", if device % 2 == 0 { "5" } else { "6" })]);
    let reports_kernel = |fleet: &mut Fleet, device| {
        if fleet.updated.contains(&device) {
            fleet.checks(device, "r1", None, &[("kernel", "7")]);
        }
    };
    assert_eq!(fleet.deploy("r1", PUBLISH).play(|device| device % 80 == 79, reports_kernel), RolloutState::Completed);
}

#[test]
fn devices_that_fail_every_release_neither_fail_nor_fill_the_slice_of_their_old_version() {
    let (mut fleet, is_broken) = (Fleet::new(|_| vec![]), |device: usize| device % 33 == 32);
    assert_eq!(fleet.deploy("r1", PUBLISH).play(is_broken, |_, _| {}), RolloutState::Completed);
    assert_eq!(fleet.deploy("r2", PUBLISH).play(is_broken, |_, _| {}), RolloutState::Completed);
    assert_eq!(fleet.tried.len(), DEVICES);
}

#[test]
fn a_fault_of_devices_that_skipped_an_offer_reaches_ten_of_them() {
    for has_begun in [false, true] {
        let (mut fleet, is_behind) = (Fleet::new(|_| vec![]), |device: usize| device.is_multiple_of(30));
        fleet.runner.act("r1", PUBLISH).act_because("r1", Verb::Complete, "test");
        for device in 0..DEVICES {
            fleet.checks(device, "r0", Some("r1"), &[]);
            if !is_behind(device) || has_begun {
                fleet.runner.notes(device, "r1", if is_behind(device) { Downloading } else { Succeeded }, "");
            }
        }
        assert_eq!(fleet.deploy("r2", PUBLISH).play(is_behind, |_, _| {}), RolloutState::Paused);
        assert!(fleet.tried.iter().filter(|device| is_behind(**device)).count() <= 10);
        assert!(fleet.status().contains("previous release r0: "), "{}", fleet.status());
    }
}

#[test]
fn a_fault_of_one_version_without_a_release_reaches_ten_of_its_devices_and_is_named() {
    fn reports(fleet: &mut Fleet, device: usize, reported: ReportedRelease<'_>) {
        let mut sighting = fleet.runner.fleet_state.last_sighting(&os(), &key(&format!("d{device}"))).unwrap();
        ReleaseFinder::new(fleet.runner.state.catalog()).resolve(reported, &mut sighting);
        fleet.runner.record(&sighting);
    }
    let checks_again = |fleet: &mut Fleet, device| {
        if fleet.updated.contains(&device) {
            reports(fleet, device, ReportedRelease { release: "r1", ..ReportedRelease::default() });
        }
    };
    let is_rare = |device: usize| device.is_multiple_of(30);
    let fleet = || {
        let mut fleet = Fleet { runner: Runner::new(), ..Fleet::new(|_| vec![]) };
        fleet.runner.sees(0..DEVICES, &[]);
        for device in 0..DEVICES {
            let version = if is_rare(device) { "0.0.7" } else { "0.0.8" };
            reports(&mut fleet, device, ReportedRelease { version, ..ReportedRelease::default() });
        }
        fleet.deploy("r1", PUBLISH);
        fleet
    };
    assert_eq!(fleet().play(|device| device % 80 == 79, checks_again), RolloutState::Completed);
    let mut fleet = fleet();
    assert_eq!(fleet.play(is_rare, checks_again), RolloutState::Paused);
    assert!(fleet.tried.iter().filter(|device| is_rare(**device)).count() <= 10);
    assert!(fleet.status().contains("previous version 0.0.7: "), "{}", fleet.status());
    let tidegate_virtual::Cluster { state, fleet_state, now, .. } = &fleet.runner.cluster;
    let rows = count_outcomes(state.catalog(), fleet_state, &release_id("r1"), Some("tidegate.version"), *now).unwrap().counts;
    let rows = BTreeSet::from_iter(rows.iter().map(|row| (row.value.as_str(), row.succeeded > 0)));
    assert_eq!(rows, [("0.0.7", false), ("0.0.8", true)].into());
    let product = &state.catalog().products()[&os()].body;
    let versions = tidegate_fleet::count_versions(state.catalog(), fleet_state, product, Some("tidegate.version"));
    assert!(versions.keys().all(|(runs, version)| runs.is_some() == version.is_empty()), "{versions:?}");
    let mut later = fleet.runner.clone();
    let device = *fleet.updated.first().unwrap();
    later.notes(device, "r2", Succeeded, "");
    let rows =
        count_outcomes(state.catalog(), &later.fleet_state, &release_id("r2"), Some("tidegate.version"), *now).unwrap().counts;
    assert_eq!((rows[0].value.as_str(), &rows[0].before), ("", &Some(release_id("r1"))));

    fleet.runner.act_because("r1", Verb::Resume { acknowledge: true }, "they fail every update");
    // Five are too many for their slice, but not for the whole stage. They retry more often than outcomes are stored.
    for _ in 0..20 {
        fleet.runner.at(fleet.runner.now.since(START).as_millis() / 1_000 + 5);
        fleet.tried.difference(&fleet.updated).take(5).for_each(|device| _ = fleet.runner.reports(*device, "r1", Failed, ""));
    }
    assert_eq!(fleet.runner.release("r1").rollout.state, RolloutState::Active, "{}", fleet.status());
}
