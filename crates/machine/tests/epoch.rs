//! A new epoch goes on from the state of an old one, above everything that the old one handed out.

use tidegate_machine::limits::{CONFIG_VERSION_MAX, VERSION_LEAP};
use tidegate_machine::{EpochError, NewEpoch, Origin, Precautions, State, apply, begin_epoch};
use tidegate_model::{Command, RequestId, RolloutState, Span, Spec, Timestamp, Transition, Verb};

use crate::world::{GENESIS, beginning, bundle, document, entry, principal, release_id, staging};

fn old() -> State {
    let mut state = State::new(GENESIS);
    for (index, command) in [(1, beginning()), (2, staging())] {
        apply(&mut state, index, &entry(index, 0, "ops", &format!("q{index}"), command)).result.unwrap();
    }
    state
}

fn new(epoch: u64) -> NewEpoch {
    NewEpoch {
        epoch,
        origin: Origin::Restored,
        at: Timestamp::from_secs(1),
        principal: principal("offline"),
        request_id: RequestId::new("restore").unwrap(),
        reason: "a test".to_owned(),
        as_of: Timestamp::from_secs(1),
        precautions: Precautions::default(),
    }
}

#[test]
fn everything_but_the_versions_is_as_it_was_and_the_audit_knows() {
    let old = old();
    let (next, applied) = begin_epoch(&old, &new(GENESIS.epoch + 1)).unwrap();
    let record = applied.audit;
    assert_eq!(next.catalog().digest(), old.catalog().digest());
    assert_eq!(next.requests(), old.requests(), "repeated requests still hear their answers");
    assert_eq!(next.epoch(), GENESIS.epoch + 1);
    assert_eq!(next.applied_index(), old.applied_index() + 1);
    assert!(next.config_version() > old.config_version() + VERSION_LEAP);
    assert_eq!(next.log_time(), old.log_time(), "time does not go back");
    assert!(next.changes().is_empty());
    assert_eq!(next.changes().floor(), next.config_version(), "nobody follows across epochs");
    assert_eq!((record.number, record.index), (old.audit().count + 1, next.applied_index()));
    assert_eq!(record.head, record.chain(old.audit().head), "the chain goes on");
    assert_eq!(next.audit().head, record.head);

    // A snapshot of it can be read, and the next write is above it.
    let mut read = State::from_parts(next.parts()).unwrap();
    assert_eq!(read.digest(), next.digest());
    let before = read.config_version();
    let index = read.applied_index() + 1;
    let bundle = Command::Apply(vec![document(Spec::Bundle(bundle(9)))]);
    apply(&mut read, index, &entry(index, 0, "ops", "later", bundle)).result.unwrap();
    assert_eq!(read.config_version(), before + 1);
}

/// However often one old state is brought back, no config version is handed out twice.
#[test]
fn each_epoch_from_one_state_has_versions_of_its_own() {
    let old = old();
    let versions: Vec<u64> =
        (1..20).map(|raise| begin_epoch(&old, &new(GENESIS.epoch + raise)).unwrap().0.config_version()).collect();
    assert!(versions.windows(2).all(|pair| pair[1] - pair[0] == VERSION_LEAP), "{versions:?}");
}

#[test]
fn an_epoch_is_raised_and_not_too_far() {
    for wanted in [0, GENESIS.epoch] {
        let error = begin_epoch(&old(), &new(wanted)).unwrap_err();
        assert_eq!(error, EpochError::NotRaised { wanted, present: GENESIS.epoch });
    }
    for wanted in [CONFIG_VERSION_MAX / VERSION_LEAP + GENESIS.epoch, u64::from(u32::MAX), u64::MAX] {
        let error = begin_epoch(&old(), &new(wanted)).unwrap_err();
        assert!(matches!(error, EpochError::TooFar { .. }), "{wanted}: {error}");
    }
}

#[test]
fn rollouts_are_paused_as_of_the_backup_and_every_product_is_frozen() {
    let mut old = old();
    let verb = Verb::Publish { supersede: false, insert_unphased: false };
    let publish = Transition { release: release_id(2), expected_version: None, reason: None, verb };
    apply(&mut old, 3, &entry(3, 0, "ops", "q3", Command::Transition(publish))).result.unwrap();
    let as_of = old.log_time().plus(Span::from_secs(60));
    let precautions = Precautions { pause_rollouts: true, freeze: true, ..Precautions::default() };
    let new = NewEpoch { as_of, at: as_of.plus(Span::from_secs(86_400)), precautions, ..new(GENESIS.epoch + 1) };
    let (next, applied) = begin_epoch(&old, &new).unwrap();

    let active = old.catalog().releases().iter().filter(|(_, stored)| stored.body.rollout.state == RolloutState::Active);
    let paused: Vec<_> = active.map(|(id, _)| &next.catalog().releases()[id].body.rollout).collect();
    assert!(!paused.is_empty());
    assert!(paused.iter().all(|rollout| (rollout.state, rollout.paused_at) == (RolloutState::Paused, Some(as_of))));
    let products = old.catalog().products().len();
    assert_eq!(next.catalog().holds().len(), old.catalog().holds().len() + products);
    assert_eq!(applied.audit.objects.len(), paused.len() + products);
    assert!(applied.audit.reason.unwrap().ends_with("; paused the active rollouts; froze all products"));
    assert_eq!(State::from_parts(next.parts()).unwrap().digest(), next.digest());
}
