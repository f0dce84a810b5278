//! Full, read-only and failed disks. No acknowledged write or history is lost, and freeing space or repairing the disk is the
//! only action needed.

use std::time::{Duration, Instant};

use tidegate_client::{Client, Run};
use tidegate_harness::cluster::Cluster;
use tidegate_harness::load::{Load, Routing, assert_no_write_lost, device_document};
use tidegate_harness::process::Build;
use tidegate_harness::small_disk::{FileSystem, SmallDisk, until_low};
use tidegate_harness::{fleet, permit, report, wait};
use tidegate_model::{ObjectRef, ReleaseId};

const TIMEOUT: Duration = Duration::from_secs(60);
/// On a smaller disk btrfs runs out of metadata space and rejects even in-place writes.
const DISK_MIB: u64 = 420;
/// Small log segments that fill quickly, and frequent snapshots that fall due while the disk is full.
const SMALL_LOG: &str = "storage.segment_bytes = 1048576\nstorage.snapshot_entries = 20\nstorage.log_entries_kept = 5";

/// Prepares nodes on dedicated disks, without starting them.
async fn on_disks(file_system: FileSystem, count: u64) -> (Cluster, Vec<SmallDisk>) {
    let cluster = Cluster::prepare(count, SMALL_LOG, Build::Product).await;
    let disks = cluster.nodes.iter().map(|node| SmallDisk::format(file_system, &node.data(), DISK_MIB));
    let disks = disks.collect::<Result<_, _>>().expect("this test needs root, loop devices and mkfs");
    (cluster, disks)
}

/// One client per node, without failover.
fn clients(cluster: &Cluster) -> Vec<Client> {
    (0..cluster.nodes.len()).map(|node| fleet::client(cluster, &[node], TIMEOUT)).collect()
}

/// Disables and enables the release. Each change adds a log entry and a version to its history.
async fn toggle(cluster: &Cluster, times: u32) {
    for _ in 0..times {
        cluster.run(&["rollout", "disable", fleet::NEW]).await;
        cluster.run(&["rollout", "enable", fleet::NEW]).await;
    }
}

/// Number of versions in this node's history of the release.
async fn versions(client: &Client) -> usize {
    let release = ObjectRef::Release(ReleaseId::new(fleet::NEW).expect("a release id"));
    // A node that has just caught up may still be storing them.
    wait::until("history is read", TIMEOUT, || async { client.history(&release, 1_000).await.ok() }).await.len()
}

/// Asserts that every node has `count` versions and at least `records` audit records.
async fn assert_history(cluster: &Cluster, count: usize, records: usize) {
    for (client, node) in clients(cluster).iter().zip(&cluster.nodes) {
        wait::until(&format!("node {} has the whole history", node.id), TIMEOUT, || async {
            (versions(client).await == count).then_some(())
        })
        .await;
        let audit = client.audit(None, 10_000).await.expect("the audit is read");
        assert!(audit.len() >= records, "node {}: {} records of {records}", node.id, audit.len());
        let data = node.data();
        assert!(!data.join("journal.damaged").exists(), "a full disk does not corrupt the journal");
    }
}

async fn is_answered(cluster: &Cluster, expected: &str) {
    for node in 0..cluster.nodes.len() {
        let mut device = cluster.device(node);
        let answer = device.check(&fleet::request("a-device"), TIMEOUT).await.expect("checks are answered on a full disk");
        assert_eq!((answer.status.as_u16(), answer.body["reason"].as_str()), (200, Some(expected)), "{}", answer.body);
    }
}

/// Fills all disks and writes until the nodes report low space. Disabling a release must still work, as must a restart. Then
/// frees the space.
async fn survive_full_disks(file_system: FileSystem, count: u64) {
    let _permit = permit::exclusive().await;
    let (mut cluster, disks) = on_disks(file_system, count).await;
    cluster.launch().await;
    fleet::load(&cluster).await;
    toggle(&cluster, 6).await;
    fleet::catch_up(&cluster).await;
    let client = fleet::client(&cluster, &(0..cluster.nodes.len()).collect::<Vec<_>>(), TIMEOUT);
    let (before, records) = (versions(&client).await, client.audit(None, 10_000).await.expect("the audit is read").len());
    disks.iter().for_each(SmallDisk::fill);
    let written = usize::try_from(until_low(&client).await).expect("a small number");
    cluster.run(&["rollout", "disable", fleet::NEW]).await;
    fleet::catch_up(&cluster).await;
    is_answered(&cluster, "DISABLED").await;
    let status = cluster.status().await;
    assert_eq!(status["disk_low"].as_bool(), Some(true), "{status}");

    for node in &mut cluster.nodes {
        assert_eq!(node.stop(), Some(0), "a full disk does not keep a node from stopping gracefully");
    }
    cluster.launch().await;
    is_answered(&cluster, "DISABLED").await;

    disks.iter().for_each(SmallDisk::empty);
    wait::until("ordinary writes resume", TIMEOUT, || async {
        client.apply(&device_document("after"), &client.request_id(), Run::Commit).await.ok()
    })
    .await;
    assert_history(&cluster, before + 1, records + written + 2).await;
    fleet::agree(&cluster).await;
    report::line(format!(
        "{file_system:?}, {count} nodes: {written} large writes until the disk was low, {before} versions before"
    ));
    drop(cluster);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_disk_costs_a_lone_node_nothing_on_ext4() {
    survive_full_disks(FileSystem::Ext4, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_disk_costs_a_lone_node_nothing_on_btrfs() {
    survive_full_disks(FileSystem::Btrfs, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn full_disks_of_all_nodes_cost_nothing_on_ext4() {
    survive_full_disks(FileSystem::Ext4, 3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn full_disks_of_all_nodes_cost_nothing_on_btrfs() {
    survive_full_disks(FileSystem::Btrfs, 3).await;
}

/// On a failed or read-only disk the node exits and logs the I/O error. After the repair it has all its data.
#[tokio::test(flavor = "multi_thread")]
async fn a_failed_or_read_only_disk_stops_a_node_with_an_error_and_no_data_loss() {
    let _permit = permit::exclusive().await;
    let (mut cluster, disks) = on_disks(FileSystem::Ext4, 1).await;
    cluster.launch().await;
    fleet::load(&cluster).await;
    toggle(&cluster, 12).await;
    let client = fleet::client(&cluster, &[0], TIMEOUT);
    let (before, records) = (versions(&client).await, client.audit(None, 10_000).await.expect("the audit is read").len());
    disks[0].kill().expect("this test needs xfs_io");
    // The write may or may not be applied, but it is not acknowledged.
    cluster.try_run(&["rollout", "disable", fleet::NEW]).await;
    assert_eq!(cluster.nodes[0].ended(TIMEOUT).await, Some(1));
    // The file system needs journal recovery before it can be mounted read-only.
    disks[0].remount(false);
    disks[0].remount(true);
    cluster.start_node(0);
    assert_eq!(cluster.nodes[0].ended(TIMEOUT).await, Some(1));
    let log = cluster.nodes[0].logged();
    assert!(log.contains("Input/output error") && log.contains("Read-only file system"), "{log}");

    disks[0].remount(false);
    cluster.launch().await;
    assert_history(&cluster, before, records).await;
    toggle(&cluster, 1).await;
    assert_history(&cluster, before + 2, records + 2).await;
    drop(cluster);
}

/// With the leader's disk full, pauses and checks still work and other writes fail with DISK_LOW. Writes resume automatically
/// once there is space.
#[tokio::test(flavor = "multi_thread")]
async fn a_full_disk_of_the_leader_lets_pauses_through_and_clears_by_itself() {
    let _permit = permit::exclusive().await;
    let extra = "storage.segment_bytes = 1048576\nstorage.snapshot_entries = 100000";
    let mut cluster = Cluster::prepare(3, extra, Build::Product).await;
    let disk = SmallDisk::mount(&cluster.nodes[0].data(), 48).expect("mounting a tmpfs needs root");
    cluster.launch().await;
    fleet::load(&cluster).await;
    if cluster.leader().await != 0 {
        cluster.run(&["cluster", "transfer-leader", "--to", "1"]).await;
    }
    let load = Load::start(&cluster, Routing::EachNode);
    load.written(Instant::now(), 5).await;
    disk.fill();
    let client = fleet::client(&cluster, &[0, 1, 2], Duration::from_secs(20));
    let written = until_low(&client).await;
    cluster.run(&["rollout", "pause", fleet::NEW, "--reason", "the disk is full"]).await;
    let status = cluster.monitor(0).get("/v1/status", TIMEOUT).await.expect("every node answers").body;
    assert!(status.to_string().contains("the disk is nearly full"), "{status}");
    disk.empty();
    let emptied = Instant::now();
    wait::until("ordinary writes resume", TIMEOUT, || async {
        client.apply(&device_document("after"), &client.request_id(), Run::Commit).await.ok()
    })
    .await;
    let took = emptied.elapsed();
    cluster.run(&["rollout", "resume", fleet::NEW]).await;
    load.written(Instant::now(), 5).await;
    let outcome = load.stop().await;
    report::line(format!("low after {written} large writes; cleared {} ms after space was freed", took.as_millis()));
    for one in &outcome.seen {
        let response = one.result.as_deref().expect("every check is answered");
        assert!(response == "OFFER_LATEST r1" || response.starts_with("PAUSED"), "node index {}: {response}", one.node);
    }
    for refused in &outcome.refused {
        assert!(refused.contains("DISK_LOW"), "{refused}");
    }
    assert_no_write_lost(&cluster, &[0, 1, 2], &outcome.acknowledged).await;
    fleet::agree(&cluster).await;
    drop(cluster);
}
