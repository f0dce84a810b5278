//! Resource usage of an idle cluster and edge, which only exchange probes and heartbeats.

use std::time::{Duration, Instant};

use anyhow::Context as _;
use serde_json::{Value, json};
use tidegate_harness::cluster::Cluster;

use crate::cost::edge::MeteredEdge;
use crate::usage::{Usage, percent};

/// The measurement can overrun by this much. Rates use its actual duration.
const STEP: Duration = Duration::from_millis(100);

/// The results.
#[derive(Clone, Copy, Debug)]
pub struct Idle {
    /// The duration in seconds.
    pub seconds: f64,
    /// CPU usage of the leader, in percent of one core.
    pub leader_percent: f64,
    /// Mean CPU usage of the followers.
    pub follower_percent: f64,
    /// CPU usage of the edge.
    pub edge_percent: f64,
    /// Bytes a second to the edge.
    pub to_edge: f64,
    /// Bytes a second from the edge.
    pub from_edge: f64,
    /// The highest resident memory of any node, in bytes.
    pub node_bytes: u64,
    /// Resident memory of the edge, in bytes.
    pub edge_bytes: u64,
}

/// Measures all three nodes and an edge for this duration.
pub async fn measure(cluster: &Cluster, edge: &MeteredEdge, duration: Duration) -> anyhow::Result<Idle> {
    let leader = cluster.leader().await;
    let nodes =
        cluster.nodes.iter().map(|node| node.pid().context("a node is not running")).collect::<anyhow::Result<Vec<u32>>>()?;
    let usage = || nodes.iter().map(|pid| Usage::of(*pid)).collect::<anyhow::Result<Vec<Usage>>>();
    let (began, before, edge_before, traffic_before) = (Instant::now(), usage()?, Usage::of(edge.pid()?)?, edge.traffic());
    while began.elapsed() < duration {
        tokio::time::sleep(STEP).await;
    }
    let (after, edge_after, traffic) = (usage()?, Usage::of(edge.pid()?)?, edge.traffic().since(traffic_before));
    let elapsed = began.elapsed();
    let percents: Vec<f64> = before.iter().zip(&after).map(|(before, after)| percent(before, after, elapsed)).collect();
    let others = percents.iter().enumerate().filter(|(index, _)| *index != leader).map(|(_, percent)| percent);
    #[allow(clippy::cast_precision_loss, reason = "bytes of some seconds")]
    let rate = |bytes: u64| bytes as f64 / elapsed.as_secs_f64();
    Ok(Idle {
        seconds: elapsed.as_secs_f64(),
        leader_percent: percents[leader],
        follower_percent: others.sum::<f64>() / 2.0,
        edge_percent: percent(&edge_before, &edge_after, elapsed),
        to_edge: rate(traffic.down),
        from_edge: rate(traffic.up),
        node_bytes: after.iter().map(|usage| usage.resident_bytes).max().unwrap_or_default(),
        edge_bytes: edge_after.resident_bytes,
    })
}

impl Idle {
    /// The results as JSON, except for memory, which the caller reports.
    pub fn json(&self) -> Value {
        let percents = json!({"leader": self.leader_percent, "follower": self.follower_percent, "edge": self.edge_percent});
        json!({
            "seconds": self.seconds, "cpu_percent_of_a_core": percents,
            "edge_bytes_per_second": {"to_edge": self.to_edge, "from_edge": self.from_edge},
        })
    }
}
