//! Lost bytes stop offers until they are back, and never count against a release.

use serde_json::{Value, json};
use tidegate_harness::cluster::Cluster;
use tidegate_harness::edge::Edge;
use tidegate_harness::object_store::ObjectStore;
use tidegate_harness::process::Build;
use tidegate_harness::{fleet, http, wait};

use super::{PRODUCT, TIMEOUT, everywhere};

const CONTENT: &str = "firmware";
/// One failure stops this rollout.
const ROLLOUT: &str = "
{kind: release, id: r1, product: pump, cohort: stable, bundle: pump-1.0.0, version: 1.0.0, version_requirement: <1.0.0}
---
{kind: policy, release: r1, stages: [{name: canary, gate: {min_sample: 5, max_failures: 1}}, {name: all}]}
";

fn request() -> Value {
    json!({"product": "pump", "device": "d1", "version": "0.9.0"})
}

async fn push(cluster: &Cluster) {
    let path = cluster.folder.path().join("pump.bin");
    std::fs::write(&path, CONTENT).expect("the test's folder can be written");
    cluster.run(&["bundle", "push", path.to_str().expect("it is text"), "--product", "pump", "--version", "1.0.0"]).await;
}

/// Starts the rollout and an edge, and returns the download path.
async fn publish(cluster: &Cluster) -> (Edge, String) {
    cluster.apply(PRODUCT).await;
    push(cluster).await;
    cluster.apply(ROLLOUT).await;
    cluster.run(&["rollout", "publish", "r1"]).await;
    fleet::catch_up(cluster).await;
    let edge = Edge::start(cluster.folder.path(), "edge-1", &cluster.endpoints(), &[]);
    let offer = edge.wait_for_reason(&request(), "OFFER_LATEST", TIMEOUT).await;
    (edge, format!("/v1/payloads/{}", offer["artifacts"][0]["sha256"].as_str().expect("it has a digest")))
}

fn delete_on_all_nodes(cluster: &Cluster, folder: &str) {
    for node in &cluster.nodes {
        std::fs::remove_dir_all(node.data().join(folder)).expect("the folder exists");
        std::fs::create_dir_all(node.data().join(folder)).expect("the folder is ours");
    }
}

async fn assert_fails(cluster: &Cluster, command: &[&str], expected: &str) {
    let (code, out, err) = cluster.try_run(command).await;
    assert!(code == Some(1) && (out.contains(expected) || err.contains(expected)), "{command:?}: {out}{err}");
}

async fn assert_held_until_pushed(cluster: &Cluster, edge: &Edge) {
    edge.wait_for_reason(&request(), "HOLD_FREEZE", TIMEOUT).await;
    fleet::catch_up(cluster).await;
    assert_fails(cluster, &["bundle", "verify", "pump-1.0.0"], "NOT_AVAILABLE").await;
    assert_fails(cluster, &["doctor"], "pump.bin of bundle pump-1.0.0 is missing").await;
    assert!(cluster.run(&["bundle", "list"]).await.contains("FILES_MISSING"));
    let is_counted = || async {
        let page = cluster.monitor(0).get("/metrics", TIMEOUT).await.ok()?.body;
        page.as_str()?.contains("\ntidegate_payload_files_missing 1").then_some(())
    };
    wait::until("the metric counts the file", TIMEOUT, is_counted).await;
    push(cluster).await;
    cluster.run(&["bundle", "verify", "pump-1.0.0"]).await;
    edge.wait_for_reason(&request(), "OFFER_LATEST", TIMEOUT).await;
    let audit = cluster.run(&["audit", "tail", "--lines", "8"]).await;
    for result in ["started", "done"] {
        let is_record = |line: &str| line.contains("restore file pump.bin of bundle pump-1.0.0") && line.contains(result);
        assert!(audit.lines().any(is_record), "{audit}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_lost_from_all_disks_is_found_without_a_download() {
    let cluster = Cluster::start(3).await;
    let (edge, path) = publish(&cluster).await;
    everywhere(&cluster).await;
    delete_on_all_nodes(&cluster, "payloads");
    assert_held_until_pushed(&cluster, &edge).await;
    assert_eq!(http::fetch(&edge.device, &path, &[], TIMEOUT).await.expect("it answers").body(), CONTENT);
}

#[tokio::test(flavor = "multi_thread")]
async fn damage_in_a_bucket_is_repaired_by_a_push_and_fails_no_gate() {
    let store = ObjectStore::start().await;
    let mut cluster = Cluster::prepare(3, "", Build::Product).await;
    cluster.nodes.iter_mut().for_each(|node| node.set_launcher(store.launcher()));
    cluster.launch().await;
    let (edge, path) = publish(&cluster).await;
    let piece = store.state().objects.keys().find(|key| key.contains("/pieces/")).expect("it was uploaded").clone();

    for (index, damaged) in [None, Some("firm"), Some("FIRMWARE")].into_iter().enumerate() {
        store.state().objects.remove(&piece);
        store.state().objects.extend(damaged.map(|bytes| (piece.clone(), bytes.into())));
        delete_on_all_nodes(&cluster, "payload-cache");
        let download = http::fetch(&cluster.nodes[index].addresses.device, &path, &[], TIMEOUT).await.expect("it answers");
        assert_eq!(download.status(), 503, "{damaged:?}");
        let failure =
            json!({"event_id": format!("e{index}"), "product": "pump", "device": "d1", "release": "r1", "kind": "failed"});
        let answer = cluster.device(index).report(&json!([failure]), TIMEOUT).await.expect("it answers").body;
        assert_eq!(answer["accepted"], 1, "{answer}");
        if damaged.is_some_and(|bytes| bytes.len() == CONTENT.len()) {
            // A listing of the bucket does not show the next leader this damage.
            let next = &cluster.nodes[(cluster.leader().await + 1) % 3];
            cluster.run(&["cluster", "transfer-leader", "--to", &next.id.to_string()]).await;
        }
        assert_held_until_pushed(&cluster, &edge).await;
        assert_eq!(store.state().objects[&piece], CONTENT);
    }

    store.state().denies_access = true;
    assert_fails(&cluster, &["doctor"], "InvalidAccessKeyId").await;
    let (_, _, error) = cluster.try_run(&["--timeout", "2", "bundle", "verify", "pump-1.0.0"]).await;
    assert!(error.contains("error: UNREACHABLE: cannot use s3://"), "{error}");
    edge.wait_for_reason(&request(), "OFFER_LATEST", TIMEOUT).await;
    store.state().denies_access = false;

    // Neither a write nor the scan that `doctor` starts may cost a request per file.
    store.state().requests.clear();
    cluster.apply("{kind: cohort, id: beta, product: pump}").await;
    assert!(cluster.try_run(&["doctor"]).await.1.contains("this cluster owns"));
    let requests = std::mem::take(&mut store.state().requests);
    assert!(!requests.iter().any(|request| request.contains("/lists/") || request.contains("/pieces/")), "{requests:?}");
    assert!(!store.state().objects.keys().any(|key| key.ends_with("write-check")), "doctor deletes the object that it writes");
}
