//! The simulated cluster: the state machine, evidence and controller of one rollout.

use thiserror::Error;
use tidegate_controller::{Controller, Progress, RolloutView};
use tidegate_fleet::FleetState;
use tidegate_machine::settings::{CLUSTER_VERSION_MAX, CONTROLLER};
use tidegate_machine::{Code, Genesis, Rejection, State, apply};
use tidegate_manifest::{ManifestError, Source};
use tidegate_model::{
    Command, ControllerStep, DeviceKey, Digest, Document, Entry, Policy, Principal, ProductId, ReleaseId, RequestId, Salt, Seed,
    Spec, StepAction, Timestamp, Transition, Trigger, Verb,
};

use crate::limits::COMMANDS_MAX;

/// Why a policy cannot be simulated.
#[derive(Debug, Error)]
pub enum SimulationError {
    /// The built-in catalog is invalid.
    #[error("the simulated catalog cannot be read: {0:?}")]
    Catalog(Vec<ManifestError>),
    /// The state machine refuses the policy, or a step.
    #[error(transparent)]
    Refused(#[from] Box<Rejection>),
    /// The controller keeps producing commands.
    #[error("the controller does not converge at {0}")]
    NoConvergence(Timestamp),
    /// One of several runs failed.
    #[error("seed {0}: {1}")]
    Seed(u64, #[source] Box<Self>),
}

pub(crate) struct Cluster {
    pub(crate) state: State,
    pub(crate) fleet_state: FleetState,
    controller: Controller,
    pub(crate) product: ProductId,
    /// The release that devices run at the start.
    pub(crate) previous: ReleaseId,
    pub(crate) release: ReleaseId,
    seed: u64,
}

impl Cluster {
    /// A cluster that publishes the release of `policy` at `now`, whatever its trigger. Without a `salt`, the seed decides it.
    pub(crate) fn new(
        controller: Controller,
        policy: &Policy,
        seed: u64,
        salt: Option<Salt>,
        now: Timestamp,
    ) -> Result<Self, SimulationError> {
        let genesis = Genesis { version_base: 0, epoch: 1, bare_signatures: true };
        let state = State::new(genesis).at_cluster_version(CLUSTER_VERSION_MAX);
        let mut cluster = Self {
            state,
            fleet_state: FleetState::new(),
            controller,
            product: ProductId::new("fleet").expect("a plain word is an id"),
            previous: ReleaseId::new("simulated-before").expect("letters and a dash"),
            release: policy.release.clone(),
            seed,
        };
        let policy = Policy { trigger: Trigger::Now, ..policy.clone() };
        let mut documents = catalog(&policy.release)?;
        for document in &mut documents {
            if let Spec::Cohort(cohort) = &mut document.spec {
                cohort.fixed_salt = salt;
            }
        }
        documents.push(Document { spec: Spec::Policy(policy), expected_version: None });
        cluster.write("operator", Command::Apply(documents), now)?;
        cluster.act("operator", Verb::Publish { supersede: false, insert_unphased: false }, None, now)?;
        Ok(cluster)
    }

    /// Applies an operator's verb.
    pub(crate) fn act(&mut self, by: &str, verb: Verb, reason: Option<&str>, now: Timestamp) -> Result<(), SimulationError> {
        let reason = reason.map(str::to_owned);
        let transition = Transition { release: self.release.clone(), expected_version: None, reason, verb };
        Ok(self.write(by, Command::Transition(transition), now)?)
    }

    fn write(&mut self, by: &str, command: Command, now: Timestamp) -> Result<(), Box<Rejection>> {
        let index = self.state.applied_index() + 1;
        let chance = format!("{}/{index}", self.seed);
        let entry = Entry {
            proposed_at: now,
            principal: Principal::new(by).expect("letters and digits"),
            auth_epoch: self.state.auth_epoch(),
            request_id: RequestId::new(&format!("entry-{index}")).expect("letters, digits and a dash"),
            seed: Seed(Digest::of("simulation", chance.as_bytes()).0),
            command,
        };
        let applied = apply(&mut self.state, index, &entry);
        self.fleet_state.apply_changes(&applied.changes, now);
        applied.result.map(|_| ()).map_err(Box::new)
    }

    /// Applies due commands until none is left. `after_round` gets the devices that each round put on the roster.
    pub(crate) fn run_controller(
        &mut self,
        now: Timestamp,
        mut after_round: impl FnMut(&mut Self, &[DeviceKey]),
    ) -> Result<(), SimulationError> {
        let mut written = 0;
        loop {
            let due = self.controller.due(&self.state, &self.fleet_state, now);
            if due.is_empty() {
                return Ok(());
            }
            let mut joined = Vec::new();
            for command in due {
                written += 1;
                if let Command::ControllerStep(ControllerStep { step: StepAction::Admit { devices, .. }, .. }) = &command {
                    joined.extend(devices.iter().cloned());
                }
                match self.write(CONTROLLER, command, now) {
                    Err(rejection) if rejection.code != Code::Conflict => return Err(rejection.into()),
                    Ok(()) | Err(_) => {}
                }
            }
            if written > COMMANDS_MAX {
                return Err(SimulationError::NoConvergence(now));
            }
            after_round(self, &joined);
        }
    }

    /// The next time after `now` at which a command may become due without new evidence.
    pub(crate) fn next_due(&mut self, now: Timestamp) -> Option<Timestamp> {
        self.controller.next_due(&self.state, &self.fleet_state, now).filter(|next| *next > now)
    }

    /// What `rollout status` would show.
    pub(crate) fn progress(&mut self, now: Timestamp) -> Progress {
        self.controller.explain(&self.state, &self.fleet_state, &self.release, now).expect("the release exists")
    }

    pub(crate) fn rollout(&self) -> RolloutView<'_> {
        let catalog = self.state.catalog();
        RolloutView::of(catalog, &catalog.releases()[&self.release])
    }
}

/// The installed release, and the one to roll out.
fn catalog(release: &ReleaseId) -> Result<Vec<Document>, SimulationError> {
    let text = format!(
        "{{kind: product, id: fleet, default_cohort: all, allow_unregistered: true}}\n---\n\
         {{kind: cohort, id: all, product: fleet}}\n---\n\
         {{kind: bundle, id: before, product: fleet, version: 1.0.0}}\n---\n\
         {{kind: bundle, id: after, product: fleet, version: 2.0.0}}\n---\n\
         {{kind: release, id: simulated-before, product: fleet, cohort: all, bundle: before, adopt: completed}}\n---\n\
         {{kind: release, id: {:?}, product: fleet, cohort: all, bundle: after}}\n",
        release.as_str()
    );
    let source = Source { name: "simulation".to_owned(), text };
    let located = tidegate_manifest::parse(&[source]).map_err(SimulationError::Catalog)?;
    Ok(located.into_iter().map(|document| document.value).collect())
}
