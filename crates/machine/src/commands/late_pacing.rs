//! Begins and ends the [pacing after the last gate](tidegate_model::late_pacing), and moves it between the releases of a cohort.

use tidegate_model::{Exposure, LatePacing, Policy, Release, ReleaseId, Rollout, RolloutState, late_pacing, pacing, waitlist};

use crate::commands::held;
use crate::edit::{BumpRevision, Edit};
use crate::index::cohort_of;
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

/// Lets a release that completes pace the devices in the place of the earlier ones. Devices cannot skip a required one, so that goes on.
pub(crate) fn replace_earlier(edit: &mut Edit, completed: &Release) {
    let is_replaced = |earlier: &Release| {
        late_pacing::is_in_force(&earlier.rollout)
            && earlier.rollout.was_completed
            && !earlier.required
            && successors(edit, earlier).any(|(id, _)| id == completed.id)
    };
    for mut earlier in others(edit, completed, is_replaced) {
        earlier.rollout.late_pacing.iter_mut().for_each(|pacing| pacing.is_replaced = true);
        earlier.rollout.dismissed.clear();
        held::clear(&mut earlier.rollout);
        edit.put(earlier, BumpRevision::No);
    }
}

/// The reverse, for a release that is about to be withdrawn.
pub(crate) fn restore_earlier(edit: &mut Edit, withdrawn: &Release) {
    if !withdrawn.rollout.was_completed {
        return;
    }
    let is_restored = |earlier: &Release| {
        earlier.rollout.state != RolloutState::RolledBack
            && earlier.rollout.late_pacing.is_some_and(|pacing| pacing.is_replaced)
            && !successors(edit, earlier).any(|(id, is_completed)| is_completed && id != withdrawn.id)
    };
    for mut earlier in others(edit, withdrawn, is_restored) {
        earlier.rollout.late_pacing.iter_mut().for_each(|pacing| pacing.is_replaced = false);
        edit.put(earlier, BumpRevision::No);
    }
}

/// The later releases on its path, each with whether it has completed and was not withdrawn.
fn successors<'e>(edit: &'e Edit, release: &Release) -> impl Iterator<Item = (ReleaseId, bool)> + use<'e> {
    let first = release.next.as_ref().and_then(|id| edit.release(id));
    std::iter::successors(first, |it| edit.release(it.body.next.as_ref()?))
        .map(|it| (it.body.id.clone(), it.body.rollout.was_completed && it.body.rollout.state != RolloutState::RolledBack))
}

fn others(edit: &Edit, release: &Release, is_selected: impl Fn(&Release) -> bool) -> Vec<Release> {
    let cohort = cohort_of(release);
    let others = edit.index().releases(&cohort).filter(|id| **id != release.id).filter_map(|id| edit.release(id));
    others.filter(|other| is_selected(&other.body)).map(|other| other.body.clone()).collect()
}
