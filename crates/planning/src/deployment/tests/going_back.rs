//! Rollbacks, reverts and recalls of deployed releases.

use tidegate_machine::rollback;

use super::*;

#[test]
fn a_repeated_rollback_names_an_overtaken_release_that_has_completed_since() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    let [_, newest] = ["2.0.0", "3.0.0"].map(|version| cluster.deploy(new(version)).release);
    let plan = |cluster: &Cluster| {
        let (catalog, options) = (cluster.catalog(), crate::rollback::Options::default());
        crate::rollback::plan(catalog, &catalog.releases()[&newest].body, &options)
    };
    cluster.run(plan(&cluster).command.unwrap()).unwrap();
    cluster.transition("web-2.0.0", Verb::Complete);
    let notices = plan(&cluster).notices;
    assert!(notices.iter().any(|it| it.ends_with("tidegate rollback web --version web-2.0.0")), "{notices:?}");
}

#[test]
fn a_fix_keeps_the_limit_of_the_rollback_before_it() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    let limit = MaxUnavailable::parse("3").unwrap();
    let bad = cluster.deploy(NewRelease { max_unavailable: Some(limit), ..new("2.0.0") }).release;
    let (catalog, options) = (cluster.catalog(), crate::rollback::Options::default());
    let rollback = crate::rollback::plan(catalog, &catalog.releases()[&bad].body, &options);
    cluster.run(rollback.command.unwrap()).unwrap();
    assert!(cluster.deploy(new("3.0.0")).notices.contains(&Notice::LimitKept(bad, limit)));
    assert_eq!(cluster.stages("web-3.0.0")[0].gate.as_ref().unwrap().max_unavailable, Some(limit));
}

#[test]
fn a_revert_to_a_gated_rollout_reaches_only_the_devices_that_its_stages_admit() {
    let mut cluster = Cluster::with_versions(&["1.0.0", "2.0.0"]);
    cluster.transition("web-2.0.0", withdraw());
    let hotfix = cluster.deploy(new("1.0.1")).release;
    cluster
        .transition("web-2.0.0", Verb::Withdraw { revert_to: Some(hotfix), revert_share: Ppm::EVERYBODY, open_barrier: false });
    assert_eq!(cluster.offer("m1", "prod", "2.0.0"), "-");
    cluster.transition("web-1.0.1", ADVANCE);
    assert_eq!(cluster.offer("m1", "prod", "2.0.0"), "1.0.1");
}

#[test]
fn devices_that_a_revert_does_not_reach_stay_blocked_targets_of_a_hotfix() {
    let blocked = |percent: u32, is_target_disabled: bool| {
        let mut cluster = Cluster::with_versions(&["1.0.0", "2.0.0"]);
        let (revert_to, revert_share) = (ReleaseId::new("web-1.0.0").ok(), Ppm::new(percent * 10_000).unwrap());
        cluster.transition("web-2.0.0", Verb::Withdraw { revert_to, revert_share, open_barrier: false });
        if is_target_disabled {
            cluster.transition("web-1.0.0", Verb::Disable);
        }
        let (intent, runs) = (Intent::from(new("1.0.1")), ReleaseId::new("web-2.0.0").ok());
        let plan = cluster.deploy(intent.clone());
        let mut counter = Counter::new(&intent, &plan, cluster.catalog(), NOW).unwrap();
        let keys = (0..100).map(|number| format!("m{number}"));
        let stuck = keys.clone().filter(|key| cluster.offer(key, "prod", "2.0.0") == "-").count() as u64;
        for device in keys.map(|key| known(&key, "prod", runs.clone())) {
            counter.add(&device.key, &device, Some(&plan.cohort), runs.as_ref());
        }
        assert_eq!(counter.preview().blocked, stuck);
        stuck
    };
    assert_eq!([blocked(100, false), blocked(100, true)], [0, 100]);
    assert!((60..100).contains(&blocked(20, false)));
}

#[test]
fn a_new_cohort_does_not_start_with_a_recalled_release() {
    let mut cluster = Cluster::with_versions(&["1.0.0", "2.0.0"]);
    cluster.apply("{kind: bundle, id: web-2.0.0, product: web, version: 2.0.0, recalled: true}");
    cluster.deploy(to("3.0.0", "prod"));
    cluster.deploy(to("4.0.0", "test"));
    cluster.transition("web-test-4.0.0", Verb::Pause);
    assert_eq!(cluster.offers(), ["1.0.0", "3.0.0", "1.0.0"]);
}

#[test]
fn an_environment_follows_a_revert_to_a_release_from_before_its_cohort() {
    let (versions, id) = (Vec::from_iter((0..10).map(|minor| format!("1.{minor}.0"))), |id| ReleaseId::new(id).unwrap());
    for (target, copy) in [("web-1.9.0", Some("web-1.9.0@prod")), ("web-1.1.0", Some("web-1.1.0@prod")), ("web-1.0.0", None)] {
        let mut cluster = Cluster::with_versions(&Vec::from_iter(versions.iter().map(String::as_str))).split();
        let verb = Verb::Withdraw { revert_to: Some(id(target)), revert_share: Ppm::EVERYBODY, open_barrier: false };
        let warnings = cluster.warnings_of("web-2.0.0", verb);
        assert_eq!(cluster.catalog().releases()["web-2.0.0@prod"].body.rollout.revert_to, copy.map(id));
        let stranded = copy.is_none().then(|| Warning::CopyNotReverted(id("web-2.0.0@prod"), CohortId::new("prod").unwrap()));
        assert_eq!(warnings, Vec::from_iter(stranded));
    }
}

impl Cluster {
    fn roll_back(&mut self, release: &str, to: Option<&str>) {
        let (catalog, to) = (self.catalog(), to.map(str::to_owned));
        let options = crate::rollback::Options { to, acknowledge: true, reason: None };
        let plan = crate::rollback::plan(catalog, &catalog.releases()[release].body, &options);
        plan.way_back.unwrap();
        self.run(plan.command.unwrap()).unwrap();
    }
}

#[test]
fn a_rollback_takes_an_environment_to_a_version_of_which_its_cohort_got_no_copy() {
    let versions = Vec::from_iter((0..10).map(|minor| format!("1.{minor}.0")));
    let too_old = Cluster::with_versions(&Vec::from_iter(versions.iter().map(String::as_str))).split();
    let mut superseded = Cluster::with_versions(&["0.9.0"]);
    superseded.deploy(NewRelease { stages: None, ..to("1.0.0", "prod") });
    superseded.deploy(NewRelease { supersede: true, ..to("2.0.0", "prod") });
    superseded.transition("web-2.0.0", ADVANCE);
    superseded.deploy(to("3.0.0", "prod"));
    for mut cluster in [too_old, superseded] {
        assert!(!cluster.catalog().releases().contains_key("web-1.0.0@prod"));
        cluster.roll_back("web-prod-3.0.0", None);
        for _ in 0..2 {
            cluster.roll_back("web-2.0.0", Some("1.0.0"));
            assert_eq!(["3.0.0", "2.0.0", "1.0.0"].map(|runs| cluster.offer("m1", "prod", runs)), ["1.0.0", "1.0.0", "-"]);
            assert_eq!(cluster.offer("m1", "prod", "0.0.0"), "1.0.0");
        }
        cluster.deploy(to("4.0.0", "prod"));
        assert_eq!(cluster.offer("m1", "prod", "1.0.0"), "4.0.0");
    }
}

#[test]
fn recalling_a_required_release_warns_that_it_strands_older_devices() {
    use tidegate_model::{Bundle, BundleState, Document, Spec};
    let mut cluster = Cluster::with_versions(&["1.0.0", "2.0.0", "3.0.0"]);
    cluster
        .apply("{kind: release, id: web-2.0.0, product: web, cohort: stable, bundle: web-2.0.0, version: 2.0.0, required: true}");
    for (version, is_required) in [("1.0.0", false), ("2.0.0", true)] {
        let id = format!("web-{version}");
        let bundle = Bundle { state: BundleState::Recalled, ..cluster.catalog().bundles()[id.as_str()].body.clone() };
        let object = Some((&ObjectRef::Bundle(bundle.id.clone())).into());
        let command = Command::Apply(vec![Document { spec: Spec::Bundle(bundle), expected_version: None }]);
        cluster.run(command.clone()).unwrap();
        let mut outcome = types::Outcome::default();
        outcome.objects.push(Default::default());
        (outcome.objects[0].object, outcome.objects[0].effect) = (object, types::Effect::Changed.into());
        let stranding = Warning::RequiredRecalled(ReleaseId::new(&id).unwrap(), CohortId::new("stable").unwrap());
        let warnings = Publications::of(&command, cluster.catalog()).warnings(&outcome, cluster.catalog());
        assert_eq!(Vec::from_iter(warnings), Vec::from_iter(is_required.then_some(stranding)));
    }
}

#[test]
fn a_revert_reaches_canaries_that_left_with_their_environment() {
    // The environment's own release is above the canaries' version, or below it.
    for own in ["3.0.0", "1.5.0"] {
        let mut cluster = Cluster::with_versions(&["1.0.0"]);
        cluster.deploy(new("2.0.0"));
        let release = cluster.deploy(NewRelease { stages: None, ..to(own, "prod") }).release;
        assert_eq!(cluster.offer("m1", "prod", "2.0.0"), "-");
        let verb =
            Verb::Withdraw { revert_to: ReleaseId::new("web-1.0.0").ok(), revert_share: Ppm::EVERYBODY, open_barrier: false };
        assert_eq!(cluster.warnings_of("web-2.0.0", verb), []);
        assert_eq!(["test", "prod"].map(|env| cluster.offer("m1", env, "2.0.0")), ["1.0.0"; 2], "{own}");
        assert_eq!(cluster.offer("m1", "prod", "1.0.0"), "-", "{release} is still staged");
        cluster.transition("web-1.0.0@prod", Verb::Disable);
        assert_eq!(["test", "prod"].map(|env| cluster.offer("m1", env, "2.0.0")), ["1.0.0", "-"], "{own}");
    }
}

#[test]
fn a_revert_warns_if_an_environment_was_split_off_without_its_target() {
    let mut cluster = Cluster::with_versions(&["1.0.0", "1.1.0"]);
    let withdrawn = cluster.deploy(new("2.0.0")).release;
    cluster.transition("web-1.1.0", Verb::Disable);
    let Plan { cohort, release, .. } = cluster.deploy(to("1.5.0", "prod"));
    cluster.transition("web-1.1.0", Verb::Enable);
    let verb = Verb::Withdraw { revert_to: ReleaseId::new("web-1.1.0").ok(), revert_share: Ppm::EVERYBODY, open_barrier: false };
    assert_eq!(cluster.warnings_of("web-2.0.0", verb), [Warning::CopyNotReverted(withdrawn.clone(), cohort)]);
    let (catalog, device) = (cluster.catalog(), known("m1", "prod", None));
    let statuses = Statuses::of_catalog(catalog.clone(), Default::default(), NOW);
    assert!(statuses.of(&catalog.releases()[&withdrawn].body, None).to_string().contains("Those in cohort prod keep it"));
    let targeting =
        Targets::of(catalog, &catalog.releases()[&release].body, NOW).classify(catalog, &device, None, Some(&withdrawn));
    assert_eq!((cluster.offer("m1", "prod", "2.0.0").as_str(), targeting), ("-", Targeting::Blocked(Reason::DowngradeBlocked)));
}

#[test]
fn the_copy_of_a_paused_release_is_no_revert_target() {
    let mut cluster = Cluster::with_split();
    let revert_to = ReleaseId::new("web-2.0.0@prod").ok();
    cluster.transition("web-prod-3.0.0", Verb::Withdraw { revert_to, revert_share: Ppm::EVERYBODY, open_barrier: false });
    cluster.transition("web-2.0.0", Verb::Pause);
    assert_eq!(cluster.offer("m1", "prod", "3.0.0"), "-");
    let (catalog, statuses) = (cluster.catalog(), Statuses::of_catalog(cluster.catalog().clone(), Default::default(), NOW));
    let withdrawn = &catalog.releases()["web-prod-3.0.0"].body;
    assert_eq!(statuses.of(withdrawn, None).command().unwrap(), "tidegate rollout withdraw web-prod-3.0.0 --revert");
    let target = graph::revert_to(catalog, withdrawn);
    assert_eq!(target.unwrap().as_str(), "web-1.0.0@prod");
    let copy = rollback::Target::Chosen(withdrawn.rollout.revert_to.as_ref().unwrap());
    assert_eq!(
        rollback::plan(catalog, withdrawn, copy, false),
        Err(rollback::Refusal::Stopped(ReleaseId::new("web-2.0.0").unwrap()))
    );
}

#[test]
fn an_environment_keeps_a_version_that_it_was_deployed_when_another_reverts_it() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    cluster.deploy(new("2.0.0"));
    cluster.deploy(to("1.5.0", "prod"));
    cluster.deploy(NewRelease { supersede: true, ..to("2.0.0", "prod") });
    let verb = Verb::Withdraw { revert_to: ReleaseId::new("web-1.0.0").ok(), revert_share: Ppm::EVERYBODY, open_barrier: false };
    cluster.transition("web-2.0.0", verb);
    assert_eq!(["test", "prod"].map(|env| cluster.offer("m1", env, "2.0.0")), ["1.0.0", "-"]);
}

#[test]
fn a_recall_warns_if_it_takes_the_target_of_a_rollback() {
    let cluster = Cluster::with_versions(&["1.0.0", "2.0.0", "3.0.0"]);
    let (catalog, id) = (cluster.catalog(), |text| ReleaseId::new(text).unwrap());
    let warnings = |release| {
        let mut bundle = catalog.bundles()[&catalog.releases()[&id(release)].body.bundle].body.clone();
        bundle.state = tidegate_model::BundleState::Recalled;
        let command = Command::Apply(vec![Document { spec: Spec::Bundle(bundle), expected_version: None }]);
        Vec::from_iter(Publications::of(&command, catalog).warnings(&types::Outcome::default(), catalog))
    };
    let lost = |from, to| vec![Warning::RollbackTargetRecalled(id(from), id(to))];
    assert_eq!(
        ["web-1.0.0", "web-2.0.0", "web-3.0.0"].map(warnings),
        [lost("web-2.0.0", "web-1.0.0"), lost("web-3.0.0", "web-2.0.0"), vec![]]
    );
}
