//! A known failure stops a version, and a command stays in its scope.

use tidegate_machine::known_failure::acknowledged;
use tidegate_model::{BundleId, ControllerStep, DeviceKey, Evidence, Held, HeldCause, RolloutState, StepAction};

use super::*;
use crate::rollback::Selection;

const REFUSED: &str = "GATE_NOT_ACKNOWLEDGED";

fn selection(env: Option<&str>, cohort: Option<&str>) -> Selection {
    let (product, cohort) = (ProductId::new("web").unwrap(), cohort.map(|id| CohortId::new(id).unwrap()));
    Selection { product, environment: env.map(str::to_owned), cohort, version: None }
}

fn transition(release: &str, verb: Verb) -> Command {
    Command::Transition(Transition { reason: Some("test".to_owned()), ..Transition::new(ReleaseId::new(release).unwrap(), verb) })
}

fn ids<'r>(releases: &[&'r Release]) -> Vec<&'r str> {
    releases.iter().map(|it| it.id.as_str()).collect()
}

fn failure() -> StepAction {
    StepAction::Fail { domain: None, reason: "GATE_FAILED".to_owned(), evidence: Evidence::default() }
}

fn hold(cause: HeldCause, message: &str) -> StepAction {
    StepAction::SetHeld(Some(Held::new(cause, message)))
}

impl Cluster {
    fn steer(&mut self, release: &str, step: StepAction) {
        let (release, expected_version) = (ReleaseId::new(release).unwrap(), self.catalog().releases()[release].version);
        self.run(Command::ControllerStep(ControllerStep { release, expected_version, step })).unwrap();
    }

    fn body(&self, release: &str) -> &Release {
        &self.catalog().releases()[release].body
    }

    fn command(&self, intent: impl Into<Intent>) -> Command {
        self.plan(intent).unwrap().command.unwrap()
    }

    #[track_caller]
    fn assert_refuses(&mut self, command: Command, text: &str) {
        let before = self.catalog().clone();
        let refusal = self.run(command).unwrap_err();
        assert!(refusal.contains(text), "{refusal}");
        assert!(*self.catalog() == before);
    }

    #[track_caller]
    fn assert_needs_acknowledgement(&mut self, command: Command) {
        self.assert_refuses(command.clone(), REFUSED);
        self.run(acknowledged(command)).unwrap();
    }
}

#[test]
fn a_version_that_has_failed_in_one_environment_is_refused_in_another() {
    for (step, is_refused) in [
        (failure(), true),
        (hold(HeldCause::NoReports, "silent"), true),
        (
            StepAction::SetHeld(Some(Held {
                signal: tidegate_model::Signal::Query,
                ..Held::new(HeldCause::NoReports, "no data")
            })),
            false,
        ),
        (hold(HeldCause::NoDevices, "empty"), false),
    ] {
        let mut cluster = Cluster::with_split();
        cluster.steer("web-prod-3.0.0", step);
        let command = cluster.command(to("3.0.0", "test"));
        if is_refused {
            cluster.assert_needs_acknowledgement(command)
        } else {
            cluster.run(command).unwrap()
        }
        assert_eq!(cluster.offers()[0], "3.0.0");
        cluster.deploy(to("4.0.0", "test"));
    }
}

#[test]
fn an_acknowledged_deployment_reaches_its_environment_and_not_the_one_in_which_the_version_has_failed() {
    for (step, is_rolled_back) in [(failure(), false), (failure(), true), (hold(HeldCause::NoReports, "silent"), true)] {
        let mut cluster = Cluster::with_versions(&["1.0.0"]);
        cluster.deploy(to("2.0.0", "test"));
        cluster.steer("web-2.0.0", step);
        if is_rolled_back {
            let rollback = crate::rollback::plan(cluster.catalog(), cluster.body("web-2.0.0"), &Default::default());
            cluster.run(rollback.command.unwrap()).unwrap();
        }
        cluster.assert_needs_acknowledgement(cluster.command(to("2.0.0", "prod")));
        assert_eq!(cluster.offers(), ["1.0.0", "2.0.0", "1.0.0"]);
        assert_eq!(cluster.plan(to("2.0.0", "prod")).unwrap().command, None);
    }
}

#[test]
fn a_rollback_keeps_a_version_refused_although_it_ends_the_hold() {
    let mut cluster = Cluster::with_split();
    cluster.steer("web-prod-3.0.0", hold(HeldCause::NoReports, "silent"));
    let rollback = crate::rollback::plan(cluster.catalog(), cluster.body("web-prod-3.0.0"), &Default::default());
    cluster.run(rollback.command.unwrap()).unwrap();
    cluster.assert_needs_acknowledgement(cluster.command(to("3.0.0", "test")));
}

#[test]
fn a_failure_that_a_resume_has_acknowledged_refuses_nothing() {
    let mut cluster = Cluster::with_split();
    cluster.steer("web-prod-3.0.0", failure());
    cluster.transition("web-prod-3.0.0", Verb::Resume { acknowledge: true });
    cluster.deploy(to("3.0.0", "test"));
}

#[test]
fn every_way_of_offering_a_failed_version_needs_an_acknowledgement() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    cluster.apply(BETA);
    cluster.apply("[{kind: cohort, id: lab, product: web}, {kind: cohort, id: old, product: web}]");
    cluster.deploy(to("2.0.0", "beta"));
    cluster.deploy(NewRelease { draft: true, ..to("2.0.0", "test") });
    cluster.steer("web-beta-2.0.0", failure());

    cluster.assert_needs_acknowledgement(transition("web-2.0.0", PUBLISH));
    cluster.assert_needs_acknowledgement(cluster.command(to("2.0.0", "prod")));
    cluster.assert_needs_acknowledgement(transition("web-2.0.0", ADVANCE));
    cluster.transition("web-2.0.0", Verb::Pause);
    cluster.assert_needs_acknowledgement(transition("web-2.0.0", Verb::Resume { acknowledge: false }));
    cluster.transition("web-2.0.0", Verb::Disable);
    cluster.assert_needs_acknowledgement(transition("web-2.0.0", Verb::Enable));
    let spec = ReleaseSpec::of(cluster.body("web-2.0.0"));
    let apply = |spec| Command::Apply(vec![Document { spec: Spec::Release(Box::new(spec)), expected_version: None }]);
    cluster.assert_needs_acknowledgement(apply(ReleaseSpec { urgency: Urgency::Critical, ..spec.clone() }));
    cluster.assert_needs_acknowledgement(transition("web-2.0.0", Verb::Complete));
    let promote = Verb::Promote { to: CohortId::new("lab").unwrap(), new_id: None, keep_version: true };
    cluster.assert_needs_acknowledgement(transition("web-2.0.0", promote));
    let (id, cohort) = (ReleaseId::new("adopted").unwrap(), CohortId::new("old").unwrap());
    cluster.assert_needs_acknowledgement(apply(ReleaseSpec { id, cohort, adopt: true, previous: [].into(), ..spec }));
}

#[test]
fn a_failed_version_is_refused_in_another_bundle_too() {
    let mut cluster = Cluster::with_split();
    cluster.steer("web-prod-3.0.0", failure());
    cluster.apply("[{kind: bundle, id: again, product: web, version: 3.0.0}, {kind: bundle, id: plain, product: web}]");
    for (cohort, bundle, version) in [("lab", "again", None), ("old", "plain", Some("3.0.0"))] {
        cluster.apply(&format!("{{kind: cohort, id: {cohort}, product: web}}"));
        let (id, product) = (ReleaseId::new(bundle).unwrap(), ProductId::new("web").unwrap());
        let spec = ReleaseSpec::new(id, product, CohortId::new(cohort).unwrap(), BundleId::new(bundle).unwrap());
        let spec =
            ReleaseSpec { adopt: true, version: version.map(|text| tidegate_model::VersionText::new(text).unwrap()), ..spec };
        cluster.assert_needs_acknowledgement(Command::Apply(vec![Document {
            spec: Spec::Release(Box::new(spec)),
            expected_version: None,
        }]));
    }
}

#[test]
fn a_trigger_does_not_publish_a_failed_version() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    cluster.apply(BETA);
    cluster.deploy(to("2.0.0", "beta"));
    cluster.steer("web-beta-2.0.0", failure());
    cluster.apply(
        "[{kind: release, id: later, product: web, cohort: stable, bundle: web-2.0.0, version: 2.0.0},
          {kind: policy, release: later, trigger: {after: web-1.0.0}, stages: [{name: all}]}]",
    );
    cluster.steer("web-1.0.0", StepAction::Fire);
    let rollout = &cluster.body("later").rollout;
    assert_eq!((rollout.state, rollout.flag.as_deref()), (RolloutState::Draft, Some(REFUSED)));
}

#[test]
fn a_rollout_whose_devices_are_silent_gains_no_targets_but_can_be_advanced() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    cluster.deploy(to("2.0.0", "test"));
    cluster.steer("web-2.0.0", hold(HeldCause::NoReports, "silent"));
    cluster.assert_refuses(cluster.command(to("2.0.0", "prod")), REFUSED);
    cluster.transition("web-2.0.0", ADVANCE);
}

#[test]
fn a_board_joins_a_failed_version_only_with_an_acknowledgement() {
    use super::boards_and_promotion::{image, with_boards};
    let mut cluster = with_boards(&[("1.1.0", "pi")]);
    cluster.steer("web-1.1.0:pi", failure());
    cluster.assert_needs_acknowledgement(cluster.command(image("1.1.0", "gw", 1)));
    cluster.deploy(image("1.2.0", "gw", 1));
}

#[test]
fn only_a_release_that_has_passed_or_completed_is_promoted() {
    for finish in [ADVANCE, Verb::Complete] {
        let mut cluster = Cluster::with_versions(&["1.0.0"]);
        cluster.apply(BETA);
        cluster.deploy(to("2.0.0", "beta"));
        cluster.assert_refuses(acknowledged(transition("web-beta-2.0.0", promote())), "has not passed its last stage");
        assert!(crate::promotion::require_finished(&[cluster.body("web-beta-2.0.0")]).is_err());
        cluster.transition("web-beta-2.0.0", finish);
        assert_eq!(crate::promotion::require_finished(&[cluster.body("web-beta-2.0.0")]), Ok(()));
        cluster.transition("web-beta-2.0.0", promote());
    }
}

#[test]
fn a_pause_stops_every_unfinished_version_and_a_resume_continues_them() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    cluster.apply(BETA);
    cluster.deploy(to("1.5.0", "beta"));
    cluster.transition("web-beta-1.5.0", Verb::Complete);
    for version in ["2.0.0", "3.0.0"] {
        cluster.deploy(NewRelease { cohort: CohortId::new("stable").ok(), ..new(version) });
    }
    let all = ["web-2.0.0", "web-3.0.0", "web-beta-1.5.0"];
    let paused = |selection: Selection| ids(&selection.to_pause(cluster.catalog(), None).unwrap().releases).join(" ");
    assert_eq!(paused(selection(None, None)), all.join(" "));
    assert_eq!(paused(selection(None, Some("stable"))), "web-2.0.0 web-3.0.0");
    assert_eq!(paused(selection(Some("beta"), None)), "web-beta-1.5.0");
    assert_eq!(paused(Selection { version: Some("2.0.0".to_owned()), ..selection(None, None) }), "web-2.0.0");

    cluster.run(Command::Batch(all.map(|id| transition(id, Verb::Pause)).into())).unwrap();
    let resumed = |selection: Selection| ids(&selection.to_resume(cluster.catalog(), None).unwrap()).join(" ");
    assert_eq!(resumed(selection(None, None)), "web-3.0.0 web-beta-1.5.0 web-2.0.0");
    assert_eq!(resumed(selection(None, Some("stable"))), "web-3.0.0 web-2.0.0");
}

#[test]
fn a_pause_stops_the_latest_release_of_each_environment_of_a_board() {
    use super::boards_and_promotion::{image, with_boards};
    let mut cluster = with_boards(&[("2.0.0", "pi")]);
    cluster.transition("web-2.0.0:pi", Verb::Complete);
    for (version, env) in [("3.0.0", "test"), ("4.0.0", "prod")] {
        cluster.deploy(NewRelease { artifacts: image(version, "pi", 1).artifacts, ..to(version, env) });
        cluster.transition(&format!("web-{version}:pi"), ADVANCE);
    }
    assert_eq!(cluster.body("web-3.0.0:pi").rollout.stage_state, tidegate_model::StageState::Passed);
    assert_eq!(ids(&selection(None, None).to_pause(cluster.catalog(), None).unwrap().releases), ["web-3.0.0:pi", "web-4.0.0:pi"]);
}

#[test]
fn an_environment_names_its_own_newest_release_while_another_is_ahead() {
    use super::boards_and_promotion::{image, with_boards};
    let mut cluster = with_boards(&[("2.0.0", "pi"), ("2.0.0", "gw")]);
    ["web-2.0.0:pi", "web-2.0.0:gw"].into_iter().for_each(|id| cluster.transition(id, Verb::Complete));
    let prod = selection(Some("prod"), None);
    for (version, env) in [("3.0.0", "prod"), ("4.0.0", "test")] {
        for board in ["pi", "gw"] {
            cluster.deploy(NewRelease { artifacts: image(version, board, 1).artifacts, ..to(version, env) });
        }
    }
    let own = ["web-3.0.0:gw", "web-3.0.0:pi"];
    assert_eq!(ids(&prod.to_roll_back(cluster.catalog(), None, None).unwrap()), own);
    assert_eq!(crate::rollback::plan(cluster.catalog(), cluster.body(own[0]), &Default::default()).notices, [""; 0]);
    assert_eq!(ids(&prod.to_pause(cluster.catalog(), None).unwrap().releases), own);
    own.into_iter().for_each(|id| cluster.transition(id, Verb::Pause));
    assert_eq!(ids(&prod.to_resume(cluster.catalog(), None).unwrap()), own);
}

#[test]
fn a_pause_of_an_environment_stops_its_newest_release_although_others_have_moved_past_that() {
    use super::boards_and_promotion::{image, with_boards};
    let mut cluster = with_boards(&[]);
    for (version, env) in [("2.0.0", "test"), ("2.0.0", "staging"), ("3.0.0", "test")] {
        cluster.deploy(NewRelease { artifacts: image(version, "pi", 1).artifacts, ..to(version, env) });
        let id = format!("web-{version}:pi");
        while cluster.body(&id).rollout.stage_state != tidegate_model::StageState::Passed {
            cluster.transition(&id, ADVANCE);
        }
    }
    assert_eq!(ids(&selection(Some("staging"), None).to_pause(cluster.catalog(), None).unwrap().releases), ["web-2.0.0:pi"]);
    let of_all = selection(None, None).to_pause(cluster.catalog(), None).unwrap();
    assert_eq!((ids(&of_all.releases), ids(&of_all.ways_back)), (vec!["web-3.0.0:pi"], vec!["web-2.0.0:pi"]));
}

#[test]
fn the_refusal_of_a_shared_rollback_names_the_command_for_all_boards() {
    use super::boards_and_promotion::{image, with_boards};
    let mut cluster = with_boards(&[]);
    for board in ["pi", "gw"] {
        for env in ["test", "prod"] {
            cluster.deploy(NewRelease { artifacts: image("2.0.0", board, 1).artifacts, ..to("2.0.0", env) });
        }
    }
    let refusal = selection(Some("prod"), None).to_roll_back(cluster.catalog(), None, None).unwrap_err().rule;
    assert!(refusal.ends_with("tidegate rollback web --version 2.0.0"), "{refusal}");
}

#[test]
fn a_resume_leaves_what_an_earlier_pause_has_stopped() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    ["2.0.0", "3.0.0"].into_iter().for_each(|version| _ = cluster.deploy(new(version)));
    cluster.transition("web-2.0.0", Verb::Pause);
    cluster.run_at(transition("web-3.0.0", Verb::Pause), NOW.plus(Span::from_secs(1))).unwrap();
    assert_eq!(ids(&selection(None, None).to_resume(cluster.catalog(), None).unwrap()), ["web-3.0.0"]);
}

#[test]
fn a_resume_continues_what_was_paused_after_a_newer_version_had_failed() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    ["2.0.0", "3.0.0"].into_iter().for_each(|version| _ = cluster.deploy(new(version)));
    cluster.steer("web-3.0.0", failure());
    cluster.run_at(transition("web-2.0.0", Verb::Pause), NOW.plus(Span::from_secs(1))).unwrap();
    assert_eq!(ids(&selection(None, None).to_resume(cluster.catalog(), None).unwrap()), ["web-3.0.0", "web-2.0.0"]);
}

#[test]
fn a_release_stays_shared_with_an_environment_that_got_its_own_cohort_later() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    let selector = crate::staging::parse_selector(&["env=test,env=prod".to_owned()]).unwrap();
    cluster.deploy(NewRelease { selector, ..new("2.0.0") });
    assert_eq!(cluster.deploy(to("3.0.0", "test")).release.as_str(), "web-test-3.0.0");
    let prod = selection(Some("prod"), None);
    assert!(prod.resolve_rollback(cluster.catalog(), None).unwrap_err().rule.contains("web-2.0.0 is for other environments"));
    assert!(prod.to_pause(cluster.catalog(), None).unwrap().notices(cluster.catalog(), &prod)[0].contains("for all of them"));
    assert!(selection(Some("test"), None).resolve_rollback(cluster.catalog(), None).is_ok());
}

#[test]
fn a_resume_finds_the_own_pause_of_a_following_cohort() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    cluster.apply(BETA);
    cluster.apply("{kind: cohort, id: stable, product: web, follows: beta}");
    cluster.deploy(to("2.0.0", "beta"));
    cluster.transition("web-beta-2.0.0", Verb::Complete);
    cluster.steer("web-beta-2.0.0", StepAction::Follow { cohort: CohortId::new("stable").unwrap() });
    cluster.transition("web-beta-2.0.0@stable", Verb::Pause);
    assert_eq!(ids(&selection(None, None).to_resume(cluster.catalog(), None).unwrap()), ["web-beta-2.0.0@stable"]);
    cluster.run_at(transition("web-beta-2.0.0", Verb::Pause), NOW.plus(Span::from_secs(1))).unwrap();
    assert!(selection(None, None).to_resume(cluster.catalog(), None).unwrap_err().rule.contains("several paused releases"));
}

#[test]
fn a_pause_of_one_environment_names_a_release_that_others_share() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    let notices = |cluster: &Cluster, env| {
        let scope = selection(Some(env), None);
        scope.to_pause(cluster.catalog(), None).unwrap().notices(cluster.catalog(), &scope)
    };
    cluster.deploy(to("2.0.0", "test"));
    assert_eq!(notices(&cluster, "test"), [""; 0]);
    cluster.deploy(to("2.0.0", "prod"));
    assert_eq!(notices(&cluster, "prod"), ["warning: web-2.0.0 is for other environments too, and is paused for all of them"]);
}

#[test]
fn an_override_pins_devices_to_a_failed_version_only_with_an_acknowledgement() {
    let mut cluster = Cluster::with_split();
    cluster.steer("web-prod-3.0.0", failure());
    let pin = |bundle: &str, devices: &[&str]| {
        let (id, product) = (tidegate_model::OverrideId::new("pin").unwrap(), ProductId::new("web").unwrap());
        let target = tidegate_model::OverrideTarget::Devices(devices.iter().map(|key| DeviceKey::new(key).unwrap()).collect());
        let (bundle, starts_at, ends_at) = (BundleId::new(bundle).unwrap(), None, None);
        let spec =
            tidegate_model::OverrideSpec { id, product, target, bundle, starts_at, ends_at, force: true, allow_downgrade: false };
        Command::Apply(vec![Document { spec: Spec::Override(spec), expected_version: None }])
    };
    cluster.run(pin("web-2.0.0", &["m1"])).unwrap();
    cluster.assert_needs_acknowledgement(pin("web-3.0.0", &["m1"]));
    cluster.run(pin("web-3.0.0", &["m1"])).unwrap();
    cluster.assert_needs_acknowledgement(pin("web-3.0.0", &["m1", "m2"]));
}

#[test]
fn a_rollback_does_not_cross_a_marked_version_that_only_another_environment_got() {
    let mut cluster = Cluster::with_split();
    cluster.deploy(NewRelease { no_rollback: Some("migration".to_owned()), ..to("4.0.0", "test") });
    let plan = |cluster: &Cluster, id| crate::rollback::plan(cluster.catalog(), cluster.body(id), &Default::default()).way_back;
    assert!(plan(&cluster, "web-prod-3.0.0").is_ok());
    cluster.transition("web-prod-3.0.0", Verb::Complete);
    cluster.deploy(to("4.0.1", "prod"));
    assert!(plan(&cluster, "web-prod-4.0.1").unwrap_err().to_string().starts_with("web-4.0.0, which lies between"));
    let (release, to) = (ReleaseId::new("web-prod-4.0.1").unwrap(), ReleaseId::new("web-prod-3.0.0").unwrap());
    let command = tidegate_model::Rollback { release, to, others: Vec::new(), acknowledge: true, reason: None };
    cluster.assert_refuses(Command::Rollback(command), "NO_ROLLBACK");
}

#[test]
fn a_pause_leaves_the_way_back_on_offer() {
    let cluster = Cluster::with_split();
    let pause = selection(None, None).to_pause(cluster.catalog(), None).unwrap();
    assert_eq!((ids(&pause.releases), ids(&pause.ways_back)), (vec!["web-prod-3.0.0"], vec!["web-2.0.0"]));
}

#[test]
fn an_environment_is_rolled_back_only_if_no_other_has_its_release() {
    let is_allowed = |cluster: &Cluster, env| selection(Some(env), None).resolve_rollback(cluster.catalog(), None).is_ok();
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    cluster.deploy(to("2.0.0", "test"));
    assert_eq!(["test", "prod"].map(|env| is_allowed(&cluster, env)), [true, false]);
    cluster.deploy(to("2.0.0", "prod"));
    assert_eq!(["test", "prod"].map(|env| is_allowed(&cluster, env)), [false, false]);
    cluster.steer("web-2.0.0", failure());
    assert_eq!(["test", "prod"].map(|env| is_allowed(&cluster, env)), [true, false], "it never reaches prod");
    cluster.transition("web-2.0.0", Verb::Resume { acknowledge: true });
    cluster.transition("web-2.0.0", ADVANCE);
    assert_eq!(["test", "prod"].map(|env| is_allowed(&cluster, env)), [false, false]);
    assert!(selection(None, None).resolve_rollback(cluster.catalog(), None).is_ok());
}

#[test]
fn a_rollback_takes_no_copy_or_earlier_release_from_another_environment() {
    let cluster = Cluster::with_split();
    let refusal = selection(None, Some("stable")).resolve_rollback(cluster.catalog(), None).unwrap_err();
    assert!(refusal.rule.contains("web-2.0.0@prod is for other environments"), "{refusal}");
    assert!(selection(Some("prod"), None).resolve_rollback(cluster.catalog(), Some("1.0.0")).is_ok());

    let mut cluster = Cluster::with_versions(&["1.0.0", "2.0.0"]);
    cluster.deploy(to("3.0.0", "test"));
    let is_allowed = |to| selection(Some("test"), None).resolve_rollback(cluster.catalog(), Some(to)).is_ok();
    assert_eq!(["2.0.0", "1.0.0"].map(is_allowed), [true, false]);
}

#[test]
fn a_fix_supersedes_a_shared_release_once_the_other_environments_have_left_it() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    cluster.deploy(to("2.0.0", "test"));
    cluster.transition("web-2.0.0", ADVANCE);
    cluster.deploy(to("2.0.0", "prod"));
    cluster.steer("web-2.0.0", failure());
    let fix = NewRelease { supersede: true, ..to("2.0.1", "prod") };
    cluster.assert_refuses(cluster.command(fix.clone()), "web-2.0.0 is for other environments too");
    cluster.deploy(to("2.0.1", "test"));
    cluster.deploy(fix);
    assert_eq!(cluster.offers(), ["2.0.1", "2.0.1", "1.0.0"]);
}

#[test]
fn a_deployment_that_would_miss_an_environment_is_refused() {
    let mut cluster = Cluster::with_split();
    let in_stable = NewRelease { cohort: CohortId::new("stable").ok(), ..new("4.0.0") };
    let with = |text: &str| NewRelease { selector: parse_selector(&[text.to_owned()]).unwrap(), ..new("4.0.0") };
    for (wanted, is_refused) in [
        (new("4.0.0"), true),
        (with("region=eu"), true),
        (with("env=test,env=prod"), true),
        (with("env=test,env=dev"), false),
        (in_stable, false),
    ] {
        let planned = cluster.plan(wanted.clone());
        assert_eq!(planned.is_err_and(|it| it.to_string().contains("--to env=prod")), is_refused, "{wanted:?}");
    }
    cluster.deploy(to("4.0.0", "prod"));
    cluster.deploy(new("4.0.0"));
}
