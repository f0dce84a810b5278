//! Builds a snapshot of the event log after many small entries. The threshold grows with the one for bytes, which consensus applies.

use std::sync::Arc;

use tidegate_consensus::SnapshotStatus;

use crate::events::Events;
use crate::limits::{LOG_BYTES_MIN, SNAPSHOT_CHECK_INTERVAL, SNAPSHOT_ENTRIES_MIN};

pub(crate) async fn run(service: Arc<Events>) {
    loop {
        tokio::time::sleep(SNAPSHOT_CHECK_INTERVAL).await;
        let status = service.log.status();
        // Until a snapshot refers to the store, a restart would rebuild it.
        let has_new_store = service.records.store().is_some_and(|store| store.files().is_some() && !store.is_referenced());
        if has_new_store || is_due(status.applied_index.saturating_sub(status.snapshot_index), service.log.snapshot_status()) {
            service.log.build_snapshot().await;
        }
    }
}

/// `entries` were applied since the `last` snapshot.
fn is_due(entries: u64, last: SnapshotStatus) -> bool {
    entries >= last.log_bytes_max(LOG_BYTES_MIN).saturating_mul(SNAPSHOT_ENTRIES_MIN) / LOG_BYTES_MIN
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_thresholds_grow_with_the_snapshot_and_while_it_is_sent() {
        for (snapshot_mib, is_sending, mib, entries) in
            [(0, false, 64, 50_000), (128, false, 64, 50_000), (1_280, false, 640, 500_000), (128, true, 256, 200_000)]
        {
            let last = SnapshotStatus { bytes: snapshot_mib << 20, is_sending };
            assert_eq!(last.log_bytes_max(LOG_BYTES_MIN), mib << 20);
            assert!(!is_due(entries - 1, last) && is_due(entries, last), "{last:?}");
        }
    }
}
