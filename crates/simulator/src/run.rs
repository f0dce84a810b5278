//! One rollout from its publication to its end.

use rand::SeedableRng as _;
use rand_chacha::ChaCha8Rng;
use tidegate_machine::stages;
use tidegate_model::{Basis, CellState, Exposure, Policy, Ppm, Rollout, RolloutState, Span, Stage, StageState, Timestamp, Verb};

use crate::cluster::{Cluster, SimulationError};
use crate::devices::{Devices, sample_binomial};
use crate::fleet::{Fleet, Group};

/// Simulation ticks per check interval.
const TICKS_PER_INTERVAL: u64 = 60;
/// Virtual time after which an unfinished rollout counts as waiting.
const DAYS_MAX: u64 = 366;
/// When every simulation begins.
const START: Timestamp = Timestamp::from_secs(1_767_225_600);

/// The inputs of a simulation.
#[derive(Clone, Debug)]
pub struct Run {
    /// The policy. Its trigger does not matter: the release is published at once.
    pub policy: Policy,
    /// The fleet.
    pub fleet: Fleet,
    /// Share of installations that fail for other reasons than the release.
    pub background_failures: Ppm,
    /// The random seed.
    pub seed: u64,
}

/// How a rollout ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    /// It reached all targeted devices.
    Everybody,
    /// It was stopped, for this reason.
    Stopped(String),
    /// It is blocked on an operator, or on evidence that never arrives.
    Waits(String),
}

/// The rollout at one instant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Point {
    /// Time since the publication.
    pub after: Span,
    /// Name of the stage.
    pub stage: String,
    /// Admitted devices.
    pub admitted: u64,
    /// Devices that were offered the release.
    pub reached: u64,
    /// Of these, devices that it breaks.
    pub harmed: u64,
}

/// The result of a simulation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// How it ended.
    pub ending: Ending,
    /// The timeline, with a point per change.
    pub points: Vec<Point>,
    /// Values of attributes that the release was held from.
    pub held: Vec<(String, String)>,
    /// What an operator had to do.
    pub manual_actions: Vec<String>,
}

impl Report {
    /// The rollout at its end.
    #[must_use]
    pub fn last(&self) -> &Point {
        self.points.last().expect("a rollout begins with a point")
    }
}

/// Simulates a rollout to its end. Approvals are automatic, and a stage without a gate advances once its devices have reported.
///
/// # Errors
/// The policy cannot be applied.
pub fn play(run: &Run) -> Result<Report, SimulationError> {
    let mut reports = play_together(std::slice::from_ref(run))?;
    Ok(reports.remove(0))
}

/// Simulates concurrent rollouts on one fleet: devices broken by one also fail in the others.
///
/// # Errors
/// A policy cannot be applied.
pub fn play_together(runs: &[Run]) -> Result<Vec<Report>, SimulationError> {
    let mut plays: Vec<(Simulation, Option<Ending>)> = Vec::new();
    for run in runs {
        plays.push((Simulation::begin(run)?, None));
    }
    // Advance the run with the earliest clock.
    while let Some((place, _)) =
        plays.iter().enumerate().filter(|(_, (_, ending))| ending.is_none()).min_by_key(|(_, (play, _))| play.now)
    {
        let others = plays.iter().enumerate().filter(|(other, _)| *other != place);
        let broken: f64 = others.map(|(_, (play, _))| play.broken_share()).sum();
        let (play, ending) = &mut plays[place];
        *ending = play.step(&runs[place], broken)?;
    }
    Ok(plays.into_iter().filter_map(|(play, ending)| Some(play.report(ending?))).collect())
}

struct Simulation {
    cluster: Cluster,
    devices: Vec<Devices>,
    rng: ChaCha8Rng,
    now: Timestamp,
    points: Vec<Point>,
    manual_actions: Vec<String>,
}

impl Simulation {
    fn begin(run: &Run) -> Result<Self, SimulationError> {
        let mut cluster = Cluster::new(&run.policy, run.seed, START)?;
        cluster.act("operator", Verb::Publish { supersede: false, insert_unphased: false }, None, START)?;
        let devices = run.fleet.groups.iter().cloned().map(Devices::new).collect();
        let rng = ChaCha8Rng::seed_from_u64(run.seed);
        let mut play = Self { cluster, devices, rng, now: START, points: Vec::new(), manual_actions: Vec::new() };
        play.admit(run);
        play.record_point();
        Ok(play)
    }

    /// The share of the fleet that the release has broken.
    fn broken_share(&self) -> f64 {
        let sum = |count: fn(&Devices) -> u64| self.devices.iter().map(count).sum::<u64>() as f64;
        sum(|devices| devices.harmed) / sum(|devices| devices.group.devices).max(1.0)
    }

    /// Advances one tick and returns the ending, if any. `broken` is the share of devices broken by other rollouts.
    fn step(&mut self, run: &Run, broken: f64) -> Result<Option<Ending>, SimulationError> {
        self.cluster.run_controller(&self.devices, self.now)?;
        self.admit(run);
        self.record_point();
        let rollout = self.cluster.rollout().rollout().clone();
        if rollout.state != RolloutState::Active {
            return Ok(Some(match rollout.state {
                RolloutState::Completed => Ending::Everybody,
                _ => Ending::Stopped(rollout.reason), // Paused or withdrawn. In a simulation, only a gate does that.
            }));
        }
        let Some(next) = self.next_instant(run) else { return self.act_as_operator(&rollout) };
        if next.since(START) > Span::from_days(DAYS_MAX) {
            return Ok(Some(Ending::Waits(format!("still running after {DAYS_MAX} days"))));
        }
        let held = tidegate_controller::held_values(self.cluster.state.catalog(), &self.cluster.release);
        let background_rate = f64::from(run.background_failures.get()) / 1e6 + broken;
        for devices in &mut self.devices {
            let is_held = held.iter().any(|(name, value)| devices.group.attributes.get(name) == Some(value));
            let offers = (!is_held).then_some(background_rate);
            devices.advance((self.now, next), rollout.stage_index, offers, &run.fleet, &mut self.rng);
        }
        self.now = next;
        Ok(None)
    }

    /// The next tick; `None` if nothing is pending.
    fn next_instant(&self, run: &Run) -> Option<Timestamp> {
        let due = self.cluster.next_due(&self.devices, self.now);
        if self.devices.iter().any(Devices::is_busy) {
            let tick = Span::from_millis((run.fleet.check_interval.as_millis() / TICKS_PER_INTERVAL).clamp(1_000, 600_000));
            return Some(due.map_or(self.now.plus(tick), |due| due.min(self.now.plus(tick))));
        }
        let rollout = self.cluster.rollout();
        let stage = rollout.stage()?;
        let soaked = match stage.exposure {
            Exposure::Proven(proven) => {
                self.devices.iter().filter_map(|devices| devices.next_soaked(proven.soak, self.now)).min()
            }
            Exposure::All | Exposure::Percent { .. } | Exposure::Count(_) | Exposure::Tags(_) | Exposure::Ramp(_) => None,
        };
        let deadline = stage.gate.as_ref().and_then(|gate| gate.deadline);
        let silent = self.devices.iter().flat_map(|devices| devices.silent_since.keys());
        let overdue =
            deadline.and_then(|deadline| silent.map(|(since, _)| since.plus(deadline)).filter(|at| *at > self.now).min());
        due.into_iter().chain(soaked).chain(overdue).min()
    }

    /// Approves or advances an idle rollout, or ends the run.
    fn act_as_operator(&mut self, rollout: &Rollout) -> Result<Option<Ending>, SimulationError> {
        let view = self.cluster.rollout();
        let (release, policy) = (view.release(), &view.policy);
        let name = view.stage().map(|stage| stage.name.clone()).unwrap_or_default();
        let has_finished = stages::last_stage_has_passed(release, policy, self.now);
        let gate = view.stage().and_then(|stage| stage.gate.clone());
        if has_finished {
            return Ok(Some(Ending::Everybody));
        }
        if rollout.stage_state == StageState::AwaitingApproval {
            let number = rollout.approvals.len() + 1;
            self.manual_actions.push(format!("approval {number} of stage {name}"));
            self.cluster.act(&format!("person-{number}"), Verb::Approve { by: None, device: None }, None, self.now)?;
            return Ok(None);
        }
        if gate.is_some() {
            return Ok(Some(Ending::Waits(format!("stage {name} does not pass its gate"))));
        }
        let domain = rollout.cells.iter().find(|(_, cell)| cell.state != CellState::Passed).map(|(value, _)| value.clone());
        self.manual_actions
            .push(domain.as_ref().map_or(format!("advance of stage {name}"), |domain| format!("advance of domain {domain}")));
        self.cluster.act("operator", Verb::Advance { domain }, Some("all devices have reported"), self.now)?;
        Ok(None)
    }

    /// Admits devices for all stages reached so far.
    fn admit(&mut self, run: &Run) {
        let view = self.cluster.rollout();
        let (release, rollout, now) = (view.release().clone(), view.rollout().clone(), self.now);
        if rollout.state != RolloutState::Active || rollout.waits_for_trigger(now) {
            return;
        }
        let reached = usize::try_from(rollout.stage_index).unwrap_or(usize::MAX).saturating_add(1);
        for (index, stage) in run.policy.stages.iter().enumerate().take(reached) {
            let passed = rollout.passed.get(index);
            let exposure = passed.map_or(&stage.exposure, |passed| &passed.exposure);
            let is_selected =
                |group: &Group| stage.selector.matches(group) && (passed.is_some() || is_open(stage, &rollout, group));
            let mut members: Vec<&mut Devices> = self.devices.iter_mut().filter(|devices| is_selected(&devices.group)).collect();
            let known: u64 = members.iter().map(|devices| devices.group.devices).sum();
            let roster_size = match exposure {
                Exposure::Tags(tags) => {
                    members.retain(|devices| !devices.group.tags.is_disjoint(tags));
                    None
                }
                Exposure::Count(count) => Some(u64::from(*count)),
                Exposure::Percent { share, basis: Basis::Roster } => Some((known * u64::from(share.get())).div_ceil(1_000_000)),
                Exposure::Proven(proven) => {
                    let healthy = members.iter().map(|devices| devices.healthy_for(proven.soak, now)).sum();
                    Some(u64::from(proven.roster_size(healthy)))
                }
                Exposure::All | Exposure::Percent { basis: Basis::Hash, .. } | Exposure::Ramp(_) => None,
            };
            match roster_size {
                Some(roster_size) => fill(&mut members, roster_size, now, run.fleet.check_interval, &mut self.rng),
                None => {
                    let share = release.share(exposure, now).unwrap_or(Ppm::EVERYBODY);
                    members
                        .iter_mut()
                        .for_each(|devices| devices.admit_share(share, now, run.fleet.check_interval, &mut self.rng));
                }
            }
        }
    }

    fn record_point(&mut self) {
        let sum = |count: fn(&Devices) -> u64| self.devices.iter().map(count).sum();
        let point = Point {
            after: self.now.since(START),
            stage: self.cluster.rollout().stage().map(|stage| stage.name.clone()).unwrap_or_default(),
            admitted: sum(|devices| devices.admitted),
            reached: sum(|devices| devices.reached),
            harmed: sum(|devices| devices.harmed),
        };
        let is_unchanged = |last: &Point| Point { after: last.after, ..point.clone() } == *last;
        if !self.points.last().is_some_and(is_unchanged) {
            self.points.push(point);
        }
    }

    fn report(self, ending: Ending) -> Report {
        let held = tidegate_controller::held_values(self.cluster.state.catalog(), &self.cluster.release);
        let Self { mut points, manual_actions, now, .. } = self;
        // The end is a point of its own, whether or not something changed then.
        let last = points.last().cloned().map(|last| Point { after: now.since(START), ..last });
        points.extend(last.filter(|last| points.last() != Some(last)));
        Report { ending, points, held, manual_actions }
    }
}

fn is_open(stage: &Stage, rollout: &Rollout, group: &Group) -> bool {
    let Some(domains) = &stage.domains else { return true };
    let cell = group.attributes.get(&domains.key).and_then(|value| rollout.cells.get(value));
    rollout.all_cells_passed()
        || cell.is_some_and(|cell| matches!(cell.state, CellState::Open | CellState::Settled | CellState::Passed))
}

/// Fills a roster up to `roster_size`, sampling across the groups.
fn fill(members: &mut [&mut Devices], roster_size: u64, now: Timestamp, check_interval: Span, rng: &mut ChaCha8Rng) {
    let mut new = roster_size.saturating_sub(members.iter().map(|devices| devices.admitted).sum());
    let mut left: u64 = members.iter().map(|devices| devices.group.devices - devices.admitted).sum();
    for devices in members {
        let own = devices.group.devices - devices.admitted;
        // The last non-empty group takes the remainder.
        let joining = if left == 0 { 0 } else { sample_binomial(rng, new, own as f64 / left as f64) }.min(own);
        devices.admit(joining, now, check_interval);
        new -= joining;
        left -= own;
    }
}
