//! A new epoch keeps the fleet state: evidence, event ids and registers.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use bytes::Bytes;
use prost::Message as _;
use tidegate_fleet::rows::FleetRow;
use tidegate_model::{DeviceKey, ProductId};
use tidegate_platform::{Platform, StdVfs};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::device::v1::{InstallEvent, InstallEventKind};
use tidegate_proto::storage::v1::{EventStateRecord, RegisterWrite, event_state_record};
use tidegate_server::backup::{self, read_configuration};
use tidegate_server::new_epoch::{self, NewEpochError, Options, Progress, StoppedEventLog};
use tidegate_server::{Config, Node, StartFailure};

use crate::new_epoch::{Layout, fetch, fetch_with, stop};
use crate::nodes::{Clients, product, ready, start, until};

const REGISTER: &str = "ddi/os/d1";

fn events(numbers: std::ops::Range<u32>) -> Vec<InstallEvent> {
    let event = |number| InstallEvent {
        event_id: format!("e{number}"),
        product: "os".to_owned(),
        device: format!("d{number}"),
        release: Some("r1".to_owned()),
        kind: InstallEventKind::Succeeded.into(),
        ..InstallEvent::default()
    };
    numbers.map(event).collect()
}

/// The attempts of devices, and the register with its revision.
fn fleet_state(node: &Node) -> (Vec<FleetRow>, (u64, Bytes)) {
    let events = &node.services().events;
    let attempts = events.records.replicated().rows().filter(|row| matches!(row, FleetRow::Attempt(..))).collect();
    (attempts, events.read_registers(|registers| registers.get(REGISTER)).unwrap())
}

/// Replaces the register, and returns its new revision.
async fn write_register(node: &Node, value: &'static str) -> u64 {
    let events = &node.services().events;
    let revision = || events.read_registers(|registers| registers.get(REGISTER)).unwrap().0;
    let write = RegisterWrite { key: REGISTER.to_owned(), expected_revision: revision(), value: value.into() };
    assert!(events.write_register(write).await.unwrap());
    events.sync_registers().await.unwrap();
    revision()
}

/// The positions of all readable events.
async fn positions(node: &Node) -> Vec<u64> {
    let events = &node.services().events;
    events.read_barrier(admin::Consistency::Linearizable.into()).await.unwrap();
    let page = events.events_after(None, &admin::EventFilter::default(), 100).await.unwrap();
    page.events.iter().map(|event| event.position).collect()
}

/// Starts a cluster with a rollout, ten reports and a register.
async fn start_with_fleet(layout: &Layout) -> (Vec<Node>, Clients) {
    let (running, clients) = layout.start().await;
    clients.apply(product(2), "").await.unwrap();
    clients.publish("r1").await;
    clients.record(events(0..10)).await.unwrap();
    write_register(&running[0], "installed").await;
    (running, clients)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_keeps_the_fleet_state_and_reuses_no_revision_or_position() {
    let layout = Layout::new(2);
    let (running, clients) = start_with_fleet(&layout).await;
    let (path, kept) = (layout.data("backup"), fleet_state(&running[0]));
    assert_eq!(kept.0.len(), 10);
    fetch(&Clients::to(&running[1]).await, &path).await;
    clients.record(events(10..12)).await.unwrap();
    let lost_revision = write_register(&running[0], "lost").await;
    drop(clients);
    stop(running).await;

    let created = new_epoch::restore(&layout.config(1, "new-1", 2), &Platform::system(), &path, Options::default()).unwrap();
    assert!(created.has_fleet_state);
    let first = start(layout.config(1, "new-1", 2)).await;
    ready(&first).await;
    assert_eq!(fleet_state(&first), kept);
    let clients = Clients::to(&first).await;
    let retried = clients.record(events(0..12)).await.unwrap();
    assert_eq!((retried.accepted, retried.duplicates), (2, 10));
    assert!(write_register(&first, "new").await > lost_revision);
    let expected = [(1 << 40) + 11, (1 << 40) + 12];
    assert_eq!(positions(&first).await, expected);

    let second = start(layout.config(2, "new-2", 2)).await;
    clients.cluster().join(admin::JoinRequest { peer_addr: format!("127.0.0.1:{}", layout.ports[1]) }).await.unwrap();
    until("the same fleet state", || fleet_state(&second) == fleet_state(&first)).await;
    ready(&second).await;
    assert_eq!(positions(&second).await, expected);
    drop(clients);
    stop(vec![second, first]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_keeps_the_last_error_of_a_device() {
    let layout = Layout::new(1);
    let ((running, clients), path) = (start_with_fleet(&layout).await, layout.data("backup"));
    let (kind, code, message) = (InstallEventKind::Failed.into(), "E_FLASH".to_owned(), "bad block".to_owned());
    clients.record(vec![InstallEvent { kind, code, message, ..events(10..11).remove(0) }]).await.unwrap();
    fetch(&clients, &path).await;
    drop(clients);
    stop(running).await;

    new_epoch::restore(&layout.config(1, "new", 2), &Platform::system(), &path, Options::default()).unwrap();
    let node = start(layout.config(1, "new", 2)).await;
    ready(&node).await;
    let request = admin::DescribeDeviceRequest { name: "d10".to_owned(), ..Default::default() };
    let views = Clients::to(&node).await.fleet().describe_device(request).await.unwrap().into_inner().devices;
    let error = views[0].last_error.clone().unwrap().event.unwrap();
    assert_eq!((&*error.code, &*error.message), ("E_FLASH", "bad block"));
    stop(vec![node]).await;
}

/// Verifies a backup, and returns whether it has the files of a fleet store.
fn has_store_files(path: &Path) -> bool {
    backup::read(&StdVfs, path, &mut |_, _| {}).unwrap();
    let mut reader = read_configuration(&StdVfs, path).unwrap().0;
    backup::read_journal(&mut reader, drop).unwrap();
    let first = reader.next().unwrap().unwrap();
    matches!(EventStateRecord::decode(&first[..]).unwrap().kind, Some(event_state_record::Kind::Meta(meta)) if meta.format == 4)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_fleet_is_backed_up_and_restored_as_files() {
    let (layout, platform) = (Layout::new(2), Platform::system());
    let config = |id, name, epoch| Config { fleet_cache_bytes: 65_536, ..layout.config(id, name, epoch) };
    let running = vec![start(config(1, "n1", 1)).await, start(config(2, "n2", 1)).await];
    ready(&running[0]).await;
    let clients = Clients::to(&running[0]).await;
    clients.apply(product(2), "").await.unwrap();
    clients.publish("r1").await;
    clients.record(events(0..300)).await.unwrap();
    until("a fleet store", || layout.data("n1/events/fleet").exists()).await;
    clients.record(events(300..310)).await.unwrap();
    let lost_revision = write_register(&running[0], "installed").await;
    let (files, rows, kept) = (layout.data("files"), layout.data("rows"), fleet_state(&running[0]));
    fetch(&clients, &files).await;
    let (os, erased) = (ProductId::new("os").unwrap(), DeviceKey::new("d7").unwrap());
    running[0].services().events.forget_devices(&os, vec![erased]).await.unwrap();
    fetch(&clients, &rows).await;
    assert_eq!([has_store_files(&files), has_store_files(&rows)], [true, false], "the files still contain the erased device");
    drop(clients);
    stop(running).await;

    new_epoch::restore(&config(1, "restored", 2), &platform, &files, Options::default()).unwrap();
    assert!(new_epoch::recover(&config(1, "recovered", 3), &platform, &layout.data("restored"), Options::default()).is_ok());
    let recovered = start(config(1, "recovered", 3)).await;
    assert_eq!(fleet_state(&recovered), kept);
    recovered.shutdown().await;

    let first = start(config(1, "restored", 2)).await;
    ready(&first).await;
    assert_eq!(fleet_state(&first), kept);
    let retried = Clients::to(&first).await.record(events(0..312)).await.unwrap();
    assert_eq!((retried.accepted, retried.duplicates), (2, 310));
    assert!(write_register(&first, "new").await > lost_revision);
    let kept = fleet_state(&first);
    first.shutdown().await;

    let (first, second) = (start(config(1, "restored", 2)).await, start(config(2, "joined", 2)).await);
    ready(&first).await;
    let request = admin::JoinRequest { peer_addr: format!("127.0.0.1:{}", layout.ports[1]) };
    Clients::to(&first).await.cluster().join(request).await.unwrap();
    until("the same fleet state", || fleet_state(&first) == kept && fleet_state(&second) == kept).await;
    stop(vec![second, first]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_keeps_retention_rules_only_with_the_fleet_state() {
    let layout = Layout::new(1);
    let (running, clients) = start_with_fleet(&layout).await;
    let (path, mut request) = (layout.data("backup"), admin::SetRetentionRequest::default());
    request.product.push_str("os");
    request.rule.insert(admin::RetentionRule::default()).keep = 1;
    admin::retention_service_client::RetentionServiceClient::new(clients.channel.clone()).set_retention(request).await.unwrap();
    fetch(&clients, &path).await;
    drop(clients);
    stop(running).await;

    for (name, skip_fleet_state) in [("whole", false), ("bare", true)] {
        let (config, options) = (layout.config(1, name, 2), Options { skip_fleet_state, ..Options::default() });
        new_epoch::restore(&config, &Platform::system(), &path, options).unwrap();
        let node = start(config).await;
        ready(&node).await;
        assert_eq!(node.services().replica.snapshots.load().state.trust().retention.is_empty(), skip_fleet_state);
        node.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recovery_keeps_the_snapshot_and_the_later_entries_of_the_event_log() {
    let (layout, platform) = (Layout::new(1), Platform::system());
    let (running, clients) = start_with_fleet(&layout).await;
    let log = running[0].services().events.log.clone();
    log.build_snapshot().await;
    until("a snapshot", || log.counters().snapshots_built > 0).await;
    clients.record(events(10..12)).await.unwrap();
    write_register(&running[0], "after the snapshot").await;
    let kept = fleet_state(&running[0]);
    drop((clients, log));
    stop(running).await;

    let recover = |name, options| new_epoch::recover(&layout.config(1, name, 2), &platform, &layout.data("n1"), options);
    assert!(recover("new", Options::default()).unwrap().has_fleet_state);
    let node = start(layout.config(1, "new", 2)).await;
    assert_eq!(fleet_state(&node), kept);
    node.shutdown().await;

    // A damaged event log is reported, and is left behind only on request.
    let snapshot = std::fs::read_dir(layout.data("n1/events/group-1/snapshots")).unwrap().next().unwrap().unwrap().path();
    std::fs::write(snapshot, "damaged").unwrap();
    let inspected = new_epoch::inspect(&platform, &layout.data("n1"), &mut drop).unwrap().0.event_log;
    assert!(matches!(inspected, StoppedEventLog::Unreadable { .. }), "{inspected:?}");
    let refused = recover("bare", Options::default()).unwrap_err();
    assert!(matches!(refused, NewEpochError::EventLog(_)) && !layout.data("bare").exists(), "{refused}");
    assert!(!recover("bare", Options { skip_fleet_state: true, ..Options::default() }).unwrap().has_fleet_state);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_interrupted_restore_starts_no_node_and_can_be_repeated_with_a_backup_without_fleet_state() {
    let (layout, platform) = (Layout::new(1), Platform::system());
    let (running, clients) = start_with_fleet(&layout).await;
    let (current, bare) = (layout.data("current"), layout.data("bare"));
    fetch(&clients, &current).await;
    fetch_with(&clients, &bare, admin::BackupRequest { include_fleet_state: Some(false) }).await;
    drop(clients);
    stop(running).await;

    let config = layout.config(1, "new", 2);
    let mut interrupt = |progress: Progress| assert_ne!(progress.activity, "writing the fleet state", "interrupted on purpose");
    let options = Options { progress: Some(&mut interrupt), ..Options::default() };
    assert!(catch_unwind(AssertUnwindSafe(|| new_epoch::restore(&config, &platform, &current, options))).is_err());
    let failure = Node::start(config.clone(), Platform::system()).await.err().unwrap();
    assert!(matches!(failure, StartFailure::Unfinished(_)), "{failure}");

    assert!(!new_epoch::restore(&config, &platform, &bare, Options::default()).unwrap().has_fleet_state);
    // A crash just before the marker is removed must not let the next attempt clear a finished directory.
    std::fs::write(layout.data("new/new-epoch.unfinished"), "").unwrap();
    let again = new_epoch::restore(&config, &platform, &current, Options::default()).unwrap_err();
    assert!(matches!(again, NewEpochError::NotEmpty { .. }), "{again}");
    let node = start(config).await;
    ready(&node).await;
    assert_eq!(Clients::to(&node).await.record(events(0..10)).await.unwrap().accepted, 10);
    node.shutdown().await;
}
