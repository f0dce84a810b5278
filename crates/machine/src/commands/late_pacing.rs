//! Begins and ends the [pacing after the last gate](tidegate_model::late_pacing), and moves it between the releases of a cohort.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidegate_model::{
    Artifact, BundleState, Exposure, Hold, HoldScope, LatePacing, Object, ObjectRef, Policy, Release, Rollout, RolloutState,
    Stored, late_pacing, pacing, waitlist,
};

use crate::commands::held;
use crate::edit::{BumpRevision, Edit};
use crate::index::cohort_of;
use crate::retention::suits_as_many;
use crate::roster;
use crate::settings::SAFE_DEFAULTS;

/// Begins it for a rollout whose last gate has just passed, unless its stages had been opened to all devices.
pub(crate) fn begin(edit: &Edit, release: &mut Release, policy: &Policy) {
    let is_opened = pacing::can_have_waitlist(policy) && pacing::current_exposure(release, policy) == Some(&Exposure::All);
    let has_room = !roster::is_full(&release.rollout);
    if edit.settings.cluster_version < SAFE_DEFAULTS || !pacing::outlasts_last_gate(policy) || is_opened || !has_room {
        return;
    }
    // These lost the slots of an earlier stage, and the last one has admitted them since.
    if !waitlist::takes_any_target(release, policy) {
        release.rollout.dismissed.clear();
    }
    release.rollout.late_pacing = Some(LatePacing { since: edit.now, listed_at: None, is_replaced: false, trimmed: 0 });
}

/// Ends it, so that no board needs slots.
pub(crate) fn end(rollout: &mut Rollout) {
    rollout.late_pacing = None;
    rollout.open_boards.clear();
}

/// Lets a release that completes pace the devices in the place of the earlier ones. Devices cannot skip a required one, and some
/// may suit only an earlier one, so those go on.
pub(crate) fn replace_earlier(edit: &mut Edit, completed: &Release) {
    if !is_unrestricted(edit, completed) {
        return;
    }
    let is_replaced = |earlier: &Release| {
        late_pacing::is_in_force(&earlier.rollout)
            && earlier.rollout.was_completed
            && !earlier.required
            && successors(edit, earlier).any(|later| later.body.id == completed.id)
            && suits_devices_of(edit, completed, earlier)
    };
    for mut earlier in others(edit, completed, is_replaced) {
        earlier.rollout.late_pacing.iter_mut().for_each(|pacing| pacing.is_replaced = true);
        earlier.rollout.dismissed.clear();
        held::clear(&mut earlier.rollout);
        edit.put(earlier, BumpRevision::No);
    }
}

/// The reverse, for a release that is about to be withdrawn, or has been restricted.
pub(crate) fn restore_earlier(edit: &mut Edit, withdrawn: &Release) {
    if !withdrawn.rollout.was_completed {
        return;
    }
    let is_restored = |earlier: &Release| {
        let replaces =
            |later: &Release| later.id != withdrawn.id && is_unrestricted(edit, later) && suits_devices_of(edit, later, earlier);
        earlier.rollout.state != RolloutState::RolledBack
            && earlier.rollout.late_pacing.is_some_and(|pacing| pacing.is_replaced)
            && !successors(edit, earlier).any(|later| replaces(&later.body))
    };
    for mut earlier in others(edit, withdrawn, is_restored) {
        earlier.rollout.late_pacing.iter_mut().for_each(|pacing| pacing.is_replaced = false);
        edit.put(earlier, BumpRevision::No);
    }
}

/// Moves the pacing if the edit has restricted a completed release, or ended that. Its devices get an earlier one meanwhile.
pub(crate) fn follow_restrictions(edit: &mut Edit) {
    let marks = |release: &Release| (release.rollout.state, release.disabled, release.dead_end);
    let is_wide_hold = |object: &&Object| matches!(object, Object::Hold(hold) if !is_for_one_device(&hold.body));
    let named = edit.changed().flat_map(|(name, before, after)| match (before, after) {
        (Some(Object::Release(old)), Some(Object::Release(new))) if marks(&old.body) != marks(&new.body) => vec![name.clone()],
        (Some(Object::Bundle(old)), Some(Object::Bundle(new))) if old.body.state != new.body.state => vec![name.clone()],
        _ => [before, after].into_iter().flatten().filter(is_wide_hold).flat_map(Object::uses).collect(),
    });
    let mut releases = BTreeSet::new();
    for name in named.filter(|name| matches!(name, ObjectRef::Release(_) | ObjectRef::Bundle(_))) {
        let all = edit.index().users(&name).filter(|_| matches!(name, ObjectRef::Bundle(_))).chain([&name]);
        releases.extend(all.filter_map(|it| if let ObjectRef::Release(id) = it { Some(id.clone()) } else { None }));
    }
    for id in releases {
        let Some(release) = edit.release(&id) else { continue };
        if is_unrestricted(edit, &release.body) {
            replace_earlier(edit, &release.body);
        } else {
            restore_earlier(edit, &release.body);
        }
    }
}

/// Whether it is completed, and nothing but a hold on one device keeps it from the devices that it suits.
fn is_unrestricted(edit: &Edit, release: &Release) -> bool {
    let names = [ObjectRef::Release(release.id.clone()), ObjectRef::Bundle(release.bundle.clone())];
    let users = names.iter().flat_map(|name| edit.index().users(name)).filter(|user| matches!(user, ObjectRef::Hold(_)));
    let mut holds = users.filter_map(|name| edit.stored::<Hold>(name));
    release.rollout.state == RolloutState::Completed
        && !(release.disabled || release.dead_end)
        && edit.bundle(&release.bundle).is_some_and(|bundle| bundle.body.state != BundleState::Recalled)
        && holds.all(|hold| is_for_one_device(&hold.body))
}

fn is_for_one_device(hold: &Hold) -> bool {
    matches!(hold.scope, HoldScope::Device(_))
}

fn suits_devices_of(edit: &Edit, later: &Release, earlier: &Release) -> bool {
    let bundles = edit.bundle(&later.bundle).zip(edit.bundle(&earlier.bundle));
    bundles.is_none_or(|(new, old)| suits_as_many((later, &new.body), (earlier, &old.body), Artifact::is_for_hardware_of))
}

/// The later releases on its path.
fn successors<'e>(edit: &'e Edit, release: &Release) -> impl Iterator<Item = Arc<Stored<Release>>> + use<'e> {
    let first = release.next.as_ref().and_then(|id| edit.release(id));
    std::iter::successors(first, |it| edit.release(it.body.next.as_ref()?))
}

fn others(edit: &Edit, release: &Release, is_selected: impl Fn(&Release) -> bool) -> Vec<Release> {
    let cohort = cohort_of(release);
    let others = edit.index().releases(&cohort).filter(|id| **id != release.id).filter_map(|id| edit.release(id));
    others.filter(|other| is_selected(&other.body)).map(|other| other.body.clone()).collect()
}
