//! The impact of a change to one object of the catalog.

use tidegate_model::{
    Bundle, BundleState, Hold, HoldKind, HoldScope, Object, ObjectRef, Policy, Ppm, Release, ReleaseId, Rollout, RolloutState,
    Timestamp, Trigger, withdrawal,
};

use crate::edit::Edit;
use crate::stages;

/// Whether the change ends or prevents offers. It may widen exposure as well.
pub(crate) fn stops(before: Option<&Object>, after: Option<&Object>, now: Timestamp) -> bool {
    match (before, after) {
        (None, Some(Object::Hold(new))) => !has_ended(&new.body, now),
        (Some(Object::Hold(old)), Some(Object::Hold(new))) => !covers(&old.body, &new.body, now),
        (Some(Object::Bundle(old)), Some(Object::Bundle(new))) => {
            old.body.state != new.body.state && new.body.state == BundleState::Recalled
        }
        (Some(Object::Release(old)), Some(Object::Release(new))) => {
            let (from, to) = (&old.body.rollout, &new.body.rollout);
            let is_halted = from.state != to.state && matches!(to.state, RolloutState::Paused | RolloutState::RolledBack);
            let is_marked = !old.body.disabled && new.body.disabled || !old.body.dead_end && new.body.dead_end;
            old.body.linked && is_halted || is_marked || reverts_more(to, from) || stops_being_target(&old.body, &new.body)
        }
        _ => false, // No other change is a stop.
    }
}

/// Whether devices could go back to a superseded release, and no longer can.
pub(crate) fn stops_being_target(before: &Release, after: &Release) -> bool {
    withdrawal::is_superseded_healthy(before) && !withdrawal::is_superseded_healthy(after)
}

/// Whether the change sends more devices back from a withdrawn release.
pub(super) fn reverts(before: Option<&Object>, after: Option<&Object>) -> bool {
    let (Some(Object::Release(old)), Some(Object::Release(new))) = (before, after) else { return false };
    reverts_more(&old.body.rollout, &new.body.rollout)
}

/// Whether the change can cause an offer that was not allowed before. `edit` has the other objects as they will be.
pub(crate) fn widens(edit: &Edit, name: &ObjectRef, before: Option<&Object>, after: Option<&Object>) -> bool {
    match (name, before, after) {
        (_, None, Some(Object::Hold(_) | Object::Bundle(_) | Object::Failure(_))) => false,
        (_, Some(Object::Hold(old)), Some(Object::Hold(new))) => !covers(&new.body, &old.body, edit.now),
        (_, Some(Object::Bundle(old)), Some(Object::Bundle(new))) => {
            new.body != Bundle { state: BundleState::Recalled, ..old.body.clone() }
        }
        (_, Some(Object::Release(old)), None) if is_copied_again(edit, &old.body) => true,
        (ObjectRef::Release(id) | ObjectRef::Policy(id), ..) if is_inert(edit, id) => false,
        (_, Some(Object::Release(old)), Some(Object::Release(new))) => release_widens(edit, &old.body, &new.body),
        _ => true, // Even a smaller stage or one device less can make a gate pass sooner.
    }
}

/// The release, if the change of it or of its policy newly offers it to its entire cohort.
pub(super) fn opened_to_all(edit: &Edit, name: &ObjectRef) -> Option<ReleaseId> {
    let (ObjectRef::Release(id) | ObjectRef::Policy(id)) = name else { return None };
    let is_open = |release: &Release, policy: &Policy| {
        // A scheduled release counts as it will open.
        let at = release.rollout.stage_opened_at.map_or(edit.now, |at| at.max(edit.now));
        is_on_offer(release)
            && tidegate_model::waitlist::of(release, policy).is_none()
            && !tidegate_model::late_pacing::is_in_force(&release.rollout)
            && (release.next.is_some() && !tidegate_model::continuous::is_overtaken(release, policy)
                || stages::is_unconstrained(release, policy, at)
                || stages::is_opened_by_urgency(release, policy))
    };
    let (catalog, new) = (edit.before(), edit.release(id)?);
    let old_policy = catalog.policies().get(id).cloned().unwrap_or_else(|| stages::implicit_policy(id));
    let was_open = catalog.releases().get(id).is_some_and(|old| is_open(&old.body, &old_policy.body));
    (!was_open && is_open(&new.body, &edit.policy_of(&new.body).body)).then(|| id.clone())
}

/// `before` with those marks of `after` that only stop it. An earlier release that becomes a dead end is no longer required.
pub(crate) fn with_stopping_marks(before: &Release, after: &Release) -> Release {
    let dead_end = before.dead_end || after.dead_end && before.next.is_none();
    Release { disabled: before.disabled || after.disabled, dead_end, ..before.clone() }
}

fn release_widens(edit: &Edit, before: &Release, after: &Release) -> bool {
    let (old, new) = (&before.rollout, &after.rollout);
    if *after != (Release { rollout: new.clone(), ..with_stopping_marks(before, after) }) {
        return true;
    }
    match (old.state, new.state) {
        (_, RolloutState::RolledBack) => {
            // Devices skip a required release that is withdrawn before it has completed.
            let is_skipped = before.required && before.next.is_some() && old.state != new.state && !new.was_completed;
            is_skipped
                || new.open_barrier && !old.open_barrier
                || reverts_more(old, new)
                || old.state == RolloutState::Paused && has_live_copy(edit, before)
        }
        (RolloutState::Active, RolloutState::Active | RolloutState::Paused) | (RolloutState::Completed, RolloutState::Paused) => {
            let (reason, flag, frozen_since) = (new.reason.clone(), new.flag.clone(), old.frozen_since.or(new.frozen_since));
            let held = new.held.clone();
            *new != Rollout { state: new.state, paused_at: new.paused_at, reason, flag, held, frozen_since, ..old.clone() }
        }
        // A waitlist or a pacing that comes back only keeps devices from the release.
        (RolloutState::Completed, RolloutState::Completed) if old.dismissed.is_empty() => {
            *new != Rollout { dismissed: new.dismissed.clone(), late_pacing: restored_pacing(old, new), ..old.clone() }
        }
        (RolloutState::Paused, RolloutState::Paused) => *new != Rollout { late_pacing: restored_pacing(old, new), ..old.clone() },
        _ => old != new, // No other transition is a stop.
    }
}

/// The pacing of `old`, in force again if that of `new` is.
fn restored_pacing(old: &Rollout, new: &Rollout) -> Option<tidegate_model::LatePacing> {
    let is_in_force = tidegate_model::late_pacing::is_in_force(new);
    old.late_pacing.map(|pacing| tidegate_model::LatePacing { is_replaced: pacing.is_replaced && !is_in_force, ..pacing })
}

/// Whether `new` offers a rollback that `old` does not.
fn reverts_more(old: &Rollout, new: &Rollout) -> bool {
    let share_before = if old.revert_to == new.revert_to { old.revert_share } else { Ppm::NOBODY };
    let passes_freezes = withdrawal::rollback_since(new).is_some() && withdrawal::rollback_since(old).is_none();
    new.revert_to.is_some() && (new.revert_share > share_before || passes_freezes)
}

/// Whether `wide` blocks everything that `narrow` blocks from now on.
fn covers(wide: &Hold, narrow: &Hold, now: Timestamp) -> bool {
    let Hold { id: _, reason: _, author: _, product, scope, kind, release, bundle, from, until, window, critical_pierces } = wide;
    let is_as_strict = match narrow.kind {
        // Only a freeze also suspends the ramp of a rollout without gates.
        HoldKind::Freeze => *kind == HoldKind::Freeze,
        other => kind.is_hard() || (*kind, window) == (other, &narrow.window) && (!critical_pierces || narrow.critical_pierces),
    };
    has_ended(narrow, now)
        || *product == narrow.product
            && is_as_strict
            && includes(scope, &narrow.scope)
            && (!wide.is_limited() || (release, bundle) == (&narrow.release, &narrow.bundle))
            && *from <= narrow.from.max(now)
            && until.is_none_or(|until| narrow.until.is_some_and(|end| end <= until))
}

fn includes(wide: &HoldScope, narrow: &HoldScope) -> bool {
    match (wide, narrow) {
        (HoldScope::Product, _) => true,
        (HoldScope::Selector(wide), HoldScope::Selector(narrow)) => wide.covers(narrow),
        _ => wide == narrow, // Other scopes cannot be compared without the devices.
    }
}

fn has_ended(hold: &Hold, now: Timestamp) -> bool {
    hold.until.is_some_and(|until| until <= now)
}

fn is_on_offer(release: &Release) -> bool {
    !release.disabled && !release.dead_end && matches!(release.rollout.state, RolloutState::Active | RolloutState::Completed)
}

/// Whether a release was never published, and only a caller's command can publish it.
pub(crate) fn is_inert(edit: &Edit, id: &ReleaseId) -> bool {
    let is_draft = |release: &Release| !release.linked && release.rollout.state == RolloutState::Draft;
    edit.before().releases().get(id).into_iter().chain(&edit.release(id)).all(|stored| is_draft(&stored.body))
        && !edit.policy(id).is_some_and(|policy| matches!(policy.body.trigger, Trigger::After(_)))
}

/// Whether the controller would publish a new copy in the place of this deleted one.
fn is_copied_again(edit: &Edit, release: &Release) -> bool {
    may_be_copy(release) && edit.cohort(&release.product, &release.cohort).is_some_and(|cohort| cohort.body.follows.is_some())
}

/// A pause also holds back the copies of a release. Those that are not withdrawn with it, such as imported ones, are offered again.
fn has_live_copy(edit: &Edit, origin: &Release) -> bool {
    let bundle = ObjectRef::Bundle(origin.bundle.clone());
    let mut others = edit.index().users(&bundle).filter_map(|user| edit.stored::<Release>(user));
    others.any(|other| other.body.id != origin.id && may_be_copy(&other.body) && is_on_offer(&other.body))
}

/// Copies are linked to their origin only by their name, `ORIGIN@COHORT`, of which imports use several forms.
fn may_be_copy(release: &Release) -> bool {
    release.id.as_str().contains('@')
}
