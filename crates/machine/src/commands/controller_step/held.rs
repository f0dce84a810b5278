//! Records why a rollout cannot progress.

use tidegate_model::{Held, HeldCause, RolloutState, Signal};

use super::StepContext;
use crate::edit::{BumpRevision, Edit};
use crate::rejection::Cause;
use crate::settings::SAFE_DEFAULTS;

/// Sets or clears the hold. A frozen rollout is not expected to progress, so the only cause that can be set is refused
/// reports, for which the controller itself froze it. Does not change the revision.
pub(super) fn set_held(edit: &mut Edit, context: &StepContext, held: Option<&Held>) -> Result<(), Cause> {
    let rollout = context.rollout();
    let has_waitlist = context.has_open_waitlist(edit) && !rollout.dismissed.is_empty();
    let closes = held.is_some_and(|held| held.signal == Signal::Contact)
        && edit.settings.cluster_version >= SAFE_DEFAULTS
        && matches!(rollout.state, RolloutState::Active | RolloutState::Completed);
    if !(has_waitlist || closes || rollout.is_closed()) {
        context.require_open_stage(edit)?;
    }
    if held.is_some_and(|held| held.cause != HeldCause::ReportsRefused) {
        context.require_unfrozen()?;
    }
    let mut release = context.body().clone();
    if edit.settings.cluster_version >= SAFE_DEFAULTS {
        release.rollout.held = held.cloned();
    } else {
        release.rollout.flag = held.map(Held::to_string);
    }
    edit.put(release, BumpRevision::No);
    Ok(())
}
