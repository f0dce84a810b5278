//! Disks that are full, read-only or dead for a while: nothing that was acknowledged is lost by it, history included, and nobody
//! has to do anything but make room, or mend the disk.

use std::time::{Duration, Instant};

use tidegate_client::{Client, Run};
use tidegate_harness::cluster::Cluster;
use tidegate_harness::load::{Load, Routing, assert_no_write_lost, device_document};
use tidegate_harness::process::Build;
use tidegate_harness::small_disk::{FileSystem, SmallDisk, until_low};
use tidegate_harness::{fleet, permit, report, wait};
use tidegate_model::{ObjectRef, ReleaseId};

const TIMEOUT: Duration = Duration::from_secs(60);
/// On a smaller one btrfs has hardly any room for its own records, and refuses even what is written in place.
const DISK_MIB: u64 = 420;
/// Log segments that are used up quickly, and snapshots that are due while there is no room for them.
const SMALL_LOG: &str = "storage.segment_bytes = 1048576\nstorage.snapshot_entries = 20\nstorage.log_entries_kept = 5";

/// Nodes that are not started yet, each on a disk of its own.
async fn on_disks(file_system: FileSystem, count: u64) -> (Cluster, Vec<SmallDisk>) {
    let cluster = Cluster::prepare(count, SMALL_LOG, Build::Product).await;
    let disks = cluster.nodes.iter().map(|node| SmallDisk::format(file_system, &node.data(), DISK_MIB));
    let disks = disks.collect::<Result<_, _>>().expect("this test needs root, loop devices and mkfs");
    (cluster, disks)
}

/// One client for each node, which asks no other.
fn clients(cluster: &Cluster) -> Vec<Client> {
    (0..cluster.nodes.len()).map(|node| fleet::client(cluster, &[node], TIMEOUT)).collect()
}

/// Switches the release off and on; each is an entry, and a version in its history.
async fn toggle(cluster: &Cluster, times: u32) {
    for _ in 0..times {
        cluster.run(&["rollout", "disable", fleet::NEW]).await;
        cluster.run(&["rollout", "enable", fleet::NEW]).await;
    }
}

/// Versions of the release that this node remembers.
async fn versions(client: &Client) -> usize {
    let release = ObjectRef::Release(ReleaseId::new(fleet::NEW).expect("a release id"));
    // A node that has caught up a moment ago may still be storing them.
    wait::until("history is read", TIMEOUT, || async { client.history(&release, 1_000).await.ok() }).await.len()
}

/// Every node remembers so many versions, and so many records of the audit at least.
async fn remembers(cluster: &Cluster, count: usize, records: usize) {
    for (client, node) in clients(cluster).iter().zip(&cluster.nodes) {
        wait::until(&format!("node {} has the whole history", node.id), TIMEOUT, || async {
            (versions(client).await == count).then_some(())
        })
        .await;
        let audit = client.audit(None, 10_000).await.expect("the audit is read");
        assert!(audit.len() >= records, "node {}: {} records of {records}", node.id, audit.len());
        let data = node.data();
        assert!(!data.join("journal.damaged").exists(), "a full disk is no damage");
    }
}

async fn is_answered(cluster: &Cluster, expected: &str) {
    for node in 0..cluster.nodes.len() {
        let mut device = cluster.device(node);
        let answer = device.check(&fleet::request("a-device"), TIMEOUT).await.expect("a full disk costs no check");
        assert_eq!((answer.status.as_u16(), answer.body["reason"].as_str()), (200, Some(expected)), "{}", answer.body);
    }
}

/// All disks fill up, writes go on until the log has no more to give, what stops a release still goes through, the nodes are
/// stopped and started while there is no room, and then there is some.
async fn a_while_without_room(file_system: FileSystem, count: u64) {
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
        assert_eq!(node.stop(), Some(0), "a full disk does not keep a node from stopping in order");
    }
    cluster.launch().await;
    is_answered(&cluster, "DISABLED").await;

    disks.iter().for_each(SmallDisk::empty);
    wait::until("ordinary writes go on by themselves", TIMEOUT, || async {
        client.apply(&device_document("after"), &client.request_id(), Run::Commit).await.ok()
    })
    .await;
    remembers(&cluster, before + 1, records + written + 2).await;
    fleet::agree(&cluster).await;
    report::line(format!(
        "{file_system:?}, {count} nodes: {written} large writes until the disk was low, {before} versions before"
    ));
    drop(cluster);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_disk_costs_a_lone_node_nothing_on_ext4() {
    a_while_without_room(FileSystem::Ext4, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_disk_costs_a_lone_node_nothing_on_btrfs() {
    a_while_without_room(FileSystem::Btrfs, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn full_disks_of_all_nodes_cost_nothing_on_ext4() {
    a_while_without_room(FileSystem::Ext4, 3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn full_disks_of_all_nodes_cost_nothing_on_btrfs() {
    a_while_without_room(FileSystem::Btrfs, 3).await;
}

/// A disk that refuses everything ends its node by name; so does one that is read-only. Mended, it has everything.
#[tokio::test(flavor = "multi_thread")]
async fn a_dead_and_a_read_only_disk_end_a_node_by_name_and_cost_nothing() {
    let _permit = permit::exclusive().await;
    let (mut cluster, disks) = on_disks(FileSystem::Ext4, 1).await;
    cluster.launch().await;
    fleet::load(&cluster).await;
    toggle(&cluster, 12).await;
    let client = fleet::client(&cluster, &[0], TIMEOUT);
    let (before, records) = (versions(&client).await, client.audit(None, 10_000).await.expect("the audit is read").len());
    disks[0].kill().expect("this test needs xfs_io");
    // Whether it was heard or not, it was not acknowledged.
    cluster.try_run(&["rollout", "disable", fleet::NEW]).await;
    assert_eq!(cluster.nodes[0].ended(TIMEOUT).await, Some(1));
    // Its file system has to be mended before it can be mounted for reading only.
    disks[0].remount(false);
    disks[0].remount(true);
    cluster.start_node(0);
    assert_eq!(cluster.nodes[0].ended(TIMEOUT).await, Some(1));
    let log = cluster.nodes[0].logged();
    assert!(log.contains("Input/output error") && log.contains("Read-only file system"), "{log}");

    disks[0].remount(false);
    cluster.launch().await;
    remembers(&cluster, before, records).await;
    toggle(&cluster, 1).await;
    remembers(&cluster, before + 2, records + 2).await;
    drop(cluster);
}

/// The leader's disk is full: what stops a rollout goes through, everything else is refused by name, checks go on, and with
/// room so does everything, without anybody's help.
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
    let status = cluster.device(0).get("/v1/status", TIMEOUT).await.expect("every node answers").body;
    assert!(status.to_string().contains("the disk is nearly full"), "{status}");
    disk.empty();
    let emptied = Instant::now();
    wait::until("ordinary writes go on by themselves", TIMEOUT, || async {
        client.apply(&device_document("after"), &client.request_id(), Run::Commit).await.ok()
    })
    .await;
    let took = emptied.elapsed();
    cluster.run(&["rollout", "resume", fleet::NEW]).await;
    load.written(Instant::now(), 5).await;
    let outcome = load.stop().await;
    report::line(format!("low after {written} large writes; cleared {} ms after there was room", took.as_millis()));
    for one in &outcome.seen {
        let heard = one.result.as_deref().expect("every check is answered");
        assert!(heard == "OFFER_LATEST r1" || heard.starts_with("PAUSED"), "node index {}: {heard}", one.node);
    }
    for refused in &outcome.refused {
        assert!(refused.contains("DISK_LOW"), "{refused}");
    }
    assert_no_write_lost(&cluster, &[0, 1, 2], &outcome.acknowledged).await;
    fleet::agree(&cluster).await;
    drop(cluster);
}
