//! Traffic from many edges while the cluster restarts. A reconnect storm would show as a peak of connections and bytes per
//! second.

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tidegate_harness::cluster::Cluster;

use crate::freshness::simulated_edges::{Flow, Recovery, SimulatedEdges};

/// Timeout for all edges to recover.
pub const TIMEOUT: Duration = Duration::from_secs(90);
/// How long idle traffic is measured.
pub const IDLE: Duration = Duration::from_secs(10);
/// Long enough for backoffs to reach their maximum, and for every edge to go stale.
pub const OUTAGE: Duration = Duration::from_secs(15);

/// The traffic during a full outage, and the recovery.
pub struct Outage {
    away: Flow,
    back: Recovery,
}

/// Kills all nodes, waits, starts them, and waits for all edges.
pub async fn full_outage(cluster: &mut Cluster, simulated: &SimulatedEdges) -> anyhow::Result<Outage> {
    cluster.nodes.iter_mut().for_each(|node| node.kill());
    let away = simulated.rates(OUTAGE).await;
    (0..cluster.nodes.len()).for_each(|index| cluster.start_node(index));
    let mut recorder = simulated.record();
    let ready = async {
        cluster.wait_ready().await;
        Instant::now()
    };
    tokio::pin!(ready);
    let ready = loop {
        tokio::select! {
            ready = &mut ready => break ready,
            () = recorder.tick() => {}
        }
    };
    let mut back = simulated.recovered(ready, TIMEOUT).await?;
    back.flow = back.flow.after(recorder.flow());
    Ok(Outage { away, back })
}

/// Performs a rolling restart.
pub async fn rolling_restart(cluster: &mut Cluster, simulated: &SimulatedEdges) -> anyhow::Result<Recovery> {
    let mut recorder = simulated.record();
    for index in 0..cluster.nodes.len() {
        let code = tokio::task::block_in_place(|| cluster.nodes[index].stop());
        anyhow::ensure!(code == Some(0), "a node exited with {code:?} on shutdown");
        cluster.start_node(index);
        let node_ready = cluster.wait_node_ready(&cluster.nodes[index]);
        tokio::pin!(node_ready);
        loop {
            tokio::select! {
                () = &mut node_ready => break,
                () = recorder.tick() => {}
            }
        }
    }
    let mut back = simulated.recovered(Instant::now(), TIMEOUT).await?;
    back.flow = back.flow.after(recorder.flow());
    Ok(back)
}

impl Outage {
    /// Two rows of the table.
    pub fn rows(&self) -> [Vec<String>; 2] {
        let none = ["-", "-", "-"].map(str::to_owned).to_vec();
        let away =
            [vec!["all nodes killed: outage".to_owned()], self.away.cells(), none, vec![self.away.max_staleness()]].concat();
        [away, self.back.row("all nodes killed: recovery")]
    }

    /// The results as JSON.
    pub fn json(&self) -> Value {
        json!({"away": self.away.json(), "back": self.back.json()})
    }
}
