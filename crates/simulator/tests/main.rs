//! What policies let through, played with seeds.
#![allow(clippy::unwrap_used, reason = "tests")]

use tidegate_machine::built_in;
use tidegate_manifest::Source;
use tidegate_model::{HeldCause, Policy, Ppm, ReleaseId, Span, Spec};
use tidegate_simulator::slow_targets::Release;
use tidegate_simulator::targets::Scenario;
use tidegate_simulator::{Ending, Kind, RARE_MODEL, Report, Symptom, drawing, play, play_seeds};

const GATE: &str = "{bake: 1h, tolerate_percent: 1, stop_percent: 10, deadline: 1h}";
const CANARY: &str = "{name: canary, exposure: {proven: {first: 10, factor: 3, soak: 1h}}, gate: GATE}, \
    {name: all, exposure: {proven: {first: 10, factor: 3, soak: 1h}}, gate: GATE}";

fn policy(stages: &str) -> Policy {
    let text = format!("{{kind: policy, release: r1, auto_complete: true, stages: [{}]}}", stages.replace("GATE", GATE));
    let documents = tidegate_manifest::parse(&[Source { name: "policy".to_owned(), text }]).unwrap();
    let Spec::Policy(policy) = documents.into_iter().next().unwrap().value.spec else { panic!("it is a policy") };
    policy
}

fn run(stages: &str, scenario: Scenario, devices: u64) -> Report {
    let report = play(&scenario.run(&policy(stages), devices, 1)).unwrap();
    eprintln!("{scenario}\n{}", drawing(std::slice::from_ref(&report), devices));
    report
}

fn stopped() -> Ending {
    Ending::Stopped("GATE_FAILED".to_owned())
}

#[test]
fn a_release_that_breaks_every_device_harms_at_most_ten() {
    for symptom in [Symptom::Failure, Symptom::Brick, Symptom::CrashLoop, Symptom::Rollback, Symptom::UnreportedRollback] {
        let report = run(CANARY, Scenario::Share(100, symptom), 3_000_000);
        assert_eq!(report.ending, stopped(), "{symptom:?}");
        assert!((1..=10).contains(&report.last().harmed), "{symptom:?}");
    }
}

#[test]
fn a_release_that_cuts_devices_off_after_their_success_harms_at_most_ten() {
    let mut run = Scenario::Share(100, Symptom::Brick).run(&policy(CANARY), 3_000_000, 1);
    run.fleet.fault.after = Some(Span::from_secs(1));
    let report = play(&run).unwrap();
    assert!(matches!(&report.ending, Ending::Waits(reason) if reason.contains("is held")), "{report:?}");
    assert!((1..=10).contains(&report.last().harmed));
}

/// Servers that check every minute, install in a minute, and stay online.
#[test]
fn healthy_servers_finish_in_three_generations_and_only_a_small_fleet_bakes_after_them() {
    let (policy, minute) = (built_in::gated(built_in::DEFAULT_BAKE).of(ReleaseId::new("r1").unwrap()), Span::from_secs(60));
    // The large fleet bakes too if one of its twenty models has no proven device yet.
    for (devices, often_within, always_within) in [(12, 55, 55), (300, 60, 73)] {
        let mut run = Scenario::Good.run(&policy, devices, 7_000);
        (run.fleet.check_interval, run.fleet.install_in) = (minute, (minute, minute));
        let conditions = &mut run.fleet.conditions;
        (conditions.absent, conditions.switched_off, conditions.lost) = (Ppm::NOBODY, Ppm::NOBODY, Ppm::NOBODY);
        (conditions.transient_failures, conditions.permanent_failures) = (Ppm::NOBODY, Ppm::NOBODY);
        let reports = play_seeds(&run, 21).unwrap();
        let mut minutes = Vec::from_iter(reports.iter().map(|report| report.last().after.as_millis() / 60_000));
        minutes.sort_unstable();
        assert!(
            reports.iter().all(Report::is_unattended) && minutes[7] <= often_within && minutes[20] <= always_within,
            "{devices} servers, seeds from {}: {minutes:?} minutes",
            run.seed
        );
    }
}

#[test]
fn a_release_that_breaks_every_device_harms_at_most_ten_under_percentage_stages() {
    const SHARES: &str = "{name: some, exposure: {percent: 10}, gate: GATE}, {name: all, gate: GATE}";
    for symptom in [Symptom::Failure, Symptom::Brick] {
        let report = run(SHARES, Scenario::Share(100, symptom), 3_000_000);
        assert!(report.ending == stopped() && (1..=10).contains(&report.last().harmed), "{symptom:?}: {report:?}");
    }
    assert!(run(SHARES, Scenario::Good, 3_000).is_unattended());
}

#[test]
fn a_good_release_completes_despite_background_failures() {
    for devices in [1, 5, 300] {
        let report = run(CANARY, Scenario::Good, devices);
        assert_eq!((&report.ending, report.last().reached, report.last().harmed), (&Ending::Everybody, devices, 0));
        assert!(report.manual_actions.is_empty());
    }
}

#[test]
fn the_status_names_a_failing_model() {
    let report = run(CANARY, Scenario::Model(Symptom::Failure), 3_000);
    assert_eq!(report.held, [("model".to_owned(), RARE_MODEL.to_owned())]);
    assert!(report.last().harmed <= 25 && report.status.iter().any(|line| line.contains(RARE_MODEL)));
}

#[test]
fn a_late_fault_stops_the_rollout() {
    let report = run(CANARY, Scenario::Late, 3_000_000);
    assert!(matches!(report.ending, Ending::Stopped(_)));
    assert!(report.last().reached <= 2 * report.reached_at_tenth_failure.unwrap_or(30_000));
}

#[test]
fn a_batch_repeats_the_runs_of_its_seeds() {
    let (policy, scenario) = (policy(CANARY), Scenario::Share(20, Symptom::Rollback));
    let single: Vec<Report> = (7..11).map(|seed| play(&scenario.run(&policy, 300, seed)).unwrap()).collect();
    assert_eq!(play_seeds(&scenario.run(&policy, 300, 7), 4).unwrap(), single);
    assert_ne!(single[0], single[1]);
}

#[test]
fn a_rollout_that_cannot_progress_is_reported_as_held() {
    let report = run("{name: all, gate: {bake: 1h, min_sample: 100}}", Scenario::Good, 30);
    assert!(matches!(&report.ending, Ending::Waits(reason) if reason.contains("is held")));
    assert!(report.holds.last().is_some_and(|(_, held)| held.cause != HeldCause::NoDevices));
}

#[test]
fn an_isolated_model_is_no_longer_offered_the_release() {
    let gate = "{tolerate_percent: 1, stop_percent: 5, deadline: 2h}";
    let stages = format!("{{name: proof, exposure: {{proven: {{first: 10, factor: 3, soak: 1h}}}}, gate: {gate}}}");
    let mut run = Scenario::Model(Symptom::Failure).run(&policy(&stages), 3_000, 1);
    let conditions = &mut run.fleet.conditions;
    (conditions.transient_failures, conditions.switched_off) = (Ppm::NOBODY, Ppm::NOBODY);
    let report = play(&run).unwrap();
    assert_eq!(report.held, [("model".to_owned(), RARE_MODEL.to_owned())], "{report:?}");
    assert!(report.last().harmed < 30, "{:?}", report.last());
}

#[test]
fn sampled_stages_add_up_to_their_shares() {
    let stages = "{name: testers, exposure: {tags: [canary]}}, {name: eu, selector: {attributes: {region: [eu]}}, exposure: {percent: 10}}, {name: all}";
    let report = run(stages, Scenario::Good, 3_000_000);
    assert_eq!(report.manual_actions, ["advance of stage testers", "advance of stage eu"]);
    let at_end = |stage: &str| report.points.iter().rfind(|point| point.stage == stage).unwrap().admitted;
    assert_eq!(at_end("testers"), 3_000, "a thousandth has the tag");
    assert!((151_500..154_200).contains(&at_end("eu")), "{}", at_end("eu"));
    assert_eq!((&report.ending, report.last().reached), (&Ending::Everybody, 3_000_000));
}

#[test]
fn ramps_domains_and_approvals_run_to_the_end() {
    let ramp = run("{name: ramp, exposure: {ramp: {apple: true}}, gate: GATE}", Scenario::Good, 300);
    assert_eq!((&ramp.ending, ramp.last().reached), (&Ending::Everybody, 300));
    let on_day_five = ramp.points.iter().rfind(|point| point.after < Span::from_days(5)).unwrap();
    assert!((35..90).contains(&on_day_five.reached), "a fifth is admitted: {on_day_five:?}");

    let stages = "{name: sites, domains: {key: site, values: [a, b]}}, {name: all, gate: {approvals: 1}}";
    let manual = run(stages, Scenario::Good, 30);
    assert_eq!(manual.manual_actions[..2], ["advance of domain a", "advance of domain b"]);
    assert_eq!((manual.manual_actions.last().unwrap().as_str(), &manual.ending), ("approval 1 of stage all", &Ending::Everybody));
}

#[test]
fn a_missed_target_is_marked() {
    let scenario = Scenario::Share(100, Symptom::Failure);
    let cell = |stages| scenario.measure(&policy(stages), 30, 1, 4).unwrap().to_string();
    assert_eq!(cell("{name: all}"), "30 harmed†, 0% stopped");
    assert!(cell(CANARY).ends_with(" harmed, 100% stopped"));
}

fn typical(release: Release, kind: Kind, devices: u64, has_history: bool) -> Report {
    typical_with(release, kind, devices, has_history, 1)
}

fn typical_with(release: Release, kind: Kind, devices: u64, has_history: bool, seed: u64) -> Report {
    let gate = "{bake: 15m, deadline: 15m, tolerate_percent: 1, stop_percent: 10}";
    let mut run = release.run(&policy(&CANARY.replace("1h", "15m").replace("GATE", gate)), kind, devices, seed);
    run.fleet.habits.has_history = has_history;
    let report = play(&run).unwrap();
    eprintln!(
        "{kind:?}, {release:?}, history {has_history}, seed {}\n{}",
        run.seed,
        drawing(std::slice::from_ref(&report), devices)
    );
    report
}

#[test]
fn without_any_option_a_good_release_finishes_on_every_typical_fleet_and_a_fatal_one_harms_ten() {
    for (kind, has_history) in Kind::ALL.into_iter().flat_map(|kind| [(kind, true), (kind, false)]) {
        assert_eq!(typical(Release::Good, kind, 100, has_history).ending, Ending::Everybody);
        let report = typical(Release::CutOff, kind, 100, has_history);
        assert!(report.ending != Ending::Everybody && (1..=10).contains(&report.last().harmed));
    }
}

#[test]
fn prompt_successes_do_not_outvote_failures_that_take_days() {
    let report = typical(Release::SlowFailures, Kind::ContainerHosts, 1_000, true);
    assert!(report.ending == stopped() && report.last().harmed <= 30);
}

#[test]
fn late_failures_slow_the_growth_of_a_first_release() {
    for (kind, seed) in [(Kind::Sensors, 123), (Kind::Phones, 119)] {
        let report = typical_with(Release::SlowFailures, kind, 300, false, seed);
        assert!(report.ending == stopped() && report.last().harmed <= 30, "{kind:?}, seed {seed}");
    }
}

#[test]
fn one_failure_does_not_stop_a_good_release_while_devices_wait_for_their_window() {
    // With this seed, a device fails once after a day's wait.
    assert_eq!(typical_with(Release::Good, Kind::Gateways, 5, true, 1_000_025).ending, Ending::Everybody);
}

#[test]
fn transient_failures_after_an_unusually_long_wait_for_the_window_do_not_stop_a_good_release() {
    // With these seeds, the canaries need not wait, and many later devices fail once when the window opens.
    for seed in [1_000_014, 1_000_016] {
        assert_eq!(typical_with(Release::Good, Kind::Gateways, 300, false, seed).ending, Ending::Everybody);
    }
}

#[test]
fn a_rollout_to_phones_grows_beyond_a_hundred_as_soon_as_the_usual_share_has_succeeded() {
    let day_beyond = |release| {
        let points = typical_with(release, Kind::Phones, 300, true, 6).points;
        points.iter().find(|point| point.reached > 120).map(|point| point.after.as_millis() / 86_400_000)
    };
    // Four deadlines take at least 16 days.
    assert!(day_beyond(Release::Good).is_some_and(|day| day < 14));
    assert_eq!(day_beyond(Release::SlowFailures), None);
}

#[test]
fn successes_do_not_outvote_bricks_that_a_long_installation_still_hides() {
    for seed in [3, 4] {
        let report = typical_with(Release::FewBricks, Kind::Gateways, 30_000, true, seed);
        assert!(report.ending != Ending::Everybody && report.last().harmed <= 100);
    }
}
