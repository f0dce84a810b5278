//! The nemesis: injects and heals the scheduled faults, and records each as `installed`, or as `skipped` with a reason.
//!
//! It also supervises the nodes: it records unexpected exits, and restarts a node once no fault keeps it down. Finally, it
//! records which hosts no fault affects, for the availability checker: see [`health`].

pub mod filling;
pub mod health;
mod inject;
mod links;
mod members;
mod rolling;
mod votes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use serde_json::json;
use tidegate_harness::http::Device;
use tidegate_harness::process::Build;
use tokio::task::JoinHandle;
use tokio::time::MissedTickBehavior;

use self::members::Replacement;
use self::rolling::Rolling;
use self::votes::Votes;
use crate::cluster::{self, Cluster};
use crate::fault::{Fault, Step, Target};
use crate::history::{Other, Recorder};
use crate::network::{CLIENTS, Conditions, Host};

/// Interval of the main loop.
const TICK: Duration = Duration::from_millis(50);
/// Timeout for status requests.
const STATUS_TIMEOUT: Duration = Duration::from_millis(400);
/// Minimum delay between restarts of a node, as under a service manager.
const RESTART_PAUSE: Duration = Duration::from_millis(500);
/// Timeout for a readiness probe.
const READY_TIMEOUT: Duration = Duration::from_millis(100);

/// Injects faults and tracks the active ones.
pub struct Nemesis {
    /// The cluster. All faults are healed when [`Nemesis::run`] returns.
    pub cluster: Cluster,
    recorder: Arc<Recorder>,
    /// The build to upgrade to. `None` if no upgrade is pending.
    newer: Option<Build>,
    active: BTreeMap<usize, Active>,
    /// Killed or started, and not ready yet.
    starting: BTreeSet<Host>,
    /// When each node was last restarted.
    restarted: BTreeMap<Host, Instant>,
    /// The healthy, the answering and the drifting hosts.
    last_recorded: [BTreeSet<Host>; 3],
    /// Descriptions of unexpected exits.
    ended: Vec<String>,
}

/// An active fault.
struct Active {
    step: Step,
    hosts: Vec<Host>,
    conditions: Conditions,
    work: Work,
}

/// Background activity of a fault.
enum Work {
    None,
    Replacement(Box<Replacement>),
    Rolling(Rolling),
    Writing(JoinHandle<()>),
    Crashing(Box<ChaCha8Rng>),
    Voting(Votes),
}

/// Why a fault could not be injected.
type Skipped = String;

impl Nemesis {
    /// Creates a nemesis. The `upgrade` fault moves the nodes to `newer`.
    #[must_use]
    pub fn new(cluster: Cluster, recorder: Arc<Recorder>, newer: Option<Build>) -> Self {
        let starting = cluster.node_hosts().into_iter().chain(cluster.edge_hosts()).collect();
        Self {
            cluster,
            recorder,
            newer,
            active: BTreeMap::new(),
            starting,
            restarted: BTreeMap::new(),
            last_recorded: Default::default(),
            ended: Vec::new(),
        }
    }

    /// Runs the schedule, and returns once `duration` has passed and all faults are healed.
    pub async fn run(&mut self, steps: &[Step], duration: Duration) {
        let began = Instant::now();
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // The schedule stands still while a fault is injected or healed. Otherwise a slow one would cut the next ones short.
        let (mut next, mut delay) = (0, Duration::ZERO);
        loop {
            ticks.tick().await;
            let ticked = Instant::now();
            let now = u64::try_from((ticked - began).saturating_sub(delay).as_millis()).unwrap_or(u64::MAX);
            let is_over = began.elapsed() >= duration;
            let due: Vec<usize> = self.active.iter().filter(|(_, one)| one.is_due(now)).map(|(number, _)| *number).collect();
            for number in due {
                self.end(number).await;
            }
            if !is_over && steps.get(next).is_some_and(|step| step.begins_ms <= now) {
                self.begin(next, steps[next]).await;
                next += 1;
            }
            delay += ticked.elapsed();
            self.supervise(now).await;
            if is_over && self.active.is_empty() {
                return;
            }
        }
    }

    /// Waits until every node and edge is ready. False on timeout or an unexpected exit.
    pub async fn wait_ready(&mut self, timeout: Duration) -> bool {
        let deadline = Instant::now() + timeout;
        let mut ticks = tokio::time::interval(TICK);
        let ended = self.ended.len();
        while !self.starting.is_empty() && Instant::now() < deadline && self.ended.len() == ended {
            ticks.tick().await;
            self.supervise(0).await;
        }
        self.starting.is_empty()
    }

    /// Waits until every node and edge has this config version. False on timeout.
    pub async fn wait_for_version(&self, config_version: u64, timeout: Duration) -> bool {
        let hosts = self.cluster.node_hosts().into_iter().chain(self.cluster.edge_hosts());
        for place in hosts.map(|host| self.cluster.place(host)) {
            let has = tidegate_harness::wait::within(timeout, || async {
                let answer = Device::new(&place.device).get("/v1/snapshot", STATUS_TIMEOUT).await.ok()?;
                answer.body["config_version"].as_u64().filter(|version| *version >= config_version)
            });
            if has.await.is_none() {
                return false;
            }
        }
        true
    }

    /// Describes each node exit that no fault caused.
    #[must_use]
    pub fn ended(&self) -> &[String] {
        &self.ended
    }

    async fn begin(&mut self, number: usize, step: Step) {
        let outcome = self.inject(step).await;
        let details = match &outcome {
            Ok(active) => {
                let hosts: Vec<&str> = active.hosts.iter().map(|host| self.cluster.place(*host).name.as_str()).collect();
                json!({"number": number, "fault": step.fault, "whom": step.target, "nodes": hosts, "outcome": "installed"})
            }
            Err(reason) => json!({"number": number, "fault": step.fault, "outcome": "skipped", "reason": reason}),
        };
        self.recorder.note(Other::Nemesis, "begin", details);
        if let Ok(active) = outcome {
            self.active.insert(number, active);
            self.connect(0);
        }
    }

    /// The leader and its term, according to the node with the highest term.
    async fn leader(&self) -> Option<(Host, u64)> {
        let places: Vec<_> = self.cluster.node_hosts().into_iter().map(|host| self.cluster.place(host).clone()).collect();
        let mut requests: tokio::task::JoinSet<Option<(u64, u64)>> = tokio::task::JoinSet::new();
        for place in places {
            requests.spawn(async move {
                let status = cluster::client_at(&place, STATUS_TIMEOUT).cluster_status().await.ok()?;
                Some((status.term, status.leader?))
            });
        }
        let newest = requests.join_all().await.into_iter().flatten().max()?;
        self.cluster.host_of(newest.1).map(|host| (host, newest.0))
    }

    /// Candidate targets of a fault, preferred one first.
    async fn victims(&self, step: Step) -> Result<Vec<Host>, Skipped> {
        let mut nodes = self.cluster.node_hosts();
        let leader = self.leader().await.map(|(host, _)| host);
        let turn = usize::try_from(step.seed % 64).expect("small") % nodes.len();
        nodes.rotate_left(turn);
        // `false` sorts first.
        match step.target {
            Target::Leader => nodes.sort_by_key(|host| Some(*host) != leader),
            Target::Follower => nodes.sort_by_key(|host| Some(*host) == leader),
            Target::All => {}
        }
        if step.fault.needs_commands() {
            let cluster = &self.cluster;
            nodes.retain(|host| cluster.takes_commands(*host));
        }
        if nodes.is_empty() { Err("no node supports clock and disk faults".to_owned()) } else { Ok(nodes) }
    }

    /// Whether an active fault of this kind affects the host.
    fn is_affected(&self, host: Host, fault: Fault) -> bool {
        self.active.values().any(|one| one.step.fault == fault && one.hosts.contains(&host))
    }

    /// Whether a fault keeps this node from running.
    fn is_kept_down(&self, host: Host) -> bool {
        let keeps = |one: &Active| match &one.work {
            Work::Rolling(rolling) => rolling.has_stopped(host),
            _ => matches!(one.step.fault, Fault::Kill | Fault::PowerLoss | Fault::DiskFailing) && one.hosts.contains(&host),
        };
        self.active.values().any(keeps)
    }

    /// Advances active faults, detects exits, restarts nodes and probes readiness.
    async fn supervise(&mut self, now: u64) {
        for number in self.active.keys().copied().collect::<Vec<_>>() {
            let Some(mut active) = self.active.remove(&number) else { continue };
            match &mut active.work {
                Work::Replacement(replacement) => replacement.advance(&mut self.cluster, &self.recorder).await,
                Work::Rolling(rolling) => {
                    if let Some(host) = rolling.advance(&mut self.cluster, &self.starting) {
                        self.starting.insert(host);
                    }
                }
                // A single target lives about half a second; several live longer.
                Work::Crashing(rng) => {
                    for host in &active.hosts {
                        if rng.random_range(0..10 * active.hosts.len()) == 0 {
                            self.kill(*host, Fault::CrashLoop);
                            self.restarted.remove(host);
                        }
                    }
                }
                Work::Voting(votes) => {
                    if let Some((voter, conditions)) = votes.advance(&self.cluster).await {
                        self.kill(voter, Fault::Votes);
                        self.restarted.remove(&voter);
                        active.hosts = vec![voter];
                        active.conditions = conditions;
                    }
                }
                Work::None | Work::Writing(_) => {}
            }
            self.active.insert(number, active);
        }
        for host in self.cluster.node_hosts() {
            let name = self.cluster.place(host).name.clone();
            let is_kept_down = self.is_kept_down(host);
            let Some(node) = self.cluster.node(host) else { continue };
            if let Some(code) = node.has_ended()
                && !is_kept_down
            {
                let log = node.logged();
                let is_backtrace = |line: &str| line.is_empty() || line.starts_with(' ') || line == "Stack backtrace:";
                let line = log.lines().rfind(|line| !is_backtrace(line)).unwrap_or_default();
                self.recorder.note(Other::Nemesis, "ended", json!({"node": name, "code": code, "said": line}));
                self.ended.push(format!("{name} exited with {code:?}: {line}"));
            }
            let is_down = self.cluster.node(host).is_some_and(|node| node.pid().is_none());
            // Rate-limit restarts of a node that exits immediately.
            let is_early = self.restarted.get(&host).is_some_and(|at| at.elapsed() < RESTART_PAUSE);
            if is_down && !is_kept_down && !is_early {
                self.restarted.insert(host, Instant::now());
                self.cluster.start_node(host);
                self.starting.insert(host);
            }
        }
        for host in self.starting.clone() {
            let exists = self.cluster.node_hosts().contains(&host) || self.cluster.edge_hosts().contains(&host);
            let ready = Device::new(&self.cluster.place(host).device).get("/readyz", READY_TIMEOUT).await;
            if !exists || ready.is_ok_and(|answer| answer.status == 200) {
                self.starting.remove(&host);
            }
        }
        self.connect(now);
    }

    /// Applies the link conditions of all active faults, and records the unaffected hosts if they have changed.
    fn connect(&mut self, now: u64) {
        let mut conditions = Conditions::new();
        for active in self.active.values().filter(|active| active.is_on(now)) {
            for (link, condition) in &active.conditions {
                let entry = conditions.entry(*link).or_default();
                *entry = entry.and(*condition);
            }
        }
        self.cluster.network.set(&conditions);

        // A flapping link counts as broken even while it is up.
        let all: Conditions = self.active.values().flat_map(|active| active.conditions.clone()).collect();
        let nodes = self.cluster.node_hosts();
        let impaired = |active: &Active| match active.step.fault {
            Fault::Kill
            | Fault::CrashLoop
            | Fault::Stop
            | Fault::PowerLoss
            | Fault::DiskFull
            | Fault::DiskSlow
            | Fault::DiskFailing
            | Fault::StaleDns
            | Fault::Membership => active.hosts.clone(),
            _ => Vec::new(),
        };
        let impaired: BTreeSet<Host> = self.active.values().flat_map(impaired).chain(self.starting.iter().copied()).collect();
        let rolled = |host: &Host| self.active.values().any(|one| matches!(&one.work, Work::Rolling(r) if r.has_stopped(*host)));
        let well: BTreeSet<Host> = nodes.iter().copied().filter(|host| !impaired.contains(host) && !rolled(host)).collect();
        // A flapping leader can keep its leadership, and the followers are then only intermittently fresh.
        let flaps = |one: &Active| one.step.fault == Fault::Flapping && one.step.target == Target::Leader;
        let has_leader = !self.active.values().any(flaps);
        let healthy = if has_leader { health::healthy(&nodes, &well, &all) } else { BTreeSet::new() };
        let does_answer = |host: &Host| {
            let is_down = |active: &Active| {
                let stops = [
                    Fault::Kill,
                    Fault::CrashLoop,
                    Fault::Votes,
                    Fault::Stop,
                    Fault::PowerLoss,
                    Fault::DiskFailing,
                    Fault::Edges,
                ];
                stops.contains(&active.step.fault) && active.hosts.contains(host)
            };
            let is_up = !self.starting.contains(host) && !rolled(host) && !self.active.values().any(is_down);
            is_up && health::are_linked(&all, CLIENTS, *host)
        };
        let answering = nodes.iter().copied().chain(self.cluster.edge_hosts()).filter(does_answer).collect();
        let drifting = nodes.iter().copied().filter(|host| self.is_affected(*host, Fault::ClockDrift)).collect();
        let state = [healthy, answering, drifting];
        if state != self.last_recorded {
            let names =
                |hosts: &BTreeSet<Host>| hosts.iter().map(|host| self.cluster.place(*host).name.clone()).collect::<Vec<_>>();
            let [healthy, answering, drifting] = state.each_ref().map(names);
            let value = json!({"healthy": healthy, "answering": answering, "drifting": drifting});
            self.recorder.note(Other::Nemesis, "left-alone", value);
            self.last_recorded = state;
        }
    }
}

impl Active {
    fn is_due(&self, now: u64) -> bool {
        match &self.work {
            Work::Replacement(replacement) => replacement.is_done(),
            Work::Rolling(rolling) => rolling.is_done(),
            Work::Writing(task) if self.step.fault == Fault::Leadership => task.is_finished(),
            Work::None | Work::Writing(_) | Work::Crashing(_) | Work::Voting(_) => {
                now >= self.step.begins_ms + self.step.lasts_ms
            }
        }
    }

    /// Whether the fault's link conditions apply now. Only `flapping` alternates.
    fn is_on(&self, now: u64) -> bool {
        let period = 100 + self.step.seed % 3_000;
        self.step.fault != Fault::Flapping || (now.saturating_sub(self.step.begins_ms) / period).is_multiple_of(2)
    }
}
