//! Cluster administration: status, membership, settings, tokens.
//!
//! Membership changes carry no request id, so they are never retried. After [`Error::UnknownOutcome`], check
//! [`Client::cluster_status`].

use std::time::Duration;

use tidegate_model::{Digest, Principal, RequestId, Role, SettingsChange};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::admin::v1::cluster_service_client::ClusterServiceClient;
use tidegate_proto::types::v1 as types;
use tokio::time::Instant;
use tonic::Streaming;

use crate::client::{Client, Kind, rpc};
use crate::error::{Attempt, Error};
use crate::limits;
use crate::options::Options;
use crate::read::{Consistency, wire};

impl Client {
    /// The failing background tasks of the node that responds.
    pub async fn task_failures(&self) -> Result<Vec<tidegate_proto::admin::v1::TaskFailure>, Error> {
        use tidegate_proto::admin::v1::{ListTaskFailuresRequest, status_service_client::StatusServiceClient};
        let request = ListTaskFailuresRequest::default();
        self.call(Kind::Read, &request, rpc!(StatusServiceClient::list_task_failures)).await.map(|response| response.failures)
    }

    /// The cluster status as one node sees it.
    pub async fn cluster_status(&self) -> Result<admin::GetStatusResponse, Error> {
        let message = admin::GetStatusRequest {};
        self.call(Kind::Read, &message, rpc!(ClusterServiceClient::get_status)).await
    }

    /// One node's webhook receivers and their delivery status.
    pub async fn webhooks(&self) -> Result<Vec<admin::WebhookStatus>, Error> {
        let message = admin::ListWebhooksRequest {};
        let response = self.call(Kind::Read, &message, rpc!(ClusterServiceClient::list_webhooks));
        Ok(response.await?.webhooks)
    }

    /// Bootstraps a cluster from the nodes at these peer addresses.
    ///
    /// # Errors
    /// [`Error::Refused`] if it already exists; [`Error::UnknownOutcome`] if the response was lost.
    pub async fn cluster_init(&self, peer_addrs: &[String]) -> Result<admin::InitResponse, Error> {
        let message = admin::InitRequest { peer_addrs: peer_addrs.to_vec() };
        self.call(Kind::Once, &message, rpc!(ClusterServiceClient::init)).await
    }

    /// Adds a node as a learner, and promotes it once it has caught up.
    ///
    /// # Errors
    /// As for [`cluster_init`](Self::cluster_init).
    pub async fn cluster_join(&self, peer_addr: &str) -> Result<admin::JoinResponse, Error> {
        let message = admin::JoinRequest { peer_addr: peer_addr.to_owned() };
        self.call(Kind::Once, &message, rpc!(ClusterServiceClient::join)).await
    }

    /// Adds a node as a read replica.
    ///
    /// # Errors
    /// As for [`cluster_init`](Self::cluster_init).
    pub async fn cluster_add_learner(&self, peer_addr: &str) -> Result<admin::AddLearnerResponse, Error> {
        let message = admin::AddLearnerRequest { peer_addr: peer_addr.to_owned() };
        self.call(Kind::Once, &message, rpc!(ClusterServiceClient::add_learner)).await
    }

    /// Promotes a learner that has caught up to voter.
    ///
    /// # Errors
    /// As for [`cluster_init`](Self::cluster_init).
    pub async fn cluster_promote(&self, node: u64) -> Result<(), Error> {
        let message = admin::PromoteRequest { node };
        self.call(Kind::Once, &message, rpc!(ClusterServiceClient::promote)).await.map(|admin::PromoteResponse {}| ())
    }

    /// Removes a node. Refused if too few healthy voters would remain.
    ///
    /// # Errors
    /// As for [`cluster_init`](Self::cluster_init).
    pub async fn cluster_remove(&self, node: u64) -> Result<(), Error> {
        let message = admin::RemoveRequest { node };
        self.call(Kind::Once, &message, rpc!(ClusterServiceClient::remove)).await.map(|admin::RemoveResponse {}| ())
    }

    /// Transfers leadership to a node, by default the most up-to-date voter. Returns the new leader's id.
    ///
    /// # Errors
    /// As for [`cluster_init`](Self::cluster_init).
    pub async fn cluster_transfer_leader(&self, to: Option<u64>) -> Result<u64, Error> {
        let message = admin::TransferLeaderRequest { to };
        self.call(Kind::Once, &message, rpc!(ClusterServiceClient::transfer_leader)).await.map(|response| response.leader)
    }

    /// Takes a node out of load balancing, or with `undo` puts it back.
    pub async fn cluster_drain(&self, node: u64, undo: bool) -> Result<(), Error> {
        self.call(Kind::Once, &admin::DrainRequest { node, undo }, rpc!(ClusterServiceClient::drain)).await.map(drop)
    }

    /// Compares the digests of all nodes. A mismatch is reported in the response, not as an error.
    pub async fn cluster_verify(&self) -> Result<admin::VerifyResponse, Error> {
        let message = admin::VerifyRequest {};
        self.call(Kind::Read, &message, rpc!(ClusterServiceClient::verify)).await
    }

    /// Streams a backup that contains every write and every device report acknowledged before this call.
    pub async fn cluster_backup(&self) -> Result<Backup, Error> {
        self.open_backup(admin::BackupRequest { include_fleet_state: Some(true) }).await
    }

    /// Streams a backup without device reports. It does not need the event log.
    pub async fn cluster_backup_without_fleet_state(&self) -> Result<Backup, Error> {
        self.open_backup(admin::BackupRequest { include_fleet_state: Some(false) }).await
    }

    async fn open_backup(&self, message: admin::BackupRequest) -> Result<Backup, Error> {
        let stream = self.open(&message, rpc!(ClusterServiceClient::backup)).await?;
        Ok(Backup { client: self.clone(), stream })
    }

    /// Cluster-wide settings.
    pub async fn cluster_settings(&self, consistency: Consistency) -> Result<admin::GetSettingsResponse, Error> {
        let message = admin::GetSettingsRequest { consistency: wire(consistency) };
        self.call(Kind::Read, &message, rpc!(ClusterServiceClient::get_settings)).await
    }

    /// Changes cluster-wide settings.
    ///
    /// # Errors
    /// [`Error::Refused`], such as `CONFLICT`.
    pub async fn cluster_update_settings(
        &self,
        change: &SettingsChange,
        request_id: &RequestId,
    ) -> Result<admin::UpdateSettingsResponse, Error> {
        let message = admin::UpdateSettingsRequest {
            change: Some(types::SettingsChange::from(change)),
            request_id: request_id.to_string(),
        };
        self.call(Kind::Write(request_id), &message, rpc!(ClusterServiceClient::update_settings)).await
    }

    /// Creates or replaces an API token. Only the hash of its secret leaves this process.
    pub async fn put_token(
        &self,
        name: &Principal,
        role: Role,
        secret_sha256: &Digest,
        request_id: &RequestId,
    ) -> Result<admin::PutTokenResponse, Error> {
        let message = admin::PutTokenRequest {
            name: name.to_string(),
            role: types::Role::from(role) as i32,
            sha256: secret_sha256.0.to_vec().into(),
            request_id: request_id.to_string(),
        };
        self.call(Kind::Write(request_id), &message, rpc!(ClusterServiceClient::put_token)).await
    }

    /// Revokes an API token.
    pub async fn revoke_token(&self, name: &Principal, request_id: &RequestId) -> Result<admin::RevokeTokenResponse, Error> {
        let message = admin::RevokeTokenRequest { name: name.to_string(), request_id: request_id.to_string() };
        self.call(Kind::Write(request_id), &message, rpc!(ClusterServiceClient::revoke_token)).await
    }

    /// API tokens, without secrets.
    pub async fn tokens(&self) -> Result<admin::ListTokensResponse, Error> {
        let message = admin::ListTokensRequest { consistency: wire(Consistency::Linearizable) };
        self.call(Kind::Read, &message, rpc!(ClusterServiceClient::list_tokens)).await
    }

    /// Waits up to `wait` until every endpoint is ready.
    ///
    /// # Errors
    /// [`Error::Unreachable`] with the last state of each endpoint that is not.
    pub async fn wait_ready(&self, wait: Duration) -> Result<(), Error> {
        let deadline = Instant::now() + wait;
        loop {
            let mut unready = Vec::new();
            for endpoint in &self.options().endpoints {
                let options = Options {
                    endpoints: vec![endpoint.clone()],
                    deadline: limits::CONNECT_WAIT_MAX.min(deadline.saturating_duration_since(Instant::now())),
                    token: self.options().token.clone(),
                };
                let reason = match self.with_options(options).cluster_status().await {
                    Ok(status) if status.ready => continue,
                    Ok(_) => "reachable, but not ready".to_owned(),
                    Err(error) => error.to_string(),
                };
                unready.push(Attempt { endpoint: endpoint.to_string(), reason });
            }
            if unready.is_empty() {
                return Ok(());
            }
            if Instant::now() + limits::READY_PAUSE >= deadline {
                return Err(Error::Unreachable(unready));
            }
            tokio::time::sleep(limits::READY_PAUSE).await;
        }
    }
}

/// A backup download. The file carries its own checksum: verify it before relying on it.
pub struct Backup {
    client: Client,
    stream: Streaming<admin::BackupResponse>,
}

impl Backup {
    /// The next bytes of the file; `None` at its end.
    ///
    /// # Errors
    /// The stream broke, or stalled beyond the call deadline. Discard the partial file.
    pub async fn next(&mut self) -> Result<Option<Vec<u8>>, Error> {
        let next = tokio::time::timeout(self.client.options().deadline, self.stream.message()).await;
        let message = next.map_err(|_| Error::bad_response("the backup stalled"))?;
        Ok(message.map_err(|status| self.client.broken(&status))?.map(|message| message.chunk.to_vec()))
    }
}
