//! The commands of the state machine, and the log entries that carry them.

use crate::canonical::{Canonical, SCHEMA};
use crate::{
    CascadeDelete, ControllerStep, Delete, Digest, Document, FleetLimitsChange, Principal, PruneReleases, RequestId,
    RetentionChange, Rollback, RollbackSettingsChange, Seed, Timestamp, TokenChange, Transition, TrustChange, released,
};

/// A command. It is applied atomically.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Creates and updates objects. The result is validated, so forward references are allowed.
    Apply(Vec<Document>),
    /// Changes a rollout's state.
    Transition(Transition),
    /// Removes an object.
    Delete(Delete),
    /// Several commands, applied atomically in order. Batches do not nest.
    Batch(Vec<Command>),
    /// Changes cluster-wide settings.
    Settings(SettingsChange),
    /// Creates, replaces or revokes an API token.
    Token(TokenChange),
    /// An automatic rollout step; only the controller may propose it.
    ControllerStep(ControllerStep),
    /// Changes a token's terms, a login rule, a guard or a proposal. It cannot be part of a batch.
    Trust(Box<TrustChange>),
    /// Removes a product with all of its objects. It must be the only command of its batch.
    CascadeDelete(CascadeDelete),
    /// Withdraws a release, and sends its devices back.
    Rollback(Rollback),
    /// Changes how a product is rolled back.
    RollbackSettings(RollbackSettingsChange),
    /// Deletes published releases that nothing needs.
    PruneReleases(PruneReleases),
    /// Changes which releases of a product are deleted automatically.
    Retention(RetentionChange),
    /// A released settings change whose fields exclude each other. It is always rejected, but stored logs can contain it.
    Ambiguous(Box<released::SettingsChange>),
}

/// One entry of the replicated log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Wall time of the leader that proposed it.
    pub proposed_at: Timestamp,
    /// The caller.
    pub principal: Principal,
    /// Auth epoch at which the caller was authenticated. The entry is rejected if its token has changed since.
    pub auth_epoch: u64,
    /// Idempotency key, scoped to the principal.
    pub request_id: RequestId,
    /// Randomness drawn by the proposer; salts and ids are derived from it.
    pub seed: Seed,
    /// The command.
    pub command: Command,
}

/// An update of cluster-wide settings. Absent fields are unchanged.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct SettingsChange {
    /// Compare-and-set on the settings' version.
    pub expected_version: Option<u64>,
    /// Revisions retained per object.
    pub history_versions_max: Option<u32>,
    /// Audit records retained.
    pub audit_records_max: Option<u64>,
    /// Feature level: the newest kind of command that may be proposed.
    pub cluster_version: Option<u32>,
    /// Quota and retention of fleet state. Nodes that do not support cluster version 6 ignore it.
    pub fleet_limits: Option<FleetLimitsChange>,
}

impl Command {
    /// The commands of a batch, or else this one.
    #[must_use]
    pub fn parts(&self) -> &[Self] {
        if let Self::Batch(commands) = self { commands } else { std::slice::from_ref(self) }
    }

    /// The trust change, if the command is one.
    #[must_use]
    pub fn as_trust(&self) -> Option<&TrustChange> {
        if let Self::Trust(change) = self { Some(change) } else { None }
    }

    /// Identifies the request in the request table and the audit chain, so the digest of an existing command never changes.
    #[must_use]
    pub fn digest(&self) -> Digest {
        let mut out = Vec::new();
        (SCHEMA, self).encode(&mut out);
        Digest::of("command", &out)
    }
}

impl From<TrustChange> for Command {
    fn from(change: TrustChange) -> Self {
        Self::Trust(Box::new(change))
    }
}

impl From<CascadeDelete> for Command {
    fn from(delete: CascadeDelete) -> Self {
        Self::CascadeDelete(delete)
    }
}

impl Canonical for Command {
    fn encode(&self, out: &mut Vec<u8>) {
        let tagged: (u8, &dyn Canonical) = match self {
            Self::Apply(documents) => (1, documents),
            Self::Transition(transition) => (2, transition),
            Self::Delete(delete) => (3, delete),
            Self::Batch(commands) => (4, commands),
            Self::Settings(change) => (5, change),
            // These three keep the digests of the released settings changes that they stand for.
            Self::CascadeDelete(delete) => (5, &((3_u8, delete), SettingsChange::default())),
            Self::Trust(change) => (5, &((4_u8, change), SettingsChange::default())),
            Self::Ambiguous(change) => (5, change),
            Self::Token(change) => (6, change),
            Self::ControllerStep(step) => (7, step),
            Self::Rollback(rollback) => (8, rollback),
            Self::RollbackSettings(change) => (9, change),
            Self::PruneReleases(prune) => (10, prune),
            Self::Retention(change) => (11, change),
        };
        tagged.encode(out);
    }
}

impl Canonical for SettingsChange {
    fn encode(&self, out: &mut Vec<u8>) {
        let Self { expected_version, history_versions_max, audit_records_max, cluster_version, fleet_limits } = self;
        // A newer field comes first and only if it is set, behind a tag that no option begins with. The next free tag is 5.
        if let Some(limits) = fleet_limits {
            (2_u8, limits).encode(out);
        }
        ((expected_version, history_versions_max), (audit_records_max, cluster_version)).encode(out);
    }
}
