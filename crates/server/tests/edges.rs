//! Fetching and following snapshots, health checks and reflection on the admin listener.

use tidegate_model::{Catalog, CatalogChange, Object};
use tidegate_proto::admin::v1::ListTaskFailuresRequest;
use tidegate_proto::admin::v1::status_service_client::StatusServiceClient;
use tidegate_proto::edge::v1 as edge;
use tidegate_proto::edge::v1::snapshot_service_client::SnapshotServiceClient;
use tidegate_server::Node;
use tokio_stream::wrappers::ReceiverStream;
use tonic_health::pb::health_client::HealthClient;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::{ServerReflectionRequest, server_reflection_response};

use crate::nodes::{Clients, config, free_port, product, ready, start};

async fn node(dir: &std::path::Path) -> (Node, Clients) {
    let port = free_port();
    let own = format!("127.0.0.1:{port}");
    let node = start(config(1, dir, port, &[("cluster.bootstrap", &own)])).await;
    ready(&node).await;
    let clients = Clients::to(&node).await;
    clients.apply(product(3), "").await.unwrap();
    (node, clients)
}

fn put(catalog: &mut Catalog, records: edge::SnapshotRecords) {
    for object in records.objects {
        catalog.apply(&CatalogChange::Put(Object::try_from(object).unwrap()));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fetched_snapshot_has_the_digest_that_it_names() {
    let dir = tempfile::tempdir().unwrap();
    let (node, clients) = node(dir.path()).await;
    let mut client = SnapshotServiceClient::new(clients.channel.clone());
    for products in [vec![], vec!["os".to_owned()], vec!["nothing".to_owned()]] {
        let request = edge::FetchSnapshotRequest { products: products.clone() };
        let mut stream = client.fetch_snapshot(request).await.unwrap().into_inner();
        let (mut catalog, mut header, mut roots) = (Catalog::default(), None, None);
        while let Some(message) = stream.message().await.unwrap() {
            match message.message.unwrap() {
                edge::fetch_snapshot_response::Message::Header(found) => header = Some(found),
                edge::fetch_snapshot_response::Message::Records(records) => put(&mut catalog, records),
                edge::fetch_snapshot_response::Message::Trailer(trailer) => roots = trailer.roots,
            }
        }
        let (header, roots) = (header.unwrap(), roots.unwrap());
        assert_eq!(header.objects, catalog.len() as u64);
        assert_eq!(catalog.is_empty(), products == ["nothing"]);
        for root in &roots.products {
            let product = root.product.as_deref().map(|id| tidegate_model::ProductId::new(id).unwrap());
            assert_eq!(root.root[..], catalog.product_root(product.as_ref()).0);
        }
        assert_eq!(roots.digest.is_empty(), !products.is_empty());
        if products.is_empty() {
            assert_eq!(roots.digest[..], catalog.digest().0);
        }
    }
    drop((client, clients));
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_receives_an_equal_catalog_and_its_staleness() {
    use edge::follow_request::Message as Request;
    use edge::follow_response::Message as Response;
    let dir = tempfile::tempdir().unwrap();
    let (node, clients) = node(dir.path()).await;
    let (sender, requests) = tokio::sync::mpsc::channel(4);
    let open = edge::FollowOpen { revision: u32::MAX, ..edge::FollowOpen::default() };
    sender.send(edge::FollowRequest { message: Some(Request::Open(open)) }).await.unwrap();
    let mut client = SnapshotServiceClient::new(clients.channel.clone());
    let mut stream = client.follow(ReceiverStream::new(requests)).await.unwrap().into_inner();

    let mut catalog = Catalog::default();
    loop {
        match stream.message().await.unwrap().unwrap().message.unwrap() {
            Response::Trust(_) | Response::Header(_) => {}
            Response::Records(records) => put(&mut catalog, records),
            Response::Trailer(trailer) => {
                assert_eq!(trailer.roots.unwrap().digest[..], catalog.digest().0);
                break;
            }
            other => panic!("{other:?}"),
        }
    }

    clients.publish("r1").await;
    let version = clients.status().await.config_version;
    sender.send(edge::FollowRequest { message: Some(Request::Probe(edge::FollowProbe { nonce: 42 })) }).await.unwrap();
    let mut is_at = 0;
    loop {
        match stream.message().await.unwrap().unwrap().message.unwrap() {
            Response::Delta(delta) => {
                for change in delta.changes {
                    catalog.apply(&CatalogChange::try_from(change).unwrap());
                }
                is_at = delta.stamp.unwrap().config_version;
                if let Some(roots) = delta.roots {
                    assert_eq!(roots.digest[..], catalog.digest().0);
                }
            }
            Response::ProbeAnswer(response) => {
                assert_eq!((response.nonce, response.stamp.unwrap().config_version), (42, version));
                assert!(response.staleness_ms.is_some());
                break;
            }
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(is_at, version, "the answer comes after everything known when the probe came");
    assert_eq!(catalog.digest(), node.services().replica.snapshots.load().state.catalog().digest());
    drop((sender, stream, client, clients));
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tools_find_health_and_descriptors() {
    let dir = tempfile::tempdir().unwrap();
    let (node, clients) = node(dir.path()).await;
    let mut health = HealthClient::new(clients.channel.clone());
    let mut stream = health.watch(tonic_health::pb::HealthCheckRequest::default()).await.unwrap().into_inner();
    while stream.message().await.unwrap().unwrap().status != i32::from(tonic_health::ServingStatus::Serving as u8) {}

    let mut reflection = ServerReflectionClient::new(clients.channel.clone());
    let request =
        ServerReflectionRequest { host: String::new(), message_request: Some(MessageRequest::ListServices(String::new())) };
    let mut responses = reflection.server_reflection_info(tokio_stream::once(request)).await.unwrap().into_inner();
    let response = responses.message().await.unwrap().unwrap().message_response.unwrap();
    let server_reflection_response::MessageResponse::ListServicesResponse(list) = response else { panic!("{response:?}") };
    let names: Vec<String> = list.service.into_iter().map(|service| service.name).collect();
    for service in ["tidegate.admin.v1.ApplyService", "tidegate.admin.v1.ClusterService", "tidegate.edge.v1.SnapshotService"] {
        assert!(names.iter().any(|name| name == service), "{names:?}");
    }
    drop((stream, health, reflection, responses, clients));
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_edge_of_an_older_build_is_refused_and_named() {
    let dir = tempfile::tempdir().unwrap();
    let (node, clients) = node(dir.path()).await;
    let open = edge::FollowOpen { name: "branch".to_owned(), enforces_trust: true, ..edge::FollowOpen::default() };
    let requests = tokio_stream::once(edge::FollowRequest { message: Some(edge::follow_request::Message::Open(open)) });
    let refusal = SnapshotServiceClient::new(clients.channel.clone()).follow(requests).await.unwrap_err();
    assert!(refusal.message().contains("this edge is too old"), "{refusal}");
    let failures = StatusServiceClient::new(clients.channel.clone()).list_task_failures(ListTaskFailuresRequest::default()).await;
    let tasks = Vec::from_iter(failures.unwrap().into_inner().failures.into_iter().map(|failure| failure.task));
    assert_eq!(tasks, ["serve edge branch"]);
    node.shutdown().await;
}
