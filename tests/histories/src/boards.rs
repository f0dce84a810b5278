//! Histories in which separate jobs release boards, with numbered versions or code names.
//!
//! The main oracle knows one release per version and ring, so these have their own: what happens to one board never affects another.

use std::collections::{BTreeMap, BTreeSet};

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tidegate_fleet::EventKind;
use tidegate_machine::Code;
use tidegate_model::{Command, Transition, TrustChange, Verb};
use tidegate_planning::deployment::{Intent, NewRelease};
use tidegate_planning::rollback::{self, Options};

use crate::cluster::{Cluster, product, release_id, time_of};
use crate::device::{self, BOARDS, Device, Life, Offer, Version};
use crate::history::{BAKE_TICKS, Feature, History, Tick};
use crate::oracle::{FIRST, PER_PROVEN};
use crate::setup::{self, BAKE, OPERATOR, REVIEWER};

const HISTORIES: u64 = 60;
const FEATURES: [Feature; 3] = [Feature::Review, Feature::Windows, Feature::ScopedRoles];

/// What the operator knows about the release of one board.
struct Released {
    id: String,
    board: &'static str,
    version: Version,
    is_broken: bool,
    is_paused: bool,
    is_rolled_back: bool,
    offered: BTreeSet<usize>,
    proven: BTreeSet<usize>,
}

struct World {
    cluster: Cluster,
    fleet: Vec<Device>,
    releases: Vec<Released>,
    now: Tick,
    frozen_until: Tick,
}

#[test]
fn each_board_has_its_own_canaries_and_stops() {
    let mut counts = BTreeMap::new();
    for seed in 1..=HISTORIES {
        println!("seed {seed}");
        play(seed).into_iter().for_each(|operation| *counts.entry(operation).or_insert(0) += 1);
    }
    assert!(counts.len() == 6 && counts.values().all(|count| *count >= 5), "{counts:?}");
}

/// Returns the operations that took effect.
fn play(seed: u64) -> BTreeSet<&'static str> {
    let mut dice = ChaCha8Rng::seed_from_u64(seed);
    let features = FEATURES.into_iter().filter(|_| dice.random()).chain([Feature::Images]).collect();
    let history = History { seed, features, devices: [6, 45, 120][dice.random_range(0..3)], steps: Vec::new() };
    let mut world = World {
        cluster: Cluster::new(seed, None),
        fleet: device::fleet(&history),
        releases: Vec::new(),
        now: 0,
        frozen_until: 0,
    };
    // The simulated devices know only the ID of a bundle that all boards share.
    world.fleet.iter_mut().for_each(|device| device.names_bundle = false);
    setup::configure(&mut world.cluster, &history);
    world.register(seed % 3);
    world.wait(1);
    let (mut version, mut done) = (Version { is_named: dice.random(), ..Version::default() }, BTreeSet::new());
    for _ in 0..10 {
        let board = BOARDS[dice.random_range(0..BOARDS.len())];
        let newest =
            world.releases.iter().rposition(|it| it.board == board).filter(|index| !world.releases[*index].is_rolled_back);
        let operation = match (dice.random_range(0..7), newest) {
            (0, Some(index)) => world.pause_or_resume(index),
            (1, Some(index)) => world.roll_back(index),
            (2, Some(_)) => world.freeze(),
            (3 | 4, _) if version.minor > 0 && !world.releases.iter().any(|it| it.board == board && it.version == version) => {
                world.deploy(version, &[board], None);
                "add"
            }
            _ => {
                version.minor += 1;
                let boards = Vec::from_iter(BOARDS.into_iter().filter(|other| *other == board || dice.random()));
                world.deploy(version, &boards, dice.random_ratio(1, 3).then_some(board));
                "deploy"
            }
        };
        println!("{:4} {operation} {board} {version}", world.now);
        done.insert(operation);
        world.wait([0, 1, 3, 12][dice.random_range(0..4)]);
    }
    // A maintenance window opens every 24 ticks.
    let deadline = world.now + 600;
    while let Some(late) = world.late_device() {
        assert!(world.now < deadline, "{late}");
        world.wait(6);
    }
    done
}

impl World {
    fn request(&mut self, command: Command) {
        let before = Vec::from_iter(self.fleet.iter().map(|device| self.cluster.probe(device)));
        let mut result = self.cluster.write(OPERATOR, command.clone());
        // Another board of the version has failed, and the operator insists.
        if result.as_ref().is_err_and(|rejection| rejection.code == Code::GateNotAcknowledged) {
            assert!(self.releases.iter().any(|it| it.is_broken || it.is_rolled_back), "{result:?}");
            result = self.cluster.write(OPERATOR, tidegate_machine::known_failure::acknowledged(command));
        }
        let Err(rejection) = result else { return };
        assert_eq!(rejection.code, Code::ReviewRequired, "{rejection:?}");
        for (device, before) in self.fleet.iter().zip(before).filter(|(_, before)| before.offer().is_none()) {
            assert_eq!(self.cluster.probe(device).offer(), before.offer(), "{} before the approval", device.key);
        }
        let proposal = rejection.current_version.expect("the response names the proposal");
        self.cluster.write(REVIEWER, TrustChange::Approve(proposal).into()).expect("the proposal is valid");
    }

    /// Gives `thirds` of the devices a record, which names the cohort above that of their board.
    fn register(&mut self, thirds: u64) {
        let records = self.fleet.iter().filter(|device| device.index as u64 % 3 < thirds).map(|device| {
            let attributes = device.attributes().map(|(name, value)| format!("{name}: {value}")).join(", ");
            format!("kind: device, id: {}, product: app, attributes: {{{attributes}}}, cohort: stable", device.key)
        });
        let documents = setup::documents(&Vec::from_iter(records));
        if !documents.is_empty() {
            self.request(Command::Apply(documents));
        }
    }

    fn deploy(&mut self, version: Version, boards: &[&'static str], broken: Option<&str>) {
        let file = |(index, board)| setup::file(self.releases.len() + index, Some(&format!("any;board={board}")));
        let files = boards.iter().enumerate().map(file).collect();
        let wanted = NewRelease {
            bake: Some(BAKE),
            supersede: true,
            per_board: true,
            ..NewRelease::new(product(), &version.to_string(), files)
        };
        let plan = self.cluster.plan(&Intent::Release(Box::new(wanted))).expect("the version is new for these boards");
        println!("     {boards:?}, broken: {broken:?}");
        self.request(plan.command.clone().expect("it changes something"));
        for board in boards {
            let own = plan.boards.iter().chain([&plan]).find(|it| it.cohort.as_str() == format!("stable:{board}"));
            let (id, is_broken) = (own.expect("each board has a cohort").release.to_string(), broken == Some(board));
            let (is_paused, is_rolled_back, offered, proven) = Default::default();
            self.releases.push(Released { id, board, version, is_broken, is_paused, is_rolled_back, offered, proven });
        }
    }

    fn pause_or_resume(&mut self, index: usize) -> &'static str {
        let release = &mut self.releases[index];
        // A gate may have stopped a broken release, and resuming that needs an acknowledgement.
        release.is_paused = !release.is_paused || release.is_broken;
        let (name, verb) =
            if release.is_paused { ("pause", Verb::Pause) } else { ("resume", Verb::Resume { acknowledge: false }) };
        let transition = Transition { reason: Some("test".to_owned()), ..Transition::new(release_id(&release.id), verb) };
        if release.is_broken {
            let _already_stopped = self.cluster.write(OPERATOR, Command::Transition(transition));
        } else {
            self.request(Command::Transition(transition));
        }
        name
    }

    fn roll_back(&mut self, index: usize) -> &'static str {
        let (state, board) = (&self.cluster.state, self.releases[index].board);
        let bad = &state.catalog().releases()[&release_id(&self.releases[index].id)].body;
        let plan = rollback::plan(state.catalog(), bad, &Options::default());
        let way_back = plan.way_back.expect("the first version is always on offer");
        println!("     {} goes back to {}", bad.id, way_back.target);
        let undone = way_back.releases;
        self.request(plan.command.expect("it changes something"));
        for release in self.releases.iter_mut().filter(|it| undone.contains(&release_id(&it.id))) {
            assert_eq!(release.board, board, "the rollback reaches {}", release.id);
            release.is_rolled_back = true;
        }
        for device in
            self.fleet.iter().filter(|it| it.board() == board && it.runs == self.releases[index].version && !it.has_window)
        {
            let response = self.cluster.probe(device);
            assert!(
                response.offer().is_some_and(|it| it.version < device.runs),
                "{} gets {response:?} after a rollback",
                device.key
            );
        }
        "rollback"
    }

    /// The hold names the cohort that the boards' cohorts belong to.
    fn freeze(&mut self) -> &'static str {
        self.frozen_until = self.now + 6;
        let terms = format!("hold: freeze, scope: {{cohort: stable}}, until: '{}'", time_of(self.frozen_until));
        self.request(Command::Apply(setup::documents(&[format!("kind: hold, id: freeze, product: app, {terms}")])));
        "freeze"
    }

    fn wait(&mut self, ticks: Tick) {
        for _ in 0..ticks {
            self.now += 1;
            self.cluster.run_until(time_of(self.now)).expect("the controller converges");
            for device in self.fleet.iter().filter(|device| self.now >= device.runs_since + BAKE_TICKS) {
                let own = self.releases.iter_mut().find(|it| it.board == device.board() && it.version == device.runs);
                own.into_iter().for_each(|release| release.proven.extend([device.index]));
            }
            (0..self.fleet.len()).for_each(|index| self.wake(index));
        }
    }

    fn wake(&mut self, index: usize) {
        let device = &mut self.fleet[index];
        let is_own = |release: &Released, offer: &Offer, device: &Device| {
            release.board == device.board() && release.version == offer.version
        };
        if let Life::Installing(offer) = std::mem::replace(&mut device.life, Life::Idle) {
            let is_broken = self.releases.iter().any(|it| is_own(it, &offer, device) && it.is_broken);
            if !is_broken {
                (device.runs, device.runs_since) = (offer.version, self.now);
            }
            return self.cluster.report(
                device,
                &offer,
                if is_broken { EventKind::RolledBackLocally } else { EventKind::Succeeded },
            );
        }
        let Some(offer) = self.cluster.check(device).offer().cloned() else { return };
        let context = format!("{} of {} on {} is offered {offer:?}", device.key, device.board(), device.runs);
        if offer.is_revert {
            assert!(self.releases.iter().any(|it| it.board == device.board() && it.is_rolled_back), "{context}");
        } else {
            let release =
                self.releases.iter_mut().find(|it| is_own(it, &offer, device) && Some(&it.id) == offer.release.as_ref());
            let release = release.unwrap_or_else(|| panic!("{context}, which is not for its board"));
            assert!(offer.version > device.runs, "{context}, a downgrade");
            assert!(
                !release.is_paused && !release.is_rolled_back && self.now >= self.frozen_until,
                "{context}, which is stopped"
            );
            release.offered.insert(index);
            assert!(release.offered.len() <= FIRST + PER_PROVEN * release.proven.len(), "{context}, with too few proven");
        }
        self.cluster.report(device, &offer, EventKind::Rebooting);
        device.life = Life::Installing(offer);
    }

    /// A device that lacks the newest release of its board, although that is good and not stopped.
    fn late_device(&mut self) -> Option<String> {
        self.fleet.iter().find_map(|device| {
            let newest = self.releases.iter().rfind(|it| it.board == device.board())?;
            let is_owed = !newest.is_broken && !newest.is_paused && !newest.is_rolled_back && device.runs != newest.version;
            is_owed.then(|| {
                format!("{} on {} lacks {}: {}", device.key, device.runs, newest.id, self.cluster.status(&newest.id).text)
            })
        })
    }
}
