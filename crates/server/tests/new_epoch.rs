//! Backup, restore and recovery: no acknowledged write is lost, config versions never repeat, and old nodes are fenced off.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use tidegate_model::CohortId;
use tidegate_platform::{Platform, StdVfs};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::types::v1 as types;
use tidegate_server::backup::{self, BackupFile};
use tidegate_server::new_epoch::{self, NewEpochError, Options};
use tidegate_server::{Config, Node};
use tokio::sync::watch;

use crate::nodes::{Clients, config, free_port, product, ready, start, until};

/// The directories and ports of a cluster.
pub struct Layout {
    dir: tempfile::TempDir,
    pub ports: Vec<u16>,
}

impl Layout {
    pub fn new(count: usize) -> Self {
        Self { dir: tempfile::tempdir().unwrap(), ports: (0..count).map(|_| free_port()).collect() }
    }

    pub fn data(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Settings of node `id` in the directory `name`. Nothing connects to the advertised addresses.
    pub fn config(&self, id: u64, name: &str, epoch: u64) -> Config {
        let advertise = [("advertise.device", "127.0.0.1:7400"), ("advertise.admin", "127.0.0.1:7500")];
        self.config_with(id, name, epoch, &advertise)
    }

    fn config_with(&self, id: u64, name: &str, epoch: u64, more: &[(&str, &str)]) -> Config {
        let peers: Vec<String> = self.ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
        let (peers, epoch) = (peers.join(","), epoch.to_string());
        let own = [("cluster.bootstrap", peers.as_str()), ("cluster.epoch", &epoch)];
        let more: Vec<(&str, &str)> = own.iter().chain(more).copied().collect();
        config(id, &self.data(name), self.ports[usize::try_from(id).unwrap() - 1], &more)
    }

    /// Starts all nodes, in directories `n1`, `n2` and so on.
    pub async fn start(&self) -> (Vec<Node>, Clients) {
        let mut running = Vec::new();
        for id in 1..=self.ports.len() {
            running.push(start(self.config(id as u64, &format!("n{id}"), 1)).await);
        }
        for node in &running {
            ready(node).await;
        }
        let clients = Clients::to(&running[0]).await;
        (running, clients)
    }
}

pub async fn stop(running: Vec<Node>) {
    for node in running {
        node.shutdown().await;
    }
}

/// Fetches a backup as the command line does.
pub async fn fetch(clients: &Clients, path: &Path) {
    fetch_with(clients, path, admin::BackupRequest::default()).await;
}

pub async fn fetch_with(clients: &Clients, path: &Path, request: admin::BackupRequest) {
    let mut stream = clients.cluster().backup(request).await.unwrap().into_inner();
    let mut file = BackupFile::begin(Arc::new(StdVfs), path).unwrap();
    while let Some(message) = stream.message().await.unwrap() {
        file.write(&message.chunk).unwrap();
    }
    file.finish().unwrap();
}

fn cohort(number: u32) -> types::document::Spec {
    types::document::Spec::Cohort(types::Cohort { id: format!("c{number}"), product: "os".into(), ..types::Cohort::default() })
}

async fn audit(node: &Node) -> Vec<String> {
    let through = node.services().replica.snapshots.load().state.applied_index();
    node.services().replica.journal.wait_for(through, crate::nodes::DEADLINE).await.unwrap();
    node.services().replica.journal.audit(None, 1_000).unwrap().into_iter().map(|row| row.action).collect()
}

fn product_history(node: &Node) -> Vec<tidegate_proto::storage::v1::HistoryRow> {
    let product = tidegate_model::ObjectRef::Product(tidegate_model::ProductId::new("os").unwrap());
    node.services().replica.journal.history(&product, None, 100).unwrap()
}

/// A new epoch has the rollout of r1 paused and its product frozen.
async fn assert_stopped(node: &Node, clients: &Clients) {
    assert!(!clients.check("r0").await.eligible);
    let catalog = node.services().replica.snapshots.load().state.catalog().clone();
    assert_eq!(catalog.releases().get("r1").unwrap().body.rollout.state, tidegate_model::RolloutState::Paused);
    assert!(catalog.holds().get("epoch-2-os").is_some());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_from_any_node_holds_every_write_acknowledged_before_it() {
    let layout = Layout::new(3);
    let (running, clients) = layout.start().await;
    clients.apply(product(2), "").await.unwrap();

    // A client writes objects in sequence and publishes its progress.
    let acknowledged = Arc::new(AtomicU32::new(0));
    let (end, ended) = watch::channel(false);
    let (writer, progress) = (clients.clone(), Arc::clone(&acknowledged));
    let writing = tokio::spawn(async move {
        for number in 1.. {
            if *ended.borrow() {
                break;
            }
            writer.apply(vec![cohort(number)], "").await.unwrap();
            progress.store(number, Ordering::SeqCst);
        }
    });
    for (round, node) in running.iter().enumerate() {
        let at_least = acknowledged.load(Ordering::SeqCst) + 5;
        until("some writes", || acknowledged.load(Ordering::SeqCst) >= at_least).await;
        let before = acknowledged.load(Ordering::SeqCst);
        let path = layout.data(&format!("backup-{round}"));
        fetch(&Clients::to(node).await, &path).await;
        let (header, state) = backup::read(&StdVfs, &path, &mut |_, _| {}).unwrap();
        for number in 1..=before {
            let name = (tidegate_model::ProductId::new("os").unwrap(), CohortId::new(&format!("c{number}")).unwrap());
            assert!(state.catalog().cohorts().contains_key(&name), "write {number} of {before} is missing in round {round}");
        }
        assert_eq!(header.config_version, state.config_version());
    }
    end.send_replace(true);
    writing.await.unwrap();
    drop(clients);
    stop(running).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_cluster_has_higher_versions_and_rejects_old_nodes() {
    let layout = Layout::new(2);
    let (running, clients) = layout.start().await;
    clients.apply(product(2), "first").await.unwrap();
    clients.publish("r1").await;
    let (path, records) = (layout.data("backup"), audit(&running[0]).await);
    let revisions = product_history(&running[0]);
    fetch(&clients, &path).await;
    let kept = clients.status().await;
    // Writes after the backup are lost.
    clients.apply(vec![cohort(1)], "").await.unwrap();
    let last = clients.status().await;
    assert!(last.config_version > kept.config_version);
    drop(clients);
    stop(running).await;

    let created = new_epoch::restore(&layout.config(1, "restored", 2), &Platform::system(), &path, Options::default()).unwrap();
    assert_eq!((created.source.epoch(), created.epoch, created.node), (1, 2, 1));
    let node = start(layout.config(1, "restored", 2)).await;
    ready(&node).await;
    let clients = Clients::to(&node).await;
    let status = clients.status().await;
    assert_eq!((created.source.catalog().digest().to_string(), status.epoch), (kept.digest, 2));
    assert!(status.config_version > last.config_version + (1 << 32), "{status:?}");
    assert_stopped(&node, &clients).await;
    assert!(audit(&node).await.ends_with(&records), "the audit log is restored");
    assert!(!revisions.is_empty() && product_history(&node) == revisions, "so is the history");
    // A request from before the backup is deduplicated; a new one gets a higher config version.
    clients.apply(product(2), "first").await.unwrap();
    assert_eq!(clients.status().await.config_version, status.config_version);
    assert!(clients.apply(vec![cohort(2)], "").await.unwrap().config_version > status.config_version);
    assert!(audit(&node).await.contains(&"restore as epoch 2".to_owned()));

    // The old node 2 returns and campaigns, but is rejected.
    let old = start(layout.config(2, "n2", 1)).await;
    let handle = node.services().replica.consensus.clone();
    until("a refused call of the old epoch", || handle.counters().peer_calls_refused > 0).await;
    let peer_addr = format!("127.0.0.1:{}", layout.ports[1]);
    let refused = clients.cluster().join(admin::JoinRequest { peer_addr: peer_addr.clone() }).await.unwrap_err();
    assert_eq!(refused.code(), tonic::Code::FailedPrecondition, "{refused:?}");
    assert!(!old.services().replica.is_ready());
    old.shutdown().await;
    // Raising its configured epoch does not convert its data directory.
    let renamed = Node::start(layout.config(2, "n2", 2), Platform::system()).await.err().unwrap();
    let chain = format!("{:?}", renamed);
    assert!(chain.contains("Epoch { folder") && chain.contains("found: 1, configured: 2"), "{chain}");

    // With an empty directory it may join under its old id.
    let second = start(layout.config(2, "fresh", 2)).await;
    clients.cluster().join(admin::JoinRequest { peer_addr }).await.unwrap();
    ready(&second).await;
    until("the same state", || {
        second.services().replica.snapshots.load().state.audit() == node.services().replica.snapshots.load().state.audit()
    })
    .await;
    assert_eq!(second.services().replica.snapshots.load().state.epoch(), 2);
    assert_eq!(audit(&second).await, audit(&node).await);
    let verified = clients.cluster().verify(admin::VerifyRequest {}).await.unwrap().into_inner();
    assert!(verified.agree && verified.nodes.len() == 2, "{verified:?}");
    drop(clients);
    stop(vec![second, node]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_recovers_from_one_node_and_rejects_old_nodes() {
    let layout = Layout::new(3);
    let (running, clients) = layout.start().await;
    clients.apply(product(2), "").await.unwrap();
    clients.publish("r1").await;
    let last = clients.status().await;
    let node_3 = &running[2].services().replica;
    until("replication", || node_3.snapshots.load().state.config_version() == last.config_version).await;
    let history = audit(&running[2]).await;
    let platform = Platform::system();
    let in_use = new_epoch::inspect(&platform, &layout.data("n3"), &mut drop).unwrap_err();
    assert!(in_use.to_string().contains("is locked by another process"), "{in_use}");
    drop(clients);
    stop(running).await;

    let remains = new_epoch::inspect(&platform, &layout.data("n3"), &mut drop).unwrap().0;
    assert_eq!((remains.node, remains.epoch, remains.config_version), (3, 1, last.config_version));
    assert_eq!(remains.log.members.len(), 3);
    let created =
        new_epoch::recover(&layout.config(3, "recovered", 2), &platform, &layout.data("n3"), Options::default()).unwrap();
    assert_eq!((created.source.config_version(), created.epoch), (last.config_version, 2));
    assert_eq!(new_epoch::inspect(&platform, &layout.data("n3"), &mut drop).unwrap().0, remains, "the source is unchanged");

    let node = start(layout.config(3, "recovered", 2)).await;
    ready(&node).await;
    let clients = Clients::to(&node).await;
    let status = clients.status().await;
    assert_eq!(created.source.catalog().digest().to_string(), last.digest);
    assert!(status.config_version > last.config_version + (1 << 32));
    assert_stopped(&node, &clients).await;
    let expected: Vec<String> = std::iter::once("recover as epoch 2".to_owned()).chain(history).collect();
    assert_eq!(audit(&node).await, expected, "the audit goes on where it was");

    // A majority of the old cluster returns, and cannot affect the new one.
    let olds = vec![start(layout.config(1, "n1", 1)).await, start(layout.config(2, "n2", 1)).await];
    let handle = node.services().replica.consensus.clone();
    until("refused calls of the old epoch", || handle.counters().peer_calls_refused > 0).await;
    clients.apply(vec![cohort(1)], "").await.unwrap();
    assert_eq!(clients.status().await.members.len(), 1);
    stop(olds).await;

    // Two empty nodes are a majority of `cluster.bootstrap`, but must not form a second cluster.
    let fresh = vec![start(layout.config(1, "f1", 2)).await, start(layout.config(2, "f2", 2)).await];
    let peers = layout.ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    let init = Clients::to(&fresh[0]).await.cluster().init(admin::InitRequest { peer_addrs: peers }).await.unwrap_err();
    assert!(init.message().contains("node 3 belongs to an initialized cluster"), "{init:?}");
    for port in &layout.ports[..2] {
        clients.cluster().join(admin::JoinRequest { peer_addr: format!("127.0.0.1:{port}") }).await.unwrap();
    }
    for node in &fresh {
        ready(node).await;
        assert_eq!(node.services().replica.snapshots.load().state.epoch(), 2);
    }
    let verified = clients.cluster().verify(admin::VerifyRequest {}).await.unwrap().into_inner();
    assert!(verified.agree && verified.nodes.len() == 3, "{verified:?}");
    stop(fresh).await;
    drop(clients);
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_epoch_is_refused_before_anything_is_written() {
    let layout = Layout::new(1);
    let (running, clients) = layout.start().await;
    clients.apply(product(1), "").await.unwrap();
    let path = layout.data("backup");
    fetch(&clients, &path).await;
    drop(clients);
    stop(running).await;
    let platform = Platform::system();
    let refused = |config: &Config, path: &Path| new_epoch::restore(config, &platform, path, Options::default()).unwrap_err();

    let same_epoch = refused(&layout.config(1, "a", 1), &path);
    assert!(matches!(same_epoch, NewEpochError::Epoch(_)), "{same_epoch}");
    let too_far = refused(&layout.config(1, "a", u64::from(u32::MAX)), &path);
    assert!(matches!(too_far, NewEpochError::Epoch(_)), "{too_far}");
    let other = Config { cluster_id: 1, ..layout.config(1, "a", 2) };
    assert!(matches!(refused(&other, &path), NewEpochError::OtherCluster { configured: 1, .. }));
    // Port 0 changes with each start, but the advertised address is permanent.
    let no_port = refused(&layout.config_with(1, "a", 2, &[("advertise.admin", "127.0.0.1:7500")]), &path);
    assert!(matches!(no_port, NewEpochError::NoPort { .. }), "{no_port}");
    assert!(no_port.to_string().starts_with("listen.device is 127.0.0.1:0, must have a port"), "{no_port}");
    assert!(!layout.data("a").exists());
    let not_empty = refused(&layout.config(1, "n1", 2), &path);
    assert!(matches!(not_empty, NewEpochError::NotEmpty { .. }), "{not_empty}");
    let nothing =
        new_epoch::recover(&layout.config(1, "a", 2), &platform, &layout.data("nowhere"), Options::default()).unwrap_err();
    assert!(nothing.to_string().contains("holds no node's data"), "{nothing}");
    assert!(!layout.data("nowhere").exists(), "reading creates no directory");

    // Errors for a flipped bit and for truncation name the file and offset.
    let intact = std::fs::read(&path).unwrap();
    let mut flipped = intact.clone();
    flipped[intact.len() / 2] ^= 4;
    for (name, bytes) in [("flipped", &flipped[..]), ("cut", &intact[..intact.len() - 9])] {
        let damaged = layout.data(name);
        std::fs::write(&damaged, bytes).unwrap();
        let error = refused(&layout.config(1, "a", 2), &damaged).to_string();
        assert!(error.contains(name) && error.contains("is damaged at offset"), "{error}");
    }
    assert!(!layout.data("a").exists());
}
