//! What policies let through, played with seeds.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeMap;

use tidegate_manifest::Source;
use tidegate_model::{Policy, Ppm, Span, Spec};
use tidegate_simulator::{Ending, Failure, Fleet, Mix, Report, Run, play};

const BY_PROOF: &str = "{name: proof, exposure: {proven: {first: 10, factor: 3, soak: 1h}}, gate: {tolerate_percent: 1, stop_percent: 5, deadline: 2h}}";

fn policy(stages: &str) -> Policy {
    let text = format!("{{kind: policy, release: r1, stages: [{stages}]}}");
    let documents = tidegate_manifest::parse(&[Source { name: "policy".to_owned(), text }]).unwrap();
    let Spec::Policy(policy) = documents.into_iter().next().unwrap().value.spec else { panic!("it is a policy") };
    policy
}

fn percent(percent: u32) -> Ppm {
    Ppm::new(percent * 10_000).unwrap()
}

/// A tenth of the devices are of model `husky`; `failing` says which share of a model breaks.
fn run(stages: &str, failing: impl Fn(&str) -> u32, failure: Failure, seed: u64) -> Report {
    let policy = policy(stages);
    let models = BTreeMap::from([("husky".to_owned(), percent(10))]);
    let mix = Mix { attributes: BTreeMap::from([("model".to_owned(), models)]), ..Mix::default() };
    let mut groups = mix.completed(&policy).groups(3_000_000).unwrap();
    for group in &mut groups {
        group.failing = Some(percent(failing(&group.attributes["model"])));
    }
    let fleet = Fleet { groups, check_interval: Span::from_secs(3_600), install_in: Span::from_secs(600), failure };
    let run = Run { policy, fleet, background_failures: Ppm::new(1_000).unwrap(), seed };
    let report = play(&run).unwrap();
    eprintln!("seed {seed}: {:?}, {:?}", report.ending, report.last());
    report
}

#[test]
fn a_release_that_breaks_every_device_reaches_ten() {
    for (seed, failure) in [Failure::Reported, Failure::Silent, Failure::After(Span::from_secs(1_800))].into_iter().enumerate() {
        let report = run(BY_PROOF, |_| 100, failure, seed as u64);
        assert_eq!(report.ending, Ending::Stopped("GATE_FAILED".to_owned()), "{failure:?}");
        assert!(report.last().reached <= 10, "{failure:?}: {:?}", report.last());
    }
}

#[test]
fn a_release_that_breaks_a_fifth_harms_few() {
    let mut harmed: Vec<u64> = (0..40)
        .map(|seed| {
            let report = run(BY_PROOF, |_| 20, Failure::Reported, seed);
            assert!(matches!(report.ending, Ending::Stopped(_)), "seed {seed}: {:?}", report.ending);
            report.last().harmed
        })
        .collect();
    harmed.sort_unstable();
    assert!(harmed[38] <= 25, "{harmed:?}");
}

#[test]
fn a_good_release_reaches_everybody_with_nobody_touching_it() {
    let report = run(BY_PROOF, |_| 0, Failure::Reported, 7);
    assert_eq!((report.ending.clone(), report.last().reached), (Ending::Everybody, 3_000_000));
    assert!(report.manual_actions.is_empty(), "{:?}", report.manual_actions);
    assert_eq!(report, run(BY_PROOF, |_| 0, Failure::Reported, 7), "the same seed, the same course");
}

#[test]
fn a_model_that_fails_alone_is_held() {
    let stages = BY_PROOF.replace("deadline: 2h", "deadline: 2h, isolate: [model]");
    let report = run(&stages, |model| if model == "husky" { 100 } else { 0 }, Failure::Reported, 3);
    assert_eq!(report.held, [("model".to_owned(), "husky".to_owned())]);
    assert_eq!((report.ending.clone(), report.last().reached - report.last().harmed), (Ending::Everybody, 2_700_000));
    assert!(report.last().harmed <= 30, "{:?}", report.last());
}

#[test]
fn a_stage_without_a_gate_is_advanced_by_hand() {
    let stages = "{name: testers, exposure: {tags: [canary]}}, {name: eu, selector: {attributes: {region: [eu]}}, exposure: {percent: 10}}, {name: all}";
    let report = run(stages, |_| 0, Failure::Reported, 5);
    assert_eq!(report.manual_actions, ["advance of stage testers", "advance of stage eu"]);
    let at_end = |stage: &str| report.points.iter().rfind(|point| point.stage == stage).unwrap().admitted;
    assert_eq!(at_end("testers"), 3_000, "a thousandth bears the tag");
    assert!((151_800..153_900).contains(&at_end("eu")), "{}", at_end("eu"));
    assert_eq!((report.ending.clone(), report.last().reached), (Ending::Everybody, 3_000_000));
}
