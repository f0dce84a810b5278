//! Limits the unindexed selectors of a product, because every check evaluates all of them.
//!
//! Only the compiler knows what is indexed, so the leader compiles a write that could add one before proposing it. Concurrent
//! writes can exceed the limit: decisions stay correct, and the next such write is rejected.

use tidegate_eligibility::Snapshot;
use tidegate_eligibility::limits::SELECTORS_UNINDEXED_MAX;
use tidegate_machine::{Code, State};
use tidegate_model::{Command, Entry, HoldScope, OverrideTarget, Spec};
use tidegate_proto::types::v1 as types;

use crate::error::Result;
use crate::published::Published;
use crate::replica::Replica;

/// Rejects a write that would take a product over the limit.
pub(crate) async fn rejection(replica: &Replica, entry: &Entry) -> Result<Option<types::Rejection>> {
    if !may_add(&entry.command) {
        return Ok(None);
    }
    // Include the request table, so that a retry of an executed write is not rejected.
    let Published { state, snapshot: before, .. } = replica.published_with_requests().await?;
    Ok(simulate(state, &before, entry))
}

fn simulate(mut state: State, before: &Snapshot, entry: &Entry) -> Option<types::Rejection> {
    let index = state.applied_index() + 1;
    let applied = tidegate_machine::apply(&mut state, index, entry);
    let after = tidegate_eligibility::compile(before, state.catalog(), &applied.changes, before.stamp());
    let product = state.catalog().products().keys().find(|product| exceeds_limit(before, &after, product.as_str()))?;
    let rule = format!("a product may have at most {SELECTORS_UNINDEXED_MAX} selectors that name neither devices nor values");
    let message = format!("product {product}: {rule}");
    let field = types::FieldViolation { field: "selector".to_owned(), rule, ..types::FieldViolation::default() };
    Some(types::Rejection {
        code: Code::InvalidObject.as_str().to_owned(),
        message,
        fields: vec![field],
        ..types::Rejection::default()
    })
}

fn exceeds_limit(before: &Snapshot, after: &Snapshot, product: &str) -> bool {
    let now = after.unindexed_selectors(product);
    now > SELECTORS_UNINDEXED_MAX && now > before.unindexed_selectors(product)
}

/// Whether the command applies a hold or an override with a selector.
fn may_add(command: &Command) -> bool {
    match command {
        Command::Apply(_) | Command::Merge(_) => command.documents().any(|document| match &document.spec {
            Spec::Hold(hold) => matches!(hold.scope, HoldScope::Selector(_)),
            Spec::Override(spec) => matches!(spec.target, OverrideTarget::Selector(_)),
            _ => false, // No other kind has a selector that every check evaluates.
        }),
        Command::Batch(commands) => commands.iter().any(may_add),
        _ => false, // Only documents have selectors.
    }
}
