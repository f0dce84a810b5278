//! `fleet`: measures the built-in policy against its safety targets. `tidegate-simulator` runs each rollout with the production
//! evidence store, controller and state machine. With `--live`, [`live`] measures a real cluster instead.

pub mod live;

use std::path::PathBuf;
use std::time::Instant;

use anyhow::{Context as _, anyhow, bail};
use serde_json::{Map, Value, json};
use tidegate_harness::cluster::Cluster;
use tidegate_harness::fleet;
use tidegate_machine::built_in::{self, DEFAULT_BAKE};
use tidegate_manifest::{Source, print};
use tidegate_model::{Document, Policy, ReleaseId, Span, Spec};
use tidegate_simulator::targets::{Measurement, SIZES, Scenario};
use tidegate_simulator::{Ending, Report, Symptom};

use crate::{machine, table};

/// Failure rates of the charted releases, in percent.
const FAILURE_PERCENTS: [u32; 5] = [100, 50, 30, 20, 10];
/// Fleets above this size get `--large-runs`.
const SMALL_FLEET_MAX: u64 = 3_000;
/// The default of `--devices` for the chart.
const CHART_DEVICES: u64 = 3_000_000;

/// Options of `fleet`.
#[derive(clap::Args)]
pub struct Arguments {
    /// Number of devices for the chart [default: 3000000]. With --live, one or more fleet sizes [default: 30000,300000].
    #[arg(long, value_delimiter = ',', value_parser = clap::value_parser!(u64).range(1..=1_000_000_000))]
    devices: Vec<u64>,
    /// Numbers of active devices in the table.
    #[arg(long, value_delimiter = ',', default_values_t = SIZES, value_parser = clap::value_parser!(u64).range(1..))]
    sizes: Vec<u64>,
    /// Percentage of devices on which the release fails with --live-rollout.
    #[arg(long, default_value = "20%")]
    failing: String,
    /// Manifest with a policy to simulate instead of the built-in one.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["live", "live_rollout"])]
    policy: Option<PathBuf>,
    /// Seeds for each cell of up to 3,000 devices.
    #[arg(long, default_value_t = 2_000, value_parser = clap::value_parser!(u64).range(1..))]
    runs: u64,
    /// Seeds for each larger cell, and for each point of the chart.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..))]
    large_runs: u64,
    /// Run only this percentage of the seeds where thousands of devices install: good, model and late releases from 3,000 devices.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..=100))]
    slow_percent: u64,
    /// The first seed. Tune the controller only with seeds below 100,000.
    #[arg(long, default_value_t = 1_000_000)]
    seed: u64,
    /// Only run one rollout on a real three-node cluster, with this many simulated devices.
    #[arg(long, value_name = "DEVICES", value_parser = clap::value_parser!(u64).range(1..=100_000))]
    live_rollout: Option<u64>,
    /// Only measure the memory, queries, pause and restart of a real three-node cluster that knows --devices devices.
    #[arg(long, conflicts_with = "live_rollout")]
    live: bool,
    #[command(flatten)]
    live_options: live::Options,
    /// Also write the results to this file.
    #[arg(long)]
    json: Option<PathBuf>,
}

/// Runs the rollout on a new cluster and prints its status.
async fn run_live_rollout(arguments: &Arguments, devices: u64) -> anyhow::Result<()> {
    tidegate_harness::binary::build(false)?;
    let cluster = Cluster::start_direct(3, "").await;
    let policy = Spec::Policy(built_in::gated(Span::from_secs(30)).of(ReleaseId::new(fleet::NEW)?));
    let policy = print::to_yaml(&[print::document(&Document { spec: policy, expected_version: None })]);
    cluster.apply(&format!("{}---\n{policy}", fleet::MANIFEST)).await;
    cluster.run(&["rollout", "publish", fleet::NEW]).await;
    let (count, seed) = (devices.to_string(), arguments.seed.to_string());
    let mut simulate = vec!["device", "simulate", "--product", "app", "--devices", &count, "--on", fleet::OLD];
    simulate.extend(["--failing", &arguments.failing, "--until", fleet::NEW, "--seed", &seed, "--ask-every", "10s"]);
    table::print_line(cluster.run(&simulate).await);
    table::print_line(cluster.run(&["rollout", "status", fleet::NEW]).await);
    Ok(())
}

/// Runs the simulation and prints the results.
pub async fn run(arguments: &Arguments) -> anyhow::Result<()> {
    if arguments.live {
        return live::run(&arguments.devices, &arguments.live_options, arguments.json.as_deref()).await;
    }
    match arguments.live_rollout {
        Some(devices) => run_live_rollout(arguments, devices).await,
        None => tokio::task::block_in_place(|| simulate(arguments)),
    }
}

fn simulate(arguments: &Arguments) -> anyhow::Result<()> {
    let devices = match arguments.devices[..] {
        [] => CHART_DEVICES,
        [devices] => devices,
        _ => bail!("--devices takes several sizes only with --live"),
    };
    let (machine, policy) = (machine::describe(), policy(arguments)?);
    let targets = measure_targets(&policy, arguments)?;
    let mut harm = Vec::new();
    for broken in FAILURE_PERCENTS {
        harm.push(summarize(broken, &measure(Scenario::Share(broken, Symptom::Failure), &policy, devices, arguments)?));
    }
    let header = ["failure rate", "stopped", "reached, mean", "p99", "max", "harmed, mean", "p99", "max"];
    let cell = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let row = |of: &Value| {
        let counts = ["reached", "harmed"].map(|what| ["mean", "p99", "max"].map(|figure| cell(&of[what][figure])));
        [vec![format!("{} %", of["broken_percent"]), format!("{} of {}", of["stopped"], of["runs"])], counts.concat()].concat()
    };
    table::print("Devices that a bad release reaches and harms", &header, &harm.iter().map(row).collect::<Vec<_>>());
    if let Some(file) = &arguments.json {
        let results =
            json!({ "machine": machine, "first_seed": arguments.seed, "targets": targets, "devices": devices, "harm": harm });
        let text = serde_json::to_string_pretty(&results)? + "\n";
        std::fs::write(file, text).with_context(|| format!("cannot write {}", file.display()))?;
    }
    Ok(())
}

/// Prints the target table, and returns its cells.
fn measure_targets(policy: &Policy, arguments: &Arguments) -> anyhow::Result<Vec<Value>> {
    let (mut rows, mut cells, mut missed) = (Vec::new(), Vec::new(), 0);
    for scenario in Scenario::all() {
        let mut row = vec![scenario.to_string()];
        for &devices in &arguments.sizes {
            if !scenario.applies_to(devices) {
                row.push(String::new());
                continue;
            }
            let measurement = measure(scenario, policy, devices, arguments)?;
            let figures = measurement.figures();
            let values: Map<String, Value> = figures.iter().map(|figure| (figure.name.to_owned(), json!(figure.value))).collect();
            let misses: Vec<&str> = figures.iter().filter(|figure| figure.is_missed).map(|figure| figure.name).collect();
            missed += misses.len();
            let runs = measurement.runs.len();
            cells.push(json!({ "release": row[0], "devices": devices, "runs": runs, "figures": values, "missed": misses }));
            row.push(measurement.to_string());
        }
        rows.push(row);
    }
    let sizes: Vec<String> = arguments.sizes.iter().map(u64::to_string).collect();
    let header: Vec<&str> = ["release / active devices"].into_iter().chain(sizes.iter().map(String::as_str)).collect();
    table::print("Safety targets (harm and growth in 99 of 100 runs, median bakes)", &header, &rows);
    table::print_line(format!("\nmissed targets (†): {missed}"));
    Ok(cells)
}

/// Measures one cell and reports it on standard error.
fn measure(scenario: Scenario, policy: &Policy, devices: u64, arguments: &Arguments) -> anyhow::Result<Measurement> {
    let (runs, began) = (if devices > SMALL_FLEET_MAX { arguments.large_runs } else { arguments.runs }, Instant::now());
    let is_slow = devices >= SMALL_FLEET_MAX && !matches!(scenario, Scenario::Share(..));
    let runs = if is_slow { (runs * arguments.slow_percent).div_ceil(100) } else { runs };
    let name = format!("{scenario}, {devices} devices");
    let measurement = scenario.measure(policy, devices, arguments.seed, runs).context(name.clone())?;
    eprintln!("{name}: {measurement} ({runs} runs in {:.1?})", began.elapsed());
    Ok(measurement)
}

fn policy(arguments: &Arguments) -> anyhow::Result<Policy> {
    let Some(file) = &arguments.policy else { return Ok(built_in::gated(DEFAULT_BAKE).of(ReleaseId::new("simulated")?)) };
    let name = file.display().to_string();
    let text = std::fs::read_to_string(file).with_context(|| format!("cannot read {name}"))?;
    let documents = tidegate_manifest::parse(&[Source { name: name.clone(), text }]).map_err(|errors| anyhow!("{errors:?}"))?;
    let policies = documents.into_iter().find_map(|document| match document.value.spec {
        Spec::Policy(policy) => Some(policy),
        _ => None, // Other objects are ignored.
    });
    policies.ok_or_else(|| anyhow!("{name} has no policy"))
}

fn summarize(broken: u32, measurement: &Measurement) -> Value {
    let reports: Vec<&Report> = measurement.runs.iter().map(|(_, report)| report).collect();
    let spread = |count: fn(&Report) -> u64| {
        let mut counts: Vec<u64> = reports.iter().copied().map(count).collect();
        counts.sort_unstable();
        let p99 = counts[(counts.len() * 99).div_ceil(100) - 1];
        json!({ "mean": format!("{:.1}", counts.iter().sum::<u64>() as f64 / counts.len() as f64), "p99": p99, "max": counts.last() })
    };
    json!({
        "broken_percent": broken,
        "runs": reports.len(),
        "stopped": reports.iter().filter(|report| matches!(report.ending, Ending::Stopped(_))).count(),
        "reached": spread(|report| report.last().reached),
        "harmed": spread(|report| report.last().harmed),
    })
}
