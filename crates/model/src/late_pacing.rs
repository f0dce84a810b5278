//! Pacing after the last gate.
//!
//! A gate knows only the devices that were there, so passing it does not open the release to all. It opens *boards*: a board opens once
//! its own devices have proven the release. Any other device needs a slot on the roster, however late it first appears. It gets one at
//! once if the proven devices have earned it, and otherwise waits on the [waitlist](crate::waitlist).

use crate::hardware::Hardware;
use crate::{DeviceFacts, Policy, Release, Rollout, RolloutState};

/// The board of a device, or else its model. Devices that report neither share the empty name.
pub fn board_of<'a>(attribute: impl Fn(&str) -> Option<&'a str>) -> &'a str {
    Hardware(attribute).boards().next().unwrap_or_default()
}

/// Whether the rollout gives slots now.
#[must_use]
pub fn is_in_force(rollout: &Rollout) -> bool {
    rollout.state != RolloutState::RolledBack && rollout.late_pacing.is_some_and(|pacing| !pacing.is_replaced)
}

/// Whether the device is a target of the last stage alone, and its board is not open.
pub fn needs_slot(release: &Release, policy: &Policy, device: &impl DeviceFacts) -> bool {
    let Some(last) = policy.stages.last().filter(|_| release.rollout.late_pacing.is_some()) else { return false };
    !release.rollout.open_boards.contains(board_of(|name| device.attribute(name)))
        && last.selector.matches(device)
        && !policy.stages.iter().any(|stage| stage.selector != last.selector && stage.selector.matches(device))
}
