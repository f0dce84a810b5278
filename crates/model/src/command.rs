//! Commands and the log entries that carry them.
//!
//! The proposer puts time and randomness into the [`Entry`], so applying it is deterministic. `tidegate-machine` decides whether
//! a command is legal.

use crate::{
    CohortId, ControllerStep, DeviceKey, Digest, Document, FleetLimitsChange, Manifest, ObjectRef, Ppm, Principal, ProductId,
    PruneReleases, ReleaseId, RequestId, RetentionChange, Role, Rollback, RollbackSettingsChange, Salt, Timestamp, TrustChange,
};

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

/// Randomness that travels in the log, so that applying an entry draws none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seed(pub [u8; 32]);

impl Seed {
    /// The salt of a release that becomes active through this entry: fresh for each release, the same on every node.
    #[must_use]
    pub fn salt(&self, release: &ReleaseId) -> Salt {
        let hash = Digest::of("salt", &[&self.0, release.as_str().as_bytes()].concat());
        let mut salt = [0; 16];
        salt.copy_from_slice(&hash.0[..16]);
        Salt(salt)
    }
}

/// A command. It is applied atomically.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Creates and replaces whole objects. The result is validated, so forward references are allowed.
    Apply(Vec<Document>),
    /// Merges manifests with the stored objects, and applies the result.
    Merge(Vec<Manifest>),
    /// Changes a rollout's state.
    Transition(Transition),
    /// Removes an object.
    Delete(Delete),
    /// Several commands, applied atomically in order. Batches do not nest.
    Batch(Vec<Command>),
    /// Lets the other commands of its batch offer versions to more devices, although they have failed. It changes nothing.
    Acknowledge,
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
    /// Always rejected, but stored logs can contain it.
    Ambiguous(Box<AmbiguousChange>),
}

impl Command {
    /// The commands of a batch, or else this one.
    #[must_use]
    pub fn parts(&self) -> &[Self] {
        if let Self::Batch(commands) = self { commands } else { std::slice::from_ref(self) }
    }

    /// The documents of an apply or a merge. Those of a merge lack the stored values of the fields that they omit.
    pub fn documents(&self) -> impl Iterator<Item = &Document> {
        let documents = if let Self::Apply(documents) = self { &documents[..] } else { &[] };
        let manifests = if let Self::Merge(manifests) = self { &manifests[..] } else { &[] };
        documents.iter().chain(manifests.iter().map(|manifest| &manifest.document))
    }

    /// The same, to change them.
    pub fn documents_mut(&mut self) -> impl Iterator<Item = &mut Document> {
        let (documents, manifests): (&mut [Document], &mut [Manifest]) = match self {
            Self::Apply(documents) => (documents, &mut []),
            Self::Merge(manifests) => (&mut [], manifests),
            _ => (&mut [], &mut []), // No other command has documents.
        };
        documents.iter_mut().chain(manifests.iter_mut().map(|manifest| &mut manifest.document))
    }

    /// The trust change, if the command is one.
    #[must_use]
    pub fn as_trust(&self) -> Option<&TrustChange> {
        if let Self::Trust(change) = self { Some(change) } else { None }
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

/// An operator action on a rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transition {
    /// The release.
    pub release: ReleaseId,
    /// Compare-and-set on the release; absent is unconditional.
    pub expected_version: Option<u64>,
    /// Free text; some transitions require it.
    pub reason: Option<String>,
    /// What to do.
    pub verb: Verb,
}

impl Transition {
    /// An unconditional transition without a reason.
    #[must_use]
    pub fn new(release: ReleaseId, verb: Verb) -> Self {
        Self { release, expected_version: None, reason: None, verb }
    }
}

/// What can be done with a rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verb {
    /// DRAFT -> ACTIVE: links the release and opens its first stage.
    Publish {
        /// Withdraw a constrained latest in the same entry.
        supersede: bool,
        /// Confirms that an insertion is at once available to everybody on that path.
        insert_unphased: bool,
    },
    /// ACTIVE -> PAUSED.
    Pause,
    /// PAUSED -> ACTIVE.
    Resume {
        /// Acknowledges a failed gate.
        acknowledge: bool,
    },
    /// To ROLLED_BACK, permanently. Repeating it updates these options.
    Withdraw {
        /// The release that its devices revert to.
        revert_to: Option<ReleaseId>,
        /// The share of devices that revert, by position.
        revert_share: Ppm,
        /// No longer counted as required.
        open_barrier: bool,
    },
    /// ACTIVE -> COMPLETED.
    Complete,
    /// Passes the current stage, or one cell of it.
    Advance {
        /// Only this cell.
        domain: Option<String>,
    },
    /// Approves the open stage, or consents for one device.
    Approve {
        /// The approver; defaults to the caller.
        by: Option<Principal>,
        /// Adds this device to the release's consents instead.
        device: Option<DeviceKey>,
    },
    /// Deletes a draft that was never published.
    Discard,
    /// Stops offering the release until it is enabled.
    Disable,
    /// Offers a disabled release again.
    Enable,
    /// Clears the failures and the local rollback of the release's bundle on a device.
    Clear {
        /// The device.
        device: DeviceKey,
    },
    /// Makes a release of the same bundle in another cohort.
    Promote {
        /// The other cohort.
        to: CohortId,
        /// Id of the new release; derived from the cohort and version by default.
        new_id: Option<ReleaseId>,
        /// Whether the version stays as it is.
        keep_version: bool,
    },
}

/// Removes an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delete {
    /// The object to delete.
    pub object: ObjectRef,
    /// Compare-and-set; absent is unconditional.
    pub expected_version: Option<u64>,
}

/// Removes a product with all of its objects and its fleet limits. It needs the admin role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CascadeDelete {
    /// The product to delete.
    pub product: ProductId,
    /// Compare-and-set on the product; absent is unconditional.
    pub expected_version: Option<u64>,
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
    /// The rules under which later entries apply. Only the leader sets it.
    pub cluster_version: Option<u32>,
    /// Quota and retention of fleet state.
    pub fleet_limits: Option<FleetLimitsChange>,
}

/// A message that combines settings with a trust change or a cascading deletion, which exclude each other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AmbiguousChange {
    /// The settings in it.
    pub settings: SettingsChange,
    /// The deletion in it.
    pub cascade_delete: Option<CascadeDelete>,
    /// The trust change in it.
    pub trust: Option<TrustChange>,
}

/// Creates, replaces or revokes an API token. Only its hash is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenChange {
    /// Name of the token, and its bearer's principal.
    pub name: Principal,
    /// SHA-256 of the secret and what it allows; absent: revoked.
    pub grant: Option<(Digest, Role)>,
}
