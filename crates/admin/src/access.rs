//! Authentication and authorization.
//!
//! Access is denied by construction: the services are private to this file, and only `Admin::authorize` hands them out. An operation
//! that names no [`Action`] can therefore read and write nothing. The state machine checks each command again when it applies it, because
//! the token may be revoked while the command is in the log.

use std::sync::Arc;

use tidegate_events::Events;
use tidegate_model::{Command, Role};
use tidegate_payloads::Payloads;
use tidegate_replica::peer::Router;
use tidegate_replica::{Replica, RequestError, Result};
use tidegate_webhooks::Dispatcher;

use crate::backup_state::Backups;
use crate::caller::Caller;
use crate::membership::Membership;
use crate::repairs::Repairs;
use crate::scans::Scans;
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
    /// The members of both Raft groups.
    pub membership: Arc<Membership>,
    /// The backups that this node sends.
    pub backups: Arc<Backups>,
    /// The uploads that are repairing a bundle.
    pub repairs: Repairs,
    /// Running and cached fleet scans.
    pub scans: Scans,
    /// For the node's status.
    pub certificates: CertificateExpiries,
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
    /// Follow the catalog as an edge, and relay for its devices.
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
    /// Manage members, settings, tokens and the bucket.
    ManageCluster,
    /// Take a backup.
    Backup,
}

impl Admin {
    /// The operations on these services. It also serves the status requests of `peers`.
    #[must_use]
    pub fn new(backends: Backends, peers: &Router) -> Self {
        let backends = Arc::new(backends);
        peers.add(&backends, |node: Arc<Backends>, request| async move { node.handle_peer(request) });
        Self { backends }
    }

    /// Identifies the sender of an `authorization` header.
    pub fn authenticate(&self, authorization: Option<&[u8]>) -> Result<Caller> {
        Caller::identify(&self.backends.replica.snapshots.peek().state, authorization)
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
        loop {
            if let Err(error) = self.authenticate(authorization).and_then(|caller| self.permit(&caller, action)) {
                return error;
            }
            changes.changed().await.expect("the snapshot store owns the sender");
        }
    }

    /// The services, if the caller may do `action`.
    pub(crate) fn authorize(&self, caller: &Caller, action: Action<'_>) -> Result<&Backends> {
        let has = caller.role;
        let needs = match action {
            Action::FetchFiles if has == Role::Backup => Role::Backup,
            Action::ReadCatalog
            | Action::ReadAudit
            | Action::ReadFleet
            | Action::ReadCluster
            | Action::ActAsEdge
            | Action::FetchFiles => Role::Read,
            Action::WriteCatalog | Action::UploadFiles | Action::WriteFleet => Role::Operate,
            Action::Execute(command) => tidegate_machine::role_needed(command),
            Action::ManageCluster => Role::Admin,
            Action::Backup => Role::Backup,
        };
        if has.includes(needs) {
            Ok(&self.backends)
        } else {
            Err(RequestError::Forbidden { principal: caller.principal.to_string(), has, needs })
        }
    }
}
