//! A controller that scans in slices. [`Sliced::check`] compares it with one that scans all devices at once.

use tidegate_controller::Lookup;
use tidegate_fleet::EventKind;
use tidegate_model::{Exposure, Gate, Salt, Span, Spec, Verb};

use crate::sequential::gate;
use crate::support::{HOUR, PUBLISH, Runner, Sliced, release_id, share, stage, staged};

const DEVICES: usize = 400;

/// A rollout that was published just now, to a fleet that takes many slices.
fn published(exposure: Exposure, gate: Gate) -> Runner {
    let mut runner = Runner::new();
    runner.sliced = Sliced::new(16);
    runner.sees(0..DEVICES, &[]).apply(vec![Spec::Policy(staged("r1", vec![stage("all", exposure, Some(gate))]))]);
    runner.act("r1", PUBLISH);
    runner
}

fn is_scanning(runner: &Runner) -> bool {
    runner.sliced.controller.scanning().next().is_some()
}

#[test]
fn a_gate_fails_before_the_fleet_is_scanned() {
    let mut runner = published(Exposure::All, gate());
    runner.reported(80..100, "r1", EventKind::RolledBackLocally).expect("r1", "Paused all - GATE_FAILED");
    assert_eq!(runner.sliced.early_failures, 1);
    assert!(runner.sliced.controller.rows_read() < DEVICES as u64 / 2);
}

#[test]
fn offers_that_are_not_scanned_yet_count_as_healthy() {
    for gate in [gate(), Gate { max_failure_share: Some(share(10)), ..gate() }] {
        let mut runner = published(Exposure::All, gate);
        runner.offers(200..DEVICES, &[], Some("r1")).reported(90..96, "r1", EventKind::RolledBackLocally);
        assert!(is_scanning(&runner) && runner.sliced.early_failures == 0);
        runner.reported(60..90, "r1", EventKind::RolledBackLocally).expect("r1", "Paused all - GATE_FAILED");
        assert_eq!(runner.sliced.early_failures, 1);
    }
}

/// Leaders change, and the new one has no ledger.
fn restart(runner: &mut Runner) {
    runner.sliced = Sliced::new(16);
}

#[test]
fn a_new_leader_fails_a_gate_at_once_although_most_devices_have_tried_the_release() {
    let fixed = Gate { bake: Span::from_secs(HOUR), min_sample: 5, max_failure_share: Some(share(5)), ..Gate::default() };
    for gate in [gate(), fixed] {
        let mut runner = published(Exposure::All, gate);
        runner.reported(0..300, "r1", EventKind::Succeeded);
        (300..360).for_each(|device| _ = runner.notes(device, "r1", EventKind::RolledBackLocally, ""));
        restart(&mut runner);
        let stops = (0..40).position(|_| runner.due().iter().any(tidegate_controller::is_gate_failure));
        assert!(stops.is_some() && is_scanning(&runner), "{stops:?}");
    }
}

#[test]
fn attempts_that_are_not_scanned_yet_count_as_healthy() {
    let fixed = Gate { bake: Span::from_secs(HOUR), min_sample: 5, max_failure_share: Some(share(5)), ..Gate::default() };
    for gate in [gate(), fixed] {
        let mut runner = published(Exposure::All, gate);
        runner.reported(10..DEVICES, "r1", EventKind::Succeeded).reported(0..10, "r1", EventKind::RolledBackLocally);
        restart(&mut runner);
        let has_ended = (0..DEVICES).any(|_| runner.due().is_empty() && !is_scanning(&runner));
        assert!(has_ended && runner.sliced.early_failures == 0);
    }
}

#[test]
fn progress_is_withheld_until_the_scan_ends() {
    let Runner {
        cluster: tidegate_virtual::Cluster { state, fleet_state, now, .. }, sliced: Sliced { mut controller, .. }, ..
    } = published(Exposure::All, gate());
    assert_eq!(controller.next_due(&state, &fleet_state, now), Some(now.plus(Span::from_millis(1))));
    let progress = (0..DEVICES).find_map(|_| {
        let before = controller.rows_read();
        let lookup = controller.look_up(&state, &fleet_state, &release_id("r1"), now).unwrap();
        assert!(controller.rows_read() - before <= 16);
        if let Lookup::Found(progress) = lookup { Some(progress) } else { None }
    });
    assert_eq!(progress.unwrap().known, DEVICES as u64);
}

#[test]
fn changes_during_a_scan_are_counted_once() {
    let deadline = Some(Span::from_secs(HOUR));
    let fixed =
        Gate { bake: Span::from_secs(HOUR), min_sample: 5, max_failure_share: Some(share(40)), deadline, ..Gate::default() };
    let gates = [gate(), Gate { max_failure_share: Some(share(10)), min_sample: 8, ..gate() }, fixed];
    let mut early_failures = 0;
    for seed in 0..6_u8 {
        let exposure = if seed < 3 { Exposure::All } else { Exposure::Count(30) };
        let mut runner = published(exposure, gates[usize::from(seed) % 3].clone());
        for round in 0..15_u64 {
            let draw = |what: &str, below: usize| {
                Salt([seed; 16]).position(&format!("{round}/{what}")).group(below.try_into().unwrap()) as usize
            };
            for number in 0..5 {
                let kind = EventKind::ALL[draw(&format!("kind {number}"), EventKind::ALL.len())];
                runner.notes(draw(&format!("device {number}"), DEVICES + 20), "r1", kind, "");
            }
            runner.offer(draw("offered", DEVICES));
            if seed % 2 == 1 && round % 5 == 0 {
                let first = draw("updated", DEVICES / 2);
                (first..first + DEVICES / 3).for_each(|device| _ = runner.notes(device, "r1", EventKind::Succeeded, ""));
                early_failures += runner.sliced.early_failures;
                restart(&mut runner);
            }
            let first = draw("first", DEVICES);
            runner.sees(first..first + 20, &[("cohort", ["stable", "other"][draw("cohort", 2)])]);
            let _may_be_refused = runner.try_act("r1", Verb::Resume { acknowledge: true }, Some("because"));
            runner.at(round * 600);
        }
        let has_ended = (0..DEVICES).any(|_| runner.due().is_empty() && !is_scanning(&runner));
        assert!(has_ended, "seed {seed}");
        early_failures += runner.sliced.early_failures;
    }
    assert!(early_failures > 0);
}

#[test]
fn a_search_for_failures_reads_only_the_failed_devices_and_each_once() {
    use tidegate_controller::scans::{DeviceStatus, Inputs, Matcher, Query, Scan as _, Search, SortBy};
    let failed = tidegate_controller::limits::QUERY_STEP_ROWS + 5;
    let mut runner = Runner::new();
    for device in 0..3 * failed {
        let kind = if device % 3 == 0 { EventKind::Failed } else { EventKind::Succeeded };
        let event = crate::support::event(&format!("e{device}"), &format!("d{device}"), "r0", kind, runner.now);
        runner.ingest(&event);
    }
    let query = Query { status: Some(DeviceStatus::Failed), ..Query::default() };
    let mut search = Search::new(Matcher::new(query, vec![crate::support::os()], Default::default()), SortBy::Key, false);
    let inputs = Inputs { catalog: runner.state.catalog(), fleet_state: &runner.fleet_state, now: runner.now };
    assert_eq!(std::iter::from_fn(|| search.step(inputs)).count(), 1, "full steps");
    assert_eq!(search.output().by_status, [(DeviceStatus::Failed, failed as u64)].into());
}

#[test]
fn a_search_by_code_needs_the_archive_only_for_the_failures_that_an_earlier_build_stored() {
    use tidegate_controller::scans::{Inputs, Matcher, Query, Scan as _, Search, SortBy, UncodedFailures};
    use tidegate_fleet::rows::{Attempt, FleetRow};
    let (mut runner, os) = (Runner::new(), crate::support::os());
    let failed = tidegate_controller::limits::QUERY_STEP_ROWS + 5;
    (0..failed).for_each(|device| _ = runner.notes(device, "r0", EventKind::Failed, ["E_FLASH", "E_BOOT", ""][device % 3]));
    let last = runner.fleet_state.devices(&os, None).last().unwrap().0;
    let mut fleet_state = tidegate_fleet::FleetState::new();
    for row in runner.fleet_state.rows() {
        let row = match row {
            FleetRow::Attempt(id, key, it) if key == last => FleetRow::Attempt(id, key, Attempt { error_code: None, ..it }),
            other => other,
        };
        fleet_state.restore(row).unwrap();
    }
    let inputs = Inputs { catalog: runner.state.catalog(), fleet_state: &fleet_state, now: runner.now };
    let mut uncoded = UncodedFailures::new(vec![os.clone()]);
    assert_eq!(Vec::from_iter(std::iter::from_fn(|| uncoded.step(inputs)).flatten()), [(os.clone(), last.clone())]);
    let count = |code: &str| {
        let archived = [((os.clone(), last.clone()), "E_OLD".to_owned())].into();
        let matcher = Matcher::new(Query { error: Some(code.to_owned()), ..Query::default() }, vec![os.clone()], archived);
        let mut search = Search::new(matcher, SortBy::Key, false);
        while search.step(inputs).is_some() {}
        search.output().by_status.values().sum::<u64>()
    };
    assert_eq!(count("E_OLD"), 1);
    assert!((failed / 3 - 1..=failed / 3 + 1).contains(&(count("flash") as usize)));
}

#[test]
fn a_listing_from_the_counters_equals_a_search_of_all_devices() {
    use tidegate_controller::limits::{QUERY_STEP_ROWS, SEARCH_HITS_MAX};
    use tidegate_controller::scans::{Inputs, Listing, Matcher, Query, Scan as _, Search, SortBy};
    use tidegate_model::{Device, DeviceState, HoldKind, HoldScope};

    use crate::support::{device, hold, key, os};
    let mut runner = Runner::new();
    runner.sees(0..SEARCH_HITS_MAX, &[]).at(48 * HOUR);
    let kinds = [EventKind::Failed, EventKind::Failed, EventKind::Succeeded, EventKind::Installing];
    (500..2 * QUERY_STEP_ROWS + 600).for_each(|number| _ = runner.notes(number, "r0", kinds[number % 4], "E_FLASH"));
    let held = ["d7", "d500", "d502", "stranger"].map(|name| hold(name, HoldKind::Repair, HoldScope::Device(key(name))));
    let retired = ["d8", "d504", "unseen"].map(|name| Device { state: DeviceState::Decommissioned, ..device(name, None, &[]) });
    let records = retired.into_iter().chain([device("registered", None, &[])]);
    runner.apply(held.map(Spec::Hold).into_iter().chain(records.map(Spec::Device)).collect());

    let inputs = Inputs { catalog: runner.state.catalog(), fleet_state: &runner.fleet_state, now: runner.now };
    let mut search = Search::new(Matcher::new(Query::default(), vec![os()], Default::default()), SortBy::Key, false);
    let mut listing = Listing::new(&[(os(), crate::device_record::status(&runner))]);
    while search.step(inputs).is_some() {}
    let rows: u64 = std::iter::from_fn(|| listing.step(inputs)).sum();
    assert!(listing.output() == search.output(), "{:?} {:?}", listing.output().by_status, search.output().by_status);
    assert_eq!(search.output().by_status.len(), 6);
    assert!(rows < QUERY_STEP_ROWS as u64 + 100, "{rows}");
}
