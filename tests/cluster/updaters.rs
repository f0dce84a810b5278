//! Stateful updater protocols: any node can continue a device's session from another node.

mod conformance;
mod mender;
mod offers;
mod outcomes;
pub mod phones;
mod platforms;

use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::json;
use tidegate_harness::cluster::Cluster;
use tidegate_harness::edge::Edge;
use tidegate_harness::http::{Answer, Device};
use tidegate_harness::{binary, fleet, report, wait};
use tokio::sync::Mutex;

const TIMEOUT: Duration = Duration::from_secs(15);
const DEVICE: &str = "/pump/controller/v1/d1";

const MANIFEST: &str = "
{kind: product, id: pump, default_cohort: stable, allow_unregistered: true, protocols: [ddi, cincinnati]}
---
{kind: cohort, id: stable, product: pump}
---
kind: bundle
id: p2
product: pump
version: 2.0.0
artifacts:
  - name: pump.swu
    size: 3
    sha256: ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad
    url: 'https://dl.example/pump.swu'
    md5: 900150983cd24fb0d6963f7d28e17f72
    sha1: a9993e364706816aba3e25717850c26c9cd0d89d
---
{kind: release, id: pump-2, product: pump, cohort: stable, bundle: p2, version: 2.0.0, version_requirement: <2.0.0, adopt: completed}
";

/// Polls as the device and returns the path of the link `name`.
async fn link(device: &mut Device, name: &str) -> Option<String> {
    let poll = device.get(DEVICE, TIMEOUT).await.ok().filter(|poll| poll.status != 429)?;
    assert_eq!(poll.status, 200, "{}", poll.body);
    let href = poll.body["_links"][name]["href"].as_str()?;
    let path = href.split_once(DEVICE).expect("a link lies below the device").1;
    Some(format!("{DEVICE}{}", path.split('?').next().unwrap_or_default()))
}

/// Polls until the link appears. A node that cannot yet determine the device's state responds with 429.
async fn wait_for_link(device: &Mutex<Device>, name: &str) -> String {
    let again = || async { link(&mut *device.lock().await, name).await };
    wait::until(&format!("{name} is in the answer"), TIMEOUT, again).await
}

/// Waits for the event log to have a leader.
async fn post_until_accepted(cluster: &Cluster, path: &str, body: &serde_json::Value) {
    let post = || async { cluster.device(0).post(path, &[], body, TIMEOUT).await.ok().filter(|response| response.status == 200) };
    wait::until(&format!("{path} is accepted"), TIMEOUT, post).await;
}

async fn send_feedback(device: &mut Device, path: &str, execution: &str, finished: &str) -> u16 {
    let body = json!({"status": {"execution": execution, "result": {"finished": finished}}});
    device.post(&format!("{path}/feedback"), &[], &body, TIMEOUT).await.map_or(0, |answer| answer.status.as_u16())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hawkbit_device_continues_on_any_node_or_edge() {
    let mut cluster = Cluster::start(3).await;
    cluster.apply(MANIFEST).await;
    fleet::catch_up(&cluster).await;
    let edge = Edge::start(cluster.folder.path(), "edge-1", &cluster.endpoints(), &[]);
    let nodes = [0, 1, 2].map(|node| Mutex::new(cluster.device(node)));
    let offered = wait_for_link(&nodes[0], "deploymentBase").await;
    let known = || async {
        let answer = nodes[1].lock().await.get(&offered, TIMEOUT).await.ok()?;
        answer.body["id"].as_str().filter(|id| offered.contains(id)).map(drop)
    };
    wait::until("another node knows it", TIMEOUT, known).await;
    let is_accepted =
        || async { (send_feedback(&mut *nodes[2].lock().await, &offered, "proceeding", "none").await == 200).then_some(()) };
    wait::until("a third node accepts feedback", TIMEOUT, is_accepted).await;

    cluster.nodes[0].kill();
    let at_edge = Mutex::new(Device::new(&edge.device));
    assert_eq!(wait_for_link(&at_edge, "deploymentBase").await, offered, "the edge has found another node");
    let done = || async { (send_feedback(&mut *at_edge.lock().await, &offered, "closed", "success").await == 200).then_some(()) };
    wait::until("the edge accepts feedback", TIMEOUT, done).await;
    wait_for_link(&nodes[2], "installedBase").await;
    assert_eq!(link(&mut *nodes[1].lock().await, "deploymentBase").await, None, "no node offers a finished deployment");

    cluster.nodes[1].kill();
    let mut left = nodes[2].lock().await;
    let poll = left.get("/pump/controller/v1/d2", TIMEOUT).await.expect("a node without a majority responds");
    assert_eq!(poll.status, 429, "after an empty poll, SWUpdate would discard its outcome");
    assert_eq!(send_feedback(&mut left, &offered, "closed", "success").await, 429);
}

async fn fleet_lock(device: &mut Device, what: &str, id: &str) -> Answer {
    let body = json!({"client_params": {"group": "web", "id": id}});
    device.post(what, &[("fleet-lock-protocol", "true")], &body, TIMEOUT).await.expect("a node answers")
}

/// Machines compete for a reboot slot on all nodes at once. At most one holds it at a time.
#[tokio::test(flavor = "multi_thread")]
async fn machines_that_ask_at_once_reboot_one_after_the_other() {
    const MACHINES: usize = 12;
    let cluster = Cluster::start(3).await;
    cluster.apply(MANIFEST).await;
    fleet::catch_up(&cluster).await;
    let (rebooting, requests) = (AtomicUsize::new(0), AtomicUsize::new(0));
    let machine = async |number: usize| {
        let (device, id) = (Mutex::new(cluster.device(number % 3)), format!("m{number}"));
        let may_reboot = || async {
            requests.fetch_add(1, SeqCst);
            (fleet_lock(&mut *device.lock().await, "/v1/pre-reboot", &id).await.status == 200).then_some(())
        };
        wait::until("it may reboot", Duration::from_secs(60), may_reboot).await;
        assert_eq!(rebooting.fetch_add(1, SeqCst), 0, "two reboot at once");
        let mut other = cluster.device((number + 1) % 3);
        assert_ne!(fleet_lock(&mut other, "/v1/pre-reboot", "stranger").await.status, 200);
        rebooting.fetch_sub(1, SeqCst);
        assert_eq!(fleet_lock(&mut other, "/v1/steady-state", &id).await.status, 200);
    };
    join_all((0..MACHINES).map(machine)).await;
    report::line(format!("{MACHINES} machines have rebooted, after {} requests", requests.into_inner()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_keeps_what_a_hawkbit_device_installed_and_who_holds_a_reboot_slot() {
    let mut cluster = Cluster::start(1).await;
    cluster.apply(MANIFEST).await;
    fleet::catch_up(&cluster).await;
    let device = Mutex::new(cluster.device(0));
    let offered = wait_for_link(&device, "deploymentBase").await;
    assert_eq!(send_feedback(&mut *device.lock().await, &offered, "closed", "success").await, 200);
    assert_eq!(fleet_lock(&mut *device.lock().await, "/v1/pre-reboot", "m1").await.status, 200);
    let (folder, endpoints) = (cluster.folder.path().to_owned(), cluster.endpoints());
    let run = async |line: &str| {
        let mut command = tokio::process::Command::new(binary::path());
        command.args(line.split(' ')).current_dir(&folder).env("TIDEGATE_ENDPOINT", &endpoints);
        let output = command.output().await.expect("the binary starts");
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    };
    run("cluster backup today.backup").await;

    cluster.nodes[0].kill();
    std::fs::remove_dir_all(cluster.nodes[0].data()).expect("the folder is ours");
    let config = folder.join("node-1/node.toml");
    let text = std::fs::read_to_string(&config).expect("the harness wrote it");
    std::fs::write(config, text + "cluster.epoch = 2\n").expect("the folder is ours");
    run("cluster restore --backup today.backup --config node-1/node.toml").await;
    cluster.start_node(0);
    cluster.wait_ready().await;
    run("unfreeze pump").await;

    let device = Mutex::new(cluster.device(0));
    wait_for_link(&device, "installedBase").await;
    let mut device = device.into_inner();
    assert_eq!(link(&mut device, "deploymentBase").await, None, "the release is not sent again");
    assert_ne!(fleet_lock(&mut device, "/v1/pre-reboot", "m2").await.status, 200);
    assert_eq!(fleet_lock(&mut device, "/v1/steady-state", "m1").await.status, 200);
    assert_eq!(fleet_lock(&mut device, "/v1/pre-reboot", "m2").await.status, 200);
}
