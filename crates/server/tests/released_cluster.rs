//! The clusters of all releases open whole, raise their version, and offer what commit 982a3aa7 offers for them.
//! `tests/compat` describes the samples.

use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::{Value, json};
use tidegate_machine::settings::CLUSTER_VERSION_MAX;
use tidegate_model::ProposalState;
use tidegate_platform::Platform;
use tidegate_server::Node;
use tidegate_server::new_epoch::{self, Options};
use tokio::time::Instant;

use crate::nodes::{DEADLINE, config, free_port, ready, until};
use crate::released::{platform_at, request};

/// The devices that get another answer than from 982a3aa7, with its reason and offer.
const CHANGED: [(&str, &str, Option<&str>); 1] = [
    // Its record names only a region, so the environment that it reports counts.
    ("recorded-0", "OFFER_LATEST", Some("web-test-3.0.0")),
];
const WITH_SNAPSHOTS: &[u8] = include_bytes!("../../../tests/compat/cluster/snapshot-982a3aa7.tar.gz");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_without_snapshots_replays_its_unequal_logs() {
    check(include_bytes!("../../../tests/compat/cluster/log-982a3aa7.tar.gz"), "127.82.1").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_with_snapshots_replays_its_unequal_tails() {
    check(WITH_SNAPSHOTS, "127.82.2").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_restores_with_its_files_and_offers_nothing_until_it_is_reviewed() {
    let dir = unpack(WITH_SNAPSHOTS);
    let read = |name| std::fs::read_to_string(dir.path().join(name)).unwrap();
    let platform = platform_at(read("time-ms").parse().unwrap());
    let [device, admin] = [free_port(), free_port()].map(|port| format!("127.0.0.1:{port}"));
    let settings = [("cluster.name", "test"), ("cluster.epoch", "2"), ("listen.device", &device), ("listen.admin", &admin)];
    let config = config(1, &dir.path().join("restored"), free_port(), &settings);
    let restored = new_epoch::restore(&config, &platform, &dir.path().join("cluster.backup"), Options::default()).unwrap();
    assert_eq!((restored.source.catalog().products().len(), restored.files_missing.len()), (8, 0));

    let node = Node::start(config, platform).await.unwrap();
    let version = || node.services().replica.published().unwrap().state.settings().cluster_version;
    ready(&node).await;
    until("the raise", || version() == CLUSTER_VERSION_MAX).await;
    // A rollback continues during a freeze.
    for recorded in expected_offers(&read("offers.jsonl")).iter().filter(|it| it["reason"] != "OFFER_REVERT") {
        let (status, answer) = request(&node, "/v1/check", Some(recorded["request"].clone())).await;
        assert_eq!((status, &answer["eligible"]), (200, &json!(false)), "{recorded}: {answer}");
    }
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_nodes_of_earlier_releases_keep_their_offers() {
    for commit in ["b9395c0", "411c108", "c6ae0b7"] {
        let sample = format!("{}/../../tests/compat/node/offers-{commit}.tar.gz", env!("CARGO_MANIFEST_DIR"));
        let dir = unpack(&std::fs::read(sample).unwrap());
        let read = |name| std::fs::read_to_string(dir.path().join(name)).unwrap();
        let platform = platform_at(read("time-ms").parse().unwrap());
        for _ in 0..2 {
            let node = start(1, dir.path(), "127.82.3", &platform).await;
            let version = || node.services().replica.published().unwrap().state.settings().cluster_version;
            until("the raise", || version() == CLUSTER_VERSION_MAX).await;
            assert_offers(&node, &recorded_offers(&read("offers.jsonl"))).await;
            node.shutdown().await;
        }
    }
}

fn unpack(sample: &[u8]) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    tar::Archive::new(flate2::read::GzDecoder::new(sample)).unpack(dir.path()).unwrap();
    dir
}

async fn check(sample: &[u8], network: &str) {
    let dir = unpack(sample);
    let read = |name| std::fs::read_to_string(dir.path().join(name)).unwrap();
    let platform = platform_at(read("time-ms").parse().unwrap());
    let expected = expected_offers(&read("offers.jsonl"));
    let exported: Value = serde_json::from_str(read("audit.jsonl").lines().next().unwrap()).unwrap();

    // The second start replays the raise too.
    for _ in 0..2 {
        let nodes = join_all((1..=3).map(|node| start(node, dir.path(), network, &platform))).await;
        for node in &nodes {
            let replica = &node.services().replica;
            let state = || replica.published().unwrap().state.clone();
            until("the raise", || state().settings().cluster_version == CLUSTER_VERSION_MAX).await;
            assert_offers(node, &expected).await;
            let open = state().trust().proposals.values().filter(|proposal| proposal.state == ProposalState::Open).count();
            assert_eq!(open, 1);
        }
        // Node 3 had applied none of the last entries. Its hash chain shows that they mean what they meant.
        assert_audit_head(&nodes[2], exported["head"].as_str().unwrap()).await;
        join_all(nodes.into_iter().map(Node::shutdown)).await;
    }
}

/// Starts a node on the addresses that the sample's membership has.
async fn start(node: u64, dir: &Path, network: &str, platform: &Platform) -> Node {
    let [device, admin, peer] = [7400, 7500, 7600].map(|port| format!("{network}.{node}:{port}"));
    let settings = [("cluster.name", "test"), ("listen.device", &device), ("listen.admin", &admin), ("listen.peer", &peer)];
    let node = Node::start(config(node, &dir.join(node.to_string()), 7600, &settings), platform.clone()).await.unwrap();
    ready(&node).await;
    node
}

fn recorded_offers(recorded: &str) -> Vec<Value> {
    recorded.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn expected_offers(recorded: &str) -> Vec<Value> {
    let mut offers = recorded_offers(recorded);
    for (device, reason, offer) in CHANGED {
        let changed = offers.iter_mut().find(|it| it["request"]["device"] == device).unwrap();
        (changed["reason"], changed["offer"]) = (json!(reason), json!(offer));
    }
    offers
}

/// Retries, because gated rollouts are withheld until the controller runs.
async fn assert_offers(node: &Node, expected: &[Value]) {
    let (deadline, mut polls) = (Instant::now() + DEADLINE, tokio::time::interval(Duration::from_millis(100)));
    for expected in expected {
        loop {
            let (_, answer) = request(node, "/v1/check", Some(expected["request"].clone())).await;
            let offer = if answer["eligible"] == true { &answer["target_release"] } else { &Value::Null };
            if (&answer["reason"], offer) == (&expected["reason"], &expected["offer"]) {
                break;
            }
            assert!(Instant::now() < deadline, "expected {expected}, got {answer}");
            polls.tick().await;
        }
    }
}

/// Asserts that the node's audit log has the record `NUMBER:HASH`.
async fn assert_audit_head(node: &Node, head: &str) {
    let replica = &node.services().replica;
    replica.journal.wait_for(replica.published().unwrap().state.applied_index(), DEADLINE).await.unwrap();
    let rows = replica.journal.audit(None, 1_000).unwrap();
    let mut heads = rows.iter().map(|row| format!("{}:{}", row.number, tidegate_model::Digest(row.head[..].try_into().unwrap())));
    assert!(heads.any(|own| own == head), "no record {head}");
}
