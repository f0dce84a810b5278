//! The state of a virtual cluster, and how writes and reports reach it.

use std::sync::Arc;

use tidegate_controller::status::Counters;
use tidegate_controller::{Controller, Progress, is_informative};
use tidegate_fleet::{Event, FleetState, IngestResult, Sighting};
use tidegate_machine::settings::CLUSTER_VERSION_MAX;
use tidegate_machine::{Applied, Genesis, State};
use tidegate_model::{Command, Entry, Principal, ReleaseId, RequestId, Seed, Span, Timestamp, Transition, Verb};

/// A cluster of one node, at the highest cluster version.
#[derive(Clone)]
pub struct Cluster {
    /// The replicated state.
    pub state: State,
    /// What devices have reported.
    pub fleet_state: FleetState,
    /// The leader's controller.
    pub controller: Controller,
    /// The clock.
    pub now: Timestamp,
    seeds: Arc<dyn Fn(u64) -> Seed + Send + Sync>,
    entries: u64,
}

impl Cluster {
    /// An empty cluster. `seeds` gives the randomness of each entry, by its number from 1.
    pub fn new(controller: Controller, now: Timestamp, seeds: impl Fn(u64) -> Seed + Send + Sync + 'static) -> Self {
        let state =
            State::new(Genesis { version_base: 0, epoch: 1, bare_signatures: true }).at_cluster_version(CLUSTER_VERSION_MAX);
        Self { state, fleet_state: FleetState::new(), controller, now, seeds: Arc::new(seeds), entries: 0 }
    }

    /// The entry that a leader would propose now, with a new request id.
    pub fn entry(&mut self, principal: Principal, command: Command) -> Entry {
        self.entries += 1;
        let request_id = RequestId::new(&format!("entry-{}", self.entries)).expect("letters, digits and a dash");
        let (auth_epoch, seed) = (self.state.auth_epoch(), (self.seeds)(self.entries));
        Entry { proposed_at: self.now, principal, auth_epoch, request_id, seed, command }
    }

    /// Applies an entry, and passes its effects on to the fleet state.
    pub fn apply(&mut self, entry: &Entry) -> Applied {
        let index = self.state.applied_index() + 1;
        let applied = tidegate_machine::apply(&mut self.state, index, entry);
        self.fleet_state.apply_changes(&applied.changes, self.now);
        if let Command::Transition(Transition { release, verb: Verb::Clear { device }, .. }) = &entry.command
            && let Some(release) = self.state.catalog().releases().get(release).filter(|_| applied.result.is_ok())
        {
            self.fleet_state.clear(&release.body.product, device, &release.body.bundle);
        }
        applied
    }

    /// Records an install event.
    pub fn ingest(&mut self, event: &Event) -> IngestResult {
        tidegate_controller::ingest(&mut self.fleet_state, self.state.catalog(), event, self.now)
    }

    /// Records a check that was made `at`, and the event that it implies, which it returns. An unchanged check is left out if no gate
    /// needs it, and the last one is younger than `refresh`.
    pub fn record_check(&mut self, sighting: &mut Sighting, at: Timestamp, refresh: Span) -> Option<Event> {
        let (catalog, now) = (self.state.catalog(), self.now);
        let implied = self.fleet_state.reconcile(catalog, sighting, Some(at), now);
        if implied.is_some() || is_informative(&self.fleet_state, catalog, sighting, now, refresh.as_millis()) {
            self.fleet_state.record_sighting(sighting, now);
        }
        implied.inspect(|event| _ = self.ingest(event))
    }

    /// The commands that the controller would propose now.
    pub fn due(&mut self) -> Vec<Command> {
        self.controller.due(&self.state, &self.fleet_state, self.now)
    }

    /// When one may next become due without new input.
    pub fn next_due(&mut self) -> Option<Timestamp> {
        self.controller.next_due(&self.state, &self.fleet_state, self.now)
    }

    /// The controller's counters for a rollout, if it keeps any.
    pub fn counters(&mut self, release: &ReleaseId) -> Option<Counters> {
        self.controller.counters(&self.state, &self.fleet_state, std::slice::from_ref(release), self.now).remove(release)
    }

    /// What `rollout status` would show; `None` if there is no such release.
    pub fn progress(&mut self, release: &ReleaseId) -> Option<Progress> {
        self.controller.explain(&self.state, &self.fleet_state, release, self.now)
    }
}
