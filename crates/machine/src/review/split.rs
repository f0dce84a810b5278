//! Splits a command that needs review into its stops, which take effect at once, and the rest, which is proposed.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidegate_model::withdrawal::{SUPERSEDED, Withdrawal, rollback_since};
use tidegate_model::{
    Bundle, BundleState, CatalogChange, Command, Delete, Entry, Hold, HoldId, HoldKind, Object, ObjectRef, Ppm, Release,
    ReleaseId, Rollout, RolloutState, Stored, Verb, abridged_with_comma,
};

use crate::commands::{halt, roll_back};
use crate::edit::{BumpRevision, Edit};
use crate::impact::{stops, stops_being_target, widens, with_stopping_marks};
use crate::limits::{AUDIT_NAMES_MAX, INTERIM_HOLDS_MAX};
use crate::rejection::{Cause, Code};

/// The reason of a rollout that is paused until its withdrawal is approved.
pub(crate) const PAUSED_FOR_REVIEW: &str = "its withdrawal was proposed for review";

/// Writes the stops among the changes of `whole` to `part`, an empty edit of the same state. The result widens nothing.
///
/// Returns the interim holds, which the approval deletes.
pub(crate) fn copy_stops(whole: &Edit, command: &Command, part: &mut Edit) -> Vec<HoldId> {
    // The releases that a rollback skips may be healthy. They and their copies are only paused, so that a rejection loses nothing.
    let skipped = if let Command::Rollback(rollback) = command { &rollback.others[..] } else { &[] };
    let skipped: Vec<_> = skipped.iter().filter_map(|id| Some(whole.release(id)?.body.bundle.clone())).collect();
    let changes: Vec<_> = whole.changed().filter(|(_, before, after)| stops(*before, *after, whole.now)).collect();
    let is_rolled_back = |id: &ReleaseId| {
        let has_begun = whole.release(id).is_some_and(|it| rollback_since(&it.body.rollout).is_some());
        matches!(command, Command::Rollback(_)) && has_begun
    };
    let mut interim = Vec::new();
    // A copy sorts after its origin, whose withdrawal is safe only once the copy is stopped.
    for (name, before, after) in changes.into_iter().rev() {
        match (before, after) {
            // Its target is stopped too, so its revert offers nothing. A repeated or rejected rollback must still find its devices.
            (Some(Object::Release(old)), _) if old.body.rollout.revert_to.as_ref().is_some_and(is_rolled_back) => {}
            (Some(Object::Release(old)), Some(Object::Release(new))) => {
                stop_release(part, old, &new.body, skipped.contains(&old.body.bundle))
            }
            (Some(Object::Bundle(old)), _) => {
                part.put(Bundle { state: BundleState::Recalled, ..old.body.clone() }, BumpRevision::Yes);
            }
            // A hold on something that the command creates has nothing to stop yet.
            (_, Some(object @ Object::Hold(hold))) if object.uses().iter().all(|used| part.get(used).is_some()) => {
                if !widens(part, name, before, after) {
                    part.put(hold.body.clone(), BumpRevision::Yes);
                } else if hold.body.kind != HoldKind::Window {
                    // Devices need all their windows open at once, so a second one could leave them none.
                    interim.extend(add_interim_hold(part, hold));
                }
            }
            _ => {} // No other change is a stop.
        }
    }
    interim
}

/// An edit of a hold that also frees devices must wait, so a second hold blocks what it adds. Returns that one, and those of earlier
/// edits of the same hold.
fn add_interim_hold(part: &mut Edit, wanted: &Arc<Stored<Hold>>) -> Vec<HoldId> {
    let mut ids = Vec::new();
    for id in (1..=INTERIM_HOLDS_MAX).map_while(|number| HoldId::new(&format!("{}.pending-{number}", wanted.body.id)).ok()) {
        let Some(stored) = part.stored::<Hold>(&ObjectRef::Hold(id.clone())) else {
            part.put(Hold { id: id.clone(), ..wanted.body.clone() }, BumpRevision::Yes);
            ids.push(id);
            break;
        };
        ids.extend((stored.body.product == wanted.body.product).then_some(id));
        if !stops(Some(&Object::Hold(stored)), Some(&Object::Hold(Arc::clone(wanted))), part.now) {
            break;
        }
    }
    ids
}

fn stop_release(part: &mut Edit, before: &Arc<Stored<Release>>, wanted: &Release, is_only_paused: bool) {
    let mut release = with_stopping_marks(&before.body, wanted);
    let (state, reason) = (release.rollout.state, wanted.rollout.reason.clone());
    match (state, wanted.rollout.state) {
        (RolloutState::Active | RolloutState::Completed, RolloutState::Paused) => halt(part, &mut release, reason),
        (RolloutState::RolledBack, _) if stops_being_target(&release, wanted) => Withdrawal::Suspect.write(&mut release.rollout),
        (RolloutState::RolledBack, _) => reduce_revert(&mut release.rollout, &wanted.rollout),
        (RolloutState::Paused, RolloutState::RolledBack) if is_only_paused => {}
        (RolloutState::Active | RolloutState::Completed, RolloutState::RolledBack) if is_only_paused => {
            halt(part, &mut release, PAUSED_FOR_REVIEW.to_owned());
        }
        (RolloutState::Active | RolloutState::Paused | RolloutState::Completed, RolloutState::RolledBack) => {
            let mut withdrawn = Stored { body: release.clone(), ..**before };
            roll_back(part, &mut withdrawn.body, reason);
            let [old, new] = [Arc::clone(before), Arc::new(withdrawn.clone())].map(Object::Release);
            // A superseding release inherits the salt and roster only from one that is still in progress.
            let is_ended_behind = release.next.is_some() && wanted.rollout.reason == SUPERSEDED;
            let is_superseded = state != RolloutState::Completed && (wanted.next != release.next || is_ended_behind);
            if !is_superseded && !widens(part, &old.reference(), Some(&old), Some(&new)) {
                release = withdrawn.body;
            } else if state != RolloutState::Paused {
                halt(part, &mut release, PAUSED_FOR_REVIEW.to_owned());
            }
        }
        _ => {} // It is only disabled or marked as a dead end.
    }
    part.put(release, BumpRevision::Yes);
}

/// Keeps only the rollbacks that `wanted` offers too.
fn reduce_revert(rollout: &mut Rollout, wanted: &Rollout) {
    if rollout.revert_to == wanted.revert_to {
        if wanted.revert_share < rollout.revert_share {
            // A rollback has no share: the end of a halt would offer the target to all devices again.
            (rollout.revert_share, rollout.flag) = (wanted.revert_share, wanted.flag.clone());
        }
    } else {
        (rollout.revert_to, rollout.revert_share) = (None, Ppm::EVERYBODY);
    }
}

/// The entry as it can be executed after its stops. Stops can be repeated, except for a pause. The stopped objects lose their
/// preconditions, which have been checked: the proposal lapses if they change again.
pub(crate) fn remainder(entry: &Entry, stops: &[CatalogChange], interim: Vec<HoldId>) -> Entry {
    let stopped: BTreeSet<ObjectRef> = stops.iter().map(CatalogChange::reference).collect();
    let adjust = |part: &mut Command| match part {
        Command::Transition(transition) if stopped.contains(&ObjectRef::Release(transition.release.clone())) => {
            transition.expected_version = None;
            transition.verb != Verb::Pause
        }
        Command::Apply(_) | Command::Merge(_) => {
            for document in part.documents_mut().filter(|document| stopped.contains(&document.spec.reference(&entry.principal))) {
                document.expected_version = None;
            }
            true
        }
        _ => true, // It has stopped nothing.
    };
    let mut rest = entry.clone();
    match &mut rest.command {
        Command::Batch(parts) => parts.retain_mut(adjust),
        single => _ = adjust(single),
    }
    // `apply --prune` deletes them anyway.
    let is_deleted =
        |name: &ObjectRef| rest.command.parts().iter().any(|part| matches!(part, Command::Delete(it) if it.object == *name));
    let interim = interim.into_iter().map(ObjectRef::Hold).filter(|name| !is_deleted(name));
    let deletes: Vec<_> = interim.map(|object| Command::Delete(Delete { object, expected_version: None })).collect();
    if !deletes.is_empty() {
        rest.command = Command::Batch([rest.command.parts(), &deletes].concat());
    }
    rest
}

/// Fails if the rest withdraws a release that the whole command only pauses. A pause runs ahead of the earlier parts of its batch,
/// and `supersede` withdraws a paused release even if it admits everybody.
pub(crate) fn check_pauses(whole: &Edit, rest: &Edit) -> Result<(), Cause> {
    let is_in = |edit: &Edit, name, state| edit.stored::<Release>(name).is_some_and(|it| it.body.rollout.state == state);
    match rest.touched().find(|name| is_in(whole, name, RolloutState::Paused) && is_in(rest, name, RolloutState::RolledBack)) {
        Some(name) => Err(Cause::Trust(
            Code::Conflict,
            format!("the pause takes effect first, so the other changes would withdraw {name}; send them as a separate request"),
        )),
        None => Ok(()),
    }
}

/// Describes the stops that take effect ahead of a review. The audit chain hashes this text.
#[must_use]
pub fn describe_stops(stops: &[CatalogChange]) -> String {
    let describe = |change: &CatalogChange| {
        let state = match change {
            CatalogChange::Put(Object::Release(release)) => match release.body.rollout.state {
                RolloutState::RolledBack => "withdrawn",
                RolloutState::Paused if !release.body.disabled => "paused",
                _ if release.body.dead_end && !release.body.disabled => "a dead end",
                _ if release.body.disabled => "disabled",
                _ => "given back its waitlist", // By the withdrawal of a later release.
            },
            CatalogChange::Put(Object::Bundle(_)) => "recalled",
            _ => "set", // A hold.
        };
        format!("{} is {state}", change.reference())
    };
    abridged_with_comma(stops.iter().map(describe), AUDIT_NAMES_MAX).to_string()
}
