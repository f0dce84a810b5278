//! Startup time: from spawning a process until it reports ready.

use std::time::{Duration, Instant};

use tidegate_harness::cluster::Cluster;

use crate::cost::ready;

/// A node with a million log entries needs seconds.
const TIMEOUT: Duration = Duration::from_secs(300);

/// Kills and restarts a follower `times` times, and returns the median startup time.
pub async fn one(cluster: &mut Cluster, times: usize) -> anyhow::Result<Duration> {
    let mut took = Vec::new();
    for _ in 0..times {
        let index = (cluster.leader().await + 1) % cluster.nodes.len();
        cluster.nodes[index].kill();
        let began = Instant::now();
        cluster.start_node(index);
        ready::at(&cluster.nodes[index].addresses.device, TIMEOUT).await?;
        took.push(began.elapsed());
    }
    Ok(median(took))
}

/// Kills and restarts all nodes `times` times, and returns the median time until the last is ready, including the election.
pub async fn all(cluster: &mut Cluster, times: usize) -> anyhow::Result<Duration> {
    let mut took = Vec::new();
    for _ in 0..times {
        cluster.nodes.iter_mut().for_each(tidegate_harness::process::Process::kill);
        let began = Instant::now();
        (0..cluster.nodes.len()).for_each(|index| cluster.start_node(index));
        for node in &cluster.nodes {
            ready::at(&node.addresses.device, TIMEOUT).await?;
        }
        took.push(began.elapsed());
    }
    Ok(median(took))
}

fn median(mut took: Vec<Duration>) -> Duration {
    took.sort_unstable();
    took.get(took.len() / 2).copied().unwrap_or_default()
}
