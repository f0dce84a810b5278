//! Freezes the fleet state of a running node for a backup.

use tidegate_consensus::Frozen;
use tidegate_replica::{RequestError, Result};
use tokio::time::Instant;

use crate::events::Events;
use crate::limits::BACKUP_BARRIER_TIMEOUT;

impl Events {
    /// The state of the event log with everything that was acknowledged before the call; `None` if the cluster has no event log yet.
    pub async fn freeze_for_backup(&self) -> Result<Option<Box<dyn Frozen>>> {
        // A lagging node may not know yet that the cluster has an event log.
        self.replica.read_linearizable().await?;
        if !self.uses_log() {
            return Ok(None);
        }
        self.ensure_loaded().await?;
        self.log.read_index(Instant::now() + BACKUP_BARRIER_TIMEOUT).await.map_err(|error| RequestError::NotServing {
            reason: format!("cannot read the event log: {error}; a backup with --no-fleet-state does not need it"),
        })?;
        let epoch = self.replica.published()?.state.epoch();
        Ok(Some(Box::new(self.records.freeze(self.replica.config.cluster_id, epoch))))
    }
}
