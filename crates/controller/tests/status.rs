//! A status names what stops or delays a rollout, and agrees with what devices are offered.

use tidegate_controller::Controller;
use tidegate_controller::status::{Cause, Statuses};
use tidegate_fleet::EventKind::{Failed, Succeeded};
use tidegate_model::{
    Basis, Bundle, BundleState, Exposure, Gate, HoldKind, HoldScope, HoldSpec, Policy, Product, ReleaseSpec, Span, Spec, Stage,
    Trigger, Urgency, Verb,
};

use crate::support::{
    ADVANCE, HOUR, PUBLISH, Runner, SUPERSEDE, WITHDRAW, after, bundle, cohort, cohort_id, hold, key, of_env, percent, product,
    release, release_id, share, stage, staged, texts,
};

type Change = fn(&mut Runner) -> &mut Runner;

fn gated() -> Policy {
    let gate = Gate { bake: Span::from_secs(HOUR), min_sample: 2, max_failures: Some(2), approvals: 1, ..Gate::default() };
    staged(
        "r1",
        vec![stage("canary", Exposure::All, Some(gate)), stage("rest", Exposure::All, None), stage("last", Exposure::All, None)],
    )
}

/// The state, causes and command of a release that admits all devices. Checks that only counts depend on the fleet state.
#[track_caller]
fn status(runner: &Runner, id: &str) -> String {
    let counters = Controller::default().counters(&runner.state, &runner.fleet_state, &[release_id(id)], runner.now);
    let statuses = Statuses::new(&runner.state, runner.now).with_fleet_state(&runner.fleet_state);
    let status = statuses.of(runner.release(id), counters.get(id));
    let blind = Statuses::new(&runner.state, runner.now);
    let blind = blind.of(runner.release(id), None);
    assert_eq!((blind.state(), blind.counts.total), (status.state(), None));
    if !status.has(Cause::RequiredRelease) {
        assert_eq!(status.is_offered(), !runner.offered(10, id).is_empty(), "{status}");
    }
    let causes: Vec<_> = status.conditions.iter().map(|condition| condition.cause.as_str()).collect();
    format!("{} {} {}", status.state().as_str(), causes.join(","), status.command().unwrap_or_default()).trim_end().to_owned()
}

fn with_hold(runner: &mut Runner, kind: HoldKind, scope: HoldScope) -> &mut Runner {
    runner.apply(vec![Spec::Hold(hold(kind.as_str(), kind, scope))])
}

const CHANGES: [(&str, Change); 13] = [
    ("PAUSED PAUSED", |it| it.act("r1", Verb::Pause)),
    ("WITHDRAWN WITHDRAWN", |it| it.act_because("r1", WITHDRAW, "GATE_FAILED")),
    ("BLOCKED DISABLED", |it| it.apply(vec![Spec::Release(ReleaseSpec { disabled: Some(true), ..release(1) }.into())])),
    ("BLOCKED DEAD_END", |it| it.apply(vec![Spec::Release(ReleaseSpec { dead_end: true, ..release(1) }.into())])),
    ("BLOCKED RECALLED", |it| it.apply(vec![Spec::Bundle(Bundle { state: BundleState::Recalled, ..bundle("b1") })])),
    ("BLOCKED UNSIGNED", |it| it.apply(vec![Spec::Product(Product { trusted_keys: texts(&["k"]), ..product() })])),
    ("BLOCKED FROZEN", |it| with_hold(it, HoldKind::Freeze, HoldScope::Cohort(release(1).cohort))),
    // Ids that resemble those of the cluster's own holds.
    ("BLOCKED FROZEN", |it| it.apply(vec![Spec::Hold(hold("memory-bug", HoldKind::Freeze, HoldScope::Product))])),
    ("BLOCKED FROZEN", |it| {
        let freeze = hold("fleet-full-stop", HoldKind::Freeze, HoldScope::Product);
        it.apply(vec![Spec::Hold(HoldSpec { release: Some(release_id("r1")), ..freeze })])
    }),
    ("BLOCKED ON_HOLD", |it| with_hold(it, HoldKind::Safeguard, HoldScope::Product)),
    ("RUNNING AWAITING_OUTCOMES,DEVICES_HELD", |it| with_hold(it, HoldKind::Repair, HoldScope::Device(key("x")))),
    ("RUNNING AWAITING_OUTCOMES,DEVICES_HELD", |it| with_hold(it, HoldKind::OptOut, HoldScope::Selector(of_env("lab")))),
    ("RUNNING AWAITING_OUTCOMES", |it| {
        with_hold(it.apply(vec![Spec::Cohort(cohort("other"))]), HoldKind::Quarantine, HoldScope::Cohort(cohort_id("other")))
    }),
];

#[test]
fn each_stop_has_its_cause_and_every_pair_agrees_with_the_offers() {
    for (index, (expected, first)) in CHANGES.iter().enumerate() {
        let found = status(first(&mut Runner::with(gated())), "r1");
        assert!(found.starts_with(expected), "change {index}: {found}");
        // A withdrawn release cannot be edited.
        for (_, second) in CHANGES[index + 1..].iter().filter(|_| index != 1) {
            status(second(first(&mut Runner::with(gated()))), "r1");
        }
    }
}

#[test]
fn a_good_release_names_each_wait_and_the_command_that_ends_it() {
    let mut runner = Runner::with(Policy { trigger: Trigger::At(after(HOUR)), auto_complete: false, ..gated() });
    assert_eq!(status(&runner, "r1"), "SCHEDULED SCHEDULED,AWAITING_OUTCOMES");
    assert_eq!(status(runner.at(HOUR), "r1"), "RUNNING AWAITING_OUTCOMES");
    assert_eq!(status(runner.at(2 * HOUR), "r1"), "HELD NO_DEVICES,INCONCLUSIVE tidegate device list --known --product os");
    assert_eq!(status(runner.reported(0..3, "r1", Succeeded), "r1"), "RUNNING BAKING");
    let statuses = Statuses::new(&runner.state, runner.now);
    assert_eq!(
        statuses.of(runner.release("r1"), None).message(&|at| format!("in {}", at.since(runner.now))),
        "Baking in stage 1 of 3 (canary); stage 2 (rest) opens in 1h at the earliest, unless devices fail."
    );
    assert_eq!(status(runner.at(3 * HOUR), "r1"), "WAITING AWAITING_APPROVAL tidegate rollout approve r1");
    assert_eq!(status(runner.act_because("r1", ADVANCE, "ok"), "r1"), "WAITING AWAITING_ADVANCE tidegate rollout advance r1");
    assert_eq!(status(runner.act("r1", ADVANCE), "r1"), "WAITING AWAITING_COMPLETION tidegate rollout complete r1");
    assert_eq!(status(runner.act("r1", Verb::Complete), "r1"), "COMPLETED COMPLETED");
    with_hold(&mut runner, HoldKind::Freeze, HoldScope::Product);
    assert_eq!(status(&runner, "r1"), "BLOCKED FROZEN,COMPLETED tidegate delete hold freeze");
}

#[test]
fn a_freeze_that_has_ended_suspends_nothing_even_before_the_next_round() {
    let mut runner = Runner::with(gated());
    let freeze = HoldSpec { until: Some(after(HOUR)), ..hold("f", HoldKind::Freeze, HoldScope::Product) };
    runner.apply(vec![Spec::Hold(freeze)]);
    for (now, is_suspended) in [(HOUR - 1, true), (HOUR, false)] {
        let statuses = Statuses::new(&runner.state, after(now));
        let conditions = statuses.of(runner.release("r1"), None).conditions;
        assert_eq!(conditions.iter().any(|it| it.cause == Cause::Suspended), is_suspended);
    }
}

#[test]
fn a_finished_rollout_to_some_devices_says_how_to_reach_the_others() {
    let (half, test) = (stage("some", percent(50, Basis::Hash), None), stage("some", Exposure::All, None));
    for (stage, step) in
        [(half, "add a stage for the other devices."), (Stage { selector: of_env("test"), ..test }, "deploy it to more devices.")]
    {
        let runner = Runner::with(staged("r1", vec![stage]));
        let statuses = Statuses::new(&runner.state, runner.now);
        let message = statuses.of(runner.release("r1"), None).message(&|at| at.to_string());
        assert!(message.ends_with(step), "{message}");
    }
}

#[test]
fn a_critical_release_says_that_devices_skip_its_stages() {
    let mut runner =
        Runner::with(staged("r1", vec![stage("nobody", percent(0, Basis::Hash), None), stage("all", Exposure::All, None)]));
    runner.apply(vec![Spec::Release(ReleaseSpec { urgency: Urgency::Critical, ..release(1) }.into())]);
    assert_eq!(status(&runner, "r1"), "WAITING AWAITING_ADVANCE,CRITICAL tidegate rollout advance r1");
}

#[test]
fn a_withdrawn_release_says_how_far_its_revert_reaches() {
    let revert =
        |to, percent| Verb::Withdraw { revert_to: Some(release_id(to)), revert_share: share(percent), open_barrier: false };
    let message = |runner: &Runner| Statuses::new(&runner.state, runner.now).of(runner.release("r1"), None).to_string();
    let mut runner = Runner::with(gated());
    assert!(message(runner.act("r1", revert("r0", 20))).contains("20% of the devices that installed it are offered r0 at"));
    assert_eq!(status(runner.act("r0", Verb::Disable), "r1"), "WITHDRAWN WITHDRAWN,REVERT_BLOCKED");
    assert!(status(runner.act("r1", revert("r0", 100)), "r1").ends_with("REVERT_BLOCKED tidegate rollout withdraw r1 --revert"));
    assert!(message(&runner).ends_with("its revert target r0 cannot be offered."));
    let policy = Policy { release: release_id("r2"), ..gated() };
    runner.apply(vec![Spec::Bundle(bundle("b2")), Spec::Release(release(2).into()), Spec::Policy(policy)]).act("r2", PUBLISH);
    assert!(
        message(runner.act("r1", revert("r2", 100)))
            .ends_with("; devices that installed it are offered r2 as its stages admit them.")
    );
}

#[test]
fn a_failed_release_is_superseded() {
    let mut runner = Runner::with(gated());
    assert_eq!(status(runner.reported(0..2, "r1", Failed), "r1"), "PAUSED GATE_FAILED tidegate rollback os --version r1");
    runner.apply(vec![Spec::Bundle(bundle("b2")), Spec::Release(release(2).into())]);
    assert_eq!(status(&runner, "r2"), "DRAFT NOT_PUBLISHED tidegate rollout publish r2");
    assert_eq!(status(runner.act("r2", SUPERSEDE), "r1"), "WITHDRAWN SUPERSEDED");
}

#[test]
fn a_release_behind_a_stopped_required_one_names_it() {
    let mut runner = Runner::with(gated());
    runner.act_because("r1", Verb::Complete, "ok").apply(vec![Spec::Bundle(bundle("b2")), Spec::Release(release(2).into())]);
    runner
        .act("r2", PUBLISH)
        .apply(vec![Spec::Release(ReleaseSpec { required: true, disabled: Some(true), ..release(1) }.into())]);
    assert!(runner.offered(10, "r2").is_empty());
    assert!(status(&runner, "r2").contains(",REQUIRED_RELEASE"));
}

#[test]
fn a_withheld_release_is_not_offered() {
    let runner = Runner::with(gated());
    let statuses = Statuses::new(&runner.state, runner.now).withholding(|_, _| true);
    let status = statuses.of(runner.release("r1"), None);
    assert_eq!((status.cause(), status.is_offered()), (Cause::ReportsUnavailable, false));
}

#[test]
fn expired_metadata_is_named_while_the_release_is_offered() {
    use tidegate_model::{OnlineMetadata, ProductTrust, Repository, SignedTargets};

    let mut runner = Runner::with(gated());
    let (expires_at, text) = (after(HOUR), String::new);
    let repository = Repository {
        roots: Vec::new(),
        targets: SignedTargets { json: text(), ids: [].into(), expires_at, root_expires_at: after(9 * HOUR) },
        online: OnlineMetadata { version: 1, snapshot: text(), timestamp: text(), expires_at: after(9 * HOUR) },
    };
    let mut trust = runner.state.trust().clone();
    trust.products.insert(product().id, ProductTrust { repository: Some(repository), ..ProductTrust::default() }.into());
    let is_named = |runner: &Runner, now| {
        let statuses = Statuses::of_catalog(runner.state.catalog().clone(), trust.clone(), now);
        statuses.of(runner.release("r1"), None).message(&|at| at.to_string()).contains("the signed metadata has expired")
    };
    assert_eq!((is_named(&runner, after(HOUR - 1)), is_named(&runner, expires_at)), (false, true));
    assert!(!is_named(runner.act("r1", Verb::Pause), expires_at));
}
