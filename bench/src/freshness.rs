//! `freshness`: propagation latency of a pause, the effect of node restarts on many edges, and staleness under faults.

mod counting_network;
mod faults;
mod pauses;
mod restarts;
mod simulated_edges;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use serde_json::json;
use tidegate_harness::cluster::Cluster;
use tidegate_harness::fleet;

pub use crate::freshness::pauses::{AtNodes, at_nodes};
use crate::freshness::simulated_edges::SimulatedEdges;
pub use crate::freshness::simulated_edges::signed_us;
use crate::latencies::{Latencies, ms};
use crate::{machine, table};

/// The default staleness bound of nodes and edges.
pub const BOUND: Duration = Duration::from_secs(5);

/// Options of `freshness`.
#[derive(clap::Args)]
pub struct Arguments {
    /// Number of simulated edges. Each follows, verifies and compiles the catalog in this process.
    #[arg(long, default_value_t = 1_000)]
    edges: usize,
    /// Number of pauses to measure without edges.
    #[arg(long, default_value_t = 200)]
    rounds: usize,
    /// Number of pauses to measure with all edges attached.
    #[arg(long, default_value_t = 50)]
    edge_rounds: usize,
    /// Skip the faults, which take about six minutes.
    #[arg(long)]
    without_faults: bool,
    /// Also write the results to this file.
    #[arg(long)]
    json: Option<PathBuf>,
}

/// Measures and prints. Fails if any result exceeds its bound.
pub async fn run(arguments: &Arguments) -> anyhow::Result<()> {
    tidegate_harness::binary::build(!arguments.without_faults)?;
    let machine = machine::describe();
    table::print_line(format!("measured on {machine}"));
    let nodes = {
        let cluster = Cluster::start_direct(3, "").await;
        fleet::load(&cluster).await;
        pauses::at_nodes(&cluster, arguments.rounds).await?
    };
    let mut cluster = Cluster::start_direct(3, "").await;
    fleet::load(&cluster).await;
    let began = Instant::now();
    let simulated = SimulatedEdges::start(&cluster, arguments.edges);
    let joined = simulated.all_fresh(began, restarts::TIMEOUT).await?;
    let processes = pauses::edge_processes(&cluster).await;
    let idle = simulated.rates(restarts::IDLE).await;
    let edges = pauses::at_edges(&cluster, &simulated, &processes, arguments.edge_rounds).await?;
    drop(processes);
    let outage = restarts::full_outage(&mut cluster, &simulated).await?;
    let rolling = restarts::rolling_restart(&mut cluster, &simulated).await?;

    drop(simulated);
    drop(cluster);
    let faults = if arguments.without_faults { Vec::new() } else { faults::all().await? };

    let row = |what: &str, times: &Latencies| {
        let cells = [times.count().to_string(), ms(times.at(500)), ms(times.at(990)), ms(times.max())];
        [vec![what.to_owned()], cells.to_vec(), vec![BOUND.as_millis().to_string()]].concat()
    };
    let header = ["from the acknowledgement of a pause until", "n", "p50 ms", "p99 ms", "max ms", "bound ms"];
    let rows = [
        row("one of 3 nodes refuses", &nodes.each),
        row("all 3 nodes refuse", &nodes.everywhere),
        row(&format!("one of {} simulated edges has applied it", arguments.edges), &edges.each),
        row(&format!("all {} edges have applied it", arguments.edges), &edges.everywhere),
        row("one of 3 edge processes refuses", &edges.processes),
    ];
    table::print("Propagation latency of a pause", &header, &rows);
    table::print_line(
        "Negative: before the acknowledgement reached the client. A node or edge process refuses once a check returns PAUSED.",
    );

    let header = [
        "edges",
        "connection attempts",
        "peak per s",
        "duration s",
        "MB received",
        "peak per s",
        "fresh p50 ms",
        "p99 ms",
        "max ms",
        "max staleness ms",
    ];
    let idle_row =
        [vec!["idle, all connected".to_owned()], idle.cells(), vec!["-".to_owned(); 3], vec![idle.max_staleness()]].concat();
    let [away, back] = outage.rows();
    let rows = [joined.row("cold start"), idle_row, away, back, rolling.row("rolling restart")];
    table::print(&format!("{} edges when nodes restart", arguments.edges), &header, &rows);
    table::print_line(format!(
        "All nodes killed: SIGKILL, then a restart after {} s; times count from when the nodes are ready. Rolling restart: each node stops gracefully and is ready before the next stops.",
        restarts::OUTAGE.as_secs()
    ));

    if !faults.is_empty() {
        faults::print(&faults);
    }

    if let Some(file) = &arguments.json {
        let figures = json!({
            "machine": machine, "edges": arguments.edges, "bound_ms": BOUND.as_millis(),
            "nodes": {"each": nodes.each.json(), "everywhere": nodes.everywhere.json()},
            "edges_in_one_process": {"each": edges.each.json(), "everywhere": edges.everywhere.json()},
            "edge_processes": edges.processes.json(),
            "restarts": {"idle": idle.json(), "all_at_once": outage.json(), "one_after_another": rolling.json()},
            "faults": faults.iter().map(faults::json).collect::<Vec<_>>(),
        });
        std::fs::write(file, format!("{figures:#}\n")).with_context(|| format!("cannot write {}", file.display()))?;
    }
    let bound_us = i64::try_from(BOUND.as_micros()).expect("seconds fit");
    for times in [&nodes.everywhere, &edges.everywhere, &edges.processes] {
        ensure!(times.max().is_some_and(|max| max <= bound_us), "a pause took longer than its bound");
    }
    for one in &faults {
        ensure!(faults::guarantees_held(one), "{}: a guarantee was violated: {one:?}", one.fault);
    }
    table::print_line("all results are within the bound");
    Ok(())
}
