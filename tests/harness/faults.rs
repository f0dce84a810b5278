//! Injects a fault into a cluster under load, pauses a rollout meanwhile, and records what devices, an edge and writers observe.
//!
//! Tests assert on the [`Figures`] and the benchmark prints them. All times are from the observer's clock. Start with
//! [`Scene::run`].

mod figures;
mod inject;

use std::fmt;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use tidegate_model::{ReleaseId, Transition, Verb};
use tokio::sync::Mutex;

pub use self::figures::{Figures, Side};
use crate::cluster::Cluster;
use crate::edge::Edge;
use crate::http::Device;
use crate::load::Load;
use crate::process::Build;
use crate::small_disk::SmallDisk;
use crate::{fleet, wait};

/// `freshness.max_staleness` of the nodes and `--max-staleness` of the edge. A check sent this long after a pause was
/// acknowledged must get no offer.
pub const BOUND: Duration = Duration::from_secs(5);

/// How long checks are observed after the bound.
const OBSERVE_AFTER_BOUND: Duration = Duration::from_millis(1_500);
/// Timeout for recovery.
const TIMEOUT: Duration = Duration::from_secs(60);
/// How long checks are observed after recovery.
const OBSERVE_AFTER_RECOVERY: Duration = Duration::from_millis(700);

/// The role of the affected node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The current leader.
    Leader,
    /// A follower.
    Follower,
}

/// The direction of a one-way partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    /// Inbound traffic is dropped.
    In,
    /// Outbound traffic is dropped.
    Out,
}

/// A fault to inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// SIGKILL; started again at the end.
    Kill(Role),
    /// The node is partitioned from the majority.
    Cut(Role),
    /// A partition in one direction.
    CutOneWay(Role, Way),
    /// SIGSTOP, and SIGCONT at the end.
    Stop(Role),
    /// The wall clock jumps by this many hours, and back at the end.
    Clock(Role, i64),
    /// The disk and the preallocated log segments are full.
    FullDisk(Role),
    /// Disk I/O hangs. The node must exit by itself, and is restarted with a working disk.
    StalledDisk(Role),
    /// All nodes are killed at once, just after the pause was acknowledged, and started again at the end.
    KillAll,
}

impl Fault {
    /// All faults.
    pub const ALL: [Self; 19] = [
        Self::Kill(Role::Leader),
        Self::Kill(Role::Follower),
        Self::Cut(Role::Leader),
        Self::Cut(Role::Follower),
        Self::CutOneWay(Role::Leader, Way::In),
        Self::CutOneWay(Role::Leader, Way::Out),
        Self::CutOneWay(Role::Follower, Way::In),
        Self::CutOneWay(Role::Follower, Way::Out),
        Self::Stop(Role::Leader),
        Self::Stop(Role::Follower),
        Self::Clock(Role::Leader, 1),
        Self::Clock(Role::Leader, -1),
        Self::Clock(Role::Follower, 1),
        Self::Clock(Role::Follower, -1),
        Self::FullDisk(Role::Leader),
        Self::FullDisk(Role::Follower),
        Self::StalledDisk(Role::Leader),
        Self::StalledDisk(Role::Follower),
        Self::KillAll,
    ];

    /// The role of the affected node; `None` if all are affected.
    fn role(self) -> Option<Role> {
        match self {
            Self::Kill(role)
            | Self::Cut(role)
            | Self::CutOneWay(role, _)
            | Self::Stop(role)
            | Self::Clock(role, _)
            | Self::FullDisk(role)
            | Self::StalledDisk(role) => Some(role),
            Self::KillAll => None,
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self {
            Self::Kill(_) => "kill -9".to_owned(),
            Self::Cut(_) => "cut off".to_owned(),
            Self::CutOneWay(_, Way::In) => "hears nobody".to_owned(),
            Self::CutOneWay(_, Way::Out) => "is not heard".to_owned(),
            Self::Stop(_) => "SIGSTOP".to_owned(),
            Self::Clock(_, hours) => format!("clock {hours:+} h"),
            Self::FullDisk(_) => "disk full".to_owned(),
            Self::StalledDisk(_) => "disk stalls".to_owned(),
            Self::KillAll => "kill -9".to_owned(),
        };
        let who = match self.role() {
            Some(Role::Leader) => "leader",
            Some(Role::Follower) => "follower",
            None => "all nodes",
        };
        write!(f, "{who}: {what}")
    }
}

/// Why this machine cannot inject a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Skipped(pub &'static str);

/// Three nodes and an edge to inject faults into.
pub struct Scene {
    /// The nodes.
    pub cluster: Cluster,
    /// The edge; before each fault it is attached to a node that will be affected.
    pub edge: Edge,
    disk: Option<SmallDisk>,
}

impl Scene {
    /// Starts a cluster that supports these faults, and loads [`fleet`] into it.
    ///
    /// # Errors
    /// [`Skipped`] if this machine or user cannot inject one of them.
    pub async fn set(faults: &[Fault]) -> Result<Self, Skipped> {
        let needs_commands = faults.iter().any(|fault| matches!(fault, Fault::Clock(..) | Fault::StalledDisk(_)));
        let needs_disk = faults.iter().any(|fault| matches!(fault, Fault::FullDisk(_)));
        let build = if needs_commands { Build::Commanded } else { Build::Product };
        let mut extra = format!("freshness.max_staleness = \"{}ms\"\n", BOUND.as_millis());
        if needs_disk {
            extra.push_str(inject::SMALL_LOG);
        }
        let mut cluster = Cluster::prepare(3, &extra, build).await;
        let disk = needs_disk.then(|| SmallDisk::mount(&cluster.nodes[0].data(), inject::SMALL_DISK_MIB));
        if disk.as_ref().is_some_and(Option::is_none) {
            return Err(Skipped("a small disk needs permission to mount a tmpfs"));
        }
        cluster.launch().await;
        fleet::load(&cluster).await;
        let edge = Edge::start(cluster.folder.path(), "edge-1", &cluster.endpoints(), &[]);
        Ok(Self { cluster, edge, disk: disk.flatten() })
    }

    /// Injects the fault under load and pauses the rollout. Heals it after `lasting`, but not before the bound has passed since
    /// the pause. Then waits for recovery and resumes the rollout.
    ///
    /// # Errors
    /// A node does not offer the release beforehand, or the pause is not acknowledged.
    pub async fn run(&mut self, fault: Fault, lasting: Duration) -> anyhow::Result<Figures> {
        let affected = self.affected(fault).await;
        let healthy: Vec<usize> = (0..3).filter(|node| !affected.contains(node)).collect();
        self.edge.attach(&self.cluster.nodes[affected[0]].addresses.admin).await;
        if !self.all_return("OFFER_LATEST").await {
            bail!("{fault}: a node or the edge does not offer the release before the fault");
        }
        let load = Load::around(&self.cluster, &self.edge, &healthy, &affected);
        load.written(Instant::now(), 20).await;

        let asked: &[usize] = if healthy.is_empty() { &affected } else { &healthy };
        let (begun, acknowledged) = if fault == Fault::KillAll {
            let acknowledged = self.transition(asked, Verb::Pause).await?;
            self.inject(fault, &affected).await?;
            (Instant::now(), acknowledged)
        } else {
            self.inject(fault, &affected).await?;
            (Instant::now(), self.transition(asked, Verb::Pause).await?)
        };
        let until = (begun + lasting).max(acknowledged + BOUND + OBSERVE_AFTER_BOUND);
        tokio::time::sleep_until(until.into()).await;

        let healed = self.heal(fault, &affected).await;
        let is_paused = self.all_return("PAUSED").await;
        // Lets the load catch a relapse.
        tokio::time::sleep_until((Instant::now() + OBSERVE_AFTER_RECOVERY).into()).await;
        let ended = Instant::now();
        self.transition(&[0, 1, 2], Verb::Resume { acknowledge: true }).await?;
        let is_recovered = is_paused && self.all_return("OFFER_LATEST").await;
        let outcome = load.stop().await;
        let times = figures::Times { begun, acknowledged, healed, ended };
        let mut figures = Figures::of(fault, affected, &outcome, times);
        figures.is_recovered = is_recovered;
        figures.agree =
            wait::within(TIMEOUT, || async { (self.cluster.try_run(&["cluster", "verify"]).await.0 == Some(0)).then_some(()) })
                .await
                .is_some();
        for node in 0..3 {
            figures.writes_lost += crate::load::lost_writes(&self.cluster, node, &outcome.acknowledged).await.len();
        }
        Ok(figures)
    }

    /// Pauses or resumes the rollout through these nodes; returns when it was acknowledged.
    async fn transition(&self, nodes: &[usize], verb: Verb) -> anyhow::Result<Instant> {
        let client = fleet::client(&self.cluster, nodes, TIMEOUT);
        let release = ReleaseId::new(fleet::NEW).expect("a plain id");
        let transition = Transition { release, expected_version: None, reason: Some("fault injection".to_owned()), verb };
        client.transition(&transition, &client.request_id()).await.context("cannot pause or resume the rollout")?;
        Ok(Instant::now())
    }

    /// Whether all nodes and the edge eventually return this reason.
    async fn all_return(&self, wanted: &str) -> bool {
        let nodes = self.cluster.nodes.iter().map(|node| &node.addresses.device);
        for address in nodes.chain([&self.edge.device]) {
            let device = Mutex::new(Device::new(address));
            let reached = wait::within(TIMEOUT, || async {
                let response = device.lock().await.check(&fleet::request("dev-1"), Duration::from_secs(1)).await.ok()?;
                (response.body["reason"] == wanted).then_some(())
            })
            .await;
            if reached.is_none() {
                return false;
            }
        }
        true
    }
}
