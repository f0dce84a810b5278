//! Three nodes in one process: forwarding, joining, leaving, comparing.

use tidegate_proto::admin::v1 as admin;
use tidegate_proto::types::v1 as types;

use crate::nodes::{Clients, Cluster, config, free_port, product, ready, start, until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_node_accepts_any_call() {
    let cluster = Cluster::start(3, &[]).await;
    let leader = cluster.leader().await;
    let follower = &cluster.clients[(leader + 1) % 3];
    let other = &cluster.clients[(leader + 2) % 3];

    let applied = follower.apply(product(2), "forwarded").await.unwrap();
    // P-06: the same request id returns the same result on another node.
    assert_eq!(cluster.clients[leader].apply(product(2), "forwarded").await.unwrap(), applied);
    // Linearizable by default, at any node.
    let reference = types::ObjectRef { kind: Some(types::object_ref::Kind::Release("r1".into())) };
    let request = admin::GetObjectRequest { object: Some(reference), consistency: 0 };
    let read = other.objects().get_object(request).await.unwrap().into_inner();
    assert!(read.config_version >= applied.config_version);
    let published = other.transition("r1", types::transition::Verb::Publish(types::Publish::default())).await.unwrap();
    assert_eq!(published.state(), types::RolloutState::Active, "the node that was asked shows the effect");
    let refused = follower.transition("r1", types::transition::Verb::Resume(types::Resume::default())).await.unwrap_err();
    assert_eq!(refused.code(), tonic::Code::FailedPrecondition);

    let version = cluster.clients[leader].status().await.config_version;
    for (node, clients) in cluster.nodes.iter().zip(&cluster.clients) {
        until("replication", || node.services().replica.snapshots.load().state.config_version() == version).await;
        assert_eq!(clients.check("r0").await.target_release.as_deref(), Some("r1"));
    }
    let verified = follower.cluster().verify(admin::VerifyRequest {}).await.unwrap().into_inner();
    assert!(verified.agree && verified.nodes.len() == 3, "{verified:?}");

    // Any node accepts membership changes too.
    let to = u64::try_from((leader + 1) % 3 + 1).unwrap();
    let request = admin::TransferLeaderRequest { to: Some(to) };
    let transferred = other.cluster().transfer_leader(request).await.unwrap().into_inner();
    assert_eq!(transferred.leader, to);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_joins_by_snapshot_with_its_history_and_leaves() {
    let more = [("storage.snapshot_entries", "10"), ("storage.log_entries_kept", "0")];
    let cluster = Cluster::start(1, &more).await;
    cluster.clients[0].apply(product(2), "").await.unwrap();
    cluster.clients[0].publish("r1").await;
    for _ in 0..15 {
        cluster.clients[0].transition("r1", types::transition::Verb::Disable(types::Unit {})).await.unwrap();
        cluster.clients[0].transition("r1", types::transition::Verb::Enable(types::Unit {})).await.unwrap();
    }
    let first = &cluster.nodes[0].services().replica;
    until("a purged log", || first.consensus.status().purged_index > 10).await;

    let dir = tempfile::tempdir().unwrap();
    let port = free_port();
    let node = start(config(2, dir.path(), port, &more)).await;
    let joined = cluster.clients[0].cluster().join(admin::JoinRequest { peer_addr: format!("127.0.0.1:{port}") }).await.unwrap();
    assert_eq!(joined.into_inner().member.unwrap().id, 2);
    ready(&node).await;
    let clients = Clients::to(&node).await;
    assert_eq!(clients.status().await.digest, cluster.clients[0].status().await.digest);
    assert!(node.services().replica.consensus.counters().snapshots_installed > 0, "the log was purged");
    assert_eq!(clients.check("r0").await.target_release.as_deref(), Some("r1"));

    // The rows before the snapshot come from the other node.
    let through = first.snapshots.load().state.applied_index();
    node.services().replica.journal.wait_for(through, crate::nodes::DEADLINE).await.unwrap();
    first.journal.wait_for(through, crate::nodes::DEADLINE).await.unwrap();
    assert_eq!(node.services().replica.journal.audit(None, 1_000).unwrap(), first.journal.audit(None, 1_000).unwrap());
    let release = tidegate_model::ObjectRef::Release(tidegate_model::ReleaseId::new("r1").unwrap());
    let history = node.services().replica.journal.history(&release, None, 1_000).unwrap();
    assert_eq!(history, first.journal.history(&release, None, 1_000).unwrap());
    assert!(history.len() >= 32, "{}", history.len());

    // A healthy voter can be removed; an unknown node cannot.
    let gone = clients.cluster().remove(admin::RemoveRequest { node: 9 }).await.unwrap_err();
    assert_eq!(gone.code(), tonic::Code::FailedPrecondition);
    cluster.clients[0].cluster().remove(admin::RemoveRequest { node: 2 }).await.unwrap();
    until("one member", || first.consensus.status().members.len() == 1).await;
    drop(clients);
    node.shutdown().await;
    cluster.stop().await;
}
