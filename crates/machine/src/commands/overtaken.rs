//! Ends the rollouts that continue behind a newer release, when that replaces them.

use tidegate_model::withdrawal::{self, Withdrawal};
use tidegate_model::{Policy, Release, ReleaseId, RolloutState, StageState, pacing};

use crate::commands::roll_back;
use crate::edit::{BumpRevision, Edit};
use crate::index::cohort_of;
use crate::review::split::PAUSED_FOR_REVIEW;
use crate::settings::EXPOSURE_RULES;
use crate::stages;

/// Withdraws a rollout in progress to make way for a newer one.
pub(crate) fn supersede(edit: &mut Edit, former: &Release) {
    let mut withdrawn = former.clone();
    roll_back(edit, &mut withdrawn, stages::SUPERSEDED.to_owned());
    if edit.settings.cluster_version >= EXPOSURE_RULES && withdrawal::has_passed_gates(&withdrawn.rollout) {
        let is_suspect = former.rollout.state == RolloutState::Paused && former.rollout.reason != PAUSED_FOR_REVIEW;
        if is_suspect { Withdrawal::Suspect } else { Withdrawal::Healthy }.write(&mut withdrawn.rollout);
    }
    edit.put(withdrawn, BumpRevision::Yes);
}

/// The overtaken rollouts in the cohort of a release.
pub(crate) fn of_cohort(edit: &Edit, release: &Release) -> Vec<Release> {
    let cohort = cohort_of(release);
    let others = edit.index().releases(&cohort).filter_map(|id| edit.release(id));
    let is_overtaken =
        |other: &Release| edit.policy(&other.id).is_some_and(|policy| stages::is_limited_behind(other, &policy.body));
    others.filter(|other| is_overtaken(&other.body)).map(|other| other.body.clone()).collect()
}

/// Supersedes the rollouts behind a release, if that has completed, or has passed its last stage and is for all their targets.
pub(crate) fn end_behind(edit: &mut Edit, id: &ReleaseId) {
    let has_finished = |it: &Release| it.rollout.was_completed || it.rollout.stage_state == StageState::Passed;
    let Some(release) = edit.release(id).filter(|it| edit.settings.cluster_version >= EXPOSURE_RULES && has_finished(&it.body))
    else {
        return;
    };
    let policy = edit.policy_of(&release.body);
    for earlier in of_cohort(edit, &release.body) {
        let mut later = std::iter::successors(earlier.next.clone(), |next| edit.release(next)?.body.next.clone());
        let is_replaced = release.body.rollout.was_completed || covers(&policy.body, &edit.policy_of(&earlier).body);
        if is_replaced && later.any(|next| next == *id) {
            supersede(edit, &earlier);
        }
    }
}

fn covers(newer: &Policy, older: &Policy) -> bool {
    let open =
        || newer.stages.iter().filter(|stage| stages::admits_everybody_at_once(&stage.exposure) || pacing::is_paced(stage));
    older.stages.iter().all(|stage| open().any(|open| open.selector.covers(&stage.selector)))
}
