//! After the cluster took no reports, rollouts wait for devices to resend them.

use tidegate_controller::Outage;
use tidegate_fleet::EventKind::{Failed, Installing, RolledBackLocally, Succeeded};
use tidegate_model::{Gate, Span};

use crate::quotas::fill;
use crate::sequential::{built_in, take, with_fleet};
use crate::support::{HOUR, Runner, after, canary, release_id};

const RUNNING: &str = "Active canary RUNNING";
const PAUSED: &str = "Paused canary - GATE_FAILED";

/// Two devices that are installing, under a gate that fails if one of them is silent for an hour.
fn installing() -> Runner {
    let gate = Gate { deadline: Some(Span::from_secs(HOUR)), max_failures: Some(1), min_sample: 10, ..Gate::default() };
    let mut runner = with_fleet(canary("r1", gate), 20);
    runner.reported(0..2, "r1", Installing);
    runner
}

/// No controller runs between these times.
pub fn outage(runner: &mut Runner, from: u64, to: u64) -> &mut Runner {
    runner.at(from).now = after(to);
    let previous = runner.controller.outage;
    runner.controller.outage = Outage::ending(after(to), Span::from_secs(to - from)).map(|outage| outage.after(previous));
    runner.settle();
    runner
}

#[test]
fn a_deadline_that_ends_in_an_outage_waits_for_the_longest_backoff_of_an_agent() {
    for (length, grace) in [(20, 75), (240, 515), (HOUR, HOUR + 35)] {
        let (mut runner, end) = (installing(), HOUR - 10 + length);
        outage(&mut runner, HOUR - 10, end).at(end + grace - 1).expect("r1", RUNNING);
        let progress = runner
            .cluster
            .controller
            .explain(&runner.cluster.state, &runner.cluster.fleet_state, &release_id("r1"), runner.cluster.now)
            .unwrap();
        assert_eq!(progress.counts.failed, 0);
        assert!(progress.waits[0].contains(&format!("until {}", after(end + grace))), "{:?}", progress.waits);
        runner.clone().reported(0..2, "r1", Succeeded).at(end + grace).expect("r1", RUNNING);
        runner.at(end + grace).expect("r1", PAUSED);
    }
}

#[test]
fn a_short_outage_does_not_end_the_grace_period_of_a_long_one() {
    let (mut runner, end) = (installing(), HOUR + 590);
    outage(&mut runner, HOUR - 10, end);
    outage(&mut runner, end + 400, end + 410).at(end + 1_234).expect("r1", RUNNING);
    runner.at(end + 1_235).expect("r1", PAUSED);
}

#[test]
fn a_reported_failure_does_not_wait() {
    outage(&mut installing(), 10, 100).reported(0..1, "r1", Failed).expect("r1", PAUSED);
}

#[test]
fn a_leader_change_delays_nothing() {
    outage(&mut installing(), HOUR - 1, HOUR + 1).expect("r1", PAUSED);
}

#[test]
fn a_flapping_cluster_postpones_a_deadline_only_for_a_time() {
    let mut runner = installing();
    for (round, from) in (HOUR - 5..HOUR + 400).step_by(15).enumerate() {
        outage(&mut runner, from, from + 10);
        if round == 10 {
            runner.expect("r1", RUNNING);
        }
    }
    runner.expect("r1", PAUSED);
}

#[test]
fn a_roster_grows_only_after_refused_reports_could_be_resent() {
    let mut runner = Runner::with(built_in());
    // Large enough for the smallest quota.
    runner.sees(0..100, &[("note", &"x".repeat(1_000))]);
    let canaries = Vec::from_iter(take(&mut runner, 0..100, &[Installing]));
    canaries[4..].iter().for_each(|device| _ = runner.notes(*device, "r1", Succeeded, ""));
    fill(&mut runner, 100);
    // After the soak, and before the other four stall, which would stop the growth anyway.
    let lifted = HOUR + HOUR / 2;
    fill(runner.at(lifted), 10);
    let progress = runner.at(lifted + 34).explain("r1");
    assert_eq!((progress.admitted, progress.held), (10, None));
    assert!(runner.clone().at(lifted + 35).explain("r1").admitted > 10);
    canaries[..4].iter().for_each(|device| _ = runner.notes(*device, "r1", RolledBackLocally, ""));
    runner.settle();
    assert_eq!(runner.expect("r1", PAUSED).explain("r1").admitted, 10);
}

#[test]
fn a_long_outage_does_not_hold_a_rollout_whose_devices_had_to_wait() {
    let policy = built_in();
    let mut runner = with_fleet(policy, 100);
    let held = |runner: &mut Runner| runner.release("r1").rollout.held().map(|held| held.cause);
    let resent_at = 9 * HOUR + 35;
    assert_eq!(held(outage(&mut runner, 10, 8 * HOUR).at(resent_at + 1)), None);
    assert!(held(runner.at(resent_at + 12 * HOUR)).is_some());
}

#[test]
fn an_outage_that_ended_before_the_stage_opened_delays_no_hold() {
    let minutes_until_held = |outage| {
        let mut policy = built_in();
        for gate in policy.stages.iter_mut().flat_map(|stage| &mut stage.gate) {
            (gate.bake, gate.deadline) = (Span::from_secs(60), Some(Span::from_secs(60)));
        }
        if let tidegate_model::Exposure::Proven(proven) = &mut policy.stages[0].exposure {
            proven.soak = Span::from_secs(60);
        }
        let mut runner = with_fleet(policy, 100);
        runner.controller.outage = outage;
        (1..50).find(|minute| runner.at(60 * minute).release("r1").rollout.held().is_some()).expect("it is held")
    };
    assert_eq!(minutes_until_held(Outage::ending(after(0), Span::from_days(9))), minutes_until_held(None));
}
