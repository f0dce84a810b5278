//! Gate analysis: sequential tests, silent devices, per-site failures, late failures, and `proven` exposure.

use tidegate_controller::{Reading, Verdict};
use tidegate_fleet::EventKind;
use tidegate_fleet::EventKind::{Installing, RolledBackLocally, Succeeded};
use tidegate_model::{Exposure, FailedTest, Gate, GateTest, Proven, Selector, SequentialTest, Span, Stage, StageState, Verb};

use crate::support::{HOUR, Runner, canary, domains, share, stage, staged};

const FAILED: EventKind = EventKind::Failed;

fn tested() -> Gate {
    Gate { sequential_test: Some(SequentialTest { tolerate: share(1), stop: share(5) }), ..Gate::default() }
}

fn finding(runner: &Runner, test: GateTest) -> String {
    let findings = runner.explain("r1").findings;
    let Reading { counted, limit, verdict } = findings.iter().find(|(_, it)| it.test == test).unwrap().1.reading;
    let (counted, devices) = counted.unwrap();
    format!("{counted} of {devices}, {limit}: {}", verdict.as_str())
}

#[test]
fn a_release_that_breaks_every_device_is_stopped_after_five() {
    let mut runner = Runner::with(canary("r1", tested()));
    runner
        .sees(0..200, &[])
        .offers(0..4, &[], Some("r1"))
        .reported(0..4, "r1", RolledBackLocally)
        .expect("r1", "Active canary RUNNING");
    assert_eq!(finding(&runner, GateTest::Failures), "4 of 4, 1% tolerated, 5% unacceptable: WAIT");
    runner.reported(4..5, "r1", RolledBackLocally).expect("r1", "Paused canary - GATE_FAILED");
    assert_eq!(finding(&runner, GateTest::Failures), "5 of 5, 1% tolerated, 5% unacceptable: STOP");
    let stored = runner.release("r1").rollout.evidence.failed_test.clone();
    assert_eq!(stored, Some(FailedTest { test: GateTest::Failures, slice: None }));
    // The cause outlasts the reports.
    let waits = runner.at(60).reported(0..5, "r1", Succeeded).explain("r1").waits.join("; ");
    assert!(waits.contains("failure rate significantly above tolerate_percent"), "{waits}");
}

#[test]
fn a_healthy_release_passes_once_seventy_three_devices_are_proven() {
    let gate = Gate { bake: Span::from_secs(HOUR), deadline: Some(Span::from_secs(9 * HOUR)), ..tested() };
    let mut runner = Runner::with(canary("r1", gate));
    runner.offers(0..100, &[], Some("r1")).reported(0..72, "r1", Succeeded).at(HOUR).expect("r1", "Active canary BAKING");
    assert_eq!(finding(&runner, GateTest::Proof), "72 of 100, at least 73: WAIT");
    runner.reported(72..73, "r1", Succeeded).at(2 * HOUR).expect("r1", "Active all RUNNING");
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
    runner.sees(0..80, &[]).reported(0..80, "r1", Succeeded).expect("r1", "Active all RUNNING");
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
    let gate = Gate { bake: Span::from_secs(HOUR), approvals: 1, ..tested() };
    let mut runner = Runner::with(staged("r1", vec![stage("all", Exposure::All, Some(gate))]));
    runner.sees(0..100, &[("model", "a")]).reported(0..20, "r1", Succeeded).reported(20..100, "r0", EventKind::Running);
    // An outage that hits both sides cancels out.
    runner.at(24 * HOUR);
    for device in 0..100 {
        runner.notes(device, if device < 20 { "r1" } else { "r0" }, EventKind::Crashed, "");
    }
    runner.at(96 * HOUR).expect("r1", "Active all AWAITING_APPROVAL");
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
    runner.reported(0..20, "r1", EventKind::Crashed).expect("r1", "Paused all - GATE_FAILED");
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
    assert_eq!(silenced(0..100, Selector::default()), "Active all RUNNING");
    assert_eq!(silenced(0..0, Selector::default()), "Active all RUNNING", "an outage silences both sides");
    let chosen = Selector { attributes: [("model".to_owned(), ["a".to_owned()].into())].into(), ..Selector::default() };
    assert_eq!(silenced(20..100, chosen), "Active all RUNNING", "chosen devices may be switched off together");
}
