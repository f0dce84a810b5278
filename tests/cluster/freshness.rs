//! What a restarted node answers before it has a freshness proof.

use std::time::{Duration, Instant};

use tidegate_client::Consistency;
use tidegate_harness::cluster::Cluster;
use tidegate_harness::http::Device;
use tidegate_harness::wait;
use tokio::sync::Mutex;

use tidegate_harness::fleet;
use tidegate_harness::load::{Load, Routing, assert_no_write_lost};

const BOUND: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(30);

fn settings() -> String {
    format!("freshness.max_staleness = \"{}s\"", BOUND.as_secs())
}

async fn reason(device: &mut Device) -> String {
    let answer = device.check(&fleet::request("dev-1"), TIMEOUT).await.expect("a node that runs never stops answering");
    assert_eq!(answer.status, 200);
    answer.body["reason"].as_str().expect("a decision has a reason").to_owned()
}

async fn until_everywhere(cluster: &Cluster, wanted: &str) {
    for node in 0..3 {
        let device = Mutex::new(cluster.device(node));
        wait::until(&format!("node index {node} answers {wanted}"), TIMEOUT, || async {
            (reason(&mut *device.lock().await).await == wanted).then_some(())
        })
        .await;
    }
}

/// A node is not ready before its first freshness proof, even if its data on disk is current.
#[tokio::test(flavor = "multi_thread")]
async fn p_41_a_restarted_node_says_nothing_before_its_first_proof() {
    let mut cluster = Cluster::start_with(3, &settings()).await;
    fleet::load(&cluster).await;
    // Wait without writing, so that every node knows its whole log to be committed.
    let quiet = Instant::now() + Duration::from_secs(1);
    while Instant::now() < quiet {
        until_everywhere(&cluster, "OFFER_LATEST").await;
    }
    for node in &mut cluster.nodes {
        node.kill();
    }
    cluster.start_node(0);
    let device = Mutex::new(cluster.device(0));
    wait::until("the node is live", TIMEOUT, || async {
        let answer = device.lock().await.get("/livez", Duration::from_millis(500)).await.ok()?;
        (answer.status == 200).then_some(())
    })
    .await;
    let mut device = device.into_inner();
    let end = Instant::now() + Duration::from_secs(1);
    while Instant::now() < end {
        let ready = device.get("/readyz", TIMEOUT).await.expect("it answers");
        assert_eq!(ready.status, 503);
        let answer = device.check(&fleet::request("dev-1"), TIMEOUT).await.expect("it answers");
        let reason = answer.body["reason"].as_str().unwrap_or("none");
        assert!(!reason.starts_with("OFFER"), "{}", answer.body);
        assert!(answer.status == 503 || reason == "SNAPSHOT_STALE", "{}: {}", answer.status, answer.body);
    }
    // It has no uncommitted entries, so without its peers it eventually answers from its stale snapshot.
    let isolated = Mutex::new(device);
    wait::until("the isolated node answers", TIMEOUT, || async {
        let answer = isolated.lock().await.check(&fleet::request("dev-1"), TIMEOUT).await.expect("it answers");
        (answer.body["reason"] == "SNAPSHOT_STALE").then_some(())
    })
    .await;
    let ready = isolated.lock().await.get("/readyz", TIMEOUT).await.expect("it answers");
    let why = ready.body["why"].as_str().unwrap_or_default();
    assert!(ready.status == 503 && why.starts_with("no proof of freshness: "), "{}", ready.body);
    cluster.start_node(1);
    cluster.start_node(2);
    cluster.wait_ready().await;
    until_everywhere(&cluster, "OFFER_LATEST").await;
}

/// P-05: after a crash, a node never answers from an older config version than before.
#[tokio::test(flavor = "multi_thread")]
async fn p_05_no_answer_goes_back_when_a_node_is_killed() {
    let mut cluster = Cluster::start(3).await;
    fleet::load(&cluster).await;
    let load = Load::start(&cluster, Routing::WithOneRetry);
    for round in 0..4 {
        let victim = (cluster.leader().await + round) % 3;
        load.written(Instant::now(), 20).await;
        let mut device = cluster.device(victim);
        let mut highest = 0;
        for _ in 0..50 {
            let answer = device.check(&fleet::request("dev-1"), TIMEOUT).await.expect("a node that runs answers");
            highest = answer.body["config_version"].as_u64().expect("a decision has a config version").max(highest);
        }
        cluster.nodes[victim].kill();
        cluster.start_node(victim);
        let (mut device, client) = (cluster.device(victim), fleet::client(&cluster, &[victim], Duration::from_millis(500)));
        let (mut answers, started) = (0, Instant::now());
        // Continue until it has made 200 offers.
        while answers < 200 {
            assert!(started.elapsed() < TIMEOUT, "node index {victim} does not come back");
            let check = device.check(&fleet::request("dev-1"), TIMEOUT).await.ok();
            let check = check.filter(|answer| answer.status == 200).map(|answer| answer.body);
            let read = client.cluster_settings(Consistency::Local).await.ok().map(|settings| settings.config_version);
            for version in check.as_ref().and_then(|body| body["config_version"].as_u64()).into_iter().chain(read) {
                assert!(version >= highest, "{version} after {highest}, {:?} after the start: {check:?}", started.elapsed());
                highest = version;
            }
            answers += u32::from(check.is_some_and(|body| body["reason"] == "OFFER_LATEST"));
        }
    }
    let outcome = load.stop().await;
    assert_no_write_lost(&cluster, &[0, 1, 2], &outcome.acknowledged).await;
}
