//! Injects and heals each kind of fault.

use std::time::Duration;

use rand::SeedableRng as _;
use rand_chacha::ChaCha8Rng;
use rustix::process::Signal;
use serde_json::json;
use tidegate_client::Client;
use tidegate_harness::process::Process;

use super::members::Replacement;
use super::rolling::Rolling;
use super::votes::Votes;
use super::{Active, Nemesis, Skipped, Work, filling, links};
use crate::cluster;
use crate::fault::{DRIFT_PPM, Fault, Step, Target};
use crate::history::Other;
use crate::network::{Conditions, Host};

impl Nemesis {
    /// Injects a fault.
    pub(super) async fn inject(&mut self, step: Step) -> Result<Active, Skipped> {
        let mut hosts = self.victims(step).await?;
        let can_hit_all = matches!(
            step.fault,
            Fault::Kill | Fault::CrashLoop | Fault::Stop | Fault::PowerLoss | Fault::DiskFull | Fault::DiskSlow
        );
        if step.target != Target::All || !can_hit_all {
            hosts.truncate(1);
        }
        let mut active = Active { step, hosts, conditions: Conditions::new(), work: Work::None };
        match step.fault {
            Fault::Isolate
            | Fault::Split
            | Fault::Ring
            | Fault::Bridge
            | Fault::OneWay
            | Fault::Flapping
            | Fault::ClientsCut
            | Fault::Delay
            | Fault::Loss => {
                let (nodes, edges) = (self.cluster.node_hosts(), self.cluster.edge_hosts());
                active.conditions = links::conditions(step.fault, active.hosts[0], &nodes, &edges, step.seed);
            }
            Fault::StaleDns => self.inject_dns(&mut active)?,
            Fault::ClockStep | Fault::ClockDrift => self.inject_clock(step, active.hosts[0]),
            Fault::DiskSlow | Fault::DiskFailing | Fault::DiskFull | Fault::PowerLoss => self.inject_disks(&mut active)?,
            Fault::Kill | Fault::CrashLoop | Fault::Stop | Fault::Edges => self.inject_processes(&mut active),
            Fault::Votes | Fault::Leadership | Fault::Membership | Fault::RollingRestart | Fault::Upgrade => {
                self.inject_cluster(&mut active).await?;
            }
        }
        Ok(active)
    }

    fn inject_dns(&mut self, active: &mut Active) -> Result<(), Skipped> {
        self.require_stable_names()?;
        active.hosts = self.cluster.node_hosts();
        let dns = self.cluster.network.dns().ok_or("hosts have no names on loopback")?;
        dns.rotate(&active.hosts).map_err(|error| error.to_string())?;
        active.hosts.iter().for_each(|host| self.kill(*host, Fault::StaleDns));
        self.starting.extend(&active.hosts);
        Ok(())
    }

    /// A replacement joins whichever node its name resolves to, and two rotations would undo each other.
    fn require_stable_names(&self) -> Result<(), Skipped> {
        let is_changing = self.active.values().any(|one| matches!(one.step.fault, Fault::StaleDns | Fault::Membership));
        if is_changing { Err("names or members are being changed already".to_owned()) } else { Ok(()) }
    }

    fn inject_clock(&mut self, step: Step, host: Host) {
        let is_ahead = step.seed & 1 == 0;
        if step.fault == Fault::ClockDrift {
            let ppm = i64::from(DRIFT_PPM);
            self.with_node(host, |node| node.set_clock_drift(if is_ahead { ppm } else { -ppm }));
            return;
        }
        // From 100 ms to 30 years.
        let ms = [100, 3_000, 3_600_000, 30 * 365 * 86_400_000][usize::try_from(step.seed >> 8 & 3).expect("two bits")];
        self.with_node(host, |node| node.set_clock(if is_ahead { ms } else { -ms }));
        // A clock step invalidates the node's freshness proof, because it looks like a suspend.
        self.starting.insert(host);
    }

    fn inject_disks(&mut self, active: &mut Active) -> Result<(), Skipped> {
        let step = active.step;
        if step.fault == Fault::PowerLoss {
            // A node exits when its disk is cut, which can be seconds before the fault is recorded.
            self.starting.extend(&active.hosts);
            self.connect(0);
        }
        for host in active.hosts.clone() {
            match step.fault {
                Fault::DiskSlow => {
                    let by = Duration::from_millis(10 + (step.seed >> 8) % 800);
                    self.with_node(host, |node| node.slow_disk(by));
                }
                Fault::DiskFailing => self.with_node(host, Process::fail_disk),
                Fault::DiskFull => self.cluster.disk(host).ok_or_else(|| self.without_disks())?.fill(),
                _ => self.cluster.disk(host).ok_or_else(|| self.without_disks())?.kill()?,
            }
        }
        if step.fault == Fault::DiskFull {
            active.work = Work::Writing(tokio::spawn(filling::until_stopped(self.client(active.hosts[0]), step.seed)));
        }
        if step.fault == Fault::PowerLoss {
            // Cut all disks before killing any process.
            active.hosts.iter().for_each(|host| self.kill(*host, Fault::PowerLoss));
        }
        Ok(())
    }

    fn inject_processes(&mut self, active: &mut Active) {
        let step = active.step;
        match step.fault {
            Fault::CrashLoop => active.work = Work::Crashing(Box::new(ChaCha8Rng::seed_from_u64(step.seed))),
            Fault::Kill => active.hosts.iter().for_each(|host| self.kill(*host, Fault::Kill)),
            Fault::Stop => active.hosts.iter().for_each(|host| self.with_node(*host, |node| node.signal(Signal::STOP))),
            _ => {
                active.hosts = self.cluster.edge_hosts();
                if step.seed & 1 == 0 {
                    active.hosts.truncate(1);
                }
                active.hosts.iter().for_each(|host| self.kill(*host, Fault::Edges));
            }
        }
    }

    async fn inject_cluster(&mut self, active: &mut Active) -> Result<(), Skipped> {
        let first = active.hosts[0];
        match active.step.fault {
            Fault::Votes => {
                let (leader, term) = self.leader().await.ok_or("there is no leader")?;
                let (votes, conditions) = Votes::begin(leader, term, &self.cluster.node_hosts());
                (active.hosts, active.conditions, active.work) = (vec![leader], conditions, Work::Voting(votes));
            }
            Fault::Leadership => {
                let client = self.client(first);
                active.work = Work::Writing(tokio::spawn(async move {
                    client.cluster_transfer_leader(None).await.ok();
                }));
            }
            Fault::Membership => {
                self.require_stable_names()?;
                let replacement = Replacement::begin(&mut self.cluster, first)?;
                self.starting.insert(replacement.newcomer);
                active.hosts.push(replacement.newcomer);
                active.work = Work::Replacement(Box::new(replacement));
            }
            Fault::Upgrade => {
                let newer = self.newer.take().ok_or("no node runs the released binary")?;
                self.cluster.set_build(newer);
                active.work = Work::Rolling(Rolling::new(self.cluster.node_hosts(), Some(newer)));
            }
            _ => active.work = Work::Rolling(Rolling::new(self.cluster.node_hosts(), None)),
        }
        Ok(())
    }

    fn without_disks(&self) -> Skipped {
        self.cluster.without_disks.clone().unwrap_or_else(|| "the node has no disk of its own".to_owned())
    }

    /// A client that tries this host's node first.
    fn client(&self, host: Host) -> Client {
        cluster::client(&self.cluster.places, usize::from(host) - 1, Duration::from_secs(10))
    }

    /// Calls `act` on the host's node if it is running.
    fn with_node(&mut self, host: Host, act: impl FnOnce(&mut Process)) {
        if let Some(node) = self.cluster.node(host).filter(|node| node.pid().is_some()) {
            act(node);
        }
    }

    /// Kills the host's node or edge if it is running, and records the kill.
    pub(super) fn kill(&mut self, host: Host, fault: Fault) {
        let runs = if fault == Fault::Edges {
            self.cluster.edge(host).filter(|edge| edge.pid().is_some()).map(|edge| edge.kill()).is_some()
        } else {
            self.cluster.node(host).filter(|node| node.pid().is_some()).map(|node| node.kill()).is_some()
        };
        if runs {
            self.starting.insert(host);
            let name = &self.cluster.place(host).name;
            self.recorder.note(Other::Nemesis, "killed", json!({"process": name, "fault": fault}));
        }
    }

    /// Heals a fault.
    pub(super) async fn end(&mut self, number: usize) {
        let Some(active) = self.active.remove(&number) else { return };
        let Active { step, hosts, work, .. } = active;
        match step.fault {
            Fault::Stop => {
                for host in hosts {
                    if !self.is_affected(host, Fault::Stop) {
                        self.with_node(host, |node| node.signal(Signal::CONT));
                    }
                }
            }
            Fault::ClockStep | Fault::ClockDrift => {
                self.with_node(hosts[0], |node| node.set_clock(0));
                self.starting.insert(hosts[0]);
            }
            Fault::DiskSlow => hosts.iter().for_each(|host| self.with_node(*host, |node| node.set_disk_stalled(false))),
            // A node exits after a failed sync, and may still be shutting down. A restart gives it a working disk.
            Fault::DiskFailing => hosts.iter().for_each(|host| self.kill(*host, Fault::DiskFailing)),
            Fault::DiskFull => {
                hosts.iter().filter_map(|host| self.cluster.disk(*host)).for_each(|disk| disk.empty());
            }
            Fault::PowerLoss => {
                for host in &hosts {
                    // The process must be gone before the remount.
                    self.kill(*host, Fault::PowerLoss);
                    let is_full = self.is_affected(*host, Fault::DiskFull);
                    if let Some(disk) = self.cluster.disk(*host) {
                        disk.remount(false);
                        // Emptying the disk while it was down had no effect.
                        if !is_full {
                            disk.empty();
                        }
                    }
                }
            }
            Fault::StaleDns => {
                let dns = self.cluster.network.dns().expect("the fault began, so there are names");
                dns.rotate(&[]).expect("overwriting a file in memory needs no space");
            }
            Fault::Edges => {
                for host in &hosts {
                    if let Some(edge) = self.cluster.edge(*host).filter(|edge| edge.pid().is_none()) {
                        edge.run();
                        self.starting.insert(*host);
                    }
                }
            }
            _ => {}
        }
        if let Work::Writing(task) = work {
            task.abort();
        }
        self.recorder.note(Other::Nemesis, "end", json!({"number": number, "fault": step.fault}));
        self.connect(0);
    }
}
