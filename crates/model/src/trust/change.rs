//! The commands that change tokens, guards and proposals.

use std::collections::BTreeSet;
use std::fmt;

use super::callers::{Login, LoginRule, TokenGrant};
use super::product::{Enrolment, IdentityMode, MetadataUpdate, PublicKey};
use crate::canonical::{encode_fields, encode_variants};
use crate::role::Role;
use crate::{BatchId, DeviceKey, Principal, ProductId};

/// Convert it into a [`Command`](crate::Command), which cannot be part of a batch. It needs cluster version 7.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TrustChange {
    /// Creates or changes a token.
    Token(TokenGrant),
    /// Creates or replaces a login rule. The tokens of a replaced rule are revoked.
    PutRule(LoginRule),
    /// Deletes a login rule and revokes its tokens.
    DeleteRule(Principal),
    /// Issues a token. Only nodes propose this.
    Login(Login),
    /// Revokes the caller's token, if a login has issued it.
    Logout,
    /// Whether only the role `edge` may forward device requests.
    RequireEdgeRole(bool),
    /// Changes the guards of a product, which need not exist.
    Product {
        /// The product.
        product: ProductId,
        /// The change.
        change: ProductChange,
    },
    /// Succeeds if the caller may start an operation that is not a command.
    Permit(Permit),
    /// Approves a proposal. The second person's approval executes it.
    Approve(u64),
    /// Closes a proposal.
    Reject(u64),
}

/// A change of one product's guards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProductChange {
    /// Turns two-person review on or off.
    Review(bool),
    /// Sets what devices need a credential for.
    Identity(IdentityMode),
    /// Accepts the credentials that a key signs.
    AddIssuer(PublicKey),
    /// Revokes them.
    RevokeIssuer(PublicKey),
    /// Revokes the credentials and the enrolment token of a batch.
    RevokeBatch(BatchId),
    /// Revokes the credentials that these devices have now.
    RevokeDevices(BTreeSet<DeviceKey>),
    /// Removes their revocations.
    ReinstateDevices(BTreeSet<DeviceKey>),
    /// Creates or replaces the enrolment token of a batch.
    OpenEnrolment {
        /// The token.
        enrolment: Enrolment,
        /// The nodes' keys, which become issuers.
        issuers: BTreeSet<PublicKey>,
    },
    /// Deletes it. Enrolled devices keep their credentials.
    CloseEnrolment(BatchId),
    /// Stores TUF metadata. Only nodes propose this, after verifying it.
    Metadata(MetadataUpdate),
    /// Deletes the TUF repository.
    StopSigning,
}

/// An operation that needs review but is not a command, such as adding a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Permit {
    /// The operation with all of its arguments.
    pub action: String,
    /// Its product; `None` for the cluster.
    pub product: Option<ProductId>,
    /// The role that it needs.
    pub role: Role,
}

fn switch(is_on: bool) -> &'static str {
    if is_on { "on" } else { "off" }
}

/// The audit chain hashes this text, so another wording needs a new cluster version.
impl fmt::Display for TrustChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Token(grant) => write!(f, "{} token {grant}", if grant.hash.is_some() { "grant" } else { "update" }),
            Self::PutRule(rule) => write!(f, "set login rule {rule}"),
            Self::DeleteRule(name) => write!(f, "delete login rule {name}"),
            Self::Login(login) => write!(f, "login of {} as {} by rule {}", login.owner(), login.name, login.rule.name),
            Self::Logout => f.write_str("logout"),
            Self::RequireEdgeRole(is_on) => write!(f, "turn require-edge-role {}", switch(*is_on)),
            Self::Product { product, change } => write!(f, "{change} for product {product}"),
            Self::Permit(permit) => write!(f, "permit: {}", permit.action),
            Self::Approve(id) => write!(f, "approve change {id}"),
            Self::Reject(id) => write!(f, "reject change {id}"),
        }
    }
}

impl fmt::Display for ProductChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Review(is_on) => write!(f, "turn review {}", switch(*is_on)),
            Self::Identity(mode) => write!(f, "set device identity to {}", mode.as_str()),
            Self::AddIssuer(key) => write!(f, "add issuer {key}"),
            Self::RevokeIssuer(key) => write!(f, "revoke issuer {key}"),
            Self::RevokeBatch(batch) => write!(f, "revoke batch {batch}"),
            Self::RevokeDevices(keys) | Self::ReinstateDevices(keys) => {
                let verb = if matches!(self, Self::RevokeDevices(_)) { "revoke" } else { "reinstate" };
                write!(f, "{verb} the credentials of device {}", keys.first().map_or("", DeviceKey::as_str))?;
                if keys.len() > 1 { write!(f, " and {} more", keys.len() - 1) } else { Ok(()) }
            }
            Self::OpenEnrolment { enrolment: Enrolment { batch, count, expires_at, .. }, .. } => {
                write!(f, "open enrolment of batch {batch} (count {count}, until {expires_at})")
            }
            Self::CloseEnrolment(batch) => write!(f, "close enrolment of batch {batch}"),
            Self::Metadata(update) => match &update.targets {
                _ if update.expected_version == 0 => f.write_str("create the TUF repository"),
                _ if !update.roots.is_empty() => f.write_str("rotate the TUF root"),
                Some(targets) => write!(f, "sign TUF targets (files: {})", targets.ids.len()),
                None => f.write_str("renew the TUF timestamp"),
            },
            Self::StopSigning => f.write_str("delete the TUF repository"),
        }
    }
}

encode_fields! {
    Permit { action, product, role }
}

encode_variants! {
    TrustChange {
        1 Token(grant), 2 PutRule(rule), 3 DeleteRule(name), 4 Login(login), 5 Logout, 6 RequireEdgeRole(is_on),
        7 Product { product, change }, 8 Permit(permit), 9 Approve(id), 10 Reject(id),
    }
    ProductChange {
        1 Review(is_on), 2 Identity(mode), 3 AddIssuer(key), 4 RevokeIssuer(key), 5 RevokeBatch(batch), 6 RevokeDevices(keys),
        7 OpenEnrolment { enrolment, issuers }, 8 CloseEnrolment(batch), 9 Metadata(update), 10 StopSigning, 11 ReinstateDevices(keys),
    }
}
