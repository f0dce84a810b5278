//! Freezes the fleet state of a running node for a backup.

use std::io;
use std::sync::Arc;

use tidegate_consensus::Frozen;
use tidegate_replica::{RequestError, Result};
use tokio::time::Instant;

use crate::events::Events;
use crate::limits::BACKUP_BARRIER_TIMEOUT;

impl Events {
    /// The state of the event log with everything that was acknowledged before the call.
    pub async fn freeze_for_backup(&self) -> Result<Box<dyn Frozen>> {
        self.ensure_loaded().await?;
        self.log.read_index(Instant::now() + BACKUP_BARRIER_TIMEOUT).await.map_err(|error| RequestError::NotServing {
            reason: format!("cannot read the event log: {error}; a backup with --no-fleet-state does not need it"),
        })?;
        let (cluster_id, epoch) = (self.replica.config.cluster_id, self.replica.published()?.state.epoch());
        let (records, archive) = (Arc::clone(&self.records), Arc::clone(&self.archive));
        let freeze = move || {
            let purged_erasures = archive.store.scrub_state().map_err(io::Error::other)?.generation;
            records.freeze_files(cluster_id, epoch, purged_erasures)
        };
        match self.replica.blocking("fleet store backup", freeze).await? {
            Ok(Some(copy)) => return Ok(Box::new(copy)),
            Ok(None) => {}
            // A backup must also work on a full disk.
            Err(error) => tracing::warn!(%error, "cannot copy the files of the fleet store, backing up its rows instead"),
        }
        Ok(Box::new(self.records.freeze(cluster_id, epoch)))
    }
}
