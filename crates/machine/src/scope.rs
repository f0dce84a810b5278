//! The products that a command reaches. They follow from the objects that it touched, so batches and imports need no rules of their own.

use std::collections::BTreeSet;

use tidegate_model::{Command, Principal, ProductChange, ProductId, TokenTerms, TrustChange};

use crate::edit::Edit;
use crate::rejection::{Cause, Code};

/// The products of an executed command, before and after. `None` stands for the cluster.
pub(crate) fn reached(edit: &Edit, command: &Command) -> BTreeSet<Option<ProductId>> {
    edit.touched().flat_map(|name| edit.products_of(name)).chain(command.parts().iter().filter_map(outside_catalog)).collect()
}

/// What a command changes other than objects.
pub(crate) fn outside_catalog(command: &Command) -> Option<Option<ProductId>> {
    match (command, command.as_trust()) {
        // A proposal has its own scope.
        (_, Some(TrustChange::Logout | TrustChange::Approve(_) | TrustChange::Reject(_))) => None,
        // Review of one product also puts the cluster under review.
        (_, Some(TrustChange::Product { change: ProductChange::Review(_), .. })) => Some(None),
        (_, Some(TrustChange::Product { product, .. })) => Some(Some(product.clone())),
        (_, Some(TrustChange::Permit(permit))) => Some(permit.product.clone()),
        (Command::CascadeDelete(delete), _) => Some(Some(delete.product.clone())),
        (Command::RollbackSettings(change), _) => Some(Some(change.product.clone())),
        (Command::PruneReleases(prune), _) => Some(Some(prune.product.clone())),
        (Command::Retention(change), _) => Some(Some(change.product.clone())),
        (Command::Settings(_) | Command::Token(_) | Command::Trust(_) | Command::Ambiguous(_), _) => Some(None),
        (
            Command::Apply(_)
            | Command::Transition(_)
            | Command::Delete(_)
            | Command::Batch(_)
            | Command::ControllerStep(_)
            | Command::Rollback(_),
            _,
        ) => None,
    }
}

/// Fails if the command left the caller's scope. This takes precedence over its own `failure`, which may describe a foreign object.
pub(crate) fn check(
    edit: &Edit,
    command: &Command,
    (caller, terms): (&Principal, &TokenTerms),
    failure: Option<&Cause>,
) -> Result<(), Cause> {
    let subject = failure.and_then(Cause::subject);
    let products = || reached(edit, command).into_iter().chain(subject.iter().flat_map(|name| edit.products_of(name)));
    if terms.covers(None) || products().all(|product| terms.covers(product.as_ref().map(ProductId::as_str))) {
        return Ok(());
    }
    Err(Cause::Trust(Code::Forbidden, terms.out_of_scope(caller)))
}
