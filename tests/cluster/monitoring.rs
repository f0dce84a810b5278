//! The Prometheus alerts and the Grafana dashboard use only metrics that nodes export.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use tidegate_harness::http::Device;

use crate::dev::Dev;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../packaging/monitoring");
/// Edges have metrics of their own, a listener without TLS has no certificate, and an unsigned product no metadata.
const ELSEWHERE: [&str; 4] = [
    "tidegate_metadata_expires_timestamp_seconds",
    "tidegate_edge_ready",
    "tidegate_edge_rollouts_withheld",
    "tidegate_certificate_expires_timestamp_seconds",
];

fn read(file: &str) -> String {
    std::fs::read_to_string(Path::new(FOLDER).join(file)).expect("it is part of the repository")
}

/// All words with the metric prefix.
fn metrics(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    words.filter(|word| word.starts_with("tidegate_")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_metric_of_alerts_and_dashboard_is_there() {
    let folder = tempfile::TempDir::new().expect("there is a temporary folder");
    let dev = Dev::start(folder.path(), &[]).await;
    let mut device = Device::new(dev.address(7_401));
    let timeout = Duration::from_secs(5);
    device.check(&serde_json::json!({"product": "phone-os", "device": "d1"}), timeout).await.expect("the node answers");
    let page = Device::new(dev.address(7_801)).get("/metrics", timeout).await.expect("the node answers").body;
    let exported = metrics(page.as_str().expect("metrics are text"));
    for file in ["alerts.yaml", "dashboard.json"] {
        let text = read(file);
        let wanted = metrics(&text);
        assert!(wanted.len() > 8, "{file} uses metrics");
        let missing: Vec<_> = wanted.difference(&exported).filter(|name| !ELSEWHERE.contains(name)).collect();
        assert!(missing.is_empty(), "{file} uses {missing:?}, which no node exports");
    }
    dev.stop().await;
}

/// `cargo xtask interop promtool` tests when they fire.
#[test]
fn every_alert_names_an_action() {
    let alerts = read("alerts.yaml");
    let rules: Vec<&str> = alerts.split("- alert: ").skip(1).collect();
    assert!(!rules.is_empty(), "there are alerts");
    rules.iter().for_each(|rule| assert!(rule.contains("action: "), "{rule}"));
}

/// The settings in the Compose file are valid.
#[test]
fn the_compose_file_has_valid_settings() {
    let text =
        std::fs::read_to_string(Path::new(FOLDER).join("../container/compose.yaml")).expect("it is part of the repository");
    let folder = tempfile::TempDir::new().expect("there is a temporary folder");
    let variable = |line: &str| {
        let (name, value) = line.trim().split_once(": ")?;
        name.starts_with("TIDEGATE_").then(|| (name.to_owned(), value.trim_matches('"').to_owned()))
    };
    let (shared, services) = text.split_once("\nservices:\n").expect("there are services");
    let shared: Vec<(String, String)> = shared.lines().filter_map(variable).collect();
    let nodes: Vec<&str> = services.split("\n  node-").map(|node| node.trim_start_matches("  node-")).collect();
    assert_eq!(nodes.len(), 3);
    for node in nodes {
        let ports = node.lines().find_map(|line| line.trim().strip_prefix("ports: ")).expect("a node publishes ports");
        let ports: Vec<String> = serde_json::from_str(ports).expect("they are a list");
        assert!(ports.iter().all(|port| port.starts_with("127.0.0.1:")), "ports without tokens stay on loopback: {ports:?}");
        let own = node.lines().filter_map(variable);
        let mut check = Command::new(tidegate_harness::binary::path());
        check.args(["config", "check"]).envs(shared.clone()).envs(own).env("TIDEGATE_NODE_DATA_DIR", folder.path().join("data"));
        let output = check.output().expect("the binary starts");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
}
