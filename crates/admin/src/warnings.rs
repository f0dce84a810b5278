//! The warnings that a node adds to those of the state machine. They are not replicated, so they need no cluster version.

use std::collections::BTreeSet;

use tidegate_analysis::Analysis;
use tidegate_machine::State;
use tidegate_machine::limits::WARNINGS_MAX;
use tidegate_model::{Catalog, ObjectRef, ProductId, Stage};
use tidegate_planning::publication::Publications;
use tidegate_proto::types::v1 as types;
use tidegate_replica::DryRun;

use crate::access::Backends;
use crate::downgrades;

/// Adds the warnings about a write, given the catalog `after` it.
pub(crate) fn add(node: &Backends, outcome: &mut types::Outcome, publications: &Publications, after: &Catalog, state: &State) {
    downgrades::warn(outcome, after, state);
    let mut warnings = unknown_endpoints(&node.analysis, outcome, after);
    warnings.extend(publications.warnings(outcome, after).iter().map(types::Warning::from));
    outcome.warnings.extend(warnings.into_iter().take(WARNINGS_MAX.saturating_sub(outcome.warnings.len())));
}

/// The Prometheus endpoints that written policies name and this node lacks. It is no error, because the file may follow.
fn unknown_endpoints(analysis: &Analysis, outcome: &types::Outcome, after: &Catalog) -> Vec<types::Warning> {
    let mut warnings = Vec::new();
    for name in outcome.objects.iter().filter_map(|object| ObjectRef::try_from(object.object.clone()?).ok()) {
        let Some((product, stages)) = stages_of(after, &name) else { continue };
        let queries = stages.iter().filter_map(|stage| stage.gate.as_ref()?.prometheus.as_ref());
        let endpoints = BTreeSet::from_iter(queries.map(|query| query.endpoint.as_str()));
        warnings.extend(endpoints.into_iter().filter(|it| !analysis.has_endpoint(it, product.as_str())).map(|endpoint| {
            let message = format!(
                "prometheus.file has no endpoint {endpoint:?} for product {product}, so the gate will hold the rollout; correct the \
                 name, or add the endpoint on every node"
            );
            types::Warning { code: "UNKNOWN_ENDPOINT".to_owned(), object: Some((&name).into()), message }
        }));
    }
    warnings
}

/// The product and stages of a policy, or of a cohort's default policy.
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

/// The outcome of a dry run, with a warning if the write would need review.
pub(crate) fn dry_outcome(run: &DryRun) -> types::Outcome {
    let mut outcome = run.outcome.clone();
    let (code, message) = ("REVIEW_REQUIRED".to_owned(), run.review_notice().unwrap_or_default());
    let object = outcome.objects.first().and_then(|outcome| outcome.object.clone()).filter(|_| run.needs_review);
    outcome.warnings.extend(object.is_some().then_some(types::Warning { code, message, object }));
    outcome
}
