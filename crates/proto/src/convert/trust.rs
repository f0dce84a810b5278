//! `trust.proto`, and proposals.

use std::sync::Arc;

use prost::bytes::Bytes;
use tidegate_model::{BatchId, Command, Digest, IdentityMode, Invalid, ProductId, ProductTrust, ProposalState, PublicKey, Role};

use super::fields::{Field, array, inner, must, text};
use super::message::{field, message, required};
use super::oneof::oneof;
use crate::error::Malformed;
use crate::types::v1 as wire;

field! { Digest: Bytes, PublicKey: Bytes => |value| Bytes::copy_from_slice(&value.0), |field, bytes| array(field, &bytes).map(Self) }
field! { BatchId: String => |id| id.to_string(), |field, value| text(field, &value, Self::new) }
field! { Command: wire::Command => |value| value.into(), |field, value| inner(field, value) }
field! {
    Role: String, IdentityMode: String, ProposalState: String => |value| value.as_str().to_owned(),
    |field, value| text(field, &value, |name| {
        Self::parse(name).ok_or_else(|| Invalid::new(field, name, format!("must be one of {}", Self::ALL.map(Self::as_str).join(", "))))
    })
}

message! {
    Owner { name, is_person }
    TokenTerms { products, owner, expires_at as expires_at_ms, is_edge, rule }
    TokenGrant { name, hash as sha256, role, terms = Ok(Default::default()) }
    LoginRule { name, issuer, audience, claims, role, products, is_person, lifetime as lifetime_ms }
    Login { rule = required(), name, hash as sha256, subject, jwt as jwt_digest, jwt_expires_at as jwt_expires_at_ms }
    ProductTrust { revision, review, identity, issuers, revoked_issuers, revoked_batches, revoked_devices, enrolments, repository }
    Enrolment { batch, hash as sha256, count, expires_at as expires_at_ms }
    Repository { roots, targets = required(), online = required() }
    SignedTargets { json, ids, expires_at as expires_at_ms, root_expires_at as root_expires_at_ms }
    OnlineMetadata { version, snapshot, timestamp, expires_at as expires_at_ms }
    MetadataUpdate { expected_version, roots, targets, online = required() }
    Permit { action, product, role }
    Proposal { id, command, action, proposer, owner, role, products, objects, approvals, expires_at as expires_at_ms, state, note }
}

oneof! {
    TrustChange: wire::trust_change::Kind => wire::TrustChange {
        Token("token"), PutRule("put_rule"), DeleteRule("delete_rule"), Login("login"), Logout, RequireEdgeRole("require_edge_role"),
        Product("product": ChangeProduct { product, change = required() }), Permit("permit"), Approve("approve"), Reject("reject"),
    }
    ProductChange: wire::product_change::Kind => wire::ProductChange {
        Review("review"), Identity("identity"), AddIssuer("add_issuer"), RevokeIssuer("revoke_issuer"), RevokeBatch("revoke_batch"),
        RevokeDevices("revoke_devices"), OpenEnrolment("open_enrolment": OpenEnrolment { enrolment = required(), issuers }),
        CloseEnrolment("close_enrolment"), Metadata("metadata"), StopSigning, ReinstateDevices("reinstate_devices"),
    }
}

impl wire::GuardedProduct {
    /// Encodes a row of a trust table.
    #[must_use]
    pub fn new(product: &ProductId, trust: &ProductTrust) -> Self {
        Self { product: product.to_string(), trust: Some(trust.into()) }
    }

    /// Decodes it.
    ///
    /// # Errors
    /// A field is invalid.
    pub fn into_row(self) -> Result<(ProductId, Arc<ProductTrust>), Malformed> {
        Ok((text("product", &self.product, ProductId::new)?, Arc::new(inner("trust", must("trust", self.trust)?)?)))
    }
}
