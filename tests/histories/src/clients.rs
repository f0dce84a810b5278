//! Histories in which models of real update clients talk to the real gateway, each in its own protocol and with its own habits.
//!
//! The property: once a device has been in contact, `status`, the device view and `rollback` say what it runs. Before that they may say
//! that they do not know, but nothing false. [`knowledge`] judges it.

mod apps;
mod hawkbit;
mod knowledge;
mod machine;
mod mender;
mod node;
mod omaha;

use std::collections::BTreeSet;

use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tidegate_model::{Command, Digests, ReleaseId, Spec, Transition, Verb};
use tidegate_planning::deployment::NewRelease;
use tidegate_planning::rollback;

use self::knowledge::{Knowledge, Rollback};
use self::machine::{Build, Client, Machine, Turn};
use self::node::{Fault, Node};
use crate::cluster::{Cluster, product, time_of};
use crate::device::Version;
use crate::history::Tick;
use crate::setup::{self, BAKE, OPERATOR};

const HISTORIES: u64 = 300;
/// Long enough for every client to finish what it has begun, and to take the way back.
const CALM_TICKS: Tick = 14;

#[derive(Clone, Copy, Debug)]
enum Step {
    Deploy(Build),
    Pause,
    Rollback,
    /// A device is reset to the factory image.
    Reflash(usize),
    Wait(Tick),
}

struct Play<'n> {
    node: &'n Node,
    dice: ChaCha8Rng,
    machines: Vec<Machine>,
    /// By minor version.
    builds: Vec<Build>,
    newest: Option<(ReleaseId, Version)>,
    knowledge: Knowledge,
    now: Tick,
    /// What has happened to each client, for the coverage.
    seen: BTreeSet<(Client, &'static str)>,
}

fn steps(dice: &mut ChaCha8Rng) -> Vec<Step> {
    let mut steps = vec![Step::Wait(dice.random_range(0..4))];
    for _ in 0..dice.random_range(1..=3) {
        let build = [Build::Good, Build::Good, Build::FailsToInstall, Build::FailsToBoot].choose(dice);
        steps.extend([Step::Deploy(*build.expect("it is not empty")), Step::Wait(dice.random_range(1..10))]);
        let reflash = Step::Reflash(dice.random_range(0..Client::ALL.len()));
        for (step, percent) in [(Step::Pause, 25), (reflash, 25), (Step::Rollback, 60)] {
            if dice.random_ratio(percent, 100) {
                steps.extend([step, Step::Wait(dice.random_range(0..6))]);
            }
        }
    }
    steps
}

/// The one file of a version, with what every protocol needs.
fn file(version: Version) -> tidegate_model::Artifact {
    tidegate_model::Artifact {
        name: format!("app-{version}.swu"),
        url: Some(format!("https://downloads.example/app-{version}.swu")),
        digests: Digests { md5: Some("ab".repeat(16)), sha1: Some("ab".repeat(20)), sha512: Some("ab".repeat(64)) },
        signature: Some("c2lnbmVk".to_owned()),
        ..setup::file(version.minor as usize, Some(&format!("any;built_at={}", 1_700_000_000 + version.minor)))
    }
}

fn cluster(seed: u64) -> Cluster {
    let mut cluster = Cluster::new(seed, None);
    let mut documents = setup::documents(&[
        "kind: product, id: app, public: true, default_cohort: stable, allow_unregistered: true, version_scheme: semver"
            .to_owned(),
        "kind: cohort, id: stable, product: app".to_owned(),
        "kind: bundle, id: app-1.0.0, product: app, version: 1.0.0".to_owned(),
        "kind: release, id: app-1.0.0, product: app, cohort: stable, bundle: app-1.0.0, version: 1.0.0, adopt: completed"
            .to_owned(),
    ]);
    if let Spec::Bundle(bundle) = &mut documents[2].spec {
        bundle.artifacts = vec![file(Version::default())];
    }
    cluster.write(OPERATOR, Command::Apply(documents)).expect("the setup is valid");
    cluster
}

/// Returns what has happened to each client, or the violation with the transcript.
async fn play(seed: u64, fault: Option<Fault>) -> Result<BTreeSet<(Client, &'static str)>, String> {
    let (node, mut dice) = (Node::new(cluster(seed), fault), ChaCha8Rng::seed_from_u64(seed));
    let (steps, machines) = (steps(&mut dice), Client::ALL.map(|client| Machine::new(client, dice.random())).into());
    let (builds, knowledge) = (vec![Build::Good], Knowledge::new());
    let mut play = Play { node: &node, dice, machines, builds, newest: None, knowledge, now: 0, seen: BTreeSet::new() };
    match node.serving(play.run(&steps)).await {
        Ok(()) => Ok(play.seen),
        Err((key, violation)) => Err(format!("seed {seed}: {key}: {violation}\n{}", node.transcript(&key))),
    }
}

impl Play<'_> {
    async fn run(&mut self, steps: &[Step]) -> knowledge::Verdict {
        for step in steps {
            self.node.pass_a_second();
            match *step {
                Step::Wait(ticks) => self.wait(ticks, false).await?,
                Step::Deploy(build) => self.deploy(build),
                Step::Pause => self.pause(),
                Step::Rollback => self.roll_back(),
                Step::Reflash(index) => self.machines[index].reflash(self.node),
            }
            self.knowledge.judge(&self.node.cluster(), &self.machines)?;
        }
        self.wait(CALM_TICKS, true).await?;
        self.knowledge.judge_end(&self.node.cluster(), &self.machines, &self.builds)
    }

    async fn wait(&mut self, ticks: Tick, is_calm: bool) -> knowledge::Verdict {
        for _ in 0..ticks {
            self.now += 1;
            self.node.run_until(time_of(self.now)).await;
            for index in 0..self.machines.len() {
                let mut chance = |percent| self.dice.random_ratio(percent, 100) && !is_calm;
                let (is_offline, restarts, loses_download) = (chance(20), !chance(40), chance(10));
                let turn = Turn { node: self.node, builds: &self.builds, is_offline, restarts, loses_download };
                let machine = &mut self.machines[index];
                machine.wake(&turn).await;
                self.node.deliver_sightings().await;
                self.seen.extend(machine.happened.drain(..).map(|what| (machine.client, what)));
                self.knowledge.judge_download(machine)?;
            }
            self.knowledge.judge(&self.node.cluster(), &self.machines)?;
        }
        Ok(())
    }

    fn deploy(&mut self, build: Build) {
        let version = Version { minor: self.builds.len() as u32, ..Version::default() };
        self.builds.push(build);
        let wanted = NewRelease {
            bake: Some(BAKE),
            supersede: true,
            ..NewRelease::new(product(), &version.to_string(), vec![file(version)])
        };
        let plan = self.node.cluster().plan(&wanted.into()).expect("a new version can be deployed");
        self.node.cluster().write(OPERATOR, plan.command.expect("it is new")).expect("the plan is valid");
        self.node.note("", &format!("deploy {version} ({build:?})"));
        (self.newest, self.knowledge.rollback) = (Some((plan.release, version)), None);
    }

    fn pause(&mut self) {
        let Some((release, _)) = &self.newest else { return };
        let result = self.node.cluster().write(OPERATOR, Command::Transition(Transition::new(release.clone(), Verb::Pause)));
        self.node.note("", &format!("pause {release}: {:?}", result.map_err(|rejection| rejection.code)));
    }

    fn roll_back(&mut self) {
        let Some((release, bad)) = self.newest.take() else { return };
        let catalog = self.node.cluster().state.catalog().clone();
        let plan = rollback::plan(&catalog, &catalog.releases()[&release].body, &rollback::Options::default());
        let (Ok(way), Some(command)) = (plan.way_back, plan.command) else { return };
        self.node.cluster().write(OPERATOR, command).expect("the plan is valid");
        let to = Version::parse(catalog.releases()[&way.target].body.version.as_ref().expect("it has a version").as_str());
        self.node.note("", &format!("rollback {release} to {to}"));
        self.knowledge.withdrawn.insert(bad);
        self.knowledge.rollback = Some(Rollback { release, to, releases: way.releases });
    }
}

#[tokio::test(start_paused = true)]
async fn what_the_cluster_says_of_each_client_is_true() {
    let (mut seen, mut failures) = (BTreeSet::new(), Vec::new());
    for seed in 1..=HISTORIES {
        match play(seed, None).await {
            Ok(happened) => seen.extend(happened),
            Err(failure) => failures.push(failure),
        }
    }
    failures.sort_by_key(String::len);
    assert!(failures.is_empty(), "\n{}", failures.join("\n\n"));
    for client in Client::ALL {
        let expected = ["updates"].into_iter().chain(client.can_go_back().then_some("goes back")).chain(client.habit());
        expected.for_each(|what| assert!(seen.contains(&(client, what)), "in no history, {client:?} {what}"));
    }
}

#[tokio::test(start_paused = true)]
async fn each_planted_fault_is_found() {
    for fault in [Fault::UnknownVersionsAreIgnored, Fault::DamageIsIgnored, Fault::OffersAreNotRecorded] {
        let mut seeds = 1..=HISTORIES;
        while play(seeds.next().unwrap_or_else(|| panic!("{fault:?} goes unnoticed")), Some(fault)).await.is_ok() {}
    }
}
