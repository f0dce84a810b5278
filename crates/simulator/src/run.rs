//! One rollout from its publication to its end.

use tidegate_controller::Controller;
use tidegate_machine::stages;
use tidegate_model::{
    CellState, Command, ControllerStep, DeviceKey, Exposure, Held, HeldCause, Policy, RolloutState, Span, Stage, StageState,
    StepAction, Timestamp, Verb,
};
use tidegate_virtual::Driver;

use crate::cluster::{Cluster, SimulationError};
use crate::devices::Devices;
use crate::fleet::Fleet;
use crate::limits::{
    DURATION_MAX, FINISHED_PERCENT, IDLE_PERIODS_MAX, IDLE_TICKS_PER_UPDATE, REACHED_FOR_LONG_TICKS, TICKS_PER_PERIOD,
};
use crate::report::{Ending, Point, Report};

/// When every simulation begins.
const START: Timestamp = Timestamp::from_secs(1_767_225_600);

/// The inputs of a simulation.
#[derive(Clone, Debug)]
pub struct Run {
    /// The policy. Its trigger does not matter: the release is published at once.
    pub policy: Policy,
    /// The fleet.
    pub fleet: Fleet,
    /// The random seed.
    pub seed: u64,
}

/// Simulates a rollout to its end. An operator approves when asked, and advances a manual stage once its devices have reported.
///
/// # Errors
/// The policy cannot be applied.
pub fn play(run: &Run) -> Result<Report, SimulationError> {
    let run = Run { fleet: run.fleet.of_seed(run.seed), ..run.clone() };
    let mut simulation = Simulation::new(&run)?;
    loop {
        if let Some(ending) = simulation.step()? {
            return Ok(simulation.report(ending));
        }
    }
}

struct Simulation<'a> {
    run: &'a Run,
    cluster: Cluster,
    devices: Devices<'a>,
    /// The devices that the last round of the controller has put on the roster.
    joined: Vec<DeviceKey>,
    points: Vec<Point>,
    manual_actions: Vec<String>,
    holds: Vec<(Span, Held)>,
    held_by: Option<HeldCause>,
}

impl<'a> Simulation<'a> {
    fn new(run: &'a Run) -> Result<Self, SimulationError> {
        let cluster = Cluster::new(Controller::offline(), &run.policy, run.seed, None, START)?;
        Ok(Self {
            run,
            devices: Devices::new(&run.fleet, &cluster, run.seed),
            cluster,
            joined: Vec::new(),
            points: Vec::new(),
            manual_actions: Vec::new(),
            holds: Vec::new(),
            held_by: None,
        })
    }

    /// Runs the controller, then the operator or the devices. Returns the ending, if any.
    fn step(&mut self) -> Result<Option<Ending>, SimulationError> {
        self.converge()?;
        if self.cluster.rollout().rollout().state == RolloutState::Completed && !self.run.fleet.habits.is_typical {
            self.devices.reach_admitted();
        }
        self.record();
        if let Some(ending) = self.ending() {
            return Ok(Some(ending));
        }
        if !self.act_as_operator()? {
            let now = self.next_tick();
            self.cluster.now = now;
            self.devices.advance(&mut self.cluster, now);
        }
        Ok(None)
    }

    fn ending(&mut self) -> Option<Ending> {
        let (view, fleet, totals) = (self.cluster.rollout(), &self.run.fleet, self.devices.totals);
        let has_most = totals.created == fleet.devices() && 100 * totals.updated >= FINISHED_PERCENT * totals.willing;
        match view.rollout().state {
            RolloutState::Active | RolloutState::Completed if fleet.habits.is_typical => {
                // The gate may still stop a bad release before its last devices.
                if has_most && (totals.harmed == 0 || view.rollout().state == RolloutState::Completed) {
                    return Some(Ending::Everybody);
                }
            }
            RolloutState::Active => {}
            RolloutState::Completed => return Some(Ending::Everybody),
            // In a simulation, only a gate pauses or withdraws.
            RolloutState::Draft | RolloutState::Paused | RolloutState::RolledBack => {
                return Some(Ending::Stopped(view.rollout().reason.clone()));
            }
        }
        if !fleet.habits.is_typical
            && self.is_settled()
            && stages::last_stage_has_passed(view.release(), &view.policy, self.cluster.now)
        {
            return Some(Ending::Everybody);
        }
        if self.cluster.now.since(START) > DURATION_MAX {
            return Some(Ending::Waits(format!("still running after {DURATION_MAX}")));
        }
        if self.cluster.now < self.gives_up_at() {
            return None;
        }
        let stage = view.stage().map(|stage| stage.name.clone()).unwrap_or_default();
        Some(Ending::Waits(match self.held_by {
            Some(cause) => format!("stage {stage} is held ({})", cause.as_str()),
            None => format!("stage {stage} does not pass its gate"),
        }))
    }

    /// True if all devices have reported, and no timer of a manual stage is running.
    fn is_settled(&self) -> bool {
        self.devices.agenda.is_idle() && self.manual_timers_end().is_none()
    }

    /// In a manual stage too, silent devices fail and healthy ones admit more only after a timer. `None` if that is over.
    fn manual_timers_end(&self) -> Option<Timestamp> {
        let view = self.cluster.rollout();
        let stage = view.stage().filter(|stage| stage.automatic_gate().is_none())?;
        let has_timers = stage.gate.is_some() || matches!(stage.exposure, Exposure::Proven(_));
        let end = START.plus(self.points.last()?.after).plus(timers(stage)).plus(self.run.fleet.install_in.1);
        (has_timers && end > self.cluster.now).then_some(end)
    }

    /// When a rollout that reaches no further device counts as waiting: well after every timer of the stage and the fleet.
    fn gives_up_at(&self) -> Timestamp {
        let (fleet, view) = (&self.run.fleet, self.cluster.rollout());
        let progressed = self.points.last().map_or(Span::ZERO, |point| point.after);
        let period = fleet.period.max(fleet.check_interval).max(fleet.update_max());
        let timers = view.stage().map_or(Span::ZERO, timers).plus(fleet.fault.after.unwrap_or(Span::ZERO));
        let timers = timers.plus(fleet.habits.power_cut.map(|(_, length)| length).unwrap_or_default());
        // The gate waits this long for growing memory to level off.
        let timers = timers.times(if fleet.habits.memory.is_some() { 1 << tidegate_controller::limits::METRIC_AGES } else { 1 });
        // Roster slots are reassigned more slowly as a stage ages, so the wait grows with it.
        START.plus(progressed.times(2)).plus(period.times(IDLE_PERIODS_MAX)).plus(timers.times(2))
    }

    /// The end of the next tick in which something happens.
    fn next_tick(&mut self) -> Timestamp {
        let fleet = &self.run.fleet;
        let tick = (fleet.period.min(fleet.check_interval.times(3)).as_millis() / TICKS_PER_PERIOD).max(1);
        let tick = if fleet.habits.is_typical { tick.max(fleet.check_interval.as_millis() / TICKS_PER_PERIOD) } else { tick };
        let soonest = self
            .cluster
            .now
            .plus(Span::from_millis(tick).times(if self.devices.totals.reached < REACHED_FOR_LONG_TICKS { 1 } else { 3 }));
        let action = self.devices.agenda.next_at();
        if action.is_some_and(|at| at <= soonest) {
            return soonest;
        }
        let view = self.cluster.rollout();
        let ramp = view.stage().and_then(|stage| view.release().next_step_at(&stage.exposure, self.cluster.now));
        let idle_until = self.cluster.now.plus(Span::from_millis(fleet.update_max().as_millis() / IDLE_TICKS_PER_UPDATE));
        let timers = [self.devices.agenda.next_refresh_at(), self.cluster.next_due().filter(|next| *next > self.cluster.now)];
        let timers = timers.into_iter().flatten().min().map(|at| if fleet.habits.is_typical { at.max(idle_until) } else { at });
        let others = [action, ramp, self.manual_timers_end(), timers];
        others.into_iter().flatten().fold(self.gives_up_at(), Timestamp::min).max(soonest)
    }

    /// Approves or advances if the rollout waits for that, and returns whether it did.
    fn act_as_operator(&mut self) -> Result<bool, SimulationError> {
        let view = self.cluster.rollout();
        let (rollout, Some(stage)) = (view.rollout(), view.stage()) else { return Ok(false) };
        let name = &stage.name;
        if rollout.stage_state == StageState::AwaitingApproval {
            let number = rollout.approvals.len() + 1;
            self.manual_actions.push(format!("approval {number} of stage {name}"));
            self.cluster.act(&format!("person-{number}"), Verb::Approve { by: None, device: None }, None)?;
            return Ok(true);
        }
        let is_growing = view.release().next_step_at(&stage.exposure, self.cluster.now).is_some();
        if stage.automatic_gate().is_some() || is_growing || !self.is_settled() {
            return Ok(false);
        }
        let domain = rollout.cells.iter().find(|(_, cell)| cell.state != CellState::Passed).map(|(value, _)| value.clone());
        self.manual_actions
            .push(domain.as_ref().map_or(format!("advance of stage {name}"), |domain| format!("advance of domain {domain}")));
        self.cluster.act("operator", Verb::Advance { domain }, Some("all devices have reported"))?;
        Ok(true)
    }

    /// Extends the timeline if something has changed.
    fn record(&mut self) {
        let (view, totals, after) = (self.cluster.rollout(), self.devices.totals, self.cluster.now.since(START));
        let stage = view.stage().map_or("", |stage| stage.name.as_str());
        let (admitted, reached, harmed) = (totals.admitted, totals.reached, totals.harmed);
        if self.points.last().is_none_or(|last| last.stage != stage || (last.admitted, last.reached) != (admitted, reached)) {
            self.points.push(Point { after, stage: stage.to_owned(), admitted, reached, harmed });
        }
        let held = view.rollout().held();
        let before = std::mem::replace(&mut self.held_by, held.as_ref().map(|held| held.cause));
        self.holds.extend(held.filter(|held| Some(held.cause) != before).map(|held| (after, held)));
    }

    fn report(mut self, ending: Ending) -> Report {
        let held = tidegate_machine::stopped_slices::of(self.cluster.state.catalog(), &self.cluster.release);
        let (release, now) = (self.cluster.release.clone(), self.cluster.now);
        let progress = (ending != Ending::Everybody || !held.is_empty()).then(|| self.cluster.progress(&release)).flatten();
        let status = progress.map(|progress| progress.waits).unwrap_or_default();
        let Self { mut points, manual_actions, holds, devices, .. } = self;
        // The end is a point of its own, whether or not something changed then.
        let last = points.last().cloned().map(|last| Point { after: now.since(START), ..last });
        points.extend(last.filter(|last| points.last() != Some(last)));
        let reached_at_tenth_failure = devices.totals.reached_at_tenth_failure;
        Report { ending, points, held, manual_actions, holds, status, reached_at_tenth_failure }
    }
}

impl Driver for Simulation<'_> {
    fn cluster(&mut self) -> &mut tidegate_virtual::Cluster {
        &mut self.cluster
    }

    fn round(&mut self) -> Vec<Command> {
        let now = self.cluster.now;
        self.devices.follow(&mut self.cluster, &std::mem::take(&mut self.joined), now);
        let commands = self.cluster.due();
        for command in &commands {
            if let Command::ControllerStep(ControllerStep { step: StepAction::Admit { devices, .. }, .. }) = command {
                self.joined.extend(devices.iter().cloned());
            }
        }
        commands
    }
}

/// The longest that a stage can wait by design, without reaching another device.
fn timers(stage: &Stage) -> Span {
    let exposure = match &stage.exposure {
        Exposure::Proven(proven) => proven.soak,
        Exposure::Ramp(ramp) => ramp.length(),
        Exposure::All | Exposure::Percent { .. } | Exposure::Count(_) | Exposure::Tags(_) => Span::ZERO,
    };
    stage.gate.as_ref().map_or(exposure, |gate| exposure.plus(gate.bake).plus(gate.deadline.unwrap_or(Span::ZERO)))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_eligibility::{Request, Snapshot, Stamp, decide};
    use tidegate_manifest::Source;
    use tidegate_model::Spec;

    use super::*;
    use crate::targets::Scenario;
    use crate::{Symptom, offers};

    const TESTED: &str = "{bake: 1h, tolerate_percent: 1, stop_percent: 10, deadline: 1h}";
    const STAGES: [&str; 6] = [
        "{name: canary, exposure: {proven: {first: 10, factor: 3, soak: 1h}}, gate: TESTED}, {name: all, gate: TESTED}",
        "{name: few, exposure: {percent: 1}, gate: TESTED}, {name: half, exposure: {percent: 50}, gate: TESTED}, {name: all}",
        "{name: testers, exposure: {tags: [canary]}}, {name: eu, selector: {attributes: {region: [eu]}}, exposure: {count: 5}}, {name: all}",
        "{name: ramp, exposure: {ramp: {linear: {from: 5, duration: 2d}}}}, {name: all}",
        "{name: regions, domains: {key: region, values: [eu, us]}}, {name: all}",
        "{name: all, gate: {bake: 1h, tolerate_percent: 1, stop_percent: 5, deadline: 2h}}",
    ];

    fn policy(stages: &str) -> Policy {
        let text = format!("{{kind: policy, release: r1, auto_complete: true, stages: [{}]}}", stages.replace("TESTED", TESTED));
        let documents = tidegate_manifest::parse(&[Source { name: "policy".to_owned(), text }]).unwrap();
        let Spec::Policy(policy) = documents.into_iter().next().unwrap().value.spec else { panic!("it is a policy") };
        policy
    }

    /// Compares the simulator's offers with the decisions of a node. Returns how many devices were refused and offered the release.
    fn compare_offers(Simulation { run, cluster, .. }: &Simulation<'_>) -> [u64; 2] {
        let now = &cluster.now;
        let snapshot = Snapshot::of(cluster.state.catalog(), Stamp { config_version: 1, epoch: 1, applied_index: 1 });
        let (rollout, mut counts) = (cluster.rollout().rollout(), [0; 2]);
        let simulated = (0..20).map(|index| DeviceKey::new(&format!("{index}-0")).unwrap());
        let keys: Vec<DeviceKey> = simulated.chain(rollout.admitted.iter().take(5).cloned()).collect();
        for (group, offer) in run.fleet.groups.iter().zip(offers::by_group(cluster, &run.fleet.groups, *now)) {
            let attributes: Vec<_> = group.attributes.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
            let tags: Vec<_> = group.tags.iter().map(String::as_str).collect();
            for key in &keys {
                let request = Request {
                    product: cluster.product.as_str(),
                    device: Some(key.as_str()),
                    release: Some(cluster.previous.as_str()),
                    attributes: &attributes,
                    tags: &tags,
                    ..Request::default()
                };
                let is_offered = offer.admits(rollout, key, rollout.salt.unwrap().position(key.as_str()))
                    && !offers::is_backed_off(cluster, key, *now);
                let decision = decide(&snapshot, &request, *now);
                assert_eq!(is_offered, decision.is_offer(), "{key} of {group:?} at {now}: {decision:?}");
                counts[usize::from(is_offered)] += 1;
            }
        }
        counts
    }

    #[test]
    fn simulated_offers_equal_the_decisions_of_a_node() {
        for stages in STAGES {
            let mut counts = [0; 2];
            for scenario in [Scenario::Good, Scenario::Share(20, Symptom::Failure)] {
                let mut run = scenario.run(&policy(stages), 100, 1);
                eprintln!("{scenario}, seed {}: {stages}", run.seed);
                for (index, group) in run.fleet.groups.iter_mut().enumerate() {
                    group.attributes.insert("region".to_owned(), ["eu", "us", "asia"][index % 3].to_owned());
                    group.tags.extend((index % 4 == 1).then(|| "canary".to_owned()));
                }
                let (mut simulation, mut has_ended) = (Simulation::new(&run).unwrap(), false);
                while !has_ended {
                    has_ended = simulation.step().unwrap().is_some();
                    // The simulation does not model the pacing after the last gate.
                    if simulation.cluster.rollout().rollout().late_pacing.is_some() {
                        break;
                    }
                    let [refused, offered] = compare_offers(&simulation);
                    counts = [counts[0] + refused, counts[1] + offered];
                }
            }
            assert!(counts.iter().all(|count| *count > 0), "{stages}: {counts:?}");
        }
    }
}
