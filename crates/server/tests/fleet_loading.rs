//! Checks and writes neither wait for the fleet state nor fail with it.

use std::sync::Arc;

use tidegate_platform::Platform;
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::types::v1 as types;

use crate::events::{Cluster, events};
use crate::nodes::{Clients, config, free_port, product, ready, start, until};
use crate::withholding::Stall;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_loading_node_serves_checks_and_writes_but_no_fleet_state() {
    let mut cluster = Cluster::start().await;
    let clients = cluster.clients(0).await;
    clients.apply(product(2), "").await.unwrap();
    clients.publish("r1").await;
    clients.record(events(0..10)).await.unwrap();
    cluster.evidence(10).await;
    cluster.stop(2).await;
    let load = Arc::new(Stall::default());
    load.hold("fleet state reset");
    cluster.start_on(2, Platform { spawner: load.clone(), ..Platform::system() }).await;

    let loading = cluster.clients(2).await;
    loading.check("r0").await;
    loading.transition("r1", types::transition::Verb::Pause(types::Unit {})).await.unwrap();
    let reason = "fleet state is loading (0%)";
    assert_eq!(loading.status().await.fleet_state_unavailable, reason);
    let refused = loading.record(events(10..11)).await.unwrap_err();
    assert!(refused.code() == tonic::Code::Unavailable && refused.message().contains(reason), "{refused}");
    let service = Arc::clone(&cluster.node(2).services().events);
    assert!(service.read_barrier(admin::Consistency::Linearizable.into()).await.unwrap_err().to_string().contains(reason));
    assert!(service.sync_registers_recent().await.is_err() && service.freeze_for_backup().await.is_err());
    let verified = loading.cluster().verify(admin::VerifyRequest::default()).await.unwrap().into_inner();
    let lagging: Vec<u64> = verified.nodes.iter().filter(|node| !node.error.is_empty()).map(|node| node.node).collect();
    assert_eq!((verified.agree, lagging), (false, vec![3]));

    // The request fails if it misses the short time in which node 3 leads.
    let term = || cluster.node(2).services().replica.consensus.status().term;
    let term_before = term();
    drop(clients.cluster().transfer_leader(admin::TransferLeaderRequest { to: Some(3) }).await);
    until("leadership to come and go", || term() >= term_before + 2 && !cluster.node(2).services().replica.is_leader()).await;

    load.resume();
    until("the end of loading", || service.is_loaded()).await;
    assert_eq!(service.evidence().arrivals(), 10);
    assert_eq!(loading.status().await.fleet_state_unavailable, "");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_event_log_stops_no_checks_and_is_retried() {
    let (dir, port) = (tempfile::tempdir().unwrap(), free_port());
    let config = config(1, dir.path(), port, &[("cluster.bootstrap", format!("127.0.0.1:{port}").as_str())]);
    let node = start(config.clone()).await;
    ready(&node).await;
    let clients = Clients::to(&node).await;
    clients.apply(product(2), "").await.unwrap();
    clients.record(events(0..5)).await.unwrap();
    drop(clients);
    node.shutdown().await;
    let path = dir.path().join("events/identity");
    let identity = std::fs::read(&path).unwrap();
    std::fs::write(&path, "damaged").unwrap();

    let node = tidegate_server::Node::start(config, Platform::system()).await.unwrap();
    ready(&node).await;
    let (clients, service) = (Clients::to(&node).await, &node.services().events);
    assert!(service.failed().await.contains("identity"));
    clients.check("r0").await;
    assert_eq!(clients.record(events(0..5)).await.unwrap_err().code(), tonic::Code::Unavailable);

    std::fs::write(&path, identity).unwrap();
    until("a leader of the restarted event log", || service.is_loaded() && service.log.leadership().borrow().is_local).await;
    assert_eq!(clients.record(events(0..5)).await.unwrap().duplicates, 5);
}
