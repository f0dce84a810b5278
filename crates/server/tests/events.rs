//! Install events are durable, counted once, and equal on every node.

use std::time::Duration;

use tidegate_fleet::rows::FleetRow;
use tidegate_platform::Platform;
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::device::v1::{InstallEvent, InstallEventKind};
use tidegate_proto::types::v1 as types;
use tidegate_server::{Config, Node};

use crate::nodes::{Clients, DEADLINE, config, free_port, gated_policy, product, ready, start, until};

/// Three nodes that can be stopped and started again.
pub struct Cluster {
    dirs: Vec<tempfile::TempDir>,
    ports: Vec<u16>,
    nodes: Vec<Option<Node>>,
}

impl Cluster {
    pub async fn start() -> Self {
        let dirs = (0..3).map(|_| tempfile::tempdir().unwrap()).collect();
        let mut cluster = Self { dirs, ports: (0..3).map(|_| free_port()).collect(), nodes: vec![None, None, None] };
        cluster.start_all().await;
        // Creating the event log takes every voter, so no test may stop one earlier.
        for node in cluster.nodes.iter().flatten() {
            until("the event log", || node.services().events.log.status().is_member()).await;
        }
        cluster
    }

    fn config(&self, number: usize) -> Config {
        let peers: Vec<String> = self.ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
        // With the smallest cache, a few dozen devices are enough to use the fleet store.
        let more = [("cluster.bootstrap", peers.join(",")), ("storage.fleet_cache_bytes", "65536".to_owned())];
        let more = more.each_ref().map(|(key, value)| (*key, value.as_str()));
        config(number as u64 + 1, self.dirs[number].path(), self.ports[number], &more)
    }

    pub fn node(&self, number: usize) -> &Node {
        self.nodes[number].as_ref().unwrap()
    }

    /// Starts a stopped node, without waiting for its fleet state.
    pub async fn start_on(&mut self, number: usize, platform: Platform) {
        self.nodes[number] = Some(Node::start(self.config(number), platform).await.unwrap());
        ready(self.node(number)).await;
    }

    pub async fn start_all(&mut self) {
        for number in 0..3 {
            if self.nodes[number].is_none() {
                self.nodes[number] = Some(start(self.config(number)).await);
            }
        }
        for node in self.nodes.iter().flatten() {
            ready(node).await;
        }
    }

    pub async fn stop(&mut self, number: usize) {
        self.nodes[number].take().unwrap().shutdown().await;
    }

    pub async fn clients(&self, number: usize) -> Clients {
        Clients::to(self.nodes[number].as_ref().unwrap()).await
    }

    /// Waits until all running nodes have the same evidence, with `arrivals` events.
    pub async fn evidence(&self, arrivals: u64) -> Vec<FleetRow> {
        let rows = |node: &Node| node.services().events.records.replicated().rows().collect::<Vec<_>>();
        let mut all = Vec::new();
        until("the same evidence on every node", || {
            all = self.nodes.iter().flatten().map(rows).collect();
            all.iter().all(|rows| rows.contains(&FleetRow::Arrivals(arrivals)) && *rows == all[0])
        })
        .await;
        all.swap_remove(0)
    }
}

fn event(number: usize, kind: InstallEventKind) -> InstallEvent {
    InstallEvent {
        event_id: format!("e{number}"),
        product: "os".to_owned(),
        device: format!("d{number}"),
        release: Some("r1".to_owned()),
        kind: kind.into(),
        code: "wifi".to_owned(),
        ..InstallEvent::default()
    }
}

pub fn events(numbers: std::ops::Range<usize>) -> Vec<InstallEvent> {
    numbers
        .map(|number| event(number, if number % 3 == 0 { InstallEventKind::Failed } else { InstallEventKind::Succeeded }))
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn evidence_beyond_the_cache_is_on_disk_and_replaced_after_a_read_error() {
    let cluster = Cluster::start().await;
    let clients = cluster.clients(0).await;
    clients.apply(product(2), "").await.unwrap();
    clients.publish("r1").await;
    for first in (0..1_000).step_by(100) {
        clients.record(events(first..first + 100)).await.unwrap();
    }
    let before = cluster.evidence(1_000).await;
    let node = cluster.nodes[2].as_ref().unwrap();
    let service = std::sync::Arc::clone(&node.services().events);
    until("the rows are on disk", || service.evidence().unstored_bytes() < 16 << 10 && service.fleet_store_bytes() > 0).await;

    for generation in std::fs::read_dir(cluster.dirs[2].path().join("events/fleet")).unwrap() {
        for table in std::fs::read_dir(generation.unwrap().path().join("tables")).unwrap() {
            // A compaction may delete the file meanwhile.
            drop(std::fs::File::options().write(true).truncate(true).open(table.unwrap().path()));
        }
    }
    let fail_a_read = || assert!(service.evidence().rows().count() < before.len() && !service.evidence().is_intact());
    assert!(service.read_registers(|_| fail_a_read()).is_err(), "a failed read must not look like a missing register");
    assert_eq!(service.fault_count(), 1);
    assert!(node.services().replica.snapshots.is_servable(), "checks continue");
    until("the restart of the event log", || service.is_loaded()).await;
    assert!(service.evidence().is_intact());
    assert_eq!(cluster.evidence(1_000).await, before);
}

impl Cluster {
    /// Records events until they no longer fit the cache, and a snapshot of each running node refers to its store.
    async fn fill_stores(&self, numbers: std::ops::Range<usize>) {
        let clients = self.clients(0).await;
        for first in numbers.step_by(100) {
            clients.record(events(first..first + 100)).await.unwrap();
        }
        for service in self.nodes.iter().flatten().map(|node| &node.services().events) {
            until("a snapshot", || service.fleet_store_bytes() > 0 && service.log.status().snapshot_index > 0).await;
            assert!(service.log.snapshot_status().bytes < 2_000, "it has no rows");
        }
    }

    fn stores(&self, number: usize) -> Vec<std::path::PathBuf> {
        std::fs::read_dir(self.dirs[number].path().join("events/fleet")).unwrap().map(|entry| entry.unwrap().path()).collect()
    }

    async fn with_release() -> Self {
        let cluster = Self::start().await;
        let clients = cluster.clients(0).await;
        clients.apply(product(2), "").await.unwrap();
        clients.publish("r1").await;
        cluster
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_nodes_keep_their_stores_and_a_damaged_one_is_fetched() {
    let mut cluster = Cluster::with_release().await;
    cluster.fill_stores(0..1_000).await;
    cluster.clients(0).await.record(events(1_000..1_003)).await.unwrap();
    let (before, stores) = (cluster.evidence(1_003).await, [0, 1, 2].map(|number| cluster.stores(number)));
    for number in 0..3 {
        cluster.stop(number).await;
    }
    for table in std::fs::read_dir(stores[2][0].join("tables")).unwrap().map(|table| table.unwrap().path()) {
        // The last compaction may still delete it.
        let Ok(mut bytes) = std::fs::read(&table) else { continue };
        bytes.iter_mut().take(20).for_each(|byte| *byte ^= 1);
        std::fs::write(table, bytes).unwrap();
    }
    for number in 0..3 {
        cluster.nodes[number] = Some(Node::start(cluster.config(number), Platform::system()).await.unwrap());
    }
    until("another store", || cluster.stores(2).iter().all(|store| *store != stores[2][0])).await;
    assert_eq!(cluster.evidence(1_003).await, before);
    assert_eq!([0, 1].map(|number| cluster.stores(number)), stores[..2]);
    until("a leader", || cluster.node(2).services().events.log.leadership().borrow().leader.is_some()).await;
    let again = cluster.clients(0).await.record(events(990..1_010)).await.unwrap();
    assert_eq!(again.accepted + again.duplicates, 20);
    cluster.evidence(1_010).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_lags_behind_the_log_fetches_a_store() {
    let mut cluster = Cluster::with_release().await;
    cluster.stop(2).await;
    cluster.fill_stores(0..1_000).await;
    for number in 0..2 {
        cluster.node(number).services().events.log.scrub().await.unwrap();
    }
    cluster.clients(0).await.record(events(1_000..1_100)).await.unwrap();
    let before = cluster.evidence(1_100).await;
    cluster.start_all().await;
    assert_eq!(cluster.evidence(1_100).await, before);
    assert_eq!((cluster.node(2).services().events.fault_count(), cluster.stores(2).len()), (0, 1));
    cluster.clients(2).await.record(events(1_100..1_200)).await.unwrap();
    cluster.evidence(1_200).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_event_counts_once_across_nodes_and_restarts() {
    let mut cluster = Cluster::start().await;
    let clients = cluster.clients(0).await;
    clients.apply(product(2), "").await.unwrap();
    clients.publish("r1").await;
    let ingested = clients.record(events(0..400)).await.unwrap();
    assert_eq!((ingested.accepted, ingested.duplicates, ingested.unattributed), (400, 0, 0));
    let again = cluster.clients(1).await.record(events(300..500)).await.unwrap();
    assert_eq!((again.accepted, again.duplicates), (100, 100));
    let before = cluster.evidence(500).await;

    // A rolling restart, which includes the leader of the event log.
    for number in 0..3 {
        cluster.stop(number).await;
        let other = cluster.clients((number + 1) % 3).await;
        let more = other.record(events(500 + number * 10..510 + number * 10)).await.unwrap();
        // A proposal that is retried after a leader change reports duplicates. The total is checked below.
        assert_eq!(more.accepted + more.duplicates, 10, "two of three are enough");
        cluster.start_all().await;
    }
    let after = cluster.evidence(530).await;
    assert!(before.iter().filter(|row| matches!(row, FleetRow::Attempt(..))).all(|row| after.contains(row)));

    for number in 0..3 {
        cluster.stop(number).await;
    }
    cluster.start_all().await;
    assert_eq!(cluster.evidence(530).await, after, "nothing is forgotten when all are started again");
    let again = cluster.clients(2).await.record(events(0..500)).await.unwrap();
    assert_eq!((again.accepted, again.duplicates), (0, 500));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_repeated_check_with_the_old_release_after_a_success_is_a_rollback() {
    let cluster = Cluster::start().await;
    let clients = cluster.clients(0).await;
    // A check counts from a sixth of the bake after the success.
    let gate = types::Gate { bake_ms: 600, min_sample: 100, ..types::Gate::default() };
    clients.apply([product(2), vec![gated_policy("r1", gate)]].concat(), "").await.unwrap();
    clients.publish("r1").await;
    let has_row =
        |is: fn(FleetRow) -> bool| cluster.nodes[1].as_ref().unwrap().services().events.records.replicated().rows().any(is);
    let check_until = async |what: &str, is: fn(FleetRow) -> bool| {
        let mut polls = tokio::time::interval(Duration::from_millis(50));
        let checking = async {
            while !has_row(is) {
                polls.tick().await;
                clients.check("r0").await;
            }
        };
        tokio::time::timeout(DEADLINE, checking).await.expect(what);
    };
    check_until("the offer", |row| matches!(row, FleetRow::Seen(_, _, seen) if seen.offered.is_some())).await;
    clients.record(vec![event(1, InstallEventKind::Succeeded)]).await.unwrap();
    check_until("the inferred rollback", |row| matches!(row, FleetRow::RollBack(..))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clearing_a_device_removes_its_evidence_and_hold_permanently() {
    let cluster = Cluster::start().await;
    let clients = cluster.clients(0).await;
    clients.apply(product(2), "").await.unwrap();
    clients.publish("r1").await;
    clients.record(vec![event(1, InstallEventKind::RolledBackLocally)]).await.unwrap();
    let holds = || {
        let node = cluster.nodes[1].as_ref().unwrap();
        node.services().replica.snapshots.load().state.catalog().failures().len()
    };
    until("the memory of the roll-back", || holds() == 1).await;
    let version = || {
        let node = cluster.nodes[0].as_ref().unwrap();
        let releases = node.services().replica.snapshots.load().state.catalog().releases().clone();
        releases.values().find(|release| release.body.id.as_str() == "r1").unwrap().version
    };
    let clear = types::Transition {
        release: "r1".to_owned(),
        expected_version: Some(version()),
        verb: Some(types::transition::Verb::Clear(types::Clear { device: "d1".to_owned() })),
        ..types::Transition::default()
    };
    let clear = || admin::TransitionRolloutStateRequest { transition: Some(clear.clone()), request_id: "clear".to_owned() };
    let mut rollouts = admin::rollout_service_client::RolloutServiceClient::new(clients.channel.clone());
    let cleared = rollouts.transition_rollout_state(clear()).await.unwrap().into_inner();
    until("the end of the hold", || holds() == 0).await;
    clients.transition("r1", types::transition::Verb::Pause(types::Unit {})).await.unwrap();
    clients.transition("r1", types::transition::Verb::Resume(types::Resume::default())).await.unwrap();
    let again = rollouts.transition_rollout_state(clear()).await.unwrap().into_inner();
    assert_eq!(again, cleared, "a retry returns the same result, though the release has changed since");
    // Another event triggers a controller pass.
    clients.record(vec![event(2, InstallEventKind::RolledBackLocally)]).await.unwrap();
    until("the memory of another one", || holds() == 1).await;
    assert!(
        !cluster.evidence(2).await.iter().any(|row| matches!(row, FleetRow::RollBack(_, _, device) if device.as_str() == "d1"))
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_device_listener_ingests_events_of_admitted_devices_only() {
    let cluster = Cluster::start().await;
    let clients = cluster.clients(0).await;
    clients.apply(product(2), "").await.unwrap();
    clients.publish("r1").await;
    let ingested = clients.report(events(0..3)).await.unwrap();
    assert_eq!((ingested.accepted, ingested.duplicates), (3, 0));
    let again = cluster.clients(1).await.report(events(2..4)).await.unwrap();
    assert_eq!((again.accepted, again.duplicates), (1, 1));

    let closed =
        types::Product { id: "closed".into(), version_scheme: types::VersionScheme::Semver.into(), ..types::Product::default() };
    let device = types::Device { key: "d1".into(), product: "closed".into(), ..types::Device::default() };
    let specs = vec![types::document::Spec::Product(closed), types::document::Spec::Device(device)];
    clients.apply(specs, "").await.unwrap();
    let of = |product: &str, number| InstallEvent { product: product.to_owned(), ..event(number, InstallEventKind::Running) };
    assert_eq!(clients.report(vec![of("closed", 1)]).await.unwrap().accepted, 1);
    for (event, field) in [(of("closed", 2), "events[1].device"), (of("nobody's", 3), "events[1].product")] {
        let refused = clients.report(vec![of("closed", 1), event]).await.unwrap_err();
        assert_eq!(refused.code(), tonic::Code::InvalidArgument);
        assert!(refused.message().contains(field), "{field}: {}", refused.message());
    }
}

/// A follower applies a write after the leader has acknowledged it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_accepts_the_events_of_a_product_or_device_as_soon_as_its_write_is_acknowledged() {
    let cluster = Cluster::start().await;
    let clients = [cluster.clients(0).await, cluster.clients(1).await, cluster.clients(2).await];
    for number in 0..27 {
        let product = format!("p{}", number / 3);
        let device = types::Device { key: format!("d{number}"), product: product.clone(), ..types::Device::default() };
        let mut specs = vec![types::document::Spec::Device(device)];
        if number % 3 == 0 {
            let version_scheme = types::VersionScheme::Semver.into();
            specs.push(types::document::Spec::Product(types::Product {
                id: product.clone(),
                version_scheme,
                ..Default::default()
            }));
        }
        clients[number / 9].apply(specs, "").await.unwrap();
        let event = InstallEvent { product, ..event(number, InstallEventKind::Running) };
        assert_eq!(clients[number / 3 % 3].report(vec![event]).await.unwrap().accepted, 1, "device {number}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_event_log_keeps_its_quorum_across_membership_changes() {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let ports = [free_port(), free_port()];
    let bootstrap = format!("127.0.0.1:{}", ports[0]);
    let first = start(config(1, dirs[0].path(), ports[0], &[("cluster.bootstrap", bootstrap.as_str())])).await;
    ready(&first).await;
    let clients = Clients::to(&first).await;
    clients.apply(product(2), "").await.unwrap();
    clients.record(events(0..5)).await.unwrap();

    let second = start(config(2, dirs[1].path(), ports[1], &[])).await;
    let peer_addr = format!("127.0.0.1:{}", ports[1]);
    clients.cluster().join(admin::JoinRequest { peer_addr }).await.unwrap();
    assert_eq!(Clients::to(&second).await.record(events(0..10)).await.unwrap().accepted, 5);
    clients.cluster().remove(admin::RemoveRequest { node: 2 }).await.unwrap();
    second.shutdown().await;
    assert_eq!(clients.record(events(5..15)).await.unwrap().accepted, 5, "nobody waits for a member that is gone");
    first.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_malformed_event_refuses_its_call_and_nothing_of_it_is_kept() {
    let cluster = Cluster::start().await;
    let clients = cluster.clients(0).await;
    clients.apply(product(2), "").await.unwrap();
    let nameless = InstallEvent { event_id: String::new(), ..event(2, InstallEventKind::Failed) };
    let refused = clients.record(vec![event(1, InstallEventKind::Failed), nameless]).await.unwrap_err();
    assert_eq!(refused.code(), tonic::Code::InvalidArgument);
    assert!(refused.message().contains("events[1].event_id"), "{}", refused.message());
    let ingested = clients.record(vec![event(1, InstallEventKind::Failed)]).await.unwrap();
    assert_eq!((ingested.accepted, ingested.unattributed), (1, 1), "r1 is a draft");
    cluster.evidence(1).await;
}
