//! Throughput of each device protocol, compared with a plain check of the same product on the same node.

mod images;

use anyhow::Context as _;
use serde_json::json;
use tidegate_harness::cluster::Cluster;

use crate::baseline::{Clusters, leader_address};
use crate::comparison::{Comparison, Peer};
use crate::http1::{self, Workload};
use crate::population::{NUMBER, Population};
use crate::slices::{Plan, alternate};

const CONNECTIONS: usize = 64;
const DEVICES: usize = 64;
/// Each hawkBit device costs a replicated write to load, so there are this many times fewer than `--devices`.
const HAWKBIT_FLEET_DIVISOR: u64 = 10;
/// A check in another protocol may take 1.3 times as long.
const PLAIN_CHECK: Peer = Peer::Other { name: "a plain check", target: Some(1.0 / 1.3) };
/// The version that [`MANIFEST`] offers.
const OFFERED: &str = "1.1.0";

const MANIFEST: &str = "
kind: product
id: desk
default_cohort: desk
allow_unregistered: true
protocols: [omaha, cincinnati, sparkle, tauri, electron, openfeature, ddi]
---
{kind: cohort, id: desk, product: desk}
---
{kind: bundle, id: d0, product: desk, version: 1.0.0}
---
kind: bundle
id: d1
product: desk
version: 1.1.0
artifacts:
  - name: desk.AppImage
    size: 3
    sha256: ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad
    url: 'https://dl.example/desk.AppImage'
    md5: 900150983cd24fb0d6963f7d28e17f72
    sha1: a9993e364706816aba3e25717850c26c9cd0d89d
    sha512: ddaf35a193617abacc417349ae20413112e6fa4e89a97ea20a9eeee64b55d39a2192992a274fc1a836ba3c23a3feebbd454d4423643ce80e2a9ac94fa54ca49f
    signature: dGhlIGNvbnRlbnQgb2YgdGhlIC5zaWcgZmlsZQ==
---
{kind: release, id: desk-0, product: desk, cohort: desk, bundle: d0, version: 1.0.0, adopt: completed}
---
{kind: release, id: desk-1, product: desk, cohort: desk, bundle: d1, version: 1.1.0, previous: [desk-0], adopt: completed}
";

struct Protocol {
    name: &'static str,
    /// Builds the request of the device with this number.
    request: fn(usize) -> Vec<u8>,
    /// Text that only a response with an offer contains. Most protocols return 200 for "no update" too, which is cheaper.
    offer: &'static str,
    /// Whether each request reads from the leader of the event log.
    is_stateful: bool,
}

impl Protocol {
    const fn new(name: &'static str, request: fn(usize) -> Vec<u8>) -> Self {
        Self { name, request, offer: OFFERED, is_stateful: false }
    }

    fn row_name(&self) -> String {
        format!("a check by {}, {CONNECTIONS} connections", self.name)
    }

    /// The workload, once every device is offered the update. A new hawkBit device gets its action at the second poll.
    async fn prepare(&self, addresses: &[&str]) -> anyhow::Result<Workload> {
        let workload = Workload::new(addresses, (0..DEVICES).map(self.request));
        workload.warm_up(self.offer).await?;
        Ok(workload)
    }

    /// Like [`Self::prepare`], but independent of which node leads. The event log elects its own leader, and a request to
    /// that node saves a round trip, so a stateful protocol uses all nodes.
    async fn prepare_cluster(&self, cluster: &Cluster) -> anyhow::Result<Workload> {
        let addresses: Vec<&str> = if self.is_stateful {
            cluster.nodes.iter().map(|node| node.addresses.device.as_str()).collect()
        } else {
            vec![leader_address(cluster).await]
        };
        self.prepare(&addresses).await
    }
}

const NATIVE: Protocol = Protocol::new("native", |device| {
    http1::post("/v1/check", &format!("{{\"product\":\"desk\",\"device\":\"dev-{device}\",\"version\":\"1.0.0\"}}"))
});

const PROTOCOLS: [Protocol; 8] = [
    Protocol::new("Omaha", |device| {
        let app = format!("<app appid=\"desk\" version=\"1.0.0\" track=\"desk\" machineid=\"dev-{device}\"><updatecheck/></app>");
        http1::post("/v1/update", &format!("<request protocol=\"3.0\">{app}</request>"))
    }),
    Protocol::new("Omaha in JSON", |device| {
        let app = format!("{{\"appid\":\"desk\",\"version\":\"1.0.0\",\"machineid\":\"dev-{device}\",\"updatecheck\":{{}}}}");
        http1::post("/service/update2/json", &format!("{{\"request\":{{\"protocol\":\"3.0\",\"app\":[{app}]}}}}"))
    }),
    Protocol::new("Cincinnati", |device| {
        http1::get(&format!("/v1/graph?stream=desk&basearch=x86_64&os_version=1.0.0&os_checksum=c0&node_uuid=dev-{device}"), "")
    }),
    Protocol::new("Sparkle", |_| http1::get("/v1/appcast/desk/desk.xml", "")),
    Protocol::new("Tauri", |device| http1::get("/v1/tauri/desk/linux/x86_64/1.0.0", &format!("x-device-id: dev-{device}\r\n"))),
    Protocol::new("Electron", |device| {
        http1::get("/v1/electron/desk/desk/latest-linux.yml", &format!("x-user-staging-id: dev-{device}\r\n"))
    }),
    Protocol {
        name: "OpenFeature",
        request: |device| {
            http1::post("/ofrep/v1/evaluate/flags/desk-1", &format!("{{\"context\":{{\"targetingKey\":\"dev-{device}\"}}}}"))
        },
        offer: "\"value\":true",
        is_stateful: false,
    },
    Protocol {
        name: "hawkBit",
        request: |device| http1::get(&format!("/desk/controller/v1/dev-{device}"), ""),
        offer: "deploymentBase",
        is_stateful: true,
    },
];

/// Compares each protocol with a plain check. A protocol that offers no update is added to `skipped`. `devices` is the
/// size of the large fleet.
pub async fn compare(plan: Plan, cluster: &Cluster, skipped: &mut Vec<String>) -> anyhow::Result<Vec<Comparison>> {
    cluster.apply(MANIFEST).await;
    let addresses = [cluster.nodes[0].addresses.device.as_str()];
    let plain = NATIVE.prepare(&addresses).await?;
    let mut rows = Vec::new();
    for protocol in PROTOCOLS.iter().filter(|protocol| plan.wants(&protocol.row_name())) {
        match protocol.prepare(&addresses).await {
            Ok(workload) => rows.push(measure(plan, protocol, &workload, &plain, PLAIN_CHECK).await?),
            Err(error) => skipped.push(format!("{}: {error:#}", protocol.row_name())),
        }
    }
    rows.extend(images::compare(plan, cluster).await?);
    Ok(rows)
}

/// hawkBit polls of up-to-date devices, against plain checks of as many with the same attributes, on a cluster of their own.
///
/// The devices have never had an action, so each poll reads the device's last sighting as well as its register.
pub async fn idle_polls_row(plan: Plan, devices: u64) -> anyhow::Result<Option<Comparison>> {
    let devices = devices.div_ceil(HAWKBIT_FLEET_DIVISOR);
    let what = format!("a hawkBit poll with nothing new, {devices} devices, {CONNECTIONS} connections");
    if !plan.wants(&what) {
        return Ok(None);
    }
    let cluster = Cluster::start_direct(3, "").await;
    cluster.apply(MANIFEST).await;
    let population = |request| Population::of_node(&cluster.nodes[0].addresses, request, devices);
    let attributes = json!({"model": "m1", "serial": NUMBER, "version": OFFERED});
    let check = json!({"product": "desk", "device": format!("plain-{NUMBER}"), "version": OFFERED, "attributes": attributes});
    let plain = population(http1::post("/v1/check", &check.to_string()));
    plain.wait_for_response(|body| body.contains("UP_TO_DATE")).await?;

    let path = format!("/desk/controller/v1/dev-{NUMBER}");
    let config_data = http1::post(&format!("{path}/configData"), &json!({ "data": attributes }).to_string());
    population(config_data).load("configData").await?;
    let polls = population(http1::get(&path, ""));
    // The second poll differs from the first: it names the release that the first sighting has resolved.
    for round in ["first", "second"] {
        polls.load(&format!("{round} polls")).await?;
        plain.load(&format!("{round} checks")).await?;
    }
    polls.wait_for_response(|body| !body.contains("deploymentBase")).await?;
    eprintln!("measuring {what}");
    let pairs = alternate(plan, || polls.run_and_drain(CONNECTIONS, plan.slice), || plain.run_and_drain(CONNECTIONS, plan.slice));
    Ok(Some(Comparison::throughput(what, PLAIN_CHECK, pairs.await?)))
}

/// Compares each protocol with the baseline. A protocol in which either build offers no update is added to `skipped`.
pub async fn compare_builds(plan: Plan, clusters: &Clusters, skipped: &mut Vec<String>) -> anyhow::Result<Vec<Comparison>> {
    clusters.ours.apply(MANIFEST).await;
    clusters.baseline.apply(MANIFEST).await;
    let mut rows = Vec::new();
    for protocol in PROTOCOLS.iter().filter(|protocol| plan.wants(&protocol.row_name())) {
        let ours = protocol.prepare_cluster(&clusters.ours).await.context("this build");
        let theirs = protocol.prepare_cluster(&clusters.baseline).await.context("baseline");
        match (ours, theirs) {
            (Ok(ours), Ok(theirs)) => rows.push(measure(plan, protocol, &ours, &theirs, Peer::Baseline).await?),
            (Err(error), _) | (_, Err(error)) => skipped.push(format!("{}: {error:#}", protocol.row_name())),
        }
    }
    Ok(rows)
}

async fn measure(plan: Plan, protocol: &Protocol, ours: &Workload, theirs: &Workload, peer: Peer) -> anyhow::Result<Comparison> {
    let pairs = alternate(plan, || ours.run(CONNECTIONS, plan.slice), || theirs.run(CONNECTIONS, plan.slice)).await?;
    Ok(Comparison::throughput(protocol.row_name(), peer, pairs))
}
