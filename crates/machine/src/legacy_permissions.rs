//! The permissions below cluster version 8, which go by the name of a command. They are frozen, so that old logs replay unchanged.

use tidegate_model::{
    Bundle, BundleState, Command, Object, ObjectRef, ProductChange, Release, Role, RolloutState, StepAction, TokenChange,
    TrustChange, Verb,
};

use crate::edit::Edit;
use crate::impact::is_inert;
use crate::review::approved_permit;
use crate::scope;
use crate::settings::role_to_submit;
use crate::state::State;

/// Whether a command, which turned `state` into `edit`, needs a second person.
pub(crate) fn needs_review(state: &State, edit: &Edit, command: &Command) -> bool {
    let trust = state.trust();
    match command.as_trust() {
        Some(TrustChange::Approve(_)) => return false,
        Some(TrustChange::Product { change: ProductChange::Review(_), .. }) => return trust.products != edit.trust.products,
        _ if !trust.reviews(None) => return false,
        _ => {}
    }
    let is_reviewed = |name: &ObjectRef| edit.products_of(name).any(|product| trust.reviews(product.as_ref()));
    let opens = |part: &Command| match part {
        // Some verbs have effects outside the catalog.
        Command::Transition(transition) => !is_stop(part) && is_reviewed(&ObjectRef::Release(transition.release.clone())),
        _ => {
            scope::outside_catalog(part).is_some_and(|product| trust.reviews(product.as_ref()))
                && !is_exempt_setting(state, edit, part)
        }
    };
    let edits_releases = command.parts().iter().any(|part| {
        matches!(part, Command::Apply(documents) if documents.iter().any(|document| document.spec.kind() == tidegate_model::ObjectKind::Release))
    });
    command.parts().iter().any(opens)
        || edit
            .changed()
            .any(|(name, before, after)| is_reviewed(name) && !is_exempt_change(edit, (name, before, after), edits_releases))
}

fn is_exempt_setting(state: &State, edit: &Edit, command: &Command) -> bool {
    match (command, command.as_trust()) {
        (Command::Token(TokenChange { grant: None, .. }), _) | (_, Some(TrustChange::DeleteRule(_))) => true,
        (_, Some(TrustChange::Product { change, .. })) if is_routine(change) => true,
        (_, Some(TrustChange::Permit(permit))) => approved_permit(edit, permit).is_some(),
        // A repeated command changes nothing.
        _ => (state.settings, state.auth_epoch) == (edit.settings, edit.auth_epoch) && state.trust == edit.trust,
    }
}

fn is_exempt_change(edit: &Edit, change: (&ObjectRef, Option<&Object>, Option<&Object>), edits_releases: bool) -> bool {
    match change {
        (_, None, Some(Object::Hold(_) | Object::Bundle(_))) => true,
        (_, Some(Object::Bundle(before)), Some(Object::Bundle(after))) => {
            after.body == Bundle { state: BundleState::Recalled, ..before.body.clone() }
        }
        (ObjectRef::Release(id) | ObjectRef::Policy(id), ..) if is_inert(edit, id) => true,
        (_, Some(Object::Release(before)), Some(Object::Release(after))) => only_stops(&before.body, &after.body, edits_releases),
        _ => false,
    }
}

/// Whether a release was only paused, disabled or withdrawn, without a revert and without opening the path behind it.
fn only_stops(before: &Release, after: &Release, edits_releases: bool) -> bool {
    let (old, new) = (&before.rollout, &after.rollout);
    let is_barrier = before.required && before.next.is_some();
    let is_stopped = match new.state {
        RolloutState::Paused => true,
        RolloutState::RolledBack => new.revert_to.is_none() && !new.open_barrier && (!is_barrier || new.was_completed),
        RolloutState::Draft | RolloutState::Active | RolloutState::Completed => false,
    };
    *after == Release { rollout: new.clone(), disabled: before.disabled || after.disabled, ..before.clone() }
        && (old == new || is_stopped && !edits_releases)
}

/// Whether a change only revokes, or is vouched for by the repository's keys. One operator may make it.
fn is_routine(change: &ProductChange) -> bool {
    match change {
        ProductChange::RevokeIssuer(_)
        | ProductChange::RevokeBatch(_)
        | ProductChange::RevokeDevices(_)
        | ProductChange::CloseEnrolment(_) => true,
        ProductChange::Metadata(update) => update.expected_version > 0,
        ProductChange::Review(_)
        | ProductChange::Identity(_)
        | ProductChange::AddIssuer(_)
        | ProductChange::OpenEnrolment { .. }
        | ProductChange::StopSigning
        | ProductChange::ReinstateDevices(_) => false,
    }
}

pub(crate) fn role_needed(command: &Command) -> Role {
    let changes_guard =
        |part: &Command| matches!(part.as_trust(), Some(TrustChange::Product { change, .. }) if !is_routine(change));
    if command.parts().iter().any(changes_guard) { Role::Admin } else { role_to_submit(command) }
}

/// Whether the command may use the request table's reserve.
pub(crate) fn is_stop(command: &Command) -> bool {
    match command {
        Command::Transition(transition) => {
            matches!(transition.verb, Verb::Pause | Verb::Withdraw { .. } | Verb::Disable | Verb::Discard)
        }
        Command::ControllerStep(step) => matches!(step.step, StepAction::Fail { .. }),
        _ => false, // A batch may hold anything.
    }
}
