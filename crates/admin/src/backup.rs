//! Streams a backup while writes continue.

use std::sync::Arc;

use bytes::Bytes;
use tidegate_model::OperationStatus;
use tidegate_proto::admin::v1 as admin;
use tidegate_replica::limits::{BACKUP_CHUNK_BYTES, BACKUP_CHUNKS_AHEAD};
use tidegate_replica::{RequestError, Result};

use crate::access::{Action, Admin, Backends};
use crate::caller::Caller;
use crate::stream::{ResponseStream, spawn_stream};

impl Admin {
    /// How the action of a backup's audit record begins. The stored format has no field for its kind.
    pub const BACKUP_PREFIX: &str = "backup ";

    /// Streams a backup file with everything that was acknowledged before the call.
    pub async fn backup(&self, caller: &Caller, request: admin::BackupRequest) -> Result<ResponseStream<admin::BackupResponse>> {
        let Backends { replica, events, backups, .. } = self.authorize(caller, Action::Backup)?;
        let slot = Arc::clone(&backups.slots).try_acquire_owned().map_err(|_| RequestError::Busy)?;
        // The fleet state is frozen first, so that it refers to no release that the catalog does not have yet.
        let fleet_state =
            if request.include_fleet_state.unwrap_or(true) { Some(events.freeze_for_backup().await?) } else { None };
        replica.read_linearizable().await?;
        let state = replica.published_with_requests().await?.state;
        replica.journal.wait_for(state.applied_index(), replica.config.read_timeout).await?;
        let action =
            format!("{}config version {} from node {}", Self::BACKUP_PREFIX, state.config_version(), replica.config.node);
        replica.audit(&caller.principal, &action, OperationStatus::Started).await;
        let mut chunks = tidegate_replica::backup::encode_chunks(replica, state, fleet_state);
        let (backups, node) = (Arc::clone(backups), Arc::clone(replica));
        Ok(spawn_stream(&*replica.platform.spawner, "backup stream", BACKUP_CHUNKS_AHEAD, move |responses| async move {
            let _slot = slot;
            while let Some(bytes) = chunks.recv().await {
                // One record may be longer than a message.
                let bytes = Bytes::from(bytes?);
                for part in bytes.chunks(BACKUP_CHUNK_BYTES) {
                    responses
                        .send(admin::BackupResponse { chunk: bytes.slice_ref(part) })
                        .await
                        .map_err(|_| RequestError::Busy)?;
                }
            }
            let now_ms = node.platform.clock.wall_ms();
            node.blocking("last backup", move || backups.record(now_ms)).await
        }))
    }
}
