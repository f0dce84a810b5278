//! A command that waits for a second person.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Command, ObjectRef, Permit, Principal, ProductId, Role, Timestamp, TokenTerms, TrustChange, named_enum};

/// A command that was held back for review.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// The log index at which it was made, which is also that of its audit record.
    pub id: u64,
    /// The command. It is dropped when the proposal closes.
    pub command: Option<Command>,
    /// The command in words.
    pub action: String,
    /// The token that sent it.
    pub proposer: Principal,
    /// That token's owner.
    pub owner: String,
    /// The role that approvers need.
    pub role: Role,
    /// The products that approvers need; empty for the whole cluster.
    pub products: BTreeSet<ProductId>,
    /// What it changes or refers to. It lapses when one of them is edited.
    pub objects: BTreeSet<ObjectRef>,
    /// The people who agree, with the tokens that they used. A person who proposes agrees.
    pub approvals: BTreeMap<String, Principal>,
    /// When it lapses.
    pub expires_at: Timestamp,
    /// Its state, regardless of the expiry.
    pub state: ProposalState,
    /// Why it was closed.
    pub note: String,
}

named_enum! {
    /// What has become of a proposal.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum ProposalState {
        /// It waits for approval.
        Open = "open",
        /// Two people agreed, and it was executed.
        Approved = "approved",
        /// A caller closed it.
        Rejected = "rejected",
        /// It expired, or the state that it was made for has changed.
        Lapsed = "lapsed",
    }
}

impl Proposal {
    /// The people who must agree.
    pub const APPROVALS: usize = 2;

    /// Its state at a time.
    #[must_use]
    pub fn state_at(&self, now: Timestamp) -> ProposalState {
        if self.state == ProposalState::Open && self.expires_at <= now { ProposalState::Lapsed } else { self.state }
    }

    /// The operation that it permits, if its approval executes nothing.
    #[must_use]
    pub fn permit(&self) -> Option<&Permit> {
        if let TrustChange::Permit(permit) = self.command.as_ref()?.as_trust()? { Some(permit) } else { None }
    }

    /// Whether a token's scope has everything that it changes.
    #[must_use]
    pub fn is_within(&self, terms: &TokenTerms) -> bool {
        terms.covers(None) || !self.products.is_empty() && self.products.is_subset(&terms.products)
    }
}
