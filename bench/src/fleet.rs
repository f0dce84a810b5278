//! `fleet`: simulates how many devices a bad release harms. It plots one rollout, summarizes many, and runs pairs of concurrent
//! rollouts.
//!
//! The policy widens exposure as devices prove healthy, and its gate is a statistical test. `tidegate-simulator` runs each
//! rollout with the production state machine and controller.

use std::path::PathBuf;

use anyhow::{Context as _, anyhow};
use serde_json::{Value, json};
use tidegate_harness::cluster::Cluster;
use tidegate_harness::fleet;
use tidegate_manifest::{Source, percent};
use tidegate_model::{Policy, Ppm, Span, Spec};
use tidegate_simulator::{Ending, Failure, Fleet, Group, Report, Run, drawing, play, play_together};

use crate::{evidence, machine, table};

/// The default policy.
const POLICY: &str = "
kind: policy
release: simulated
stages:
  - name: proof
    exposure: {proven: {first: 10, factor: 3, soak: 1h}}
    gate: {tolerate_percent: 1, stop_percent: 5, deadline: 2h}
";

/// Failure rates of the bad releases, in percent.
const FAILURE_PERCENTS: [u32; 5] = [100, 50, 20, 10, 5];

/// Options of `fleet`.
#[derive(clap::Args)]
pub struct Arguments {
    /// Number of devices.
    #[arg(long, default_value_t = 3_000_000, value_parser = clap::value_parser!(u64).range(1..))]
    devices: u64,
    /// Percentage of devices on which the release fails in the charted rollout.
    #[arg(long, default_value = "20%")]
    failing: String,
    /// Manifest with another policy.
    #[arg(long, value_name = "FILE")]
    policy: Option<PathBuf>,
    /// Number of rollouts for each failure rate.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(2..))]
    runs: u64,
    /// Percentage of installations that fail for unrelated reasons.
    #[arg(long, default_value = "0.1%")]
    unlucky: String,
    /// Random seed.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Only run one rollout on a real three-node cluster, with this many simulated devices.
    #[arg(long, value_name = "DEVICES", value_parser = clap::value_parser!(u64).range(1..=100_000))]
    live: Option<u64>,
    /// Only measure a node's memory usage for this many devices.
    #[arg(long)]
    memory: bool,
    /// Also write the results to this file.
    #[arg(long)]
    json: Option<PathBuf>,
}

/// The policy for `--live`, with a soak time of seconds.
const LIVE: &str = "
{kind: policy, release: r1, auto_complete: true, stages: [{
  name: proof, exposure: {proven: {first: 10, factor: 3, soak: 5s}}, gate: {tolerate_percent: 1, stop_percent: 5, deadline: 1m}}]}
";

/// Runs the rollout on a new cluster and prints its status.
async fn run_live(arguments: &Arguments, devices: u64) -> anyhow::Result<()> {
    tidegate_harness::binary::build(false)?;
    let cluster = Cluster::start_direct(3, "").await;
    cluster.apply(&format!("{}---{LIVE}", fleet::MANIFEST)).await;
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
    match arguments.live {
        Some(devices) => run_live(arguments, devices).await,
        None => tokio::task::block_in_place(|| simulate(arguments)),
    }
}

fn simulate(arguments: &Arguments) -> anyhow::Result<()> {
    if arguments.memory {
        let (seen, reported, took) = evidence::measure(arguments.devices)?;
        let rate = 2.0 * arguments.devices as f64 / took;
        table::print_line(format!(
            "{} devices: {seen} bytes for each that was seen, {reported} more for each that reported an update; {rate:.0} reports a second",
            arguments.devices
        ));
        return Ok(());
    }
    let machine = machine::describe();
    let share = |text: &str| percent(text).ok_or_else(|| anyhow!("{text:?} must be a percentage, such as 20%"));
    let scenario = Scenario { policy: policy(arguments)?, devices: arguments.devices, unlucky: share(&arguments.unlucky)? };
    let failing = share(&arguments.failing)?;
    table::print_line(format!("seed {}; {} devices, of which the release breaks {failing} %", arguments.seed, arguments.devices));
    table::print_line(drawing(&[play(&scenario.run(failing, arguments.seed))?], arguments.devices));

    let mut harm = Vec::new();
    for broken in FAILURE_PERCENTS {
        let mut reports = Vec::new();
        for number in 0..arguments.runs {
            reports.push(play(&scenario.run(Ppm::new(broken * 10_000)?, arguments.seed + number))?);
        }
        harm.push(summarize(broken, &reports));
    }
    let header = ["failure rate", "stopped", "reached, mean", "p99", "max", "harmed, mean", "p99", "max"];
    let cell = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let row = |of: &Value| {
        let counts = ["reached", "harmed"].map(|what| ["mean", "p99", "max"].map(|figure| cell(&of[what][figure])));
        [vec![format!("{} %", of["broken_percent"]), format!("{} of {}", of["stopped"], of["runs"])], counts.concat()].concat()
    };
    table::print("Devices that a bad release reaches and harms", &header, &harm.iter().map(row).collect::<Vec<_>>());

    let pairs = pairs(&scenario, arguments)?;
    table::print_line(format!("\nTwo concurrent rollouts on the same devices: {pairs}"));
    if let Some(file) = &arguments.json {
        let results = json!({ "machine": machine, "devices": arguments.devices, "harm": harm, "pairs": pairs });
        let text = serde_json::to_string_pretty(&results)? + "\n";
        std::fs::write(file, text).with_context(|| format!("cannot write {}", file.display()))?;
    }
    Ok(())
}

fn policy(arguments: &Arguments) -> anyhow::Result<Policy> {
    let (name, text) = match &arguments.policy {
        Some(file) => (
            file.display().to_string(),
            std::fs::read_to_string(file).with_context(|| format!("cannot read {}", file.display()))?,
        ),
        None => ("policy".to_owned(), POLICY.to_owned()),
    };
    let documents = tidegate_manifest::parse(&[Source { name: name.clone(), text }]).map_err(|errors| anyhow!("{errors:?}"))?;
    let policies = documents.into_iter().find_map(|document| match document.value.spec {
        Spec::Policy(policy) => Some(policy),
        _ => None, // Other objects are ignored.
    });
    policies.ok_or_else(|| anyhow!("{name} has no policy"))
}

/// The parameters that all rollouts share.
struct Scenario {
    policy: Policy,
    devices: u64,
    unlucky: Ppm,
}

impl Scenario {
    fn run(&self, failing: Ppm, seed: u64) -> Run {
        let group = Group { devices: self.devices, failing: Some(failing), ..Group::default() };
        let (check_interval, install_in) = (Span::from_secs(3_600), Span::from_secs(600));
        let fleet = Fleet { groups: vec![group], check_interval, install_in, failure: Failure::Reported };
        Run { policy: self.policy.clone(), fleet, background_failures: self.unlucky, seed }
    }
}

fn summarize(broken: u32, reports: &[Report]) -> Value {
    let spread = |count: fn(&Report) -> u64| {
        let mut counts: Vec<u64> = reports.iter().map(count).collect();
        counts.sort_unstable();
        let p99 = counts[(counts.len() * 99).div_ceil(100) - 1];
        json!({ "mean": format!("{:.1}", counts.iter().sum::<u64>() as f64 / counts.len() as f64), "p99": p99, "max": counts.last() })
    };
    json!({
        "broken_percent": broken,
        "runs": reports.len(),
        "stopped": reports.iter().filter(|report| is_stopped(report)).count(),
        "reached": spread(|report| report.last().reached),
        "harmed": spread(|report| report.last().harmed),
    })
}

fn is_stopped(report: &Report) -> bool {
    matches!(report.ending, Ending::Stopped(_))
}

/// Runs pairs of concurrent rollouts. Half of them are bad, with varying failure rates.
fn pairs(scenario: &Scenario, arguments: &Arguments) -> anyhow::Result<Value> {
    let (mut bad_stopped, mut good_stopped, mut good_through, mut bad, mut good) = (0_u64, 0_u64, 0_u64, 0_u64, 0_u64);
    for pair in 0..arguments.runs / 2 {
        // Cycle through all four combinations.
        let is_bad = [pair % 4 < 2, pair % 2 == 0];
        let broken =
            |place: usize| if is_bad[place] { FAILURE_PERCENTS[(pair as usize / 4 + place) % FAILURE_PERCENTS.len()] } else { 0 };
        let seed = arguments.seed + 2 * pair;
        let runs = [scenario.run(Ppm::new(broken(0) * 10_000)?, seed), scenario.run(Ppm::new(broken(1) * 10_000)?, seed + 1)];
        for (report, is_bad) in play_together(&runs)?.iter().zip(is_bad) {
            let is_through = report.ending == Ending::Everybody && report.manual_actions.is_empty();
            if is_bad {
                bad += 1;
                bad_stopped += u64::from(is_stopped(report));
            } else {
                good += 1;
                good_stopped += u64::from(is_stopped(report));
                good_through += u64::from(is_through);
            }
        }
    }
    let percent = |part: u64, whole: u64| format!("{:.1}", 100.0 * part as f64 / whole.max(1) as f64);
    Ok(json!({
        "bad": bad,
        "bad_stopped_percent": percent(bad_stopped, bad),
        "stopped_that_were_bad_percent": percent(bad_stopped, bad_stopped + good_stopped),
        "good": good,
        "good_through_percent": percent(good_through, good),
    }))
}
