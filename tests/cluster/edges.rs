//! Edge processes: offers and pauses propagate to them, also through another edge, and they offer nothing without a freshness
//! proof.

use std::time::{Duration, Instant};

use tidegate_harness::cluster::Cluster;
use tidegate_harness::edge::Edge;
use tidegate_harness::http::Device;
use tidegate_harness::{report, wait};
use tokio::sync::Mutex;

use tidegate_harness::fleet;

const TIMEOUT: Duration = Duration::from_secs(30);
/// The default of `--max-staleness`.
const BOUND: Duration = Duration::from_secs(5);

async fn metadata(edge: &Edge) -> serde_json::Value {
    let device = Mutex::new(Device::new(&edge.device));
    let what = format!("{} serves its snapshot metadata", edge.name);
    wait::until(&what, TIMEOUT, || async {
        let answer = device.lock().await.get("/v1/snapshot", Duration::from_secs(1)).await.ok()?;
        (answer.status == 200).then_some(answer.body)
    })
    .await
}

/// P-42 end to end: an offer and a pause reach an edge and a chained edge, and both have the same catalog as a node.
#[tokio::test(flavor = "multi_thread")]
async fn an_offer_and_a_pause_reach_an_edge_and_an_edge_of_it() {
    let cluster = Cluster::start(3).await;
    fleet::load(&cluster).await;
    let folder = cluster.folder.path();
    let near = Edge::start(folder, "edge-near", &cluster.endpoints(), &[]);
    let far = Edge::start(folder, "edge-far", &near.endpoint(), &[]);
    let mut one = Edge::start(folder, "edge-app", &cluster.endpoints(), &["app"]);
    let request = fleet::request("dev-1");
    for edge in [&near, &far, &one] {
        let answer = edge.wait_for_reason(&request, "OFFER_LATEST", TIMEOUT).await;
        assert_eq!((&answer["node"], &answer["target_release"]), (&edge.name.as_str().into(), &fleet::NEW.into()), "{answer}");
        assert_eq!(edge.readiness().await, 200);
    }
    let ahead = {
        let mut request = request.clone();
        request["min_config_version"] = 1_000_000.into();
        request
    };
    far.wait_for_reason(&ahead, "REPLICA_BEHIND", TIMEOUT).await;

    cluster.run(&["rollout", "pause", fleet::NEW, "--reason", "looks bad"]).await;
    let acknowledged = Instant::now();
    for edge in [&near, &far, &one] {
        edge.wait_for_reason(&request, "PAUSED", TIMEOUT).await;
        report::line(format!("{} has paused {} ms after the acknowledgement", edge.name, acknowledged.elapsed().as_millis()));
    }
    fleet::catch_up(&cluster).await;
    let node = cluster.device(0).get("/v1/snapshot", TIMEOUT).await.expect("a node answers").body;
    for edge in [&near, &far] {
        let copy = metadata(edge).await;
        assert_eq!((&copy["config_version"], &copy["digest"]), (&node["config_version"], &node["digest"]), "{copy}");
    }
    assert_eq!(one.stop(), Some(0), "an edge shuts down gracefully");
}

/// P-41 at an edge: without the cluster it goes stale within its bound, stays stale across a restart, and recovers automatically.
#[tokio::test(flavor = "multi_thread")]
async fn p_41_an_edge_without_its_cluster_stops_offering_and_recovers_by_itself() {
    let mut cluster = Cluster::start(3).await;
    fleet::load(&cluster).await;
    let mut edge = Edge::start(cluster.folder.path(), "edge-1", &cluster.endpoints(), &[]);
    let request = fleet::request("dev-1");
    edge.wait_for_reason(&request, "OFFER_LATEST", TIMEOUT).await;
    let known = metadata(&edge).await["config_version"].clone();

    cluster.nodes.iter_mut().for_each(|node| node.kill());
    let killed = Instant::now();
    edge.wait_for_reason(&request, "SNAPSHOT_STALE", BOUND + Duration::from_secs(5)).await;
    report::line(format!(
        "stale {} ms after the cluster was killed, bound {} ms",
        killed.elapsed().as_millis(),
        BOUND.as_millis()
    ));
    let mut device = Device::new(&edge.device);
    for _ in 0..20 {
        let answer = device.check(&request, TIMEOUT).await.expect("an edge never stops answering");
        assert_eq!((answer.status.as_u16(), &answer.body["reason"]), (200, &"SNAPSHOT_STALE".into()));
    }
    assert_eq!(edge.readiness().await, 503);

    // After a restart the edge loads its disk copy, but does not treat it as fresh.
    edge.kill();
    edge.run();
    assert_eq!(edge.readiness().await, 503);
    assert_eq!(metadata(&edge).await["config_version"], known);
    let mut device = Device::new(&edge.device);
    for _ in 0..20 {
        let answer = device.check(&request, TIMEOUT).await.expect("an edge never stops answering");
        assert_eq!(answer.body["reason"], "SNAPSHOT_STALE", "{}", answer.body);
    }

    (0..3).for_each(|index| cluster.start_node(index));
    cluster.wait_ready().await;
    let begun = Instant::now();
    edge.wait_for_reason(&request, "OFFER_LATEST", TIMEOUT).await;
    report::line(format!("offering {} ms after the cluster was ready again", begun.elapsed().as_millis()));
    let log = std::fs::read_to_string(edge.log()).expect("there is a log");
    assert!(log.contains("disk copy read"), "{log}");
}

/// An edge rejects an upstream from another cluster and keeps its own catalog.
#[tokio::test(flavor = "multi_thread")]
async fn an_upstream_of_another_cluster_is_rejected() {
    let cluster = Cluster::start(1).await;
    fleet::load(&cluster).await;
    let foreign = Cluster::start_with(1, "cluster.name = \"another\"").await;
    fleet::load(&foreign).await;
    foreign.run(&["rollout", "pause", fleet::NEW]).await;
    let mut edge = Edge::start(cluster.folder.path(), "edge-1", &cluster.endpoints(), &[]);
    let request = fleet::request("dev-1");
    edge.wait_for_reason(&request, "OFFER_LATEST", TIMEOUT).await;
    let known = metadata(&edge).await;
    assert_eq!(edge.stop(), Some(0));

    edge.set_upstream(&foreign.endpoints());
    edge.run();
    let metrics = Mutex::new(Device::new(&edge.status));
    wait::until("the rejection is counted", TIMEOUT, || async {
        let page = metrics.lock().await.get("/metrics", Duration::from_secs(1)).await.ok()?.body;
        let count = page.as_str()?.lines().find_map(|line| line.strip_prefix("tidegate_edge_refused_total "))?;
        (count.trim().parse::<u64>().ok()? > 0).then_some(())
    })
    .await;
    let message = "rejected the upstream's catalog";
    let logged = || async { edge.logged().lines().find(|line| line.contains(message)).map(str::to_owned) };
    let line = wait::until("the rejection is logged", TIMEOUT, logged).await;
    assert!(line.contains(&foreign.nodes[0].addresses.admin) && line.contains("was offered that of cluster"), "{line}");
    edge.wait_for_reason(&request, "SNAPSHOT_STALE", TIMEOUT).await;
    assert_eq!(edge.readiness().await, 503);
    let kept = metadata(&edge).await;
    assert_eq!((&kept["config_version"], &kept["digest"]), (&known["config_version"], &known["digest"]), "{kept}");
    assert_eq!(edge.stop(), Some(0));

    // With both upstreams configured, it follows the right one.
    edge.set_upstream(&format!("{},{}", foreign.endpoints(), cluster.endpoints()));
    edge.run();
    edge.wait_for_reason(&request, "OFFER_LATEST", TIMEOUT).await;
    cluster.run(&["rollout", "pause", fleet::NEW]).await;
    edge.wait_for_reason(&request, "PAUSED", TIMEOUT).await;
}

/// A cluster that was recreated under the same name is behind the edge. The edge logs the cause and the fix once, and counts
/// every attempt.
#[tokio::test(flavor = "multi_thread")]
async fn a_recreated_cluster_is_rejected_logged_once_and_counted() {
    let cluster = Cluster::start(1).await;
    fleet::load(&cluster).await;
    for number in 0..5 {
        cluster.apply(&format!("{{kind: cohort, id: c{number}, product: app}}")).await;
    }
    let mut edge = Edge::start(cluster.folder.path(), "edge-1", &cluster.endpoints(), &[]);
    let request = fleet::request("dev-1");
    edge.wait_for_reason(&request, "OFFER_LATEST", TIMEOUT).await;
    let known = metadata(&edge).await;
    assert_eq!(edge.stop(), Some(0));

    let recreated = Cluster::start(1).await;
    fleet::load(&recreated).await;
    edge.set_upstream(&recreated.endpoints());
    edge.run();
    let metrics = Mutex::new(Device::new(&edge.status));
    wait::until("several attempts are counted", TIMEOUT, || async {
        let page = metrics.lock().await.get("/metrics", Duration::from_secs(1)).await.ok()?.body;
        let count = page.as_str()?.lines().find_map(|line| line.strip_prefix("tidegate_edge_refused_total "))?;
        (count.trim().parse::<u64>().ok()? >= 3).then_some(())
    })
    .await;
    let log = edge.logged();
    let rejections: Vec<&str> = log.lines().filter(|line| line.contains("rejected the upstream's catalog")).collect();
    assert!(rejections.len() == 1 && rejections[0].contains("the same name") && rejections[0].contains("catalog.copy"), "{log}");
    let ready = metrics.lock().await.get("/readyz", TIMEOUT).await.expect("it answers");
    assert!(ready.status == 503 && ready.body["why"].to_string().contains("the same name"), "{}", ready.body);
    assert_eq!(metadata(&edge).await["digest"], known["digest"], "the edge keeps its catalog");
}
