//! The simulated cluster: a virtual one that has a single rollout.

use std::ops::{Deref, DerefMut};

use thiserror::Error;
use tidegate_controller::{Controller, RolloutView};
use tidegate_machine::Rejection;
use tidegate_manifest::{ManifestError, Source};
use tidegate_model::{
    Command, Digest, Document, Policy, Principal, ProductId, ReleaseId, Salt, Seed, Spec, Timestamp, Transition, Trigger, Verb,
};
use tidegate_virtual::NoConvergence;

/// Why a policy cannot be simulated.
#[derive(Debug, Error)]
pub enum SimulationError {
    /// The built-in catalog is invalid.
    #[error("the simulated catalog cannot be read: {0:?}")]
    Catalog(Vec<ManifestError>),
    /// The state machine refuses the policy, or an operator's verb.
    #[error(transparent)]
    Refused(#[from] Box<Rejection>),
    /// The controller does not come to rest.
    #[error(transparent)]
    NoConvergence(#[from] NoConvergence),
    /// One of several runs failed.
    #[error("seed {0}: {1}")]
    Seed(u64, #[source] Box<Self>),
}

pub(crate) struct Cluster {
    inner: tidegate_virtual::Cluster,
    pub(crate) product: ProductId,
    /// The release that devices run at the start.
    pub(crate) previous: ReleaseId,
    pub(crate) release: ReleaseId,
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
        let seeds = move |entry| Seed(Digest::of("simulation", format!("{seed}/{entry}").as_bytes()).0);
        let mut cluster = Self {
            inner: tidegate_virtual::Cluster::new(controller, now, seeds),
            product: ProductId::new("fleet").expect("a plain word is an id"),
            previous: ReleaseId::new("simulated-before").expect("letters and a dash"),
            release: policy.release.clone(),
        };
        let policy = Policy { trigger: Trigger::Now, ..policy.clone() };
        let mut documents = catalog(&policy.release)?;
        for document in &mut documents {
            if let Spec::Cohort(cohort) = &mut document.spec {
                cohort.fixed_salt = salt;
            }
        }
        documents.push(Document { spec: Spec::Policy(policy), expected_version: None });
        cluster.write("operator", Command::Apply(documents))?;
        cluster.act("operator", Verb::Publish { supersede: false, insert_unphased: false }, None)?;
        Ok(cluster)
    }

    /// Applies an operator's verb.
    pub(crate) fn act(&mut self, by: &str, verb: Verb, reason: Option<&str>) -> Result<(), SimulationError> {
        let reason = reason.map(str::to_owned);
        self.write(by, Command::Transition(Transition { release: self.release.clone(), expected_version: None, reason, verb }))
    }

    fn write(&mut self, by: &str, command: Command) -> Result<(), SimulationError> {
        let entry = self.entry(Principal::new(by).expect("letters and digits"), command);
        Ok(self.apply(&entry).result.map(drop).map_err(Box::new)?)
    }

    pub(crate) fn rollout(&self) -> RolloutView<'_> {
        let catalog = self.state.catalog();
        RolloutView::of(catalog, &catalog.releases()[&self.release])
    }
}

impl Deref for Cluster {
    type Target = tidegate_virtual::Cluster;

    fn deref(&self) -> &Self::Target {
        &self.inner
    }
}

impl DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.inner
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
