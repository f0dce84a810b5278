//! The Prometheus endpoints that policies name and this node lacks.

use std::collections::BTreeSet;
use std::fmt;

use tidegate_analysis::Analysis;
use tidegate_model::{Catalog, ObjectRef, ProductId, RolloutState, Stage};
use tidegate_proto::admin::v1::TaskFailure;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct UnknownEndpoint<'c> {
    product: &'c ProductId,
    name: &'c str,
}

impl fmt::Display for UnknownEndpoint<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "prometheus.file has no endpoint {:?} for product {}", self.name, self.product)
    }
}

/// Those of a policy, or of a cohort's default policy.
pub(crate) fn unknown<'c>(analysis: &Analysis, catalog: &'c Catalog, object: &ObjectRef) -> BTreeSet<UnknownEndpoint<'c>> {
    let Some((product, stages)) = stages_of(catalog, object) else { return BTreeSet::new() };
    let queries = stages.iter().filter_map(|stage| stage.gate.as_ref()?.prometheus.as_ref());
    let names = queries.map(|query| query.endpoint.as_str()).filter(|name| !analysis.has_endpoint(name, product.as_str()));
    names.map(|name| UnknownEndpoint { product, name }).collect()
}

/// Those that a rollout needs or will need. Only the leader runs queries, but any node may become the leader.
pub(crate) fn failures(analysis: &Analysis, catalog: &Catalog) -> Vec<TaskFailure> {
    let is_over = |state| matches!(state, RolloutState::Completed | RolloutState::RolledBack);
    let releases = catalog.releases().values().filter(|release| !is_over(release.body.rollout.state));
    let policies = releases.map(|release| ObjectRef::Policy(release.body.id.clone()));
    let defaults = catalog.cohorts().keys().map(|(product, id)| ObjectRef::Cohort(product.clone(), id.clone()));
    let all = BTreeSet::from_iter(policies.chain(defaults).flat_map(|object| unknown(analysis, catalog, &object)));
    let failure = |unknown: UnknownEndpoint<'_>| {
        let mut failure = TaskFailure::default();
        (failure.task, failure.error) = ("run the Prometheus queries of a gate".to_owned(), unknown.to_string());
        failure
    };
    all.into_iter().map(failure).collect()
}

fn stages_of<'c>(catalog: &'c Catalog, name: &ObjectRef) -> Option<(&'c ProductId, &'c [Stage])> {
    match name {
        ObjectRef::Policy(id) => Some((&catalog.releases().get(id)?.body.product, &catalog.policies().get(id)?.body.stages)),
        ObjectRef::Cohort(product, id) => {
            let cohort = &catalog.cohorts().get(&(product.clone(), id.clone()))?.body;
            Some((&cohort.product, &cohort.default_policy.as_ref()?.stages))
        }
        _ => None, // Nothing else has a gate.
    }
}
