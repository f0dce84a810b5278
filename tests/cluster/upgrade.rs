//! Rolling upgrade under load, from this build to one that supports the next cluster version.

use std::time::{Duration, Instant};

use tidegate_harness::cluster::Cluster;
use tidegate_harness::fleet;
use tidegate_harness::load::{Load, Routing, assert_all_offered, assert_no_write_lost};
use tidegate_harness::process::Build;
use tidegate_harness::report;

const TIMEOUT: Duration = Duration::from_secs(30);

async fn version(cluster: &Cluster) -> u64 {
    let settings = cluster.run(&["cluster", "settings", "-o", "json"]).await;
    serde_json::from_str::<serde_json::Value>(&settings).expect("it is JSON")["cluster_version"].as_u64().expect("it is a number")
}

/// Stops a node gracefully and restarts it with another build.
async fn restart_with(cluster: &mut Cluster, node: usize, build: Build) {
    assert_eq!(cluster.nodes[node].stop(), Some(0));
    cluster.nodes[node].set_build(build);
    cluster.start_node(node);
    cluster.wait_node_ready(&cluster.nodes[node]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rolling_upgrade_costs_no_check_and_raises_the_version_after_the_last_node() {
    let current = u64::from(tidegate_machine::settings::CLUSTER_VERSION_MAX);
    let mut cluster = Cluster::start(3).await;
    fleet::load(&cluster).await;
    let load = Load::start(&cluster, Routing::WithOneRetry);
    for node in 0..3 {
        load.written(Instant::now(), 5).await;
        assert_eq!(version(&cluster).await, current, "{node} nodes are upgraded");
        restart_with(&mut cluster, node, Build::Later).await;
    }
    load.written(Instant::now(), 5).await;
    let outcome = load.stop().await;
    assert_all_offered(&outcome.seen);
    assert!(outcome.refused.is_empty(), "{:?}", outcome.refused);
    let retried = outcome.seen.iter().filter(|one| one.tries > 1).count();
    report::line(format!(
        "{} checks, {retried} answered by a second node; {} writes",
        outcome.seen.len(),
        outcome.acknowledged.len()
    ));
    assert_no_write_lost(&cluster, &[0, 1, 2], &outcome.acknowledged).await;
    assert_eq!(version(&cluster).await, current + 1);

    // The older build refuses to start after the raise, and logs why.
    assert_eq!(cluster.nodes[0].stop(), Some(0));
    cluster.nodes[0].set_build(Build::Product);
    cluster.start_node(0);
    assert_eq!(cluster.nodes[0].ended(TIMEOUT).await, Some(1));
    let logged = cluster.nodes[0].logged();
    let reason = format!("the cluster is at cluster version {}, this build supports up to {current}", current + 1);
    assert!(logged.contains(&reason), "{logged}");
}
