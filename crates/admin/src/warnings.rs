//! The warnings that a node adds to those of the state machine. They are not replicated, so they need no cluster version.

use tidegate_machine::State;
use tidegate_machine::limits::WARNINGS_MAX;
use tidegate_model::Catalog;
use tidegate_planning::publication::Publications;
use tidegate_proto::types::v1 as types;
use tidegate_replica::DryRun;

use crate::downgrades;

/// Adds the warnings about a write, given the catalog `after` it.
pub(crate) fn add(outcome: &mut types::Outcome, publications: &Publications, after: &Catalog, state: &State) {
    downgrades::warn(outcome, after, state);
    let (warnings, room) = (publications.warnings(outcome, after), WARNINGS_MAX.saturating_sub(outcome.warnings.len()));
    outcome.warnings.extend(warnings.iter().take(room).map(Into::into));
}

/// The outcome of a dry run, with a warning if the write would need review.
pub(crate) fn dry_outcome(run: &DryRun) -> types::Outcome {
    let mut outcome = run.outcome.clone();
    let (code, message) = ("REVIEW_REQUIRED".to_owned(), run.review_notice().unwrap_or_default());
    let object = outcome.objects.first().and_then(|outcome| outcome.object.clone()).filter(|_| run.needs_review);
    outcome.warnings.extend(object.is_some().then_some(types::Warning { code, message, object }));
    outcome
}
