//! What one caller may do under review. It is an allowlist over a command's effects, so a new command or field needs review by default.

use tidegate_model::{
    Bundle, BundleState, Command, Object, ObjectRef, Permit, Policy, ProductChange, Proposal, ProposalState, Release, ReleaseId,
    RolloutState, StoredBody as _, TokenChange, Trigger, TrustChange,
};

use crate::edit::Edit;
use crate::scope;
use crate::settings::is_routine;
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
        Command::Transition(transition) => !part.only_stops() && is_reviewed(&ObjectRef::Release(transition.release.clone())),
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

/// Whether a release was never published, and only a caller's command can publish it.
fn is_inert(edit: &Edit, id: &ReleaseId) -> bool {
    let is_draft = |release: &Release| !release.linked && release.rollout.state == RolloutState::Draft;
    let policy = edit.get(&ObjectRef::Policy(id.clone()));
    edit.before().releases().get(id).into_iter().chain(&edit.release(id)).all(|stored| is_draft(&stored.body))
        && !policy.as_ref().and_then(Policy::of).is_some_and(|policy| matches!(policy.body.trigger, Trigger::After(_)))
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

pub(super) fn permit_of(proposal: &Proposal) -> Option<&Permit> {
    if let TrustChange::Permit(permit) = proposal.command.as_ref()?.as_trust()? { Some(permit) } else { None }
}

pub(super) fn approved_permit(edit: &Edit, permit: &Permit) -> Option<u64> {
    let owner = edit.trust.owner_of(&edit.principal).name;
    let mut approved =
        edit.trust.proposals.values().filter(|other| other.state == ProposalState::Approved && edit.now < other.expires_at);
    approved.find(|other| other.owner == owner && permit_of(other) == Some(permit)).map(|other| other.id)
}
