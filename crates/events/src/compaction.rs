//! Decides when the event log builds a snapshot.
//!
//! The log may grow in proportion to the last snapshot. So the snapshots cost a constant factor per logged byte, at any fleet size.

use std::sync::Arc;

use tidegate_consensus::SnapshotStatus;

use crate::events::Events;
use crate::limits::{LOG_BYTES_MIN, SNAPSHOT_CHECK_INTERVAL, SNAPSHOT_DEFERRAL_FACTOR, SNAPSHOT_ENTRIES_MIN, SNAPSHOT_LOG_PART};
use crate::state::Growth;

pub(crate) async fn run(service: Arc<Events>, growth: Arc<Growth>) {
    loop {
        tokio::time::sleep(SNAPSHOT_CHECK_INTERVAL).await;
        let status = service.log.status();
        if is_due(growth.bytes(), status.applied_index.saturating_sub(status.snapshot_index), service.log.snapshot_status()) {
            service.log.build_snapshot().await;
        }
    }
}

/// `bytes` and `entries` were applied since the `last` snapshot.
fn is_due(bytes: u64, entries: u64, last: SnapshotStatus) -> bool {
    // A new snapshot would purge the entries that the receiver needs next, and it would have to start over.
    let factor = if last.is_sending { SNAPSHOT_DEFERRAL_FACTOR } else { 1 };
    let bytes_max = (last.bytes / SNAPSHOT_LOG_PART).max(LOG_BYTES_MIN).saturating_mul(factor);
    bytes >= bytes_max || entries >= bytes_max.saturating_mul(SNAPSHOT_ENTRIES_MIN) / LOG_BYTES_MIN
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
            assert!(!is_due((mib << 20) - 1, entries - 1, last), "{last:?}");
            assert!(is_due(mib << 20, 0, last) && is_due(0, entries, last), "{last:?}");
        }
    }
}
