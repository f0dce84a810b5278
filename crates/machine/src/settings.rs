//! Cluster-wide settings, API tokens and authorization.

use tidegate_model::{Command, Digest, Entry, Principal, Role, SettingsChange, TrustChange};

/// The cluster version at which this build writes. The older ones below name the rules under which their logs replay.
pub const CLUSTER_VERSION_MAX: u32 = 9;
/// The cluster version from which new products default to `version_identifies_release`.
pub const IDENTIFYING_VERSIONS: u32 = 2;
/// The cluster version from which versions in manifests are normalized.
pub const NORMALIZED_VERSIONS: u32 = 2;
/// The cluster version from which rollouts store gate evidence.
pub const STORED_EVIDENCE: u32 = 2;
/// The cluster version from which policies support sequential tests, deadlines, isolation and `proven` exposure.
pub const PROVEN_ROLLOUTS: u32 = 4;
/// The cluster version from which cohorts may have a default policy.
pub const DEFAULT_POLICIES: u32 = 5;
/// The cluster version from which other updaters' protocols and their artifact fields are supported.
pub const PROTOCOLS: u32 = 5;
/// The cluster version from which the role `backup` exists.
pub const BACKUP_TOKENS: u32 = 5;
/// The cluster version from which install events are replicated.
pub const EVENT_LOG: u32 = 3;
/// The cluster version from which audit records name every verb and object, and cover operations that are not commands.
pub const DETAILED_AUDIT: u32 = 6;
/// The cluster version from which gates may be adaptive or manual, and rollouts record that they are held.
pub const ADAPTIVE_GATES: u32 = 6;
/// The cluster version from which fleet state has quotas and retention, and devices can be forgotten.
pub const FLEET_LIMITS: u32 = 6;
/// The cluster version from which a product can be deleted with all of its objects.
pub const CASCADE_DELETE: u32 = 6;
/// The cluster version from which devices can be added to the device list of the current stage.
pub const GROWING_DEVICE_LISTS: u32 = 6;
/// The cluster version from which tokens have terms, and products have review, device identity and signed bundles.
pub const TRUST: u32 = 7;
/// The cluster version from which permissions depend on the effect of a change, a promoted release keeps its gates, and
/// rollbacks exist.
pub const EXPOSURE_RULES: u32 = 8;
/// The cluster version from which a snapshot of the event log may refer to the fleet store, instead of holding its rows.
pub const FLEET_STORE: u32 = 8;
/// The cluster version from which published releases can be deleted, and a rollout that ends drops its roster.
pub const RETENTION: u32 = 8;
/// The cluster version from which machines join with a token, and a person is one identity across tokens.
pub const JOINING: u32 = 8;
/// The cluster version from which products have natural versions and boards, and can change their version scheme.
pub const OS_IMAGES: u32 = 8;
/// The cluster version from which products are closed, releases are staged, and a write changes only what it names.
pub const SAFE_DEFAULTS: u32 = 9;

/// Cluster-wide settings. Per-process ones live in each node's configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The revision, for compare-and-set.
    pub version: u64,
    /// Revisions retained per object.
    pub history_versions_max: u32,
    /// Audit records retained.
    pub audit_records_max: u64,
    /// The rules under which entries apply. Never goes down.
    pub cluster_version: u32,
}

impl Settings {
    /// The settings of a new cluster. Its first leader raises the cluster version.
    #[must_use]
    pub const fn initial() -> Self {
        Self { version: 1, history_versions_max: 100, audit_records_max: 1_000_000, cluster_version: 1 }
    }
}

/// An API token as it is stored: never the secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Token {
    /// SHA-256 of the secret.
    pub hash: Digest,
    /// Its role.
    pub role: Role,
    /// The auth epoch of its last change. Callers that were authenticated earlier are rejected.
    pub auth_epoch: u64,
    /// The revision, incremented by each replacement.
    pub version: u64,
}

/// The principal of the controller, which runs on the leader. It has no token, and has the role `operate`.
pub const CONTROLLER: &str = "controller";
/// The principal of callers without a token, while the cluster has none.
pub const ANONYMOUS: &str = "anonymous";

/// True for names that no token may have: they stand for callers without one.
pub(crate) fn is_reserved(name: &Principal) -> bool {
    [CONTROLLER, ANONYMOUS].contains(&name.as_str())
}

/// True if the command, or a part of it, is for the controller alone.
pub(crate) fn is_for_the_controller(command: &Command) -> bool {
    match command {
        Command::ControllerStep(_) => true,
        Command::Trust(change) => matches!(**change, TrustChange::Login(_)),
        Command::Batch(commands) => commands.iter().any(|command| matches!(command, Command::ControllerStep(_))),
        _ => false, // Callers send the others.
    }
}

/// True if a leader raises the cluster version. Earlier raises were ordinary settings changes.
pub(crate) fn is_raise(entry: &Entry) -> bool {
    let is_new = |change: &SettingsChange| change.cluster_version.is_some_and(|version| version >= SAFE_DEFAULTS);
    entry.principal.as_str() == CONTROLLER && matches!(&entry.command, Command::Settings(change) if is_new(change))
}

/// The role that may submit a command, by what it writes to. Its [`Impact`](crate::Impact) may then need a higher one.
#[must_use]
pub fn role_to_submit(command: &Command) -> Role {
    match command {
        Command::Apply(_)
        | Command::Merge(_)
        | Command::Acknowledge
        | Command::Transition(_)
        | Command::Delete(_)
        | Command::ControllerStep(_)
        | Command::Rollback(_)
        | Command::PruneReleases(_) => Role::Operate,
        Command::Settings(_)
        | Command::Token(_)
        | Command::CascadeDelete(_)
        | Command::Ambiguous(_)
        | Command::Retention(_)
        | Command::RollbackSettings(_) => Role::Admin,
        Command::Trust(change) => role_for_trust(change),
        Command::Batch(commands) => {
            // Nested batches are rejected later, so their content is ignored.
            let parts = commands.iter().filter(|command| !matches!(command, Command::Batch(_)));
            parts.map(role_to_submit).max().unwrap_or(Role::Operate)
        }
    }
}

fn role_for_trust(change: &TrustChange) -> Role {
    match change {
        TrustChange::Logout => Role::Read,
        // A proposal may need more.
        TrustChange::Login(_) | TrustChange::Approve(_) | TrustChange::Reject(_) => Role::Operate,
        TrustChange::Token(_) | TrustChange::PutRule(_) | TrustChange::DeleteRule(_) | TrustChange::RequireEdgeRole(_) => {
            Role::Admin
        }
        TrustChange::Permit(permit) => permit.role.max(Role::Operate),
        TrustChange::Product { .. } => Role::Operate,
    }
}
