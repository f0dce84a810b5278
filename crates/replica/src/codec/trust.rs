//! The trust state as snapshot records. A cluster that uses none of it writes none.

use std::sync::Arc;

use bytes::Bytes;
use tidegate_machine::Trust;
use tidegate_model::{Digest, LoginRule, Principal, Proposal, RetentionChange, RollbackSettingsChange, Timestamp};
use tidegate_proto::convert::{command_in, command_out};
use tidegate_proto::storage::v1::trust_record::Kind;
use tidegate_proto::storage::v1::{NamedTerms, ProposedCommand, StateExtension, TrustRecord, UsedJwt};
use tidegate_proto::types::v1::{self as types, GuardedProduct};

pub(super) fn records(trust: &Trust) -> impl Iterator<Item = TrustRecord> {
    let terms = trust
        .terms
        .iter()
        .map(|(name, terms)| Kind::Terms(NamedTerms { name: name.to_string(), terms: Some((&**terms).into()) }));
    let jwt = |(digest, at): (&Digest, &Timestamp)| UsedJwt {
        digest: Bytes::copy_from_slice(&digest.0),
        expires_at_ms: at.as_millis(),
    };
    terms
        .chain(trust.rules.values().map(|rule| Kind::Rule(rule.into())))
        .chain(trust.used_jwts.iter().map(jwt).map(Kind::UsedJwt))
        .chain(trust.requires_edge_role.then_some(Kind::RequiresEdgeRole(true)))
        .chain(trust.products.iter().map(|(product, trust)| Kind::Product(GuardedProduct::new(product, trust))))
        .chain(trust.proposals.values().map(|proposal| Kind::Proposal(proposal_out(proposal))))
        .map(|kind| TrustRecord { kind: Some(kind) })
}

fn proposal_out(proposal: &Proposal) -> types::Proposal {
    types::Proposal { command: proposal.command.as_ref().and_then(|command| command_out(command).0), ..proposal.into() }
}

/// What the released records cannot hold. They follow those.
pub(super) fn extensions(trust: &Trust) -> impl Iterator<Item = StateExtension> {
    let settings = trust.rollbacks.iter().map(|(product, settings)| {
        let mut record = StateExtension::default();
        record.rollback_settings = Some((&RollbackSettingsChange { product: product.clone(), settings: *settings }).into());
        record
    });
    let commands = trust.proposals.values().filter_map(|proposal| {
        let (mut record, mut proposed) = (StateExtension::default(), ProposedCommand::default());
        (proposed.proposal, proposed.command) = (proposal.id, Some(command_out(proposal.command.as_ref()?).1?));
        record.proposed_command = Some(proposed);
        Some(record)
    });
    let retention = trust.retention.iter().map(|(product, rule)| {
        let mut record = StateExtension::default();
        record.retention = Some((&RetentionChange { product: product.clone(), rule: Some(*rule) }).into());
        record
    });
    settings.chain(retention).chain(commands)
}

pub(super) fn add_extension(trust: &mut Trust, record: StateExtension) -> Result<(), Box<dyn std::error::Error>> {
    if let Some(change) = record.rollback_settings {
        let RollbackSettingsChange { product, settings } = change.try_into()?;
        trust.rollbacks.insert(product, settings);
        return Ok(());
    }
    if let Some(change) = record.retention {
        let RetentionChange { product, rule } = change.try_into()?;
        trust.retention.insert(product, rule.ok_or("a retention has no rule")?);
        return Ok(());
    }
    let proposed = record.proposed_command.ok_or(tidegate_proto::RecordError::UnknownKind)?;
    let proposal = trust.proposals.get_mut(&proposed.proposal).ok_or("a command belongs to no proposal")?;
    Arc::make_mut(proposal).command = Some(command_in((None, proposed.command))?);
    Ok(())
}

pub(super) fn add(trust: &mut Trust, record: TrustRecord) -> Result<(), Box<dyn std::error::Error>> {
    match record.kind.ok_or("a trust record is of a kind that this build does not know")? {
        Kind::Terms(NamedTerms { name, terms }) => {
            trust.terms.insert(Principal::new(&name)?, Arc::new(terms.ok_or("terms are missing")?.try_into()?));
        }
        Kind::Rule(rule) => {
            let rule = LoginRule::try_from(rule)?;
            trust.rules.insert(rule.name.clone(), rule);
        }
        Kind::UsedJwt(UsedJwt { digest, expires_at_ms }) => {
            trust.used_jwts.insert(Digest(digest[..].try_into()?), Timestamp::from_millis(expires_at_ms));
        }
        Kind::RequiresEdgeRole(is_on) => trust.requires_edge_role = is_on,
        Kind::Product(row) => trust.products.extend([row.into_row()?]),
        Kind::Proposal(proposal) => {
            trust.proposals.insert(proposal.id, Arc::new(Proposal::try_from(proposal)?));
        }
    }
    Ok(())
}
