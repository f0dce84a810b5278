//! `upgrade`: a rolling upgrade of a large cluster during a rollout. No acknowledged event may be lost, and a bad release must be
//! stopped after every step.
//!
//! All devices run two products. The first has the good rollout; the second has the bad one, which an operator keeps resuming.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use anyhow::ensure;
use tidegate_harness::binary;
use tidegate_harness::process::Build;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};

use super::devices::{self, Fleet};
use super::load::{self, KINDS, Work};
use super::nodes::{Nodes, poll};
use super::timings::{self, ROLLBACKS};
use crate::baseline::Baseline;
use crate::sender::Sender;
use crate::{machine, table};

const NODES: usize = 3;
const BAD_PRODUCT: u64 = 1;
/// Each node gets one request of the good rollout in this time.
const REQUEST_INTERVAL: Duration = Duration::from_millis(250);
/// A request has the events of this part of the fleet, so the rollout takes ten minutes at any size.
const REQUESTS_PER_KIND: u64 = 1_800;
/// The server's limit of events per request.
const BATCH_EVENTS_MAX: u64 = 500;
const VERIFY_TIMEOUT: Duration = Duration::from_secs(3_600);
const VERIFY_INTERVAL: Duration = Duration::from_secs(1);

#[derive(clap::Args)]
pub struct Arguments {
    /// The `tidegate` binary of the release to upgrade from.
    #[arg(long, value_name = "FILE")]
    from: PathBuf,
    /// Devices of the fleet.
    #[arg(long, default_value_t = 300_000, value_parser = clap::value_parser!(u64).range(REQUESTS_PER_KIND..))]
    devices: u64,
}

/// The good rollout.
#[derive(Default)]
struct Reports {
    next_device: AtomicU64,
    /// Devices whose events were all acknowledged.
    installed: AtomicU64,
    is_stopped: AtomicBool,
}

struct Upgrade {
    nodes: Nodes,
    fleet: Fleet,
    reports: Arc<Reports>,
    rows: Vec<Vec<String>>,
}

pub async fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let old = Baseline::new(&arguments.from)?.path();
    binary::build(false)?;
    table::print_line(format!("measured on {}", machine::describe()));
    let fleet = Fleet { devices: arguments.devices, products: 2, rollouts: 1 };
    let nodes = Nodes::start(old, "").await;
    nodes.create_products(fleet).await?;
    let checks = load::run(&nodes, fleet, Work::Checks { rate: None, has_queue_metric: true }, None).await;
    ensure!(checks.refusal.is_none(), "the fleet could not check");
    nodes.publish(0..fleet.products, 1).await?;

    let (reports, mut senders) = (Arc::new(Reports::default()), JoinSet::new());
    (0..NODES).for_each(|node| drop(senders.spawn(Arc::clone(&reports).send(Sender::new(nodes.address(node)), fleet.devices))));
    let mut upgrade = Upgrade { nodes, fleet, reports, rows: Vec::new() };
    let result = upgrade.take_steps(binary::path()).await;
    let header = ["step", "bad release paused after", "nodes agree after", "devices updated"];
    table::print(&format!("A rolling upgrade with {} devices", fleet.devices), &header, &upgrade.rows);
    result?;
    upgrade.reports.is_stopped.store(true, Relaxed);
    senders.join_all().await.into_iter().collect::<anyhow::Result<()>>()?;
    upgrade.require_no_loss().await
}

impl Upgrade {
    async fn take_steps(&mut self, new: &'static Path) -> anyhow::Result<()> {
        self.finish_step("three old nodes", 0).await?;
        for node in 0..NODES {
            let process = &mut self.nodes.cluster.nodes[node];
            ensure!(tokio::task::block_in_place(|| process.stop()) == Some(0), "node {} did not stop cleanly", node + 1);
            process.set_build(Build::Other(new));
            self.nodes.cluster.start_node(node);
            self.finish_step(&format!("node {} upgraded", node + 1), (node + 1) % NODES).await?;
        }
        Ok(())
    }

    /// Fails the bad release through `node` while the step is still in progress, and then waits as the runbook says.
    async fn finish_step(&mut self, name: &str, node: usize) -> anyhow::Result<()> {
        eprintln!("{name}");
        let (began, first) = (Instant::now(), self.rows.len() as u64 * ROLLBACKS);
        let probe = devices::check(BAD_PRODUCT, self.fleet.devices - 1, 0);
        let report = devices::events(BAD_PRODUCT, first..first + ROLLBACKS, 1, "rolled_back_locally");
        let paused = timings::time_to_pause(&mut Sender::new(self.nodes.address(node)), &probe, &report).await?;
        poll(VERIFY_TIMEOUT, VERIFY_INTERVAL, async || self.nodes.cli(node, &["cluster", "verify"]).await).await?;
        let (agreed, installed) = (began.elapsed(), self.reports.installed.load(Relaxed));
        self.rows.push(vec![name.to_owned(), format!("{paused:.1?}"), format!("{agreed:.1?}"), installed.to_string()]);
        ensure!(installed < self.fleet.devices, "the good rollout ended before the upgrade");
        self.nodes.cli(node, &["rollout", "resume", &devices::release_id(BAD_PRODUCT, 1), "--acknowledge"]).await
    }

    /// Counts what the nodes have, before and after they are all killed.
    async fn require_no_loss(&mut self) -> anyhow::Result<()> {
        let (installed, good) = (self.reports.installed.load(Relaxed), Fleet { products: 1, ..self.fleet });
        let events = installed * KINDS.len() as u64 + self.rows.len() as u64 * ROLLBACKS;
        let expected = [self.fleet.devices * self.fleet.products, events, installed];
        for is_restarted in [false, true] {
            if is_restarted {
                // It checks as the device after the given fleet, which must not be a new one.
                timings::recovery(&mut self.nodes, Fleet { devices: good.devices - 1, ..good }).await?;
            }
            let devices = self.nodes.known_devices(self.fleet, expected[0]).await?;
            let found = [devices, self.nodes.events(events).await?, self.nodes.successes(good, 1, installed).await?];
            ensure!(found == expected, "the cluster has {found:?} devices, events and successes, but acknowledged {expected:?}");
        }
        table::print_line(format!("every node has all {events} acknowledged events, also after all were killed"));
        Ok(())
    }
}

impl Reports {
    async fn send(self: Arc<Self>, mut sender: Sender, fleet: u64) -> anyhow::Result<()> {
        let (batch, mut ticks) = ((fleet / REQUESTS_PER_KIND).min(BATCH_EVENTS_MAX), interval(REQUEST_INTERVAL));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let first = self.next_device.fetch_add(batch, Relaxed);
            if first >= fleet || self.is_stopped.load(Relaxed) {
                return Ok(());
            }
            let end = fleet.min(first + batch);
            for kind in KINDS {
                ticks.tick().await;
                sender.deliver(&devices::events(0, first..end, 1, kind)).await?;
            }
            self.installed.fetch_add(end - first, Relaxed);
        }
    }
}
