//! Deletes archived events that are too old, or whose disk space the logs need.

use std::sync::Arc;

use tokio::time::MissedTickBehavior;

use crate::events::Events;
use crate::limits::{ARCHIVE_TRIM_TICKS, RETENTION_INTERVAL};

pub(crate) async fn run(service: Arc<Events>) {
    let mut ticks = tokio::time::interval(RETENTION_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for tick in 0_u64.. {
        ticks.tick().await;
        let is_disk_low = service.replica.consensus.status().is_disk_low || service.log.status().is_disk_low;
        let is_time = tick.is_multiple_of(ARCHIVE_TRIM_TICKS);
        if !is_disk_low && !is_time {
            continue;
        }
        let (archive, now_ms) = (Arc::clone(&service.archive), service.replica.platform.clock.wall_ms());
        let work = move || {
            if is_time {
                archive.store.trim(now_ms);
            }
            is_disk_low && archive.store.free_space()
        };
        if service.replica.blocking("event retention", work).await == Ok(true) {
            tracing::warn!("low disk space: deleted the oldest archived events");
        }
    }
}
