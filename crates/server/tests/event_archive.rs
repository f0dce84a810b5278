//! A node whose archive has gaps, in a cluster.
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::device::v1::{InstallEvent, InstallEventKind};

use tidegate_events::Events;
use tidegate_server::Node;

use crate::nodes::{Clients, config, free_port, product, ready, start, until};

fn log(node: &Node) -> &Events {
    &node.services().events
}

fn events(numbers: std::ops::Range<u64>) -> Vec<InstallEvent> {
    let event = |number: u64| InstallEvent {
        event_id: format!("e{number}"),
        product: "os".to_owned(),
        device: format!("d{number}"),
        release: Some("r1".to_owned()),
        kind: InstallEventKind::Running.into(),
        ..InstallEvent::default()
    };
    numbers.map(event).collect()
}

/// A node serves missing events from its peers immediately, and backfills its archive in the background.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_events_are_served_from_peers_and_backfilled() {
    let (dirs, ports) = ([tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()], [free_port(), free_port()]);
    let peers = ports.map(|port| format!("127.0.0.1:{port}")).join(",");
    let more = [("cluster.bootstrap", peers.as_str())];
    let settings = |number: usize| config(number as u64 + 1, dirs[number].path(), ports[number], &more);
    let (first, second) = tokio::join!(start(settings(0)), start(settings(1)));
    tokio::join!(ready(&first), ready(&second));
    let clients = Clients::to(&first).await;
    clients.apply(product(2), "").await.unwrap();
    for batch in 0..10 {
        // If the node had to retry its proposal, it reports the events as duplicates. The archive counts them below.
        let counts = clients.record(events(batch * 100..batch * 100 + 100)).await.unwrap();
        assert_eq!(counts.accepted + counts.duplicates, 100);
    }
    until("all events on the second node", || log(&second).archive.newest() == 1_000).await;
    log(&second).log.build_snapshot().await;
    until("a snapshot of the second node", || log(&second).log.status().snapshot_index > 0).await;
    second.shutdown().await;
    std::fs::remove_dir_all(dirs[1].path().join("events/archive")).unwrap();

    let second = start(settings(1)).await;
    ready(&second).await;
    until("what the snapshot says", || log(&second).archive.newest() == 1_000).await;
    let request = admin::ListEventsRequest { after: Some(250), page_size: 10, ..admin::ListEventsRequest::default() };
    let list = |clients: Clients| {
        let mut events = admin::event_service_client::EventServiceClient::new(clients.channel);
        async move { events.list_events(request).await.unwrap().into_inner() }
    };
    let page = list(Clients::to(&second).await).await;
    assert_eq!(page.events.iter().map(|event| event.position).collect::<Vec<_>>(), (251..=260).collect::<Vec<_>>());
    until("all events in its own archive", || log(&second).archive.store.first_missing(1..1_001).is_none()).await;
    first.shutdown().await;
    second.shutdown().await;
}
