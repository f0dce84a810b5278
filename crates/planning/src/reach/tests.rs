//! Tests of reach summaries and confirmation prompts.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeMap;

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
        (0, 1_000_000, Some(2), "offered to the devices of cohort stable that stage lab selects; 2 known devices"),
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
fn an_inserted_release_ignores_its_policy() {
    let mut inserted = status(STAGES, RolloutState::Active, 0, Some(1_000_000), Some(2));
    inserted.release.next = Some(ReleaseId::new("r2").unwrap());
    let reach = Reach::of(&inserted.view()).unwrap();
    assert_eq!(reach.summary, "offered at once to all devices on the path to r2, regardless of its policy");
    assert_eq!((reach.share, reach.known, reach.admitted), (Some(Ppm::EVERYBODY), None, None));
}

#[test]
fn only_admitting_all_devices_needs_confirmation() {
    let step = |verb, reason: Option<&str>| Transition {
        reason: reason.map(str::to_owned),
        ..Transition::new(ReleaseId::new("r1").unwrap(), verb)
    };
    let publish = || step(Verb::Publish { supersede: false, insert_unphased: false }, None);
    let advance = || step(Verb::Advance { domain: None }, None);
    let resume = || step(Verb::Resume { acknowledge: false }, None);
    let (draft, active, paused) = (RolloutState::Draft, RolloutState::Active, RolloutState::Paused);
    let cases = BTreeMap::from([
        ("without a policy", ("", draft, 0, publish(), true)),
        ("a first stage that is not for all", (STAGES, draft, 0, publish(), false)),
        ("a published one", ("", active, 0, publish(), false)),
        ("to the second stage", (STAGES, active, 0, advance(), false)),
        ("to the last stage", (STAGES, active, 1, advance(), true)),
        ("past the last stage", (STAGES, active, 2, advance(), false)),
        ("resumed for some", (STAGES, paused, 1, resume(), false)),
        ("resumed for all", (STAGES, paused, 2, resume(), true)),
        ("completed early", (STAGES, active, 1, step(Verb::Complete, Some("now")), true)),
        ("completed in time", (STAGES, active, 2, step(Verb::Complete, Some("now")), false)),
        ("paused", ("", active, 0, step(Verb::Pause, None), false)),
    ]);
    for (case, (stages, state, index, step, is_needed)) in cases {
        let status = status(stages, state, index, None, Some(7));
        assert_eq!(confirmation(&status.view(), &step).is_some(), is_needed, "{case}");
    }
    let prompt = confirmation(&status("", draft, 0, None, Some(7)).view(), &publish()).unwrap();
    assert_eq!(prompt, "r1 will be offered to all devices in cohort stable (7 known devices) at once. Continue?");
}

#[test]
fn an_adaptive_stage_is_sized_to_the_fleet() {
    let gate = "gate: {adaptive: true, tolerate_percent: 1, stop_percent: 10, deadline: 1h}";
    let of = |exposure: &str| summary(&format!("{{name: a, exposure: {exposure}, {gate}}}"), 0, None, Some(5));
    assert!(of("{proven: {first: 10, factor: 3, soak: 1h}}").starts_with("offered to at most 10 of the devices"));
    assert!(of("{percent: 1}").ends_with("about 1 of 5 known devices"));
}
