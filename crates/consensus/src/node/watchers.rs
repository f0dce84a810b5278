//! Background monitors: openraft's metrics, the disk, the log's size, the quorum and the clock.
//! They are dropped when the node stops.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::Fatal;

use super::core::Core;
use super::log::Pending;
use crate::cluster_members::Members;
use crate::fault::Fault;
use crate::limits::{
    CLOCK_WATCH_INTERVAL, COMPACTION_INTERVAL, DISK_SLOW_MAX, DISK_STALL_MAX, MAJORITY_WATCH_INTERVAL, SUSPEND_GAP_MIN,
};
use crate::runtime::Runtime;
use crate::status::Leadership;

/// Tracks membership, leadership and fatal errors in openraft's metrics.
pub(crate) async fn follow_metrics<Rt: Runtime>(core: Arc<Core<Rt>>) {
    let mut metrics = core.raft.metrics();
    // Metrics change with every entry, but the membership stays the same `Arc` until it changes.
    let mut membership = None;
    loop {
        let (leadership, running) = {
            let m = metrics.borrow_and_update();
            if !membership.as_ref().is_some_and(|known| Arc::ptr_eq(known, &m.membership_config)) {
                membership = Some(Arc::clone(&m.membership_config));
                core.cluster_members.store(Arc::new(Members::of(m.membership_config.membership())));
            }
            let leadership =
                Leadership { term: m.current_term, leader: m.current_leader, is_local: m.current_leader == Some(m.id) };
            (leadership, m.running_state.clone())
        };
        core.health.leadership.send_if_modified(|known| {
            if *known == leadership {
                return false;
            }
            if known.leader != leadership.leader {
                tracing::info!(term = leadership.term, leader = ?leadership.leader, "leadership changed");
                core.counters.leader_changes.increment();
            }
            *known = leadership;
            true
        });
        match running {
            Ok(()) => {}
            Err(Fatal::StorageError(error)) => core.health.fail(Fault::Storage { reason: error.to_string() }),
            Err(Fatal::Panicked) => core.health.fail(Fault::Panicked),
            // `fail` ignores this during shutdown.
            Err(Fatal::Stopped) => core.health.fail(Fault::Panicked),
        }
        if metrics.changed().await.is_err() {
            return core.health.fail(Fault::Panicked);
        }
    }
}

/// A slow disk causes a leadership transfer; a stalled one is fatal.
pub(crate) async fn watch_disk<Rt: Runtime>(core: Arc<Core<Rt>>, pending: Pending) {
    let mut last_check = pending.now();
    loop {
        tokio::time::sleep(Duration::from_millis(250)).await;
        let now = pending.now();
        // Time during which the process was suspended is not a stall.
        if now.since(std::mem::replace(&mut last_check, now)) > SUSPEND_GAP_MIN {
            pending.restart_timer();
        }
        let stalled = pending.stalled_for();
        // A full disk is not stalled: the log resumes when space is freed.
        if stalled > DISK_STALL_MAX && !core.awaits_disk_space() {
            let stalled_ms = stalled.as_millis().try_into().unwrap_or(u64::MAX);
            core.health.fail(Fault::DiskStalled { stalled_ms });
            return;
        }
        if stalled > DISK_SLOW_MAX
            && core.is_leader()
            && let Some(successor) = core.best_successor()
        {
            tracing::warn!(?stalled, successor, "the disk is slow, transferring leadership");
            // Refused only by a node that has stopped.
            let _ = core.raft.trigger().transfer_leader(successor).await;
        }
    }
}

/// Compacts the log by bytes. openraft only counts entries, and one entry may have a megabyte.
pub(crate) async fn watch_log_size<Rt: Runtime>(core: Arc<Core<Rt>>, snapshot_bytes: u64) {
    loop {
        tokio::time::sleep(COMPACTION_INTERVAL).await;
        let last_beyond = |upto: Option<u64>, bytes| core.log.load().as_ref()?.store().last_beyond(upto?, bytes);
        let bytes_max = core.snapshot_status().log_bytes_max(snapshot_bytes);
        let (applied, snapshot) = core.metrics(|m| (m.last_applied.map(|id| id.index), m.snapshot.map(|id| id.index)));
        // Both triggers are refused only by a node that has stopped.
        if last_beyond(applied, bytes_max) > snapshot {
            let _ = core.raft.trigger().snapshot().await;
        }
        if let Some(index) = last_beyond(snapshot, bytes_max / 2) {
            let _ = core.raft.trigger().purge_log(index).await;
        }
    }
}

/// Handles one-way partitions: a leader that can send but not receive suppresses elections with its heartbeats. It therefore
/// tries to transfer leadership to each voter in turn.
pub(crate) async fn watch_majority<Rt: Runtime>(core: Arc<Core<Rt>>) {
    let mut alone_since: Option<tokio::time::Instant> = None;
    let mut attempts = 0_usize;
    loop {
        tokio::time::sleep(MAJORITY_WATCH_INTERVAL).await;
        if !core.is_leader() || core.has_quorum_contact() {
            (alone_since, attempts) = (None, 0);
            continue;
        }
        let now = tokio::time::Instant::now();
        let alone = now - *alone_since.get_or_insert(now);
        // Allow a new leader, and then each successor, one election timeout.
        let successors = core.possible_successors();
        let timeout = core.election_max * (u32::try_from(attempts).unwrap_or(u32::MAX).saturating_add(1));
        if alone >= timeout
            && let Some(successor) = successors.get(attempts % successors.len().max(1)).copied()
        {
            attempts += 1;
            tracing::warn!(?alone, successor, "lost contact with the majority, transferring leadership");
            // Refused only by a node that has stopped.
            let _ = core.raft.trigger().transfer_leader(successor).await;
        }
    }
}

/// Watches the wall clock: a leader that does not trust its own may not stamp entries, so it transfers leadership to a voter
/// whose clock agrees with the cluster's.
pub(crate) async fn watch_clock<Rt: Runtime>(core: Arc<Core<Rt>>) {
    loop {
        tokio::time::sleep(CLOCK_WATCH_INTERVAL).await;
        if core.is_leader()
            && let Some(ahead_ms) = core.clock_skew_ms()
            && let Some(successor) = core.successor_with_clock(ahead_ms)
        {
            tracing::warn!(ahead_ms, successor, "this leader's clock is wrong, transferring leadership");
            // Refused only by a node that has stopped.
            let _ = core.raft.trigger().transfer_leader(successor).await;
        }
    }
}
