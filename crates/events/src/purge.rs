//! Rewrites this node's fleet store, so that its files no longer have the rows that were removed.

use std::io;
use std::sync::Arc;

use tidegate_replica::{RequestError, Result};
use tidegate_store::Scratch;
use tokio::time::Instant;

use crate::events::Events;
use crate::fleet_store::garbage_of;
use crate::limits::{PURGE_POLL_INTERVAL, PURGE_TIMEOUT};

impl Events {
    /// After this, no file of the fleet store has a row that was removed before the call.
    pub async fn purge_fleet_store(&self) -> Result<()> {
        let Some(scratch) = self.advance_readers().await? else { return Ok(()) };
        let (files, is_garbage) = (Arc::clone(&scratch), self.records.with_replicated(garbage_of));
        self.on_disk(move || files.compact_all(&is_garbage)).await?;
        self.advance_readers().await?;
        self.on_disk(move || scratch.delete_replaced_files()).await
    }

    /// Writes the changed rows, and waits until no reader has an older view.
    async fn advance_readers(&self) -> Result<Option<Arc<Scratch>>> {
        let records = Arc::clone(&self.records);
        let flush = move || {
            let writer = &mut *records.writer();
            let scratch = writer.store.as_mut().map_or(Ok(None), |store| store.flush_now(&mut writer.state.health))?;
            records.publish(writer);
            Ok(scratch.map(|scratch| (scratch.newest_view(), scratch)))
        };
        let Some((mark, scratch)) = self.on_disk(flush).await? else { return Ok(None) };
        let deadline = Instant::now() + PURGE_TIMEOUT;
        while scratch.oldest_view() < mark {
            if Instant::now() >= deadline {
                return Err(RequestError::Busy);
            }
            // The controller keeps the evidence of its last pass.
            self.records.notify_changed();
            tokio::time::sleep(PURGE_POLL_INTERVAL).await;
        }
        Ok(Some(scratch))
    }

    async fn on_disk<T: Send + 'static>(&self, work: impl FnOnce() -> io::Result<T> + Send + 'static) -> Result<T> {
        let result = self.replica.blocking("fleet store purge", work).await?;
        result.inspect_err(|error| tracing::warn!(%error, "cannot purge the fleet store")).map_err(|_| RequestError::Busy)
    }
}
