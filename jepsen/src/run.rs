//! One run, from an empty cluster to its report.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use serde_json::json;
use tidegate_harness::process::Build;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::cluster::{self, Cluster, Plan};
use crate::fault::{self, Fault};
use crate::history::{Other, Recorder};
use crate::nemesis::{Nemesis, filling};
use crate::report::Report;
use crate::workload::{Workload, World};

/// Longest wait for everybody to be ready, at the beginning and after all faults.
const READY_TIMEOUT: Duration = Duration::from_secs(90);
/// A client of ours that is woken so much too late was held up by the machine.
const HELD_UP: Duration = Duration::from_millis(700);
/// How often that is looked at.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// What to run.
pub struct Settings {
    /// What clients do, and what is judged.
    pub workloads: Vec<&'static dyn Workload>,
    /// Kinds of faults.
    pub faults: Vec<Fault>,
    /// All kinds at the same time, not one after the other.
    pub is_together: bool,
    /// For how long.
    pub duration: Duration,
    /// What chance depends on.
    pub seed: u64,
    /// First voters.
    pub nodes: u8,
    /// Program of the nodes.
    pub build: Build,
    /// How the edges are broken on purpose, if they are.
    pub broken_edges: Option<&'static str>,
    /// The released program, which the nodes begin with and are upgraded from.
    pub released: Option<&'static Path>,
    /// Hosts as namespaces, not loopback.
    pub has_namespaces: bool,
    /// Where the history, the report and the logs of all processes go.
    pub store: PathBuf,
}

/// Runs it and judges it.
///
/// # Errors
/// The harness could not do its part: nothing is said about the cluster then.
pub async fn run(settings: &Settings) -> anyhow::Result<Report> {
    std::fs::remove_dir_all(&settings.store).ok();
    std::fs::create_dir_all(&settings.store).with_context(|| format!("cannot write {}", settings.store.display()))?;
    let recorder = Recorder::create(&settings.store.join("history.jsonl"))?;
    let draw = if settings.is_together { fault::together } else { fault::schedule };
    let steps = draw(settings.seed, &settings.faults, settings.duration);
    recorder.note(Other::Harness, "settings", settings.told());

    let plan = Plan {
        nodes: settings.nodes,
        build: settings.released.map_or(settings.build, Build::Other),
        broken_edges: settings.broken_edges,
        settings: configuration(settings.seed),
        seed: settings.seed,
        has_namespaces: settings.has_namespaces,
    };
    let cluster = Cluster::start(plan, &settings.store).await?;
    let (over, is_over) = watch::channel(false);
    let places = cluster.places.clone();
    let (seed, folder) = (settings.seed, settings.store.clone());
    let world = Arc::new(World { recorder: Arc::clone(&recorder), places, seed, folder, is_over });
    let mut nemesis = Nemesis::new(cluster, Arc::clone(&recorder), settings.released.map(|_| settings.build));
    let is_ready = nemesis.settle(READY_TIMEOUT).await;
    ensure!(is_ready && nemesis.ended().is_empty(), "the cluster does not become ready: {:?}", nemesis.ended());
    let manifest: String = settings.workloads.iter().map(|workload| workload.manifest() + "\n---\n").collect();
    let needed = cluster::apply(&world.client(0), format!("{manifest}{}", filling::MANIFEST)).await?;
    ensure!(nemesis.have(needed, READY_TIMEOUT).await, "the workloads' objects did not reach every node and edge");

    recorder.note(Other::Harness, "begin", json!(null));
    let mut clients = JoinSet::new();
    settings.workloads.iter().for_each(|workload| workload.start(&world, &mut clients));
    clients.spawn(watch_ourselves(Arc::clone(&world)));
    nemesis.run(&steps, settings.duration).await;
    let healed = Instant::now();
    let is_ready = nemesis.settle(READY_TIMEOUT).await;
    recorder.note(Other::Harness, "healed", json!({"ready_after_ms": healed.elapsed().as_millis(), "ready": is_ready}));
    over.send_replace(true);
    while let Some(ended) = clients.join_next().await {
        ended.context("a client failed")?;
    }
    for workload in &settings.workloads {
        workload.finish(&world).await?;
    }
    recorder.note(Other::Harness, "end", json!(null));
    let mut problems = nemesis.ended().to_vec();
    if !is_ready {
        problems.push(format!("not every node is ready {} s after all faults", READY_TIMEOUT.as_secs()));
    }
    drop(nemesis);
    problems.extend(panics(&settings.store));
    let events = recorder.events()?;
    Report::of(&events, &settings.workloads, problems).written(&settings.store)
}

/// Notes when the machine does not let clients run in time, which is nobody's fault but its own.
async fn watch_ourselves(world: Arc<World>) {
    let mut is_over = world.is_over.clone();
    loop {
        let slept = Instant::now();
        if tokio::time::timeout(LOOK_EVERY, is_over.wait_for(|is_over| *is_over)).await.is_ok() {
            return;
        }
        let late = slept.elapsed().saturating_sub(LOOK_EVERY);
        if late >= HELD_UP {
            world.recorder.note(Other::Harness, "held-up", json!({"ms": late.as_millis()}));
        }
    }
}

/// Settings of the nodes that a seed chooses: whatever they are, everything must hold.
fn configuration(seed: u64) -> String {
    let snapshots = [300, 2_000, 20_000][usize::try_from(seed % 3).expect("small")];
    format!("insecure = true\nstorage.segment_bytes = 1048576\nstorage.snapshot_entries = {snapshots}\n")
}

/// Panics in the logs of all processes. Those of the embedded database are none: it panics where its disk fails, which is caught.
fn panics(store: &Path) -> Vec<String> {
    let folders = std::fs::read_dir(store).into_iter().flatten().flatten();
    let logs =
        folders.filter_map(|folder| Some((folder.file_name(), std::fs::read_to_string(folder.path().join("log.txt")).ok()?)));
    logs.flat_map(|(name, log)| {
        let lines = log
            .lines()
            .filter(|line| line.contains("panicked at") && !line.contains("/sled-"))
            .map(str::to_owned)
            .collect::<Vec<_>>();
        lines.into_iter().map(move |line| format!("{}: {line}", name.to_string_lossy()))
    })
    .collect()
}

impl Settings {
    fn told(&self) -> serde_json::Value {
        json!({
            "workloads": self.workloads.iter().map(|workload| workload.name()).collect::<Vec<_>>(),
            "faults": self.faults,
            "together": self.is_together,
            "seconds": self.duration.as_secs(),
            "seed": self.seed,
            "nodes": self.nodes,
            "build": format!("{:?}", self.build),
            "broken_edges": self.broken_edges,
            "released": self.released,
            "hosts": if self.has_namespaces { "namespaces" } else { "loopback" },
            "configuration": configuration(self.seed),
        })
    }
}
