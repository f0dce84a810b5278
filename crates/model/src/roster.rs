//! The rosters of rollouts that have ended. Once no decision reads them, from cluster version 8 the catalog keeps only their size.

use crate::{Policy, Release, Rollout, RolloutState, late_pacing, waitlist};

/// Whether the rollout has ended, and still lists devices.
#[must_use]
pub fn is_spent(release: &Release, policy: &Policy) -> bool {
    let has_ended = match release.rollout.state {
        RolloutState::Completed => waitlist::of(release, policy).is_none() && !late_pacing::is_in_force(&release.rollout),
        RolloutState::RolledBack => true,
        RolloutState::Draft | RolloutState::Active | RolloutState::Paused => false,
    };
    has_ended && !is_empty(&release.rollout)
}

/// Removes the devices, and records how many had a slot.
pub fn drop_devices(rollout: &mut Rollout) {
    rollout.admitted_max = u32::try_from(size(rollout)).unwrap_or(u32::MAX);
    (rollout.admitted, rollout.dismissed) = Default::default();
}

/// Whether the rollout had a roster until it ended. The devices that have attempted the release then stand in for it.
#[must_use]
pub fn was_dropped(rollout: &Rollout) -> bool {
    rollout.admitted_max > 0 && is_empty(rollout) && (rollout.was_completed || rollout.state == RolloutState::RolledBack)
}

/// How many devices have a slot, or had one at the end.
#[must_use]
pub fn size(rollout: &Rollout) -> u64 {
    if was_dropped(rollout) { rollout.admitted_max.into() } else { rollout.admitted.len() as u64 + trimmed(rollout) }
}

/// The slots that were deleted after the last gate.
#[must_use]
pub fn trimmed(rollout: &Rollout) -> u64 {
    rollout.late_pacing.map_or(0, |pacing| pacing.trimmed.into())
}

fn is_empty(rollout: &Rollout) -> bool {
    rollout.admitted.is_empty() && rollout.dismissed.is_empty()
}
