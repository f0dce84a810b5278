//! Devices behind an edge count like devices that contact a node, even if the edge was temporarily disconnected.

use std::time::Duration;

use serde_json::{Value, json};
use tidegate_harness::cluster::Cluster;
use tidegate_harness::edge::Edge;
use tidegate_harness::http::Device;
use tidegate_harness::wait;

const TIMEOUT: Duration = Duration::from_secs(60);

/// A release whose first stage admits any three devices.
const MANIFEST: &str = "{kind: product, id: app, default_cohort: stable, allow_unregistered: true, version_scheme: semver}
---
{kind: cohort, id: stable, product: app}
---
{kind: bundle, id: b0, product: app, version: 1.0.0}
---
{kind: bundle, id: b1, product: app, version: 1.1.0}
---
{kind: release, id: r0, product: app, cohort: stable, bundle: b0, version: 1.0.0, adopt: completed}
---
{kind: release, id: r1, product: app, cohort: stable, bundle: b1, version: 1.1.0, previous: [r0]}
---
kind: policy
release: r1
stages:
  - {name: some, exposure: {count: 3}, gate: {min_sample: 3, max_failures: 3, bake: 1h}}
  - {name: all, exposure: all}
";

async fn progress(cluster: &Cluster) -> Value {
    let text = cluster.run(&["--output", "json", "rollout", "status", "r1"]).await;
    let status: Value = serde_json::from_str(&text).expect("status is JSON");
    status["progress"].clone()
}

fn event(number: u32, kind: &str) -> Value {
    json!({"event_id": format!("e{number}"), "product": "app", "device": format!("d{number}"), "release": "r1", "kind": kind})
}

async fn report(device: &mut Device, events: Value) -> (u16, Value) {
    let answer = device.report(&events, Duration::from_secs(15)).await.expect("it answers");
    (answer.status.as_u16(), answer.body)
}

#[tokio::test(flavor = "multi_thread")]
async fn devices_behind_an_edge_enter_rosters_and_count_once_though_it_was_cut_off() {
    let mut cluster = Cluster::start(3).await;
    cluster.apply(MANIFEST).await;
    cluster.run(&["rollout", "publish", "r1"]).await;
    let mut edge = Edge::start(cluster.folder.path(), "edge", &cluster.endpoints(), &[]);
    edge.readiness().await;
    let check = |number: u32| json!({"product": "app", "device": format!("d{number}"), "release": "r0"});
    edge.wait_for_reason(&check(1), "NOT_IN_PHASE", TIMEOUT).await;
    let mut device = Device::new(&edge.device);
    for number in 2..=3 {
        device.check(&check(number), Duration::from_secs(5)).await.expect("it answers");
    }
    wait::until("three devices that only the edge has seen", TIMEOUT, || async {
        (progress(&cluster).await["admitted"] == 3).then_some(())
    })
    .await;

    assert_eq!(report(&mut device, json!([event(1, "succeeded")])).await, (202, json!({"accepted": 1, "duplicates": 0})));
    assert_eq!(report(&mut device, json!([event(1, "succeeded")])).await, (202, json!({"accepted": 0, "duplicates": 1})));

    cluster.nodes.iter_mut().for_each(tidegate_harness::process::Process::kill);
    assert_eq!(report(&mut device, json!([event(2, "failed"), event(1, "succeeded")])).await, (202, json!({"queued": 2})));
    // Acknowledged events survive a crash of the edge.
    edge.kill();
    edge.run();
    edge.readiness().await;
    let mut device = Device::new(&edge.device);
    assert_eq!(report(&mut device, json!([event(3, "succeeded")])).await, (202, json!({"queued": 1})));

    for index in 0..3 {
        cluster.start_node(index);
    }
    cluster.wait_ready().await;
    wait::until("the edge's queued events are counted", TIMEOUT, || async {
        let counts = progress(&cluster).await["counts"].clone();
        (counts["succeeded"] == 2 && counts["failed"] == 1 && counts["attempted"] == 3).then_some(())
    })
    .await;
    assert_eq!(report(&mut device, json!([event(2, "failed")])).await, (202, json!({"accepted": 0, "duplicates": 1})));
}

#[tokio::test(flavor = "multi_thread")]
async fn sightings_outlast_an_absent_upstream_and_a_graceful_stop() {
    let mut cluster = Cluster::start(1).await;
    cluster.apply(MANIFEST.split_once("---\n{kind: release, id: r1").expect("it has r1").0).await;
    let mut edge = Edge::start(cluster.folder.path(), "edge", &cluster.endpoints(), &[]);
    let request = |device: &str| json!({"product": "app", "device": device, "release": "r0"});
    let check = async |address: &str, device: &str| {
        Device::new(address).check(&request(device), Duration::from_secs(5)).await.expect("it answers");
    };
    let wait_for = async |cluster: &Cluster, device: &str| {
        let is_known = || async { cluster.run(&["device", "list", "--known"]).await.contains(device).then_some(()) };
        wait::until(&format!("{device} is known"), TIMEOUT, is_known).await;
    };
    edge.wait_for_reason(&request("first-device"), "UP_TO_DATE", TIMEOUT).await;
    wait_for(&cluster, "first-device").await;

    check(&cluster.nodes[0].addresses.device, "before-node-stop").await;
    cluster.nodes[0].stop();
    check(&edge.device, "during-outage").await;
    cluster.start_node(0);
    cluster.wait_ready().await;
    wait_for(&cluster, "before-node-stop").await;
    wait_for(&cluster, "during-outage").await;

    check(&edge.device, "before-edge-stop").await;
    edge.stop();
    wait_for(&cluster, "before-edge-stop").await;
}
