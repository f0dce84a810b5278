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

/// Timeout for all nodes and edges to become ready, at the start and after the faults.
const READY_TIMEOUT: Duration = Duration::from_secs(90);
/// A timer that fires this late means that the test machine stalled.
const STALL_MIN: Duration = Duration::from_millis(700);
/// Interval of the stall detector.
const STALL_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// What to run.
pub struct Settings {
    /// The workloads to run and check.
    pub workloads: Vec<&'static dyn Workload>,
    /// Kinds of faults.
    pub faults: Vec<Fault>,
    /// Whether to inject all kinds simultaneously.
    pub is_together: bool,
    /// Duration of fault injection.
    pub duration: Duration,
    /// The random seed.
    pub seed: u64,
    /// Initial number of voters.
    pub nodes: u8,
    /// The build that the nodes run.
    pub build: Build,
    /// The deliberate bug in the edges, if any.
    pub broken_edges: Option<&'static str>,
    /// The released binary that the nodes start with and are upgraded from.
    pub released: Option<&'static Path>,
    /// Whether hosts are network namespaces rather than loopback addresses.
    pub has_namespaces: bool,
    /// Where the history, the report and the logs of all processes go.
    pub store: PathBuf,
}

/// Runs the test and checks its history.
///
/// # Errors
/// The harness failed, so there is no verdict on the cluster.
pub async fn run(settings: &Settings) -> anyhow::Result<Report> {
    std::fs::remove_dir_all(&settings.store).ok();
    std::fs::create_dir_all(&settings.store).with_context(|| format!("cannot write {}", settings.store.display()))?;
    let recorder = Recorder::create(&settings.store.join("history.jsonl"))?;
    let draw = if settings.is_together { fault::together } else { fault::schedule };
    let steps = draw(settings.seed, &settings.faults, settings.duration);
    recorder.note(Other::Harness, "settings", settings.to_json());

    let plan = Plan {
        nodes: settings.nodes,
        build: settings.released.map_or(settings.build, Build::Other),
        broken_edges: settings.broken_edges,
        settings: configuration(settings.seed),
        seed: settings.seed,
        has_namespaces: settings.has_namespaces,
        minutes: settings.duration.as_secs() / 60,
    };
    let cluster = Cluster::start(plan, &settings.store).await?;
    let (over, is_over) = watch::channel(false);
    let places = cluster.places.clone();
    let (seed, folder) = (settings.seed, settings.store.clone());
    let world = Arc::new(World { recorder: Arc::clone(&recorder), places, seed, folder, is_over });
    let mut nemesis = Nemesis::new(cluster, Arc::clone(&recorder), settings.released.map(|_| settings.build));
    let is_ready = nemesis.wait_ready(READY_TIMEOUT).await;
    ensure!(is_ready && nemesis.ended().is_empty(), "the cluster does not become ready: {:?}", nemesis.ended());
    let manifest: String = settings.workloads.iter().map(|workload| workload.manifest() + "\n---\n").collect();
    let needed = cluster::apply(&world.client(0), format!("{manifest}{}", filling::MANIFEST)).await?;
    ensure!(nemesis.wait_for_version(needed, READY_TIMEOUT).await, "the workloads' objects did not reach every node and edge");

    recorder.note(Other::Harness, "begin", json!(null));
    let mut clients = JoinSet::new();
    settings.workloads.iter().for_each(|workload| workload.start(&world, &mut clients));
    clients.spawn(detect_stalls(Arc::clone(&world)));
    nemesis.run(&steps, settings.duration).await;
    let healed = Instant::now();
    let is_ready = nemesis.wait_ready(READY_TIMEOUT).await;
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
    problems.into_iter().for_each(|problem| recorder.note(Other::Harness, "problem", json!(problem)));
    let events = recorder.events()?;
    Report::of(&events, &settings.workloads).written(&settings.store)
}

/// Records stalls of the test machine, so that checkers do not blame the cluster for them.
async fn detect_stalls(world: Arc<World>) {
    let mut is_over = world.is_over.clone();
    loop {
        let slept = Instant::now();
        if tokio::time::timeout(STALL_CHECK_INTERVAL, is_over.wait_for(|is_over| *is_over)).await.is_ok() {
            return;
        }
        let late = slept.elapsed().saturating_sub(STALL_CHECK_INTERVAL);
        if late >= STALL_MIN {
            world.recorder.note(Other::Harness, "held-up", json!({"ms": late.as_millis()}));
        }
    }
}

/// Node settings, varied by seed. The guarantees must hold for all of them.
fn configuration(seed: u64) -> String {
    let snapshots = [300, 2_000, 20_000][usize::try_from(seed % 3).expect("small")];
    format!(
        "insecure = true\nstorage.segment_bytes = 1048576\nstorage.fleet_cache_bytes = 65536\nstorage.snapshot_entries = {snapshots}\n"
    )
}

/// Panics in the logs of all processes. Ignores sled, which panics on disk errors; the node catches those.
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
    fn to_json(&self) -> serde_json::Value {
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
