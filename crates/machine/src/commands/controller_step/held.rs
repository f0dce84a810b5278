//! Records why a rollout cannot progress.

use tidegate_model::Held;

use super::StepContext;
use crate::edit::{BumpRevision, Edit};
use crate::rejection::Cause;

/// Sets or clears the held flag. A frozen rollout is not expected to progress, so it can only be cleared. Does not change the
/// revision.
pub(super) fn set_held(edit: &mut Edit, context: &StepContext, held: Option<&Held>) -> Result<(), Cause> {
    context.require_open_stage(edit)?;
    if held.is_some() {
        context.require_unfrozen()?;
    }
    let mut release = context.body().clone();
    release.rollout.flag = held.map(Held::to_string);
    edit.put(release, BumpRevision::No);
    Ok(())
}
