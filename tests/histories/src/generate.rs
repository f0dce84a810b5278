//! Draws a history from a seed. Each feature is on in half of the histories.

use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use crate::history::{Action, Build, Env, Feature, Group, History, Quality, Ring, Scope, Step, Which};

pub fn history(seed: u64) -> History {
    let mut history = without_shares(seed);
    history.features.extend(seed.is_multiple_of(2).then_some(Feature::Shares));
    history
}

pub fn without_shares(seed: u64) -> History {
    let (mut history, mut dice) = (without_late_failures(seed), Dice(ChaCha8Rng::seed_from_u64(seed.rotate_left(32) ^ 4)));
    let is_good =
        |step: &Step| matches!(step, Step::Deploy { ring: Ring::Stable, build: Build { quality: Quality::Good, .. }, .. });
    if let Some(deploy) = history.steps.iter().position(is_good).filter(|_| history.has(Feature::Latecomers) && dice.percent(40))
    {
        let quality = dice.pick(&[Quality::Bricks, Quality::BricksMidway, Quality::CutsOff, Quality::RollsBack]);
        let at = dice.0.random_range(deploy + 1..=history.steps.len());
        history.steps.splice(at..at, [Step::Wait(16), Step::Spoil(quality), Step::Arrive, Step::Wait(16)]);
    }
    history.features.extend(dice.percent(50).then_some(Feature::Images));
    history
}

fn without_late_failures(seed: u64) -> History {
    let (mut history, mut dice) = (without_limits(seed), Dice(ChaCha8Rng::seed_from_u64(seed.rotate_left(32) ^ 3)));
    history.features.extend([Feature::Limits, Feature::Metrics].into_iter().filter(|_| dice.percent(50)));
    let has_metrics = history.has(Feature::Metrics);
    for step in history.steps.iter_mut().filter(|_| has_metrics) {
        if let Step::Deploy { ring: Ring::Stable | Ring::Beta, build, .. } = step
            && build.quality != Quality::Good
            && dice.percent(30)
        {
            build.quality = Quality::Bloats;
        }
    }
    // Only a large fleet has a control group for such a release, and a small environment could be left without any device.
    let first = history.steps.iter().position(|step| matches!(step, Step::Deploy { .. }));
    if let Some(first) = first.filter(|_| !history.has(Feature::Environments))
        && let Step::Deploy { ring: Ring::Stable, build, .. } = &mut history.steps[first]
        && matches!(build.quality, Quality::Bricks | Quality::BricksSilently | Quality::CutsOff)
        && dice.percent(60)
    {
        (build.quality, history.devices) = (Quality::CutsOffLater, 110);
        history.steps.insert(first + 1, Step::Wait(12));
    }
    history
}

fn without_limits(seed: u64) -> History {
    let (mut history, mut dice) = (without_queries(seed), Dice(ChaCha8Rng::seed_from_u64(seed.rotate_left(32) ^ 2)));
    if dice.percent(50) {
        history.features.insert(Feature::Queries);
        for step in &mut history.steps {
            if let Step::Deploy { ring: Ring::Stable, build, .. } = step
                && build.quality != Quality::Good
                && dice.percent(60)
            {
                build.quality = Quality::LeaksMemory;
            }
        }
    }
    history
}

pub fn without_queries(seed: u64) -> History {
    let (mut history, mut dice) = (without_rollbacks(seed), Dice(ChaCha8Rng::seed_from_u64(seed.rotate_left(32) ^ 1)));
    if dice.percent(50) {
        history.features.insert(Feature::Rollbacks);
        history.steps = history.steps.iter().flat_map(|step| dice.with_rollback(*step)).collect();
        // Whatever has happened, a rollback and a fix must work.
        let (ring, build) = (dice.ring(&history), Build { quality: Quality::Good, has_arm_file: true });
        let rollback = Step::Act(Action::Rollback { is_approved: true }, Which { ring, age: 0 });
        let fix = Step::Deploy { ring, to: None, build, supersede: true };
        history.steps.extend([rollback, Step::Wait(3), fix].into_iter().take(dice.pick(&[1, 3])));
    }
    for step in &mut history.steps {
        if let Step::Deploy { build, .. } | Step::Hotfix(build) = step
            && build.quality != Quality::Good
            && dice.percent(20)
        {
            build.quality = Quality::CutsOff;
        }
    }
    history
}

/// Rollbacks and later kinds of fault have dice of their own, so that the seeds of rare histories keep their meaning.
pub fn without_rollbacks(seed: u64) -> History {
    let mut dice = Dice(ChaCha8Rng::seed_from_u64(seed));
    let features = Feature::ALL.into_iter().filter(|feature| *feature < Feature::Rollbacks && dice.percent(50)).collect();
    let mut history = History { seed, features, devices: dice.pick(&[5, 30, 30, 45, 45, 45, 60, 110]), steps: Vec::new() };
    let first_deploy = dice.pick(&[0, 0, 1, 2]);
    let mut sequels = Vec::new();
    for index in 0..dice.0.random_range(3..=10) {
        let mut steps = std::iter::repeat_with(|| match sequels.pop_if(|_| index != first_deploy && dice.percent(50)) {
            Some(sequel) => sequel,
            None if index == first_deploy => dice.deploy(&history),
            None => dice.step(&history),
        });
        let step = steps.find(|step| history.allows(*step));
        sequels.extend(step.and_then(|step| dice.sequel(step)));
        history.steps.extend(step);
        history.steps.extend(Some(dice.pick(&[0, 0, 1, 1, 2, 3, 5, 8, 16, 24])).filter(|ticks| *ticks > 0).map(Step::Wait));
    }
    history
}

struct Dice(ChaCha8Rng);

impl Dice {
    fn step(&mut self, history: &History) -> Step {
        let ticks = self.pick(&[2, 6, 20, 45]);
        match self.0.random_range(0..100) {
            0..18 => self.deploy(history),
            18..26 => Step::Widen(self.pick(&[None, Some(Env::Prod), Some(Env::Prod), Some(Env::Test)])),
            26..29 => Step::Hotfix(self.build()),
            29..37 => Step::Promote { is_low_level: self.percent(50) },
            37..55 => Step::Act(self.action(), self.which(history)),
            55..65 => {
                let scopes = [Scope::Product, Scope::Cohort(self.ring(history)), Scope::Devices(self.group())];
                let only = self.percent(50).then(|| self.which(history));
                Step::Freeze { scope: self.pick(&scopes), only, ticks: self.percent(70).then_some(ticks) }
            }
            65..68 => Step::Pin(self.group()),
            68..71 => Step::Lift,
            71..77 => Step::Register(self.group()),
            77..81 => Step::Move(self.group(), self.pick(&history.rings())),
            81 => Step::Apply,
            82..85 => Step::Backup,
            85 => Step::Restore,
            86 => Step::ChangeLeader,
            87..93 => Step::Arrive,
            93..96 => Step::CutEdge(ticks),
            _ => Step::RefuseReports(ticks.min(6)),
        }
    }

    fn with_rollback(&mut self, mut step: Step) -> Vec<Step> {
        match &mut step {
            Step::Act(action @ (Action::Undo | Action::UndoAndRevert { .. }), _) if self.percent(70) => {
                *action = Action::Rollback { is_approved: self.percent(70) };
            }
            Step::Deploy { build, .. } | Step::Hotfix(build) if build.quality != Quality::Good && self.percent(60) => {
                build.quality = Quality::BreaksService;
            }
            _ => {} // The others stay.
        }
        let is_repeated = matches!(step, Step::Act(Action::Rollback { .. }, _)) && self.percent(30);
        vec![step; 1 + usize::from(is_repeated)]
    }

    /// What usually follows a step. Independent draws would rarely find these pairs.
    fn sequel(&mut self, step: Step) -> Option<Step> {
        match step {
            Step::Deploy { ring: Ring::Beta, .. } => Some(Step::Promote { is_low_level: self.percent(50) }),
            Step::Deploy { to: Some(Env::Test), .. } => Some(Step::Widen(Some(Env::Prod))),
            // A deployment to one environment splits it off the rollout before.
            Step::Deploy { to: Some(Env::Prod), .. } => {
                Some(Step::Act(Action::UndoAndRevert { is_approved: true }, Which { ring: Ring::Stable, age: 1 }))
            }
            Step::Act(Action::Pause, which) => Some(Step::Act(Action::Resume, which)),
            Step::Act(Action::Disable, which) => Some(Step::Act(Action::Enable, which)),
            Step::Act(Action::UndoAndRevert { .. }, _) => Some(Step::Hotfix(self.build())),
            Step::CutEdge(_) => Some(Step::Act(self.action(), Which::NEWEST_STABLE)),
            Step::Freeze { ticks: None, .. } | Step::Pin(_) => Some(Step::Lift),
            Step::Backup => Some(Step::Restore),
            Step::Restore => Some(Step::Act(Action::Resume, Which::NEWEST_STABLE)),
            _ => None, // The others stand alone.
        }
    }

    fn deploy(&mut self, history: &History) -> Step {
        let ring = self.ring(history);
        let is_targeted = ring == Ring::Stable && history.has(Feature::Environments) && self.percent(80);
        Step::Deploy { ring, to: is_targeted.then(|| self.pick(&Env::ALL)), build: self.build(), supersede: self.percent(50) }
    }

    fn build(&mut self) -> Build {
        let bad = [Quality::Bricks, Quality::BricksSilently, Quality::RollsBack, Quality::WorksOnBench];
        Build { quality: if self.percent(60) { Quality::Good } else { self.pick(&bad) }, has_arm_file: self.percent(50) }
    }

    fn action(&mut self) -> Action {
        use Action::{Advance, Disable, Pause, Recall, Resume, Undo};
        let revert = Action::UndoAndRevert { is_approved: self.percent(60) };
        self.pick(&[Pause, Pause, Pause, Resume, Disable, Undo, revert, revert, Recall, Advance])
    }

    fn which(&mut self, history: &History) -> Which {
        Which { ring: self.ring(history), age: usize::from(self.percent(15)) }
    }

    /// A ring that the operator deploys to.
    fn ring(&mut self, history: &History) -> Ring {
        Some(self.pick(&history.rings())).filter(|ring| *ring != Ring::Mirror && self.percent(80)).unwrap_or(Ring::Stable)
    }

    fn group(&mut self) -> Group {
        self.pick(&[Group::Bench, Group::LargeSite, Group::SmallSites, Group::EveryThird])
    }

    fn percent(&mut self, percent: u32) -> bool {
        self.0.random_ratio(percent, 100)
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        *choices.choose(&mut self.0).expect("callers pass at least one")
    }
}
