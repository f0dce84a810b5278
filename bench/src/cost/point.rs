//! The measurements at one catalog size.

use std::time::Duration;

use anyhow::Context as _;
use serde_json::{Value, json};
use tidegate_client::Client;
use tidegate_harness::cluster::Cluster;
use tidegate_harness::folder;

use crate::cost::catalog::{self, Axis};
use crate::cost::changes::{self, Bytes};
use crate::cost::edge::{MeteredEdge, Startup};
use crate::cost::idle::{self, Idle};
use crate::cost::{Plan, disk, ready, start};
use crate::usage::Usage;

/// Timeout for a snapshot that includes the written objects.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(120);
/// Background work has finished this long after the last change.
const SETTLED_AFTER: Duration = Duration::from_secs(5);

/// The results at one size.
#[derive(Clone, Debug)]
pub struct Point {
    /// The number of device records or releases.
    pub size: usize,
    /// Objects in the catalog, excluding those that the measured changes created.
    pub objects: usize,
    /// Bulk write throughput in objects per second; `None` if nothing was written.
    pub written_per_second: Option<f64>,
    /// Bytes of a snapshot file of a node.
    pub snapshot_bytes: u64,
    /// Size of a node's data directory: log, snapshots, history and audit.
    pub node_disk_bytes: u64,
    /// Size of an edge's disk cache.
    pub edge_disk_bytes: u64,
    /// Startup of an edge without a cache.
    pub cold_start: Startup,
    /// Startup of an edge with a cache.
    pub warm_start: Startup,
    /// Bytes for one change.
    pub changes: Bytes,
    /// Idle usage.
    pub idle: Idle,
    /// Startup time of one node.
    pub start_one: Duration,
    /// Startup time of the whole cluster.
    pub start_all: Duration,
    /// The highest resident memory of any node just after startup, in bytes.
    pub started_bytes: u64,
}

/// Grows the catalog to `size` and measures it.
pub async fn measure(
    cluster: &mut Cluster,
    client: &Client,
    axis: Axis,
    from: usize,
    size: usize,
    plan: Plan,
) -> anyhow::Result<Point> {
    let written_per_second = catalog::grow(client, axis, from, size).await?;
    let loaded = cluster.status().await["applied_index"].as_u64().context("the status has no applied_index")?;
    let (folder, upstream) = (cluster.folder.path().to_owned(), cluster.nodes[0].addresses.admin.clone());
    let name = |what: &str| format!("{what}-{}-{size}", axis.name().replace(' ', "-"));
    let (quiet, cold_start) = MeteredEdge::start_quiet(&folder, &name("quiet"), &upstream).await?;
    let changes = changes::bytes(client, &quiet, size, plan.rounds).await?;
    drop(quiet);
    ready::until(SNAPSHOT_TIMEOUT, async || newest(cluster).is_some_and(|(index, _)| index >= loaded))
        .await
        .context("no snapshot")?;
    let (_, snapshot_bytes) = newest(cluster).context("no snapshot")?;
    let (mut edge, _) = MeteredEdge::start(&folder, &name("edge"), &upstream).await?;
    // Snapshots, edge caches and the journal are written after the last change.
    tokio::time::sleep(SETTLED_AFTER).await;
    let idle = idle::measure(cluster, &edge, plan.idle).await?;
    let warm_start = edge.restart().await?;
    let edge_disk_bytes = edge.disk_bytes();
    drop(edge);
    let node_disk_bytes = folder::bytes_of(&cluster.nodes[0].data());
    let start_one = start::one(cluster, plan.starts).await?;
    let start_all = start::all(cluster, plan.starts).await?;
    let started = cluster.nodes.iter().filter_map(tidegate_harness::process::Process::pid).map(Usage::of);
    let started = started.collect::<anyhow::Result<Vec<Usage>>>()?;
    Ok(Point {
        size,
        objects: axis.objects(size),
        written_per_second,
        snapshot_bytes,
        node_disk_bytes,
        edge_disk_bytes,
        cold_start,
        warm_start,
        changes,
        idle,
        start_one,
        start_all,
        started_bytes: started.iter().map(|usage| usage.resident_bytes).max().unwrap_or_default(),
    })
}

/// The newest snapshot of the first node.
fn newest(cluster: &Cluster) -> Option<(u64, u64)> {
    disk::newest_snapshot(&cluster.nodes[0].data())
}

impl Point {
    /// The results as JSON.
    pub fn json(&self) -> Value {
        let ms = |time: Duration| time.as_secs_f64() * 1_000.0;
        json!({
            "size": self.size,
            "objects": self.objects,
            "written_per_second": self.written_per_second,
            "disk_bytes": {"snapshot": self.snapshot_bytes, "node": self.node_disk_bytes, "edge": self.edge_disk_bytes},
            "catalog_to_edge_bytes": self.cold_start.traffic.down,
            "resume_to_edge_bytes": self.warm_start.traffic.down,
            "change_bytes": self.changes.json(),
            "idle": self.idle.json(),
            "resident_bytes": {
                "node": self.idle.node_bytes, "node_after_start": self.started_bytes, "edge": self.idle.edge_bytes,
            },
            "ready_ms": {
                "one_node": ms(self.start_one), "all_nodes": ms(self.start_all),
                "edge_with_nothing": ms(self.cold_start.after), "edge_with_its_copy": ms(self.warm_start.after),
            },
        })
    }
}
