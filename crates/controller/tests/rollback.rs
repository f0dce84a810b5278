//! Where a rollback leads, whom it reaches, and when it starts or stops without an operator.

use tidegate_controller::scans::{Inputs, Return, Returns, RollbackScan, Scan as _};
use tidegate_controller::status::{Cause, Statuses};
use tidegate_eligibility::{Request, Snapshot, Stamp, decide};
use tidegate_fleet::EventKind::{Failed, Installing, RolledBackLocally, Succeeded};
use tidegate_fleet::Sighting;
use tidegate_machine::rollback::{self, Refusal, Target};
use tidegate_model::withdrawal::{NO_ROLLBACK, UNHEALTHY_ATTRIBUTE};
use tidegate_model::{
    AttestationKind, AttestationSpec, Bundle, BundleState, Command, Exposure, HoldKind, HoldScope, HoldSpec, IdentityMode,
    Policy, ProductChange, ReleaseSpec, Rollback, RollbackSettings, RollbackSettingsChange, RolloutState, Selector, Span, Spec,
    Stage, TrustChange, Verb,
};

use crate::sequential::{built_in, play, with_fleet};
use crate::support::{ADVANCE, HOUR, PUBLISH, Runner, bundle, hold, key, os, release, release_id, stage, staged};

const SUPERSEDE: Verb = Verb::Publish { supersede: true, insert_unphased: false };

/// `r0`, `r1` and `r2` are completed.
fn completed() -> Runner {
    let mut runner = Runner::new();
    for id in ["r1", "r2"] {
        runner.act(id, PUBLISH).act_because(id, Verb::Complete, "test");
    }
    runner
}

pub fn roll_back(runner: &mut Runner, bad: &str, to: Option<&str>, acknowledge: bool) -> Result<String, Refusal> {
    let to = to.map(release_id);
    let plan = rollback::plan(
        runner.state.catalog(),
        runner.release(bad),
        to.as_ref().map_or(Target::Default, Target::Chosen),
        acknowledge,
    )?;
    let command = Rollback {
        release: release_id(bad),
        to: plan.target.clone(),
        others: plan.releases[1..].to_vec(),
        acknowledge,
        reason: None,
    };
    runner.propose("anonymous", Command::Rollback(command)).unwrap();
    runner.settle();
    Ok(plan.target.to_string())
}

fn snapshot(runner: &Runner) -> Snapshot {
    Snapshot::of(runner.state.catalog(), Stamp { config_version: runner.state.config_version(), epoch: 1, applied_index: 1 })
}

/// The reason and the target for a device that names `runs`.
fn next(runner: &Runner, runs: &str, attributes: &[(&str, &str)]) -> String {
    let snapshot = snapshot(runner);
    let request = Request { product: "os", device: Some("d1"), release: Some(runs), attributes, ..Request::default() };
    let decision = decide(&snapshot, &request, runner.now);
    let target = decision.target.and_then(|target| target.release).map_or("-", |id| id.as_str());
    format!("{} {target}", decision.reason.as_str())
}

fn checks(runner: &mut Runner, device: usize, runs: &str, offered: Option<&str>) {
    let (attributes, tags) = Default::default();
    let (runs, offered) = (Some(release_id(runs)), offered.map(release_id));
    let sighting = Sighting {
        report: None,
        product: os(),
        device: key(&format!("d{device}")),
        attributes,
        tags,
        runs,
        offered,
        timing: None,
    };
    runner.record(&sighting);
}

pub fn progress(runner: &Runner, bad: &str) -> String {
    progress_of(runner, &[bad])
}

fn progress_of(runner: &Runner, releases: &[&str]) -> String {
    Vec::from_iter(returns(runner, releases).iter().map(|(state, returns)| format!("{} {}", state.as_str(), returns.devices)))
        .join(", ")
}

fn returns(runner: &Runner, releases: &[&str]) -> std::collections::BTreeMap<Return, Returns> {
    let releases: Vec<_> = releases.iter().copied().map(release_id).collect();
    let mut scan = RollbackScan::new(snapshot(runner), &releases[0], &releases, true).unwrap();
    while scan.step(Inputs { catalog: runner.state.catalog(), fleet_state: &runner.fleet_state, now: runner.now }).is_some() {}
    scan.output()
}

#[test]
fn repeating_it_changes_nothing_and_never_goes_back_further() {
    let mut runner = completed();
    assert_eq!(roll_back(&mut runner, "r2", None, false).unwrap(), "r1");
    let version = runner.state.config_version();
    assert_eq!(roll_back(runner.at(HOUR), "r2", None, false).unwrap(), "r1");
    assert_eq!((runner.state.config_version(), next(&runner, "r2", &[]).as_str()), (version, "OFFER_REVERT r1"));
    runner.act("r1", Verb::Pause);
    assert_eq!(roll_back(&mut runner, "r2", None, false), Err(Refusal::Stopped(release_id("r1"))));
}

#[test]
fn an_older_target_takes_the_releases_in_between_along() {
    let mut runner = completed();
    roll_back(&mut runner, "r2", Some("r0"), false).unwrap();
    assert_eq!(["r2", "r1", "r0"].map(|runs| next(&runner, runs, &[])), ["OFFER_REVERT r0", "OFFER_REVERT r0", "WITHDRAWN -"]);
}

#[test]
fn rolling_back_the_target_redirects_the_devices_that_were_on_their_way_to_it() {
    let mut runner = completed();
    roll_back(&mut runner, "r2", None, false).unwrap();
    roll_back(&mut runner, "r1", None, false).unwrap();
    assert_eq!(next(&runner, "r2", &[]), "OFFER_REVERT r0");
}

#[test]
fn it_skips_a_recalled_version_and_refuses_to_cross_a_migration() {
    let mut runner = completed();
    runner.apply(vec![Spec::Bundle(Bundle { state: BundleState::Recalled, ..bundle("b1") })]);
    assert_eq!(rollback::last_healthy(runner.state.catalog(), runner.release("r2")).unwrap().id.as_str(), "r0");
    assert_eq!(roll_back(&mut runner, "r2", Some("r1"), false), Err(Refusal::Unavailable(release_id("r1"))));

    let mut runner = completed();
    let (kind, evidence) = (AttestationKind::new(NO_ROLLBACK).unwrap(), "new schema".to_owned());
    runner.apply(vec![Spec::Attestation(AttestationSpec { bundle: bundle("b1").id, kind, by: None, evidence })]);
    let refusal = Refusal::NoWayBack { release: release_id("r1"), reason: "new schema".to_owned() };
    assert_eq!(roll_back(&mut runner, "r2", Some("r0"), false), Err(refusal));
    assert_eq!(roll_back(&mut runner, "r2", None, false).unwrap(), "r1");
}

#[test]
fn a_superseded_release_is_the_target_only_if_it_was_healthy_for_the_same_devices() {
    // A release for other environments cannot be superseded at all.
    let of_site = |name: &str| tidegate_model::Selector {
        attributes: [("site".to_owned(), [name.to_owned()].into())].into(),
        ..Default::default()
    };
    let for_devices = |id, selector| Spec::Policy(staged(id, vec![Stage { selector, ..stage("some", Exposure::All, None) }]));
    let later = for_devices("r2", of_site("prod"));
    for (is_paused, selector, target) in
        [(false, of_site("prod"), "r1"), (true, of_site("prod"), "r0"), (false, of_site("test"), "r0")]
    {
        let mut runner = Runner::new();
        let Spec::Policy(mut first) = for_devices("r1", selector) else { unreachable!() };
        first.stages.push(Stage { selector: of_site("lab"), ..stage("lab", Exposure::All, None) });
        runner.apply(vec![Spec::Policy(first), later.clone()]).act("r1", PUBLISH).act("r1", ADVANCE);
        if is_paused {
            runner.act("r1", Verb::Pause);
        }
        assert_eq!(roll_back(runner.act("r2", SUPERSEDE), "r2", None, false).unwrap(), target);
        assert_eq!(next(&runner, "r2", &[("site", "prod")]), format!("OFFER_REVERT {target}"));
    }
}

#[test]
fn a_release_that_was_superseded_while_paused_is_a_target_only_by_name_and_with_an_acknowledgement() {
    let mut runner = with_fleet(built_in(), 5);
    let policy = built_in();
    let mut failed = with_fleet(policy, 5);
    runner.act_because("r1", Verb::Complete, "test").act("r1", Verb::Pause);
    failed.act_because("r1", Verb::Complete, "test").reported(0..5, "r1", tidegate_fleet::EventKind::RolledBackLocally);
    for mut runner in [runner, failed] {
        assert_eq!(runner.release("r1").rollout.state, tidegate_model::RolloutState::Paused);
        runner.act("r2", SUPERSEDE);
        assert_eq!(roll_back(&mut runner.clone(), "r2", None, true).unwrap(), "r0");
        assert_eq!(roll_back(&mut runner, "r2", Some("r1"), false), Err(Refusal::Suspect(release_id("r1"))));
        assert_eq!(roll_back(&mut runner, "r2", Some("r1"), true).unwrap(), "r1");
        assert_eq!(roll_back(&mut runner, "r2", None, false).unwrap(), "r1");
        let request = Request { product: "os", device: Some("new"), release: Some("r2"), ..Request::default() };
        assert_eq!(decide(&snapshot(&runner), &request, runner.now).reason.as_str(), "OFFER_REVERT");
    }
}

#[test]
fn devices_that_come_later_get_the_superseded_release_that_the_others_go_back_to() {
    let of_sites = |names: &[&str]| Selector {
        attributes: [("site".to_owned(), names.iter().map(|name| (*name).to_owned()).collect())].into(),
        ..Default::default()
    };
    let for_sites = |name, sites| Stage { selector: of_sites(sites), ..stage(name, Exposure::All, None) };
    let mut runner = Runner::new();
    let good = staged("r1", vec![for_sites("passed", &["prod", "test"]), for_sites("unfinished", &["lab"])]);
    let bad = staged("r2", vec![for_sites("reached", &["prod", "lab"]), for_sites("later", &["test"])]);
    runner.apply(vec![Spec::Policy(good), Spec::Policy(bad)]).act("r1", PUBLISH).act("r1", ADVANCE).act("r1", Verb::Pause);
    runner.act("r2", SUPERSEDE).act("r2", Verb::Pause);
    let offers = |runner: &Runner| ["prod", "test", "lab"].map(|site| next(runner, "r0", &[("site", site)]));
    assert_eq!(offers(&runner), ["PAUSED -"; 3]);

    roll_back(&mut runner, "r2", Some("r1"), true).unwrap();
    // The rollback is not about test, and the target had not passed in the lab.
    assert_eq!(offers(&runner), ["OFFER_CANDIDATE r1", "WITHDRAWN -", "WITHDRAWN -"]);
    assert_eq!(next(&runner, "r2", &[("site", "prod")]), "OFFER_REVERT r1");

    let mut failed = runner.clone();
    failed.reported(1..2, "r1", tidegate_fleet::EventKind::RolledBackLocally);
    assert_eq!(offers(&failed), ["WITHDRAWN -"; 3], "a device that has failed the target does not get it again");

    roll_back(&mut runner, "r2", Some("r0"), false).unwrap();
    assert_eq!(offers(&runner), ["WITHDRAWN -"; 3]);
}

#[test]
fn a_release_that_a_newer_one_has_finished_before_is_a_target_with_an_acknowledgement() {
    let mut runner = with_fleet(built_in(), 5);
    runner.act("r2", PUBLISH).act_because("r2", Verb::Complete, "test");
    assert_eq!(runner.release("r1").rollout.reason, "SUPERSEDED");
    assert_eq!(roll_back(&mut runner, "r2", Some("r1"), false), Err(Refusal::Suspect(release_id("r1"))));
    assert_eq!(roll_back(&mut runner, "r2", Some("r1"), true).unwrap(), "r1");
    assert_eq!(next(&runner, "r2", &[]), "OFFER_REVERT r1");
    assert_eq!(next(&runner, "r0", &[]), "WITHDRAWN -", "it is unproven, so no device updates to it");
}

#[test]
fn it_passes_a_freeze_but_no_other_hold_and_a_plain_revert_passes_none() {
    let freeze = hold("freeze", HoldKind::Freeze, HoldScope::Product);
    for (other, expected) in [
        (None, "OFFER_REVERT r1"),
        (Some(hold("other", HoldKind::Quarantine, HoldScope::Product)), "HOLD_QUARANTINE -"),
        (Some(hold("other", HoldKind::Safeguard, HoldScope::Selector(Selector::default()))), "HOLD_FREEZE -"),
        (Some(hold("other", HoldKind::OptOut, HoldScope::Product)), "HOLD_OPTED_OUT -"),
        (
            Some(HoldSpec { release: Some(release_id("r1")), ..hold("other", HoldKind::Freeze, HoldScope::Product) }),
            "HOLD_FREEZE -",
        ),
    ] {
        let mut runner = completed();
        runner.apply([freeze.clone()].into_iter().chain(other).map(Spec::Hold).collect());
        roll_back(&mut runner, "r2", None, false).unwrap();
        assert_eq!(next(&runner, "r2", &[]), expected);
        assert!(next(&runner, "r0", &[]).starts_with("HOLD_"), "no other device updates");
        let revert_share = tidegate_model::Ppm::EVERYBODY;
        runner.act("r2", Verb::Withdraw { revert_to: Some(release_id("r0")), revert_share, open_barrier: true });
        assert!(next(&runner, "r2", &[]).starts_with("HOLD_"));
    }
}

#[test]
fn a_broken_device_reinstalls_the_release_that_it_names() {
    let mut runner = completed();
    let broken = [(UNHEALTHY_ATTRIBUTE, "r2")];
    assert_eq!(next(&runner, "r1", &broken), "OFFER_LATEST r2");
    roll_back(&mut runner, "r2", None, false).unwrap();
    assert_eq!([next(&runner, "r1", &broken), next(&runner, "r1", &[])], ["OFFER_REVERT r1", "WITHDRAWN -"]);
}

#[test]
fn the_fix_reaches_devices_that_went_back_from_a_required_release() {
    let mut runner = Runner::new();
    runner.apply(vec![Spec::Release(Box::new(ReleaseSpec { required: true, ..release(1) }))]);
    roll_back(runner.act("r1", PUBLISH).act_because("r1", Verb::Complete, "test"), "r1", None, false).unwrap();
    assert_eq!(next(runner.act("r2", PUBLISH), "r0", &[]), "OFFER_LATEST r2");
}

#[test]
fn it_halts_when_the_old_version_fails_and_continues_once_that_is_acknowledged() {
    let mut runner = completed();
    (0..100).for_each(|device| checks(&mut runner, device, "r2", None));
    runner.reported(0..100, "r2", Succeeded);
    roll_back(&mut runner, "r2", None, false).unwrap();
    runner.at(60).reported(200..220, "r1", Failed).reported(0..4, "r1", Failed);
    assert_eq!(next(&runner, "r2", &[]), "OFFER_REVERT r1", "devices that never had r2 say nothing about its rollback");
    runner.reported(4..5, "r1", Failed);
    assert_eq!(next(&runner, "r2", &[]), "WITHDRAWN -");
    assert!(Statuses::new(&runner.state, runner.now).of(runner.release("r2"), None).has(Cause::RollbackFailed));
    assert_eq!(roll_back(&mut runner, "r2", None, false), Err(Refusal::Halted(release_id("r1"))));
    roll_back(runner.at(120), "r2", None, true).unwrap();
    assert_eq!(next(&runner, "r2", &[]), "OFFER_REVERT r1");
}

#[test]
fn it_halts_when_the_old_version_silences_the_devices_that_go_back() {
    // The seconds that the bad release took to install, the devices that come back, and whether it has halted after an hour.
    for (took, come_back, is_halted) in [(0, 0, true), (0, 8, false), (HOUR / 2, 0, false)] {
        let mut runner = completed();
        (0..100).for_each(|device| checks(&mut runner, device, "r2", None));
        runner.reported(0..100, "r2", Installing).at(took).reported(0..100, "r2", Succeeded);
        roll_back(&mut runner, "r2", None, false).unwrap();
        runner.at(took + 60).reported(0..10, "r1", Installing).at(took + 120).reported(0..come_back, "r1", Succeeded);
        assert_eq!(next(runner.at(took + 600), "r2", &[]), "OFFER_REVERT r1");
        assert_eq!(next(runner.at(took + HOUR), "r2", &[]) == "WITHDRAWN -", is_halted, "{took} {come_back}");
        if is_halted {
            roll_back(&mut runner, "r2", None, true).unwrap();
            assert_eq!(next(runner.at(3 * HOUR), "r2", &[]), "OFFER_REVERT r1");
        }
    }
}

#[test]
fn a_halt_ends_by_itself_when_the_silent_devices_were_only_slow() {
    let mut runner = completed();
    roll_back(runner.reported(0..100, "r2", Succeeded), "r2", None, false).unwrap();
    runner.at(60).reported(0..10, "r1", Installing).at(HOUR).reported(0..3, "r1", Succeeded);
    assert_eq!(next(runner.at(2 * HOUR), "r2", &[]), "WITHDRAWN -");
    assert_eq!(next(runner.reported(3..10, "r1", Succeeded).at(3 * HOUR), "r2", &[]), "OFFER_REVERT r1");
    assert_eq!(runner.audited.last().unwrap(), "pass r2; continue the rollback of r2 to r1");
}

#[test]
fn a_halt_ends_when_a_fix_has_reached_the_devices_that_failed() {
    let mut runner = completed();
    roll_back(runner.reported(0..10, "r2", Succeeded), "r2", None, false).unwrap();
    runner.at(60).reported(0..10, "r1", Failed);
    runner.apply(vec![Spec::Bundle(bundle("b3")), Spec::Release(Box::new(release(3)))]).act("r3", PUBLISH);
    assert_eq!(roll_back(runner.at(HOUR), "r2", None, false), Err(Refusal::Halted(release_id("r1"))));
    runner.reported(0..10, "r3", Succeeded);
    assert_eq!(roll_back(runner.at(2 * HOUR), "r2", None, false).unwrap(), "r1");
    assert_eq!(progress(&runner, "r2"), "BACK 10");
}

#[test]
fn a_few_failures_among_many_that_went_back_do_not_halt_it() {
    let mut runner = completed();
    (0..100).for_each(|device| checks(&mut runner, device, "r2", None));
    runner.reported(0..100, "r2", Succeeded);
    roll_back(&mut runner, "r2", None, false).unwrap();
    (10..90).for_each(|device| checks(runner.at(60), device, "r1", None));
    runner.reported(0..10, "r1", Failed);
    assert_eq!(next(&runner, "r2", &[]), "OFFER_REVERT r1");
    assert!(runner.state.catalog().failures().is_empty(), "obeying a rollback is no failure");
}

#[test]
fn progress_tells_the_devices_that_are_on_their_way_from_those_that_cannot_go_back() {
    let mut runner = completed();
    (0..5).for_each(|device| checks(&mut runner, device, "r2", None));
    checks(&mut runner, 5, "r1", None);
    runner.apply(vec![Spec::Hold(hold("repair", HoldKind::Repair, HoldScope::Device(key("d4"))))]);
    roll_back(runner.at(60), "r2", None, false).unwrap();
    assert_eq!(progress(&runner, "r2"), "PENDING 4, BLOCKED 1");
    (0..3).for_each(|device| checks(runner.at(70), device, "r2", Some("r1")));
    checks(runner.at(80).reported(1..2, "r1", Failed), 0, "r1", None);
    assert_eq!(progress(&runner, "r2"), "BACK 1, PENDING 2, FAILED 1, BLOCKED 1");
    assert_eq!(progress(runner.at(HOUR), "r2"), "BACK 1, OFFLINE 1, FAILED 1, NOT_STARTED 1, BLOCKED 1");
    let retry_within = returns(&runner, &["r2"])[&Return::NotStarted].retry_within;
    assert!(retry_within > Span::ZERO, "its obstacle may have been removed since its last check");
}

#[test]
fn a_device_that_refused_the_old_version_is_back_once_it_runs_a_fix() {
    let mut runner = completed();
    checks(runner.reported(0..1, "r2", Succeeded), 0, "r2", None);
    roll_back(&mut runner, "r2", None, false).unwrap();
    assert_eq!(progress(runner.at(60).reported(0..1, "r1", Failed), "r2"), "FAILED 1");
    runner.apply(vec![Spec::Bundle(bundle("b3")), Spec::Release(Box::new(release(3)))]).act("r3", PUBLISH);
    assert_eq!(progress(runner.at(120).reported(0..1, "r3", Succeeded), "r2"), "BACK 1");
}

#[test]
fn devices_on_a_release_in_between_are_heard_from_as_often_as_those_on_the_bad_one() {
    let mut runner = Runner::new();
    let mut quick = Policy { release: release_id("r2"), ..built_in() };
    quick.stages.truncate(1);
    (quick.stages[0].exposure, quick.stages[0].gate.as_mut().unwrap().bake) = (Exposure::All, Span::from_secs(40));
    runner.apply(vec![Spec::Policy(quick)]).act("r1", PUBLISH).act_because("r1", Verb::Complete, "test").act("r2", PUBLISH);
    roll_back(&mut runner, "r2", Some("r0"), false).unwrap();
    let interval = |id| tidegate_model::withdrawal::contact_interval(runner.state.catalog(), runner.release(id));
    assert_eq!(["r0", "r1", "r2"].map(interval), [None, Some(Span::from_secs(10)), Some(Span::from_secs(10))]);
}

#[test]
fn progress_names_a_higher_security_epoch() {
    let mut runner = Runner::new();
    runner.apply(vec![Spec::Bundle(Bundle { security_epoch: 1, ..bundle("b3") }), Spec::Release(Box::new(release(3)))]);
    checks(runner.act("r3", PUBLISH), 0, "r3", None);
    roll_back(&mut runner, "r3", None, false).unwrap();
    assert_eq!(progress(&runner, "r3"), "EPOCH 1");
    assert_eq!(next(&runner, "r0", &[(UNHEALTHY_ATTRIBUTE, "r3")]), "WITHDRAWN -");
}

#[test]
fn a_failed_gate_rolls_back_only_if_that_is_asked_for_and_its_reports_are_trusted() {
    for flags in 0..16 {
        let [by_gate, by_product, is_authenticated, trusts] = [1, 2, 4, 8].map(|bit| flags & bit != 0);
        let mut policy: Policy = built_in();
        for gate in policy.stages.iter_mut().flat_map(|stage| &mut stage.gate) {
            (gate.auto_rollback, gate.trust_anonymous_reports) = (by_gate, trusts);
        }
        let mut runner = with_fleet(policy, 100);
        let stored = &runner.state.catalog().products()[&os()].body;
        // A private product authenticates its reports without a guard.
        let is_private = is_authenticated && by_gate;
        let access = Some(if is_private { tidegate_model::Access::Private } else { tidegate_model::Access::Public });
        let spec = tidegate_model::Spec::Product(tidegate_model::Product { access, ..stored.clone() });
        runner.propose("anonymous", Command::Apply(vec![tidegate_model::Document { spec, expected_version: None }])).unwrap();
        let settings = RollbackSettings { is_automatic: by_product, trusts_anonymous_reports: trusts, ..Default::default() };
        runner.propose("anonymous", Command::RollbackSettings(RollbackSettingsChange { product: os(), settings })).unwrap();
        let change =
            ProductChange::Identity(if is_authenticated && !is_private { IdentityMode::Reports } else { IdentityMode::Observe });
        runner.propose("anonymous", TrustChange::Product { product: os(), change }.into()).unwrap();
        play(&mut runner, 0..100, 1, |_| &[Succeeded, RolledBackLocally]);
        let is_automatic = (by_gate || by_product) && (is_authenticated || trusts);
        let rollout = &runner.release("r1").rollout;
        assert_eq!((rollout.state == RolloutState::RolledBack, rollout.gate_failed), (is_automatic, true), "{flags:04b}");
        assert_eq!(next(&runner, "r1", &[]) == "OFFER_REVERT r0", is_automatic, "{flags:04b}");
        let is_audited = runner.audited.iter().any(|action| action == "fail r1; roll back r1 to r0");
        assert_eq!(is_audited, is_automatic, "{flags:04b}");
    }
}

#[test]
fn a_device_that_an_installation_has_broken_is_held_so_that_clearing_it_reaches_it() {
    for is_sighting_first in [false, true] {
        let mut runner = completed();
        let names_it = |runner: &mut Runner| {
            let attributes = [(UNHEALTHY_ATTRIBUTE.to_owned(), "r2".to_owned())].into();
            let (runs, offered) = (Some(release_id("r1")), Some(release_id("r2")));
            let sighting = Sighting {
                report: None,
                product: os(),
                device: key("d1"),
                attributes,
                tags: [].into(),
                runs,
                offered,
                timing: None,
            };
            runner.record(&sighting);
            runner.settle();
        };
        if is_sighting_first {
            names_it(&mut runner);
        }
        runner.reported(1..2, "r2", Failed);
        if !is_sighting_first {
            assert_eq!(next(&runner, "r1", &[]), "OFFER_LATEST r2", "other devices retry by themselves");
            names_it(&mut runner);
        }
        assert_eq!(next(&runner, "r1", &[]), "HOLD_BACKOFF -");
        roll_back(&mut runner, "r2", None, false).unwrap();
        assert_eq!(next(&runner, "r1", &[(UNHEALTHY_ATTRIBUTE, "r2")]), "OFFER_REVERT r1");
    }
}

#[test]
fn a_device_is_not_back_while_an_installation_has_no_outcome() {
    let mut runner = completed();
    (0..3).for_each(|device| checks(&mut runner, device, "r1", Some("r2")));
    checks(&mut runner, 3, "r2", None);
    roll_back(runner.reported(0..3, "r2", Installing).at(10), "r2", None, false).unwrap();
    (0..3).for_each(|device| checks(runner.at(20), device, "r1", None));
    runner.reported(3..4, "r1", Installing);
    assert_eq!(progress(&runner, "r2"), "PENDING 4");
    runner.at(30).reported(0..1, "r2", Failed);
    assert_eq!(progress(runner.at(HOUR), "r2"), "BACK 1, SILENT 3");
    checks(runner.at(2 * HOUR), 1, "r1", None);
    assert_eq!(progress(&runner, "r2"), "BACK 2, SILENT 2", "one has given the installation up");
}

#[test]
fn a_device_that_checks_while_its_installation_hangs_is_not_silent() {
    let mut runner = completed();
    (0..2).for_each(|device| checks(&mut runner, device, "r1", Some("r2")));
    checks(runner.reported(0..2, "r2", Installing).at(120), 1, "r1", Some("r2"));
    checks(runner.at(1_700), 0, "r1", Some("r2"));
    roll_back(runner.at(1_800), "r2", None, false).unwrap();
    let is_awaited = |runner: &Runner| {
        tidegate_controller::awaits_check(&runner.fleet_state, runner.state.catalog(), &os(), &key("d0")).is_some()
    };
    assert_eq!((progress(&runner, "r2").as_str(), is_awaited(&runner)), ("PENDING 1, UNFINISHED 1", true));
    assert_eq!(progress(runner.at(HOUR), "r2"), "UNFINISHED 1, SILENT 1");
    assert_eq!(progress(runner.at(3 * HOUR), "r2"), "SILENT 2");
    checks(&mut runner, 0, "r1", None);
    assert_eq!((progress(&runner, "r2").as_str(), is_awaited(&runner)), ("BACK 1, SILENT 1", false));
}

#[test]
fn a_repeated_plan_has_the_releases_of_the_first() {
    let plan = |runner: &Runner| {
        let plan = rollback::plan(runner.state.catalog(), runner.release("r2"), Target::Default, false).unwrap();
        format!("{} {:?} {:?}", plan.target, plan.releases.len(), plan.passed_over.len())
    };
    let mut runner = completed();
    roll_back(&mut runner, "r2", Some("r0"), false).unwrap();
    assert_eq!(plan(&runner), "r0 2 0", "the devices on r1 are still awaited");

    let mut runner = completed();
    roll_back(runner.act("r1", Verb::Pause), "r2", None, false).unwrap();
    assert_eq!(plan(&runner), "r0 1 1");
    assert_eq!(plan(runner.act("r1", Verb::Resume { acknowledge: false })), "r0 1 0", "r1 stays on offer");
}

#[test]
fn a_pause_in_between_neither_shrinks_a_chosen_rollback_nor_makes_it_the_default() {
    let (mut runner, r0) = (completed(), release_id("r0"));
    runner.act("r1", Verb::Pause);
    let plan = |to| rollback::plan(runner.state.catalog(), runner.release("r2"), to, false).unwrap();
    assert_eq!(plan(Target::Chosen(&r0)).releases, ["r2", "r1"].map(release_id));
    assert_eq!((plan(Target::Default).target, plan(Target::Default).is_default), (r0.clone(), false), "so it needs its review");
}

#[test]
fn devices_that_were_sent_to_a_release_which_is_rolled_back_in_turn_stay_awaited() {
    let mut runner = completed();
    roll_back(&mut runner, "r2", None, false).unwrap();
    roll_back(runner.at(60), "r1", None, false).unwrap();
    let plan = rollback::plan(runner.state.catalog(), runner.release("r1"), Target::Default, false).unwrap();
    assert_eq!(plan.releases, ["r1", "r2"].map(release_id));
}

#[test]
fn a_device_is_not_back_while_its_repair_is_due_or_has_failed() {
    let mut runner = completed();
    checks(&mut runner, 0, "r1", Some("r2"));
    roll_back(&mut runner, "r2", None, false).unwrap();
    assert_eq!(progress(runner.at(5).reported(0..1, "r2", Failed), "r2"), "PENDING 1");
    assert_eq!(progress(runner.at(30), "r2"), "BACK 1", "it has not named the release as unhealthy");
    assert_eq!(progress(runner.reported(0..1, "r1", Installing), "r2"), "PENDING 1");
    assert_eq!(progress(runner.at(40).reported(0..1, "r1", Failed), "r2"), "FAILED 1");
    assert_eq!(progress(runner.at(50).reported(0..1, "r1", Succeeded), "r2"), "BACK 1");
}

#[test]
fn a_device_that_the_first_target_has_silenced_stays_silent_for_the_second() {
    let mut runner = completed();
    checks(&mut runner, 0, "r2", None);
    roll_back(&mut runner, "r2", None, false).unwrap();
    roll_back(runner.at(5).reported(0..1, "r1", Installing).at(HOUR), "r2", Some("r0"), false).unwrap();
    assert_eq!(progress_of(&runner, &["r2", "r1"]), "SILENT 1");
}

#[test]
fn a_failed_repair_is_held_until_it_is_cleared() {
    let (mut runner, broken) = (completed(), [(UNHEALTHY_ATTRIBUTE, "r2")]);
    let (attributes, runs) = ([(UNHEALTHY_ATTRIBUTE.to_owned(), "r2".to_owned())].into(), Some(release_id("r1")));
    let sighting = Sighting {
        report: None,
        product: os(),
        device: key("d1"),
        attributes,
        tags: [].into(),
        runs,
        offered: None,
        timing: None,
    };
    runner.record(&sighting);
    roll_back(&mut runner, "r2", None, false).unwrap();
    assert_eq!(next(&runner, "r1", &broken), "OFFER_REVERT r1");
    assert_eq!(next(runner.at(5).reported(1..2, "r1", Failed), "r1", &broken), "WITHDRAWN -");
    assert_eq!(runner.state.catalog().failures().len(), 1);
}

#[test]
fn a_failed_device_gets_time_to_retry_unless_it_is_held() {
    let mut runner = completed();
    checks(runner.reported(0..1, "r2", Succeeded), 0, "r2", None);
    roll_back(&mut runner, "r2", None, false).unwrap();
    let retry_within = |runner: &Runner| returns(runner, &["r2"])[&Return::Failed].retry_within;
    assert_eq!(retry_within(runner.at(60).reported(0..1, "r1", Failed)), Span::from_secs(600), "two default poll intervals");
    assert_eq!(progress(runner.at(120).reported(0..1, "r1", Installing), "r2"), "PENDING 1");
    assert_eq!(retry_within(runner.at(180).reported(0..1, "r1", RolledBackLocally)), Span::ZERO);
}

#[test]
fn a_failed_hawkbit_device_is_not_expected_to_retry() {
    let mut runner = completed();
    checks(runner.reported(0..1, "r2", Succeeded), 0, "r2", None);
    let action = tidegate_fleet::Register { revision: 1, value: b"action"[..].into() };
    runner.fleet_state.write_register("ddi/os/d0".to_owned(), 0, action);
    roll_back(&mut runner, "r2", None, false).unwrap();
    assert_eq!(returns(runner.at(60).reported(0..1, "r1", Failed), &["r2"])[&Return::Failed].retry_within, Span::ZERO);
}

#[test]
fn it_stays_in_progress_while_any_active_device_is_not_back() {
    let is_incomplete = |runner: &Runner| {
        let statuses = Statuses::new(&runner.state, runner.now).with_fleet_state(&runner.fleet_state);
        statuses.of(runner.release("r2"), None).has(Cause::RollbackIncomplete)
    };
    let mut runner = completed();
    roll_back(runner.reported(0..2, "r2", Succeeded), "r2", None, false).unwrap();
    assert!(is_incomplete(runner.at(60).reported(0..1, "r1", Succeeded)));
    runner.apply(vec![Spec::Bundle(bundle("b3")), Spec::Release(Box::new(release(3)))]).act("r3", PUBLISH);
    assert!(is_incomplete(&runner), "the fix has not reached it");
    assert!(!is_incomplete(runner.at(70).reported(1..2, "r1", Succeeded)));
    assert!(is_incomplete(runner.at(80).reported(1..2, "r1", Failed)), "a repair has failed");
    assert!(!is_incomplete(runner.at(365 * 24 * HOUR)));
}

#[test]
fn a_fix_does_not_end_it_while_devices_that_the_release_has_bricked_are_missing() {
    let is_incomplete = |runner: &Runner| {
        Statuses::new(&runner.state, runner.now).with_fleet_state(&runner.fleet_state).is_rolling_back(runner.release("r1"))
    };
    let mut runner = Runner::new();
    runner.act("r1", PUBLISH);
    (0..2).for_each(|device| checks(&mut runner, device, "r0", Some("r1")));
    roll_back(runner.reported(0..2, "r1", Installing), "r1", None, false).unwrap();
    runner.at(60).act("r2", PUBLISH).reported(0..1, "r2", Succeeded);
    assert!(is_incomplete(runner.at(2 * HOUR)), "d1 is still silent");
    assert!(!is_incomplete(runner.reported(1..2, "r2", Succeeded)));
}

#[test]
fn status_and_progress_agree_on_devices_that_have_not_finished_the_bad_release() {
    use tidegate_fleet::EventKind::{Deferred, Downloading};
    for (reports, expected) in [(&[Downloading][..], "BACK 1"), (&[Installing, Deferred], "BACK 1"), (&[Installing], "PENDING 1")]
    {
        let mut runner = Runner::new();
        checks(runner.act("r1", PUBLISH), 0, "r0", Some("r1"));
        reports.iter().for_each(|kind| _ = runner.reported(0..1, "r1", *kind));
        roll_back(&mut runner, "r1", None, false).unwrap();
        assert_eq!(progress(&runner, "r1"), expected);
        let statuses = Statuses::new(&runner.state, runner.now).with_fleet_state(&runner.fleet_state);
        assert_eq!(statuses.is_rolling_back(runner.release("r1")), expected != "BACK 1", "{reports:?}");
    }
}

#[test]
fn a_proposed_rollback_whose_target_was_withdrawn_is_not_suggested_for_approval() {
    use tidegate_model::{ObjectRef, Principal, Proposal, ProposalState, Role};
    let rollback = Rollback { release: release_id("r2"), to: release_id("r1"), others: vec![], acknowledge: false, reason: None };
    let mut runner = completed();
    let proposal = Proposal {
        id: 7,
        command: Some(Command::Rollback(rollback)),
        action: String::new(),
        proposer: Principal::new("alice").unwrap(),
        owner: "alice".to_owned(),
        role: Role::Operate,
        products: [os()].into(),
        objects: [ObjectRef::Release(release_id("r2"))].into(),
        approvals: [].into(),
        expires_at: runner.now.plus(Span::from_days(1)),
        state: ProposalState::Open,
        note: String::new(),
    };
    let mut trust = runner.state.trust().clone();
    trust.proposals.insert(7, proposal.into());
    let suggested = |runner: &Runner| {
        let statuses = Statuses::of_catalog(runner.state.catalog().clone(), trust.clone(), runner.now);
        statuses.of(runner.release("r2"), None).command().unwrap()
    };
    let withdraw = || Verb::Withdraw { revert_to: None, revert_share: tidegate_model::Ppm::EVERYBODY, open_barrier: true };
    assert_eq!(suggested(runner.act("r2", withdraw())), "tidegate change approve 7");
    assert_eq!(suggested(runner.act("r1", withdraw())), "tidegate rollback os --version r2");
}

#[test]
fn refusals_for_lack_of_a_signature_do_not_halt_it_and_outlast_a_restart_of_it() {
    let mut runner = completed();
    roll_back(runner.reported(0..10, "r2", Succeeded), "r2", None, false).unwrap();
    (0..10).for_each(|device| _ = runner.at(60).reports(device, "r1", Failed, "DOWNGRADE_REFUSED"));
    assert_eq!((next(&runner, "r2", &[]), progress(&runner, "r2")), ("OFFER_REVERT r1".into(), "FAILED 10".into()));
    let mut signed = runner.clone();
    signed.at(90).reported(0..8, "r1", Installing);
    assert_eq!((next(&signed, "r2", &[]), progress(&signed, "r2")), ("OFFER_REVERT r1".into(), "PENDING 8, FAILED 2".into()));
    roll_back(runner.at(120), "r2", Some("r0"), false).unwrap();
    assert_eq!(progress(runner.at(HOUR), "r2"), "FAILED 10");
    assert_eq!(progress(runner.reported(0..10, "r0", Succeeded), "r2"), "BACK 10");
}

#[test]
fn a_device_that_has_refused_and_then_falls_back_by_itself_is_back() {
    let mut runner = completed();
    roll_back(runner.reported(0..1, "r2", Succeeded), "r2", None, false).unwrap();
    runner.at(60).reports(0, "r1", Failed, "DOWNGRADE_REFUSED");
    runner.at(120).reported(0..1, "r2", RolledBackLocally);
    checks(runner.at(130), 0, "r1", None);
    assert_eq!(progress(&runner, "r2"), "BACK 1");
}

#[test]
fn a_device_that_has_refused_is_awaited_while_it_queues_for_a_slot() {
    let mut runner = completed();
    roll_back(runner.reported(0..1, "r2", Succeeded), "r2", None, false).unwrap();
    runner.at(60).reports(0, "r1", Failed, "DOWNGRADE_REFUSED");
    let attributes = [(tidegate_model::update_slots::QUEUED_ATTRIBUTE.to_owned(), "stable".to_owned())].into();
    let (runs, tags) = (Some(release_id("r2")), Default::default());
    let sighting =
        Sighting { report: None, product: os(), device: key("d0"), attributes, tags, runs, offered: None, timing: None };
    runner.record(&sighting);
    assert_eq!(progress(&runner, "r2"), "QUEUED 1");
}

#[test]
fn a_device_that_only_updates_to_the_target_is_no_part_of_the_rollback() {
    let mut runner = completed();
    roll_back(&mut runner, "r2", None, false).unwrap();
    checks(runner.at(60), 0, "r0", Some("r1"));
    assert_eq!(progress(runner.reported(0..1, "r1", Succeeded), "r2"), "");
}

#[test]
fn a_device_that_has_only_downloaded_the_bad_release_and_runs_a_third_is_not_counted() {
    let mut runner = completed();
    checks(&mut runner, 0, "r0", Some("r2"));
    runner.reported(0..1, "r2", tidegate_fleet::EventKind::Downloading);
    roll_back(&mut runner, "r2", None, false).unwrap();
    checks(runner.at(60), 0, "r0", None);
    assert_eq!(progress(&runner, "r2"), "");
}

#[test]
fn a_device_that_had_updated_past_the_bad_release_is_not_counted() {
    let mut runner = completed();
    checks(runner.reported(0..1, "r1", Succeeded), 0, "r1", Some("r2"));
    checks(runner.at(10).reported(0..1, "r2", Succeeded), 0, "r2", None);
    roll_back(runner.at(60), "r1", None, false).unwrap();
    assert_eq!(progress(&runner, "r1"), "");
}

#[test]
fn a_device_that_went_back_in_an_earlier_rollback_is_not_counted_again() {
    let mut runner = Runner::new();
    runner.act("r1", PUBLISH).act_because("r1", Verb::Complete, "test").reported(0..2, "r1", Succeeded);
    (0..2).for_each(|device| checks(&mut runner, device, "r1", None));
    roll_back(runner.at(60), "r1", None, false).unwrap();
    checks(runner.at(70), 0, "r1", Some("r0"));
    checks(runner.at(80).reported(0..1, "r0", Succeeded), 0, "r0", None);
    assert_eq!(progress(&runner, "r1"), "BACK 1, PENDING 1");

    checks(runner.at(90).act("r2", PUBLISH).reported(2..3, "r2", Succeeded), 2, "r2", None);
    roll_back(runner.at(100), "r2", None, false).unwrap();
    assert_eq!(progress_of(&runner, &["r2", "r1"]), "PENDING 2");
    for (device, runs) in [(1, "r1"), (2, "r2")] {
        checks(runner.at(110), device, runs, Some("r0"));
        checks(&mut runner, device, "r0", None);
    }
    assert_eq!([progress_of(&runner, &["r2", "r1"]), progress(&runner, "r2")], ["BACK 2", "BACK 1"]);
}

#[test]
fn a_device_that_has_refused_is_awaited_while_its_window_is_closed() {
    let mut runner = completed();
    roll_back(runner.reported(0..1, "r2", Succeeded), "r2", None, false).unwrap();
    runner.at(60).reports(0, "r1", Failed, "DOWNGRADE_REFUSED");
    let window = Some(tidegate_model::Window { cron: "0 0 1 7 *".to_owned(), duration: Span::from_secs(HOUR), timezone: None });
    runner.apply(vec![Spec::Hold(HoldSpec { window, ..hold("july", HoldKind::Window, HoldScope::Product) })]);
    assert_eq!(progress(&runner, "r2"), "WINDOW 1");
}

#[test]
fn a_short_bake_does_not_make_a_device_offline_before_its_next_checks() {
    let gate = tidegate_model::Gate { bake: Span::from_secs(3), ..Default::default() };
    let mut runner = Runner::with(crate::support::canary("r1", gate));
    checks(&mut runner, 0, "r1", None);
    roll_back(runner.at(60), "r1", None, false).unwrap();
    assert_eq!([959, 961].map(|secs| progress(runner.at(secs), "r1")), ["PENDING 1", "OFFLINE 1"]);
}

#[test]
fn a_device_whose_failure_was_cleared_is_awaited_again() {
    let mut runner = completed();
    roll_back(runner.reported(0..1, "r2", Succeeded), "r2", None, false).unwrap();
    checks(runner.at(60), 0, "r2", Some("r1"));
    runner.reported(0..1, "r1", Failed).at(HOUR).fleet_state.clear(&os(), &key("d0"), &bundle("b1").id);
    checks(&mut runner, 0, "r2", Some("r1"));
    assert_eq!(progress(&runner, "r2"), "PENDING 1");
}

#[test]
fn a_device_that_fell_back_by_itself_and_is_unhealthy_keeps_the_rollback_in_progress() {
    let mut runner = completed();
    checks(runner.reported(0..1, "r2", RolledBackLocally), 0, "r1", None);
    roll_back(&mut runner, "r2", None, false).unwrap();
    let is_incomplete = |runner: &Runner| {
        let statuses = Statuses::new(&runner.state, runner.now).with_fleet_state(&runner.fleet_state);
        statuses.of(runner.release("r2"), None).has(Cause::RollbackIncomplete)
    };
    assert!(!is_incomplete(&runner));
    runner.sees(0..1, &[("tidegate.unhealthy", "r1")]);
    assert_eq!((progress(&runner, "r2").as_str(), is_incomplete(&runner)), ("FAILED 1", true));
}

#[test]
fn a_device_that_is_held_from_the_target_has_failed_even_if_that_was_earlier() {
    let mut runner = completed();
    checks(runner.reported(0..1, "r1", RolledBackLocally).reported(0..1, "r2", Succeeded), 0, "r2", None);
    roll_back(runner.at(60), "r2", None, false).unwrap();
    assert_eq!(progress(&runner, "r2"), "FAILED 1");
}
