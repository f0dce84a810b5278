//! Pacing after the last gate.
//!
//! A gate knows only the devices that were there, so passing it does not open the release to all. It opens *boards*: a board opens once
//! its own devices have proven the release. Any other device needs a slot on the roster, however late it first appears. It gets one at
//! once if the proven devices have earned it, and otherwise waits on the [waitlist](crate::waitlist).

use crate::hardware::Hardware;
use crate::{DeviceFacts, Exposure, Policy, Proven, Release, Rollout, RolloutState, Stage, Timestamp};

/// The devices that try a release before any has proven it.
pub const CANARIES: u32 = 10;
/// The slots that each proven device earns.
pub const SLOTS_PER_PROOF: u32 = 3;

/// The board of a device, or else its model. Devices that report neither share the empty name.
pub fn board_of<'a>(attribute: impl Fn(&str) -> Option<&'a str>) -> &'a str {
    Hardware(attribute).boards().next().unwrap_or_default()
}

/// Whether the policy goes on pacing after its last gate: that gate stays on, and the stages bring the release to all their targets
/// in steps.
#[must_use]
pub fn is_part_of(policy: &Policy) -> bool {
    let Some(last) = policy.stages.last() else { return false };
    let admits_all = |stage: &Stage| stage.exposure.is_everybody(Some(Timestamp::default()), Timestamp::default());
    let mut own = policy.stages.iter().filter(|stage| stage.selector == last.selector);
    last.automatic_gate().is_some_and(|gate| gate.continuous)
        && (admits_all(last) || matches!(last.exposure, Exposure::Proven(_)))
        && own.any(|stage| !admits_all(stage) || stage.domains.is_some())
}

/// Whether the rollout gives slots now.
#[must_use]
pub fn is_in_force(rollout: &Rollout) -> bool {
    rollout.state != RolloutState::RolledBack && rollout.late_pacing.is_some_and(|pacing| !pacing.is_replaced)
}

/// The pace after the gate of this last stage: its own, or else the built-in one.
#[must_use]
pub fn exposure(last: &Stage) -> Exposure {
    let built_in = Proven { first: CANARIES, factor: SLOTS_PER_PROOF, soak: last.period().unwrap_or_default() };
    Exposure::Proven(if let Exposure::Proven(own) = last.exposure { own } else { built_in })
}

/// Whether the device is a target of the last stage alone, and its board is not open.
pub fn needs_slot(release: &Release, policy: &Policy, device: &impl DeviceFacts) -> bool {
    let Some(last) = policy.stages.last().filter(|_| release.rollout.late_pacing.is_some()) else { return false };
    !release.rollout.open_boards.contains(board_of(|name| device.attribute(name)))
        && last.selector.matches(device)
        && !policy.stages.iter().any(|stage| stage.selector != last.selector && stage.selector.matches(device))
}
