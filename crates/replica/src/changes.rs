//! Past changes of the catalog, for watches, edges and webhooks.
//!
//! The newest changes are in memory. Older ones are named by the replicated change table, and their content is in the history. Anything
//! else is `COMPACTED`: a reader never sees a gap unless it asks for that, nor the content of another config version.

use std::sync::Arc;

use tidegate_distribution::Batch;
use tidegate_model::CatalogChange;
use tidegate_platform::Spawner;

use crate::error::{RequestError, Result};
use crate::journal::{JournalReader, is_omitted};
use crate::limits::{HISTORY_SCAN_MAX, JOURNAL_LINGER, WATCH_CATCH_UP_MAX};
use crate::published::SnapshotStore;

/// Reads the changes after a config version.
#[derive(Clone)]
pub struct ChangeFeed {
    /// Holds the newest changes.
    pub snapshots: Arc<SnapshotStore>,
    /// Holds the content of older ones.
    pub journal: JournalReader,
    /// Runs the reads from disk.
    pub spawner: Arc<dyn Spawner>,
}

/// What a read does about a change that the history [omits](is_omitted).
#[derive(Clone, Copy, PartialEq, Eq)]
enum OnOmitted {
    Fail,
    Skip,
}

impl ChangeFeed {
    /// Changes after `from`, oldest first: all of them if they are in memory, otherwise the next page from the history.
    pub async fn since(&self, from: u64) -> Result<Vec<Batch>> {
        self.read(from, OnOmitted::Fail).await
    }

    /// The same for a reader that keeps no copy of the catalog. It may miss roster steps, and the changes of pruned objects.
    pub async fn retained_since(&self, from: u64) -> Result<Vec<Batch>> {
        self.read(from, OnOmitted::Skip).await
    }

    async fn read(&self, from: u64, on_omitted: OnOmitted) -> Result<Vec<Batch>> {
        if let Some(batches) = self.snapshots.recent_since(from) {
            return Ok(batches);
        }
        // Changes that are no longer in memory are read from the history.
        let published = self.snapshots.load();
        let floor = self.snapshots.recent_floor();
        let journal = self.journal.clone();
        // The journal lags slightly behind. Rows still missing after this wait yield `COMPACTED`.
        let is_written = journal.wait_for(published.state.applied_index(), JOURNAL_LINGER * 4).await.is_ok();
        let read = move || {
            let compacted = || RequestError::Compacted { from, floor };
            let rows = published.state.changes().since(from);
            let rows = rows.map_err(|error| RequestError::Compacted { from, floor: error.floor })?;
            let mut batches = Vec::new();
            for (config_version, names) in rows.take(WATCH_CATCH_UP_MAX).take_while(|(version, _)| *version <= floor) {
                let mut changes = Vec::with_capacity(names.len());
                for name in names.iter() {
                    let versions = journal.history(name, None, HISTORY_SCAN_MAX)?;
                    if on_omitted == OnOmitted::Skip && is_written && is_omitted(&versions, config_version) {
                        continue;
                    }
                    let row = versions.into_iter().find(|row| row.config_version == config_version);
                    let change = row.and_then(|row| row.change).ok_or_else(compacted)?;
                    changes.push(CatalogChange::try_from(change).map_err(|_| RequestError::Journal)?);
                }
                batches.push(Batch::bare(config_version, changes.into()));
            }
            // Nothing changed up to the floor; the rest is in memory.
            if batches.is_empty() {
                batches.push(Batch::bare(floor, Arc::new([])));
            }
            Ok(batches)
        };
        self.spawner.run_blocking("watch catch-up", read).await.map_err(|_| RequestError::NotReady)?
    }
}
