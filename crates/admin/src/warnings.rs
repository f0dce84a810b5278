//! The warnings that a node adds to those of the state machine. They are not replicated, so they need no cluster version.

use tidegate_analysis::Analysis;
use tidegate_machine::limits::WARNINGS_MAX;
use tidegate_machine::{Code, State};
use tidegate_model::{Catalog, ObjectRef};
use tidegate_planning::publication::Publications;
use tidegate_proto::types::v1 as types;
use tidegate_proto::types::v1::object_ref::Kind;
use tidegate_replica::{DryRun, RequestError};

use crate::access::Backends;
use crate::{downgrades, endpoints};

/// Adds the warnings about a write, given the catalog `after` it.
pub(crate) fn add(node: &Backends, outcome: &mut types::Outcome, publications: &Publications, after: &Catalog, state: &State) {
    downgrades::warn(outcome, after, state);
    let mut warnings = unknown_endpoints(&node.analysis, outcome, after);
    warnings.extend(of_publications(node, publications, outcome, after));
    outcome.warnings.extend(warnings.into_iter().take(WARNINGS_MAX.saturating_sub(outcome.warnings.len())));
}

fn of_publications(
    node: &Backends,
    publications: &Publications,
    outcome: &types::Outcome,
    after: &Catalog,
) -> Vec<types::Warning> {
    let mut warnings = publications.warnings(outcome, after);
    warnings.extend(publications.skipped_failures(|| node.events.evidence()));
    warnings.extend(publications.offline_devices(after, &node.events.releases_with_offline_devices()));
    warnings.iter().map(types::Warning::from).collect()
}

/// A write that awaits review has no outcome, so its proposer gets the warnings with the refusal.
pub(crate) async fn add_to_proposal(node: &Backends, mut error: RequestError, publications: &Publications) -> RequestError {
    if let RequestError::Rejected(rejection) = &mut error
        && rejection.code == Code::ReviewRequired.as_str()
        // A follower may not have applied the proposal yet.
        && let Ok(published) = node.replica.read_linearizable().await
        && let Some(proposal) = rejection.current_version.and_then(|id| published.state.trust().proposals.get(&id))
        && let Some(command) = proposal.command.clone()
        && let Ok(run) = node.replica.preview_proposal(&published, proposal.proposer.clone(), command)
    {
        let mut warnings = of_publications(node, publications, &run.outcome, &run.after);
        // Each board of a version has the same ones.
        let mut codes = std::collections::BTreeSet::new();
        warnings.retain(|it| codes.insert(it.code.clone()));
        rejection.message.extend(warnings.iter().take(WARNINGS_MAX).map(|it| format!("; warning: {}: {}", it.code, it.message)));
    }
    error
}

/// The Prometheus endpoints that written policies name and this node lacks. It is no error, because the file may follow.
fn unknown_endpoints(analysis: &Analysis, outcome: &types::Outcome, after: &Catalog) -> Vec<types::Warning> {
    let written = outcome.objects.iter().filter_map(|object| object.object.as_ref());
    let names = written.filter(|name| matches!(name.kind, Some(Kind::Policy(_) | Kind::Cohort(_))));
    let mut warnings = Vec::new();
    for name in names.filter_map(|name| ObjectRef::try_from(name.clone()).ok()) {
        warnings.extend(endpoints::unknown(analysis, after, &name).into_iter().map(|unknown| {
            let message =
                format!("{unknown}, so the gate will hold the rollout; correct the name, or add the endpoint on every node");
            types::Warning { code: "UNKNOWN_ENDPOINT".to_owned(), object: Some((&name).into()), message }
        }));
    }
    warnings
}

/// The outcome of a dry run, with a warning if the write would need review.
pub(crate) fn dry_outcome(run: &DryRun) -> types::Outcome {
    let mut outcome = run.outcome.clone();
    let (code, message) = ("REVIEW_REQUIRED".to_owned(), run.review_notice().unwrap_or_default());
    let object = outcome.objects.first().and_then(|outcome| outcome.object.clone()).filter(|_| run.needs_review);
    outcome.warnings.extend(object.is_some().then_some(types::Warning { code, message, object }));
    outcome
}
