//! Each sabotaged build has its intended bug, so tests that rely on it can detect it.
#![cfg(feature = "testing")]
#![allow(clippy::unwrap_used, reason = "tests")]

use crate::support;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use support::disks::Disk;
use support::{Cluster, eventually, in_secs};
use tidegate_consensus::{Priority, Retention, freshness};
use tidegate_store::Sabotage;
use tokio::time::Instant;

/// Longer than a proposal takes without a disk wait.
const SYNC_WAIT: Duration = Duration::from_millis(300);

/// One node that leads itself, with a disk of its own.
async fn alone(log_sabotage: Option<Sabotage>) -> (Cluster, Disk) {
    let disk = Disk::default();
    let mut cluster = Cluster::empty(Retention::production(), BTreeMap::from([(1, disk.clone())]));
    cluster.log_sabotage = log_sabotage;
    cluster.add(1).await;
    let member = cluster.discover(cluster.nodes[&1].port).await;
    cluster.handle(1).initialize(vec![member]).await.unwrap();
    eventually("it leads", 15, async || cluster.handle(1).leadership().borrow().is_local.then_some(())).await;
    (cluster, disk)
}

/// Whether something is acknowledged while no sync ends.
async fn acknowledges_on_a_stalled_disk(log_sabotage: Option<Sabotage>) -> bool {
    // An acknowledgement ends the wait, so the run that expects one can allow for a busy machine.
    let wait = if log_sabotage.is_some() { 10 * SYNC_WAIT } else { SYNC_WAIT };
    let (cluster, disk) = alone(log_sabotage).await;
    let node = cluster.handle(1);
    for _ in 0..5 {
        // Otherwise the log may block in an earlier write and accept no new one.
        let mut changes = 0;
        let is_quiet = async || (std::mem::replace(&mut changes, disk.inner.changes()) == disk.inner.changes()).then_some(());
        eventually("the disk is quiet", 10, is_quiet).await;
        disk.stall();
        let proposed = node.propose(Bytes::from_static(b"lost"), Priority::Ordinary, Instant::now() + wait).await;
        disk.resume();
        if proposed.is_ok() {
            return true;
        }
    }
    false
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_that_skips_the_sync_acknowledges_entries_that_are_not_durable() {
    assert!(!acknowledges_on_a_stalled_disk(None).await);
    assert!(acknowledges_on_a_stalled_disk(Some(Sabotage::AckBeforeSync)).await);
}

/// Whether a leader that is cut off confirms a read that misses a write acknowledged by its successor.
async fn reads_the_past(sabotage: Option<freshness::Sabotage>) -> bool {
    let cluster = Cluster::led_with(sabotage).await;
    cluster.propose(Bytes::from_static(b"before")).await;
    let deposed = cluster.leader().await;
    cluster.wires.cut(deposed);
    let acknowledged = cluster.propose_apart_from(deposed, Bytes::from_static(b"after")).await.index;
    cluster.handle(deposed).read_index(in_secs(2)).await.is_ok_and(|index| index < acknowledged)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deposed_leader_that_skips_the_quorum_round_serves_stale_reads() {
    assert!(!reads_the_past(None).await);
    assert!(reads_the_past(Some(freshness::Sabotage::NoQuorumRound)).await);
}
