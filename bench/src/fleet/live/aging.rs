//! `aging`: whether a cluster with a retention rule grows with the number of releases that it has rolled out.
//!
//! Each release goes to 20 canaries, and then to a roster of all devices. On every tenth, the devices roll back, the gate pauses it, and
//! an operator withdraws it.

use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use serde_json::Value;
use tidegate_client::{Client, Consistency, Run};
use tidegate_harness::{binary, fleet};
use tidegate_model::{Command, Object, ObjectKind, ObjectRef, ReleaseId, RolloutState, Transition, Verb};

use super::devices::{self, Fleet};
use super::nodes::{Nodes, poll};
use crate::cost::{MeteredEdge, documents};
use crate::sender::Sender;
use crate::usage::Usage;
use crate::{machine, table};

const CANARIES: u64 = 20;
const KEPT_RELEASES: usize = 10;
/// One in this many releases is bad.
const BAD_EVERY: u64 = 10;
const RATIO_MAX: f64 = 1.2;
const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The server's limit of events per request.
const BATCH_EVENTS: usize = 500;

#[derive(clap::Args)]
pub struct Arguments {
    /// Releases to roll out. The figures after a tenth of them are the baseline.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(10..))]
    releases: u64,
    /// Devices that install them.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(100..=100_000))]
    devices: u64,
}

struct Site {
    nodes: Nodes,
    admin: Client,
    edge: MeteredEdge,
    sender: Sender,
    /// The release that each device runs.
    running: Vec<u64>,
}

pub async fn run(arguments: &Arguments) -> anyhow::Result<()> {
    binary::build(false)?;
    table::print_line(format!("measured on {}", machine::describe()));
    let (mut site, tenth, began) = (Site::start(arguments.devices).await?, arguments.releases / 10, Instant::now());
    let mut samples = Vec::new();
    for part in 0..10 {
        let before = site.edge.traffic();
        for release in part * tenth + 1..=(part + 1) * tenth {
            site.roll_out(release).await.with_context(|| format!("release {release}"))?;
        }
        let sample = site.sample(part, site.edge.traffic().since(before).down / tenth).await?;
        eprintln!("{} releases in {:.0?}: {sample:?}", (part + 1) * tenth, began.elapsed());
        samples.push(sample);
    }
    let row = |((what, first), (_, last)): (&(&str, u64), &(&str, u64))| {
        let ratio = *last as f64 / *first as f64;
        let mark = if ratio <= RATIO_MAX { "" } else { "†" };
        vec![(*what).to_owned(), first.to_string(), last.to_string(), format!("{ratio:.2}{mark}")]
    };
    let header = ["", &format!("after {tenth} releases"), &format!("after {}", 10 * tenth), "ratio"];
    let title = format!("{} devices (†: above {RATIO_MAX})", arguments.devices);
    table::print(&title, &header, &samples[0].iter().zip(&samples[9]).map(row).collect::<Vec<_>>());
    Ok(())
}

impl Site {
    async fn start(devices: u64) -> anyhow::Result<Self> {
        let nodes = Nodes::start(binary::path(), "").await;
        nodes.create_products(Fleet { devices, products: 1, rollouts: 0 }).await?;
        nodes.cli(0, &["release", "retention", "-p", &devices::product_id(0), "--keep", &KEPT_RELEASES.to_string()]).await?;
        let (edge, _) =
            MeteredEdge::start_quiet(nodes.cluster.folder.path(), "edge", &nodes.cluster.nodes[0].addresses.admin).await?;
        let (admin, sender) = (fleet::client(&nodes.cluster, &[0, 1, 2], TIMEOUT), Sender::new(nodes.address(1)));
        Ok(Self { nodes, admin, edge, sender, running: vec![0; devices as usize] })
    }

    async fn roll_out(&mut self, release: u64) -> anyhow::Result<()> {
        let (id, is_bad) = (ReleaseId::new(&devices::release_id(0, release))?, release % BAD_EVERY == BAD_EVERY / 2);
        let policy = format!(
            "{{kind: policy, release: {id}, stages: [{{name: canary, exposure: {{count: {CANARIES}}}, gate: {{bake: 1ms, min_sample: {CANARIES}, \
             max_failure_percent: 10}}}}, {{name: all, exposure: {{count: {}}}}}]}}",
            self.running.len()
        );
        // As `deploy` sets it.
        let fields = format!("version_requirement: '<{}.0.0'", release + 1);
        let draft = documents(format!("{}---\n{policy}\n", devices::release_manifest(0, release, &fields)))?;
        self.admin.apply(&draft, &self.admin.request_id(), Run::Commit).await?;
        self.transition(&id, Verb::Publish { supersede: false, insert_unphased: false }).await?;
        let has_ended = async || {
            self.install(release, if is_bad { "rolled_back_locally" } else { "succeeded" }).await?;
            let Object::Release(stored) = self.admin.get(&ObjectRef::Release(id.clone()), Consistency::Linearizable).await?.value
            else {
                anyhow::bail!("{id} is no release");
            };
            let is_everywhere = self.running.iter().all(|running| *running == release);
            ensure!(if is_bad { stored.body.rollout.state == RolloutState::Paused } else { is_everywhere }, "it has not ended");
            Ok(())
        };
        poll(TIMEOUT, POLL_INTERVAL, has_ended).await?;
        if is_bad {
            self.nodes.cli(0, &["rollback", &devices::product_id(0), "--version", id.as_str(), "--reason", "benchmark"]).await
        } else {
            self.transition(&id, Verb::Complete).await
        }
    }

    async fn transition(&self, id: &ReleaseId, verb: Verb) -> anyhow::Result<()> {
        let command =
            Command::Transition(Transition { reason: Some("benchmark".to_owned()), ..Transition::new(id.clone(), verb) });
        Ok(self.admin.batch(&[command], &self.admin.request_id(), Run::Commit).await.map(drop)?)
    }

    /// The devices without the release check once. Those that are offered it report this outcome.
    async fn install(&mut self, release: u64, outcome: &str) -> anyhow::Result<()> {
        let (id, mut offered) = (devices::release_id(0, release), Vec::new());
        for (device, running) in (0..).zip(&mut self.running).filter(|(_, running)| **running != release) {
            let response: Value = serde_json::from_slice(self.sender.send(&devices::check(0, device, *running)).await?)?;
            if response["eligible"] == true && response["target_release"] == id.as_str() {
                offered.push(device);
                *running = if outcome == "succeeded" { release } else { *running };
            }
        }
        for batch in offered.chunks(BATCH_EVENTS) {
            self.sender.deliver(&devices::events(0, batch.iter().copied(), release, outcome)).await?;
        }
        Ok(())
    }

    /// Waits until the rule has been applied.
    async fn sample(&self, part: u64, edge_bytes_per_release: u64) -> anyhow::Result<Vec<(&'static str, u64)>> {
        let count =
            async |kind| Ok::<_, anyhow::Error>(self.admin.list(kind, None, Consistency::Linearizable).await?.value.len());
        let is_pruned = async || {
            ensure!(count(ObjectKind::Release).await? <= 2 * KEPT_RELEASES, "old releases remain");
            Ok(())
        };
        if let Err(error) = poll(TIMEOUT, POLL_INTERVAL, is_pruned).await {
            eprintln!("warning: {error:#}");
        }
        let cluster = &self.nodes.cluster;
        let (_, new) =
            MeteredEdge::start_quiet(cluster.folder.path(), &format!("new-{part}"), &cluster.nodes[0].addresses.admin).await?;
        let resident = self.nodes.footprints().into_iter().filter_map(|node| node.resident_bytes).max();
        Ok(vec![
            ("releases", count(ObjectKind::Release).await? as u64),
            ("holds", count(ObjectKind::Hold).await? as u64),
            ("failures of devices", count(ObjectKind::Failure).await? as u64),
            ("catalog: bytes sent to a new edge", new.traffic.down),
            ("bytes sent to an edge per release", edge_bytes_per_release),
            ("resident KB of a node", resident.context("all nodes have exited")? / 1_000),
            ("resident KB of an edge", Usage::of(self.edge.pid()?)?.resident_bytes / 1_000),
        ])
    }
}
