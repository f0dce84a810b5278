//! While the event log has no quorum, nodes and chained edges withhold a gated rollout in every protocol.

use std::time::Duration;

use serde_json::json;
use tidegate_harness::cluster::Cluster;
use tidegate_harness::edge::Edge;
use tidegate_harness::http::Device;
use tidegate_harness::updaters::{self, Subject, Updater};
use tidegate_harness::wait;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Waits until a device on 0.9.0 is offered `version` at each address, and expects the same of the other protocols.
async fn expect(addresses: &[&str], version: &str) {
    let subject = Subject { product: "app", key: "d1", version: "0.9.0", flag: ("r2", "2.0.0") };
    for address in addresses {
        let check = async |updater: Updater| updater.check(&mut Device::new(*address), subject, TIMEOUT).await;
        let is_offered = || async { check(Updater::Native).await.ok()?.filter(|found| found == version) };
        wait::until(&format!("{address} offers {version}"), TIMEOUT, is_offered).await;
        // hawkBit and Mender keep their state in the event log, so they are unavailable anyway.
        for updater in Updater::all().into_iter().filter(|updater| !updater.is_stateful()) {
            let falls_back = !updater.hides_version() && updater != Updater::Openfeature;
            let expected = (version == "2.0.0" || falls_back).then_some(version);
            assert_eq!(check(updater).await.expect("it responds").as_deref(), expected, "{updater:?} at {address}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn without_the_event_log_only_the_completed_release_is_offered() {
    let mut cluster = Cluster::start(3).await;
    let releases = updaters::release("app", "r1", "1.0.0", "adopt: completed") + &updaters::release("app", "r2", "2.0.0", "");
    let policy = "{kind: policy, release: r2, stages: [{name: all, gate: {bake: 1h}}]}";
    cluster.apply(&(updaters::product("app") + &releases + policy)).await;
    cluster.run(&["rollout", "publish", "r2", "--yes"]).await;
    let edge = Edge::start(cluster.folder.path(), "edge", &cluster.endpoints(), &[]);
    let chained = Edge::start(cluster.folder.path(), "chained", &edge.endpoint(), &[]);
    let node = cluster.nodes[0].addresses.device.clone();
    let addresses = [node.as_str(), &edge.device, &chained.device];
    expect(&addresses, "2.0.0").await;

    let mut originals = Vec::new();
    for (index, version) in [(1, "2.0.0"), (2, "1.0.0")] {
        cluster.nodes[index].stop();
        let path = cluster.nodes[index].data().join("events/identity");
        originals.push((path.clone(), std::fs::read(&path).expect("the event log exists")));
        std::fs::write(path, "damaged").expect("the test's folder can be written");
        cluster.start_node(index);
        cluster.wait_ready().await;
        let request = json!({"product": "app", "device": "d2", "version": "1.0.0"});
        let first = cluster.device(index).check(&request, TIMEOUT).await.expect("it responds");
        assert_eq!(first.body["reason"], "SNAPSHOT_STALE");
        expect(&addresses, version).await;
    }
    for (address, line) in [
        (&cluster.nodes[0].addresses.status, "tidegate_rollouts_withheld 1\n"),
        (&chained.status, "tidegate_edge_rollouts_withheld 1\n"),
    ] {
        let is_exported = || async { Device::new(address).get("/metrics", TIMEOUT).await.ok()?.body.as_str()?.find(line) };
        wait::until(line, TIMEOUT, is_exported).await;
    }

    for (path, bytes) in originals {
        std::fs::write(path, bytes).expect("the test's folder can be written");
    }
    expect(&addresses, "2.0.0").await;
    // Only the leader's controller knows this cause.
    for node in &cluster.nodes {
        let cause = "cause=\"AWAITING_RESENDS\"";
        let metrics =
            || async { Device::new(&node.addresses.status).get("/metrics", TIMEOUT).await.ok()?.body.as_str()?.find(cause) };
        wait::until("every node exports the wait for resends", TIMEOUT, metrics).await;
    }
}
