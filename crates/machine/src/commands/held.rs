//! Ends the hold of a rollout. The controller's step begins it.

use tidegate_model::Rollout;

use crate::legacy_held;

/// Ends its hold, if it has one.
pub(crate) fn clear(rollout: &mut Rollout) {
    rollout.held = None;
    legacy_held::clear(rollout);
}
