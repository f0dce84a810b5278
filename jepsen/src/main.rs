//! Runs Tidegate under injected faults and checks the clients' history. See `jepsen/README.md`.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::{Parser, ValueEnum as _};
use tidegate_harness::binary;
use tidegate_harness::process::Build;
use tidegate_jepsen::broken;
use tidegate_jepsen::checker::Verdict;
use tidegate_jepsen::fault::Fault;
use tidegate_jepsen::history;
use tidegate_jepsen::network::sandbox;
use tidegate_jepsen::report::Report;
use tidegate_jepsen::run::{self, Settings};
use tidegate_jepsen::workload::{ALL, Workload};

#[derive(Parser)]
#[command(name = "tidegate-jepsen", about = "Runs Tidegate under faults and checks the clients' history")]
enum Command {
    /// Run workloads under faults. Exits with 1 if a guarantee is violated, and with 2 if the run is inconclusive.
    Run(Run),
    /// Check a recorded history.
    Check {
        /// `history.jsonl` of a run.
        history: PathBuf,
    },
    /// Print a history as EDN, one event per line, for Jepsen's checkers.
    Edn {
        /// `history.jsonl` of a run.
        history: PathBuf,
        /// Only this workload.
        #[arg(long)]
        workload: Option<String>,
    },
    /// Verify that each deliberately broken build is caught within ten minutes. Exits with 1 if one is not.
    Broken {
        /// Builds to run (default: all).
        names: Vec<String>,
        /// Where histories, reports and logs go.
        #[arg(long, default_value = "target/jepsen/broken")]
        store: PathBuf,
    },
    /// List the workloads with their guarantees, and the faults.
    List,
}

#[derive(clap::Args)]
struct Run {
    /// Workloads, separated by commas, or `all`.
    #[arg(long, default_value = "all")]
    workload: String,
    /// Kinds of faults, separated by commas, or `all`, or `none`.
    #[arg(long, default_value = "all")]
    nemesis: String,
    /// Inject the faults simultaneously instead of one after another.
    #[arg(long)]
    together: bool,
    /// Duration of fault injection.
    #[arg(long, default_value_t = 2.0)]
    minutes: f64,
    /// Random seed of the fault schedule.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Initial number of voters.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=7))]
    nodes: u8,
    /// Run the build with this deliberate bug.
    #[arg(long)]
    broken: Option<String>,
    /// Binary of an earlier release to start with and upgrade from.
    #[arg(long)]
    released: Option<PathBuf>,
    /// Directory with prebuilt `tidegate` and `altered-node` binaries.
    #[arg(long)]
    programs: Option<PathBuf>,
    /// Use loopback even if network namespaces are available.
    #[arg(long)]
    loopback: bool,
    /// Output directory for history, report and logs. Replaces an earlier run of the same seed.
    #[arg(long, default_value = "target/jepsen")]
    store: PathBuf,
}

/// Exit code for a failure of the harness, which says nothing about the product.
const HARNESS_FAILED: u8 = 3;

fn main() -> ExitCode {
    command().unwrap_or_else(|error| {
        print(&format!("the harness failed: {error:#}\n"));
        ExitCode::from(HARNESS_FAILED)
    })
}

fn command() -> anyhow::Result<ExitCode> {
    let verdict = match Command::parse() {
        Command::Run(arguments) => return begin(&arguments),
        Command::Check { history } => {
            let events = read(&history)?;
            let known: Vec<&dyn Workload> =
                ALL.into_iter().filter(|one| events.iter().any(|event| event.workload == one.name())).collect();
            print_report(&Report::of(&events, &known))
        }
        Command::Edn { history, workload } => {
            let mut events = read(&history)?;
            events.retain(|event| workload.as_ref().is_none_or(|name| event.workload == *name));
            print(&history::edn::write(&events));
            ExitCode::SUCCESS
        }
        Command::Broken { names, store } => return catch(&names, &store),
        Command::List => {
            ALL.iter().for_each(|workload| print(&format!("{:<14} {}\n", workload.name(), workload.guarantee())));
            let faults: Vec<String> = Fault::value_variants().iter().map(|fault| fault.name()).collect();
            print(&format!("faults: {}\n", faults.join(", ")));
            ExitCode::SUCCESS
        }
    };
    Ok(verdict)
}

fn catch(names: &[String], store: &Path) -> anyhow::Result<ExitCode> {
    if let Some(unknown) = names.iter().find(|name| broken::ALL.iter().all(|one| one.name != **name)) {
        bail!("unknown broken build {unknown}");
    }
    binary::build(true)?;
    let mut lines = String::new();
    let mut all_caught = true;
    for one in broken::ALL.iter().filter(|one| names.is_empty() || names.iter().any(|name| name == one.name)) {
        let caught = broken::catch(one, store, print)?;
        let seconds = caught.took.as_secs();
        all_caught &= caught.seed.is_some();
        let result = caught.seed.map_or("NOT CAUGHT".to_owned(), |seed| format!("caught by seed {seed}"));
        lines.push_str(&format!("{:<20} {result} after {seconds} s: {}\n", one.name, one.what));
    }
    print(&lines);
    Ok(ExitCode::from(u8::from(!all_caught)))
}

fn print(text: &str) {
    use std::io::Write as _;
    // Ignore a closed pipe, as with `head`.
    std::io::stdout().write_all(text.as_bytes()).ok();
}

fn read(path: &Path) -> anyhow::Result<Vec<history::Event>> {
    let text = std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
    history::read(&text).with_context(|| format!("{}", path.display()))
}

fn print_report(report: &Report) -> ExitCode {
    print(&report.text());
    match report.verdict() {
        Verdict::Valid => ExitCode::SUCCESS,
        Verdict::Invalid(_) => ExitCode::from(1),
        Verdict::Unknown(_) => ExitCode::from(2),
    }
}

/// Builds the binaries, then re-executes in private namespaces if permitted.
fn begin(arguments: &Run) -> anyhow::Result<ExitCode> {
    let settings = settings(arguments)?;
    match &arguments.programs {
        Some(folder) => binary::use_folder(std::path::absolute(folder)?),
        None if sandbox::is_inside() => binary::use_folder(binary::own_folder()?),
        None => binary::build(true)?,
    }
    if sandbox::is_inside() {
        return execute(&settings);
    }
    if arguments.loopback {
        return execute(&settings);
    }
    match sandbox::enter(&std::env::current_exe().context("cannot find the running executable")?) {
        Ok(mut command) => {
            let status = command.args(std::env::args_os().skip(1)).status().context("cannot start unshare")?;
            Ok(ExitCode::from(status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(HARNESS_FAILED)))
        }
        Err(reason) => {
            print(&format!("network namespaces are unavailable ({reason:#}): using loopback, without faults on client links\n"));
            execute(&Settings { has_namespaces: false, ..settings })
        }
    }
}

fn execute(settings: &Settings) -> anyhow::Result<ExitCode> {
    let runtime = tokio::runtime::Runtime::new()?;
    let report = runtime.block_on(run::run(settings))?;
    runtime.shutdown_background();
    print(&format!("seed {}, history in {}\n", settings.seed, settings.store.join("history.jsonl").display()));
    Ok(print_report(&report))
}

fn settings(arguments: &Run) -> anyhow::Result<Settings> {
    let faults = match arguments.nemesis.as_str() {
        "all" => Fault::value_variants().to_vec(),
        "none" => Vec::new(),
        names => {
            let one = |name: &str| Fault::from_str(name, false).map_err(|_| anyhow::anyhow!("unknown fault {name}"));
            names.split(',').map(one).collect::<Result<_, _>>()?
        }
    };
    let workloads = match arguments.workload.as_str() {
        "all" => ALL.to_vec(),
        names => {
            let one = |name: &str| ALL.into_iter().find(|workload| workload.name() == name);
            names
                .split(',')
                .map(|name| one(name).with_context(|| format!("unknown workload {name}")))
                .collect::<Result<_, _>>()?
        }
    };
    if !arguments.minutes.is_finite() || !(0.0..=10_000.0).contains(&arguments.minutes) {
        bail!("--minutes {}: must be from 0 to 10000", arguments.minutes);
    }
    // Leaked because `Build` holds `'static` references.
    let broken = arguments.broken.clone().map(|name| &*name.leak());
    let released = arguments.released.clone().map(|path| std::path::absolute(path).map(|path| &*path.leak())).transpose()?;
    let broken_edges = broken.filter(|name| broken::targets_edges(name));
    let broken = broken.filter(|_| broken_edges.is_none());
    let needs_commands = faults.iter().any(|fault| fault.needs_commands());
    Ok(Settings {
        workloads,
        build: broken.map_or(if needs_commands { Build::Commanded } else { Build::Product }, Build::Broken),
        broken_edges,
        faults,
        is_together: arguments.together,
        duration: Duration::from_secs_f64(arguments.minutes * 60.0),
        seed: arguments.seed,
        nodes: arguments.nodes,
        released,
        has_namespaces: !arguments.loopback,
        store: std::path::absolute(&arguments.store)?.join(arguments.seed.to_string()),
    })
}
