//! Propagation latency without faults: from the acknowledgement of a pause until the release is no longer offered.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use tidegate_client::{Client, Moved};
use tidegate_harness::cluster::Cluster;
use tidegate_harness::edge::Edge;
use tidegate_harness::fleet;
use tidegate_harness::http::Device;
use tidegate_model::{ReleaseId, Transition, Verb};
use tokio::sync::Mutex;
use tokio::task::JoinSet;

use crate::freshness::simulated_edges::{SimulatedEdges, signed_us};
use crate::latencies::Latencies;

const TIMEOUT: Duration = Duration::from_secs(20);

/// Latencies at the nodes.
pub struct AtNodes {
    /// Per node and pause.
    pub each: Latencies,
    /// Per pause, the last node.
    pub everywhere: Latencies,
}

/// Latencies at the edges.
pub struct AtEdges {
    /// Per simulated edge and pause.
    pub each: Latencies,
    /// Per pause, the last simulated edge.
    pub everywhere: Latencies,
    /// Per edge process and pause.
    pub processes: Latencies,
}

/// Pauses and resumes `rounds` times while polling every node in a tight loop.
pub async fn at_nodes(cluster: &Cluster, rounds: usize) -> anyhow::Result<AtNodes> {
    let client = fleet::client(cluster, &[0, 1, 2], TIMEOUT);
    let pollers = Pollers::of((0..3).map(|node| cluster.device(node)));
    let (mut each, mut everywhere) = (Latencies::default(), Latencies::default());
    for _ in 0..rounds {
        pollers.wait_for("OFFER_LATEST").await?;
        let polling = pollers.poll_until("PAUSED");
        let (_, acknowledged) = transition(&client, Verb::Pause).await?;
        let times = latencies_since(polling, acknowledged).await?;
        everywhere.add(times.max().context("no node was polled")?);
        each.extend(&times);
        transition(&client, Verb::Resume { acknowledge: false }).await?;
    }
    Ok(AtNodes { each, everywhere })
}

/// Starts three edge processes and waits until they offer the release.
pub async fn edge_processes(cluster: &Cluster) -> Vec<Edge> {
    let start = |number| Edge::start(cluster.folder.path(), &format!("edge-{number}"), &cluster.endpoints(), &[]);
    let edges: Vec<Edge> = (1..=3).map(start).collect();
    for edge in &edges {
        edge.wait_for_reason(&fleet::request("dev-1"), "OFFER_LATEST", TIMEOUT).await;
    }
    edges
}

/// Pauses and resumes with all edges attached, while polling the edge processes in a tight loop.
pub async fn at_edges(
    cluster: &Cluster,
    simulated: &SimulatedEdges,
    processes: &[Edge],
    rounds: usize,
) -> anyhow::Result<AtEdges> {
    let client = fleet::client(cluster, &[0, 1, 2], TIMEOUT);
    let pollers = Pollers::of(processes.iter().map(|edge| Device::new(&edge.device)));
    let mut results = AtEdges { each: Latencies::default(), everywhere: Latencies::default(), processes: Latencies::default() };
    for _ in 0..rounds {
        pollers.wait_for("OFFER_LATEST").await?;
        simulated.clear();
        let polling = pollers.poll_until("PAUSED");
        let (moved, acknowledged) = transition(&client, Verb::Pause).await?;
        let times = simulated.reached(moved.written.config_version, acknowledged, TIMEOUT).await?;
        results.processes.extend(&latencies_since(polling, acknowledged).await?);
        results.everywhere.add(times.max().context("there are no edges")?);
        results.each.extend(&times);
        let (moved, resumed) = transition(&client, Verb::Resume { acknowledge: false }).await?;
        simulated.reached(moved.written.config_version, resumed, TIMEOUT).await?;
    }
    Ok(results)
}

/// Applies a transition to the test rollout, and returns the result and the time of its acknowledgement.
async fn transition(client: &Client, verb: Verb) -> anyhow::Result<(Moved, Instant)> {
    let release = ReleaseId::new(fleet::NEW).context("invalid release id")?;
    let transition = Transition { release, expected_version: None, reason: Some("measured".to_owned()), verb };
    let moved = client.transition(&transition, &client.request_id()).await?;
    Ok((moved, Instant::now()))
}

/// One keep-alive connection to each of several device listeners.
struct Pollers(Vec<Arc<Mutex<Device>>>);

impl Pollers {
    fn of(devices: impl Iterator<Item = Device>) -> Self {
        Self(devices.map(|device| Arc::new(Mutex::new(device))).collect())
    }

    /// Polls each listener until it returns this reason. Each task yields the time of that response.
    fn poll_until(&self, reason: &'static str) -> JoinSet<anyhow::Result<Instant>> {
        let mut polling = JoinSet::new();
        for device in &self.0 {
            let device = Arc::clone(device);
            polling.spawn(async move {
                let (mut device, began) = (device.lock().await, Instant::now());
                loop {
                    let response = device.check(&fleet::request("dev-1"), TIMEOUT).await?;
                    if response.body["reason"] == reason {
                        return Ok(Instant::now());
                    }
                    anyhow::ensure!(began.elapsed() < TIMEOUT, "no {reason} within {TIMEOUT:?}: {}", response.body);
                }
            });
        }
        polling
    }

    async fn wait_for(&self, reason: &'static str) -> anyhow::Result<()> {
        self.poll_until(reason).join_all().await.into_iter().try_for_each(|result| result.map(|_| ()))
    }
}

/// Microseconds from the acknowledgement to each response.
async fn latencies_since(polling: JoinSet<anyhow::Result<Instant>>, acknowledged: Instant) -> anyhow::Result<Latencies> {
    let mut times = Latencies::default();
    for at in polling.join_all().await {
        times.add(signed_us(acknowledged, at?));
    }
    Ok(times)
}
