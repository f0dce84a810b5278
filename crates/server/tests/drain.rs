//! Open streams do not delay a shutdown.

use std::time::Duration;

use tidegate_proto::admin::v1 as admin;
use tidegate_proto::admin::v1::audit_service_client::AuditServiceClient;
use tidegate_proto::admin::v1::watch_service_client::WatchServiceClient;
use tidegate_proto::edge::v1 as edge;
use tidegate_proto::edge::v1::snapshot_service_client::SnapshotServiceClient;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Streaming};
use tonic_health::pb::health_client::HealthClient;
use tonic_reflection::pb::v1::ServerReflectionRequest;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;

use crate::nodes::{Clients, config, free_port, product, ready, start};

/// The status code that a stream ends with.
async fn end<T>(mut stream: Streaming<T>) -> Code {
    loop {
        match stream.message().await {
            Ok(Some(_)) => {}
            Ok(None) => return Code::Ok,
            Err(status) => return status.code(),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_without_an_end_are_ended_and_do_not_hold_up_the_drain() {
    const DRAIN: Duration = Duration::from_secs(40);
    let dir = tempfile::tempdir().unwrap();
    let port = free_port();
    let own = format!("127.0.0.1:{port}");
    let node = start(config(1, dir.path(), port, &[("cluster.bootstrap", &own), ("limits.drain", "40s")])).await;
    ready(&node).await;
    let clients = Clients::to(&node).await;
    clients.apply(product(1), "").await.unwrap();

    let channel = || clients.channel.clone();
    let watch = WatchServiceClient::new(channel()).watch(admin::WatchRequest::default()).await.unwrap().into_inner();
    let tail = AuditServiceClient::new(channel()).tail_audit(admin::TailAuditRequest::default()).await.unwrap().into_inner();
    let request = tonic_health::pb::HealthCheckRequest::default();
    let health = HealthClient::new(channel()).watch(request).await.unwrap().into_inner();
    let (sender, requests) = tokio::sync::mpsc::channel::<ServerReflectionRequest>(1);
    let mut reflection = ServerReflectionClient::new(channel());
    let reflection = reflection.server_reflection_info(ReceiverStream::new(requests)).await.unwrap().into_inner();
    let (open, opening) = tokio::sync::mpsc::channel(1);
    let message = edge::follow_request::Message::Open(edge::FollowOpen { revision: u32::MAX, ..edge::FollowOpen::default() });
    open.send(edge::FollowRequest { message: Some(message) }).await.unwrap();
    let follow = SnapshotServiceClient::new(channel()).follow(ReceiverStream::new(opening)).await.unwrap().into_inner();

    let listeners = tokio::spawn(async move {
        let ends = tokio::join!(end(watch), end(tail), end(health), end(reflection), end(follow));
        drop((sender, open));
        ends
    });
    drop(clients);
    let started = Instant::now();
    node.shutdown().await;
    assert!(started.elapsed() < DRAIN / 2, "the drain took {:?}", started.elapsed());
    let gone = Code::Unavailable;
    assert_eq!(listeners.await.unwrap(), (gone, gone, gone, gone, gone));
}
