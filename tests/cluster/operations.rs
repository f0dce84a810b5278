//! Operator actions on a running cluster.

use std::time::Duration;

use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;
use tidegate_harness::cluster::Cluster;
use tidegate_harness::fleet;
use tidegate_harness::wait;

#[tokio::test(flavor = "multi_thread")]
async fn leadership_moves_and_every_node_takes_every_call() {
    let cluster = Cluster::start(3).await;
    fleet::load(&cluster).await;
    let first = cluster.leader().await;
    let other = (first + 1) % 3;
    let wanted = cluster.nodes[other].id.to_string();
    cluster.run(&["cluster", "transfer-leader", "--to", &wanted]).await;
    wait::until("the other node leads", Duration::from_secs(10), || async { (cluster.leader().await == other).then_some(()) })
        .await;

    // A write through each node, each seen by a linearizable read through another.
    for (node, text) in ["one", "two", "three"].into_iter().enumerate() {
        let client = fleet::client(&cluster, &[node], Duration::from_secs(5));
        let manifest = format!("{{kind: cohort, id: {text}, product: app}}");
        let source = tidegate_manifest::Source { name: "test".to_owned(), text: manifest };
        let documents: Vec<_> = tidegate_manifest::parse(&[source]).expect("a manifest").into_iter().map(|d| d.value).collect();
        client.apply(&documents, &client.request_id(), tidegate_client::Run::Commit).await.expect("any node takes a write");
        let reader = fleet::client(&cluster, &[(node + 1) % 3], Duration::from_secs(5));
        let cohorts = reader
            .list(tidegate_model::ObjectKind::Cohort, None, tidegate_client::Consistency::Linearizable)
            .await
            .expect("any node takes a read")
            .value;
        assert!(cohorts.iter().any(|cohort| cohort.reference().id() == format!("app/{text}")));
    }
    cluster.run(&["cluster", "verify"]).await;
}

/// P-07, G-94: a repeated request id has one effect and the same response; G-93: of two competing writers, one gets CONFLICT.
#[tokio::test(flavor = "multi_thread")]
async fn p_07_repeated_and_competing_writes() {
    let cluster = Cluster::start(3).await;
    fleet::load(&cluster).await;
    let first = cluster.run(&["--output", "json", "rollout", "pause", "r1", "--request-id", "once"]).await;
    let again = cluster.run(&["--output", "json", "rollout", "pause", "r1", "--request-id", "once"]).await;
    assert_eq!(first, again, "the answer is repeated");
    let (code, _, error) = cluster.try_run(&["rollout", "resume", "r1", "--request-id", "once"]).await;
    assert_eq!(code, Some(1));
    assert!(error.contains("REQUEST_ID_REUSED"), "{error}");

    let release: serde_json::Value =
        serde_json::from_str(&cluster.run(&["--output", "json", "get", "release", "r1"]).await).expect("JSON");
    let version = release["status"]["version"].as_u64().expect("a version").to_string();
    cluster.run(&["rollout", "resume", "r1", "--expected-version", &version]).await;
    let (code, _, error) = cluster.try_run(&["rollout", "pause", "r1", "--expected-version", &version]).await;
    assert_eq!(code, Some(1));
    assert!(error.contains("CONFLICT"), "{error}");
}

/// Device keys with special characters, as manufacturers assign them, find the same record through every API. The product admits
/// only registered devices.
#[tokio::test(flavor = "multi_thread")]
async fn a_device_key_is_the_same_device_on_every_way_in() {
    const KEYS: [&str; 6] =
        ["bay/7:disk#1 50%+é", "00:1A:2b:3C", r"{4f0c}\\host,1=a&b", "app/d1", "/dev/disk/by-id/x", "'\"?;<>"];
    let cluster = Cluster::start(1).await;
    fleet::load(&cluster).await;
    cluster.apply("{kind: product, id: racks, default_cohort: all}\n---\n{kind: cohort, id: all, product: racks}").await;
    let devices: Vec<_> = KEYS.iter().map(|key| json!({"kind": "device", "id": key, "product": "racks"}).to_string()).collect();
    cluster.apply(&devices.join("\n---\n")).await;
    for key in KEYS {
        let mut device = cluster.device(0);
        let by_post = device.check(&json!({"product": "racks", "device": key}), Duration::from_secs(5)).await.expect("an answer");
        let escaped: String = key.bytes().map(|byte| format!("%{byte:02X}")).collect();
        let by_get = device.get(&format!("/v1/check?product=racks&device={escaped}"), Duration::from_secs(5)).await;
        let by_cli = cluster.run(&["-o", "json", "check", "--product", "racks", "--device", key]).await;
        let by_cli: serde_json::Value = serde_json::from_str(&by_cli).expect("JSON");
        for (way, answer) in [("POST", &by_post.body), ("GET", &by_get.expect("an answer").body), ("command line", &by_cli)] {
            assert_eq!(answer["reason"], "NO_RELEASES", "{way}, {key}: {answer}");
        }
        for name in [key.to_owned(), format!("racks/{key}")] {
            for command in [["device", "get"], ["get", "device"], ["history", "device"]] {
                let printed = cluster.run(&["-o", "json", command[0], command[1], &name]).await;
                assert!(printed.contains(&json!(key).to_string()), "{command:?} {name}: {printed}");
            }
        }
    }

    // An ambiguous name is rejected until `--product` resolves it.
    cluster.apply(r#"{"kind": "device", "id": "d1", "product": "app"}"#).await;
    let (code, _, stderr) = cluster.try_run(&["delete", "device", "app/d1"]).await;
    assert_eq!(code, Some(2), "{stderr}");
    assert!(stderr.contains("device d1 of product app or device app/d1 of product racks"), "{stderr}");
    cluster.run(&["delete", "device", "d1", "--product", "app"]).await;
    for key in KEYS {
        cluster.run(&["delete", "device", key]).await;
        cluster.run(&["history", "device", key, "--product", "racks"]).await;
    }
    assert_eq!(cluster.run(&["-o", "json", "get", "devices"]).await.trim(), "[]");
}

/// P-08: no check, valid or malformed, from a known or unknown device, changes any node's replicated state. The requests are
/// random, and the seed is printed.
#[tokio::test(flavor = "multi_thread")]
async fn p_08_checks_write_nothing_replicated() {
    let cluster = Cluster::start(3).await;
    fleet::load(&cluster).await;
    let before = wait::until("three equal nodes", Duration::from_secs(10), || async {
        let states = replicated(&cluster).await;
        states.iter().all(|state| *state == states[0]).then_some(states)
    })
    .await;

    let seed = std::time::UNIX_EPOCH.elapsed().map_or(0, |since| u64::from(since.subsec_nanos()));
    tidegate_harness::report::line(format!("p_08: seed {seed}"));
    let mut random = rand::rngs::StdRng::seed_from_u64(seed);
    let (products, releases) = (["app", "other", ""], ["r0", "r1", "no such release", "\u{0}"]);
    let mut answered = 0;
    for _ in 0..600 {
        let mut request = fleet::request(&format!("device-{}", random.random_range(0..50)));
        request["product"] = products[random.random_range(0..products.len())].into();
        request["release"] = releases[random.random_range(0..releases.len())].into();
        request["explain"] = random.random_bool(0.5).into();
        let mut device = cluster.device(random.random_range(0..3));
        let answer = device.check(&request, Duration::from_secs(5)).await.expect("every node answers");
        answered += u32::from(answer.status == hyper::StatusCode::OK);
    }
    assert!(answered > 100, "seed {seed}: some requests are good ones");
    assert_eq!(replicated(&cluster).await, before, "seed {seed}");
}

/// Applied index, config version and digest of every node.
async fn replicated(cluster: &Cluster) -> Vec<[serde_json::Value; 3]> {
    let mut states = Vec::new();
    for index in 0..cluster.nodes.len() {
        let page = cluster.device(index).get("/v1/snapshot", Duration::from_secs(5)).await.expect("every node answers").body;
        states.push(["applied_index", "config_version", "digest"].map(|field| page[field].clone()));
    }
    states
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_input_changes_nothing_and_says_what_is_wrong() {
    let cluster = Cluster::start(1).await;
    fleet::load(&cluster).await;
    let before = cluster.run(&["export"]).await;
    let file = cluster.folder.path().join("bad.yaml");
    let text = "kind: cohort\nid: extra\nproduct: app\n---\nkind: policy\nrelease: r1\nstages:\n  - {name: all, exposure: {percnt: 5}}\n";
    std::fs::write(&file, text).expect("the test's folder can be written");
    let path = file.to_str().expect("temporary folders have plain names");
    let (code, _, error) = cluster.try_run(&["apply", "-f", path]).await;
    assert_eq!(code, Some(2));
    assert!(error.contains("bad.yaml:8") && error.contains("percnt") && error.contains("percent"), "{error}");
    let (code, _, error) = cluster.try_run(&["rollout", "resume", "r1"]).await;
    assert_eq!(code, Some(1));
    assert!(error.contains("ILLEGAL_TRANSITION"), "{error}");
    assert_eq!(cluster.run(&["export"]).await, before);
    let unreachable = tokio::process::Command::new(tidegate_harness::binary::path())
        .args(["--endpoint", "http://127.0.0.1:9", "--timeout", "2", "get", "product"])
        .output()
        .await
        .expect("the binary starts");
    assert_eq!(unreachable.status.code(), Some(3));
}
