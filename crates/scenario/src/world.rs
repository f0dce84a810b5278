//! The test environment: replicated state, snapshot, controller and clock.
//!
//! Entries are built as on a leader, with time and randomness from the test file. The controller runs until it converges after
//! each step and at every instant at which a command is due.

use thiserror::Error;
use tidegate_controller::Controller;
use tidegate_controller::status::{Counters, Statuses};
use tidegate_eligibility::{Snapshot, compile};
use tidegate_fleet::{Event, FleetState, ReleaseFinder, ReportedRelease, Sighting};
use tidegate_machine::settings::CLUSTER_VERSION_MAX;
use tidegate_machine::settings::CONTROLLER;
use tidegate_machine::{Code, Genesis, Outcome, Rejection, State};
use tidegate_model::{Catalog, Command, Digest, Entry, Principal, ReleaseId, RequestId, Seed, Timestamp, Verb};

use crate::limits;

/// The default caller.
const OPERATOR: &str = "operator";

/// The controller does not converge.
#[derive(Clone, Debug, Error)]
pub(crate) enum NoConvergence {
    #[error("the controller wrote {count} entries at {at} without converging, the last one {last}")]
    Entries { at: Timestamp, count: usize, last: String },
    #[error("all controller commands were rejected at {at}: {refusal}")]
    Refused { at: Timestamp, refusal: String },
    #[error("the controller had to act at {count} instants and it is only {at}")]
    Instants { at: Timestamp, count: usize },
}

pub(crate) struct World {
    state: State,
    snapshot: Snapshot,
    now: Timestamp,
    seed: String,
    /// Whether checks are evidence, and need update slots.
    pub(crate) has_live_checks: bool,
    /// Entries proposed so far.
    entries: u64,
    /// Event ids generated so far.
    event_ids: u64,
    fleet_state: FleetState,
    controller: Controller,
    /// Controller actions since the last `take_actions`.
    actions: Vec<String>,
    actions_omitted: usize,
}

impl World {
    pub(crate) fn new(start: Timestamp, seed: &str) -> Self {
        let genesis = Genesis { version_base: 0, epoch: 1, bare_signatures: true };
        Self {
            state: State::new(genesis).at_cluster_version(CLUSTER_VERSION_MAX),
            snapshot: Snapshot::empty(),
            now: start,
            seed: seed.to_owned(),
            has_live_checks: false,
            entries: 0,
            event_ids: 0,
            fleet_state: FleetState::default(),
            controller: Controller::without_checks(),
            actions: Vec::new(),
            actions_omitted: 0,
        }
    }

    /// Makes checks evidence, as on a cluster. Call it before the first step.
    pub(crate) fn record_checks(&mut self) {
        (self.has_live_checks, self.controller) = (true, Controller::offline());
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.now
    }

    pub(crate) fn catalog(&self) -> &Catalog {
        self.state.catalog()
    }

    pub(crate) fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    pub(crate) fn statuses(&self) -> Statuses {
        Statuses::new(&self.state, self.now).with_fleet_state(&self.fleet_state)
    }

    /// Uses a copy of the controller, so that an expectation cannot affect the run.
    pub(crate) fn counters(&self, release: &ReleaseId) -> Option<Counters> {
        self.controller.clone().counters(&self.state, &self.fleet_state, std::slice::from_ref(release), self.now).remove(release)
    }

    pub(crate) fn sight(&mut self, sighting: &Sighting) {
        self.fleet_state.record_sighting(sighting, self.now);
    }

    /// Records a check with the outcome that it implies.
    pub(crate) fn sight_live(&mut self, mut sighting: Sighting, reported: ReportedRelease<'_>) {
        ReleaseFinder::new(self.state.catalog()).resolve(reported, &mut sighting);
        let inferred = self.fleet_state.reconcile(self.state.catalog(), &mut sighting, Some(self.now), self.now);
        self.sight(&sighting);
        inferred.iter().for_each(|event| self.ingest(event));
    }

    /// Duplicate and unattributed events are not test failures.
    pub(crate) fn ingest(&mut self, event: &Event) {
        tidegate_controller::ingest(&mut self.fleet_state, self.state.catalog(), event, self.now);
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
        let result = self.propose(by.cloned().unwrap_or_else(operator), request_id, command.clone());
        if let (Ok(_), Command::Transition(transition)) = (&result, &command)
            && let Verb::Clear { device } = &transition.verb
            && let Some(release) = self.catalog().releases().get(&transition.release).cloned()
        {
            self.fleet_state.clear(&release.body.product, device, &release.body.bundle);
        }
        result
    }

    fn propose(
        &mut self,
        principal: Principal,
        request_id: Option<&RequestId>,
        command: Command,
    ) -> Result<Outcome, Box<Rejection>> {
        self.entries += 1;
        let fresh = || RequestId::new(&format!("entry-{}", self.entries)).expect("letters, digits and a dash");
        let entry = Entry {
            proposed_at: self.now,
            principal,
            auth_epoch: self.state.auth_epoch(),
            request_id: request_id.cloned().unwrap_or_else(fresh),
            seed: Seed(Digest::of("test", format!("{}/{}", self.entries, self.seed).as_bytes()).0),
            command,
        };
        let index = self.state.applied_index() + 1;
        let applied = tidegate_machine::apply(&mut self.state, index, &entry);
        self.snapshot = compile(&self.snapshot, self.state.catalog(), &applied.changes, self.state.stamp());
        self.fleet_state.apply_changes(&applied.changes, self.now);
        applied.result.map_err(Box::new)
    }

    /// Advances the clock to `at`, running the controller at each intermediate due time and at `at`.
    pub(crate) fn advance_to(&mut self, at: Timestamp) -> Result<(), NoConvergence> {
        let mut instants = 0;
        while let Some(next) = self.controller.next_due(&self.state, &self.fleet_state, self.now).filter(|next| *next <= at) {
            if instants >= limits::INSTANTS_PER_STEP_MAX || next <= self.now {
                return Err(NoConvergence::Instants { at: self.now, count: instants });
            }
            instants += 1;
            self.now = next;
            self.settle()?;
        }
        self.now = self.now.max(at);
        self.settle()
    }

    /// Runs the controller until it converges at the current time.
    pub(crate) fn settle(&mut self) -> Result<(), NoConvergence> {
        let mut entries = 0;
        loop {
            let due = self.controller.due(&self.state, &self.fleet_state, self.now);
            if due.is_empty() {
                return Ok(());
            }
            let (mut is_any_accepted, mut refusal) = (false, String::new());
            for command in due {
                let named = name(&command);
                if entries >= limits::ENTRIES_PER_INSTANT_MAX {
                    return Err(NoConvergence::Entries { at: self.now, count: entries, last: named });
                }
                entries += 1;
                let controller = Principal::new(CONTROLLER).expect("a plain word is an id");
                match self.propose(controller, None, command) {
                    Ok(_) => {
                        is_any_accepted = true;
                        self.note(format!("{} controller: {named}", self.now));
                    }
                    // An earlier command of this round changed the object; the next round retries.
                    Err(rejection) if rejection.code == Code::Conflict && is_any_accepted => {}
                    Err(rejection) => refusal = format!("{named}: {rejection}"),
                }
            }
            if !is_any_accepted {
                return Err(NoConvergence::Refused { at: self.now, refusal });
            }
        }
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
