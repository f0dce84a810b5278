//! Round trips of states and results, and corrupt input.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::io;

use proptest::prelude::*;
use tidegate_consensus::Frozen;
use tidegate_machine::{Genesis, State};
use tidegate_model::{
    Command, Digest, Document, Entry, FleetLimitOverrides, FleetLimitsChange, Principal, ProductId, RequestId, Role, Seed,
    SettingsChange, Timestamp, TokenChange, Transition, Verb,
};
use tidegate_proto::types::v1 as types;

use super::result::result_in;
use super::*;

const CLUSTER: u128 = 7;

fn document(spec: types::document::Spec) -> Document {
    types::Document { expected_version: None, spec: Some(spec) }.try_into().unwrap()
}

/// A state with several object kinds, tokens, settings, changes, and both outcomes and rejections in its request table.
fn state(releases: usize) -> State {
    let mut state = State::new(Genesis { version_base: 100, epoch: 3, bare_signatures: false });
    let mut index = 0;
    let mut apply = |command: Command, principal: &str| {
        index += 1;
        let entry = Entry {
            proposed_at: Timestamp::from_secs(1_700_000_000 + index),
            principal: Principal::new(principal).unwrap(),
            auth_epoch: 9,
            request_id: RequestId::new(&format!("q{index}")).unwrap(),
            seed: Seed([index as u8; 32]),
            command,
        };
        let index = u64::try_from(index).unwrap();
        tidegate_machine::apply(&mut state, index, &entry).result.map_err(|rejection| rejection.to_string())
    };
    let product = types::Product {
        id: "os".into(),
        version_scheme: types::VersionScheme::Semver.into(),
        allow_unregistered: true,
        ..Default::default()
    };
    let cohort = types::Cohort { id: "stable".into(), product: "os".into(), ..Default::default() };
    let mut documents = vec![document(types::document::Spec::Product(product)), document(types::document::Spec::Cohort(cohort))];
    for number in 0..releases {
        let (id, version) = (format!("b{number}"), format!("1.{number}.0"));
        let bundle = types::Bundle { id: id.clone(), product: "os".into(), version: Some(version.clone()), ..Default::default() };
        documents.push(document(types::document::Spec::Bundle(bundle)));
        let release = types::ReleaseSpec {
            id: format!("r{number}"),
            product: "os".into(),
            cohort: "stable".into(),
            bundle: id,
            version: Some(version),
            ..Default::default()
        };
        documents.push(document(types::document::Spec::Release(release)));
    }
    apply(Command::Apply(documents), "anonymous").unwrap();
    let transition = |verb| {
        let release = tidegate_model::ReleaseId::new("r0").unwrap();
        Command::Transition(Transition { release, expected_version: None, reason: None, verb })
    };
    if releases > 0 {
        apply(transition(Verb::Publish { supersede: false, insert_unphased: false }), "anonymous").unwrap();
        apply(transition(Verb::Resume { acknowledge: false }), "anonymous").unwrap_err();
    }
    let settings = SettingsChange { history_versions_max: Some(50), ..SettingsChange::default() };
    apply(Command::Settings(settings), "anonymous").unwrap();
    for product in [None, Some(ProductId::new("os").unwrap())] {
        let overrides = FleetLimitOverrides { quota_bytes: Some(1 << 20), ..FleetLimitOverrides::default() };
        let fleet_limits = Some(FleetLimitsChange { product, overrides });
        apply(Command::Settings(SettingsChange { fleet_limits, ..SettingsChange::default() }), "anonymous").unwrap();
    }
    let token = TokenChange { name: Principal::new("root").unwrap(), grant: Some((Digest([5; 32]), Role::Admin)) };
    apply(Command::Token(token), "anonymous").unwrap();
    state
}

fn records(state: &State) -> Vec<Vec<u8>> {
    let mut records = Vec::new();
    let frozen = FrozenState::new(state.clone(), CLUSTER);
    frozen
        .write(&mut |record| {
            records.push(record.to_vec());
            Ok(())
        })
        .unwrap();
    records
}

fn read(records: Vec<Vec<u8>>) -> Result<State, String> {
    let mut records = records.into_iter().map(Ok::<_, io::Error>);
    read_state(&mut records, CLUSTER).map_err(|error| error.to_string())
}

/// P-03: a state that went through a snapshot is the same state.
#[test]
fn p_03_a_state_survives_its_snapshot() {
    for releases in [0, 1, 30] {
        let state = state(releases);
        let again = read(records(&state)).unwrap();
        assert_eq!(again.digest(), state.digest());
        assert_eq!(again.catalog(), state.catalog());
        assert_eq!(again.requests(), state.requests());
        assert_eq!(again.changes(), state.changes());
        assert_eq!(again.tokens(), state.tokens());
        assert_eq!(again.settings(), state.settings());
        assert_eq!(again.fleet_limit_table(), state.fleet_limit_table());
        assert_eq!((again.epoch(), again.config_version()), (3, state.config_version()));
        assert_eq!(records(&again), records(&state));
    }
}

#[test]
fn rollback_settings_and_a_proposed_rollback_survive_a_snapshot() {
    let mut parts = state(2).parts();
    let settings = tidegate_model::RollbackSettings { is_automatic: true, ..Default::default() };
    parts.trust.rollbacks.insert(ProductId::new("os").unwrap(), settings);
    let release = |id| tidegate_model::ReleaseId::new(id).unwrap();
    let rollback = tidegate_model::Rollback {
        release: release("r1"),
        to: release("r0"),
        others: Vec::new(),
        acknowledge: false,
        reason: None,
    };
    let stored =
        types::Proposal { id: 7, proposer: "root".into(), role: "operate".into(), state: "open".into(), ..Default::default() };
    let proposal = tidegate_model::Proposal { command: Some(Command::Rollback(rollback)), ..stored.try_into().unwrap() };
    parts.trust.proposals.insert(7, proposal.into());
    let state = State::from_parts(parts).unwrap();
    assert_eq!(read(records(&state)).unwrap().trust(), state.trust());
}

#[test]
fn applied_fields_survive_a_snapshot() {
    let (mut parts, product) = (state(0).parts(), tidegate_model::ObjectRef::Product(ProductId::new("os").unwrap()));
    let fields =
        tidegate_model::AppliedFields { fields: [tidegate_model::Field::Protocols].into(), attributes: ["env".into()].into() };
    parts.applied.set(&product, fields.clone());
    let again = read(records(&State::from_parts(parts).unwrap())).unwrap().parts();
    assert_eq!(Vec::from_iter(again.applied.iter()), [(&product, &fields)]);
}

#[test]
fn incomplete_and_foreign_snapshots_are_refused_by_name() {
    let complete = records(&state(3));
    let check = |records: Vec<Vec<u8>>, expected: &str| {
        let error = read(records).unwrap_err();
        assert!(error.contains(expected), "{error}");
    };
    check(Vec::new(), "no meta record");
    check(complete[1..].to_vec(), "the meta record must come first");
    check([&complete[..1], &complete[..1]].concat(), "duplicate meta record");
    check(complete[..1].to_vec(), "there are no settings");
    // A missing object changes the digest; a duplicate is rejected immediately.
    let object = complete.iter().position(|record| record[0] == 4 << 3 | 2).unwrap();
    let without: Vec<_> = [&complete[..object], &complete[object + 1..]].concat();
    check(without, "the objects have digest");
    check([&complete[..=object], &complete[object..]].concat(), "duplicate object");
    check(vec![vec![0xff; 9]], "record 0 cannot be decoded");
    let foreign = read_state(&mut complete.into_iter().map(Ok), CLUSTER + 1).unwrap_err();
    assert!(foreign.to_string().contains("another cluster"), "{foreign}");
}

#[test]
fn results_round_trip() {
    let state = state(2);
    let mut outcomes = 0;
    for request in state.requests().iter() {
        let (_, record) = request.as_ref();
        let bytes = prost::Message::encode_to_vec(&result_out(&record.result));
        assert_eq!(result_in(decode_result(&bytes).unwrap()).unwrap(), record.result);
        outcomes += usize::from(record.result.is_ok());
    }
    assert!(outcomes > 0 && outcomes < state.requests().len(), "covers outcomes and rejections");
}

proptest! {
    /// Corrupt records never cause a panic or a silently different catalog.
    #[test]
    fn damaged_records_are_refused(record in 0..200_usize, byte in any::<prop::sample::Index>(), bit in 0..8_u8) {
        let state = state(4);
        let mut records = records(&state);
        let record = record % records.len();
        let at = byte.index(records[record].len());
        records[record][at] ^= 1 << bit;
        if let Ok(read) = read(records) {
            prop_assert_eq!(read.catalog().digest(), state.catalog().digest());
        }
    }

    #[test]
    fn decoding_arbitrary_bytes_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
        let _entry = decode_entry(&bytes).is_ok();
        let _response = decode_response(&bytes).is_some();
        let _result = decode_result(&bytes).map(result_in).is_ok();
        let _state = read(vec![bytes]).is_ok();
    }
}
