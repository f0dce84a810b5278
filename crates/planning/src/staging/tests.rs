//! Tests of the built-in policy and its variants.
#![allow(clippy::unwrap_used, reason = "tests")]

use super::*;
use crate::fixtures::{policy, staging};

const GATE: &str = "bake: 15m, tolerate_percent: 1, stop_percent: 10, deadline: 15m";

fn template(stages: Vec<Stage>, auto_complete: bool) -> DefaultPolicy {
    DefaultPolicy { auto_complete, ..built_in::with_stages(stages) }
}

fn gates(policy: DefaultPolicy) -> Vec<Gate> {
    assert_eq!(policy.validate(), []);
    policy.stages.into_iter().map(|stage| stage.gate.unwrap()).collect()
}

#[test]
fn the_built_in_policy_is_an_ordinary_manifest() {
    let paced = format!("exposure: {{proven: {{first: 10, factor: 3, soak: 15m}}}}, gate: {{{GATE}}}");
    let stages = policy(&format!("{{name: canary, {paced}}}, {{name: everybody, {paced}}}")).stages;
    assert_eq!(built_in::gated(built_in::DEFAULT_BAKE), template(stages, true));
    assert_eq!(staging(None).policy(300), built_in::gated(built_in::DEFAULT_BAKE));
}

#[test]
fn explicit_stages_keep_their_shares_and_get_the_same_gate() {
    let stages = format!("{{name: few, exposure: {{percent: 2}}, gate: {{{GATE}}}}}, {{name: all, gate: {{{GATE}}}}}");
    assert_eq!(staging(Some("few=2,all=100")).policy(300), template(policy(&stages).stages, true));
}

#[test]
fn the_test_tolerates_what_the_limit_allows() {
    for (limit, tolerate, stop) in [
        (0, 10_000, 100_000),
        (5_000, 10_000, 100_000),
        (50_000, 50_000, 500_000),
        (300_000, 300_000, 650_000),
        (1_000_000, 999_998, 999_999),
    ] {
        for gate in gates(Staging { max_failure_share: Some(ppm(limit)), ..staging(None) }.policy(0)) {
            assert_eq!(gate.max_failure_share, Some(ppm(limit)));
            assert_eq!(gate.sequential_test, Some(SequentialTest { tolerate: ppm(tolerate), stop: ppm(stop) }));
        }
    }
}

#[test]
fn a_derived_sample_fits_its_stage() {
    let samples = |stages, min_sample, known| -> Vec<u32> {
        let staging = Staging { max_failure_share: Some(ppm(50_000)), min_sample, ..staging(stages) };
        gates(staging.policy(known)).iter().map(|gate| gate.min_sample).collect()
    };
    assert_eq!([0, 5, 300, 3_000].map(|known| samples(None, None, known)), [[0, 0], [1, 0], [15, 0], [20, 0]]);
    let shares = Some("1,10,100");
    assert_eq!([5, 300, 10_000].map(|known| samples(shares, None, known)), [[0, 0, 0], [0, 5, 15], [20, 20, 20]]);
    assert_eq!(samples(shares, Some(7), 5), [7, 7, 7]);
    assert_eq!(samples(None, Some(7), 5), [7, 0]);
}

#[test]
fn narrowing_never_widens_or_empties_a_stage() {
    let stages = |lab: &str, all: &str| {
        let domains = "domains: {key: region, values: [eu, us]}";
        policy(&format!("{{name: lab, selector: {{attributes: {{{lab}}}}}}}, {{name: all, {domains}{all}}}")).stages
    };
    let default = template(stages("env: [lab, test]", ""), false);
    let narrowed = |to: &str| {
        let selector = parse_selector(&to.split(',').map(str::to_owned).collect::<Vec<_>>()).unwrap();
        narrow(&default, &selector).map(|policy| policy.stages).map_err(|error| error.rule)
    };
    let expected = stages("env: [lab], os: [x]", ", selector: {attributes: {env: [lab, prod], os: [x]}}");
    assert_eq!(narrowed("env=lab,env=prod,os=x").unwrap(), expected);
    assert!(narrowed("env=prod").unwrap_err().starts_with("excludes all devices from stage lab"));
    assert!(narrowed("region=eu").unwrap_err().starts_with("excludes all devices from domain us of stage all"));
}
