//! Plays one history: moves time, lets the devices check and install, and shows everything to the oracle.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};

use tidegate_fleet::{EventKind, FleetState};
use tidegate_machine::State;
use tidegate_model::Timestamp;

use crate::breakage::{Breakage, NOTICE_TICKS};
use crate::capacity::Capacity;
use crate::cluster::{Cluster, time_of};
use crate::device::{self, Device, Life, Offer, Response, Version};
use crate::fault::Fault;
use crate::history::{BAKE_TICKS, History, Quality, Ring, Step, Tick};
use crate::oracle::{Oracle, Property, Verdict};
use crate::publishing::Way;
use crate::setup;

/// After the last step, a bad release has at least this long to spread.
const SPREAD_TICKS: Tick = 12;
/// A device that has not checked for this long is overdue.
const OVERDUE_TICKS: Tick = 3;
/// The product is paused on a copy of the cluster after one of this many steps.
const PAUSE_EVERY_STEPS: u64 = 4;
/// A good release has this long to arrive.
const ARRIVAL_TICKS: Tick = 600;

pub struct World<'h> {
    pub history: &'h History,
    pub cluster: Cluster,
    pub fleet: Vec<Device>,
    pub oracle: Oracle,
    pub capacity: Capacity,
    breakage: Breakage,
    pub now: Tick,
    /// Every version that was built. A restore does not forget them.
    pub builds: BTreeMap<Version, Quality>,
    pub record: Record,
    last_step_at: Tick,
    edge_cut_until: Tick,
    refusing_until: Tick,
    backup: Option<(State, FleetState, Oracle, Timestamp)>,
}

/// What happened in a history.
#[derive(Default)]
pub struct Record {
    pub transcript: Vec<String>,
    /// The names of the operations that took effect.
    pub operations: BTreeSet<&'static str>,
    pub checks: u64,
    pub installs: u64,
}

pub fn play(history: &History, fault: Option<Fault>) -> (Record, Verdict) {
    let mut world = World {
        history,
        cluster: Cluster::new(history.seed, fault),
        fleet: device::fleet(history),
        oracle: Oracle::default(),
        capacity: Capacity::default(),
        breakage: Breakage::default(),
        now: 0,
        builds: BTreeMap::from([(Version::default(), Quality::Good)]),
        record: Record::default(),
        last_step_at: 0,
        edge_cut_until: 0,
        refusing_until: 0,
        backup: None,
    };
    let verdict = catch_unwind(AssertUnwindSafe(|| world.play()));
    (world.record, verdict.unwrap_or_else(|_| Property::Termination.require(false, || "a panic; see above".to_owned())))
}

impl World<'_> {
    fn play(&mut self) -> Verdict {
        setup::configure(&mut self.cluster, self.history);
        self.wait(1)?;
        for (index, step) in self.history.steps.iter().enumerate() {
            self.last_step_at = self.now;
            self.step(*step)?;
            self.run_controller()?;
            self.cluster.probe_pruning(&self.fleet)?;
            if (self.history.seed + index as u64).is_multiple_of(PAUSE_EVERY_STEPS) {
                crate::pausing::judge(self.cluster.clone(), &self.fleet)?;
            }
        }
        let freezes = self.oracle.journal.freezes.iter().filter_map(|freeze| freeze.until);
        let calm_at = freezes.chain([self.edge_cut_until, self.refusing_until]).max().unwrap_or(0);
        self.wait((calm_at + 2).saturating_sub(self.now).max(SPREAD_TICKS))?;
        let deadline = self.now + ARRIVAL_TICKS;
        while self.now < deadline && self.judge_progress().is_err() {
            self.wait(5)?;
        }
        if let deleted @ 1.. = self.cluster.probe_pruning(&self.fleet)? {
            self.done("prune", &format!("{deleted} releases of a copy"));
        }
        self.judge_progress()?;
        let way = Way::ALL[(self.history.seed % Way::ALL.len() as u64) as usize];
        if let offered @ 1.. = way.judge(self.cluster.clone(), &self.fleet)? {
            self.done(way.name(), &format!("to {offered} devices of a copy"));
        }
        Ok(())
    }

    fn step(&mut self, step: Step) -> Verdict {
        match step {
            Step::Wait(ticks) => return self.wait(ticks),
            Step::Deploy { ring, to, build, supersede } => return self.deploy(ring, to, build, supersede),
            Step::Widen(to) => return self.widen(to),
            Step::Hotfix(build) => return self.hotfix(build),
            Step::Promote { is_low_level } => return self.promote(is_low_level),
            Step::Act(action, which) => return self.act(action, which),
            Step::Freeze { scope, only, ticks } => return self.freeze(scope, only, ticks),
            Step::Pin(group) => return self.pin(group),
            Step::Lift => return self.lift(),
            Step::Register(group) => return self.register(group, None),
            Step::Move(group, ring) => return self.register(group, Some(ring)),
            Step::Apply => return self.apply(),
            Step::Backup => {
                let mut oracle = self.oracle.clone();
                self.fleet.iter().for_each(|device| oracle.note_backup(device));
                self.backup =
                    Some((self.cluster.state.clone(), self.cluster.fleet_state.clone(), oracle, self.cluster.last_logged_at()));
                self.done("backup", "");
            }
            Step::Restore => self.restore(),
            Step::ChangeLeader => {
                self.cluster.change_leader();
                self.done("change leader", "");
            }
            Step::Spoil(quality) => self.spoil(quality),
            Step::Arrive => {
                for device in self.fleet.iter_mut().filter(|device| device.life == Life::NotShipped) {
                    device.life = Life::Idle;
                    self.oracle.note_appearance(device, self.now + 1);
                }
                self.done("ship", "the other devices");
            }
            Step::CutEdge(ticks) => {
                self.edge_cut_until = self.now + ticks;
                self.cluster.set_edge_cut(true);
                self.done("cut edge", &format!("for {ticks} ticks"));
            }
            Step::RefuseReports(ticks) => {
                self.refusing_until = self.now + ticks;
                self.cluster.set_refusing_reports(true);
                self.done("refuse reports", &format!("for {ticks} ticks"));
            }
        }
        Ok(())
    }

    fn spoil(&mut self, quality: Quality) {
        let newest = self.oracle.journal.releases.iter().rfind(|release| release.ring == Ring::Stable);
        let Some(version) = newest.filter(|it| it.build.quality == Quality::Good).map(|it| it.version) else { return };
        self.builds.insert(version, quality);
        self.update_qualities();
        self.done("spoil", &format!("{version} ({quality:?})"));
    }

    fn update_qualities(&mut self) {
        self.oracle.journal.releases.iter_mut().for_each(|release| release.build.quality = self.builds[&release.version]);
    }

    /// The operator knowingly gives up all requests since the backup, and the cluster has to learn about its devices again.
    fn restore(&mut self) {
        let Some((state, fleet_state, oracle, last_logged_at)) = &self.backup else { return };
        self.cluster.restore(state, fleet_state, *last_logged_at);
        self.oracle = oracle.clone();
        self.oracle.journal.is_restored = true;
        self.fleet.iter().for_each(|device| self.oracle.note_restore(device, self.now + 1));
        self.breakage = Breakage::default();
        self.update_qualities();
        self.done("restore", "");
    }

    fn wait(&mut self, ticks: Tick) -> Verdict {
        for _ in 0..ticks {
            self.now += 1;
            self.run_controller()?;
            self.cluster.set_edge_cut(self.now < self.edge_cut_until);
            self.cluster.set_refusing_reports(self.now < self.refusing_until);
            // Only the first version is sure to be a baseline for the memory.
            let is_healthy = |device: &&Device| match self.builds[&device.runs] {
                Quality::LeaksMemory => false,
                Quality::CutsOffLater if self.has_clearly_lost_canaries(device.runs) => false,
                quality => device.is_online() && (quality != Quality::Bloats || device.previous != Version::default()),
            };
            let healthy: Vec<_> = self.fleet.iter().filter(is_healthy).collect();
            healthy.into_iter().for_each(|device| self.oracle.note_running(device, self.now));
            let mut responses = Vec::new();
            let verdict = (0..self.fleet.len()).try_for_each(|index| self.wake(index, &mut responses));
            self.log_offers(&responses);
            verdict?;
            let checked: Vec<_> = responses.iter().map(|(index, response)| (&self.fleet[*index], response)).collect();
            self.capacity.judge_tick(&self.oracle.journal, &checked, self.now)?;
            // Most ticks repeat the previous one.
            if self.now <= self.last_step_at + 1 || self.now.is_multiple_of(4) {
                self.judge_statuses(&responses)?;
                self.judge_breakage()?;
            }
        }
        self.run_controller()
    }

    /// Whether ten proven devices are overdue, while many more that have never been offered anything keep checking.
    fn has_clearly_lost_canaries(&self, version: Version) -> bool {
        let journal = &self.oracle.journal;
        let [release] = &journal.releases[..] else { return false };
        let targets = || self.fleet.iter().filter(|device| journal.is_meant_for(release, device));
        let is_overdue = |device: &&Device| device.runs == version && device.runs_since + BAKE_TICKS + OVERDUE_TICKS <= self.now;
        let is_control = |device: &&Device| device.life == Life::Idle && device.runs == Version::default();
        let is_undisturbed = self.edge_cut_until + self.refusing_until == 0 && !journal.is_restored && !release.is_widened;
        is_undisturbed && targets().filter(is_overdue).count() >= 10 && targets().filter(is_control).count() >= 30
    }

    fn run_controller(&mut self) -> Verdict {
        self.cluster.run_until(time_of(self.now))?;
        self.cluster.finished().for_each(|(release, by_env)| self.oracle.note_finished(release, by_env, self.now));
        Ok(())
    }

    fn wake(&mut self, index: usize, responses: &mut Vec<(usize, Response)>) -> Verdict {
        let device = &mut self.fleet[index];
        match device.life.clone() {
            Life::Bricked
                if self.cluster.fault == Some(Fault::LostDevicesSeemOnline)
                    && self.builds[&device.runs] == Quality::CutsOffLater =>
            {
                self.cluster.check(device);
                return Ok(());
            }
            Life::NotShipped | Life::Bricked => return Ok(()),
            Life::Idle if self.builds[&device.runs] == Quality::CutsOffLater && self.now > device.runs_since + BAKE_TICKS => {
                device.life = Life::Bricked;
                return Ok(());
            }
            Life::Installing(offer) => {
                self.finish_installation(index, &offer);
                return Ok(());
            }
            Life::Idle => self.record.checks += 1,
        }
        let (response, is_refusing) = (self.cluster.check(device), self.cluster.is_refusing_reports());
        if response == Response::Stale {
            self.oracle.note_cut_off(device, self.now + 1);
        } else if !is_refusing {
            self.oracle.note_check(device, self.now);
        }
        responses.push((index, response.clone()));
        let Response::Offer(offer) = response else { return Ok(()) };
        self.oracle.judge_offer(device, &offer, is_refusing, self.now)?;
        self.breakage.note_offer(device, &offer);
        if offer.version != device.unhealthy.as_ref().map_or(device.runs, |(_, version)| *version) {
            let quality = self.builds[&offer.version];
            if quality != Quality::BricksSilently {
                let kind = if quality == Quality::BricksMidway { EventKind::Installing } else { EventKind::Rebooting };
                self.cluster.report(device, &offer, kind);
            }
            self.record.installs += 1;
            device.life = Life::Installing(offer);
        }
        Ok(())
    }

    fn finish_installation(&mut self, index: usize, offer: &Offer) {
        let device = &mut self.fleet[index];
        device.life = Life::Idle;
        self.breakage.note_installation(device, offer, self.builds[&offer.version], self.now);
        match (self.builds[&offer.version], index) {
            (quality @ (Quality::Good | Quality::LeaksMemory | Quality::Bloats | Quality::CutsOffLater), _)
            | (quality @ Quality::WorksOnBench, 0) => {
                self.cluster.memory_growth.insert(offer.version.to_string(), f64::from(quality == Quality::LeaksMemory));
                let memory = if quality == Quality::Bloats { 10_u64.pow(offer.version.minor.min(12)) } else { 1 };
                (device.previous, device.memory) = (device.runs, device.memory.as_ref().map(|_| memory.to_string()));
                (device.runs, device.runs_since, device.installed_from) = (offer.version, self.now, offer.release.clone());
                device.unhealthy = None;
                self.cluster.report(device, offer, EventKind::Succeeded);
            }
            (Quality::CutsOff, _) => {
                self.cluster.report(device, offer, EventKind::Succeeded);
                (device.runs, device.installed_from, device.life) = (offer.version, offer.release.clone(), Life::Bricked);
                device.unhealthy = None;
            }
            (Quality::BreaksService, _) => {
                device.unhealthy = offer.release.clone().map(|release| (release, offer.version));
                self.cluster.report(device, offer, EventKind::Failed);
            }
            (Quality::RollsBack, _) => {
                device.fell_back_from.push(offer.version);
                self.cluster.report(device, offer, EventKind::RolledBackLocally);
            }
            (Quality::Bricks | Quality::BricksMidway | Quality::BricksSilently | Quality::WorksOnBench, _) => {
                device.life = Life::Bricked;
            }
        }
    }

    fn judge_statuses(&mut self, responses: &[(usize, Response)]) -> Verdict {
        let responses: Vec<_> = responses.iter().map(|(index, response)| (&self.fleet[*index], response)).collect();
        let mut releases = self.oracle.journal.releases.iter();
        releases
            .try_for_each(|release| self.oracle.judge_status(release, &self.cluster.status(&release.id), &responses, self.now))
    }

    /// Outages and freezes move the deadlines of a gate.
    fn judge_breakage(&mut self) -> Verdict {
        let thaws = self.oracle.journal.freezes.iter().filter_map(|freeze| freeze.until).filter(|until| *until <= self.now);
        let disturbed_at = thaws.chain([self.last_step_at, self.edge_cut_until, self.refusing_until]).max().unwrap_or(0);
        if self.now < disturbed_at + NOTICE_TICKS {
            return Ok(());
        }
        let suspects = self.breakage.suspects(&self.oracle.journal, self.now);
        suspects.iter().try_for_each(|it| it.judge(&self.cluster.probe(&it.newcomer), &self.cluster.status(&it.release)))
    }

    fn judge_progress(&mut self) -> Verdict {
        if self.capacity.is_stuck(&self.oracle.journal, &self.fleet) {
            return Ok(());
        }
        self.capacity.judge_queue()?;
        let owed: BTreeMap<_, _> =
            self.fleet.iter().filter_map(|device| self.oracle.owed_to(device)).map(|it| (&it.id, it)).collect();
        owed.into_values().try_for_each(|release| self.oracle.judge_wait(release, &self.cluster.status(&release.id), &self.fleet))
    }

    fn log_offers(&mut self, responses: &[(usize, Response)]) {
        let mut offers: BTreeMap<&String, Vec<usize>> = BTreeMap::new();
        for (index, release) in
            responses.iter().filter_map(|(index, response)| Some((index, response.offer()?.release.as_ref()?)))
        {
            offers.entry(release).or_default().push(*index);
        }
        offers.iter().for_each(|(release, devices)| self.log(&format!("  {release} is offered to devices {devices:?}")));
    }

    pub fn done(&mut self, operation: &'static str, details: &str) {
        self.record.operations.insert(operation);
        self.log(&format!("{operation} {details}"));
    }

    pub fn log(&mut self, line: &str) {
        self.record.transcript.push(format!("{:4}  {line}", self.now));
    }
}
