//! Install outcomes of the devices that were offered a release.

use tidegate_controller::{OutcomeCounts, count_outcomes};
use tidegate_fleet::EventKind::{Downloading, Failed, Installing, RolledBackLocally, Running, Succeeded};
use tidegate_fleet::Finished;
use tidegate_model::Gate;

use crate::support::{HOUR, PUBLISH, Runner, WITHDRAW, canary, release_id};

#[test]
fn each_device_counts_once_by_what_it_is_and_ran_before() {
    let mut runner = Runner::with(canary("r1", Gate { approvals: 1, ..Gate::default() }));
    let (a, b) = ([("model", "a")], [("model", "b")]);
    runner.sees(0..8, &a).reported(0..7, "r0", Running).offers(0..8, &a, Some("r1")).offers(8..9, &b, Some("r1"));
    runner.reported(0..2, "r1", Succeeded).reported(2..3, "r1", Downloading).reported(3..4, "r1", Installing);
    runner.reports(4, "r1", Failed, "E5").reports(5, "r1", RolledBackLocally, "E5");
    let shown = |runner: &Runner, by| {
        let counted = count_outcomes(runner.state.catalog(), &runner.fleet_state, &release_id("r1"), by, runner.now).unwrap();
        (counted.counts, counted.codes)
    };
    let (reported, untold) = (Some("canary".to_owned()), None);
    let row = |stage: &Option<String>, value: &str, before: Option<&str>| OutcomeCounts {
        stage: stage.clone(),
        value: value.to_owned(),
        before: before.map(release_id),
        ..OutcomeCounts::default()
    };
    let (counts, codes) = shown(&runner, Some("model"));
    let tried = OutcomeCounts {
        succeeded: 2,
        downloading: 1,
        installing: 1,
        failed: 1,
        rolled_back: 1,
        ..row(&reported, "a", Some("r0"))
    };
    let waiting = |value: &str, before| OutcomeCounts { offered: 1, ..row(&untold, value, before) };
    assert_eq!(counts, [waiting("a", None), waiting("a", Some("r0")), waiting("b", None), tried]);
    assert_eq!(codes, [("E5".to_owned(), 2, true)]);
    // After a day without contact, devices without an outcome are silent.
    runner.at(24 * HOUR);
    let (counts, _) = shown(&runner, None);
    let silent = |before, silent| OutcomeCounts { silent, ..row(&untold, "", before) };
    let tried = OutcomeCounts { succeeded: 2, silent: 2, failed: 1, rolled_back: 1, ..row(&reported, "", Some("r0")) };
    assert_eq!(counts, [silent(None, 2), silent(Some("r0"), 1), tried]);
}

#[test]
fn devices_whose_attempts_expired_count_once_and_not_as_untried() {
    let mut runner = Runner::with(canary("r1", Gate { approvals: 1, ..Gate::default() }));
    runner.sees(0..4, &[]).offers(0..4, &[], Some("r1"));
    runner.reported(0..1, "r1", Succeeded).reported(1..2, "r1", Failed).reported(2..3, "r1", Installing);
    runner.act("r1", WITHDRAW);
    runner.fleet_state.forget(&[Finished { release: release_id("r1"), is_deleted: false }]);
    let counts = count_outcomes(runner.state.catalog(), &runner.fleet_state, &release_id("r1"), None, runner.now).unwrap().counts;
    let sum = |of: fn(&OutcomeCounts) -> u64| counts.iter().map(of).sum::<u64>();
    assert_eq!([sum(|of| of.succeeded), sum(|of| of.failed), sum(|of| of.installing)], [1, 1, 1]);
    assert_eq!([sum(|of| of.offered), sum(|of| of.silent)], [1, 0]);
}

#[test]
fn the_status_counts_the_devices_of_a_stage_without_a_gate() {
    let mut runner = Runner::new();
    runner.act("r1", PUBLISH);
    runner.sees(0..5, &[]).reported(0..3, "r1", Failed);
    let progress = runner.explain("r1");
    assert_eq!((progress.known, progress.counts.attempted, progress.counts.failed), (5, 3, 3));
}

#[test]
fn a_failed_download_is_no_failure_in_the_table_or_the_totals_also_after_a_restart_or_its_expiry() {
    let (mut runner, release) = (Runner::with(canary("r1", Gate { approvals: 1, ..Gate::default() })), release_id("r1"));
    runner.sees(0..3, &[]).reports(0, "r1", Failed, "E5").reports(1, "r1", Failed, "DOWNLOAD_FAILED");
    runner.reports(2, "r1", Failed, "DOWNLOAD_FAILED").reported(2..3, "r1", Succeeded);
    let (mut fleet_state, mut store) = runner.lose_evidence();
    store.flush(&mut fleet_state);
    for fleet_state in [store.reopen(&fleet_state), fleet_state] {
        let table = count_outcomes(runner.state.catalog(), &fleet_state, &release, None, runner.now).unwrap().counts;
        assert_eq!(Vec::from_iter(table.iter().map(|row| (row.failed, row.downloading, row.succeeded))), [(1, 1, 1)]);
        let total = fleet_state.total_outcomes(&release);
        assert_eq!((total.attempted, total.failed, total.succeeded), (2, 1, 1));
        let (mut without_attempts, mut without_device) = (fleet_state.clone(), fleet_state);
        without_attempts.forget(&[tidegate_fleet::Finished { release: release.clone(), is_deleted: false }]);
        without_device.remove_devices(&crate::support::os(), &[crate::support::key("d1")], None, runner.now);
        assert_eq!([without_attempts, without_device].map(|it| it.total_outcomes(&release)), [total; 2]);
    }
}
