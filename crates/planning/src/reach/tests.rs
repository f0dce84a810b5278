//! Tests of reach summaries and confirmation prompts.
#![allow(clippy::unwrap_used, reason = "tests")]

use tidegate_model::{Policy, ReleaseId};

use super::*;
use crate::fixtures::{policy, release, view};

/// Owns the data behind a view.
struct Fixture {
    release: Release,
    policy: Option<Policy>,
    share: Option<Ppm>,
    known: Option<u64>,
}

impl Fixture {
    fn view(&self) -> RolloutView<'_> {
        RolloutView { policy: self.policy.as_ref(), share: self.share, known_devices: self.known, ..view(&self.release) }
    }
}

/// Empty `stages` mean no policy.
fn status(stages: &str, state: RolloutState, stage_index: u32, share_ppm: Option<u32>, known: Option<u64>) -> Fixture {
    let mut release = release("r1", state, None);
    release.rollout.stage_index = stage_index;
    Fixture {
        release,
        policy: (!stages.is_empty()).then(|| policy(stages)),
        share: share_ppm.map(|ppm| Ppm::new(ppm).unwrap()),
        known,
    }
}

const STAGES: &str = "{name: lab, selector: {attributes: {env: [lab]}}}, {name: some, exposure: {percent: 25}}, {name: all}";

fn summary(stages: &str, stage_index: u32, share_ppm: Option<u32>, known: Option<u64>) -> String {
    Reach::of(&status(stages, RolloutState::Active, stage_index, share_ppm, known).view()).unwrap().summary
}

#[test]
fn the_summary_names_the_audience_and_its_size() {
    for (index, share, known, expected) in [
        (0, 1_000_000, Some(2), "offered to the devices of cohort stable with env=lab; 2 known devices"),
        (
            1,
            250_000,
            Some(41),
            "offered to 25 % of the devices of cohort stable, plus those admitted by earlier stages; about 10 of 41 known devices",
        ),
        (2, 1_000_000, Some(41), "offered to all devices in cohort stable at once; 41 known devices"),
        (2, 1_000_000, Some(0), "offered to all devices in cohort stable at once; no devices seen yet"),
        (2, 1_000_000, None, "offered to all devices in cohort stable at once; device count unknown"),
    ] {
        assert_eq!(summary(STAGES, index, Some(share), known), expected);
    }
    let count = "{name: few, exposure: {count: 5}}, {name: all}";
    assert_eq!(summary(count, 0, None, Some(41)), "offered to 5 of the devices of cohort stable; about 5 of 41 known devices");
}

#[test]
fn added_targets_wait_for_their_own_stage() {
    let stages =
        "{name: test, selector: {attributes: {env: [test]}}}, {name: prod, selector: {attributes: {env: [prod]}}}, {name: all}";
    let awaited = |current, targets: usize| {
        let rollout = status(stages, RolloutState::Active, current, None, None);
        awaited_stage(&rollout.view(), &policy(stages).stages[targets].selector)
    };
    assert_eq!(awaited(0, 1).unwrap(), "these targets wait for stage 2 (prod); the rollout is in stage 1 (test)");
    assert_eq!(awaited(1, 2).unwrap(), "these targets wait for stage 3 (all); the rollout is in stage 2 (prod)");
    assert_eq!([awaited(1, 1), awaited(1, 0), awaited(2, 2)], [None, None, None]);
}

#[test]
fn an_inserted_release_ignores_its_policy() {
    let mut inserted = status(STAGES, RolloutState::Active, 0, Some(1_000_000), Some(2));
    inserted.release.next = Some(ReleaseId::new("r2").unwrap());
    let reach = Reach::of(&inserted.view()).unwrap();
    assert_eq!(reach.summary, "offered at once to all devices on the path to r2, regardless of its policy");
    assert_eq!((reach.share, reach.known, reach.admitted), (Some(Ppm::EVERYBODY), None, None));
}

#[test]
fn a_rollout_that_continues_behind_a_newer_one_keeps_its_audience() {
    let stage = "{name: few, exposure: {count: 5}, gate: {tolerate_percent: 1, stop_percent: 10, bake: 1h, deadline: 1h}}";
    let mut older = status(stage, RolloutState::Active, 0, None, Some(41));
    older.release.next = Some(ReleaseId::new("r2").unwrap());
    assert!(Reach::of(&older.view()).unwrap().summary.starts_with("offered to 5 of the devices"));
}

#[test]
fn only_admitting_all_devices_needs_confirmation() {
    let (draft, mut impact) = (status("", RolloutState::Draft, 0, None, Some(7)), Impact::default());
    assert_eq!(confirmation(&draft.view(), &impact), None);
    impact.opens_to_all.push(draft.release.id.clone());
    let prompt = confirmation(&draft.view(), &impact).unwrap();
    assert_eq!(prompt, "r1 will be offered to all devices in cohort stable (7 known devices) at once. Continue?");
}

#[test]
fn a_paced_stage_is_sized_to_the_fleet() {
    let gate = "gate: {tolerate_percent: 1, stop_percent: 10, deadline: 1h}";
    let of = |exposure: &str| summary(&format!("{{name: a, exposure: {exposure}, {gate}}}"), 0, None, Some(5));
    assert!(of("{proven: {first: 10, factor: 3, soak: 1h}}").starts_with("offered to at most 10 of the devices"));
    assert!(of("{percent: 1}").ends_with("about 1 of 5 known devices"));
}
