//! Crashes that begin long after the update, under the built-in policy. Time passes in steps of a quarter of a bake.

use tidegate_fleet::EventKind::{Crashed, Succeeded};
use tidegate_fleet::Sighting;
use tidegate_model::{RolloutState, Salt};

use crate::sequential::built_in;
use crate::support::{HOUR, PUBLISH, Runner, START, key, os, release_id};

/// Steps in a day, which is the longest time after which crashes recur.
const DAY: u64 = 96;

const REGIONS: usize = 5;

/// Devices on `r0`, which install `r1` when they are offered it.
struct Fleet {
    runner: Runner,
    step: u64,
    updated_at: Vec<Option<u64>>,
    has_completed: bool,
}

impl Fleet {
    fn new(devices: usize) -> Self {
        let mut fleet = Self { runner: Runner::new(), step: 0, updated_at: vec![None; devices], has_completed: false };
        (0..devices).for_each(|device| fleet.checks(device, None));
        fleet
    }

    fn checks(&mut self, device: usize, offered: Option<&str>) {
        let (attributes, tags) = ([("region".to_owned(), format!("r{}", device % REGIONS))].into(), [].into());
        let (runs, offered) = (Some(release_id("r0")), offered.map(release_id));
        let check = Sighting {
            report: None,
            product: os(),
            device: key(&format!("d{device}")),
            attributes,
            tags,
            runs,
            offered,
            timing: None,
        };
        self.runner.record(&check);
    }

    fn deploy(&mut self) -> &mut Self {
        let policy = built_in();
        self.runner.apply(vec![tidegate_model::Spec::Policy(policy)]).act("r1", PUBLISH);
        self
    }

    /// Plays until the rollout is paused. `crashes` gets the device, the step, and the steps since its update.
    fn play(&mut self, steps: u64, crashes: impl Fn(usize, u64, Option<u64>) -> bool) -> RolloutState {
        for _ in 0..steps {
            for device in self.runner.offered(self.updated_at.len(), "r1") {
                if self.updated_at[device].is_none() {
                    self.updated_at[device] = Some(self.step);
                    self.checks(device, Some("r1"));
                    self.runner.notes(device, "r1", Succeeded, "");
                }
            }
            for (device, updated_at) in self.updated_at.iter().enumerate() {
                if crashes(device, self.step, updated_at.map(|at| self.step - at)) {
                    self.runner.notes(device, if updated_at.is_some() { "r1" } else { "r0" }, Crashed, "");
                }
            }
            self.runner.settle();
            self.has_completed |= self.state() == RolloutState::Completed;
            if self.state() == RolloutState::Paused {
                break;
            }
            self.step += 1;
            self.runner.at(self.runner.now.since(START).as_millis() / 1_000 + HOUR / 4);
        }
        self.state()
    }

    fn state(&self) -> RolloutState {
        self.runner.release("r1").rollout.state
    }

    fn updated(&self) -> usize {
        self.updated_at.iter().flatten().count()
    }
}

fn every(steps: u64) -> impl Fn(usize, u64, Option<u64>) -> bool {
    move |_, _, age| age.is_some_and(|age| age > 0 && age % steps == 0)
}

#[test]
fn a_release_that_crashes_every_device_at_intervals_is_stopped() {
    for (devices, interval) in [5, 60].into_iter().flat_map(|devices| [5, 10, 16, 40, 90].map(|interval| (devices, interval))) {
        let mut fleet = Fleet::new(devices);
        assert_eq!(fleet.deploy().play(3 * DAY, every(interval)), RolloutState::Paused, "{devices} devices, {interval} steps");
        assert!(interval > 10 || !fleet.has_completed, "{devices} devices, {interval} steps");
    }
}

#[test]
fn frequent_crashes_stop_a_release_also_if_they_begin_days_later() {
    let mut fleet = Fleet::new(5);
    assert_eq!(fleet.deploy().play(3 * DAY, |_, step, _| step > 2 * DAY && step % 6 == 0), RolloutState::Paused);
}

#[test]
fn newer_devices_do_not_outvote_a_crashed_canary() {
    let mut fleet = Fleet::new(5);
    assert_eq!(fleet.deploy().play(DAY, every(6)), RolloutState::Paused);
    assert_eq!(fleet.updated(), 4);
}

#[test]
fn one_crash_on_the_previous_release_excuses_only_its_own_device() {
    for (killed, interval) in (0..5).flat_map(|killed| [(killed, 5), (killed, 10)]) {
        let mut fleet = Fleet::new(5);
        fleet.play(1, |device, _, _| device == killed);
        let state = fleet.deploy().play(DAY, every(interval));
        assert_eq!((state, fleet.has_completed), (RolloutState::Paused, false), "device {killed}, {interval} steps");
    }
}

#[test]
fn an_earlier_outage_of_the_whole_fleet_does_not_excuse_frequent_crashes() {
    let cases = [5, 60].into_iter().flat_map(|devices| [1, 30, 3 * DAY].map(|ago| (devices, ago)));
    for ((devices, ago), interval) in cases.flat_map(|case| [1, 5, 10, 30].map(|interval| (case, interval))) {
        let mut fleet = Fleet::new(devices);
        fleet.play(ago, |_, step, _| step == 0);
        let state = fleet.deploy().play(2 * DAY, every(interval));
        assert_eq!(state, RolloutState::Paused, "{devices} devices, outage {ago} steps ago, {interval} steps");
    }
}

#[test]
fn outages_before_and_during_a_rollout_do_not_stop_a_good_release() {
    for (devices, again) in [5, 60].into_iter().flat_map(|devices| [2, 3, 4, 1_000].map(|again| (devices, again))) {
        let mut fleet = Fleet::new(devices);
        fleet.play(1, |_, _, _| true);
        assert_eq!(fleet.deploy().play(DAY, |_, step, _| step == again), RolloutState::Completed, "{devices} devices, {again}");
    }
}

#[test]
fn a_release_that_crashes_as_frequently_as_the_previous_one_completes() {
    for (devices, interval) in [5, 60].into_iter().flat_map(|devices| [2, 7, 20].map(|interval| (devices, interval))) {
        let crashes = |device: usize, step: u64, _| (step + 3 * device as u64).is_multiple_of(interval);
        let mut fleet = Fleet::new(devices);
        fleet.play(DAY, crashes);
        assert_eq!(fleet.deploy().play(DAY, crashes), RolloutState::Completed, "{devices} devices, {interval} steps");
    }
}

#[test]
fn a_single_crash_only_delays_a_good_release() {
    for crashed_at in 6..24 {
        let mut fleet = Fleet::new(5);
        fleet.deploy().play(1, |_, _, _| false);
        let canary = fleet.updated_at.iter().position(Option::is_some);
        let state = fleet.play(DAY / 2, |device, step, _| Some(device) == canary && step == crashed_at);
        assert_eq!(state, RolloutState::Completed, "step {crashed_at}");
    }
}

#[test]
fn status_says_that_the_stage_waits_after_late_crashes() {
    let mut fleet = Fleet::new(5);
    assert_eq!(fleet.deploy().play(18, every(11)), RolloutState::Active);
    let progress = fleet.runner.explain("r1");
    let status = progress.waits.join("\n");
    assert!(status.contains("whether that recurs") && status.contains("restarted within the last 2h"), "{status}");
    assert!(!status.contains("5 healthy") && progress.held.is_none(), "{status}");
}

#[test]
fn outages_do_not_stop_a_completed_release() {
    // One on its first day, and two on a later one.
    let outages = [DAY / 2, 3 * DAY, 3 * DAY + DAY / 2];
    let mut fleet = Fleet::new(5);
    assert_eq!(fleet.deploy().play(DAY, |_, step, _| step == outages[0]), RolloutState::Completed);
    let mut fleet = Fleet::new(5);
    assert_eq!(fleet.deploy().play(4 * DAY, |_, step, _| outages[1..].contains(&step)), RolloutState::Completed);
}

#[test]
fn an_outage_just_after_an_operator_has_completed_a_release_does_not_stop_it() {
    for (devices, last, state) in
        [5, 60].into_iter().flat_map(|n| [(n, 1, RolloutState::Completed), (n, 2, RolloutState::Paused)])
    {
        let mut fleet = Fleet::new(devices);
        fleet.deploy().runner.act_because("r1", tidegate_model::Verb::Complete, "test");
        assert_eq!(fleet.play(DAY, |_, step, _| (1..=last).contains(&step)), state, "{devices} devices, {last} crashes");
    }
}

#[test]
fn an_outage_of_one_region_stops_nothing_at_any_point_of_a_rollout() {
    for (cut_at, has_noise) in (1..22).step_by(2).flat_map(|step| [(step, false), (step, true)]) {
        let crashes = |device: usize, step: u64, _| {
            let is_noise = has_noise && Salt([1; 16]).position(&format!("{device}/{step}")).group(400) == 0;
            is_noise || step == 8 + cut_at && device.is_multiple_of(REGIONS)
        };
        let mut fleet = Fleet::new(200);
        fleet.play(8, crashes);
        let state = fleet.deploy().play(DAY / 2, crashes);
        assert_eq!(state, RolloutState::Completed, "step {cut_at}, {has_noise}: {:?}", fleet.runner.explain("r1").waits);
    }
}

#[test]
fn a_release_that_crashes_one_region_is_stopped_there() {
    let mut fleet = Fleet::new(200);
    let state = fleet.deploy().play(DAY, |device, step, age| device.is_multiple_of(REGIONS) && every(5)(device, step, age));
    assert_eq!((state, fleet.runner.stopped_slices("r1").len()), (RolloutState::Completed, 1));
    assert!((0..200).all(|device: usize| device.is_multiple_of(REGIONS) || fleet.updated_at[device].is_some()));
}

#[test]
fn a_rollout_does_not_complete_while_crashes_spread() {
    let mut fleet = Fleet::new(300);
    // Each device crashes at its own interval of three to five bakes.
    let state = fleet.deploy().play(DAY, |device, step, age| every(12 + device as u64 % 9)(device, step, age));
    assert_eq!((state, fleet.has_completed), (RolloutState::Paused, false));
}

#[test]
fn late_crashes_at_the_rate_of_the_previous_release_rarely_stop_one() {
    for (devices, steps_per_crash) in [(5, 2 * DAY), (5, DAY / 2), (10, DAY)] {
        let is_stopped = |seed: &u8| {
            let drawn = |device, step| Salt([*seed; 16]).position(&format!("{device}/{step}")).group(steps_per_crash as u32) == 0;
            // Earlier crashes have rules of their own.
            let crashes = |device, step, age: Option<u64>| age.is_none_or(|age| age > 9) && drawn(device, step);
            let mut fleet = Fleet::new(devices);
            fleet.play(7 * DAY, crashes);
            fleet.deploy().play(3 * DAY, crashes) != RolloutState::Completed
        };
        let stopped: Vec<u8> = (0..6).filter(is_stopped).collect();
        assert!(stopped.len() <= 1, "{devices} devices, a crash in {steps_per_crash} steps: seeds {stopped:?}");
    }
}

#[test]
fn a_device_that_goes_back_after_a_crash_loop_counts_as_rolled_back() {
    let mut fleet = Fleet::new(1);
    fleet.deploy().checks(0, Some("r1"));
    for kind in [Succeeded, Crashed, Crashed, tidegate_fleet::EventKind::RolledBackLocally] {
        fleet.runner.notes(0, "r1", kind, "");
    }
    let counts = fleet.runner.explain("r1").counts;
    assert_eq!((counts.failed, counts.rolled_back), (1, 1));
}
