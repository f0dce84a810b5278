//! Builds with deliberate bugs, each with the run that must detect it. They show that the checkers can fail.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::Context as _;

/// A build with one deliberate bug.
pub struct Broken {
    /// The value for `--sabotage`.
    pub name: &'static str,
    /// Description of the bug.
    pub what: &'static str,
    /// The test that must detect the bug.
    pub by: Detector,
}

/// The test that must detect the bug.
#[derive(Clone, Copy)]
pub enum Detector {
    /// A run with these workloads and faults.
    Run {
        /// Names of workloads. The checker of the first must find the violation.
        workloads: &'static str,
        /// Names of faults.
        faults: &'static str,
        /// Whether the faults are injected simultaneously.
        is_together: bool,
        /// Whether the bug is in the edges rather than the nodes.
        is_edge: bool,
    },
    /// The simulation, which can stop a process between any two of its steps.
    Simulation,
}

/// All broken builds.
pub const ALL: [Broken; 9] = [
    Broken {
        name: "no-quorum-round",
        what: "a leader reads from memory without asking a majority",
        by: run("register", "isolate,split,stop"),
    },
    Broken { name: "vote-forgotten", what: "votes are not persisted", by: run("agreement,register", "votes") },
    Broken {
        name: "ack-before-sync",
        what: "log entries are acknowledged before they are on the disk",
        by: run("register,audit", "power-loss"),
    },
    Broken {
        name: "apply-reads-clock",
        what: "applying an entry reads the node's own clock",
        by: run("agreement,pauses", "clock-step,clock-drift"),
    },
    Broken { name: "request-id-ignored", what: "a retried request is applied again", by: run("requests", "kill,isolate") },
    Broken { name: "events-count-again", what: "install events are not deduplicated", by: run("events", "kill,isolate") },
    Broken {
        name: "delta-on-wrong-base",
        what: "an edge applies a delta after a gap",
        by: Detector::Run {
            workloads: "agreement,register",
            faults: "edges,isolate,clients-cut",
            is_together: false,
            is_edge: true,
        },
    },
    Broken { name: "clock-first", what: "the age of a snapshot is read before the decision", by: Detector::Simulation },
    Broken { name: "never-expires", what: "no snapshot is ever too old", by: run("pauses", "isolate,split") },
];

const fn run(workloads: &'static str, faults: &'static str) -> Detector {
    Detector::Run { workloads, faults, is_together: false, is_edge: false }
}

/// Whether the named build breaks the edges rather than the nodes.
#[must_use]
pub fn targets_edges(name: &str) -> bool {
    ALL.iter().any(|one| one.name == name && matches!(one.by, Detector::Run { is_edge: true, .. }))
}

/// Time limit for detecting a broken build.
const CAUGHT_WITHIN: Duration = Duration::from_secs(600);
/// Length of one run, in minutes.
const RUN_MINUTES: &str = "1";

/// The result of testing a broken build.
pub struct Caught {
    /// The seed of the run that detected the bug, if any did.
    pub seed: Option<u64>,
    /// Time over all runs.
    pub took: Duration,
}

/// Whether the report in `store` has a violation of the first of `workloads`. A crash or another checker's finding does not count.
fn is_violated(store: &Path, workloads: &str) -> anyhow::Result<bool> {
    let path = store.join("report.json");
    let report = std::fs::read(&path).with_context(|| format!("cannot read {}", path.display()))?;
    let report: serde_json::Value = serde_json::from_slice(&report).with_context(|| format!("{}", path.display()))?;
    let checker = workloads.split_once(',').map_or(workloads, |(first, _)| first);
    Ok(report["workloads"][checker]["verdict"] == "invalid")
}

/// Runs the build with successive seeds until its detector reports a violation. Passes each run's output to `log`.
///
/// # Errors
/// A binary cannot be started, or a report cannot be read.
pub fn catch(broken: &Broken, store: &Path, log: fn(&str)) -> anyhow::Result<Caught> {
    let began = Instant::now();
    let folder = tidegate_harness::binary::own_folder()?;
    let store = store.join(broken.name);
    for seed in 1.. {
        if began.elapsed() >= CAUGHT_WITHIN {
            break;
        }
        let mut command = match broken.by {
            Detector::Run { workloads, faults, is_together, .. } => {
                let mut command = Command::new(folder.join("tidegate-jepsen"));
                command.args(["run", "--broken", broken.name, "--workload", workloads, "--nemesis", faults]);
                command.args(["--minutes", RUN_MINUTES, "--programs"]).arg(&folder);
                command.arg("--store").arg(&store);
                if is_together {
                    command.arg("--together");
                }
                command
            }
            Detector::Simulation => {
                let mut command = Command::new(folder.join("sim"));
                command.args(["--sabotage", broken.name]);
                command
            }
        };
        let output = command.args(["--seed", &seed.to_string()]).output().context("cannot start a program")?;
        let stdout = String::from_utf8_lossy(&output.stdout);
        log(&format!("{} with seed {seed}:\n{stdout}\n", broken.name));
        let is_caught = output.status.code() == Some(1)
            && match broken.by {
                Detector::Run { workloads, .. } => is_violated(&store.join(seed.to_string()), workloads)?,
                Detector::Simulation => true,
            };
        if is_caught {
            return Ok(Caught { seed: Some(seed), took: began.elapsed() });
        }
    }
    Ok(Caught { seed: None, took: began.elapsed() })
}
