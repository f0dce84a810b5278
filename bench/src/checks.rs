//! Throughput of update checks over HTTP/1.1 and gRPC.
//!
//! The peers are a bare hyper server that returns a fixed body of the same size (the upper bound), nginx with a static file,
//! and Unleash Edge evaluating one gradual rollout. All of them share the CPUs with the load generator.

use std::sync::Arc;

use tidegate_harness::cluster::Cluster;
use tidegate_harness::fleet;
use tidegate_proto::device::v1 as device;

use crate::baseline::{Clusters, leader_address};
use crate::comparison::{Comparison, Peer};
use crate::handshakes;
use crate::http1::{self, Workload};
use crate::http2::{Connection, Method};
use crate::peers::hyper::HyperServer;
use crate::peers::nginx::{self, Nginx};
use crate::peers::unleash::{self, Unleash};
use crate::population::{NUMBER, Population};
use crate::slices::{Client, Plan, Slice, alternate, closed_loop};

const CONNECTIONS: [usize; 3] = [1, 64, 512];
const DEVICES: usize = 64;
const FLEET_CONNECTIONS: usize = 64;
const HYPER: Peer = Peer::Other { name: "bare hyper", target: Some(0.85) };
const NGINX: Peer = Peer::Other { name: "nginx, a static file", target: None };
const UNLEASH: Peer = Peer::Other { name: "Unleash Edge, one toggle", target: Some(3.0) };

/// What the checks of a large fleet are answered. An offer costs more, because its check is always recorded.
#[derive(Clone, Copy)]
enum FleetState {
    UpToDate,
    Offered,
}

/// Compares with each installed peer, and adds the others to `skipped`. `devices` is the size of the large fleet.
pub async fn compare(plan: Plan, cluster: &Cluster, devices: u64, skipped: &mut Vec<String>) -> anyhow::Result<Vec<Comparison>> {
    let address = &cluster.nodes[0].addresses.device;
    let ours = http1_checks(address);
    let length = ours.first_response().await?.len();
    let hyper = HyperServer::start(length)?;
    let mut rows = http1_rows(plan, &ours, &http1_checks(&hyper.address), HYPER).await?;
    let response = GrpcClient::connect(address, &grpc_checks(), 1).await?.check().await?;
    let hyper = HyperServer::start(prost::Message::encoded_len(&response))?;
    rows.extend(grpc_rows(plan, address, &hyper.address, HYPER).await?);
    for state in [FleetState::UpToDate, FleetState::Offered] {
        rows.extend(known_devices_row(plan, devices, state).await?);
    }
    rows.extend(crate::credentials::compare(plan, devices).await?);
    if nginx::is_installed() {
        rows.extend(handshakes::compare(plan).await?);
        let nginx = Nginx::start(&vec![b' '; length], None).await?;
        let theirs = Workload::new(&[&nginx.address], [http1::get("/answer.json", "")]);
        // These rows have no target, so half the pairs are enough.
        let plan = Plan { pairs: plan.pairs.div_ceil(2), ..plan };
        rows.extend(http1_rows(plan, &ours, &theirs, NGINX).await?);
    } else {
        skipped.push("nginx is not installed (Debian: nginx-light)".to_owned());
    }
    if unleash::binary().is_some() {
        match unleash_rows(plan, &ours).await {
            Ok(more) => rows.extend(more),
            // Its options change between major versions.
            Err(error) => skipped.push(format!("Unleash Edge is not compatible with 20.1: {error:#}")),
        }
    } else {
        skipped.push("Unleash Edge is not installed (cargo install --locked unleash-edge, or UNLEASH_EDGE=PATH)".to_owned());
    }
    Ok(rows)
}

/// Compares with the baseline.
pub async fn compare_builds(plan: Plan, clusters: &Clusters) -> anyhow::Result<Vec<Comparison>> {
    let (our_address, their_address) = (leader_address(&clusters.ours).await, leader_address(&clusters.baseline).await);
    let (ours, theirs) = (http1_checks(our_address), http1_checks(their_address));
    for workload in [&ours, &theirs] {
        workload.warm_up("OFFER_LATEST").await?;
    }
    let mut rows = http1_rows(plan, &ours, &theirs, Peer::Baseline).await?;
    rows.extend(grpc_rows(plan, our_address, their_address, Peer::Baseline).await?);
    Ok(rows)
}

/// Checks of `devices` known devices in turn. They get their own cluster, so that they slow no other row.
async fn known_devices_row(plan: Plan, devices: u64, state: FleetState) -> anyhow::Result<Option<Comparison>> {
    let (name, reason) = match state {
        FleetState::UpToDate => ("up to date", "UP_TO_DATE"),
        FleetState::Offered => ("all offered an update", "OFFER_LATEST"),
    };
    let what = format!("checks over {devices} known devices, {name}, {FLEET_CONNECTIONS} connections");
    if !plan.wants(&what) {
        return Ok(None);
    }
    let cluster = Cluster::start_direct(3, "").await;
    match state {
        // The second release stays a draft.
        FleetState::UpToDate => drop(cluster.apply(fleet::MANIFEST).await),
        FleetState::Offered => fleet::load(&cluster).await,
    }
    let check = http1::post("/v1/check", &fleet::request(&format!("dev-{NUMBER}")).to_string());
    let ours = Population::of_node(&cluster.nodes[0].addresses, check.clone(), devices);
    let length = ours.wait_for_response(|body| body.contains(reason)).await?.len();
    ours.load("first checks").await?;
    // The node's table of recent checks misses some devices while it grows.
    ours.load("second checks").await?;

    let hyper = HyperServer::start(length)?;
    let theirs = Population::new(&hyper.address, check, devices);
    eprintln!("measuring {what}");
    let pairs =
        alternate(plan, || ours.run_and_drain(FLEET_CONNECTIONS, plan.slice), || theirs.run(FLEET_CONNECTIONS, plan.slice));
    Ok(Some(Comparison::throughput(what, HYPER, pairs.await?)))
}

fn http1_checks(address: &str) -> Workload {
    let check = |number| http1::post("/v1/check", &fleet::request(&format!("dev-{number}")).to_string());
    Workload::new(&[address], (0..DEVICES).map(check))
}

/// Unleash Edge evaluates one gradual rollout for the device of each request.
async fn unleash_rows(plan: Plan, ours: &Workload) -> anyhow::Result<Vec<Comparison>> {
    let unleash = Unleash::start().await?;
    let request = |number| {
        let path = format!("/api/frontend/features/app-1?userId=dev-{number}");
        http1::get(&path, &format!("authorization: {}\r\n", unleash::TOKEN))
    };
    let theirs = Workload::new(&[&unleash.address], (0..DEVICES).map(request));
    let response = theirs.first_response().await?;
    anyhow::ensure!(response.contains("\"name\":\"app-1\""), "the toggle is not evaluated: {response}");
    http1_rows(plan, ours, &theirs, UNLEASH).await
}

async fn http1_rows(plan: Plan, ours: &Workload, theirs: &Workload, peer: Peer) -> anyhow::Result<Vec<Comparison>> {
    let mut rows = Vec::new();
    for count in CONNECTIONS {
        let what = format!("checks, HTTP/1.1, {count} connections");
        if plan.wants(&what) {
            let pairs = alternate(plan, || ours.run(count, plan.slice), || theirs.run(count, plan.slice)).await?;
            rows.push(Comparison::throughput(what, peer, pairs));
        }
    }
    Ok(rows)
}

/// One gRPC client with its own connection.
struct GrpcClient {
    connection: Connection,
    method: Method,
    requests: Arc<[device::CheckRequest]>,
    next: usize,
}

impl GrpcClient {
    async fn connect(address: &str, requests: &Arc<[device::CheckRequest]>, first: usize) -> anyhow::Result<Self> {
        let connection = Connection::open(address).await?;
        let method = Method::new("/tidegate.device.v1.DeviceService/Check");
        Ok(Self { connection, method, requests: Arc::clone(requests), next: first })
    }

    async fn check(&mut self) -> anyhow::Result<device::CheckResponse> {
        let request = &self.requests[self.next % self.requests.len()];
        self.next += 1;
        self.connection.call(&self.method, request).await
    }
}

impl Client for GrpcClient {
    async fn connect(&mut self) -> anyhow::Result<()> {
        self.connection.reconnect().await
    }
}

fn grpc_checks() -> Arc<[device::CheckRequest]> {
    let request = |number| device::CheckRequest {
        product: "app".to_owned(),
        device: Some(format!("dev-{number}")),
        release: Some(fleet::OLD.to_owned()),
        ..device::CheckRequest::default()
    };
    (0..DEVICES).map(request).collect()
}

async fn grpc_rows(plan: Plan, ours: &str, theirs: &str, peer: Peer) -> anyhow::Result<Vec<Comparison>> {
    let requests = grpc_checks();
    let mut rows = Vec::new();
    for count in CONNECTIONS {
        let what = format!("checks, gRPC, {count} connections");
        if plan.wants(&what) {
            let run = |address| run_grpc(address, &requests, count, plan);
            let pairs = alternate(plan, || run(ours), || run(theirs)).await?;
            rows.push(Comparison::throughput(what, peer, pairs));
        }
    }
    Ok(rows)
}

async fn run_grpc(address: &str, requests: &Arc<[device::CheckRequest]>, count: usize, plan: Plan) -> anyhow::Result<Slice> {
    let mut clients = Vec::new();
    for first in 0..count {
        clients.push(GrpcClient::connect(address, requests, first).await?);
    }
    Ok(closed_loop(clients, plan.slice, async |client| client.check().await.map(drop)).await?.0)
}
