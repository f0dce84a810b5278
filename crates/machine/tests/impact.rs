//! Permissions by impact: what stops, what widens, and commands that do both.

use proptest::prelude::*;
use tidegate_machine::settings::TRUST;
use tidegate_machine::{Code, Impact, State, apply, may_use_reserve, preview};
use tidegate_model::HoldKind::{Freeze, OptOut};
use tidegate_model::{
    Bundle, BundleState, Cohort, Command, Delete, DeviceKey, Document, Entry, Exposure, Gate, HoldId, HoldKind, HoldScope,
    HoldSpec, ObjectRef, Policy, Ppm, ReleaseId, ReleaseSpec, Rollout, RolloutState, SaltOrigin, Selector, SequentialTest, Span,
    Spec, Stage, Timestamp, Transition, TrustChange, Verb,
};

use crate::review::{escalations, put};
use crate::team::Team;
use crate::world::{
    PUBLISH, START, WITHDRAW, bundle, cohort, cohort_id, document, entry, moves, os, release, release_id, share, stage,
    transition,
};

const ADVANCE: Verb = Verb::Advance { domain: None };
const RESUME: Verb = Verb::Resume { acknowledge: false };

/// A product under review in which r2 is at its first stage, after these approved commands.
fn rolling_out(commands: impl IntoIterator<Item = Command>) -> Team {
    let mut team = Team::under_review(Vec::new());
    let approval = team.propose("alice", Command::Batch([transition(2, PUBLISH)].into_iter().chain(commands).collect()));
    team.send("bob", approval).unwrap();
    team
}

fn next_entry(team: &Team, command: Command) -> Entry {
    entry(team.state.applied_index() + 1, team.secs, "alice", "next", command)
}

fn rollout(team: &Team, number: u8) -> &Rollout {
    &team.state.catalog().releases()[&release_id(number)].body.rollout
}

fn hold(id: &str, hours: i64) -> HoldSpec {
    let until = Some(Timestamp::from_secs(START + hours * 3_600));
    HoldSpec { until, ..HoldSpec::new(HoldId::new(id).unwrap(), os(), HoldScope::Product, Freeze) }
}

fn freeze(hours: i64) -> Command {
    put(Spec::Hold(hold("h", hours)))
}

fn of_sites(sites: &[&str], kind: HoldKind) -> Command {
    let attributes = [("site".to_owned(), sites.iter().map(|site| (*site).to_owned()).collect())].into();
    put(Spec::Hold(HoldSpec { scope: HoldScope::Selector(Selector { attributes, ..Selector::default() }), kind, ..hold("h", 1) }))
}

fn recall() -> Spec {
    Spec::Bundle(Bundle { state: BundleState::Recalled, ..bundle(2) })
}

fn revert(percent: u32) -> Verb {
    Verb::Withdraw { revert_to: Some(release_id(0)), revert_share: Ppm::new(percent * 10_000).unwrap(), open_barrier: false }
}

fn put_release(spec: ReleaseSpec) -> Command {
    put(Spec::Release(Box::new(spec)))
}

#[test]
fn the_impact_follows_from_the_state_and_not_from_the_verb() {
    let on = |verb| transition(2, verb);
    let copy = |id| ReleaseSpec { id: ReleaseId::new(id).unwrap(), ..release(2, 1) };
    let published = |id| put_release(ReleaseSpec { adopt: true, previous: [release_id(1)].into(), ..copy(id) });
    let follower = put(Spec::Cohort(Cohort { follows: Some(cohort_id(0)), ..cohort(1) }));
    let discard_copy = Command::Delete(Delete { object: ObjectRef::Release(copy("r2@beta").id), expected_version: None });
    let [neither, stops, widens, both] = [(false, false), (true, false), (false, true), (true, true)];
    for (history, command, expected) in [
        (vec![], on(Verb::Pause), stops),
        (vec![], put_release(ReleaseSpec { disabled: Some(true), ..release(2, 2) }), stops),
        (vec![], Command::Batch(vec![on(WITHDRAW), put(recall()), freeze(1)]), stops),
        (vec![], Command::Batch(vec![on(ADVANCE), on(Verb::Pause)]), both),
        (vec![], on(revert(100)), both),
        (vec![], on(Verb::Clear { device: DeviceKey::new("d").unwrap() }), widens),
        (vec![], transition(4, Verb::Discard), neither),
        (vec![on(revert(50))], on(revert(10)), stops),
        (vec![on(revert(50))], on(revert(50)), neither),
        (vec![on(revert(50))], on(revert(90)), widens),
        (vec![freeze(2)], freeze(3), stops),
        (vec![freeze(2)], freeze(1), widens),
        (vec![of_sites(&["a"], Freeze)], of_sites(&["a", "b"], Freeze), stops),
        (vec![of_sites(&["a", "b"], Freeze)], of_sites(&["a"], Freeze), widens),
        (vec![of_sites(&["a"], Freeze)], of_sites(&["b"], Freeze), both),
        (vec![of_sites(&["a"], OptOut)], of_sites(&["a"], Freeze), stops),
        (vec![of_sites(&["a"], Freeze)], of_sites(&["a"], OptOut), widens),
        (vec![of_sites(&["a"], Freeze)], of_sites(&["a"], HoldKind::Safeguard), widens),
        (vec![], put_release(ReleaseSpec { dead_end: true, ..release(2, 2) }), stops),
        (vec![published("r2@beta"), on(Verb::Pause)], on(WITHDRAW), stops),
        (vec![published("r2@os.beta"), on(Verb::Pause)], on(WITHDRAW), both),
        (vec![follower, put_release(copy("r2@beta"))], discard_copy, widens),
    ] {
        let mut team = rolling_out(history);
        let impact = Impact::of_entry(&team.state, &next_entry(&team, command.clone()));
        assert_eq!((impact.stops, impact.widens()), expected, "{command:?}");
        assert_eq!(team.send("ci", command).is_err(), impact.widens());
    }
}

#[test]
fn only_a_release_that_newly_admits_everybody_opens_to_all() {
    let on = |verb| transition(2, verb);
    let complete =
        Command::Transition(Transition { reason: Some("now".to_owned()), ..Transition::new(release_id(2), Verb::Complete) });
    for (history, command, expected) in [
        (vec![], transition(3, PUBLISH), None),
        (vec![put(Spec::Policy(Policy::implicit(release_id(3))))], transition(3, PUBLISH), Some(3)),
        (vec![], on(ADVANCE), Some(2)),
        (vec![], on(WITHDRAW), None),
        (vec![], complete.clone(), Some(2)),
        (vec![on(ADVANCE)], complete, None),
        (vec![on(ADVANCE)], on(ADVANCE), None),
        (vec![on(Verb::Pause)], on(RESUME), None),
        (vec![on(ADVANCE), on(Verb::Pause)], on(RESUME), Some(2)),
    ] {
        let state = rolling_out(history).state;
        let impact = Impact::of_command(state.catalog(), command.clone(), state.log_time());
        assert_eq!(impact.opens_to_all, Vec::from_iter(expected.map(release_id)), "{command:?}");
    }
}

#[test]
fn a_revert_withdraws_at_once_and_reverts_after_approval() {
    let mut team = rolling_out([]);
    let expected_version = Some(team.state.catalog().releases()["r2"].version);
    let entry =
        next_entry(&team, Command::Transition(Transition { expected_version, ..Transition::new(release_id(2), revert(100)) }));
    let id = team.state.applied_index() + 1;
    let [first, retry] = [id, id + 1].map(|index| apply(&mut team.state, index, &entry));
    assert_eq!((&retry.result, first.changes.len(), retry.changes.len()), (&first.result, 1, 0));
    assert_eq!(first.audit.action, "withdraw r2; already in effect: release r2 is withdrawn");
    let rejection = first.result.unwrap_err();
    assert_eq!((rejection.current_version, rejection.subject), (Some(id), Some(ObjectRef::Release(release_id(2)))));
    assert!(rejection.message.ends_with(&format!("approve {id}`; already in effect: release r2 is withdrawn")));
    assert_eq!((rollout(&team, 2).state, &rollout(&team, 2).revert_to), (RolloutState::RolledBack, &None));

    assert_eq!(team.propose("alice", transition(2, revert(100))), TrustChange::Approve(id));
    team.state = State::from_parts(team.state.parts()).unwrap();
    team.send("bob", TrustChange::Approve(id)).unwrap();
    assert_eq!(rollout(&team, 2).revert_to, Some(release_id(0)));
}

#[test]
fn a_superseded_release_is_paused_at_once_and_still_passes_on_its_salt() {
    let mut team = rolling_out([]);
    let approval = team.propose("alice", transition(4, Verb::Publish { supersede: true, insert_unphased: false }));
    assert_eq!([2, 4].map(|number| rollout(&team, number).state), [RolloutState::Paused, RolloutState::Draft]);
    team.send("bob", approval).unwrap();
    assert_eq!([2, 4].map(|number| rollout(&team, number).state), [RolloutState::RolledBack, RolloutState::Active]);
    assert_eq!(rollout(&team, 4).salt_origin, SaltOrigin::Inherited(release_id(2)));
}

#[test]
fn a_rollout_behind_a_newer_one_is_only_paused_until_its_end_is_approved() {
    let sequential_test = Some(SequentialTest { tolerate: Ppm::new(10_000).unwrap(), stop: Ppm::new(100_000).unwrap() });
    let gate = Gate { adaptive: true, continuous: true, sequential_test, deadline: Some(Span::from_secs(60)), ..Gate::default() };
    let stages = [("canary", share(10)), ("all", Exposure::All)];
    let stages = stages.map(|(name, exposure)| Stage { gate: Some(gate.clone()), ..stage(name, exposure) }).to_vec();
    let policy = |number| put(Spec::Policy(Policy { stages: stages.clone(), ..Policy::implicit(release_id(number)) }));
    let complete = Transition { reason: Some("urgent".to_owned()), ..Transition::new(release_id(4), Verb::Complete) };
    let mut team = Team::under_review(Vec::new());
    for number in [2, 4] {
        team.send("ci", policy(number)).unwrap();
        let approval = team.propose("alice", transition(number, PUBLISH));
        team.send("bob", approval).unwrap();
    }
    let approval = team.propose("alice", Command::Transition(complete));
    assert_eq!([2, 4].map(|number| rollout(&team, number).state), [RolloutState::Paused, RolloutState::Active]);
    team.send("bob", approval).unwrap();
    assert_eq!([2, 4].map(|number| rollout(&team, number).state), [RolloutState::RolledBack, RolloutState::Completed]);
}

#[test]
fn a_required_release_that_devices_would_skip_is_paused_until_its_withdrawal_is_approved() {
    let required = put_release(ReleaseSpec { required: true, ..release(2, 2) });
    let mut team = rolling_out([required, transition(2, ADVANCE), transition(4, PUBLISH)]);
    let approval = team.propose("alice", transition(2, WITHDRAW));
    assert_eq!(rollout(&team, 2).state, RolloutState::Paused);
    team.send("bob", approval).unwrap();
    assert_eq!(rollout(&team, 2).state, RolloutState::RolledBack);
}

#[test]
fn the_stops_of_a_batch_do_not_wait_for_its_other_changes() {
    let mut team = rolling_out([]);
    let documents = vec![
        Document { spec: Spec::Hold(hold("h", 1)), expected_version: Some(0) },
        document(recall()),
        document(Spec::Bundle(bundle(9))),
        document(Spec::Hold(HoldSpec { bundle: Some(bundle(9).id), ..hold("on-new-bundle", 1) })),
    ];
    let applied =
        team.apply("alice", Command::Batch(vec![Command::Apply(documents), transition(2, Verb::Pause), transition(3, PUBLISH)]));
    let message = applied.result.unwrap_err().message;
    assert!(message.ends_with("in effect: bundle b2 is recalled, release r2 is paused, hold h is set"), "{message}");
    team.send("bob", TrustChange::Approve(team.state.applied_index())).unwrap();
    assert_eq!([2, 3].map(|number| rollout(&team, number).state), [RolloutState::Paused, RolloutState::Active]);
    assert_eq!(team.state.catalog().holds().len(), 2);
}

#[test]
fn a_hold_that_moves_blocks_its_old_and_new_devices_until_the_approval() {
    let holds = |team: &Team| -> Vec<String> {
        let sites = |scope: &HoldScope| match scope {
            HoldScope::Selector(selector) => selector.attributes["site"].iter().cloned().collect::<String>(),
            _ => unreachable!("the test sets only selectors"),
        };
        team.state.catalog().holds().iter().map(|(id, hold)| format!("{id}={}", sites(&hold.body.scope))).collect()
    };
    let mut team = rolling_out([of_sites(&["a"], Freeze)]);
    let mistyped = team.propose("alice", of_sites(&["x"], Freeze));
    assert_eq!(team.propose("alice", of_sites(&["x"], Freeze)), mistyped, "a repetition finds its proposal");
    assert_eq!(holds(&team), ["h=a", "h.pending-1=x"]);
    let corrected = team.propose("alice", of_sites(&["b"], Freeze));
    assert_eq!(holds(&team), ["h=a", "h.pending-1=x", "h.pending-2=b"]);
    team.send("bob", corrected).unwrap();
    assert_eq!(holds(&team), ["h=b"]);
}

#[test]
fn a_revert_and_its_approvals_may_use_the_reserve() {
    let mut team = rolling_out([transition(2, WITHDRAW)]);
    let may_use = |team: &Team, who, command: Command| {
        may_use_reserve(&team.state, &entry(team.state.applied_index() + 1, team.secs, who, "next", command))
    };
    assert!(may_use(&team, "ci", transition(2, revert(100))));
    let approval = team.propose("ci", transition(2, revert(100)));
    for person in ["alice", "bob"] {
        assert!(may_use(&team, person, approval.clone().into()), "{person}");
        team.send(person, approval.clone()).unwrap();
    }
    let publication = team.propose("alice", transition(3, PUBLISH));
    assert!(!may_use(&team, "bob", publication.into()));
}

#[test]
fn a_stop_stays_if_the_rest_cannot_be_proposed() {
    let mut team = rolling_out([]);
    let rejection =
        team.apply("alice", Command::Batch(vec![transition(2, ADVANCE), transition(2, Verb::Pause)])).result.unwrap_err();
    assert_eq!(rejection.code, Code::IllegalTransition);
    assert!(rejection.message.ends_with("already in effect: release r2 is paused"));
    assert_eq!((rollout(&team, 2).state, rollout(&team, 2).stage_index), (RolloutState::Paused, 0));
}

#[test]
fn a_release_that_a_batch_only_pauses_is_not_proposed_for_withdrawal() {
    let mut team = rolling_out([transition(2, ADVANCE)]);
    let supersede = transition(4, Verb::Publish { supersede: true, insert_unphased: false });
    let rejection = team.apply("alice", Command::Batch(vec![supersede, transition(2, Verb::Pause)])).result.unwrap_err();
    assert_eq!(rejection.code, Code::Conflict);
    assert!(rejection.message.contains("would withdraw release r2"), "{}", rejection.message);
    assert_eq!([2, 4].map(|number| rollout(&team, number).state), [RolloutState::Paused, RolloutState::Draft]);
}

#[test]
fn an_older_cluster_version_keeps_its_rules() {
    let mut team = rolling_out([freeze(1)]);
    team.state = team.state.at_cluster_version(TRUST);
    let before = team.state.catalog().clone();
    for command in [transition(2, revert(100)), freeze(2)].into_iter().chain(escalations()) {
        team.propose("alice", command);
    }
    assert_eq!(*team.state.catalog(), before);
    team.send("ci", transition(2, WITHDRAW)).unwrap();
}

#[test]
fn an_operator_can_neither_make_nor_propose_an_escalation() {
    for version in [TRUST, TRUST + 1] {
        let mut team = rolling_out([]);
        team.state = team.state.at_cluster_version(version);
        for command in escalations() {
            assert_eq!(team.send("ci", command.clone()), Err(Code::Forbidden), "{version}: {command:?}");
        }
    }
}

#[test]
fn stops_and_their_repetitions_may_use_the_reserve_at_any_cluster_version() {
    let mut team = rolling_out([freeze(2)]);
    team.state = team.state.at_cluster_version(1);
    let may_use = |command: &Command| may_use_reserve(&team.state, &next_entry(&team, command.clone()));
    for stop in
        [transition(2, Verb::Pause), transition(2, revert(100)), Command::Batch(vec![put(recall())]), freeze(3), freeze(2)]
    {
        assert!(may_use(&stop), "{stop:?}");
    }
    let backoff = put(Spec::Failure(crate::world::failure(0)));
    for other in [transition(2, ADVANCE), freeze(1), backoff, put(Spec::Bundle(bundle(9))), Command::Batch(vec![freeze(2); 17])] {
        assert!(!may_use(&other), "{other:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_split_command_ends_like_the_whole_once_it_is_approved(history in moves(30), attempts in moves(30)) {
        let mut team = Team::under_review(history);
        let summary = |state: &State| {
            let rollouts = state.catalog().releases().values().map(|release| &release.body.rollout);
            let rollouts: Vec<_> = rollouts.map(|rollout| (rollout.state, rollout.stage_index, rollout.revert_to.clone())).collect();
            (rollouts, state.catalog().objects().map(|object| object.wanted()).collect::<Vec<_>>())
        };
        for (hours, attempt) in (10_000..).zip(attempts) {
            let command = Command::Batch([&[freeze(hours)], attempt.command.parts()].concat());
            let mut whole = team.state.clone();
            let is_legal = preview(&mut whole, &next_entry(&team, command.clone())).is_ok();
            let changes_tokens = whole.tokens() != team.state.tokens();
            if is_legal && !changes_tokens && team.send("alice", command) == Err(Code::ReviewRequired) {
                prop_assert_eq!(&team.state.catalog().holds()["h"].body, &whole.catalog().holds()["h"].body);
                prop_assert_eq!(team.send("bob", TrustChange::Approve(team.state.applied_index())), Ok(()));
                prop_assert_eq!(summary(&team.state), summary(&whole));
            }
        }
    }
}
