//! A member is killed or its disk stalls under load. The others keep serving, no node offers a paused release beyond the
//! staleness bound, no acknowledged write is lost, and the cluster recovers without an operator. `jepsen` covers all other faults
//! and their combinations.

use std::time::{Duration, Instant};

use tidegate_client::Run;
use tidegate_harness::cluster::Cluster;
use tidegate_harness::faults::{BOUND, Fault, Figures, Role, Scene};
use tidegate_harness::load::{Load, Routing, assert_no_write_lost};
use tidegate_harness::small_disk::large;
use tidegate_harness::{fleet, permit, report};

/// Minimum duration of a fault. It always outlasts the staleness bound.
const LASTING: Duration = Duration::ZERO;

/// Maximum check latency on a healthy node or the edge. A check normally takes milliseconds.
const CHECK_MAX: Duration = Duration::from_millis(1_500);

/// Injects the faults in sequence into one cluster, and asserts the guarantees for each.
async fn run(faults: &[Fault]) {
    let _permit = permit::exclusive().await;
    let mut scene = Scene::set(faults).await.expect("these faults need no privileges");
    run_on(&mut scene, faults).await.iter().for_each(assert_guarantees);
}

async fn run_on(scene: &mut Scene, faults: &[Fault]) -> Vec<Figures> {
    let mut all = Vec::new();
    for fault in faults {
        let figures = scene.run(*fault, LASTING).await.expect("the run is conclusive");
        report::line(line(&figures));
        all.push(figures);
    }
    all
}

fn line(figures: &Figures) -> String {
    let offer = |side: Option<Duration>| side.map_or("none".to_owned(), |at| format!("{} ms", at.as_millis()));
    format!(
        "{}: {} checks on the healthy side, {} unanswered, {} stale, slowest {} ms; last offer after the pause: affected {}, \
         healthy {}, edge {} (bound {} ms); edge {} stale; {} writes, {} lost, {} refused, gap {} ms; paused after {} ms, \
         recovered after {} ms",
        figures.fault,
        figures.healthy_side.checks,
        figures.healthy_side.unanswered,
        figures.healthy_side.stale,
        figures.healthy_side.slowest.as_millis(),
        offer(figures.affected_side.last_offer),
        offer(figures.healthy_side.last_offer),
        offer(figures.edge.last_offer),
        BOUND.as_millis(),
        figures.edge.stale,
        figures.writes_acknowledged,
        figures.writes_lost,
        figures.writes_refused.len(),
        figures.writes_gap.as_millis(),
        figures.paused_after.as_millis(),
        figures.right_again_after.map_or("never".to_owned(), |after| after.as_millis().to_string()),
    )
}

fn assert_guarantees(figures: &Figures) {
    let Figures { fault, affected_side, healthy_side, edge, .. } = figures;
    for (name, side) in [("affected", affected_side), ("healthy", healthy_side), ("edge", edge)] {
        assert_eq!(side.late_offers, 0, "{fault}: offers beyond the bound on the {name} side: {figures:?}");
        assert!(side.unexpected.is_empty(), "{fault}, {name} side: {:?}", side.unexpected);
    }
    assert_eq!(figures.writes_lost, 0, "{fault}");
    assert!(figures.is_recovered && figures.agree, "{fault}: {figures:?}");
    // An election takes one to two seconds. One that outlasts the bound makes every node stale.
    assert!(figures.writes_gap < BOUND, "{fault}: writes were unavailable for {:?}", figures.writes_gap);
    for (name, side) in [("healthy", healthy_side), ("edge", edge)] {
        assert_eq!((side.unanswered, side.stale), (0, 0), "{fault}, {name} side: {side:?}");
        assert!(side.slowest < CHECK_MAX, "{fault}, {name} side: a check was slow: {side:?}");
        assert!(side.late_checks >= 20, "{fault}, {name} side: too few checks after the bound: {side:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn p_41_a_killed_member_costs_no_check_on_the_others_and_no_acknowledged_write() {
    run(&[Fault::Kill(Role::Leader), Fault::Kill(Role::Follower)]).await;
}

/// A leader whose disk hangs loses leadership within seconds and then exits. The others keep serving, and the node recovers once
/// its disk does.
#[tokio::test(flavor = "multi_thread")]
async fn a_disk_that_stalls_ends_its_node_and_costs_no_check_on_the_others() {
    let _permit = permit::exclusive().await;
    let mut scene = Scene::set(&[Fault::StalledDisk(Role::Leader)]).await.expect("this fault needs no privileges");
    for figures in run_on(&mut scene, &[Fault::StalledDisk(Role::Leader)]).await {
        assert_guarantees(&figures);
        let log = scene.cluster.nodes[figures.affected[0]].logged();
        assert!(log.contains("the disk did not finish a write"), "the node logs why it exited: {log}");
    }
}

/// File size limit: well below a log segment, but above the size of the node's own log output.
const FILE_SIZE_MAX: u64 = 160 * 1024;
/// Enough large writes to push a log segment past the limit.
const LARGE_WRITES: u32 = 6;

/// Under `ulimit -f` the node exits with an error message instead of a signal. Its data stays intact, and the others keep
/// serving.
#[tokio::test(flavor = "multi_thread")]
async fn a_file_size_limit_stops_a_node_with_an_error_and_no_corruption() {
    let mut cluster = Cluster::start(3).await;
    fleet::load(&cluster).await;
    let victim = (cluster.leader().await + 1) % 3;
    let load = Load::start(&cluster, Routing::EachNode);
    load.written(Instant::now(), 5).await;
    cluster.nodes[victim].limit_file_size(Some(FILE_SIZE_MAX));
    let client = fleet::client(&cluster, &[0, 1, 2], Duration::from_secs(60));
    for number in 0..LARGE_WRITES {
        client.apply(&large(number), &client.request_id(), Run::Commit).await.expect("two of three nodes are a majority");
    }
    assert_eq!(cluster.nodes[victim].ended(Duration::from_secs(60)).await, Some(1), "the node exits with 1, not by a signal");
    load.written(Instant::now(), 20).await;
    cluster.start_node(victim);
    cluster.wait_ready().await;
    let outcome = load.stop().await;
    let log = cluster.nodes[victim].logged();
    assert!(log.contains("File too large") && log.contains("group-0/log"), "{log}");
    for one in outcome.seen.iter().filter(|one| one.node != victim) {
        assert_eq!(one.result.as_deref(), Ok("OFFER_LATEST r1"), "node index {}", one.node);
    }
    assert_no_write_lost(&cluster, &[0, 1, 2], &outcome.acknowledged).await;
    fleet::agree(&cluster).await;
}
