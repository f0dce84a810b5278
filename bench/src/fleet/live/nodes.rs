//! The cluster under measurement: its catalog, its counts and its processes.

use std::ops::Range;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use tidegate_client::admin::v1::EventFilter;
use tidegate_client::{Client, Consistency, DeviceFilter, Run};
use tidegate_harness::cluster::Cluster;
use tidegate_harness::process::Build;
use tidegate_harness::{fleet, folder};
use tidegate_model::{Command, ObjectKind, ProductId, ReleaseId, Transition, Verb};

use super::devices::{self, Fleet};
use crate::metrics::{Metrics, QUEUED_BYTES};
use crate::usage::Usage;

/// The deadline of a write, a count or a node's catching up, including retries.
const TIMEOUT: Duration = Duration::from_secs(300);
/// A count that is too low and has not grown for this long is final.
const SETTLE_TIME: Duration = Duration::from_secs(30);
/// The interval between counts. Nodes refresh their metrics once a second.
const COUNT_INTERVAL: Duration = Duration::from_secs(1);
const SETTLE_TIMEOUT: Duration = Duration::from_secs(600);
/// The deadline of one attempt to read from a node that is catching up. It limits the client's backoff.
const CATCH_UP_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
/// Nodes that use at most this many cores together are idle.
const IDLE_CORES_MAX: f64 = 0.3;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Three running nodes.
pub struct Nodes {
    pub cluster: Cluster,
    binary: &'static Path,
}

/// What one node occupies.
#[derive(Clone, Copy, Debug)]
pub struct Footprint {
    /// `None` if the node has exited.
    pub resident_bytes: Option<u64>,
    pub disk_bytes: u64,
}

impl Nodes {
    pub async fn start(binary: &'static Path, settings: &str) -> Self {
        Self { cluster: Cluster::start_direct_build(3, settings, Build::Other(binary)).await, binary }
    }

    /// Creates the products, and waits until the event log works on every node.
    pub async fn create_products(&self, fleet: Fleet) -> anyhow::Result<()> {
        let admin = self.admin();
        for product in 0..fleet.products {
            let documents = devices::product_documents(product)?;
            admin.apply(&documents, &admin.request_id(), Run::Commit).await.context("cannot create a product")?;
        }
        self.wait_for_catalog().await?;
        for node in 0..self.cluster.nodes.len() {
            self.wait_for_events(node, TIMEOUT).await?;
        }
        Ok(())
    }

    /// Completes the previous rollout of each product, and publishes `release`.
    pub async fn publish(&self, products: Range<u64>, release: u64) -> anyhow::Result<()> {
        let admin = self.admin();
        for product in products {
            let id = |release| ReleaseId::new(&devices::release_id(product, release));
            let mut commands = Vec::new();
            if release > 1 {
                let complete = Transition::new(id(release - 1)?, Verb::Complete);
                commands.push(Command::Transition(Transition { reason: Some("benchmark".to_owned()), ..complete }));
            }
            let publish = Verb::Publish { supersede: false, insert_unphased: false };
            commands.push(Command::Transition(Transition::new(id(release)?, publish)));
            let documents = devices::release_documents(product, release)?;
            admin.apply(&documents, &admin.request_id(), Run::Commit).await.context("cannot create a release")?;
            for command in commands {
                admin.batch(&[command], &admin.request_id(), Run::Commit).await.context("cannot start a rollout")?;
            }
        }
        self.wait_for_catalog().await
    }

    /// Waits until the node has applied and archived every acknowledged event.
    pub async fn wait_for_events(&self, node: usize, timeout: Duration) -> anyhow::Result<()> {
        let (client, filter) = (fleet::client(&self.cluster, &[node], CATCH_UP_ATTEMPT_TIMEOUT), EventFilter::default());
        let read = async || Ok(client.events(Some(u64::MAX), &filter, 1, Consistency::Linearizable).await.map(drop)?);
        poll(timeout, POLL_INTERVAL, read).await.with_context(|| format!("node {} has not caught up on events", node + 1))
    }

    /// Waits until the node answers a query about devices, which it refuses while it loads the fleet state.
    pub async fn wait_for_fleet_state(&self, node: usize, timeout: Duration) -> anyhow::Result<()> {
        let (client, filter) = (fleet::client(&self.cluster, &[node], CATCH_UP_ATTEMPT_TIMEOUT), DeviceFilter::default());
        let product = ProductId::new(&devices::product_id(0))?;
        let read = async || Ok(client.known_devices(&product, &filter, 1, Consistency::Linearizable).await.map(drop)?);
        poll(timeout, POLL_INTERVAL, read).await.with_context(|| format!("node {} has not loaded the fleet state", node + 1))
    }

    /// Waits until the nodes have finished their background work. They share their cores, which those of a real cluster do not.
    pub async fn wait_until_idle(&self) {
        let cpu = || self.usage().into_iter().flatten().map(|usage| usage.cpu).sum::<Duration>();
        let attempt = async || {
            let before = cpu();
            tokio::time::sleep(COUNT_INTERVAL).await;
            let cores = cpu().saturating_sub(before).div_duration_f64(COUNT_INTERVAL);
            ensure!(cores <= IDLE_CORES_MAX, "the nodes use {cores:.1} cores");
            Ok(())
        };
        eprintln!("waiting until the nodes are idle");
        if let Err(error) = poll(TIMEOUT, Duration::ZERO, attempt).await {
            eprintln!("warning: {error:#}");
        }
    }

    /// The known devices, summed over the products.
    pub async fn known_devices(&self, fleet: Fleet, expected: u64) -> anyhow::Result<u64> {
        eprintln!("counting known devices");
        let admin = self.admin();
        let count = async || {
            let mut known = 0;
            for product in 0..fleet.products {
                let product = ProductId::new(&devices::product_id(product))?;
                let versions = admin.versions(&product, None, None, Consistency::Linearizable).await?;
                known += versions.now.iter().map(|count| count.devices).sum::<u64>();
            }
            Ok(known)
        };
        settle(expected, count).await
    }

    /// The devices that `rollout outcomes` counts as succeeded, summed over the products.
    pub async fn successes(&self, fleet: Fleet, release: u64, expected: u64) -> anyhow::Result<u64> {
        eprintln!("counting outcomes");
        let admin = self.admin();
        let count = async || {
            let mut successes = 0;
            for product in 0..fleet.products {
                let release = ReleaseId::new(&devices::release_id(product, release))?;
                let counts = admin.outcomes(&release, None, Consistency::Linearizable).await?;
                successes += counts.outcomes.iter().map(|count| count.succeeded).sum::<u64>();
            }
            Ok(successes)
        };
        settle(expected, count).await
    }

    /// The events applied by the node that has the fewest.
    pub async fn events(&self, expected: u64) -> anyhow::Result<u64> {
        eprintln!("counting events");
        let mut fewest = u64::MAX;
        for node in 0..self.cluster.nodes.len() {
            self.wait_for_events(node, TIMEOUT).await?;
            let count = async || Metrics::scrape(self.status_address(node)).await?.get("tidegate_event_log_events");
            fewest = fewest.min(settle(expected, count).await?);
        }
        Ok(fewest)
    }

    pub async fn has_queue_metric(&self) -> anyhow::Result<bool> {
        Ok(Metrics::scrape(self.status_address(0)).await?.get(QUEUED_BYTES).is_ok())
    }

    /// A node that leads neither the catalog nor the event log.
    pub async fn follower(&self) -> anyhow::Result<usize> {
        let find = async || {
            let mut roles = Vec::new();
            for node in 0..self.cluster.nodes.len() {
                let metrics = Metrics::scrape(self.status_address(node)).await?;
                roles.push(metrics.get("tidegate_is_leader")? + metrics.get("tidegate_event_log_is_leader")?);
            }
            ensure!(roles.iter().sum::<u64>() == 2, "the two logs do not have one leader each");
            roles.iter().position(|&led| led == 0).context("every node is a leader")
        };
        poll(TIMEOUT, COUNT_INTERVAL, find).await.context("cannot find a follower")
    }

    /// Runs the measured build's CLI against one node. Dropping the future kills the command.
    pub async fn cli(&self, node: usize, arguments: &[&str]) -> anyhow::Result<()> {
        let endpoint = format!("http://{}", self.cluster.nodes[node].addresses.admin);
        let mut command = tokio::process::Command::new(self.binary);
        command.args(["--endpoint", &endpoint, "--timeout", &TIMEOUT.as_secs().to_string()]).args(arguments);
        let output = command.stdin(Stdio::null()).kill_on_drop(true).output().await?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr).lines().next().unwrap_or("failed"));
        Ok(())
    }

    /// The status listener of a node.
    pub fn status_address(&self, node: usize) -> &str {
        &self.cluster.nodes[node].addresses.status
    }

    /// The device listener of a node.
    pub fn address(&self, node: usize) -> &str {
        &self.cluster.nodes[node].addresses.device
    }

    /// A sample of each node; `None` if it has exited.
    pub fn usage(&self) -> Vec<Option<Usage>> {
        self.cluster.nodes.iter().map(|node| Usage::of(node.pid()?).ok()).collect()
    }

    pub fn footprints(&self) -> Vec<Footprint> {
        let footprints = self.cluster.nodes.iter().zip(self.usage()).map(|(node, usage)| Footprint {
            resident_bytes: usage.map(|usage| usage.resident_bytes),
            disk_bytes: folder::bytes_of(&node.data()),
        });
        footprints.collect()
    }

    /// Describes each node that has exited by itself.
    pub fn exits(&mut self) -> Vec<String> {
        let exits = self.cluster.nodes.iter_mut().filter_map(|node| {
            let cause =
                node.has_ended()?.map_or_else(|| "was killed by a signal".to_owned(), |code| format!("exited with {code}"));
            Some(format!("node {} {cause}; its last log line: {}", node.id, node.logged().lines().last().unwrap_or_default()))
        });
        exits.collect()
    }

    fn admin(&self) -> Client {
        fleet::client(&self.cluster, &[0, 1, 2], TIMEOUT)
    }

    async fn wait_for_catalog(&self) -> anyhow::Result<()> {
        for node in 0..self.cluster.nodes.len() {
            let read =
                fleet::client(&self.cluster, &[node], TIMEOUT).list(ObjectKind::Product, None, Consistency::Linearizable).await;
            read.with_context(|| format!("node {} has not caught up on the catalog", node + 1))?;
        }
        Ok(())
    }
}

/// Repeats `attempt` until it succeeds. After the timeout, returns the last error.
pub async fn poll<T>(
    timeout: Duration,
    interval: Duration,
    mut attempt: impl AsyncFnMut() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let began = Instant::now();
    loop {
        let result = attempt().await;
        if result.is_ok() || began.elapsed() >= timeout {
            return result.with_context(|| format!("timed out after {timeout:?}"));
        }
        tokio::time::sleep(interval).await;
    }
}

/// Repeats a count until it reaches `expected` or stops growing. A failed count is retried.
async fn settle(expected: u64, mut count: impl AsyncFnMut() -> anyhow::Result<u64>) -> anyhow::Result<u64> {
    let (mut highest, mut grown_at, deadline) = (None, Instant::now(), Instant::now() + SETTLE_TIMEOUT);
    loop {
        let now = poll(TIMEOUT, COUNT_INTERVAL, &mut count).await?;
        if Some(now) > highest {
            (highest, grown_at) = (Some(now), Instant::now());
        }
        if now >= expected || grown_at.elapsed() >= SETTLE_TIME {
            eprintln!("counted {now} of {expected}");
            return Ok(now);
        }
        ensure!(Instant::now() < deadline, "the count is {now} of {expected}, and still grows after {SETTLE_TIMEOUT:?}");
        tokio::time::sleep(COUNT_INTERVAL).await;
    }
}
