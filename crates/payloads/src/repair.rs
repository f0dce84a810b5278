//! Every node repairs the storage: it scrubs its disk and fetches what it lacks from other nodes, or copies its own files into the bucket.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tidegate_pieces::{PieceCache, Unavailable};
use tidegate_replica::Result;
use tidegate_store::ContentId;
use tokio::time::{Instant, MissedTickBehavior};

use crate::limits::{BUCKET_SCAN_INTERVAL, DISK_SCAN_INTERVAL};
use crate::payloads::{Payloads, scan_interval, wanted};

/// Repairs: periodically, and when the set of wanted files changes.
pub(crate) async fn run_repair(service: Arc<Payloads>) {
    let mut ticks = tokio::time::interval(DISK_SCAN_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut due_at, mut last_wanted) = (Instant::now(), BTreeSet::new());
    let (mut unscrubbed, mut copied) = (Vec::new(), BTreeSet::new());
    loop {
        ticks.tick().await;
        if !service.replica.is_fresh() {
            continue;
        }
        if service.replica.report_task("scrub the stored pieces", scrub_next(&service.pieces, &mut unscrubbed).await)
            == Some(false)
        {
            due_at = Instant::now();
        }
        let wanted = wanted(service.replica.snapshots.load().state.catalog());
        if wanted == last_wanted && Instant::now() < due_at {
            continue;
        }
        // A file may be wanted for less than the time between two passes of garbage collection.
        let mut collector = service.collector.lock().await;
        wanted.iter().for_each(|file| collector.use_file(*file));
        drop(collector);
        let delay = match service.bucket.as_ref() {
            Some(bucket) => service.copy_to_bucket(bucket, &wanted, &mut copied).await.map(|()| BUCKET_SCAN_INTERVAL),
            None => service.fetch_missing(&wanted).await,
        };
        let delay = service.replica.report_task("repair the stored files", delay);
        (due_at, last_wanted) = (Instant::now() + delay.unwrap_or_default(), wanted);
    }
}

/// Compares the next piece with its SHA-256; `false` if it was corrupt and has been deleted.
async fn scrub_next(cache: &Arc<PieceCache>, unscrubbed: &mut Vec<ContentId>) -> Result<bool, Unavailable> {
    if unscrubbed.is_empty() {
        *unscrubbed = cache.on_disk(|cache| cache.store().pieces()).await?;
    }
    let Some(piece) = unscrubbed.pop() else { return Ok(true) };
    let is_intact = cache.on_disk(move |cache| cache.store().check(piece)).await?;
    if !is_intact {
        tracing::error!(%piece, "deleted a corrupt piece from the disk; it will be fetched again");
    }
    Ok(is_intact)
}

impl Payloads {
    /// Fetches the files that are incomplete on this node, and returns the delay until the next scan.
    async fn fetch_missing(&self, wanted: &BTreeSet<ContentId>) -> Result<Duration> {
        let (cache, inventory) = (&self.pieces, self.inventory().await?);
        let mut delay = scan_interval(Duration::ZERO, &inventory);
        for file in wanted.iter().copied().filter(|file| !inventory.is_complete(*file)) {
            let fetch = async {
                let list = cache.list(file).await?.ok_or(Unavailable::Missing(file))?;
                cache.fetch_file(&list).await.map(|()| list.size())
            };
            match fetch.await {
                Ok(bytes) => tracing::info!(%file, bytes, "file fetched from another node"),
                Err(error @ (Unavailable::Full | Unavailable::Disk(_))) => return Err(error.into()),
                Err(error @ (Unavailable::Source(_) | Unavailable::Missing(_) | Unavailable::Corrupt(_))) => {
                    tracing::debug!(%file, %error, "no reachable node has the file");
                    delay = delay.min(BUCKET_SCAN_INTERVAL);
                }
            }
        }
        Ok(delay)
    }
}
