//! The products that a command reaches. They follow from the objects that it touched, so batches and imports need no rules of their own.

use std::collections::BTreeSet;

use tidegate_model::{Command, JoinRole, ObjectRef, Principal, ProductChange, ProductId, TokenTerms, TrustChange};

use crate::edit::Edit;
use crate::rejection::{Cause, Code};
use crate::settings::JOINING;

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
        (_, Some(TrustChange::Product { product, .. })) => {
            Some(JoinRole::of_product(product.as_str()).is_none().then(|| product.clone()))
        }
        (_, Some(TrustChange::Permit(permit))) => Some(permit.product.clone()),
        (Command::CascadeDelete(delete), _) => Some(Some(delete.product.clone())),
        (Command::RollbackSettings(change), _) => Some(Some(change.product.clone())),
        (Command::PruneReleases(prune), _) => Some(Some(prune.product.clone())),
        (Command::Retention(change), _) => Some(Some(change.product.clone())),
        (Command::Settings(_) | Command::Token(_) | Command::Trust(_) | Command::Ambiguous(_), _) => Some(None),
        (
            Command::Apply(_)
            | Command::Merge(_)
            | Command::Acknowledge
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
    if terms.covers(None) {
        return Ok(());
    }
    if !products().all(|product| terms.covers(product.as_ref().map(ProductId::as_str))) {
        return Err(Cause::Trust(Code::Forbidden, terms.out_of_scope(caller)));
    }
    let mut created = edit.changed().filter(|(_, before, _)| before.is_none() && edit.settings.cluster_version >= JOINING);
    let foreign = created.find_map(|(name, ..)| namesake(edit, name).filter(|it| !terms.covers(Some(it.as_str()))).map(|_| name));
    foreign.map_or(Ok(()), |name| {
        let message = format!("{name} is named after another product, and token {caller} is limited to {}", terms.scope());
        Err(Cause::Trust(Code::Forbidden, message))
    })
}

/// The product with the longest name that an id begins with, before a dash. Products share these ids, and `deploy` derives them from
/// the product's name.
fn namesake(edit: &Edit, name: &ObjectRef) -> Option<ProductId> {
    let is_shared = matches!(name, ObjectRef::Bundle(_) | ObjectRef::Release(_) | ObjectRef::Hold(_) | ObjectRef::Override(_));
    let id = is_shared.then(|| name.id())?;
    let mut prefixes = id.rmatch_indices('-').filter_map(|(at, _)| ProductId::new(&id[..at]).ok());
    prefixes.find(|product| edit.product(product).is_some() || edit.trust.products.contains_key(product))
}
