//! Devices that first appear after the last gate, or that a hold kept from the stages.

use std::collections::BTreeSet;
use std::ops::Range;

use tidegate_eligibility::{Premises, Query, Request, RequiredReleases, Snapshot, Stamp, decide_under};
use tidegate_fleet::EventKind::{self, Rebooting, Succeeded};
use tidegate_fleet::Finished;
use tidegate_model::{
    Basis, Exposure, HoldId, HoldKind, HoldScope, ObjectRef, Policy, ReleaseSpec, RolloutState, Spec, Stage, Verb,
};

use crate::continuous::continuous;
use crate::support::{ADVANCE, HOUR, PUBLISH, Runner, START, WITHDRAW, hold, key, os, percent, release, release_id, texts};
use crate::waitlist::of_devices;

fn built_in(release: &str) -> Policy {
    continuous(release, |_| ())
}

/// The stages of `--stages`.
fn shares(percents: &[u32]) -> Policy {
    let first = built_in("r1").stages.remove(0);
    let stage = |share: &u32| match share {
        100 => Stage { name: "all".to_owned(), exposure: Exposure::All, ..first.clone() },
        _ => Stage { name: format!("p{share}"), exposure: percent(*share, Basis::Hash), ..first.clone() },
    };
    Policy { stages: percents.iter().map(stage).collect(), ..built_in("r1") }
}

fn decision(runner: &Runner, request: &Request<'_>, premises: Premises) -> Option<String> {
    answer(runner, request, Query::Update, premises)
}

fn answer(runner: &Runner, request: &Request<'_>, query: Query<'_>, premises: Premises) -> Option<String> {
    let stamp = Stamp { config_version: runner.state.config_version(), epoch: 1, applied_index: 1 };
    let snapshot = Snapshot::of(runner.state.catalog(), stamp);
    Some(decide_under(&snapshot, request, query, premises, runner.now).target?.release?.to_string())
}

/// What a device on `r0` with this board is offered.
fn offer(runner: &Runner, device: usize, board: &str) -> Option<String> {
    let (device, attributes) = (format!("d{device}"), [("board", board)]);
    let request =
        Request { product: "os", device: Some(&device), release: Some("r0"), attributes: &attributes, ..Request::default() };
    decision(runner, &request, Premises::default())
}

/// The devices check three times per bake, and send `report` once they are offered the release. Returns those that are.
fn play(
    runner: &mut Runner,
    release: &str,
    (devices, board): (Range<usize>, &str),
    bakes: u64,
    report: EventKind,
) -> BTreeSet<usize> {
    let mut reached = BTreeSet::new();
    for _ in 0..3 * bakes {
        for device in devices.clone().filter(|device| !reached.contains(device)).collect::<Vec<_>>() {
            let offered = offer(runner, device, board).filter(|offered| offered == release).map(|it| release_id(&it));
            let sighting = tidegate_fleet::Sighting {
                report: None,
                product: os(),
                device: key(&format!("d{device}")),
                attributes: [("board".to_owned(), board.to_owned())].into(),
                tags: BTreeSet::new(),
                runs: None,
                offered,
                timing: None,
            };
            runner.record(&sighting);
            if sighting.offered.is_some() {
                reached.insert(device);
                runner.notes(device, release, report, "");
            }
        }
        runner.settle();
        runner.at(runner.now.since(START).as_millis() / 1_000 + HOUR / 3);
    }
    reached
}

/// So many devices of the board `bench` have completed the rollout.
fn completed(policy: Policy, devices: usize) -> Runner {
    let mut runner = Runner::with(policy);
    assert_eq!(play(&mut runner, "r1", (0..devices, "bench"), 14, Succeeded).len(), devices);
    runner.expect("r1", "Completed all -");
    runner
}

#[test]
fn a_release_that_breaks_a_board_reaches_ten_devices_whenever_they_first_appear() {
    for policy in [built_in("r1"), shares(&[1, 10, 100])] {
        for bench in [1, 40] {
            let mut runner = completed(policy.clone(), bench);
            let harmed = play(&mut runner, "r1", (100..250, "field"), 12, Rebooting).len();
            assert_eq!((harmed, runner.release("r1").rollout.state), (10, RolloutState::Paused), "{bench} on the bench");
        }
    }
}

#[test]
fn devices_that_appear_one_at_a_time_are_paced_too() {
    let mut runner = completed(built_in("r1"), 1);
    let harmed: usize = (100..130).map(|device| play(&mut runner, "r1", (device..device + 1, "field"), 1, Rebooting).len()).sum();
    assert!((1..=10).contains(&harmed), "{harmed}");
}

#[test]
fn a_good_release_reaches_all_late_devices_and_their_board_opens() {
    for policy in [built_in("r1"), shares(&[10, 100])] {
        let mut runner = completed(policy, 1);
        assert_eq!(play(&mut runner, "r1", (100..250, "field"), 12, Succeeded).len(), 150);
        assert!(runner.expect("r1", "Completed all -").release("r1").rollout.dismissed.is_empty());
        assert_eq!([offer(&runner, 999, "field"), offer(&runner, 999, "bench")], [Some("r1".to_owned()), None]);
    }
}

#[test]
fn a_completed_rollout_keeps_only_the_slots_that_devices_need() {
    let mut runner = Runner::with(built_in("r1"));
    runner.sees(200..202, &[("board", "rare")]);
    play(&mut runner, "r1", (0..200, "bench"), 20, Succeeded);
    let rollout = &runner.expect("r1", "Completed all -").release("r1").rollout;
    assert_eq!(Vec::from_iter(rollout.admitted.iter().map(ToString::to_string)), ["d200", "d201"]);
    assert_eq!((tidegate_model::roster::size(rollout), offer(&runner, 200, "rare").is_some()), (202, true));
    assert_eq!(play(&mut runner, "r1", (300..400, "field"), 6, Rebooting).len(), 10);
}

#[test]
fn a_board_opens_with_the_proof_of_32_devices() {
    assert_eq!([31, 32].map(|devices| offer(&completed(built_in("r1"), devices), 999, "bench").is_some()), [false, true]);
}

#[test]
fn a_new_device_of_a_small_fleet_gets_the_release_at_its_second_check() {
    let mut runner = completed(built_in("r1"), 5);
    assert_eq!(offer(&runner, 5, "bench"), None);
    assert_eq!(offer(runner.sees(5..6, &[("board", "bench")]), 5, "bench").as_deref(), Some("r1"));
    assert!(runner.release("r1").rollout.dismissed.is_empty());
}

#[test]
fn late_devices_get_slots_after_the_attempts_of_the_first_ones_have_expired() {
    let mut runner = completed(built_in("r1"), 20);
    runner.fleet_state.forget(&[Finished { release: release_id("r1"), is_deleted: false }]);
    assert_eq!(play(&mut runner, "r1", (100..140, "bench"), 8, Succeeded).len(), 40);
}

#[test]
fn checks_that_cannot_be_paced_get_a_completed_release_at_once() {
    let runner = completed(built_in("r1"), 1);
    let request = Request { product: "os", device: Some("new"), release: Some("r0"), ..Request::default() };
    let offers = [
        decision(&runner, &request, Premises::default()),
        decision(&runner, &Request { device: None, ..request }, Premises::default()),
        decision(&runner, &Request { version: Some("0.0.0"), ..request }, Premises::default()),
        decision(&runner, &request, Premises { is_unpaced: true, ..Premises::default() }),
    ];
    assert_eq!(offers.map(|offer| offer.is_some()), [false, true, true, true]);
}

#[test]
fn a_release_is_not_paced_if_the_operator_asks_for_all_devices() {
    assert!(offer(&completed(shares(&[100]), 1), 999, "field").is_some());
    assert!(offer(completed(built_in("r1"), 1).act("r1", ADVANCE), 999, "field").is_some());
    assert!(offer(Runner::with(built_in("r1")).act_because("r1", Verb::Complete, "urgent"), 999, "field").is_some());
}

/// One device has completed `r1` and then `r2`.
fn replaced(is_required: bool) -> Runner {
    both_completed(ReleaseSpec { required: is_required, ..release(1) })
}

fn both_completed(changed: ReleaseSpec) -> Runner {
    let mut runner = Runner::new();
    runner.apply(vec![Spec::Release(Box::new(changed)), Spec::Policy(built_in("r1")), Spec::Policy(built_in("r2"))]);
    play(runner.act("r1", PUBLISH), "r1", (0..1, "bench"), 6, Succeeded);
    runner.act("r2", PUBLISH);
    for _ in 0..6 {
        if runner.release("r2").rollout.admitted.contains("d0")
            && runner.fleet_state.attempt(&release_id("r2"), &key("d0")).is_none()
        {
            runner.offers(0..1, &[("board", "bench")], Some("r2")).reports(0, "r2", Succeeded, "");
        }
        runner.at(runner.now.since(START).as_millis() / 1_000 + HOUR);
    }
    runner.expect("r2", "Completed all -");
    runner
}

#[test]
fn a_device_that_waits_for_the_newest_release_gets_no_earlier_one_and_a_withdrawal_hands_the_pacing_back() {
    let mut runner = replaced(false);
    assert!(runner.release("r1").rollout.admitted.is_empty(), "only the newest release keeps its roster");
    assert_eq!(offer(&runner, 100, "field"), None);
    assert_eq!(offer(runner.act("r2", WITHDRAW), 100, "field"), None);
    assert_eq!(play(&mut runner, "r1", (100..250, "field"), 6, Rebooting).len(), 10);
}

#[test]
fn the_earlier_release_is_paced_while_the_newest_is_restricted() {
    use tidegate_model::{Bundle, BundleState, HoldSpec};
    let freeze = || HoldSpec { release: Some(release_id("r2")), ..hold("stop", HoldKind::Freeze, HoldScope::Product) };
    let bundle = |state| vec![Spec::Bundle(Bundle { state, ..crate::support::bundle("b2") })];
    for way in ["pause", "disable", "freeze", "recall"] {
        let mut runner = replaced(false);
        match way {
            "pause" => runner.act("r2", Verb::Pause),
            "disable" => runner.act("r2", Verb::Disable),
            "freeze" => runner.apply(vec![Spec::Hold(freeze())]),
            _ => runner.apply(bundle(BundleState::Recalled)),
        };
        assert_eq!(play(&mut runner, "r1", (100..250, "field"), 6, Rebooting).len(), 10, "{way}");
        match way {
            "pause" => runner.act("r2", Verb::Resume { acknowledge: false }),
            "disable" => runner.act("r2", Verb::Enable),
            "freeze" => runner.delete(ObjectRef::Hold(freeze().id)),
            _ => continue,
        };
        assert!(!tidegate_model::late_pacing::is_in_force(&runner.release("r1").rollout), "{way}");
    }
}

#[test]
fn a_device_that_cannot_install_the_newest_release_does_not_wait_for_it() {
    let mut second = release(2);
    second.requirement.attributes.insert("board".to_owned(), texts(&["bench"]));
    let mut runner = both_completed(second);
    assert_eq!(play(&mut runner, "r1", (100..101, "field"), 2, Rebooting).len(), 1);
    assert_eq!(offer(&runner, 100, "field").as_deref(), Some("r1"));
    let unplaced = Request { product: "os", device: Some("d100"), attributes: &[("board", "field")], ..Request::default() };
    let query = Query::UpdateFromAnyVersion { required: RequiredReleases::Install, can_install: &|_| true };
    assert_eq!(answer(&runner, &unplaced, query, Premises::default()).as_deref(), Some("r1"));
    assert_eq!(offer(runner.act_because("r2", Verb::Pause, "suspect"), 100, "field").as_deref(), Some("r1"));
}

#[test]
fn a_release_keeps_pacing_the_devices_that_its_completed_successor_does_not_suit() {
    let mut second = release(2);
    second.requirement.attributes.insert("board".to_owned(), texts(&["bench"]));
    assert_eq!(play(&mut both_completed(second.clone()), "r1", (100..250, "field"), 6, Rebooting).len(), 10);
    assert_eq!(play(&mut both_completed(second), "r1", (100..130, "field"), 8, Succeeded).len(), 30);
}

#[test]
fn a_required_release_keeps_pacing_behind_a_completed_one() {
    assert_eq!(play(&mut replaced(true), "r1", (100..250, "field"), 6, Rebooting).len(), 10);
    assert_eq!(play(&mut replaced(true), "r1", (100..130, "field"), 8, Succeeded).len(), 30);
}

#[test]
fn no_stage_waits_for_held_devices_and_they_are_paced_when_their_hold_ends() {
    for policy in [built_in("r1"), shares(&[1, 10, 100])] {
        let mut runner = Runner::new();
        let embargo = hold("embargo", HoldKind::Freeze, HoldScope::Selector(of_devices(15..200)));
        runner.sees(0..200, &[("board", "bench")]).apply(vec![Spec::Hold(embargo), Spec::Policy(policy)]).act("r1", PUBLISH);
        assert_eq!(play(&mut runner, "r1", (0..200, "bench"), 12, Succeeded).len(), 15);
        assert_eq!(runner.release("r1").rollout.state, RolloutState::Completed, "{:?}", runner.explain("r1"));
        runner.delete(ObjectRef::Hold(HoldId::new("embargo").unwrap()));
        let harmed = play(&mut runner, "r1", (15..200, "bench"), 6, Rebooting).len();
        assert!((1..=10 + 2 * 15).contains(&harmed), "{harmed}");
    }
}

#[test]
fn a_later_stage_that_is_edited_to_a_share_limits_the_paced_stage_before_it() {
    let mut runner = Runner::with(built_in("r1"));
    let mut reached = play(&mut runner, "r1", (0..200, "bench"), 1, Succeeded);
    let mut edited = built_in("r1");
    edited.stages[1].exposure = percent(25, Basis::Hash);
    reached.extend(play(runner.apply(vec![Spec::Policy(edited)]), "r1", (0..200, "bench"), 14, Succeeded));
    let salt = runner.release("r1").rollout.salt.unwrap();
    let within = (0..200).filter(|device| crate::support::share(25).admits(salt.position(&format!("d{device}")))).count();
    assert_eq!(reached.len(), within.max(50));
    assert_eq!(runner.release("r1").rollout.passed.len(), 2);
}

#[test]
fn a_device_of_another_cohort_counts_once_it_reports_on_an_offer_that_it_got_without_a_slot() {
    let mut runner = Runner::with(Policy { auto_complete: false, ..built_in("r1") });
    assert_eq!(play(&mut runner, "r1", (0..40, "bench"), 14, Succeeded).len(), 40);
    let lab = tidegate_model::Cohort { rules: vec![crate::support::of_env("lab")], ..crate::support::cohort("lab") };
    runner.apply(vec![Spec::Cohort(lab)]).offers(50..51, &[("board", "bench"), ("env", "lab")], Some("r1"));
    let attempted = |runner: &mut Runner| {
        let tidegate_virtual::Cluster { state, fleet_state, controller, now, .. } = &mut runner.cluster;
        let progress = controller.explain(state, fleet_state, &release_id("r1"), *now).unwrap();
        progress.stages.iter().map(|stage| stage.outcomes.attempted).sum::<u64>()
    };
    assert_eq!(attempted(runner.reported(50..51, "r1", Rebooting)), 41);
}
