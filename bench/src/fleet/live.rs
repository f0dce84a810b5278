//! `fleet --live`: what a large fleet costs a real three-node cluster with default settings.
//!
//! Start with [`measure`]. [`load`] sends the requests of a [`Fleet`] to the [`Nodes`], [`timings`] times single operations, and
//! [`targets`] judges the resulting [`Run`]s.

mod devices;
mod load;
mod metrics;
mod nodes;
mod results;
mod targets;
mod timings;

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use serde_json::json;
use tidegate_harness::binary;

use self::devices::Fleet;
use self::load::Work;
use self::nodes::Nodes;
use self::results::{Count, Rollout, Run};
use crate::baseline::Baseline;
use crate::{machine, table};

/// The default of `--devices`.
const SIZES: [u64; 2] = [30_000, 300_000];
/// Enough devices for the failing rollout.
const DEVICES_MIN: u64 = 100;
/// Builds without the queue metric drop sightings above 1,000 a second on each node.
const CHECK_RATE_WITHOUT_METRIC: u32 = 2_400;

/// Options of `fleet --live`.
#[derive(clap::Args)]
pub struct Options {
    /// With --live: rollouts of each product, one after the other [default: 3, or 1 with several products].
    #[arg(long, requires = "live", value_parser = clap::value_parser!(u64).range(1..=100))]
    rollouts: Option<u64>,
    /// With --live: products that every device runs. Their rollouts are active at the same time.
    #[arg(long, requires = "live", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=1_000))]
    products: u64,
    /// With --live: maximum checks per second [default: unlimited, or 2400 if the nodes do not export their sighting queue].
    #[arg(long, requires = "live", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    check_rate: Option<u32>,
    /// With --live: measure this `tidegate` binary instead of building one.
    #[arg(long, requires = "live", value_name = "FILE")]
    binary: Option<PathBuf>,
}

/// Measures each size on a new cluster. Refusals, timeouts and missed targets are results; only an aborted run is an error.
pub async fn run(sizes: &[u64], options: &Options, file: Option<&Path>) -> anyhow::Result<()> {
    let sizes = if sizes.is_empty() { &SIZES[..] } else { sizes };
    ensure!(sizes.iter().all(|&devices| devices >= DEVICES_MIN), "--devices must be at least {DEVICES_MIN} with --live");
    let binary = match &options.binary {
        Some(path) => Baseline::new(path)?.path(),
        None => binary::build(false).map(|()| binary::path().as_path())?,
    };
    let rollouts = options.rollouts.unwrap_or(if options.products == 1 { 3 } else { 1 });
    let machine = machine::describe();
    table::print_line(format!("measured on {machine}"));

    let mut runs = Vec::new();
    for &devices in sizes {
        let mut run = Run::new(Fleet { devices, products: options.products, rollouts });
        eprintln!("{}: starting three nodes", run.fleet);
        let mut nodes = Nodes::start(binary).await;
        if let Err(error) = measure(&mut nodes, options.check_rate, &mut run).await {
            run.aborted = Some(format!("{error:#}"));
        }
        run.record_peaks(&nodes.usage());
        run.exits = nodes.exits();
        run.print();
        runs.push(run);
        // Written after every size, so that an interrupted run keeps the smaller ones.
        if let Some(file) = file {
            let (targets, runs) = (targets::json(&runs), runs.iter().map(Run::json).collect::<Vec<_>>());
            let results = json!({ "machine": machine, "runs": runs, "targets": targets });
            std::fs::write(file, format!("{results:#}\n")).with_context(|| format!("cannot write {}", file.display()))?;
        }
    }
    targets::print(&runs);
    ensure!(runs.iter().all(|run| run.aborted.is_none()), "a run was aborted");
    Ok(())
}

/// Fills `run` step by step, so that an error keeps the figures so far.
async fn measure(nodes: &mut Nodes, check_rate: Option<u32>, run: &mut Run) -> anyhow::Result<()> {
    let fleet = run.fleet;
    nodes.create_products(fleet).await?;
    run.empty = nodes.footprints();
    run.restart_empty = timings::restart(nodes, &fleet.probe(0)).await?;

    let has_queue_metric = nodes.has_queue_metric().await?;
    let rate = check_rate.or((!has_queue_metric).then_some(CHECK_RATE_WITHOUT_METRIC));
    let checks = load::run(nodes, fleet, Work::Checks { rate, has_queue_metric }).await;
    // Counted now, because events also make a device known.
    run.devices = Count::new(checks.acknowledged, nodes.known_devices(fleet, checks.acknowledged).await);
    run.checks = Some(checks);

    for release in 1..=fleet.rollouts {
        nodes.publish(0..fleet.products, release).await?;
        let events = load::run(nodes, fleet, Work::Events { release }).await;
        let successes = Count::new(events.successes, nodes.successes(fleet, release).await);
        let rollout = run.rollouts.push_mut(Rollout { events, successes, queries: Vec::new() });
        rollout.queries = timings::queries(nodes, fleet, release).await?;
    }
    let acknowledged = run.rollouts.iter().map(|rollout| rollout.events.acknowledged).sum();
    run.events = Count::new(acknowledged, nodes.events(acknowledged).await);

    run.pause = timings::pause(nodes, fleet).await.map_err(|error| format!("{error:#}"));
    run.full = nodes.footprints();
    // A restart resets the follower's peak.
    run.record_peaks(&nodes.usage());
    run.restart_full = timings::restart(nodes, &fleet.probe(fleet.rollouts)).await?;
    Ok(())
}
