//! `fleet --live`: what a large fleet costs a real three-node cluster with default settings.
//!
//! Start with [`measure`]. [`load`] sends the requests of a [`Fleet`] to the [`Nodes`], [`timings`] times single operations, and
//! [`targets`] judges the resulting [`Run`]s.

pub mod aging;
pub mod console;
mod devices;
mod load;
mod nodes;
mod results;
mod targets;
mod timings;
pub mod upgrade;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow, ensure};
use serde_json::{Value, json};
use tidegate_harness::binary;
use tokio::signal::unix::{SignalKind, signal};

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
    /// With --live: stop sending checks and events this many minutes after each size has started, and go on to the other measurements.
    #[arg(long, requires = "live", value_parser = clap::value_parser!(u64).range(1..=100_000))]
    load_minutes: Option<u64>,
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

    let mut report = Report { machine, file, finished: Vec::new() };
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    for &devices in sizes {
        let mut run = Run::new(Fleet { devices, products: options.products, rollouts });
        // Fails now, and not after an hour, if the file cannot be written.
        report.write(&run)?;
        eprintln!("{}: starting three nodes", run.fleet);
        let mut nodes = Nodes::start(binary, "").await;
        let result = tokio::select! {
            result = measure(&mut nodes, options, &mut run, &report) => Some(result),
            _ = interrupt.recv() => None,
            _ = terminate.recv() => None,
        };
        let is_interrupted = result.is_none();
        run.aborted = result.unwrap_or_else(|| Err(anyhow!("interrupted"))).err().map(|error| format!("{error:#}"));
        run.exits = nodes.exits();
        report.checkpoint(&nodes, &mut run);
        run.print();
        report.finished.push(run);
        if is_interrupted {
            break;
        }
    }
    targets::print(&report.finished.iter().collect::<Vec<_>>());
    ensure!(report.finished.iter().all(|run| run.aborted.is_none()), "a run was aborted");
    Ok(())
}

/// Fills `run` step by step, so that an error or an interruption keeps the figures so far.
async fn measure(nodes: &mut Nodes, options: &Options, run: &mut Run, report: &Report<'_>) -> anyhow::Result<()> {
    let fleet = run.fleet;
    let deadline = options.load_minutes.map(|minutes| Instant::now() + Duration::from_secs(minutes * 60));
    nodes.create_products(fleet).await?;
    run.empty = nodes.footprints();
    run.restart_empty = timings::restart(nodes, &fleet.probe(0)).await?;

    let has_queue_metric = nodes.has_queue_metric().await?;
    let rate = options.check_rate.or((!has_queue_metric).then_some(CHECK_RATE_WITHOUT_METRIC));
    let checked =
        run.checks.insert(load::run(nodes, fleet, Work::Checks { rate, has_queue_metric }, deadline).await).acknowledged;
    report.checkpoint(nodes, run);
    // Counted now, because events also make a device known.
    run.devices = Count::new(checked, nodes.known_devices(fleet, checked).await);
    report.checkpoint(nodes, run);

    for release in (1..=fleet.rollouts).take_while(|_| deadline.is_none_or(|deadline| Instant::now() < deadline)) {
        measure_rollout(nodes, run, report, release, deadline).await?;
    }

    let fleet = Fleet { rollouts: run.rollouts.len() as u64, ..fleet };
    // Before the restarts, which reset the peaks of memory.
    run.full = nodes.footprints();
    report.checkpoint(nodes, run);
    if fleet.rollouts > 0 {
        run.recovery = timings::recovery(nodes, fleet).await?;
    }
    run.pause = timings::pause(nodes, fleet).await.map_err(|error| format!("{error:#}"));
    eprintln!("failure report until pause: {:.1?}", run.pause);
    run.pause_after_restart = timings::pause_after_restart(nodes, fleet).await.map_err(|error| format!("{error:#}"));
    eprintln!("restart until pause: {:.1?}", run.pause_after_restart);
    report.checkpoint(nodes, run);
    run.restart_full = timings::restart(nodes, &fleet.probe(fleet.rollouts)).await?;
    Ok(())
}

async fn measure_rollout(
    nodes: &Nodes,
    run: &mut Run,
    report: &Report<'_>,
    release: u64,
    deadline: Option<Instant>,
) -> anyhow::Result<()> {
    let (fleet, index) = (run.fleet, run.rollouts.len());
    nodes.publish(0..fleet.products, release).await?;
    let events = load::run(nodes, fleet, Work::Events { release }, deadline).await;
    let successes = events.successes;
    run.rollouts.push(Rollout { events, successes: Count::new(successes, Err(anyhow!("not measured"))), queries: Vec::new() });
    report.checkpoint(nodes, run);
    // Each of the steps below would wait for its timeout.
    ensure!(nodes.usage().iter().all(Option::is_some), "a node has exited");

    // This also waits for the followers, so that no query is timed while its node catches up.
    let acknowledged = run.rollouts.iter().map(|rollout| rollout.events.acknowledged).sum();
    run.events = Count::new(acknowledged, nodes.events(acknowledged).await);
    run.rollouts[index].successes = Count::new(successes, nodes.successes(fleet, release, successes).await);
    report.checkpoint(nodes, run);
    run.rollouts[index].queries = timings::queries(nodes, fleet, release).await?;
    report.checkpoint(nodes, run);
    Ok(())
}

/// The results file, which is replaced after every step.
struct Report<'a> {
    machine: Value,
    file: Option<&'a Path>,
    finished: Vec<Run>,
}

impl Report<'_> {
    /// Records the nodes' peak memory and writes the file. A full disk must not end the run, whose tables are still printed.
    fn checkpoint(&self, nodes: &Nodes, current: &mut Run) {
        current.record_peaks(&nodes.usage());
        if let Err(error) = self.write(current) {
            eprintln!("warning: {error:#}");
        }
    }

    fn write(&self, current: &Run) -> anyhow::Result<()> {
        let Some(file) = self.file else { return Ok(()) };
        let runs: Vec<&Run> = self.finished.iter().chain([current]).collect();
        let (targets, runs) = (targets::json(&runs), runs.into_iter().map(Run::json).collect::<Vec<_>>());
        let results = json!({ "machine": self.machine, "runs": runs, "targets": targets });
        let draft = file.with_added_extension("tmp");
        std::fs::write(&draft, format!("{results:#}\n"))
            .and_then(|()| std::fs::rename(&draft, file))
            .with_context(|| format!("cannot write {}", file.display()))
    }
}
