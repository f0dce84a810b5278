//! Builds the archive's missing device indexes: after an upgrade, a restart, a scrub or corruption. Until then, queries scan.

use std::sync::Arc;

use crate::events::Events;
use crate::limits::{INDEXING_INTERVAL, INDEXING_RETRY_DELAY};

pub(crate) async fn run(service: Arc<Events>) {
    loop {
        let files = service.archive.store.unindexed_files();
        if files.len() > 1 {
            tracing::info!(files = files.len(), "indexing archived events by device");
        }
        let mut pause = INDEXING_INTERVAL;
        for first in files {
            let archive = Arc::clone(&service.archive);
            if let Ok(Err(fault)) = service.replica.blocking("event indexing", move || archive.store.index_file(first)).await {
                tracing::warn!(%fault, "cannot index archived events");
                pause = INDEXING_RETRY_DELAY;
                if fault.is_full() {
                    break;
                }
            }
        }
        tokio::time::sleep(pause).await;
    }
}
