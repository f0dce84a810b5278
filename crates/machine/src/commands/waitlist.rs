//! Ends [waitlists](tidegate_model::waitlist), and moves them to the release that their devices would get instead.

use tidegate_model::{
    Exposure, Policy, Release, ReleaseId, Rollout, RolloutState, StageState, continuous, limits, pacing, waitlist,
};

use crate::edit::{BumpRevision, Edit};
use crate::index::cohort_of;
use crate::settings::EXPOSURE_RULES;

/// Empties the waitlist of a rollout whose last stage has passed. From then on, it takes only devices whose board is not open.
pub(crate) fn end(rollout: &mut Rollout, policy: &Policy) {
    clear(rollout);
    (0..rollout.passed.len()).for_each(|index| open_previous(rollout, policy, index));
}

/// Records that the passed stage at `index` has no waitlist.
pub(crate) fn open_previous(rollout: &mut Rollout, policy: &Policy, index: usize) {
    if pacing::continues_pace(policy, index)
        && let Some(previous) = rollout.passed.get_mut(index - 1)
    {
        previous.exposure = Exposure::All;
    }
}

/// Keeps the waitlist of a release that is being widened, if that is possible.
pub(crate) fn carry(release: &mut Release, before: &Policy, widened: &Policy) {
    let is_carried = waitlist::takes_any_target(release, before)
        && waitlist::can_be_carried(release, widened)
        && !release.rollout.dismissed.is_empty();
    if waitlist::is_open(release, before) && !is_carried {
        end(&mut release.rollout, before);
    }
    super::late_pacing::end(&mut release.rollout);
}

/// A waitlist also keeps its devices from earlier releases that are still paced, so theirs can be emptied. This bounds the lists of a cohort. Devices are
/// offered a required release without regard to later ones, so that keeps its own.
pub(crate) fn take_over(edit: &mut Edit, latest: &Release) {
    if latest.next.is_some() || !has_waitlist(edit, latest) {
        return;
    }
    for mut earlier in others(edit, latest) {
        if !earlier.required && has_waitlist(edit, &earlier) {
            clear(&mut earlier.rollout);
            edit.put(earlier, BumpRevision::No);
        }
    }
}

/// Gives the waitlist of a release that is about to be withdrawn to the completed one before it, if that is still paced.
pub(crate) fn hand_back(edit: &mut Edit, withdrawn: &Release) {
    if !has_waitlist(edit, withdrawn) {
        return;
    }
    let is_before = |other: &Release| {
        other.rollout.state == RolloutState::Completed && other.rollout.activated_at <= withdrawn.rollout.activated_at
    };
    let earlier = others(edit, withdrawn).into_iter().filter(is_before);
    let earlier = earlier.max_by_key(|other| (other.rollout.activated_at, edit.release(&other.id).map(|stored| stored.created)));
    let is_empty =
        |other: &Release| other.rollout.dismissed.is_empty() && waitlist::takes_any_target(other, &edit.policy_of(other).body);
    if let Some(mut earlier) = earlier.filter(is_empty) {
        // Absent devices may have slots of the withdrawn release, and earned none here.
        let rollout = &withdrawn.rollout;
        let waiting = rollout.dismissed.iter().chain(&rollout.admitted).filter(|key| !earlier.rollout.admitted.contains(*key));
        let room = limits::DEVICE_KEYS_MAX.saturating_sub(earlier.rollout.admitted.len());
        earlier.rollout.dismissed = waiting.take(room).cloned().collect();
        edit.put(earlier, BumpRevision::No);
    }
}

/// The copy with which an environment's cohort starts keeps what outlasts the stages of its origin: a continuous gate, and the
/// waitlist. It earns its own slots.
pub(crate) fn inherit(edit: &mut Edit, copy: &mut Release) {
    let name = copy.id.as_str().strip_suffix(copy.cohort.as_str()).and_then(|name| name.strip_suffix('@'));
    let origin = name.and_then(|name| edit.release(&ReleaseId::new(name).ok()?));
    let Some(origin) = origin.filter(|origin| origin.body.bundle == copy.bundle && edit.policy(&copy.id).is_none()) else {
        return;
    };
    let (policy, is_paced) = (edit.policy_of(&origin.body), has_waitlist(edit, &origin.body));
    if !is_paced && !continuous::has_gate(&origin.body, &policy.body) {
        return;
    }
    edit.put(Policy { release: copy.id.clone(), ..policy.body.clone() }, BumpRevision::Yes);
    let Rollout { stage_index, stage_state, passed, dismissed, admitted, late_pacing, open_boards, .. } =
        origin.body.rollout.clone();
    (copy.rollout.stage_index, copy.rollout.passed) = (stage_index, passed);
    if stage_state == StageState::Passed {
        copy.rollout.stage_state = stage_state;
        copy.rollout.late_pacing = late_pacing.map(|pacing| tidegate_model::LatePacing { trimmed: 0, ..pacing });
        copy.rollout.open_boards = open_boards;
    }
    if is_paced {
        copy.rollout.dismissed = dismissed.union(admitted);
    }
}

fn clear(rollout: &mut Rollout) {
    let has_waitlist = rollout.stage_state == StageState::Passed && !rollout.dismissed.is_empty();
    if rollout.state == RolloutState::Active || rollout.state == RolloutState::Completed && has_waitlist {
        super::held::clear(rollout);
    }
    rollout.dismissed.clear();
}

fn has_waitlist(edit: &Edit, release: &Release) -> bool {
    edit.settings.cluster_version >= EXPOSURE_RULES && waitlist::of(release, &edit.policy_of(release).body).is_some()
}

fn others(edit: &Edit, release: &Release) -> Vec<Release> {
    let cohort = cohort_of(release);
    let ids = edit.index().releases(&cohort).filter(|id| **id != release.id);
    ids.filter_map(|id| Some(edit.release(id)?.body.clone())).collect()
}
