//! A forgotten device leaves queries at once, and the node's disk after a scrub.

use std::path::{Path, PathBuf};

use tidegate_events::Events;
use tidegate_events::limits::UNMATCHED_ERASURES_MAX;
use tidegate_model::{DeviceKey, ProductId};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::device::v1::device_service_client::DeviceServiceClient;
use tidegate_proto::device::v1::{CheckRequest, InstallEvent, InstallEventKind};

use crate::nodes::{Clients, config, free_port, product, ready, start, until};

const KEY: &str = "marked-device";
const OWNER: &str = "marked-owner@example.com";
const MESSAGE: &str = "marked message";

fn event(id: &str, device: &str, message: &str) -> InstallEvent {
    InstallEvent {
        event_id: id.to_owned(),
        product: "os".to_owned(),
        device: device.to_owned(),
        release: Some("r1".to_owned()),
        kind: InstallEventKind::Failed.into(),
        message: message.to_owned(),
        ..InstallEvent::default()
    }
}

/// The positions of the visible events, and the cursor after them.
async fn positions(events: &Events, device: Option<&str>) -> (Vec<u64>, u64) {
    events.read_barrier(admin::Consistency::Linearizable.into()).await.unwrap();
    let filter = admin::EventFilter { device: device.map(str::to_owned), ..admin::EventFilter::default() };
    let page = events.events_after(None, &filter, 100).await.unwrap();
    (page.events.iter().map(|event| event.position).collect(), page.next)
}

fn files_with(marker: &str, path: &Path) -> Vec<PathBuf> {
    if path.is_dir() {
        return std::fs::read_dir(path).unwrap().flat_map(|entry| files_with(marker, &entry.unwrap().path())).collect();
    }
    let has_marker = String::from_utf8_lossy(&std::fs::read(path).unwrap()).contains(marker);
    has_marker.then(|| path.to_owned()).into_iter().collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_forgotten_device_leaves_queries_at_once_and_every_file_after_a_scrub() {
    let (dir, port) = (tempfile::tempdir().unwrap(), free_port());
    let (own, files) = (format!("127.0.0.1:{port}"), dir.path().join("events"));
    let settings = |delay| config(1, dir.path(), port, &[("cluster.bootstrap", own.as_str()), ("storage.erasure_delay", delay)]);
    let (os, key) = (ProductId::new("os").unwrap(), DeviceKey::new(KEY).unwrap());

    let node = start(settings("1h")).await;
    ready(&node).await;
    let (clients, events) = (Clients::to(&node).await, &node.services().events);
    clients.apply(product(2), "").await.unwrap();
    clients.publish("r1").await;
    let check = CheckRequest {
        product: "os".to_owned(),
        device: Some(KEY.to_owned()),
        release: Some("r0".to_owned()),
        attributes: [("owner".to_owned(), OWNER.to_owned())].into(),
        ..CheckRequest::default()
    };
    DeviceServiceClient::new(clients.device.clone()).check(check).await.unwrap();
    until("the sighting", || events.evidence().last_sighting(&os, &key).is_some()).await;
    let reports = vec![event("e1", KEY, MESSAGE), event("e2", "kept-device", "kept message"), event("e3", KEY, MESSAGE)];
    clients.record(reports).await.unwrap();
    assert_eq!(positions(events, Some(KEY)).await, (vec![1, 3], 3));

    events.forget_devices(&os, vec![key]).await.unwrap();
    assert_eq!(positions(events, Some(KEY)).await, (vec![], 3));
    assert_eq!(positions(events, None).await, (vec![2], 3));
    until("a pending scrub", || events.archive.store.scrub_state().unwrap().pending_since_ms.is_some()).await;
    drop(clients);
    node.shutdown().await;
    for marker in [KEY, OWNER, MESSAGE] {
        assert!(!files_with(marker, &files).is_empty(), "{marker} is on disk until the scrub");
    }

    let node = start(settings("1s")).await;
    ready(&node).await;
    let events = &node.services().events;
    until("the scrub", || events.archive.store.scrub_state().unwrap().generation > 0).await;
    assert_eq!(positions(events, None).await, (vec![2], 3));
    assert_eq!(positions(events, Some("kept-device")).await, (vec![2], 3));
    node.shutdown().await;
    for marker in [KEY, OWNER, MESSAGE] {
        assert_eq!(files_with(marker, &files), Vec::<PathBuf>::new(), "{marker}");
    }
    assert!(!files_with("kept message", &files.join("archive")).is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_that_match_nothing_leave_room_for_real_devices() {
    let (dir, port) = (tempfile::tempdir().unwrap(), free_port());
    let node = start(config(1, dir.path(), port, &[("cluster.bootstrap", format!("127.0.0.1:{port}").as_str())])).await;
    ready(&node).await;
    let (clients, events, os) = (Clients::to(&node).await, &node.services().events, ProductId::new("os").unwrap());
    clients.apply(product(2), "").await.unwrap();
    clients.publish("r1").await;
    clients.record(vec![event("e1", KEY, MESSAGE)]).await.unwrap();
    assert_eq!(positions(events, Some(KEY)).await.0, [1]);

    let typos = |first: usize| (first..first + 1_000).map(|number| DeviceKey::new(&format!("typo-{number}")).unwrap()).collect();
    for first in (0..UNMATCHED_ERASURES_MAX + 3_000).step_by(1_000) {
        events.forget_devices(&os, typos(first)).await.unwrap();
    }
    assert_eq!(events.records.erasures().generation(), UNMATCHED_ERASURES_MAX as u64 / 1_000, "the last calls stored nothing");
    events.forget_devices(&os, vec![DeviceKey::new(KEY).unwrap()]).await.unwrap();
    assert_eq!(positions(events, Some(KEY)).await, (vec![], 1));
    node.shutdown().await;
}
