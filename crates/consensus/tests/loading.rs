//! A node that starts in the background: its slot, its progress and its cancellation.

#![allow(clippy::unwrap_used, reason = "tests")]

use std::sync::Arc;

use bytes::Bytes;
use tidegate_consensus::{Loading, Priority, ProposeError, Retention, Role, Service, Slot};
use tidegate_platform::Platform;

use crate::support::ledger::{Ledger, View};
use crate::support::{Cluster, Echo, eventually, in_secs, settings};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slot_forwards_calls_only_while_it_is_filled() {
    let cluster = Cluster::led(Retention::production()).await;
    let leader = &cluster.nodes[&cluster.leader().await];
    let (slot, handle) = Slot::new(&settings(leader.id, &leader.dir, leader.port, cluster.retention), Platform::system());
    let propose = async || handle.propose(Bytes::from_static(b"entry"), Priority::Ordinary, in_secs(5)).await;
    assert_eq!((propose().await, handle.status().role), (Err(ProposeError::Stopped), Role::Stopped));
    assert_eq!(handle.discover(&format!("127.0.0.1:{}", leader.port), in_secs(5)).await.unwrap().id, leader.id);

    let leadership = handle.leadership();
    slot.fill(leader.handle());
    propose().await.unwrap();
    assert!(leadership.borrow().is_local && handle.freshness().proof().is_some());
    leader.handle().transfer_leader(None, in_secs(10)).await.unwrap();
    eventually("the new leader", 10, async || leadership.borrow().leader.filter(|id| *id != leader.id)).await;

    slot.clear();
    assert_eq!((propose().await, leadership.borrow().leader), (Err(ProposeError::Stopped), None));
    assert!(handle.freshness().proof().is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cancelled_start_loads_nothing() {
    let mut cluster = Cluster::led(Retention::production()).await;
    let proposed = cluster.propose(Bytes::from_static(b"entry")).await;
    cluster.applied_everywhere(proposed.index, 10).await;
    cluster.handle(1).build_snapshot().await;
    eventually("a snapshot", 10, async || (cluster.handle(1).snapshot_status().bytes > 0).then_some(())).await;
    cluster.stop(1).await;

    let (view, loading) = (View::default(), Arc::<Loading>::default());
    loading.cancel();
    let settings = settings(1, &cluster.nodes[&1].dir, 0, cluster.retention);
    let started = Service::start_observed(settings, Platform::system(), Ledger::new(view.clone()), Arc::new(Echo(1)), loading);
    assert!(started.await.err().unwrap().to_string().contains("the node is stopping"));
    assert!(view.entries().is_empty());
}
