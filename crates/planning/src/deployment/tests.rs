//! Plans that are applied to a state machine, and judged by what devices are offered.
#![allow(clippy::unwrap_used, reason = "tests")]

mod boards_and_promotion;
mod going_back;
mod refusals;
mod warnings;

use tidegate_controller::status::Statuses;
use tidegate_eligibility::Reason;
use tidegate_eligibility::targets::{Targeting, Targets};
use tidegate_fleet::KnownDevice;
use tidegate_machine::Impact;
use tidegate_machine::built_in::{self, DEFAULT_BAKE};
use tidegate_model::{
    Artifact, CatalogChange, DeviceKey, MaxUnavailable, ObjectRef, Ppm, Protocol, ReleaseSpec, Span, Transition, Urgency, Verb,
    policy_of,
};
use tidegate_proto::types::v1 as types;

use super::*;
use crate::audience::Audience;
use crate::fixtures::{Cluster, NOW, withdraw};
use crate::graph;
use crate::publication::{Publications, Warning};
use crate::staging::parse_selector;

const ADVANCE: Verb = Verb::Advance { domain: None };
const PUBLISH: Verb = Verb::Publish { supersede: false, insert_unphased: false };
const BETA: &str = "{kind: cohort, id: beta, product: web, rules: [{attributes: {env: [beta]}}]}";

fn file(content: &str) -> Artifact {
    let url = Some("https://dl.example/a".to_owned());
    types::Artifact { name: "a".to_owned(), size: 1, sha256: content.repeat(64), url, ..Default::default() }.into()
}

fn new(version: &str) -> NewRelease {
    NewRelease::new(ProductId::new("web").unwrap(), version, vec![file("a")])
}

/// One gated stage for all devices of an environment.
fn to(version: &str, env: &str) -> NewRelease {
    NewRelease { selector: parse_selector(&[format!("env={env}")]).unwrap(), stages: Some("all=100".to_owned()), ..new(version) }
}

fn known(key: &str, env: &str, runs: Option<ReleaseId>) -> KnownDevice {
    KnownDevice {
        key: DeviceKey::new(key).unwrap(),
        is_registered: false,
        cohort: None,
        reported_cohort: None,
        runs,
        version: None,
        seen_at: None,
        attributes: [("env".to_owned(), env.to_owned())].into(),
        tags: [].into(),
    }
}

fn step(release: &str, verb: Verb) -> Intent {
    Intent::Transition(Transition::new(ReleaseId::new(release).unwrap(), verb))
}

fn promote() -> Verb {
    Verb::Promote { to: CohortId::new("stable").unwrap(), new_id: None, keep_version: true }
}

impl Cluster {
    /// Every environment but `empty` has devices.
    fn plan(&self, intent: impl Into<Intent>) -> Result<Plan, Refusal> {
        let fleet = |_: &ProductId, _: &CohortId, selector: &Selector| Count {
            devices: if *selector == to("1", "empty").selector { 0 } else { 100 },
            is_complete: true,
        };
        plan(&intent.into(), &Context { catalog: self.catalog(), now: NOW, fleet: &fleet })
    }

    #[track_caller]
    fn deploy(&mut self, intent: impl Into<Intent>) -> Plan {
        let plan = self.plan(intent).unwrap();
        self.run(plan.command.clone().unwrap()).unwrap();
        plan
    }

    /// What new devices in test, prod and dev are offered.
    fn offers(&self) -> [String; 3] {
        ["test", "prod", "dev"].map(|env| self.offer("m1", env, "0.0.0"))
    }

    fn stages(&self, release: &str) -> Vec<tidegate_model::Stage> {
        policy_of(self.catalog(), &ReleaseId::new(release).unwrap()).into_owned().stages
    }

    /// Production has finished 2.0.0, and got a cohort of its own for 3.0.0.
    fn with_split() -> Self {
        Self::with_versions(&["1.0.0"]).split()
    }

    fn split(mut self) -> Self {
        self.deploy(to("2.0.0", "prod"));
        self.transition("web-2.0.0", ADVANCE);
        assert_eq!(self.deploy(to("3.0.0", "prod")).release.as_str(), "web-prod-3.0.0");
        self
    }

    fn warnings_of(&mut self, release: &str, verb: Verb) -> Vec<Warning> {
        let command = Command::Transition(Transition::new(ReleaseId::new(release).unwrap(), verb));
        let publications = Publications::of(&command, self.catalog());
        self.run(command).unwrap();
        Vec::from_iter(publications.warnings(&types::Outcome::default(), self.catalog()))
    }
}

fn overtakes(plan: &Plan) -> bool {
    plan.notices.iter().any(|notice| matches!(notice, Notice::ContinuesBehind(_)))
}

#[test]
fn an_environment_that_splits_off_gets_no_copy_of_an_overtaken_release() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    cluster.deploy(new("2.0.0"));
    cluster.deploy(new("3.0.0"));
    let documents = cluster.plan(to("4.0.0", "test")).unwrap().documents;
    let has_copy = |id: &str| documents.iter().any(|it| matches!(&it.spec, Spec::Release(copy) if copy.id.as_str() == id));
    assert_eq!(["web-1.0.0@test", "web-2.0.0@test"].map(has_copy), [true, false]);
}

#[test]
fn a_minimal_request_is_staged_and_can_be_repeated() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    cluster.deploy(new("v2.0"));
    assert_eq!(cluster.stages("web-2.0.0"), built_in::gated(DEFAULT_BAKE).stages);
    assert_eq!(cluster.plan(new("2.0.0")).unwrap().command, None);
    let other = cluster.plan(NewRelease { artifacts: vec![file("b")], ..new("2.0.0") });
    assert!(matches!(other, Err(Refusal::BundleExists(_, BundleConflict::Content))));
    assert!(overtakes(&cluster.plan(new("3.0.0")).unwrap()));
    cluster.transition("web-2.0.0", Verb::Pause);
    assert!(matches!(cluster.plan(new("3.0.0")), Err(Refusal::LatestConstrained { .. })));
    let plan = cluster.deploy(NewRelease { supersede: true, ..new("3.0.0") });
    assert_eq!(plan.notices, [Notice::Supersedes(ReleaseId::new("web-2.0.0").unwrap())]);
    assert!(matches!(cluster.plan(new("2.0.0")), Err(Refusal::Withdrawn(_))));
}

#[test]
fn a_release_that_has_passed_its_stages_is_not_said_to_be_rolling_out() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    let to_all = |version| NewRelease { stages: None, ..to(version, "prod") };
    let behind = |cluster: &Cluster| cluster.plan(new("3.0.0")).unwrap().notices;
    let id = cluster.deploy(to_all("2.0.0")).release;
    assert_eq!(behind(&cluster), [Notice::ContinuesBehind(id.clone())]);
    (0..cluster.stages("web-2.0.0").len()).for_each(|_| cluster.transition("web-2.0.0", ADVANCE));
    assert_eq!(behind(&cluster), [Notice::StaysBehind(id)]);
}

#[test]
fn a_rollout_that_continues_behind_a_new_release_stays_limited() {
    let limited = |version, limit: &str| NewRelease { max_unavailable: MaxUnavailable::parse(limit).ok(), ..new(version) };
    let limit_after = |next: NewRelease| {
        let mut cluster = Cluster::with_versions(&["1.0.0"]);
        cluster.deploy(limited("2.0.0", "4"));
        let id = cluster.deploy(next).release;
        tidegate_model::update_slots::limit(cluster.catalog(), &cluster.catalog().releases()[&id].body).map(|it| it.to_string())
    };
    assert_eq!(limit_after(new("3.0.0")).as_deref(), Some("4"));
    assert_eq!(limit_after(limited("3.0.0", "50%")).as_deref(), Some("50%"));
    assert_eq!(limit_after(NewRelease { supersede: true, ..new("3.0.0") }), None);
}

#[test]
fn the_limit_of_a_rollout_is_kept_in_a_draft_and_across_a_withdrawn_release() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    let limit = MaxUnavailable::parse("1").unwrap();
    let running = cluster.deploy(NewRelease { max_unavailable: Some(limit), ..new("2.0.0") }).release;
    let kept = Notice::LimitKept(running.clone(), limit);
    assert!(cluster.plan(NewRelease { draft: true, ..new("3.0.0") }).unwrap().notices.contains(&kept));
    let bad = cluster.deploy(new("3.0.0")).release;
    let (catalog, options) = (cluster.catalog(), crate::rollback::Options::default());
    let rollback = crate::rollback::plan(catalog, &catalog.releases()[&bad].body, &options);
    cluster.run(rollback.command.unwrap()).unwrap();
    let notices = cluster.deploy(new("4.0.0")).notices;
    assert!(notices.contains(&kept) && notices.contains(&Notice::ContinuesBehind(running)), "{notices:?}");
    assert_eq!(cluster.stages("web-4.0.0")[0].gate.as_ref().unwrap().max_unavailable, Some(limit));
}

#[test]
fn superseding_announces_every_rollout_that_it_withdraws() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    let older = ["2.0.0", "3.0.0"].map(|version| cluster.deploy(new(version)).release);
    assert_eq!(cluster.deploy(NewRelease { supersede: true, ..new("4.0.0") }).notices, older.clone().map(Notice::Supersedes));
    assert!(
        older.iter().all(|id| cluster.catalog().releases()[id].body.rollout.state == tidegate_model::RolloutState::RolledBack)
    );
}

#[test]
fn deploying_a_draft_without_a_policy_stages_it() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    cluster.run(crate::release::plan(&cluster.target(), "2.0.0", vec![file("a")], None, None).unwrap().create_command()).unwrap();
    let bake = Span::from_secs(60);
    assert_eq!(cluster.deploy(NewRelease { bake: Some(bake), ..new("2.0.0") }).action, Action::Publish);
    assert_eq!(cluster.stages("web-2.0.0"), built_in::gated(bake).stages);
}

#[test]
fn clients_that_cannot_report_get_a_ramp_unless_the_request_sets_gates() {
    let (sparkle, hour) = (NewRelease { protocols: [Protocol::Sparkle.into()].into(), ..new("2.0.0") }, Span::from_secs(3_600));
    for (wanted, interval) in [
        (sparkle.clone(), Some(built_in::DEFAULT_INTERVAL)),
        (NewRelease { bake: Some(hour), ..sparkle.clone() }, Some(hour)),
        (NewRelease { min_sample: Some(3), ..sparkle }, None),
    ] {
        let mut cluster = Cluster::with_versions(&["1.0.0"]);
        cluster.deploy(wanted);
        assert_eq!(built_in::interval(&cluster.stages("web-2.0.0")), interval);
    }
}

#[test]
fn deploying_a_draft_to_some_devices_reaches_no_others() {
    let for_all = || NewRelease { stages: Some("all=100".to_owned()), ..new("2.0.0") };
    for drafts in [vec![for_all()], vec![to("2.0.0", "test"), NewRelease { bake: Some(DEFAULT_BAKE), ..for_all() }]] {
        let mut cluster = Cluster::with_versions(&["1.0.0"]);
        drafts.into_iter().for_each(|draft| drop(cluster.deploy(NewRelease { draft: true, ..draft })));
        let plan = cluster.deploy(to("2.0.0", "test"));
        assert!(plan.notices.contains(&Notice::DraftNarrowed(plan.release.clone())));
        assert!(cluster.stages("web-2.0.0").iter().all(|stage| stage.selector == plan.selector));
        assert_eq!(cluster.offers(), ["2.0.0", "1.0.0", "1.0.0"]);
        assert_eq!(cluster.plan(to("2.0.0", "test")).unwrap().command, None);
    }
}

#[test]
fn a_lower_version_is_published_only_as_an_insertion() {
    let mut cluster = Cluster::with_versions(&["1.0.0", "2.0.0"]);
    cluster.deploy(NewRelease { draft: true, ..new("1.0.1") });
    for intent in [new("1.0.1").into(), new("1.0.2").into(), step("web-1.0.1", PUBLISH)] {
        assert!(matches!(cluster.plan(intent), Err(Refusal::BelowHigher { .. })));
    }
    let insert = Transition::new(ReleaseId::new("web-1.0.1").unwrap(), Verb::Publish { supersede: false, insert_unphased: true });
    cluster.deploy(Intent::Transition(Transition { expected_version: Some(1), ..insert }));
    cluster.deploy(NewRelease { insert_unphased: true, ..new("1.0.2") });
    assert_eq!(cluster.offer("m1", "dev", "1.0.0"), "2.0.0");
    cluster.transition("web-2.0.0", Verb::Disable);
    assert_eq!(cluster.offer("m1", "dev", "1.0.0"), "1.0.2");
}

#[test]
fn a_stale_plan_supersedes_no_later_release() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    let stale = cluster.plan(NewRelease { supersede: true, ..new("2.0.0") }).unwrap();
    cluster.deploy(new("3.0.0"));
    assert!(cluster.run(stale.command.unwrap()).unwrap_err().contains("below web-3.0.0"));
}

#[test]
fn an_invalid_request_names_its_field() {
    let cluster = Cluster::with_versions(&[]);
    for (field, wanted) in [
        ("version", new("")),
        ("artifacts", NewRelease { artifacts: Vec::new(), ..new("1.0.0") }),
        ("artifacts[0].sha256", NewRelease { artifacts: vec![file("z")], ..new("1.0.0") }),
        ("stages", NewRelease { stages: Some("a=10,b=5".to_owned()), ..new("1.0.0") }),
        ("insert_unphased", NewRelease { insert_unphased: true, ..to("1.0.0", "test") }),
        ("time_based", NewRelease { time_based: true, ..new("1.0.0") }),
    ] {
        assert!(matches!(cluster.plan(wanted), Err(Refusal::Invalid(invalid)) if invalid.field == field), "{field}");
    }
}

#[test]
fn an_intent_survives_the_wire() {
    let full = NewRelease {
        cohort: CohortId::new("beta").ok(),
        bake: Some(Span::from_secs(9)),
        max_failure_share: Ppm::new(7).ok(),
        min_sample: Some(3),
        time_based: true,
        supersede: true,
        insert_unphased: true,
        draft: true,
        id: ReleaseId::new("r1").ok(),
        protocols: [Protocol::Ddi.into()].into(),
        new_product: true,
        public: true,
        ..to("1.0.0", "test")
    };
    for intent in [full.into(), new("1.0.0").into(), step("r1", promote())] {
        assert_eq!(wire::intent(&wire::request(&intent)), Ok(intent));
    }
}

#[test]
fn a_release_is_widened_once() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    cluster.deploy(to("2.0.0", "test"));
    assert_eq!(cluster.deploy(to("2.0.0", "prod")).action, Action::Widen);
    let repeated = ["test", "prod"].map(|env| cluster.plan(to("2.0.0", env)).unwrap());
    assert_eq!(repeated.map(|plan| (plan.command, plan.last_stage)), [(None, Some(0)), (None, None)]);
    assert_eq!(cluster.offers(), ["2.0.0", "1.0.0", "1.0.0"], "production waits until the test stage has passed");
    cluster.transition("web-2.0.0", ADVANCE);
    assert_eq!(cluster.offers(), ["2.0.0", "2.0.0", "1.0.0"]);
}

#[test]
fn a_skipped_stage_admits_no_device_that_appears_later() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    cluster.deploy(NewRelease { stages: None, ..to("2.0.0", "empty") });
    cluster.deploy(to("2.0.0", "prod"));
    assert_eq!(["empty", "prod"].map(|env| cluster.offer("m1", env, "1.0.0")), ["-", "2.0.0"]);
    assert_eq!(cluster.deploy(to("2.0.0", "empty")).action, Action::Widen);
}

#[test]
fn deploying_to_test_neither_widens_nor_withdraws_the_release_of_production() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    cluster.deploy(to("2.0.0", "prod"));
    assert!(overtakes(&cluster.plan(to("2.0.1", "prod")).unwrap()));
    cluster.deploy(to("3.0.0", "test"));
    assert_eq!(cluster.offers(), ["3.0.0", "2.0.0", "1.0.0"]);
    cluster.transition("web-2.0.0", ADVANCE);
    cluster.deploy(to("3.0.0", "prod"));
    assert_eq!(cluster.offers(), ["3.0.0", "3.0.0", "1.0.0"]);
    cluster.transition("web-prod-3.0.0", Verb::Pause);
    cluster.transition("web-test-3.0.0", Verb::Pause);
    assert_eq!(cluster.offers(), ["1.0.0", "2.0.0", "1.0.0"], "each cohort starts with what its devices were offered");
    assert_eq!(cluster.plan(to("2.0.0", "prod")).unwrap().command, None);
}

#[test]
fn holds_on_the_default_cohort_reach_only_the_cohorts_that_were_split_off() {
    for kind in ["freeze", "safeguard, bundle: web-3.0.0", "window, window: {cron: '0 0 1 7 *', duration: 1h}"] {
        let mut cluster = Cluster::with_split();
        cluster.apply("{kind: cohort, id: test, product: web, rules: [{attributes: {env: [test]}}]}");
        cluster.deploy(to("3.0.0", "test"));
        let late = cluster.plan(to("3.0.0", "dev")).unwrap();
        cluster.apply(&format!("{{kind: hold, id: h, product: web, scope: {{cohort: stable}}, hold: {kind}}}"));
        assert_eq!(cluster.plan(to("3.0.0", "dev")).unwrap().cohort.as_str(), "stable", "the hold keeps it from splitting off");
        cluster.run(late.command.unwrap()).unwrap();
        let offers = |cluster: &Cluster| ["test", "prod", "dev"].map(|env| cluster.offer("m1", env, "2.0.0"));
        assert_eq!(offers(&cluster), ["3.0.0", "-", "-"], "{kind}");
        cluster.apply("{kind: cohort, id: prod, product: web, rules: [{attributes: {env: [prod, live]}}]}");
        assert_eq!(offers(&cluster), ["3.0.0", "3.0.0", "-"], "other rules make a cohort independent");
    }
}

#[test]
fn stopping_a_release_stops_the_copy_that_a_split_made() {
    for stop in [Verb::Pause, Verb::Disable, withdraw()] {
        let mut cluster = Cluster::with_split();
        cluster.transition("web-prod-3.0.0", Verb::Pause);
        assert_eq!(cluster.offer("m1", "prod", "1.0.0"), "2.0.0");
        cluster.transition("web-2.0.0", stop);
        assert_eq!(cluster.offer("m1", "prod", "1.0.0"), "-");
    }
}

#[test]
fn a_later_default_policy_reaches_the_cohorts_that_were_split_off() {
    let mut cluster = Cluster::with_split();
    cluster.apply("{kind: cohort, id: stable, product: web, default_policy: {stages: [{name: board, gate: {approvals: 2}}]}}");
    cluster.deploy(NewRelease { stages: None, supersede: true, ..to("4.0.0", "prod") });
    cluster.apply("{kind: release, id: manual, product: web, cohort: prod, bundle: web-1.0.0}");
    assert_eq!(["web-prod-4.0.0", "manual"].map(|id| cluster.stages(id).remove(0).name), ["board"; 2]);
}

#[test]
fn a_promoted_release_stays_gated() {
    for is_planned in [true, false] {
        let mut cluster = Cluster::with_versions(&["1.0.0"]);
        cluster.apply(BETA);
        for env in ["test", "beta"] {
            cluster.deploy(NewRelease { cohort: CohortId::new("beta").ok(), stages: None, ..to("2.0.0", env) });
        }
        cluster.transition("web-beta-2.0.0", Verb::Complete);
        if is_planned {
            assert_eq!(cluster.deploy(step("web-beta-2.0.0", promote())).release.as_str(), "stable-2.0.0");
        } else {
            cluster.transition("web-beta-2.0.0", promote());
        }
        cluster.transition("stable-2.0.0", PUBLISH);
        assert_eq!(cluster.offer("m1", "prod", "1.0.0"), "-", "{is_planned}");
        assert!(cluster.stages("stable-2.0.0").iter().all(|stage| stage.selector.is_everybody() && stage.gate.is_some()));
    }
}

#[test]
fn deploying_a_promoted_version_acts_on_the_promoted_release() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    cluster.apply(BETA);
    cluster.deploy(to("2.0.0", "beta"));
    cluster.transition("web-beta-2.0.0", Verb::Complete);
    cluster.deploy(step("web-beta-2.0.0", promote()));
    let published = cluster.deploy(new("2.0.0"));
    assert_eq!((published.release.as_str(), published.action), ("stable-2.0.0", Action::Publish));
    let repeated = cluster.plan(new("2.0.0")).unwrap();
    assert_eq!((&repeated.release, repeated.command), (&published.release, None));
    cluster.transition("stable-2.0.0", Verb::Withdraw { revert_to: None, revert_share: Ppm::EVERYBODY, open_barrier: false });
    assert_eq!(cluster.plan(new("2.0.0")), Err(Refusal::Withdrawn(published.release)));
}

#[test]
fn a_promotion_keeps_the_stages_of_a_default_policy_and_adds_what_they_lack() {
    for (default, expected) in [
        ("{name: own, gate: {approvals: 1}}", vec![("own", false)]),
        ("{name: few, exposure: {percent: 5}}, {name: rest}", vec![("few", true), ("rest", false)]),
        ("{name: open}", vec![("open", false)]),
    ] {
        let mut cluster = Cluster::with_versions(&["1.0.0"]);
        cluster.apply(&format!("[{BETA}, {{kind: cohort, id: stable, product: web, default_policy: {{stages: [{default}]}}}}]"));
        cluster.deploy(to("2.0.0", "beta"));
        cluster.transition("web-beta-2.0.0", Verb::Complete);
        cluster.deploy(step("web-beta-2.0.0", promote()));
        let stages = cluster.stages("stable-2.0.0");
        assert_eq!(Vec::from_iter(stages.iter().map(|stage| (&*stage.name, stage.gate.as_ref().unwrap().manual))), expected);
    }
}

#[test]
fn a_promotion_needs_no_flag_for_its_version_or_for_an_id_that_another_product_has() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    cluster.apply(BETA);
    cluster.deploy(to("2.0.0", "beta"));
    cluster.transition("web-beta-2.0.0", Verb::Complete);
    cluster.deploy(NewRelease { product: ProductId::new("stable").unwrap(), ..new("2.0.0") });
    let verb = Verb::Promote { to: CohortId::new("stable").unwrap(), new_id: None, keep_version: false };
    assert_eq!(cluster.deploy(step("web-beta-2.0.0", verb)).release.as_str(), "web-stable-2.0.0");
}

#[test]
fn a_stage_has_passed_only_if_no_operator_is_known_to_have_skipped_it() {
    use tidegate_model::{ControllerStep, Evidence, Outcomes, StepAction};

    use crate::StageEnd::{self, Ended, Passed, Skipped};
    let ends_after = |steps: &[&str]| {
        let mut cluster = Cluster::with_versions(&["1.0.0"]);
        let release = cluster.deploy(new("2.0.0")).release;
        let stage = Outcomes { attempted: 1, succeeded: 1, ..Outcomes::default() };
        let pass = StepAction::Pass { domain: None, evidence: Evidence { stage, ..Evidence::default() } };
        let by_operator = |verb| {
            Command::Transition(Transition { reason: Some("urgent".to_owned()), ..Transition::new(release.clone(), verb) })
        };
        for (day, step) in
            (1..).zip(steps.iter().flat_map(|step| if *step == "pass" { vec!["settle", step] } else { vec![*step] }))
        {
            let expected_version = cluster.catalog().releases()[&release].version;
            let by_gate = |step| Command::ControllerStep(ControllerStep { release: release.clone(), expected_version, step });
            let command = match step {
                "settle" if cluster.catalog().releases()[&release].body.rollout.stage_settled_at.is_some() => continue,
                "advance" => by_operator(ADVANCE),
                "complete" => by_operator(Verb::Complete),
                "settle" => by_gate(StepAction::Settle { domain: None }),
                _ => by_gate(pass.clone()),
            };
            cluster.run_at(command, NOW.plus(tidegate_model::Span::from_days(day))).unwrap();
        }
        let policy = policy_of(cluster.catalog(), &release);
        [0, 1].map(|index| StageEnd::of(&cluster.catalog().releases()[&release].body, &policy, index))
    };
    assert_eq!(ends_after(&[]), [None, None]);
    assert_eq!(ends_after(&["pass"]), [Some(Passed), None]);
    assert_eq!(ends_after(&["pass", "pass"]), [Some(Passed); 2]);
    assert_eq!(ends_after(&["advance"]), [Some(Skipped), None]);
    assert_eq!(ends_after(&["advance", "pass"]), [Some(Skipped), Some(Passed)]);
    assert_eq!(ends_after(&["advance", "advance"]), [Some(Ended), Some(Skipped)]);
    assert_eq!(ends_after(&["complete"]), [Some(Skipped); 2]);
    assert_eq!(ends_after(&["pass", "complete"]), [Some(Passed), Some(Skipped)]);
}

#[test]
fn the_audience_of_a_deployment_is_its_targets_in_any_stage() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    let id = cluster.deploy(NewRelease { stages: None, ..to("2.0.0", "prod") }).release;
    let change = CatalogChange::Put(cluster.catalog().get(&ObjectRef::Release(id.clone())).unwrap());
    let thaw = CatalogChange::Remove(ObjectRef::Hold(tidegate_model::HoldId::new("freeze").unwrap()));
    let audiences = [change, thaw].map(|change| Audience::of(cluster.catalog(), &[change], &[cluster.target().product].into()));
    for (env, runs, is_counted) in [("prod", "web-1.0.0", true), ("test", "web-1.0.0", false), ("prod", "web-2.0.0", false)] {
        let device = known("m1", env, ReleaseId::new(runs).ok());
        for audience in &audiences {
            assert_eq!(audience.finder()(&cluster.target().product, &device), is_counted.then_some(&id), "{env} {runs}");
        }
    }
}

#[test]
fn promoting_the_copy_of_a_gated_release_keeps_it_gated() {
    for is_planned in [true, false] {
        let mut cluster = Cluster::with_split();
        cluster.apply(BETA);
        let verb = Verb::Promote { to: CohortId::new("beta").unwrap(), new_id: None, keep_version: true };
        if is_planned {
            cluster.deploy(step("web-2.0.0@prod", verb));
        } else {
            cluster.transition("web-2.0.0@prod", verb);
        }
        assert!(cluster.stages("beta-2.0.0")[0].gate.is_some(), "{is_planned}");
    }
}
