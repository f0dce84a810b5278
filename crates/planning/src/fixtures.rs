//! Test fixtures.
#![allow(clippy::unwrap_used, reason = "tests")]

use tidegate_eligibility::{Request, Snapshot, Stamp, compile, decide};
use tidegate_machine::built_in::DEFAULT_BAKE;
use tidegate_machine::settings::CLUSTER_VERSION_MAX;
use tidegate_machine::{Genesis, State};
use tidegate_manifest::Source;
use tidegate_model::{
    BundleId, Catalog, CohortId, Command, Entry, GraphPlacement, InstallMode, Policy, Ppm, Principal, ProductId, Release,
    ReleaseId, RequestId, Rollout, RolloutState, Seed, Selector, Spec, Timestamp, Transition, Urgency, Verb, VersionText,
};

use crate::RolloutView;
use crate::release::Target;
use crate::staging::{Staging, parse_stages};

/// A release of cohort `stable` in its first stage.
pub fn release(id: &str, state: RolloutState, next: Option<&str>) -> Release {
    Release {
        id: ReleaseId::new(id).unwrap(),
        product: ProductId::new("os").unwrap(),
        cohort: CohortId::new("stable").unwrap(),
        bundle: BundleId::new("b1").unwrap(),
        version: None,
        version_requirement: None,
        required: false,
        disabled: false,
        dead_end: false,
        requirement: Default::default(),
        urgency: Urgency::Normal,
        install_mode: InstallMode::Auto,
        published_at: None,
        notes: String::new(),
        consents: Default::default(),
        place: GraphPlacement::Latest,
        linked: true,
        next: next.map(|id| ReleaseId::new(id).unwrap()),
        rollout: Rollout { state, stage_opened_at: Some(Timestamp::default()), ..Rollout::draft() },
    }
}

/// A view without a policy or device counts.
pub fn view(release: &Release) -> RolloutView<'_> {
    RolloutView { release, policy: None, share: None, known_devices: None, next_change_at: None, as_of: Timestamp::from_secs(1) }
}

/// Parses a policy with these stages.
pub fn policy(stages: &str) -> Policy {
    let text = format!("{{kind: policy, release: r1, stages: [{stages}]}}");
    let documents = tidegate_manifest::parse(&[Source { name: "policy".to_owned(), text }]).unwrap();
    let Spec::Policy(policy) = documents[0].value.spec.clone() else { panic!("a policy was written") };
    policy
}

/// Automatic gates and no other flags.
pub fn staging(stages: Option<&str>) -> Staging {
    Staging {
        stages: stages.map(|stages| parse_stages(stages).unwrap()),
        bake: DEFAULT_BAKE,
        max_failure_share: None,
        min_sample: None,
        selector: Selector::default(),
    }
}

/// The time of everything in a [`Cluster`].
pub const NOW: Timestamp = Timestamp::from_secs(1_800_000_000);

pub fn version(text: &str) -> VersionText {
    VersionText::new(text).unwrap()
}

pub fn withdraw() -> Verb {
    Verb::Withdraw { revert_to: None, revert_share: Ppm::EVERYBODY, open_barrier: false }
}

/// A state machine with the product `web`, and its incrementally compiled snapshot.
pub struct Cluster(State, Snapshot);

impl Cluster {
    /// With a completed release of each version.
    pub fn with_versions(versions: &[&str]) -> Self {
        let state = State::new(Genesis { version_base: 0, epoch: 1, bare_signatures: false });
        let mut cluster = Self(state.at_cluster_version(CLUSTER_VERSION_MAX), Snapshot::empty());
        cluster.apply("[{kind: product, id: web, default_cohort: stable, allow_unregistered: true}, {kind: cohort, id: stable, product: web}]");
        for number in versions {
            let plan = crate::release::plan(&cluster.target(), number, Vec::new(), None, None).unwrap();
            cluster.run(plan.create_command()).unwrap();
            cluster.transition(plan.release.as_str(), Verb::Publish { supersede: false, insert_unphased: false });
            cluster.transition(plan.release.as_str(), Verb::Complete);
        }
        cluster
    }

    pub fn catalog(&self) -> &Catalog {
        self.0.catalog()
    }

    /// The default cohort.
    pub fn target(&self) -> Target {
        Target::existing(&self.catalog().products().get("web").unwrap().body, None).unwrap()
    }

    pub fn run(&mut self, command: Command) -> Result<(), String> {
        self.run_at(command, NOW)
    }

    pub fn run_at(&mut self, command: Command, proposed_at: Timestamp) -> Result<(), String> {
        let index = self.0.applied_index() + 1;
        let caller = if matches!(command, Command::ControllerStep(_)) { tidegate_machine::settings::CONTROLLER } else { "ops" };
        let (principal, request_id) = (Principal::new(caller).unwrap(), RequestId::new(&format!("r{index}")).unwrap());
        let entry = Entry { proposed_at, principal, auth_epoch: 0, request_id, seed: Seed([1; 32]), command };
        let applied = tidegate_machine::apply(&mut self.0, index, &entry);
        let stamp = Stamp { config_version: self.0.config_version(), epoch: 1, applied_index: index };
        self.1 = compile(&self.1, self.catalog(), &applied.changes, stamp);
        applied.result.map(drop).map_err(|rejection| rejection.to_string())
    }

    /// Applies manifests as the command line does.
    pub fn apply(&mut self, text: &str) {
        let parsed = tidegate_manifest::parse_manifests(&[Source { name: "test".to_owned(), text: text.to_owned() }]).unwrap();
        let command = Command::Merge(parsed.into_iter().map(|located| located.value).collect());
        self.run(command).unwrap();
    }

    pub fn try_transition(&mut self, release: &str, verb: Verb) -> Result<(), String> {
        let transition = Transition::new(ReleaseId::new(release).unwrap(), verb);
        self.run(Command::Transition(Transition { reason: Some("test".to_owned()), ..transition }))
    }

    pub fn transition(&mut self, release: &str, verb: Verb) {
        self.try_transition(release, verb).unwrap();
    }

    /// The version that a device is offered, or `-`.
    pub fn offer(&self, device: &str, env: &str, runs: &str) -> String {
        let attributes = [("env", env)];
        let request =
            Request { product: "web", device: Some(device), version: Some(runs), attributes: &attributes, ..Request::default() };
        let decision = decide(&self.1, &request, NOW);
        decision
            .target
            .filter(|_| decision.is_offer())
            .and_then(|target| target.version)
            .map_or("-".to_owned(), ToString::to_string)
    }
}
