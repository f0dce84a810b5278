//! Authentication and authorization.
//!
//! Access is denied by construction: the services are private to this file, and only `Admin::authorize` hands them out. An operation
//! that names no [`Action`] can therefore read and write nothing. The state machine checks each command again when it applies it, because
//! the token may be revoked while the command is in the log.

use std::sync::Arc;
use std::time::Duration;

use tidegate_events::Events;
use tidegate_model::{Command, Enrolment, JoinRole, Role};
use tidegate_oidc::Providers;
use tidegate_payloads::Payloads;
use tidegate_replica::peer::Router;
use tidegate_replica::{Replica, RequestError, Result, TaskGroup, Unauthenticated};
use tidegate_webhooks::Dispatcher;

use crate::backup_state::Backups;
use crate::caller::Caller;
use crate::file_access::UploadedPieces;
use crate::join_refusal::JoinRefusal;
use crate::membership::Membership;
use crate::online_metadata::renew_metadata;
use crate::repairs::Repairs;
use crate::scans::Scans;
use crate::scoped::ScopedCatalogs;
use crate::session;

/// The operations of one node.
pub struct Admin {
    backends: Arc<Backends>,
}

/// What operations work on.
pub struct Backends {
    /// The configuration.
    pub replica: Arc<Replica>,
    /// Device reports.
    pub events: Arc<Events>,
    /// Hosted files.
    pub payloads: Arc<Payloads>,
    /// Webhook delivery.
    pub webhooks: Arc<Dispatcher>,
    /// The Prometheus queries of gates.
    pub analysis: tidegate_analysis::Analysis,
    /// The members of both Raft groups.
    pub membership: Arc<Membership>,
    /// The backups that this node sends.
    pub backups: Arc<Backups>,
    /// The uploads that are repairing a bundle.
    pub repairs: Repairs,
    /// Running and cached fleet scans.
    pub scans: Scans,
    /// What scoped callers see of the catalog.
    pub scoped: ScopedCatalogs,
    /// The identity providers.
    pub providers: Providers,
    /// The names of this node's settings that a new node needs too.
    pub shared_settings: Vec<&'static str>,
    /// For the node's status.
    pub certificates: CertificateExpiries,
    /// Whether the cluster refuses everybody, instead of nobody, until it has a token.
    pub is_auth_required: bool,
    /// The pieces that scoped tokens have uploaded.
    pub uploaded: UploadedPieces,
}

/// Returns each TLS listener's name, with the expiry of its certificate in Unix milliseconds.
pub type CertificateExpiries = Box<dyn Fn() -> Vec<(&'static str, i64)> + Send + Sync>;

/// What a caller wants to do.
#[derive(Clone, Copy, Debug)]
pub enum Action<'a> {
    /// Read objects, their history, and the decisions that follow from them.
    ReadCatalog,
    /// Read the audit log.
    ReadAudit,
    /// Read known devices, install events, reboot slots and the usage of quotas.
    ReadFleet,
    /// Read the cluster's status and settings, and the description of the API.
    ReadCluster,
    /// Fetch or follow the catalog, as edges and SDKs do.
    FollowCatalog,
    /// Forward the reports and requests of devices.
    ActAsEdge,
    /// Download hosted files, as edges and backups do.
    FetchFiles,
    /// Submit changes of objects or rollouts. Each resulting command is authorized as well.
    WriteCatalog,
    /// Execute this command.
    Execute(&'a Command),
    /// Upload files.
    UploadFiles,
    /// Report on behalf of devices, forget devices, and change reboot slots.
    WriteFleet,
    /// Change the guards of a product.
    ManageProduct,
    /// Manage members, settings, tokens and the bucket.
    ManageCluster,
    /// Take a backup.
    Backup,
}

impl Admin {
    /// The operations on these services. It also serves the status requests of `peers`.
    #[must_use]
    pub fn new(backends: Backends, peers: &Router, tasks: &TaskGroup) -> Self {
        let backends = Arc::new(backends);
        peers.add(&backends, |node: Arc<Backends>, request| async move { node.handle_peer(request) });
        crate::admin_requests::start(&backends.replica, peers, tasks);
        tasks.spawn("metadata renewal", renew_metadata(Arc::clone(&backends.replica)));
        tasks
            .spawn("release retention", crate::pruning::apply_rules(Arc::clone(&backends.replica), Arc::clone(&backends.events)));
        Self { backends }
    }

    /// Identifies the sender of an `authorization` header.
    pub fn authenticate(&self, authorization: Option<&[u8]>) -> Result<Caller> {
        let state = &self.backends.replica.snapshots.peek().state;
        if self.backends.is_auth_required && state.tokens().is_empty() {
            // A node that has not joined or caught up cannot tell, and the client must try another.
            let is_current = self.backends.replica.is_fresh();
            return Err(if is_current {
                RequestError::Unauthenticated(Unauthenticated::NoTokens)
            } else {
                RequestError::NoLeader
            });
        }
        Caller::identify(state, authorization, self.backends.replica.now())
    }

    /// Like [`Self::authenticate`], but catches up before it refuses a token that a login on another node may just have issued.
    pub async fn authenticate_fresh(&self, authorization: Option<&[u8]>) -> Result<Caller> {
        match self.authenticate(authorization) {
            Err(RequestError::Unauthenticated(Unauthenticated::Unknown | Unauthenticated::NoTokens)) => {
                self.await_logins().await;
                self.authenticate(authorization)
            }
            result => result,
        }
    }

    /// Waits briefly until this node knows the tokens of all logins and joins, if the cluster has any.
    pub async fn await_logins(&self) {
        let replica = &self.backends.replica;
        let issues_tokens = self.backends.is_auth_required || !replica.snapshots.peek().state.trust().rules.is_empty();
        if issues_tokens && replica.is_fresh() {
            let _is_current = tokio::time::timeout(crate::limits::VIEW_TIMEOUT, replica.read_linearizable()).await.is_ok();
        }
    }

    /// What a login needs. It has no caller yet.
    pub(crate) fn login_services(&self) -> (&Replica, &Providers) {
        (&self.backends.replica, &self.backends.providers)
    }

    /// The services, if `secret` is an unexpired join token of this role. The operation must count the use.
    pub(crate) async fn authorize_join(&self, role: JoinRole, secret: &str) -> Result<(&Backends, Enrolment)> {
        let (replica, hash) = (&self.backends.replica, tidegate_signing::secret_hash(secret.as_bytes()));
        let trust =
            replica.read_linearizable().await?.state.trust().products.get(role.product_name()).cloned().unwrap_or_default();
        let token = trust.enrolments.iter().find(|token| token.hash == hash).ok_or(JoinRefusal::Unknown(role))?;
        if token.expires_at <= replica.now() {
            return Err(JoinRefusal::Expired(role, token.expires_at).into());
        }
        Ok((&self.backends, token.clone()))
    }

    /// Exchanges a token for a session, which every node accepts until it expires or the token is revoked.
    pub fn begin_session(&self, token: &str) -> Result<String> {
        let replica = &self.backends.replica;
        session::seal(&replica.snapshots.peek().state, token, replica.now(), &*replica.platform.random)
    }

    /// Identifies the holder of a session.
    pub fn resume_session(&self, session: &str) -> Result<Caller> {
        session::open(&self.backends.replica.snapshots.peek().state, session, self.backends.replica.now())
    }

    /// Authorizes something that an adapter serves itself, such as gRPC reflection.
    pub fn permit(&self, caller: &Caller, action: Action<'_>) -> Result<()> {
        self.authorize(caller, action).map(drop)
    }

    /// Resolves when these credentials no longer permit `action`, with the error that a new request would get. Streams end with it.
    pub async fn revoked(&self, authorization: Option<&[u8]>, action: Action<'_>) -> RequestError {
        let mut changes = self.backends.replica.snapshots.auth_epochs();
        let mut scope = None;
        loop {
            let terms =
                match self.authenticate(authorization).and_then(|caller| self.permit(&caller, action).map(|()| caller.terms)) {
                    Ok(terms) if *scope.get_or_insert_with(|| terms.products.clone()) == terms.products => terms,
                    Ok(_) => return RequestError::Denied("the token's products have changed; repeat the request".to_owned()),
                    Err(error) => return error,
                };
            let left = terms.expires_at.map(|at| Duration::from_millis(at.since(self.backends.replica.now()).as_millis()));
            let _has_changed = tokio::time::timeout(left.unwrap_or(Duration::MAX), changes.changed()).await.is_ok();
        }
    }

    /// The services, if the caller may do `action` for a product; `None` stands for the cluster.
    pub(crate) fn authorize_for(&self, caller: &Caller, action: Action<'_>, product: Option<&str>) -> Result<&Backends> {
        let backends = self.authorize(caller, action)?;
        caller.require(product).map(|()| backends)
    }

    /// The services, if the caller may do `action`. The operation must limit what it returns to the caller's products.
    pub(crate) fn authorize(&self, caller: &Caller, action: Action<'_>) -> Result<&Backends> {
        let has = caller.role;
        let needs = match action {
            Action::FetchFiles if has == Role::Backup => Role::Backup,
            Action::ReadCatalog
            | Action::ReadAudit
            | Action::ReadFleet
            | Action::ReadCluster
            | Action::FollowCatalog
            | Action::ActAsEdge
            | Action::FetchFiles => Role::Read,
            Action::WriteCatalog | Action::UploadFiles | Action::WriteFleet => Role::Operate,
            Action::Execute(command) => tidegate_machine::role_to_submit(command),
            Action::ManageProduct | Action::ManageCluster => Role::Admin,
            Action::Backup => Role::Backup,
        };
        let (name, is_edge) = (&caller.principal, caller.terms.is_edge);
        if is_edge && !matches!(action, Action::FollowCatalog | Action::ActAsEdge | Action::FetchFiles) {
            return Err(RequestError::Denied(format!("{name} has role edge and needs {}", needs.as_str())));
        }
        if !has.includes(needs) {
            return Err(RequestError::Forbidden { principal: name.to_string(), has, needs });
        }
        if matches!(action, Action::ManageCluster | Action::Backup) {
            caller.require(None)?;
        }
        if matches!(action, Action::ActAsEdge)
            && !is_edge
            && self.backends.replica.snapshots.peek().state.trust().requires_edge_role
        {
            return Err(RequestError::Denied(format!("{name} has role {} and needs edge", has.as_str())));
        }
        Ok(&self.backends)
    }
}
