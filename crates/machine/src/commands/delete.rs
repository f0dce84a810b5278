//! Deletes objects. References block a deletion; owned objects are deleted too.

use tidegate_model::{Delete, Object, ObjectKind, ObjectRef, RolloutState};

use super::control::remove_fleet_limits;
use crate::edit::{BumpRevision, Edit};
use crate::lifecycle::{Action, Step, step};
use crate::rejection::{Cause, Code};
use crate::settings::SAFE_DEFAULTS;
use crate::stopped_slices;

pub(super) fn execute(edit: &mut Edit, delete: &Delete) -> Result<(), Cause> {
    let name = &delete.object;
    edit.name(name.clone());
    let object = edit.get(name).ok_or_else(|| Cause::NotFound { object: name.clone() })?;
    check_version(name, delete.expected_version, Some(object.version()))?;
    match name {
        ObjectRef::Release(id) => {
            if edit.release(id).is_some_and(|release| release.body.linked) {
                let rule = "is linked and cannot be deleted; disable it, or use `tidegate release prune`";
                return Err(Cause::guard(Code::ReleaseLinked, name.clone(), rule));
            }
            remove_draft(edit, id)
        }
        ObjectRef::Policy(id) => {
            let state = edit.release(id).map_or(RolloutState::Draft, |release| release.body.rollout.state);
            if step(state, Action::EditPolicy) == Step::No {
                return Err(Cause::IllegalTransition { release: id.clone(), action: Action::EditPolicy, state });
            }
            if state != RolloutState::Draft {
                let why = "its policy can be changed but not deleted once it is published".into();
                return Err(Cause::IllegalStep { release: id.clone(), step: Action::EditPolicy.as_str(), why });
            }
            edit.remove(name);
            Ok(())
        }
        ObjectRef::Attestation(..) => {
            Err(Cause::Immutable { object: name.clone(), field: "attestations".to_owned(), rule: "cannot be deleted" })
        }
        ObjectRef::Bundle(_) => {
            refuse_if_used(edit, name)?;
            let attestations: Vec<_> = edit.index().users(name).cloned().collect();
            attestations.iter().for_each(|attestation| edit.remove(attestation));
            edit.remove(name);
            Ok(())
        }
        ObjectRef::Hold(_) => {
            refuse_if_used(edit, name)?;
            edit.remove(name);
            acknowledge_stopped_slice(edit, &object);
            Ok(())
        }
        // Every other kind.
        _ => {
            refuse_if_used(edit, name)?;
            refuse_if_it_has_devices(edit, name)?;
            edit.remove(name);
            if let ObjectRef::Product(product) = name {
                remove_fleet_limits(edit, product);
                super::retention::remove_rule(edit, product);
            }
            Ok(())
        }
    }
}

/// Deleting the hold on a slice acknowledges its failures. Otherwise the gate would stop the slice again at once.
fn acknowledge_stopped_slice(edit: &mut Edit, deleted: &Object) {
    let Object::Hold(hold) = deleted else { return };
    let stopped = stopped_slices::release_of(&hold.body).filter(|_| edit.settings.cluster_version >= SAFE_DEFAULTS);
    let Some(stored) = stopped.and_then(|id| edit.release(id)) else { return };
    // A failed gate needs an acknowledgement of its own.
    if !stored.body.rollout.gate_failed && stored.body.rollout.state != RolloutState::RolledBack {
        let mut release = stored.body.clone();
        release.rollout.acknowledged_at = Some(edit.now);
        edit.put(release, BumpRevision::Yes);
    }
}

/// Removes a release that was never published, with its policy.
pub(super) fn remove_draft(edit: &mut Edit, id: &tidegate_model::ReleaseId) -> Result<(), Cause> {
    let name = ObjectRef::Release(id.clone());
    refuse_if_used(edit, &name)?;
    let policy = ObjectRef::Policy(id.clone());
    if edit.get(&policy).is_some() {
        edit.remove(&policy);
    }
    edit.remove(&name);
    Ok(())
}

/// Rejects the deletion if the object has a referrer that it does not own.
fn refuse_if_used(edit: &Edit, name: &ObjectRef) -> Result<(), Cause> {
    let belongs = |user: &ObjectRef| user.kind() == ObjectKind::Attestation;
    let other_than_itself = |user: &&ObjectRef| !belongs(user) && *user != name;
    match edit.index().users(name).find(other_than_itself) {
        Some(user) => Err(Cause::InUse { object: name.clone(), user: user.to_string() }),
        None => Ok(()),
    }
}

fn refuse_if_it_has_devices(edit: &Edit, name: &ObjectRef) -> Result<(), Cause> {
    match (edit.index().devices(name), name) {
        (0, _) => Ok(()),
        (count, ObjectRef::Product(product)) => Err(Cause::HasDevices { product: product.clone(), count }),
        (count, _) => Err(Cause::InUse { object: name.clone(), user: format!("{count} device records") }),
    }
}

/// Compare-and-set: absent is unconditional, 0 is "must not exist". `current` is the version, if the object exists.
pub(super) fn check_version(object: &ObjectRef, expected: Option<u64>, current: Option<u64>) -> Result<(), Cause> {
    let object = object.clone();
    match (expected, current) {
        (None, _) | (Some(0), None) => Ok(()),
        (Some(0), Some(_)) => Err(Cause::AlreadyExists { object }),
        (Some(_), None) => Err(Cause::NotFound { object }),
        (Some(expected), Some(current)) if expected == current => Ok(()),
        (Some(expected), Some(current)) => Err(Cause::Conflict { object, expected, current }),
    }
}
