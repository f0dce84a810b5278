//! Interrupts the agent at every step of an update with a kill, a power loss or a full disk.
//!
//! The state machine and the data directory are real; the disk, the processes and the cluster are simulated. `TIDEGATE_SEED` selects
//! the seed, which decides what a power loss leaves on disk, how long a disk stays full, and where a second interruption strikes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidegate_platform::{Random as _, SeededRandom, Vfs as _};
use tidegate_store::testing::FaultVfs;

use super::*;
use crate::data_dir::DataDir;

/// Iterations of the event loop within which every run must come to rest.
const ROUNDS_MAX: u32 = 1_000;
/// What a machine has while an install command is at work.
const PARTIAL: &str = "partial";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Interruption {
    Kill,
    PowerLoss,
    FullDisk,
}

/// How r2 behaves. All other releases work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flaw {
    None,
    /// It exits at once, or its install command fails halfway.
    Crashes,
    /// It never passes a probe.
    Hangs,
    /// It passes its first probe, and fails from then on.
    FailsLater,
}

/// What the cluster does when it learns that r2 has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Remedy {
    Revert,
    Fix,
}

#[derive(Clone, Debug)]
struct Scenario {
    rules: Rules,
    flaw: Flaw,
    remedy: Remedy,
}

/// The agent went down.
struct Down;

/// Rolls out r1 and then r2.
#[derive(Default)]
struct Cluster {
    events: BTreeMap<String, Event>,
    last_check: CheckContext,
}

impl Cluster {
    fn has(&self, kinds: &[Kind], release: &str) -> bool {
        self.events.values().any(|event| kinds.contains(&event.kind) && event.target.name() == release)
    }

    fn respond(&mut self, context: &CheckContext, remedy: Remedy) -> CheckResponse {
        self.last_check = context.clone();
        let (reason, release) = match remedy {
            _ if !self.has(&[Kind::Succeeded], "r1") => ("OFFER_LATEST", "r1"),
            _ if !self.has(&[Kind::Failed, Kind::Crashed], "r2") => ("OFFER_LATEST", "r2"),
            Remedy::Revert => ("OFFER_REVERT", "r1"),
            Remedy::Fix => ("OFFER_LATEST", "r3"),
        };
        let is_there = context.runs.as_ref().is_some_and(|runs| runs.name() == release);
        let is_broken = context.unhealthy.as_ref().is_some_and(|unhealthy| unhealthy != release);
        if is_there && !is_broken { nothing("UP_TO_DATE") } else { CheckResponse { reason: reason.to_owned(), ..offer(release) } }
    }
}

/// A machine, its agent and its cluster.
struct World {
    scenario: Scenario,
    random: SeededRandom,
    cluster: Cluster,
    vfs: FaultVfs,
    now: i64,
    boots: u32,
    /// Digests of the payloads that run.
    processes: Vec<String>,
    /// The release that install commands have left.
    software: String,
    has_r2_passed: bool,
    /// Steps so far, and the interruptions by their step.
    steps: u32,
    interruptions: BTreeMap<u32, Interruption>,
    /// Saves that still fail.
    full_for: u64,
    machine: Machine,
    saved: State,
}

impl World {
    fn new(scenario: &Scenario, seed: u64, interruptions: BTreeMap<u32, Interruption>) -> Self {
        let vfs = FaultVfs::new();
        vfs.create_dir_all(Path::new("/agent")).unwrap();
        vfs.sync_dir(Path::new("/")).unwrap();
        let state = State::new("d".to_owned());
        Self {
            machine: Machine::restore(scenario.rules.clone(), state.clone(), &Observed::default(), 1_000),
            saved: state,
            scenario: scenario.clone(),
            random: SeededRandom::new(seed),
            cluster: Cluster::default(),
            vfs,
            now: 1_000,
            boots: 0,
            processes: Vec::new(),
            software: String::new(),
            has_r2_passed: false,
            steps: 0,
            interruptions,
            full_for: 0,
        }
    }

    /// Runs until nothing is left to do, and returns the release that then works.
    fn run(&mut self) -> String {
        let mut idle_checks = 0;
        for _ in 0..ROUNDS_MAX {
            let before = self.machine.state.checks.responded_ms;
            if self.round().is_err() {
                self.restart();
            }
            let state = &self.machine.state;
            let is_idle = state.update.is_none() && state.events.is_empty() && state.unhealthy.is_none();
            let running = if self.machine.is_service() { self.processes.join(" ") } else { sha(&self.software) };
            let works = |release: &&str| sha(release) == running && (*release != "r2" || self.scenario.flaw == Flaw::None);
            match ["r1", "r2", "r3"].into_iter().find(works).filter(|_| is_idle) {
                Some(release) if idle_checks == 2 => return release.to_owned(),
                Some(_) => idle_checks += u32::from(before != state.checks.responded_ms),
                None => idle_checks = 0,
            }
        }
        format!("no rest: {:?}", self.machine.state)
    }

    /// One iteration of the event loop.
    fn round(&mut self) -> Result<(), Down> {
        self.machine.tick(self.now);
        self.save()?;
        while let Some(step) =
            self.machine.next_step(&Children { running: self.processes.clone(), ..Children::default() }, self.now)
        {
            self.take(step)?;
        }
        if !self.machine.is_writable() && self.machine.is_service() && self.cluster.has(&[Kind::Succeeded], "r1") {
            let is_backing_off = self.machine.wanted().iter().any(|wanted| wanted.due_ms > self.now);
            assert!(!self.processes.is_empty() || is_backing_off, "a full disk keeps the service down");
        }
        let has_acted = self.observe() || (self.machine.is_writable() && self.machine.state == self.saved && self.exchange()?);
        if !has_acted && (self.machine.state == self.saved || !self.machine.is_writable()) {
            self.now = self.machine.due_ms(self.now).min(self.now + 30_000);
        }
        Ok(())
    }

    fn take(&mut self, step: Step) -> Result<(), Down> {
        match &step {
            Step::Stop(sha256) | Step::StopFailed(sha256) => {
                self.processes.retain(|running| running != sha256);
                self.step()?;
                if matches!(step, Step::Stop(_)) {
                    self.machine.stopped(sha256, self.now);
                }
            }
            Step::Start(Wanted { sha256, .. }) => {
                self.machine.starting(sha256, self.now);
                self.save()?;
                if self.machine.may_start(sha256, self.now) {
                    assert!(self.processes.is_empty() || self.scenario.rules.mode != SERVICE, "two versions run");
                    self.processes.push(sha256.clone());
                    self.step()?;
                }
            }
            Step::Install => {
                let release = self.machine.hook().unwrap().target.name().to_owned();
                self.machine.hook_starting(Some(&self.boots.to_string()));
                self.save()?;
                if self.machine.may_run_hook() {
                    let fails = release == "r2" && self.scenario.flaw == Flaw::Crashes;
                    self.software = PARTIAL.to_owned();
                    self.step()?;
                    self.software = if fails { PARTIAL.to_owned() } else { release };
                    self.step()?;
                    self.machine.hook_exited(&exit(i32::from(fails)), self.now);
                }
            }
        }
        Ok(())
    }

    /// Lets r2 crash, or runs the probe that is due.
    fn observe(&mut self) -> bool {
        let is_r2_broken = self.scenario.flaw != Flaw::None && (self.scenario.flaw != Flaw::FailsLater || self.has_r2_passed);
        if is_r2_broken && self.scenario.flaw != Flaw::Hangs && self.processes.contains(&sha("r2")) {
            self.processes.retain(|running| *running != sha("r2"));
            self.machine.exited(&sha("r2"), &exit(1), self.now);
            return true;
        }
        self.machine.tick(self.now);
        let is_due = self.machine.probe_due_ms().is_some_and(|due_ms| due_ms <= self.now);
        let Some(probe) = self.machine.probe().filter(|_| is_due) else { return false };
        // A probe does not know versions: a half-installed machine passes it.
        let is_r2 = if self.machine.is_service() { probe.sha256 == sha("r2") } else { self.software == "r2" };
        if is_r2 && is_r2_broken {
            self.machine.probe_failed(&probe, self.now, "", self.now);
            return true;
        }
        let was_updating = self.machine.state.update.as_ref().is_some_and(|update| update.phase.is_begun());
        self.machine.probe_passed(&probe, self.now);
        if was_updating && self.machine.state.update.is_none() {
            let is_there = self.processes.contains(&probe.sha256) || sha(&self.software) == probe.sha256;
            assert!(is_there, "{} succeeds, but is not on the machine", probe.target.name());
            self.has_r2_passed |= is_r2;
        }
        true
    }

    /// Performs the download, report or check that is due.
    fn exchange(&mut self) -> Result<bool, Down> {
        if let Some(sha256) = self.machine.download().map(|update| update.artifact.sha256.clone()) {
            self.machine.download_begins(self.now);
            self.step()?;
            self.machine.downloaded(&sha256, self.now);
        } else if let Some(batch) = self.machine.batch(self.now) {
            for event in &batch.0 {
                let earlier = self.cluster.events.insert(event.event_id.clone(), event.clone());
                assert!(earlier.is_none_or(|earlier| earlier == *event), "one id for two events: {event:?}");
            }
            self.step()?;
            self.machine.report_succeeded(&batch);
        } else if let Some(context) = self.machine.due_check(self.now) {
            let response = CheckResponse { retry_after_s: 20, ..self.cluster.respond(&context, self.scenario.remedy) };
            self.step()?;
            self.machine.check_succeeded(&context, &response, self.now);
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    fn dir(&self) -> DataDir {
        DataDir::new(Arc::new(self.vfs.clone()), PathBuf::from("/agent"))
    }

    /// A save has two steps: in the middle of its disk operations, and after them.
    fn save(&mut self) -> Result<(), Down> {
        if self.machine.state == self.saved && self.machine.is_writable() {
            return Ok(());
        }
        self.machine.saving(self.now);
        if self.step().is_err() {
            self.vfs.cut_power_after(1 + self.random.u64() % 6);
            drop(self.dir().save(&self.machine.state));
            return Err(Down);
        }
        self.vfs.set_capacity((self.full_for > 0).then_some(0));
        self.full_for = self.full_for.saturating_sub(1);
        if self.dir().save(&self.machine.state).is_ok() {
            self.saved = self.machine.state.clone();
            self.machine.save_succeeded();
        } else {
            self.machine.save_failed();
        }
        self.step()
    }

    /// A point at which the agent can be interrupted.
    fn step(&mut self) -> Result<(), Down> {
        self.steps += 1;
        match self.interruptions.get(&self.steps) {
            Some(Interruption::Kill | Interruption::PowerLoss) => return Err(Down),
            Some(Interruption::FullDisk) => self.full_for = 1 + self.random.u64() % 20,
            None => {}
        }
        Ok(())
    }

    /// Starts the next agent. Services survive a kill.
    fn restart(&mut self) {
        if self.interruptions[&self.steps] == Interruption::PowerLoss {
            (self.vfs, self.boots) = (self.vfs.crash(self.random.u64()), self.boots + 1);
            self.processes.clear();
        } else {
            self.vfs = self.vfs.kill();
        }
        self.now += 1_000;
        drop(self.dir().lock());
        self.saved = self.dir().load(&self.random).unwrap();
        let observed = Observed { boot: Some(self.boots.to_string()), running: self.processes.clone(), ..Observed::default() };
        self.machine = Machine::restore(self.scenario.rules.clone(), self.saved.clone(), &observed, self.now);
    }
}

/// Interrupts each scenario at each of its steps, and then once more soon afterwards.
fn check(rules: &Rules) {
    let seed = std::env::var("TIDEGATE_SEED").map_or(1, |seed| seed.parse().unwrap());
    let (random, kinds) = (SeededRandom::new(seed), [Interruption::Kill, Interruption::PowerLoss, Interruption::FullDisk]);
    let rules =
        Rules { health_within_ms: 300, confirm_within_ms: 1_000, health_every_ms: rules.health_every_ms * 2, ..rules.clone() };
    eprintln!("TIDEGATE_SEED={seed}");
    for (flaw, remedy, expected) in [
        (Flaw::None, Remedy::Revert, "r2"),
        (Flaw::Crashes, Remedy::Revert, "r1"),
        (Flaw::Hangs, Remedy::Revert, "r1"),
        (Flaw::Hangs, Remedy::Fix, "r3"),
        (Flaw::FailsLater, Remedy::Revert, "r1"),
        (Flaw::FailsLater, Remedy::Fix, "r3"),
    ] {
        let scenario = Scenario { rules: rules.clone(), flaw, remedy };
        let mut undisturbed = World::new(&scenario, seed, BTreeMap::new());
        assert_eq!(undisturbed.run(), expected, "{scenario:?}");
        for (step, kind) in (1..=undisturbed.steps).flat_map(|step| kinds.map(|kind| (step, kind))) {
            let second = (step + 1 + (random.u64() % 30) as u32, kinds[(random.u64() % 3) as usize]);
            let mut world = World::new(&scenario, random.u64(), [(step, kind), second].into());
            let case = format!("TIDEGATE_SEED={seed}: {flaw:?}, {remedy:?}, {:?}", world.interruptions);
            assert_eq!(world.run(), expected, "{case}");
            let (cluster, events) = (&world.cluster, &world.cluster.events);
            assert_eq!(
                (cluster.last_check.runs.as_ref().map(Target::name), &cluster.last_check.unhealthy),
                (Some(expected), &None)
            );
            assert!(cluster.has(&[Kind::Succeeded], expected), "{case}: {events:?}");
            assert!(!cluster.has(&[Kind::Failed, Kind::Crashed], expected), "{case}: {events:?}");
            assert_eq!(cluster.has(&[Kind::Failed, Kind::Crashed], "r2"), flaw != Flaw::None, "{case}: {events:?}");
            let has_never_worked = matches!(flaw, Flaw::Crashes | Flaw::Hangs);
            assert!(!(has_never_worked && cluster.has(&[Kind::Succeeded], "r2")), "{case}: {events:?}");
        }
    }
}

#[test]
fn a_service_ends_on_a_working_version() {
    check(&Rules::new(SERVICE));
}

#[test]
fn a_service_that_starts_beside_the_old_one_ends_on_a_working_version() {
    check(&Rules::new(Mode::Service { is_beside: true }));
}

#[test]
fn an_install_command_ends_on_a_working_version() {
    check(&Rules::new(HOOK));
}

#[test]
fn a_self_update_ends_on_a_working_agent() {
    check(&launcher_rules());
}
