//! Removes applied entries and older snapshots from this node's files, so that data that the application has deleted is gone.

use tidegate_store::LogStore as _;
use tokio::time::Instant;

use super::core::Core;
use crate::handle::ScrubError;
use crate::limits::{SCRUB_POLL_INTERVAL, SCRUB_TIMEOUT};
use crate::runtime::Runtime;

impl<Rt: Runtime> Core<Rt> {
    /// Seals the log, builds a snapshot that covers the sealed segments, purges them, and deletes the older snapshots.
    pub(super) async fn scrub(&self) -> Result<(), ScrubError> {
        let deadline = Instant::now() + SCRUB_TIMEOUT;
        let needed = self.seal_log().await?;
        while let Some(waits_for) = self.advance_scrub(needed).await? {
            if Instant::now() >= deadline {
                return Err(ScrubError::TimedOut { waits_for });
            }
            tokio::time::sleep(SCRUB_POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Returns the last index in the sealed segments; `None` if the log never had an entry.
    async fn seal_log(&self) -> Result<Option<u64>, ScrubError> {
        let log = self.log.load_full().ok_or(ScrubError::Stopped)?;
        // A new segment would come out of the reserve for emergency proposals.
        if log.store().space().below_low_mark {
            return Err(ScrubError::DiskLow);
        }
        let applied = *self.published.borrow();
        log.scrub().await.map_err(storage)?;
        let has_entries = log.store().state().last.is_some();
        Ok(applied.max(log.store().unscrubbed_index().filter(|_| has_entries)))
    }

    /// Starts the next step. Returns what the scrub waits for, or `None` when it is complete.
    async fn advance_scrub(&self, needed: Option<u64>) -> Result<Option<&'static str>, ScrubError> {
        let log = self.log.load_full().filter(|_| !self.health.is_stopped()).ok_or(ScrubError::Stopped)?;
        if *self.published.borrow() < needed {
            return Ok(Some("entries to be committed"));
        }
        // The file appears before openraft ends the build, so no second build is triggered.
        if self.snapshots.store().latest().and_then(|meta| meta.last).map(|last| last.index) < needed {
            self.raft.trigger().snapshot().await.map_err(|_| ScrubError::Stopped)?;
            return Ok(Some("a snapshot"));
        }
        if log.store().unscrubbed_index().is_some() {
            if let Some(index) = self.metrics(|metrics| metrics.snapshot.map(|id| id.index)) {
                self.raft.trigger().purge_log(index.min(needed.unwrap_or(0))).await.map_err(|_| ScrubError::Stopped)?;
            }
            return Ok(Some("the log to be purged"));
        }
        let snapshots = self.snapshots.store().clone();
        let removed = self.snapshots.blocking("scrub-snapshots", move || snapshots.remove_older()).await;
        let is_done = removed.map_err(storage)?.map_err(storage)?;
        Ok((!is_done).then_some("a snapshot transfer to end"))
    }
}

fn storage(error: impl std::fmt::Display) -> ScrubError {
    ScrubError::Storage { reason: error.to_string() }
}
