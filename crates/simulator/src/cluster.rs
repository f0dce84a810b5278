//! The simulated cluster: a state machine with one release to roll out, driven by the controller.

use thiserror::Error;
use tidegate_controller::RolloutView;
use tidegate_machine::settings::{CLUSTER_VERSION_MAX, CONTROLLER};
use tidegate_machine::{Code, Genesis, Rejection, State, apply};
use tidegate_manifest::{ManifestError, Source};
use tidegate_model::{
    Command, Digest, Document, Entry, Policy, Principal, ReleaseId, RequestId, Seed, Spec, Timestamp, Transition, Trigger, Verb,
};

use crate::reports::FleetReports;

/// The product of a simulation.
pub(crate) const PRODUCT: &str = "fleet";
/// Commands that the controller may write at one instant; more is an error, not a loop.
const COMMANDS_MAX: usize = 10_000;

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
}

pub(crate) struct Cluster {
    pub(crate) state: State,
    pub(crate) release: ReleaseId,
    seed: u64,
}

impl Cluster {
    /// A cluster with the release of `policy` as a draft. Its trigger is the moment of the publication.
    pub(crate) fn new(policy: &Policy, seed: u64, now: Timestamp) -> Result<Self, SimulationError> {
        let genesis = Genesis { version_base: 0, epoch: 1, bare_signatures: true };
        let state = State::new(genesis).at_cluster_version(CLUSTER_VERSION_MAX);
        let mut cluster = Self { state, release: policy.release.clone(), seed };
        let policy = Policy { trigger: Trigger::Now, ..policy.clone() };
        let mut documents = catalog(&policy.release)?;
        documents.push(Document { spec: Spec::Policy(policy), expected_version: None });
        cluster.write("operator", Command::Apply(documents), now)?;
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
        apply(&mut self.state, index, &entry).result.map(|_| ()).map_err(Box::new)
    }

    pub(crate) fn run_controller(&mut self, devices: &[crate::devices::Devices], now: Timestamp) -> Result<(), SimulationError> {
        self.apply_due(now, |state| {
            let reports = FleetReports { catalog: state.catalog(), devices, now };
            tidegate_controller::due_by(state, &reports, now)
        })
    }

    /// Applies due commands until none is left.
    pub(crate) fn apply_due(
        &mut self,
        now: Timestamp,
        mut due: impl FnMut(&State) -> Vec<Command>,
    ) -> Result<(), SimulationError> {
        let mut written = 0;
        loop {
            let due = due(&self.state);
            if due.is_empty() {
                return Ok(());
            }
            for command in due {
                written += 1;
                match self.write(CONTROLLER, command, now) {
                    Err(rejection) if rejection.code != Code::Conflict => return Err(rejection.into()),
                    Ok(()) | Err(_) => {}
                }
            }
            if written > COMMANDS_MAX {
                return Err(SimulationError::NoConvergence(now));
            }
        }
    }

    /// The next time at which a timer is due.
    pub(crate) fn next_due(&self, devices: &[crate::devices::Devices], now: Timestamp) -> Option<Timestamp> {
        let reports = FleetReports { catalog: self.state.catalog(), devices, now };
        tidegate_controller::next_due_by(&self.state, &reports, now)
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
