//! The frozen samples of trust commands and trust state.

use prost::Message as _;
use tidegate_model::{
    BatchId, Command, DeviceKey, Digest, Enrolment, IdentityMode, Login, LoginRule, MetadataUpdate, ObjectRef, OnlineMetadata,
    Owner, Permit, Principal, ProductChange, ProductId, ProductTrust, Proposal, ProposalState, PublicKey, Repository, Role,
    SignedTargets, Span, Timestamp, TokenGrant, TokenTerms, TrustChange,
};
use tidegate_proto::storage::v1::trust_record::Kind;
use tidegate_proto::storage::v1::{NamedTerms, StateRecord, TrustRecord, UsedJwt, state_record};
use tidegate_proto::types::v1 as wire;

use crate::frozen_samples::frozen;

const AT: Timestamp = Timestamp::from_secs(1_800_000_000);
const HASH: Digest = Digest([1; 32]);
const KEY: PublicKey = PublicKey([2; 32]);

fn os() -> ProductId {
    ProductId::new("os").unwrap()
}

fn name() -> Principal {
    Principal::new("ops").unwrap()
}

fn terms() -> TokenTerms {
    TokenTerms {
        products: [os()].into(),
        owner: Some(Owner { name: "alice".into(), is_person: true }),
        expires_at: Some(AT),
        is_edge: true,
        rule: Some(name()),
    }
}

fn rule() -> LoginRule {
    let (issuer, audience, claims) = ("issuer".into(), "audience".into(), [("sub".into(), "alice".into())].into());
    LoginRule {
        name: name(),
        issuer,
        audience,
        claims,
        role: Role::Operate,
        products: [os()].into(),
        is_person: true,
        lifetime: Span::from_secs(900),
    }
}

fn enrolment() -> Enrolment {
    Enrolment { batch: BatchId::new("b1").unwrap(), hash: HASH, count: 5, expires_at: AT }
}

fn repository() -> Repository {
    let targets = SignedTargets {
        json: "targets".into(),
        ids: [HASH].into(),
        expires_at: AT,
        root_expires_at: AT.plus(Span::from_days(1)),
    };
    let online = OnlineMetadata { version: 4, snapshot: "snapshot".into(), timestamp: "timestamp".into(), expires_at: AT };
    Repository { roots: vec!["root".into()], targets, online }
}

/// The audit chain hashes a command's digest and text, so they are frozen too.
#[test]
fn trust_commands_are_read() {
    let Repository { roots, targets, online } = repository();
    let of_product = [
        ProductChange::Review(true),
        ProductChange::Identity(IdentityMode::Reports),
        ProductChange::AddIssuer(KEY),
        ProductChange::RevokeIssuer(KEY),
        ProductChange::RevokeBatch(enrolment().batch),
        ProductChange::RevokeDevices([DeviceKey::new("d1").unwrap()].into()),
        ProductChange::OpenEnrolment { enrolment: enrolment(), issuers: [KEY].into() },
        ProductChange::CloseEnrolment(enrolment().batch),
        ProductChange::Metadata(MetadataUpdate { expected_version: 3, roots, targets: Some(targets), online }),
        ProductChange::StopSigning,
        ProductChange::ReinstateDevices([DeviceKey::new("d1").unwrap()].into()),
    ];
    let mut changes = vec![
        TrustChange::Token(TokenGrant { name: name(), hash: Some(HASH), role: Role::Read, terms: terms() }),
        TrustChange::PutRule(rule()),
        TrustChange::DeleteRule(name()),
        TrustChange::Login(Login {
            rule: rule(),
            name: name(),
            hash: HASH,
            subject: "alice".into(),
            jwt: Digest([3; 32]),
            jwt_expires_at: AT,
        }),
        TrustChange::Logout,
        TrustChange::RequireEdgeRole(true),
        TrustChange::Permit(Permit { action: "forget".into(), product: Some(os()), role: Role::Operate }),
        TrustChange::Approve(7),
        TrustChange::Reject(8),
    ];
    changes.extend(of_product.map(|change| TrustChange::Product { product: os(), change }));
    let commands: Vec<_> = changes.into_iter().map(Command::from).collect();
    let audited = |command: &Command| format!("{} {}", command.digest(), command.as_trust().unwrap()).into_bytes();
    let messages = frozen("trust-commands-v1", || {
        commands.iter().flat_map(|command| [wire::Command::from(command).encode_to_vec(), audited(command)]).collect()
    });
    for (number, command) in commands.iter().enumerate() {
        assert_eq!(Command::try_from(wire::Command::decode(&*messages[2 * number]).unwrap()).as_ref(), Ok(command));
        assert_eq!(messages[2 * number + 1], audited(command));
    }
}

#[test]
fn trust_state_is_read() {
    let trust = ProductTrust {
        revision: 9,
        review: true,
        identity: IdentityMode::All,
        issuers: [KEY].into(),
        revoked_issuers: [PublicKey([4; 32])].into(),
        revoked_batches: [enrolment().batch].into(),
        revoked_devices: [("d1".into(), AT)].into(),
        enrolments: vec![enrolment()],
        repository: Some(repository()),
    };
    let proposal = Proposal {
        id: 7,
        command: Some(TrustChange::Logout.into()),
        action: "action".into(),
        proposer: name(),
        owner: "alice".into(),
        role: Role::Operate,
        products: [os()].into(),
        objects: [ObjectRef::Product(os())].into(),
        approvals: [("bob".into(), name())].into(),
        expires_at: AT,
        state: ProposalState::Lapsed,
        note: "note".into(),
    };
    let (row, stored) = (wire::GuardedProduct::new(&os(), &trust), wire::Proposal::from(&proposal));
    assert_eq!((row.clone().into_row().unwrap(), stored.clone().try_into()), ((os(), trust.into()), Ok(proposal)));
    let kinds = [
        Kind::Terms(NamedTerms { name: "ops".into(), terms: Some((&terms()).into()) }),
        Kind::Rule((&rule()).into()),
        Kind::UsedJwt(UsedJwt { digest: HASH.0.to_vec().into(), expires_at_ms: AT.as_millis() }),
        Kind::RequiresEdgeRole(true),
        Kind::Product(row),
        Kind::Proposal(stored),
    ];
    let records = kinds.map(|kind| StateRecord { kind: Some(state_record::Kind::Trust(TrustRecord { kind: Some(kind) })) });
    let messages = frozen("trust-records-v1", || records.iter().map(StateRecord::encode_to_vec).collect());
    assert_eq!(Vec::from_iter(messages.iter().map(|message| StateRecord::decode(&**message).unwrap())), records);
}
