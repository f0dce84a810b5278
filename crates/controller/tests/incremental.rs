//! The controller's work depends on what has changed, not on the size of the fleet. [`Runner::due`] checks its results.

use tidegate_fleet::EventKind;
use tidegate_model::{Bundle, Cohort, Exposure, Gate, ReleaseSpec, Salt, Span, Spec};

use crate::support::{HOUR, PUBLISH, Runner, after, canary, cohort, cohort_id, release, release_id, share, stage, staged};

fn gate() -> Gate {
    let deadline = Some(Span::from_secs(HOUR));
    Gate { bake: Span::from_secs(24 * HOUR), min_sample: 20, max_failure_share: Some(share(50)), deadline, ..Gate::default() }
}

#[test]
fn twenty_failures_cost_twenty_devices_among_many_rollouts() {
    let mut runner = Runner::new();
    for site in 0..10 {
        let (name, id) = (format!("site{site}"), format!("new{site}"));
        let bundle: Bundle = crate::support::bundle(&id);
        let new = ReleaseSpec { id: release_id(&id), cohort: cohort_id(&name), bundle: bundle.id.clone(), ..release(1) };
        let cohort: Cohort = cohort(&name);
        let policy = canary(&id, gate());
        runner.apply(vec![Spec::Cohort(cohort), Spec::Bundle(bundle), Spec::Release(Box::new(new)), Spec::Policy(policy)]);
        runner.act(&id, PUBLISH).sees(site * 100..(site + 1) * 100, &[("cohort", &name)]);
    }
    let (before, judged) = (runner.controller.rows_read(), runner.controller.rollouts_judged());
    runner.at(60).reported(300..320, "new3", EventKind::Failed).expect("new3", "Paused canary - GATE_FAILED");
    assert_eq!(runner.controller.rows_read() - before, 2 * 20, "once to find the cohort, and once for its rollout");
    assert_eq!(runner.controller.rollouts_judged() - judged, 1);
    runner.expect("new4", "Active canary RUNNING");
}

#[test]
fn deadlines_pass_without_reading_a_device() {
    let mut runner = Runner::with(canary("r1", gate()));
    runner.sees(0..500, &[]).reported(0..30, "r1", EventKind::Rebooting);
    let before = runner.controller.rows_read();
    runner.at(HOUR).expect("r1", "Paused canary - GATE_FAILED");
    assert_eq!(runner.controller.rows_read(), before);
}

#[test]
fn a_deadline_has_not_passed_once_the_clock_is_corrected() {
    let mut runner = Runner::with(canary("r1", gate()));
    runner.sees(0..50, &[]).reported(0..30, "r1", EventKind::Rebooting);
    runner.now = after(2 * HOUR);
    assert_eq!(runner.due().len(), 1);
    runner.now = after(60);
    assert_eq!(runner.due(), []);
}

/// Small fleets fit into one node of a persistent map, so they do not show whether shared nodes are skipped correctly.
#[test]
fn scattered_changes_in_a_large_fleet_are_all_counted() {
    const DEVICES: u32 = 5_000;
    let salt = Salt([3; 16]);
    let gate = Gate { max_failure_share: None, ..gate() };
    let mut runner = Runner::with(staged("r1", vec![stage("some", Exposure::Count(3_000), Some(gate))]));
    for round in 0..25_u32 {
        let draw = |what: &str, below| salt.position(&format!("{round}/{what}")).group(below) as usize;
        for number in 0..40 {
            let kind = EventKind::ALL[draw(&format!("kind {number}"), 9)];
            runner.notes(draw(&format!("device {number}"), DEVICES), "r1", kind, "");
        }
        let first = draw("first", DEVICES);
        runner.sees(first..first + 400, &[("model", ["a", "b", "c"][draw("model", 3)])]);
        runner.at(u64::from(round) * 600);
    }
    let progress = runner.explain("r1");
    assert!(progress.admitted == 3_000 && progress.counts.failed > 100, "{progress:?}");
}
