//! The replicated state.

use std::sync::Arc;

use imbl::OrdMap;
use tidegate_eligibility::Stamp;
use tidegate_model::{Catalog, Command, Digest, FleetLimits, Principal, ProductId, Role, SettingsChange, Timestamp};

use crate::applied_table::AppliedTable;
use crate::audit::AuditHead;
use crate::changes::ChangeTable;
use crate::fleet_limits::FleetLimitTable;
use crate::index::Index;
use crate::requests::RequestTable;
use crate::settings::{CONTROLLER, Settings, Token};
use crate::trust::Trust;

/// The fixed parameters of a cluster's epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Genesis {
    /// Added to log indexes to make config versions, so that those of a restored cluster exceed the original's.
    pub version_base: u64,
    /// The epoch, which each restore increments.
    pub epoch: u64,
    /// Whether signatures without a value count as valid. Only for rollout tests.
    pub bare_signatures: bool,
}

/// Everything that is replicated. A clone is O(1) and is an immutable snapshot.
#[derive(Clone, Debug)]
pub struct State {
    pub(crate) catalog: Catalog,
    pub(crate) index: Index,
    pub(crate) applied: AppliedTable,
    pub(crate) genesis: Genesis,
    pub(crate) applied_index: u64,
    pub(crate) config_version: u64,
    pub(crate) log_time: Timestamp,
    pub(crate) settings: Settings,
    pub(crate) fleet_limits: FleetLimitTable,
    pub(crate) auth_epoch: u64,
    pub(crate) tokens: OrdMap<Principal, Token>,
    pub(crate) trust: Arc<Trust>,
    pub(crate) requests: RequestTable,
    pub(crate) changes: ChangeTable,
    pub(crate) audit: AuditHead,
}

impl State {
    /// The state before the first entry.
    #[must_use]
    pub fn new(genesis: Genesis) -> Self {
        Self {
            catalog: Catalog::default(),
            index: Index::default(),
            applied: AppliedTable::default(),
            genesis,
            applied_index: 0,
            config_version: genesis.version_base,
            log_time: Timestamp::from_millis(0),
            settings: Settings::initial(),
            fleet_limits: FleetLimitTable::default(),
            auth_epoch: 0,
            tokens: OrdMap::new(),
            trust: Arc::default(),
            requests: RequestTable::default(),
            changes: ChangeTable::starting_at(genesis.version_base),
            audit: AuditHead::empty(),
        }
    }

    /// Sets the cluster version of a state that has no log.
    #[must_use]
    pub fn at_cluster_version(mut self, version: u32) -> Self {
        self.settings.cluster_version = version;
        self
    }

    /// All stored objects.
    #[must_use]
    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// Version base plus the index of the last entry that changed the catalog.
    #[must_use]
    pub fn config_version(&self) -> u64 {
        self.config_version
    }

    /// The stamp of a snapshot of this state.
    #[must_use]
    pub fn stamp(&self) -> Stamp {
        Stamp { config_version: self.config_version, epoch: self.epoch(), applied_index: self.applied_index }
    }

    /// The fixed parameters of this epoch.
    #[must_use]
    pub fn genesis(&self) -> Genesis {
        self.genesis
    }

    /// The current epoch.
    #[must_use]
    pub fn epoch(&self) -> u64 {
        self.genesis.epoch
    }

    /// Log index of the last entry that was applied or skipped.
    #[must_use]
    pub fn applied_index(&self) -> u64 {
        self.applied_index
    }

    /// The greatest proposal time so far.
    #[must_use]
    pub fn log_time(&self) -> Timestamp {
        self.log_time
    }

    /// Cluster-wide settings.
    #[must_use]
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The limits in force for a product's fleet state; the cluster's default if there is no such product. Setting them does not
    /// change the config version.
    #[must_use]
    pub fn fleet_limits(&self, product: &ProductId) -> FleetLimits {
        let stored = self.catalog.products().get(product);
        stored.map_or_else(|| self.fleet_limits.default_limits(), |stored| self.fleet_limits.limits(&stored.body))
    }

    /// The fleet limits as they were set.
    #[must_use]
    pub fn fleet_limit_table(&self) -> &FleetLimitTable {
        &self.fleet_limits
    }

    /// API tokens by name.
    #[must_use]
    pub fn tokens(&self) -> &OrdMap<Principal, Token> {
        &self.tokens
    }

    /// Token terms, login rules, product guards and proposals. Changing them does not change the config version.
    #[must_use]
    pub fn trust(&self) -> &Trust {
        &self.trust
    }

    /// Incremented by each token change. Each entry carries the value at which its caller was authenticated.
    #[must_use]
    pub fn auth_epoch(&self) -> u64 {
        self.auth_epoch
    }

    /// The role of a principal: that of its token; operator for the controller; administrator for everybody while there
    /// is no token; else none.
    #[must_use]
    pub fn role_of(&self, principal: &Principal) -> Option<Role> {
        if self.tokens.is_empty() {
            return Some(Role::Admin);
        }
        if principal.as_str() == CONTROLLER {
            return Some(Role::Operate);
        }
        self.tokens.get(principal).map(|token| token.role)
    }

    /// The request table.
    #[must_use]
    pub fn requests(&self) -> &RequestTable {
        &self.requests
    }

    /// A read-only view without the request table's entries, so that readers do not force copy-on-write of it. Apply entries to
    /// it only as a dry run.
    #[must_use]
    pub fn without_requests(&self) -> Self {
        // Field by field: a clone of everything would share the table, if only for a moment.
        Self {
            catalog: self.catalog.clone(),
            index: self.index.clone(),
            applied: self.applied.clone(),
            fleet_limits: self.fleet_limits.clone(),
            tokens: self.tokens.clone(),
            trust: Arc::clone(&self.trust),
            requests: self.requests.counted(),
            changes: self.changes.clone(),
            ..*self
        }
    }

    /// A view without signing and review, for a dry run of a release whose files have yet to be signed.
    #[must_use]
    pub fn without_trust(&self) -> Self {
        Self { trust: Arc::default(), ..self.without_requests() }
    }

    /// Recombines a view with the request table of the same log index.
    #[must_use]
    pub fn with_requests(self, requests: RequestTable) -> Self {
        Self { requests, ..self }
    }

    /// Which objects changed at which config version.
    #[must_use]
    pub fn changes(&self) -> &ChangeTable {
        &self.changes
    }

    /// Number of audit records so far, and the head of their chain.
    #[must_use]
    pub fn audit(&self) -> AuditHead {
        self.audit
    }

    /// Digest of the state, equal on nodes that applied the same log. The audit chain covers everything outside the catalog,
    /// since it hashes every entry and its result.
    #[must_use]
    pub fn digest(&self) -> Digest {
        let mut out = self.catalog.digest().0.to_vec();
        out.extend(self.audit.head.0);
        for number in [
            self.audit.count,
            self.genesis.version_base,
            self.genesis.epoch,
            u64::from(self.genesis.bare_signatures),
            self.applied_index,
            self.config_version,
            self.auth_epoch,
            self.settings.version,
            self.tokens.len() as u64,
            self.requests.len() as u64,
            self.changes.floor(),
            self.changes.len() as u64,
        ] {
            out.extend(number.to_be_bytes());
        }
        out.extend(self.log_time.as_millis().to_be_bytes());
        for entry in self.fleet_limits.entries() {
            out.extend(Command::Settings(SettingsChange { fleet_limits: Some(entry), ..SettingsChange::default() }).digest().0);
        }
        Digest::of("state", &out)
    }
}
