//! A watch delivers every change once and in order, or reports a gap.

use std::collections::BTreeMap;

use tidegate_proto::admin::v1 as admin;
use tidegate_proto::types::v1 as types;
use tidegate_server::Node;
use tokio_stream::StreamExt as _;
use tonic::{Code, Streaming};

use crate::nodes::{Clients, DEADLINE, config, free_port, product, ready, release, start};

type Stream = Streaming<admin::WatchResponse>;

fn single_node(dir: &std::path::Path, peer_port: u16, more: &[(&str, &str)]) -> tidegate_server::Config {
    let own = format!("127.0.0.1:{peer_port}");
    config(1, dir, peer_port, &[&[("cluster.bootstrap", own.as_str())], more].concat())
}

async fn watch(clients: &Clients, from_config_version: u64) -> Stream {
    let mut watches = admin::watch_service_client::WatchServiceClient::new(clients.channel.clone());
    let request = admin::WatchRequest { from_config_version, ..Default::default() };
    watches.watch(request).await.unwrap().into_inner()
}

async fn next(stream: &mut Stream) -> Result<admin::WatchResponse, tonic::Status> {
    tokio::time::timeout(DEADLINE, stream.message()).await.expect("a change comes in time").map(Option::unwrap)
}

/// All objects of a node, and the config version that they belong to.
async fn base(clients: &Clients) -> (u64, BTreeMap<String, types::Object>) {
    let mut applies = admin::apply_service_client::ApplyServiceClient::new(clients.channel.clone());
    let mut stream = applies.export(admin::ExportRequest::default()).await.unwrap().into_inner();
    let (mut at, mut objects) = (0, BTreeMap::new());
    while let Some(message) = stream.next().await {
        let message = message.unwrap();
        at = message.config_version;
        objects.extend(message.objects.into_iter().map(|object| (name(&object), object)));
    }
    (at, objects)
}

fn name(object: &types::Object) -> String {
    let model = tidegate_model::Object::try_from(object.clone()).unwrap();
    format!("{:?}", model.reference())
}

fn apply_changes(objects: &mut BTreeMap<String, types::Object>, changes: Vec<types::Change>) {
    for change in changes {
        match change.kind.unwrap() {
            types::change::Kind::Put(object) => {
                objects.insert(name(&object), object);
            }
            types::change::Kind::Remove(reference) => {
                let model = tidegate_model::ObjectRef::try_from(reference).unwrap();
                objects.remove(&format!("{model:?}"));
            }
        }
    }
}

/// An export during writes, plus a watch from its config version on any node, yields the final catalog.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_base_and_a_watch_from_its_version_have_no_gap_and_no_duplicate() {
    let dirs: Vec<_> = (0..3).map(|_| tempfile::tempdir().unwrap()).collect();
    let ports: Vec<u16> = (0..3).map(|_| free_port()).collect();
    let peers = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect::<Vec<_>>().join(",");
    let mut nodes: Vec<Node> = Vec::new();
    for ((id, dir), port) in (1..).zip(&dirs).zip(&ports) {
        nodes.push(start(config(id, dir.path(), *port, &[("cluster.bootstrap", peers.as_str())])).await);
    }
    let mut clients = Vec::new();
    for node in &nodes {
        ready(node).await;
        clients.push(Clients::to(node).await);
    }
    clients[0].apply(product(1), "").await.unwrap();
    let writer = clients[0].clone();
    let writing = tokio::spawn(async move {
        for number in 100..160 {
            writer.apply(release(number), "").await.unwrap();
        }
        let reference = types::ObjectRef { kind: Some(types::object_ref::Kind::Release("r159".into())) };
        let request = admin::DeleteObjectRequest { object: Some(reference), ..Default::default() };
        writer.objects().delete_object(request).await.unwrap().into_inner().config_version
    });
    // Exports at different times, each watched on the next node.
    let mut followers = Vec::new();
    for round in 0..12 {
        let (at, objects) = base(&clients[round % 3]).await;
        let stream = watch(&clients[(round + 1) % 3], at).await;
        followers.push((at, objects, stream));
    }
    let last = writing.await.unwrap();
    crate::nodes::until("all nodes are there", || {
        nodes.iter().all(|node| node.services().replica.snapshots.load().state.config_version() >= last)
    })
    .await;
    let (end, expected) = base(&clients[2]).await;
    for (from, mut objects, mut stream) in followers {
        let begin = next(&mut stream).await.unwrap();
        assert_eq!((begin.config_version, begin.changes.len()), (from, 0));
        let mut at = from;
        while at < end {
            let message = next(&mut stream).await.unwrap();
            assert!(message.config_version > at, "each config version once, in order");
            at = message.config_version;
            apply_changes(&mut objects, message.changes);
        }
        assert_eq!(objects, expected, "from {from}");
    }
    drop(clients);
    for node in nodes {
        node.shutdown().await;
    }
}

/// Compacted versions are not skipped silently.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watch_from_a_compacted_version_fails() {
    let dir = tempfile::tempdir().unwrap();
    let port = free_port();
    let more = [("storage.snapshot_entries", "8"), ("storage.log_entries_kept", "0")];
    let node = start(single_node(dir.path(), port, &more)).await;
    ready(&node).await;
    let clients = Clients::to(&node).await;
    let change = types::SettingsChange { history_versions_max: Some(2), ..Default::default() };
    let request = admin::UpdateSettingsRequest { change: Some(change), request_id: String::new() };
    clients.cluster().update_settings(request).await.unwrap();
    let first = clients.apply(product(2), "").await.unwrap().config_version;
    clients.publish("r1").await;
    for _ in 0..10 {
        clients.transition("r1", types::transition::Verb::Disable(types::Unit {})).await.unwrap();
        clients.transition("r1", types::transition::Verb::Enable(types::Unit {})).await.unwrap();
    }
    crate::nodes::until("a snapshot", || node.services().replica.consensus.status().snapshot_index > 8).await;
    let last = clients.status().await.config_version;
    drop(clients);
    node.shutdown().await;

    let node = start(single_node(dir.path(), port, &more)).await;
    ready(&node).await;
    let clients = Clients::to(&node).await;
    let mut stream = watch(&clients, first).await;
    assert_eq!(next(&mut stream).await.unwrap().config_version, first);
    let error = next(&mut stream).await.unwrap_err();
    assert_eq!(error.code(), Code::OutOfRange, "{error:?}");
    assert!(error.message().contains("no longer retained"), "{error:?}");
    let mut stream = watch(&clients, last).await;
    assert_eq!(next(&mut stream).await.unwrap().config_version, last, "from here on everything is kept");
    clients.transition("r1", types::transition::Verb::Disable(types::Unit {})).await.unwrap();
    assert!(next(&mut stream).await.unwrap().config_version > last);
    drop((clients, stream));
    node.shutdown().await;
}
