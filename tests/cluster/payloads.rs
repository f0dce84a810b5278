//! Hosted files: pushed once, served by every node and edge, and restored after a disk is lost.

mod losses;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use tidegate_client::admin::v1::deployment_service_client::DeploymentServiceClient;
use tidegate_client::admin::v1::{ReportRunningVersionRequest, RequestDeployPayloadToTargetsRequest, UploadNewPayloadsRequest};
use tidegate_harness::cluster::Cluster;
use tidegate_harness::content::noise;
use tidegate_harness::edge::Edge;
use tidegate_harness::object_store::ObjectStore;
use tidegate_harness::{fleet, http, wait};

const TIMEOUT: Duration = Duration::from_secs(60);

const PRODUCT: &str = "
{kind: product, id: pump, default_cohort: stable, allow_unregistered: true}
---
{kind: cohort, id: stable, product: pump}
";

/// The nodes that have the complete file of the only bundle.
async fn nodes(cluster: &Cluster) -> BTreeSet<u64> {
    let row: Value =
        serde_json::from_str(&cluster.run(&["-o", "json", "bundle", "get", "pump-1.0.0"]).await).expect("it is JSON");
    let nodes = row[0]["nodes"].as_array().into_iter().flatten();
    nodes.filter_map(Value::as_u64).collect()
}

async fn everywhere(cluster: &Cluster) {
    let all = || async { (nodes(cluster).await.len() == 3).then_some(()) };
    wait::until("every node has the file", TIMEOUT, all).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_that_was_pushed_is_served_everywhere_and_outlives_a_disk() {
    let mut cluster = Cluster::start(3).await;
    cluster.apply(PRODUCT).await;
    let bytes = noise(9 * 1024 * 1024 + 17, 1);
    let path = cluster.folder.path().join("pump.bin");
    std::fs::write(&path, &bytes).expect("the test's folder can be written");
    let file = path.to_str().expect("it is text").to_owned();
    let push = ["bundle", "push", &file, "--product", "pump", "--version", "1.0.0"];
    cluster.run(&push).await;
    assert!(cluster.run(&push).await.contains("unchanged"), "a repeated push changes nothing");
    cluster.apply("{kind: release, id: pump-1, product: pump, cohort: stable, bundle: pump-1.0.0, version: 1.0.0, version_requirement: <1.0.0, adopt: completed}").await;
    everywhere(&cluster).await;

    let edge = Edge::start(cluster.folder.path(), "edge-1", &cluster.endpoints(), &[]);
    let ask = json!({"product": "pump", "device": "d1", "version": "0.9.0"});
    let offer = edge.wait_for_reason(&ask, "OFFER_LATEST", TIMEOUT).await;
    let url = offer["artifacts"][0]["url"].as_str().expect("it has an address").to_owned();
    let (host, at) = url.strip_prefix("http://").and_then(|rest| rest.split_once('/')).expect("the URL is absolute");
    assert_eq!(host, edge.device, "the download URL points at the edge that answered");
    let at = format!("/{at}");
    let listeners: Vec<String> = cluster.nodes.iter().map(|node| node.addresses.device.to_string()).collect();
    for listener in listeners.iter().chain([&edge.device]) {
        let whole = http::fetch(listener, &at, &[], TIMEOUT).await.expect("it answers");
        assert!(whole.status() == 200 && whole.body()[..] == bytes, "{listener}: the whole file");
        // A range that spans two pieces.
        let (from, to) = (4 * 1024 * 1024 - 5, 4 * 1024 * 1024 + 5);
        let part = http::fetch(listener, &at, &[("range", &format!("bytes={from}-{}", to - 1))], TIMEOUT).await;
        let part = part.expect("it answers");
        assert!(part.status() == 206 && part.body()[..] == bytes[from..to], "{listener}: a part");
        assert_eq!(part.headers()["content-range"], format!("bytes {from}-{}/{}", to - 1, bytes.len()));
        let behind = http::fetch(listener, &at, &[("range", "bytes=99999999-")], TIMEOUT).await.expect("it answers");
        assert_eq!(behind.status(), 416);
        let other = http::fetch(listener, &format!("/v1/payloads/{}", "0a".repeat(32)), &[], TIMEOUT).await.expect("it answers");
        assert_eq!(other.status(), 404);
    }

    cluster.nodes[1].kill();
    std::fs::remove_dir_all(cluster.nodes[1].data().join("payloads")).expect("the folder is ours");
    cluster.start_node(1);
    cluster.wait_ready().await;
    everywhere(&cluster).await;

    refusals(&cluster, &path, &push).await;
    let everywhere_answers = async |what: &str, status: u16| {
        for listener in listeners.iter().chain([&edge.device]) {
            let answers = || async { (http::fetch(listener, &at, &[], TIMEOUT).await.ok()?.status() == status).then_some(()) };
            wait::until(what, TIMEOUT, answers).await;
        }
    };
    cluster.run(&["pause", "pump"]).await;
    everywhere_answers("a client that has kept the offer gets no file while it is paused", 404).await;
    let pulled = cluster.folder.path().join("pulled.bin");
    cluster.run(&["bundle", "pull", "pump-1.0.0", "--to", pulled.to_str().expect("it is text")]).await;
    assert!(std::fs::read(&pulled).expect("it was written") == bytes);

    cluster.run(&["resume", "pump"]).await;
    everywhere_answers("the file is served again", 200).await;
    cluster.run(&["bundle", "recall", "pump-1.0.0"]).await;
    everywhere_answers("a recalled file is not served", 404).await;
}

/// A cluster with files on its own disks copies them into a bucket and takes ownership of it.
#[tokio::test(flavor = "multi_thread")]
async fn files_can_move_to_an_object_store() {
    let mut cluster = Cluster::start(3).await;
    cluster.apply(PRODUCT).await;
    let path = cluster.folder.path().join("pump.bin");
    let file = path.to_str().expect("it is text").to_owned();
    let versions = [("1.0.0", noise(5 * 1024 * 1024 + 17, 1)), ("2.0.0", noise(100_000, 3))];
    let push = async |cluster: &Cluster, (version, bytes): &(&str, Vec<u8>)| {
        std::fs::write(&path, bytes).expect("the test's folder can be written");
        cluster.run(&["bundle", "push", &file, "--product", "pump", "--version", version]).await;
    };
    push(&cluster, &versions[0]).await;
    everywhere(&cluster).await;

    let launcher = ObjectStore::start().await.launcher();
    for node in 0..3 {
        assert_eq!(cluster.nodes[node].stop(), Some(0));
        cluster.nodes[node].set_launcher(launcher.clone());
        cluster.start_node(node);
        cluster.wait_node_ready(&cluster.nodes[node]).await;
    }
    let is_copied = || async { (cluster.try_run(&["bundle", "verify", "pump-1.0.0"]).await.0 == Some(0)).then_some(()) };
    wait::until("the bucket has the file", TIMEOUT, is_copied).await;
    assert!(cluster.run(&["bucket", "status"]).await.contains(" OWNED"));
    push(&cluster, &versions[1]).await;
    fleet::catch_up(&cluster).await;
    for (version, bytes) in &versions {
        let row = cluster.run(&["-o", "json", "bundle", "get", &format!("pump-{version}")]).await;
        let row: Value = serde_json::from_str(&row).expect("it is JSON");
        let at = format!("/v1/payloads/{}", row[0]["sha256"].as_str().expect("it has one"));
        for node in &cluster.nodes {
            let whole = http::fetch(&node.addresses.device, &at, &[], TIMEOUT).await.expect("it answers");
            assert!(whole.status() == 200 && whole.body()[..] == bytes[..], "{version} from node {}", node.id);
        }
    }
    for node in &cluster.nodes {
        assert!(!node.logged().contains("bucket request failed"), "{}", node.logged());
    }
}

/// Invalid pushes and manifests are rejected with a reason.
async fn refusals(cluster: &Cluster, path: &Path, push: &[&str]) {
    std::fs::write(path, "something else").expect("the test's folder can be written");
    let (code, _, stderr) = cluster.try_run(push).await;
    assert!(code == Some(1) && stderr.contains("IMMUTABLE"), "{stderr}");
    let missing = "0a".repeat(32);
    let manifest = format!(
        "{{kind: bundle, id: pump-x, product: pump, artifacts: [{{name: a, size: 1, sha256: {missing}, url: /v1/payloads/{missing}}}]}}"
    );
    std::fs::write(path, manifest).expect("the test's folder can be written");
    let apply = ["apply", "-f", path.to_str().expect("it is text")];
    let (code, _, stderr) = cluster.try_run(&apply).await;
    assert!(code == Some(1) && stderr.contains("NOT_AVAILABLE") && stderr.contains("0 of the 2 nodes"), "{stderr}");
    let manifest = format!(
        "{{kind: bundle, id: pump-x, product: pump, artifacts: [{{name: a, size: 1, sha256: {missing}, url: /v1/payloads/x}}]}}"
    );
    std::fs::write(path, manifest).expect("the test's folder can be written");
    let (code, _, stderr) = cluster.try_run(&apply).await;
    assert!(code != Some(0) && stderr.contains("the artifact's own sha256"), "{stderr}");
}

/// The three calls of `DeploymentService`: upload, deploy to targets, and report the running version.
#[tokio::test(flavor = "multi_thread")]
async fn a_service_is_uploaded_sent_to_machines_and_reported() {
    let cluster = Cluster::start(3).await;
    // A new cluster refuses writes until its event log is founded. The CLI retries; the raw client below does not.
    cluster.apply(PRODUCT).await;
    let channel = tonic::transport::Endpoint::from_shared(format!("http://{}", cluster.nodes[1].addresses.admin));
    let channel = channel.expect("it is an address").connect().await.expect("the node listens");
    let mut owner = DeploymentServiceClient::new(channel);
    let bytes = noise(5 * 1024 * 1024, 1);
    let parts = bytes.chunks(1024 * 1024).map(|part| UploadNewPayloadsRequest {
        service: "web".to_owned(),
        version: "1.0.0".to_owned(),
        data: part.to_vec().into(),
        ..UploadNewPayloadsRequest::default()
    });
    let parts: Vec<_> = parts.collect();
    let uploaded = owner.upload_new_payloads(futures_util::stream::iter(parts)).await.expect("the request succeeds").into_inner();
    assert_eq!((uploaded.bundle.as_str(), uploaded.size), ("web-1.0.0", bytes.len() as u64));

    let deploy = RequestDeployPayloadToTargetsRequest {
        service: "web".to_owned(),
        version: "1.0.0".to_owned(),
        targets: vec!["m1".to_owned(), "m2".to_owned()],
        ..RequestDeployPayloadToTargetsRequest::default()
    };
    let response = owner.request_deploy_payload_to_targets(deploy).await.expect("it is published");
    let release = response.into_inner().release;
    fleet::catch_up(&cluster).await;
    let offered = || async {
        let mut offered = Vec::new();
        for machine in ["m1", "m2", "m3"] {
            let ask = json!({"product": "web", "device": machine, "version": "0.9.0"});
            let answer = cluster.device(1).check(&ask, TIMEOUT).await.expect("it answers").body;
            offered.extend((answer["target_release"] == release.as_str()).then_some(machine));
        }
        Some(offered).filter(|offered| !offered.is_empty())
    };
    let canaries = wait::until("a canary is admitted", TIMEOUT, offered).await;
    assert!(matches!(canaries[..], ["m1" | "m2"]), "{canaries:?}");
    let running =
        ReportRunningVersionRequest { machine: "m1".to_owned(), service: "web".to_owned(), version: "1.0.0".to_owned() };
    owner.report_running_version(running).await.expect("the request succeeds");
    let runs = || async { cluster.run(&["device", "versions", "--product", "web"]).await.contains("web-1.0.0").then_some(()) };
    wait::until("the running version is listed", TIMEOUT, runs).await;
}
