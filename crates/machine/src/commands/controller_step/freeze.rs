//! An unlimited freeze of a product or cohort: its time counts as paused for the ramps and bakes of the rollouts in it.

use tidegate_model::{RolloutState, Timestamp};

use super::StepContext;
use crate::commands::stage_change;
use crate::edit::{BumpRevision, Edit};
use crate::rejection::Cause;

/// Stops ramps at `since`. Does not change the revision.
pub(super) fn freeze(edit: &mut Edit, context: &StepContext, since: Timestamp) -> Result<(), Cause> {
    require_in_progress(context)?;
    if context.rollout().frozen_since.is_none() {
        let mut release = context.body().clone();
        release.rollout.frozen_since = Some(since.min(edit.now));
        edit.put(release, BumpRevision::No);
    }
    Ok(())
}

/// Resumes ramps. Time that overlaps a pause is accounted when the pause ends.
pub(super) fn thaw(edit: &mut Edit, context: &StepContext, until: Timestamp) -> Result<(), Cause> {
    require_in_progress(context)?;
    let mut release = context.body().clone();
    let rollout = &mut release.rollout;
    if let Some(since) = rollout.frozen_since.take() {
        let until = until.min(edit.now);
        stage_change::exclude_interval(rollout, since, rollout.paused_at.map_or(until, |paused_at| until.min(paused_at)));
        edit.put(release, BumpRevision::No);
    }
    Ok(())
}

fn require_in_progress(context: &StepContext) -> Result<(), Cause> {
    match context.rollout().state {
        RolloutState::Active | RolloutState::Paused => Ok(()),
        RolloutState::Draft | RolloutState::RolledBack | RolloutState::Completed => {
            Err(context.illegal("it is neither ACTIVE nor PAUSED"))
        }
    }
}
