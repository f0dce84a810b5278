//! Deletes the files and pieces that the `Collector` releases: every node on its own disk, or the leader in a bucket that the cluster owns.

use std::sync::Arc;

use futures_util::future::join_all;
use tidegate_replica::{RequestError, Result};
use tidegate_store::ContentId;
use tokio::time::Instant;

use crate::bucket::{Bucket, Ownership};
use crate::gc::{Collector, Garbage};
use crate::inventory::Inventory;
use crate::limits::{DELETIONS_MAX, GC_PASSES_PER_GRACE};
use crate::payloads::{Payloads, wanted};

#[derive(Clone, Copy)]
enum Item {
    File(ContentId),
    Piece(ContentId),
}

impl Item {
    fn log_deleted(self, from: &str) {
        match self {
            Self::File(file) => tracing::info!(%file, from, "deleted an unused file"),
            Self::Piece(piece) => tracing::info!(%piece, from, "deleted an unused piece"),
        }
    }
}

/// Collects garbage.
pub(crate) async fn run_gc(service: Arc<Payloads>) {
    let grace = service.config.gc_grace;
    loop {
        tokio::time::sleep(grace / GC_PASSES_PER_GRACE).await;
        // A stale catalog may lack files that are wanted.
        if !service.replica.is_fresh() {
            continue;
        }
        let result = match service.bucket.as_ref() {
            Some(bucket) => service.collect_in_bucket(bucket).await,
            None => service.collect_on_disk().await,
        };
        service.replica.report_task("delete unused files", result);
    }
}

impl Payloads {
    /// Restarts every grace period: what is unused here may be in use by another cluster.
    pub(crate) async fn reset_gc(&self) {
        *self.collector.lock().await = Collector::default();
    }

    async fn collect_on_disk(&self) -> Result<()> {
        let (cache, inventory) = (&self.pieces, self.inventory().await?);
        let mut collector = self.collector.lock().await;
        for item in self.plan_gc(&mut collector, &inventory)? {
            match item {
                Item::File(file) => cache.remove_list(file).await?,
                Item::Piece(piece) => cache.on_disk(move |cache| cache.store().remove(piece)).await?,
            }
            item.log_deleted("disk");
        }
        Ok(())
    }

    /// Followers run the timers too, so that a change of leader does not restart them.
    async fn collect_in_bucket(&self, bucket: &Bucket) -> Result<()> {
        if self.ownership(bucket).await? != Ownership::Owned {
            self.reset_gc().await;
            return Ok(());
        }
        let planned_for = wanted(self.replica.published()?.state.catalog());
        let inventory = bucket.inventory().await?;
        let items = self.plan_gc(&mut *self.collector.lock().await, &inventory)?;
        let delete = async |item: Item| {
            let is_deleted = match item {
                Item::File(file) => bucket.delete_list(file, self.fresh_ms(4)).await?,
                Item::Piece(piece) => bucket.delete_piece(piece, self.fresh_ms(4)).await?,
            };
            if is_deleted {
                item.log_deleted("bucket");
            }
            Ok::<_, RequestError>(())
        };
        for batch in items.chunks(DELETIONS_MAX) {
            let may_delete = self.leads() && self.ownership(bucket).await? == Ownership::Owned;
            if !may_delete || !wanted(self.replica.published()?.state.catalog()).is_subset(&planned_for) {
                break;
            }
            join_all(batch.iter().copied().map(&delete)).await.into_iter().collect::<Result<(), _>>()?;
        }
        Ok(())
    }

    fn plan_gc(&self, collector: &mut Collector, inventory: &Inventory) -> Result<Vec<Item>> {
        let (wanted, grace) = (wanted(self.replica.published()?.state.catalog()), self.config.gc_grace);
        let Garbage { newly_unused, files, pieces } = collector.plan(inventory, &wanted, Instant::now(), grace);
        for file in newly_unused {
            tracing::info!(%file, ?grace, "no bundle uses this file; it will be deleted after the grace period");
        }
        Ok(files.into_iter().map(Item::File).chain(pieces.into_iter().map(Item::Piece)).collect())
    }
}
