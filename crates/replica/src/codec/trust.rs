//! The trust state as snapshot records. A cluster that uses none of it writes none.

use std::sync::Arc;

use bytes::Bytes;
use tidegate_machine::Trust;
use tidegate_model::{Digest, LoginRule, Principal, Proposal, Timestamp};
use tidegate_proto::storage::v1::trust_record::Kind;
use tidegate_proto::storage::v1::{NamedTerms, TrustRecord, UsedJwt};
use tidegate_proto::types::v1::GuardedProduct;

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
        .chain(trust.proposals.values().map(|proposal| Kind::Proposal((&**proposal).into())))
        .map(|kind| TrustRecord { kind: Some(kind) })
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
