//! Every node repairs the storage: it scrubs its disk and fetches what it lacks from other nodes, or copies its own files into the bucket.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tidegate_payloads::{Payloads, Unavailable};
use tidegate_store::ContentId;
use tokio::time::{Instant, MissedTickBehavior};

use super::limits::BUCKET_SCAN_PAUSE;
use super::{scan_pause, wanted};
use crate::context::Context;
use crate::limits::PAYLOAD_LOOK;
use crate::refusal::AdminCallError;

/// Repairs until the node is gone: periodically, and when the set of wanted files changes.
pub(super) async fn run_repair(context: Weak<Context>) {
    let mut ticks = tokio::time::interval(PAYLOAD_LOOK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut due_at, mut last_wanted) = (Instant::now(), BTreeSet::new());
    let (mut unscrubbed, mut copied) = (Vec::new(), BTreeSet::new());
    loop {
        ticks.tick().await;
        let Some(context) = context.upgrade() else { return };
        let (Ok(payloads), true) = (context.payloads(), context.knows_catalog()) else { continue };
        match scrub_next(payloads, &mut unscrubbed).await {
            Ok(true) => {}
            Ok(false) => due_at = Instant::now(),
            Err(error) => tracing::warn!(%error, "cannot scrub the stored pieces"),
        }
        let wanted = wanted(context.snapshots.load().state.catalog());
        if wanted == last_wanted && Instant::now() < due_at {
            continue;
        }
        // A file may be wanted for less than the time between two passes of garbage collection.
        let mut collector = context.files.collector.lock().await;
        wanted.iter().for_each(|file| collector.use_file(*file));
        drop(collector);
        let pause = match context.bucket() {
            Some(bucket) => context.copy_to_bucket(bucket, &wanted, &mut copied).await.map(|()| BUCKET_SCAN_PAUSE),
            None => context.fetch_missing(&wanted).await,
        };
        let pause = pause.inspect_err(|error| tracing::warn!(%error, "cannot repair the stored files"));
        (due_at, last_wanted) = (Instant::now() + pause.unwrap_or_default(), wanted);
    }
}

/// Compares the next piece with its SHA-256; `false` if it was corrupt and has been deleted.
async fn scrub_next(payloads: &Arc<Payloads>, unscrubbed: &mut Vec<ContentId>) -> Result<bool, Unavailable> {
    if unscrubbed.is_empty() {
        *unscrubbed = payloads.on_disk(|payloads| payloads.store().pieces()).await?;
    }
    let Some(piece) = unscrubbed.pop() else { return Ok(true) };
    let is_intact = payloads.on_disk(move |payloads| payloads.store().check(piece)).await?;
    if !is_intact {
        tracing::error!(%piece, "deleted a corrupt piece from the disk; it will be fetched again");
    }
    Ok(is_intact)
}

impl Context {
    /// Fetches the files that are incomplete on this node, and returns the pause until the next scan.
    async fn fetch_missing(&self, wanted: &BTreeSet<ContentId>) -> Result<Duration, AdminCallError> {
        let (payloads, inventory) = (self.payloads()?, self.inventory().await?);
        let mut pause = scan_pause(Duration::ZERO, &inventory);
        for file in wanted.iter().copied().filter(|file| !inventory.is_complete(*file)) {
            let fetch = async {
                let list = payloads.list(file).await?.ok_or(Unavailable::Missing(file))?;
                payloads.obtain(&list).await.map(|()| list.size())
            };
            match fetch.await {
                Ok(bytes) => tracing::info!(%file, bytes, "file fetched from another node"),
                Err(error @ (Unavailable::Full | Unavailable::Disk(_))) => return Err(error.into()),
                Err(error @ (Unavailable::Source(_) | Unavailable::Missing(_) | Unavailable::Wrong(_))) => {
                    tracing::debug!(%file, %error, "no reachable node has the file");
                    pause = pause.min(BUCKET_SCAN_PAUSE);
                }
            }
        }
        Ok(pause)
    }
}
