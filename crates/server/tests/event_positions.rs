//! Reading events: equal positions on every node, no duplicates, and errors for expired positions.

use sha2::{Digest as _, Sha256};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::admin::v1::event_service_client::EventServiceClient;
use tidegate_proto::device::v1::{InstallEvent, InstallEventKind};
use tidegate_proto::types::v1 as types;
use tidegate_server::Node;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::events::Cluster;
use crate::nodes::{Clients, config, free_port, product, ready, start};

fn event(number: u64) -> InstallEvent {
    InstallEvent {
        event_id: format!("e{number}"),
        product: if number % 10 == 7 { "app" } else { "os" }.to_owned(),
        device: format!("d{}", number % 50),
        release: Some("r1".to_owned()),
        kind: if number.is_multiple_of(4) { InstallEventKind::Failed } else { InstallEventKind::Succeeded }.into(),
        at_ms: Some(1_700_000_000_000),
        code: "wifi".to_owned(),
        ..InstallEvent::default()
    }
}

async fn list(clients: &Clients, after: Option<u64>, page_size: u32, filter: admin::EventFilter) -> admin::ListEventsResponse {
    let request = admin::ListEventsRequest { after, page_size, filter: Some(filter), consistency: 0 };
    EventServiceClient::new(clients.channel.clone()).list_events(request).await.unwrap().into_inner()
}

/// All events from a position on, each page at the next node.
async fn all(cluster: &Cluster, mut after: Option<u64>, page_size: u32) -> Vec<admin::RecordedEvent> {
    let mut events = Vec::new();
    for number in 0.. {
        let page = list(&cluster.clients(number % 3).await, after, page_size, admin::EventFilter::default()).await;
        if page.events.is_empty() {
            assert_eq!(Some(page.next), after.or(Some(0)));
            return events;
        }
        after = Some(page.next);
        events.extend(page.events);
    }
    unreachable!("the pages end")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn positions_are_the_same_on_every_node_and_outlast_restarts() {
    let mut cluster = Cluster::start().await;
    cluster.clients(0).await.apply(product(2), "").await.unwrap();
    // Each request repeats half of the previous one, which went to another node.
    for batch in 0..12 {
        let clients = cluster.clients(batch % 3).await;
        let begin = batch as u64 * 50;
        clients.record((begin..begin + 100).map(event).collect()).await.unwrap();
    }
    let events = all(&cluster, None, 70).await;
    assert_eq!(events.iter().map(|event| event.position).collect::<Vec<_>>(), (1..=650).collect::<Vec<_>>());
    let sent: Vec<_> = events.iter().map(|recorded| recorded.event.clone().unwrap()).collect();
    assert_eq!(sent, (0..650).map(event).collect::<Vec<_>>(), "each once, as it was sent");
    assert!(events.is_sorted_by_key(|event| event.taken_in_at_ms));

    for number in 0..3 {
        cluster.stop(number).await;
    }
    cluster.start_all().await;
    assert_eq!(all(&cluster, None, 1_000).await, events, "nothing moves when all are started again");
    cluster.clients(1).await.record((640..660).map(event).collect()).await.unwrap();
    let more = all(&cluster, Some(650), 3).await;
    assert_eq!(more.iter().map(|event| event.position).collect::<Vec<_>>(), (651..=660).collect::<Vec<_>>());

    let filter =
        admin::EventFilter { product: Some("os".to_owned()), kind: InstallEventKind::Failed.into(), ..Default::default() };
    let page = list(&cluster.clients(2).await, Some(100), 5, filter).await;
    assert_eq!(page.events.iter().map(|event| event.position).collect::<Vec<_>>(), [101, 105, 109, 113, 117]);
    assert_eq!((page.next, page.newest), (117, 660));
    let nobody = admin::EventFilter { device: Some("nobody".to_owned()), ..Default::default() };
    let page = list(&cluster.clients(0).await, None, 5, nobody).await;
    assert_eq!((page.events.len(), page.next), (0, 660), "everything was looked at");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tail_receives_events_from_all_nodes_and_ends_at_shutdown() {
    let mut cluster = Cluster::start().await;
    cluster.clients(0).await.apply(product(2), "").await.unwrap();
    cluster.clients(0).await.record((0..10).map(event).collect()).await.unwrap();
    let tail = |clients: Clients, after| async move {
        let request = admin::TailEventsRequest { after: Some(after), filter: None };
        EventServiceClient::new(clients.channel).tail_events(request).await.unwrap().into_inner()
    };
    let mut stream = tail(cluster.clients(1).await, 5).await;
    let (mut positions, mut at) = (Vec::new(), 5);
    while at < 10 {
        let message = stream.message().await.unwrap().unwrap();
        positions.extend(message.events.iter().map(|event| event.position));
        at = message.next;
    }
    cluster.clients(2).await.record((10..15).map(event).collect()).await.unwrap();
    while at < 15 {
        let message = stream.message().await.unwrap().unwrap();
        positions.extend(message.events.iter().map(|event| event.position));
        at = message.next;
    }
    assert_eq!(positions, (6..=15).collect::<Vec<_>>());
    cluster.stop(1).await;
    assert!(!matches!(stream.message().await, Ok(Some(_))), "it does not hold up the drain");
    cluster.clients(2).await.record((15..16).map(event).collect()).await.unwrap();
    let message = tail(cluster.clients(0).await, at).await.message().await.unwrap().unwrap();
    assert_eq!((message.events.len(), message.next), (1, 16), "another node goes on where it ended");
}

/// Status and body of a plain request to the admin listener.
async fn get(node: &Node, path: &str, token: &str) -> (u16, String) {
    let mut stream = tokio::net::TcpStream::connect(node.admin_addr()).await.unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nhost: node\r\nauthorization: Bearer {token}\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plain_http_serves_callers_with_a_token() {
    let (dir, port) = (tempfile::tempdir().unwrap(), free_port());
    let own = format!("127.0.0.1:{port}");
    let node = start(config(1, dir.path(), port, &[("cluster.bootstrap", own.as_str())])).await;
    ready(&node).await;
    let clients = Clients::to(&node).await;
    clients.apply(product(2), "").await.unwrap();
    clients.record((0..3).map(event).collect()).await.unwrap();
    let (status, body) = get(&node, "/v1/events?after=1&limit=1", "").await;
    assert_eq!(status, 200, "while there is no token everybody is an administrator");
    assert!(body.starts_with(r#"{"events":[{"position":2,"taken_in_at":"2"#), "{body}");
    let event = r#""event_id":"e1","product":"os","device":"d1","release":"r1","kind":"succeeded","code":"wifi","at":"2023-11-14T22:13:20Z"}"#;
    assert!(body.ends_with(&format!("{event}],\"next\":2}}")), "{body}");
    let (status, body) = get(&node, "/v1/events?limit=0", "").await;
    assert_eq!(status, 400);
    assert!(body.contains(r#""errors":[{"field":"limit","rule":"must be 1 to 1000"}]"#), "{body}");

    let sha256 = Sha256::digest(b"secret").to_vec().into();
    let role = types::Role::Admin.into();
    let request = admin::PutTokenRequest { name: "root".into(), role, sha256, request_id: String::new() };
    clients.cluster().put_token(request).await.unwrap();
    let (status, body) = get(&node, "/v1/events", "nobody").await;
    assert_eq!((status, body.contains(r#""code":"UNAUTHENTICATED""#)), (401, true), "{body}");
    assert_eq!(get(&node, "/v1/events", "secret").await.0, 200);
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_expired_position_fails_with_the_oldest_retained_one() {
    let (dir, port) = (tempfile::tempdir().unwrap(), free_port());
    let own = format!("127.0.0.1:{port}");
    let more = [("cluster.bootstrap", own.as_str()), ("storage.event_archive_bytes", "16777216")];
    let node = start(config(1, dir.path(), port, &more)).await;
    ready(&node).await;
    let clients = Clients::to(&node).await;
    clients.apply(product(2), "").await.unwrap();
    let large = |number| InstallEvent { message: "x".repeat(512), code: "y".repeat(512), ..event(number) };
    for batch in 0..40 {
        clients.record((batch * 500..batch * 500 + 500).map(large).collect()).await.unwrap();
    }
    let oldest = list(&clients, None, 1, admin::EventFilter::default()).await.events[0].position;
    assert!((3_000..8_000).contains(&oldest), "16 MiB hold some 15,000 of 20,000 events, not those from {oldest} on");
    let request = admin::ListEventsRequest { after: Some(7), ..Default::default() };
    let refused = EventServiceClient::new(clients.channel.clone()).list_events(request).await.unwrap_err();
    assert_eq!(refused.code(), tonic::Code::OutOfRange);
    let message = format!("events after position 7 are no longer retained; the oldest position is {oldest}");
    assert_eq!(refused.message(), message);
    let (status, body) = get(&node, "/v1/events?after=7", "").await;
    assert_eq!(status, 410);
    assert!(body.contains(r#""code":"COMPACTED""#) && body.contains(&message), "{body}");
    let from_there = list(&clients, Some(oldest - 1), 1, admin::EventFilter::default()).await;
    assert_eq!(from_there.events[0].position, oldest);
    node.shutdown().await;
}
