//! Two-person review.

use std::sync::Arc;

use proptest::prelude::*;
use tidegate_eligibility::{Mode, Request, Snapshot, Stamp, decide};
use tidegate_machine::{Code, State};
use tidegate_model::{
    BatchId, Bundle, BundleState, Catalog, CatalogChange, Command, ControllerStep, Digest, Enrolment, Evidence, Exposure, Field,
    Gate, HoldId, HoldKind, HoldScope, HoldSpec, IdentityMode, Manager, Manifest, Object, OnCreate, Permit, Policy, Ppm, Product,
    ProductChange, PublicKey, ReleaseId, ReleaseSpec, Role, RolloutState, Span, Spec, Stage, StepAction, Timestamp, TokenChange,
    Trigger, TrustChange, Verb,
};

use crate::team::{Team, grant, guard, person};
use crate::trust::rule;
use crate::world::{PUBLISH, WITHDRAW, bundle, cohort_id, document, moves, principal, release, release_id, stage, transition};

type Offer = (Option<ReleaseId>, Bundle);

pub fn put(spec: Spec) -> Command {
    Command::Apply(vec![document(spec)])
}

#[test]
fn a_proposed_merge_lapses_when_it_would_reset_other_fields() {
    let mut team = Team::under_review(Vec::new());
    let stored = team.state.catalog().products().values().next().unwrap().body.clone();
    let merge = |product, field| {
        let (document, fields) = (document(Spec::Product(product)), [field].into());
        Command::Merge(vec![Manifest { document, fields, on_create: OnCreate::default(), manager: Manager::Apply }])
    };
    let approval =
        team.propose("alice", merge(Product { default_cohort: Some(cohort_id(1)), ..stored.clone() }, Field::DefaultCohort));
    team.send("ci", merge(stored, Field::AllowUnregistered)).unwrap();
    assert_eq!(team.send("bob", approval), Err(Code::Conflict));
}

fn step(team: &mut Team, number: u8, step: StepAction) -> Result<(), Code> {
    let expected_version = team.state.catalog().releases().get(&release_id(number)).map_or(1, |release| release.version);
    team.send("controller", Command::ControllerStep(ControllerStep { release: release_id(number), expected_version, step }))
}

fn offer(snapshot: &Snapshot, request: &Request<'_>, now: Timestamp) -> Option<Offer> {
    Some(decide(snapshot, request, now))
        .filter(|decision| decision.is_offer())?
        .target
        .map(|target| (target.release.cloned(), target.bundle.clone()))
}

/// Whether the catalog makes this offer, or would if no later release hid it.
fn allows(snapshot: &Snapshot, request: &Request<'_>, now: Timestamp, wanted: &Offer) -> bool {
    match offer(snapshot, request, now) {
        Some(own) if own == *wanted => true,
        Some((Some(later), _)) => {
            let mut catalog = snapshot.catalog().clone();
            let mut release = Arc::clone(&catalog.releases()[&later]);
            Arc::make_mut(&mut release).body.disabled = true;
            catalog.apply(&CatalogChange::Put(Object::Release(release)));
            allows(&Snapshot::of(&catalog, snapshot.stamp()), request, now, wanted)
        }
        Some(_) | None => false,
    }
}

/// A check that gets an offer from `state`, but not from the approved catalog.
fn unapproved_offer(approved: &Catalog, state: &State) -> Option<String> {
    let [approved, current] =
        [approved, state.catalog()].map(|catalog| Snapshot::of(catalog, Stamp { config_version: 1, ..Stamp::default() }));
    for (cohort, device, mode) in [
        ("stable", "d0", Mode::Background),
        ("beta", "d1", Mode::Background),
        ("stable", "d7", Mode::Interactive),
        ("beta", "d8", Mode::Interactive),
    ] {
        for (number, now) in (0..9).flat_map(|number| [0, 1].map(|days| (number, state.log_time().plus(Span::from_days(days))))) {
            let (release, version, attributes) = (format!("r{number}"), number.to_string(), [("cohort", cohort), ("fd", "fd0")]);
            let base = Request { product: "os", device: Some(device), attributes: &attributes, mode, ..Request::default() };
            // No device runs a draft.
            let is_published = approved.catalog().releases().get(release.as_str()).is_some_and(|stored| stored.body.linked);
            for request in
                [Request { release: is_published.then_some(&release), ..base }, Request { version: Some(&version), ..base }]
            {
                if let Some(new) = offer(&current, &request, now).filter(|new| !allows(&approved, &request, now, new)) {
                    return Some(format!("{request:?} gets {new:?}"));
                }
            }
        }
    }
    None
}

/// Each would weaken a guard or invent a person.
pub fn escalations() -> Vec<Command> {
    let enrolment = Enrolment {
        batch: BatchId::new("b").unwrap(),
        hash: Digest([1; 32]),
        count: 1,
        expires_at: Timestamp::from_secs(1 << 32),
    };
    let changes = [
        grant("carol", Role::Admin, person("carol")),
        grant("alice-2", Role::Admin, person("carol")),
        TrustChange::PutRule(rule()),
        TrustChange::Permit(Permit { action: "join".to_owned(), product: None, role: Role::Admin }),
        guard(ProductChange::Review(false)),
        guard(ProductChange::Identity(IdentityMode::Reports)),
        guard(ProductChange::AddIssuer(PublicKey([1; 32]))),
        guard(ProductChange::OpenEnrolment { enrolment, issuers: [].into() }),
    ];
    let theft = Command::Token(TokenChange { name: principal("bob"), grant: Some((Digest([2; 32]), Role::Admin)) });
    changes.into_iter().map(Command::from).chain([Command::Batch(vec![theft.clone()]), theft]).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn one_owner_causes_no_offer_that_was_not_approved(history in moves(50), attempts in moves(60), mut escalations in Just(escalations()).prop_shuffle()) {
        let mut team = Team::under_review(history);
        let approved = team.state.catalog().clone();
        for attempt in attempts {
            team.secs += attempt.secs;
            let before = team.state.config_version();
            for command in escalations.pop().into_iter().chain([attempt.command]) {
                let who = if attempt.who == "ops" { "alice" } else { "ci" };
                if team.send(who, command) == Err(Code::ReviewRequired) {
                    let approval = TrustChange::Approve(team.state.applied_index());
                    for token in ["alice", "alice-2", "ci", "carol"] {
                        team.send(token, approval.clone()).ok();
                    }
                }
            }
            if team.state.config_version() != before {
                prop_assert_eq!(unapproved_offer(&approved, &team.state), None);
            }
        }
        // Nor can the owner make the controller publish.
        for number in 0..8 {
            let of = |catalog: &Catalog| (catalog.releases().get(&release_id(number)).cloned(), catalog.policies().get(&release_id(number)).cloned());
            let is_draft = of(team.state.catalog()).0.is_some_and(|release| !release.body.linked && !release.body.disabled);
            let is_own = is_draft && of(team.state.catalog()) != of(&approved);
            prop_assert!(!is_own || step(&mut team, number, StepAction::Fire).is_err());
        }
    }
}

#[test]
fn the_second_person_executes_a_proposal_and_the_property_sees_its_offer() {
    let mut team = Team::under_review(Vec::new());
    let (before, publish) = (
        team.state.catalog().clone(),
        Command::Batch(vec![transition(2, PUBLISH), transition(2, Verb::Advance { domain: None })]),
    );
    let approval = team.propose("alice", publish.clone());
    assert_eq!(team.propose("alice-2", publish), approval, "a repeated command finds its proposal");
    assert_eq!(["alice", "alice-2", "ci"].map(|who| team.send(who, approval.clone())), [Err(Code::Forbidden); 3]);
    assert_eq!(*team.state.catalog(), before);
    team.state = State::from_parts(team.state.parts()).unwrap();
    assert_eq!([(); 2].map(|()| team.send("bob", approval.clone())), [Ok(()); 2]);
    assert!(unapproved_offer(&before, &team.state).is_some());
}

#[test]
fn a_machine_needs_two_people_and_stops_need_nobody() {
    let mut team = Team::under_review(Vec::new());
    let approval = team.propose("ci", transition(2, PUBLISH));
    for (who, state) in [("alice", RolloutState::Draft), ("bob", RolloutState::Active)] {
        team.send(who, approval.clone()).unwrap();
        assert_eq!(team.state.catalog().releases()["r2"].body.rollout.state, state);
    }
    let freeze = Spec::Hold(HoldSpec::new(HoldId::new("h").unwrap(), crate::world::os(), HoldScope::Product, HoldKind::Freeze));
    let recall = Spec::Bundle(Bundle { state: BundleState::Recalled, ..bundle(2) });
    for stop in [transition(2, Verb::Pause), transition(2, WITHDRAW), put(freeze), put(recall)] {
        assert_eq!(team.send("ci", stop.clone()), Ok(()), "{stop:?}");
    }
    let revoke = Command::from(guard(ProductChange::RevokeBatch(BatchId::new("b").unwrap())));
    assert_eq!([team.send("ci", revoke.clone()), team.send("alice", revoke)], [Err(Code::Forbidden), Ok(())]);
}

#[test]
fn a_pipeline_revokes_ten_devices_a_day() {
    let mut team = Team::under_review(Vec::new());
    let revoke = |number: u32| {
        Command::from(guard(ProductChange::RevokeDevices(
            [tidegate_model::DeviceKey::new(&format!("d{number}")).unwrap()].into(),
        )))
    };
    (0..10).for_each(|number| team.send("ci", revoke(number)).unwrap());
    assert_eq!([team.send("ci", revoke(10)), team.send("alice", revoke(10))], [Err(Code::Forbidden), Ok(())]);
    team.secs += 86_401;
    assert_eq!(team.send("ci", revoke(11)), Ok(()));
}

#[test]
fn escalations_and_triggers_are_proposals() {
    let mut team = Team::under_review(Vec::new());
    let trigger = put(Spec::Policy(Policy { trigger: Trigger::After(release_id(0)), ..Policy::implicit(release_id(2)) }));
    for command in escalations().into_iter().chain([trigger]) {
        assert_eq!(team.send("alice", command.clone()), Err(Code::ReviewRequired), "{command:?}");
    }
}

#[test]
fn reverting_enabling_and_editing_a_published_release_are_proposals() {
    let mut team = Team::under_review(Vec::new());
    let approval = team.propose("alice", transition(2, PUBLISH));
    team.send("bob", approval).unwrap();
    team.send("ci", transition(2, Verb::Disable)).unwrap();
    let edit = |spec| put(Spec::Release(Box::new(spec)));
    team.propose("ci", edit(ReleaseSpec { disabled: Some(false), ..release(2, 2) }));
    team.propose("ci", edit(ReleaseSpec { required: true, ..release(2, 2) }));
    team.propose(
        "ci",
        transition(2, Verb::Withdraw { revert_to: Some(release_id(0)), revert_share: Ppm::EVERYBODY, open_barrier: false }),
    );
}

#[test]
fn a_proposal_lapses_with_time_its_objects_and_its_token() {
    let causes: [fn(&mut Team); 4] = [
        |team| team.secs += 86_400,
        |team| team.send("ci", put(Spec::Policy(Policy::implicit(release_id(2))))).unwrap(),
        |team| team.send("bob", Command::Token(TokenChange { name: principal("alice"), grant: None })).unwrap(),
        |team| team.send("ci", TrustChange::Reject(team.state.applied_index())).unwrap(),
    ];
    for (number, cause) in causes.iter().enumerate() {
        let mut team = Team::under_review(Vec::new());
        let approval = team.propose("alice", transition(2, PUBLISH));
        cause(&mut team);
        assert_eq!(team.send("bob", approval), Err(Code::Conflict), "cause {number}");
    }
}

#[test]
fn an_approver_needs_the_role_and_scope_of_the_change() {
    let mut team = Team::after(Vec::new());
    team.send("alice", grant("operator", Role::Operate, person("carol"))).unwrap();
    team.send(
        "alice",
        grant("scoped", Role::Admin, tidegate_model::TokenTerms { products: [crate::world::os()].into(), ..person("carol") }),
    )
    .unwrap();
    let approval = team.propose("alice", guard(ProductChange::Review(true)));
    assert_eq!(
        ["operator", "scoped", "bob"].map(|who| team.send(who, approval.clone())),
        [Err(Code::Forbidden), Err(Code::Forbidden), Ok(())]
    );
}

#[test]
fn a_permit_serves_its_owner_for_a_short_time() {
    let mut team = Team::under_review(Vec::new());
    let permit = TrustChange::Permit(Permit { action: "remove node 3".to_owned(), product: None, role: Role::Admin });
    let approval = team.propose("alice", permit.clone());
    team.send("bob", approval).unwrap();
    assert_eq!(["alice", "alice", "bob"].map(|who| team.send(who, permit.clone())), [Ok(()), Ok(()), Err(Code::ReviewRequired)]);
    team.secs += 600;
    team.propose("alice", permit);
}

#[test]
fn a_proposal_that_only_appends_stages_outlasts_an_advance_but_not_a_failure() {
    let gated = |name, share| {
        let gate = Gate { bake: Span::ZERO, ..Gate::default() };
        Stage { gate: Some(gate), ..stage(name, crate::world::share(share)) }
    };
    let policy = |stages: &[Stage]| put(Spec::Policy(Policy { stages: stages.to_vec(), ..Policy::implicit(release_id(2)) }));
    let (first, second, added) = (gated("a", 10), gated("b", 20), gated("c", 50));
    let (appended, edited) = ([first.clone(), second.clone(), added.clone()], [first.clone(), added]);
    let pass = StepAction::Pass { domain: None, evidence: Evidence::default() };
    let fail = StepAction::Fail { domain: None, reason: "GATE_FAILED".to_owned(), evidence: Evidence::default() };
    for (stages, verdict, expected) in
        [(&appended[..], &pass, Ok(())), (&appended, &fail, Err(Code::Conflict)), (&edited, &pass, Err(Code::Conflict))]
    {
        let mut team = Team::under_review(Vec::new());
        team.send("ci", policy(&[first.clone(), second.clone()])).unwrap();
        for command in [guard(ProductChange::Identity(IdentityMode::Reports)).into(), transition(2, PUBLISH)] {
            let approval = team.propose("alice", command);
            team.send("bob", approval).unwrap();
        }
        let approval = team.propose("alice", policy(stages));
        step(&mut team, 2, StepAction::Settle { domain: None }).unwrap();
        step(&mut team, 2, verdict.clone()).unwrap();
        assert_eq!(team.send("bob", approval), expected, "{verdict:?}");
    }
}

#[test]
fn a_gate_passes_by_itself_only_with_proven_devices() {
    let mut team = Team::under_review(Vec::new());
    let stages = vec![Stage { gate: Some(Gate { bake: Span::ZERO, ..Gate::default() }), ..stage("a", Exposure::All) }];
    team.send("ci", put(Spec::Policy(Policy { stages, ..Policy::implicit(release_id(2)) }))).unwrap();
    let approval = team.propose("alice", transition(2, PUBLISH));
    team.send("bob", approval).unwrap();
    step(&mut team, 2, StepAction::Settle { domain: None }).unwrap();
    let pass = StepAction::Pass { domain: None, evidence: Evidence::default() };
    assert_eq!(step(&mut team, 2, pass.clone()), Err(Code::IllegalTransition));
    let approval = team.propose("alice", guard(ProductChange::Identity(IdentityMode::Reports)));
    team.send("bob", approval).unwrap();
    assert_eq!(step(&mut team, 2, pass), Ok(()));
}
