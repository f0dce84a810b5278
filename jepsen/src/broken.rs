//! Builds that are broken on purpose, each with the run that has to catch it: who never fails shows nothing.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::Context as _;

/// One way to break the product.
pub struct Broken {
    /// What `--sabotage` calls it.
    pub name: &'static str,
    /// What it does wrong.
    pub what: &'static str,
    /// Who catches it.
    pub by: Catcher,
}

/// Who catches a broken build.
#[derive(Clone, Copy)]
pub enum Catcher {
    /// A run with these workloads and faults.
    Run {
        /// Names of workloads.
        workloads: &'static str,
        /// Names of faults.
        faults: &'static str,
        /// Whether they come at the same time.
        is_together: bool,
        /// Whether it is the edges that are broken, not the nodes.
        is_edge: bool,
    },
    /// The simulation, which can stop a process between any two of its steps.
    Simulation,
}

/// All of them.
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
        by: Catcher::Run {
            workloads: "agreement,register",
            faults: "edges,isolate,clients-cut",
            is_together: false,
            is_edge: true,
        },
    },
    Broken { name: "clock-first", what: "the age of a snapshot is read before the decision", by: Catcher::Simulation },
    Broken { name: "never-expires", what: "no snapshot is ever too old", by: run("pauses", "isolate,split") },
];

const fn run(workloads: &'static str, faults: &'static str) -> Catcher {
    Catcher::Run { workloads, faults, is_together: false, is_edge: false }
}

/// How the edges are broken in a run with this build, if it is they that are.
#[must_use]
pub fn is_of_edges(name: &str) -> bool {
    ALL.iter().any(|one| one.name == name && matches!(one.by, Catcher::Run { is_edge: true, .. }))
}

/// Longest time until a broken build has to be caught.
const CAUGHT_WITHIN: Duration = Duration::from_secs(600);
/// Length of one run, in minutes.
const RUN_MINUTES: &str = "1";

/// What became of one.
pub struct Caught {
    /// The seed of the run that caught it; none if it got away.
    pub seed: Option<u64>,
    /// Time over all runs.
    pub took: Duration,
}

/// Runs it, one seed after the other, until a run says that a promise was broken; tells what each run said.
///
/// # Errors
/// A program cannot be started.
pub fn catch(broken: &Broken, store: &Path, tell: fn(&str)) -> anyhow::Result<Caught> {
    let began = Instant::now();
    let folder = tidegate_harness::binary::own_folder()?;
    for seed in 1.. {
        if began.elapsed() >= CAUGHT_WITHIN {
            break;
        }
        let mut command = match broken.by {
            Catcher::Run { workloads, faults, is_together, .. } => {
                let mut command = Command::new(folder.join("tidegate-jepsen"));
                command.args(["run", "--broken", broken.name, "--workload", workloads, "--nemesis", faults]);
                command.args(["--minutes", RUN_MINUTES, "--programs"]).arg(&folder);
                command.arg("--store").arg(store.join(broken.name));
                if is_together {
                    command.arg("--together");
                }
                command
            }
            Catcher::Simulation => {
                let mut command = Command::new(folder.join("sim"));
                command.args(["--sabotage", broken.name]);
                command
            }
        };
        let output = command.args(["--seed", &seed.to_string()]).output().context("cannot start a program")?;
        let said = String::from_utf8_lossy(&output.stdout);
        tell(&format!("{} with seed {seed}:\n{said}\n", broken.name));
        if output.status.code() == Some(1) {
            return Ok(Caught { seed: Some(seed), took: began.elapsed() });
        }
    }
    Ok(Caught { seed: None, took: began.elapsed() })
}
