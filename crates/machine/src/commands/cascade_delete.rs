//! Deletes a product with all of its objects. Exclusions belong to the cluster, and stay.

use std::collections::BTreeSet;

use tidegate_model::{CascadeDelete, ObjectKind, ObjectRef, ProductId, RolloutState};

use super::control::remove_fleet_limits;
use super::delete::check_version;
use crate::edit::Edit;
use crate::limits::{CASCADE_ID_BYTES_MAX, CASCADE_OBJECTS_MAX};
use crate::rejection::{Cause, Code};

/// `edit` must have no changes yet.
pub(super) fn execute(edit: &mut Edit, CascadeDelete { product, expected_version }: &CascadeDelete) -> Result<(), Cause> {
    let name = ObjectRef::Product(product.clone());
    edit.name(name.clone());
    let object = edit.get(&name).ok_or_else(|| Cause::NotFound { object: name.clone() })?;
    check_version(&name, *expected_version, Some(object.version()))?;
    let objects = objects_of(edit, product);
    refuse_if_too_large(&name, &objects)?;
    for object in &objects {
        refuse_if_rolling_out(edit, &name, object)?;
        if let Some(user) = edit.index().users(object).find(|user| !objects.contains(*user)) {
            return Err(Cause::InUse { object: object.clone(), user: format!("{user} of another product") });
        }
    }
    objects.iter().for_each(|object| edit.remove(object));
    remove_fleet_limits(edit, product);
    super::retention::remove_rule(edit, product);
    Ok(())
}

/// The product and its objects. It stops at one more than the limit.
fn objects_of(edit: &Edit, product: &ProductId) -> BTreeSet<ObjectRef> {
    let name = ObjectRef::Product(product.clone());
    // Only a product's own objects refer to it directly.
    let children = edit.index().users(&name).flat_map(|child| std::iter::once(child.clone()).chain(parts_of(edit, child)));
    std::iter::once(name.clone()).chain(children).chain(edit.stored_devices(product)).take(CASCADE_OBJECTS_MAX + 1).collect()
}

/// The policy of a release, or the attestations of a bundle.
fn parts_of(edit: &Edit, object: &ObjectRef) -> Vec<ObjectRef> {
    if let ObjectRef::Release(id) = object {
        return edit.policy(id).map(|_| ObjectRef::Policy(id.clone())).into_iter().collect();
    }
    edit.index().users(object).filter(|user| user.kind() == ObjectKind::Attestation).cloned().collect()
}

fn refuse_if_too_large(product: &ObjectRef, objects: &BTreeSet<ObjectRef>) -> Result<(), Cause> {
    let excess = if objects.len() > CASCADE_OBJECTS_MAX {
        format!("{CASCADE_OBJECTS_MAX} objects")
    } else if objects.iter().map(|object| object.id().len()).sum::<usize>() > CASCADE_ID_BYTES_MAX {
        format!("{} KiB of object ids", CASCADE_ID_BYTES_MAX / 1024)
    } else {
        return Ok(());
    };
    let rule = format!("has more than {excess}, the limit of one deletion; delete device records or other objects first");
    Err(Cause::guard(Code::InUse, product.clone(), rule))
}

fn refuse_if_rolling_out(edit: &Edit, product: &ObjectRef, object: &ObjectRef) -> Result<(), Cause> {
    let ObjectRef::Release(id) = object else { return Ok(()) };
    match edit.release(id).map(|release| release.body.rollout.state) {
        Some(state @ (RolloutState::Active | RolloutState::Paused)) => {
            let rule = format!("cannot be deleted while {object} is {}; complete or withdraw it first", state.as_str());
            Err(Cause::guard(Code::InUse, product.clone(), rule))
        }
        Some(RolloutState::Draft | RolloutState::RolledBack | RolloutState::Completed) | None => Ok(()),
    }
}
