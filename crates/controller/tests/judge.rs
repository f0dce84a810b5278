//! Gate analysis: sequential tests, silent devices, isolated and per-site failures, late failures, and `proven` exposure.

use tidegate_controller::Verdict;
use tidegate_fleet::EventKind;
use tidegate_fleet::EventKind::{Installing, RolledBackLocally, Succeeded};
use tidegate_model::{Exposure, Gate, HoldKind, Proven, Selector, SequentialTest, Span, Stage, StageState, Verb};

use crate::support::{HOUR, Runner, canary, domains, share, stage, staged};

const FAILED: EventKind = EventKind::Failed;

fn tested() -> Gate {
    Gate { sequential_test: Some(SequentialTest { tolerate: share(1), stop: share(5) }), ..Gate::default() }
}

#[test]
fn a_release_that_breaks_every_device_is_stopped_after_five() {
    let mut runner = Runner::with(canary("r1", tested()));
    runner.sees(0..200, &[]).reported(0..4, "r1", FAILED).expect("r1", "Active canary INCONCLUSIVE");
    let waits = runner.explain("r1").waits.join("; ");
    assert!(waits.contains("4 of 4 devices failed: one more failure stops it, 229 more healthy devices pass it"), "{waits}");
    runner.reported(4..5, "r1", FAILED).expect("r1", "Paused canary - GATE_FAILED");
}

#[test]
fn a_healthy_release_passes_after_seventy_three_devices_and_its_bake() {
    let gate = Gate { bake: Span::from_secs(HOUR), ..tested() };
    let mut runner = Runner::with(canary("r1", gate));
    runner.sees(0..200, &[]).reported(0..72, "r1", Succeeded).at(HOUR).expect("r1", "Active canary INCONCLUSIVE");
    let waits = runner.explain("r1").waits.join("; ");
    assert!(waits.contains("one more healthy device passes it; failure rate below 4.1% (95% confidence)"), "{waits}");
    runner.reported(72..73, "r1", Succeeded).expect("r1", "Active all RUNNING");
}

#[test]
fn devices_that_fall_silent_count_as_failed_at_their_deadline() {
    let gate = Gate { deadline: Some(Span::from_secs(HOUR)), max_failures: Some(3), min_sample: 10, ..Gate::default() };
    let mut runner = Runner::with(canary("r1", gate));
    runner.sees(0..20, &[]).reported(0..3, "r1", Installing).at(HOUR / 2).reported(2..3, "r1", EventKind::Rebooting);
    runner.at(HOUR).expect("r1", "Active canary RUNNING");
    assert_eq!(runner.explain("r1").counts.failed, 2, "the third has told something since");
    runner.at(HOUR + HOUR / 2).expect("r1", "Paused canary - GATE_FAILED");
    // A late outcome replaces the timeout.
    runner.act_because("r1", Verb::Resume { acknowledge: true }, "slow flash").reported(0..3, "r1", Succeeded);
    assert_eq!(runner.explain("r1").counts.failed, 0);
}

#[test]
fn a_model_that_fails_alone_is_held_and_the_others_go_on() {
    let gate = Gate { isolate: vec!["model".to_owned()], ..tested() };
    let mut runner = Runner::with(canary("r1", gate));
    runner.sees(0..80, &[("model", "akita")]).sees(80..100, &[("model", "husky")]);
    runner.reported(0..10, "r1", Succeeded).reported(80..86, "r1", FAILED).expect("r1", "Active canary INCONCLUSIVE");
    let hold = runner.state.catalog().holds().values().next().expect("husky is held").body.clone();
    assert_eq!((hold.kind, hold.release.as_ref().map(ToString::to_string)), (HoldKind::Safeguard, Some("r1".to_owned())));
    assert!(hold.reason.starts_with("6 of 6 devices with model husky failed"), "{}", hold.reason);
    assert!(runner.explain("r1").waits.iter().any(|line| line.contains("model husky are held")));
    // Further failures of the isolated model are ignored; those of other models count.
    runner.reported(86..100, "r1", FAILED).reported(10..73, "r1", Succeeded).expect("r1", "Active all RUNNING");
}

#[test]
fn a_model_that_most_devices_have_is_not_held() {
    let gate = Gate { isolate: vec!["model".to_owned()], ..tested() };
    let mut runner = Runner::with(canary("r1", gate));
    runner.sees(0..60, &[("model", "akita")]).sees(60..100, &[("model", "husky")]);
    runner.reported(0..10, "r1", Succeeded).reported(60..66, "r1", FAILED).expect("r1", "Paused canary - GATE_FAILED");
    assert!(runner.state.catalog().holds().is_empty());
}

#[test]
fn a_power_cut_at_one_site_counts_as_three_failures() {
    let gate = Gate { site: Some("region".to_owned()), max_failures: Some(4), min_sample: 20, ..Gate::default() };
    let mut runner = Runner::with(canary("r1", gate));
    runner.sees(0..30, &[("region", "eu")]).sees(30..60, &[("region", "us")]);
    runner.reported(0..20, "r1", FAILED).expect("r1", "Active canary RUNNING");
    assert_eq!(runner.explain("r1").counts.failed, 3);
    runner.reported(30..31, "r1", FAILED).expect("r1", "Paused canary - GATE_FAILED");
}

#[test]
fn late_failures_of_the_first_stage_stop_the_last_one() {
    let mut runner = Runner::with(canary("r1", tested()));
    runner.sees(0..400, &[]).reported(0..80, "r1", Succeeded).expect("r1", "Active all RUNNING");
    // Far more healthy devices in the last stage hide nothing.
    runner
        .reported(100..400, "r1", Succeeded)
        .at(5 * 24 * HOUR)
        .reported(0..5, "r1", RolledBackLocally)
        .expect("r1", "Active all RUNNING");
    runner.reported(5..10, "r1", RolledBackLocally).expect("r1", "Paused all - LATE_TROUBLE");
    let evidence = runner.release("r1").rollout.evidence.stage;
    assert!(evidence.attempted == 80 && (7..=10).contains(&evidence.failed), "{evidence:?}");
    assert_eq!(runner.release("r1").rollout.stage_state, StageState::Open, "the last stage has not failed");
    // Acknowledged failures no longer stop it; further ones do.
    runner.act_because("r1", Verb::Resume { acknowledge: true }, "known").expect("r1", "Active all RUNNING known");
    runner.reported(20..22, "r1", RolledBackLocally).expect("r1", "Active all RUNNING known");
    runner.reported(22..36, "r1", RolledBackLocally).expect("r1", "Paused all - LATE_TROUBLE");
}

fn by_proof(gate: Gate) -> Vec<tidegate_model::Stage> {
    let proven = Proven { first: 10, factor: 3, soak: Span::from_secs(HOUR) };
    vec![stage("proof", Exposure::Proven(proven), Some(gate))]
}

#[test]
fn the_roster_grows_once_devices_have_been_healthy_for_the_soak() {
    let mut runner = Runner::with(staged("r1", by_proof(tested())));
    runner.sees(0..400, &[]);
    let first = runner.offered(400, "r1");
    assert_eq!(first.len(), 10);
    let (healthy, failing): (Vec<usize>, Vec<usize>) =
        (first.iter().copied().take(8).collect(), first.iter().copied().skip(8).collect());
    for device in healthy {
        runner.reported(device..device + 1, "r1", Succeeded);
    }
    for device in failing {
        runner.reported(device..device + 1, "r1", FAILED);
    }
    runner.at(HOUR - 1);
    assert_eq!(runner.offered(400, "r1").len(), 10);
    runner.at(HOUR);
    assert_eq!(runner.offered(400, "r1").len(), 10 + 3 * 8, "those that failed let in nobody");
    assert!(first.is_subset(&runner.offered(400, "r1")));
}

#[test]
fn what_is_proved_is_so_for_everybody() {
    let mut runner = Runner::with(staged("r1", by_proof(tested())));
    runner.sees(0..400, &[]);
    let mut healthy = std::collections::BTreeSet::new();
    for hour in 1..=5 {
        for device in runner.offered(400, "r1").difference(&healthy) {
            runner.reported(*device..device + 1, "r1", Succeeded);
        }
        healthy = runner.offered(400, "r1");
        runner.at(hour * HOUR);
    }
    assert_eq!(runner.release("r1").rollout.stage_state, StageState::Passed, "{:?}", runner.explain("r1"));
    assert_eq!(runner.decision("new", &[]), "OFFER_LATEST r1", "also for devices that nobody knew");
    assert_eq!(runner.explain("r1").verdict, None::<Verdict>);
}

#[test]
fn a_new_release_needs_its_own_evidence() {
    let mut runner = Runner::with(staged("r1", by_proof(tested())));
    runner.sees(0..400, &[]);
    for device in runner.offered(400, "r1") {
        runner.reported(device..device + 1, "r1", Succeeded);
    }
    runner.at(HOUR);
    assert_eq!(runner.offered(400, "r1").len(), 40);
    runner.apply(vec![tidegate_model::Spec::Policy(staged("r2", by_proof(tested())))]).act("r2", crate::support::SUPERSEDE);
    assert_eq!(runner.offered(400, "r2").len(), 10);
}

#[test]
fn devices_that_crash_more_than_their_neighbours_stop_the_release() {
    let gate = Gate { bake: Span::from_secs(86_400), ..tested() };
    let mut runner = Runner::with(staged("r1", vec![stage("all", Exposure::All, Some(gate))]));
    runner.sees(0..100, &[("model", "a")]).reported(0..20, "r1", Succeeded).reported(20..100, "r0", EventKind::Running);
    // An outage that hits both sides cancels out.
    for device in 0..100 {
        runner.notes(device, if device < 20 { "r1" } else { "r0" }, EventKind::Crashed, "");
    }
    runner.at(72 * HOUR).expect("r1", "Active all INCONCLUSIVE");
    runner.reported(0..20, "r1", EventKind::Restarted);
    runner.expect("r1", "Paused all - MORE_CRASHES");
}

#[test]
fn crashes_stop_a_stage_that_goes_domain_by_domain() {
    let gate = Gate { bake: Span::from_secs(86_400), ..tested() };
    let stage = Stage { domains: domains(&["fd0"], 1), ..stage("all", Exposure::All, Some(gate)) };
    let mut runner = Runner::with(staged("r1", vec![stage]));
    runner.sees(0..100, &[("fd", "fd0")]).reported(0..20, "r1", Succeeded).reported(20..100, "r0", EventKind::Running);
    runner.expect("r1", "Active all BAKING");
    runner.reported(0..20, "r1", EventKind::Crashed).expect("r1", "Paused all - MORE_CRASHES");
}

/// 100 devices, of which 20 were offered the release; `received` keep checking.
fn silenced(received: std::ops::Range<usize>, selector: Selector) -> String {
    let gate = Gate { bake: Span::from_secs(7 * 86_400), ..tested() };
    let mut runner = Runner::with(staged("r1", vec![Stage { selector, ..stage("all", Exposure::All, Some(gate)) }]));
    runner.sees(0..100, &[("model", "a")]).offers(0..20, &[("model", "a")], Some("r1"));
    for sixth_hour in 1..6 {
        runner.at(sixth_hour * 6 * HOUR).sees(received.clone(), &[("model", "a")]);
    }
    runner.shows("r1")
}

#[test]
fn devices_that_fall_silent_more_than_their_neighbours_stop_the_release() {
    assert_eq!(silenced(20..100, Selector::default()), "Paused all - MORE_SILENT");
    assert_eq!(silenced(0..100, Selector::default()), "Active all BAKING");
    assert_eq!(silenced(0..0, Selector::default()), "Active all BAKING", "an outage silences both sides");
    let chosen = Selector { attributes: [("model".to_owned(), ["a".to_owned()].into())].into(), ..Selector::default() };
    assert_eq!(silenced(20..100, chosen), "Active all BAKING", "chosen devices may be switched off together");
}
