//! Rewrites this node's fleet store, so that its files no longer have the rows that were removed.

use std::io;
use std::sync::Arc;

use tidegate_replica::{RequestError, Result};
use tidegate_store::SortedStore;
use tokio::time::Instant;

use crate::events::Events;
use crate::limits::{PURGE_POLL_INTERVAL, PURGE_TIMEOUT};

impl Events {
    /// After this, no file of the fleet store has a row that was removed before the call.
    pub async fn purge_fleet_store(&self) -> Result<()> {
        let Some(store) = self.records.store() else { return Err(RequestError::Busy) };
        let Some(files) = store.files().cloned() else { return Ok(()) };
        self.advance_readers(&files).await?;
        self.on_disk(move || store.compact_all()).await?;
        self.advance_readers(&files).await?;
        self.on_disk(move || files.delete_replaced_files()).await
    }

    /// Writes the changed rows, and waits until no reader has an older view.
    async fn advance_readers(&self, files: &SortedStore) -> Result<()> {
        let records = Arc::clone(&self.records);
        self.on_disk(move || records.flush()).await?;
        let mark = files.newest_view();
        let deadline = Instant::now() + PURGE_TIMEOUT;
        while files.oldest_view() < mark {
            if Instant::now() >= deadline {
                return Err(RequestError::Busy);
            }
            // The controller keeps the evidence of its last pass.
            self.records.notify_changed();
            tokio::time::sleep(PURGE_POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn on_disk<T: Send + 'static>(&self, work: impl FnOnce() -> io::Result<T> + Send + 'static) -> Result<T> {
        let result = self.replica.blocking("fleet store purge", work).await?;
        result.inspect_err(|error| tracing::warn!(%error, "cannot purge the fleet store")).map_err(|_| RequestError::Busy)
    }
}
