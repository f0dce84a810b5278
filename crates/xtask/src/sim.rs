//! `cargo xtask sim`: a sweep of the simulation over many seeds, some of them run twice in separate processes.
//!
//! A seed fails if it violates an invariant or its two runs differ. A run with too little activity is inconclusive, and too many
//! of those fail the sweep. Each seed has its own process, because a panic can abort it; its stderr is then shown.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use serde::Deserialize;
use serde_json::Value;

/// At most one in this many seeds may be inconclusive.
const INCONCLUSIVE_ONE_IN: usize = 10;
/// A run that takes longer than this is killed and counts as failed.
const RUN_MAX: Duration = Duration::from_secs(600);
/// Polling interval for a child's exit.
const POLL: Duration = Duration::from_millis(20);
/// Lines of a failed run's stderr that are shown.
const STDERR_LINES_MAX: usize = 40;

/// What to sweep.
#[derive(Clone, Copy, Debug, Args)]
pub struct Sweep {
    /// Number of seeds
    #[arg(long, default_value_t = 200)]
    seeds: u64,
    /// First seed
    #[arg(long, default_value_t = 1)]
    first: u64,
    /// Number of parallel processes
    #[arg(long, default_value_t = 2)]
    jobs: usize,
    /// Run every Nth seed twice to verify determinism
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
    twice_every: u64,
}

/// The result of one run.
#[derive(Clone, Debug, PartialEq, Deserialize)]
struct Report {
    simulated_s: f64,
    crashes: u64,
    power_losses: u64,
    partitions: u64,
    writes: u64,
    trace_hash: String,
    error: Option<String>,
    /// Why the run is inconclusive.
    inconclusive: Option<String>,
}

#[derive(Default)]
struct Totals {
    passed: Vec<Report>,
    inconclusive: Vec<u64>,
    failed: Vec<u64>,
}

/// Runs the sweep with this executable and prints its totals.
///
/// # Errors
/// Names the seeds that failed.
pub fn run(binary: &Path, sweep: Sweep) -> Result<()> {
    let began = Instant::now();
    let bar = ProgressBar::new(sweep.seeds);
    let style = "{bar:40} {pos}/{len} seeds, {elapsed} elapsed, {eta} left {msg}";
    bar.set_style(ProgressStyle::with_template(style).expect("the template is well-formed"));
    let next = AtomicU64::new(0);
    let totals = Mutex::new(Totals::default());
    std::thread::scope(|scope| {
        for _ in 0..sweep.jobs.max(1) {
            scope.spawn(|| {
                loop {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    if number >= sweep.seeds {
                        return;
                    }
                    let seed = sweep.first + number;
                    let result = run_seed(binary, seed, number.is_multiple_of(sweep.twice_every));
                    totals.lock().expect("no thread panics with the lock").add(seed, result, &bar);
                    bar.inc(1);
                }
            });
        }
    });
    bar.finish_and_clear();
    totals.into_inner().expect("no thread panics with the lock").print(sweep, began.elapsed())
}

impl Totals {
    fn add(&mut self, seed: u64, result: Result<Report, String>, bar: &ProgressBar) {
        match result {
            Ok(report) if report.inconclusive.is_some() => self.inconclusive.push(seed),
            Ok(report) => self.passed.push(report),
            Err(reason) => {
                bar.suspend(|| eprintln!("seed {seed} FAILED: {reason}"));
                self.failed.push(seed);
                bar.set_message(format!("({} failed)", self.failed.len()));
            }
        }
    }

    fn print(&self, sweep: Sweep, took: Duration) -> Result<()> {
        let total = |count: fn(&Report) -> u64| self.passed.iter().map(count).sum::<u64>().to_string();
        let simulated_s = self.passed.iter().fold(0.0, |sum, report| sum + report.simulated_s);
        let rows = [
            ("seeds", format!("{} ({} to {})", sweep.seeds, sweep.first, sweep.first + sweep.seeds.saturating_sub(1))),
            ("passed", self.passed.len().to_string()),
            ("inconclusive", self.inconclusive.len().to_string()),
            ("simulated hours", format!("{:.2} (each seed counted once)", simulated_s / 3600.0)),
            ("crashes", total(|report| report.crashes)),
            ("power losses", total(|report| report.power_losses)),
            ("partitions", total(|report| report.partitions)),
            ("acknowledged writes", total(|report| report.writes)),
            ("took", format!("{:.0} s", took.as_secs_f64())),
        ];
        rows.iter().for_each(|(name, value)| println!("{name:<20} {value}"));
        if self.failed.is_empty() {
            let are_few = self.inconclusive.len() * INCONCLUSIVE_ONE_IN <= usize::try_from(sweep.seeds)?;
            ensure!(are_few, "too many inconclusive seeds: {:?}", self.inconclusive);
            return Ok(());
        }
        let seeds: Vec<_> = self.failed.iter().map(u64::to_string).collect();
        bail!(
            "{} seeds failed: {}\nreplay one with a full trace: cargo run --release -p tidegate-tests --bin sim -- --verbose --seed {}",
            seeds.len(),
            seeds.join(" "),
            seeds[0]
        )
    }
}

/// Builds the simulation and finds it; dependencies are optimised in any case.
///
/// # Errors
/// It does not build.
pub fn build(root: &Path, is_release: bool) -> Result<PathBuf> {
    let program = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(program);
    command.args(["build", "--locked", "-p", "tidegate-tests", "--bin", "sim", "--message-format=json-render-diagnostics"]);
    command.args(["--profile", if is_release { "release" } else { "test" }]);
    let output = command.current_dir(root).stderr(Stdio::inherit()).output().context("cannot start cargo")?;
    if !output.status.success() {
        bail!("the simulation does not build");
    }
    let messages = String::from_utf8_lossy(&output.stdout);
    let executable = messages
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok())
        .filter(|message| message["target"]["name"] == "sim")
        .find_map(|message| message["executable"].as_str().map(PathBuf::from));
    executable.context("cargo names no executable of the simulation")
}

/// Runs a seed once, or twice to verify determinism.
fn run_seed(binary: &Path, seed: u64, is_twice: bool) -> Result<Report, String> {
    let first = run_once(binary, seed)?;
    let second = if is_twice { run_once(binary, seed)? } else { first.clone() };
    compare(first, &second)
}

fn compare(first: Report, second: &Report) -> Result<Report, String> {
    if first.trace_hash != second.trace_hash {
        return Err(format!("two processes differ: traces {} and {}", first.trace_hash, second.trace_hash));
    }
    first.error.clone().map_or(Ok(first), Err)
}

fn run_once(binary: &Path, seed: u64) -> Result<Report, String> {
    let mut child = Command::new(binary)
        .args(["--seed", &seed.to_string(), "--json"])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(|error| format!("cannot start {}: {error}", binary.display()))?;
    // Both pipes are drained while the child runs, or it would stop at a full one.
    let (stdout, stderr) = (child.stdout.take(), child.stderr.take());
    let (stdout, stderr) = (std::thread::spawn(|| drain(stdout)), std::thread::spawn(|| drain(stderr)));
    let outcome = wait(&mut child);
    let [stdout, stderr] = [stdout, stderr].map(|thread| thread.join().unwrap_or_default());
    let report = stdout.lines().rev().find_map(parse);
    match (outcome, report) {
        (Ok(true), Some(report)) => Ok(report),
        (Ok(false), Some(report)) if report.error.is_some() || report.inconclusive.is_some() => Ok(report),
        (Ok(_), _) => Err(format!("the run failed:\n{}", tail(&stderr))),
        (Err(reason), _) => Err(format!("{reason}:\n{}", tail(&stderr))),
    }
}

fn drain(pipe: Option<impl std::io::Read>) -> String {
    let mut bytes = Vec::new();
    let _ = pipe.map(|mut pipe| pipe.read_to_end(&mut bytes));
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Whether the child exited successfully. Kills it on timeout.
fn wait(child: &mut Child) -> Result<bool, String> {
    let deadline = Instant::now() + RUN_MAX;
    loop {
        match child.try_wait() {
            Ok(Some(status)) => return Ok(status.success()),
            Ok(None) if Instant::now() < deadline => std::thread::sleep(POLL),
            Ok(None) => {
                let _ = child.kill();
                let _ = child.wait();
                return Err(format!("killed after {} s", RUN_MAX.as_secs()));
            }
            Err(error) => return Err(format!("cannot wait for the run: {error}")),
        }
    }
}

fn parse(line: &str) -> Option<Report> {
    serde_json::from_str(line).ok()
}

fn tail(text: &str) -> String {
    let lines: Vec<_> = text.lines().collect();
    lines[lines.len().saturating_sub(STDERR_LINES_MAX)..].join("\n")
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    const GOOD: &str = r#"{"seed":1,"simulated_s":31.5,"crashes":1,"power_losses":1,"partitions":2,"writes":100,
        "trace_hash":"ab","ok":true,"error":null,"inconclusive":null}"#;

    #[test]
    fn a_seed_that_does_not_repeat_has_failed() {
        let good = parse(GOOD).unwrap();
        assert_eq!(compare(good.clone(), &good), Ok(good.clone()));
        let other = Report { trace_hash: "cd".to_owned(), ..good.clone() };
        assert_eq!(compare(good, &other).unwrap_err(), "two processes differ: traces ab and cd");
    }

    #[test]
    fn a_violation_fails_an_inconclusive_seed() {
        let bad =
            GOOD.replace("\"error\":null,\"inconclusive\":null", "\"error\":\"lost a write\",\"inconclusive\":\"5 writes\"");
        let bad = parse(&bad).unwrap();
        assert_eq!(compare(bad.clone(), &bad).unwrap_err(), "lost a write");
        assert_eq!(parse("noise"), None);
    }

    #[test]
    fn too_many_inconclusive_seeds_fail_the_sweep() {
        let sweep = Sweep { first: 1, seeds: 20, jobs: 1, twice_every: 10 };
        let quiet = Report { inconclusive: Some("5 writes".to_owned()), ..parse(GOOD).unwrap() };
        let mut totals = Totals::default();
        for (count, passes) in [(2, true), (3, false)] {
            while totals.inconclusive.len() < count {
                totals.add(7, Ok(quiet.clone()), &ProgressBar::hidden());
            }
            assert_eq!(totals.print(sweep, Duration::ZERO).is_ok(), passes, "{count} of 20 seeds are inconclusive");
        }
    }
}
