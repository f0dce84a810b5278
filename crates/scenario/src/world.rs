//! The test environment: replicated state, snapshot, controller and clock.
//!
//! Entries are built as on a leader, with time and randomness from the test file. The controller runs until it converges after
//! each step and at every instant at which a command is due.

use tidegate_controller::Controller;
use tidegate_controller::status::{Counters, Statuses};
use tidegate_eligibility::{Snapshot, compile};
use tidegate_fleet::{Event, ReleaseFinder, ReportedRelease, Sighting};
use tidegate_machine::{Outcome, Rejection};
use tidegate_model::{Catalog, Command, Digest, Entry, Principal, ReleaseId, RequestId, Seed, Span, Timestamp};
use tidegate_virtual::{Cluster, Driver, NoConvergence};

use crate::limits;

/// The default caller.
const OPERATOR: &str = "operator";

pub(crate) struct World {
    cluster: Cluster,
    snapshot: Snapshot,
    /// Whether checks are evidence, and need update slots.
    pub(crate) has_live_checks: bool,
    /// Event ids generated so far.
    event_ids: u64,
    /// Controller actions since the last `take_actions`.
    actions: Vec<String>,
    actions_omitted: usize,
}

impl World {
    pub(crate) fn new(start: Timestamp, seed: &str) -> Self {
        let seed = seed.to_owned();
        let seeds = move |entry| Seed(Digest::of("test", format!("{entry}/{seed}").as_bytes()).0);
        Self {
            cluster: Cluster::new(Controller::without_checks(), start, seeds),
            snapshot: Snapshot::empty(),
            has_live_checks: false,
            event_ids: 0,
            actions: Vec::new(),
            actions_omitted: 0,
        }
    }

    /// Makes checks evidence, as on a cluster. Call it before the first step.
    pub(crate) fn record_checks(&mut self) {
        (self.has_live_checks, self.cluster.controller) = (true, Controller::offline());
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.cluster.now
    }

    pub(crate) fn catalog(&self) -> &Catalog {
        self.cluster.state.catalog()
    }

    pub(crate) fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    pub(crate) fn statuses(&self) -> Statuses {
        Statuses::new(&self.cluster.state, self.now()).with_fleet_state(&self.cluster.fleet_state)
    }

    /// Uses a copy of the cluster, so that an expectation cannot affect the run.
    pub(crate) fn counters(&self, release: &ReleaseId) -> Option<Counters> {
        self.cluster.clone().counters(release)
    }

    pub(crate) fn sight(&mut self, sighting: &Sighting) {
        self.cluster.fleet_state.record_sighting(sighting, self.cluster.now);
    }

    /// Records a check with the outcome that it implies.
    pub(crate) fn sight_live(&mut self, mut sighting: Sighting, reported: ReportedRelease<'_>) {
        ReleaseFinder::new(self.catalog()).resolve(reported, &mut sighting);
        self.cluster.record_check(&mut sighting, self.cluster.now, Span::ZERO);
    }

    /// Duplicate and unattributed events are not test failures.
    pub(crate) fn ingest(&mut self, event: &Event) {
        self.cluster.ingest(event);
    }

    /// Generates an id for an event without one.
    pub(crate) fn fresh_event_id(&mut self) -> String {
        self.event_ids += 1;
        format!("event-{}", self.event_ids)
    }

    /// Proposes and applies a command.
    pub(crate) fn write(
        &mut self,
        by: Option<&Principal>,
        request_id: Option<&RequestId>,
        command: Command,
    ) -> Result<Outcome, Box<Rejection>> {
        let operator = || Principal::new(OPERATOR).expect("a plain word is an id");
        let entry = self.cluster.entry(by.cloned().unwrap_or_else(operator), command);
        self.apply(&Entry { request_id: request_id.cloned().unwrap_or(entry.request_id), ..entry })
    }

    fn apply(&mut self, entry: &Entry) -> Result<Outcome, Box<Rejection>> {
        let applied = self.cluster.apply(entry);
        self.snapshot = compile(&self.snapshot, self.catalog(), &applied.changes, self.cluster.state.stamp());
        applied.result.map_err(Box::new)
    }

    /// Advances the clock to `at`, running the controller at each intermediate due time and at `at`.
    pub(crate) fn run_until(&mut self, at: Timestamp) -> Result<(), NoConvergence> {
        self.advance_to(at)?;
        self.converge()
    }

    fn note(&mut self, act: String) {
        if self.actions.len() < limits::ACTIONS_LISTED_MAX { self.actions.push(act) } else { self.actions_omitted += 1 }
    }

    /// Drains the controller's actions, one line each.
    pub(crate) fn take_actions(&mut self) -> Vec<String> {
        let mut actions = std::mem::take(&mut self.actions);
        let left_out = std::mem::take(&mut self.actions_omitted);
        if left_out > 0 {
            actions.push(format!("and {left_out} more"));
        }
        actions
    }
}

impl Driver for World {
    fn cluster(&mut self) -> &mut Cluster {
        &mut self.cluster
    }

    fn apply_step(&mut self, entry: Entry) -> Result<(), Box<Rejection>> {
        self.apply(&entry)?;
        self.note(format!("{} controller: {}", self.now(), name(&entry.command)));
        Ok(())
    }
}

fn name(command: &Command) -> String {
    match command {
        Command::ControllerStep(steer) => format!("{:?} of {}", steer.step, steer.release),
        Command::Transition(transition) => format!("{:?} of {}", transition.verb, transition.release),
        Command::Apply(_) | Command::Merge(_) => format!("apply of {} objects", command.documents().count()),
        Command::Delete(delete) => format!("delete of {}", delete.object),
        Command::Batch(commands) => format!("batch of {}", commands.len()),
        _ => "cluster change".to_owned(), // Rollout tests have no step for the other commands.
    }
}
