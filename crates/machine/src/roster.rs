//! Resizes count-based rosters without reassigning slots.

use tidegate_model::{Basis, DeviceKey, Exposure, Policy, Position, Release, Rollout, Salt, Stage, limits, pacing};

use crate::stages;

/// Fits the roster to the largest count of the reached stages. Surplus devices are dismissed, highest position first, and are the
/// first to return when the count grows. A share-based roster never shrinks.
pub(crate) fn fit(release: &mut Release, policy: &Policy) {
    let Some(size) = counted_size(release, policy) else { return };
    let rollout = &mut release.rollout;
    let Some(salt) = rollout.salt else { return };
    let (too_many, free) = (rollout.admitted.len().saturating_sub(size), size.saturating_sub(rollout.admitted.len()));
    for key in by_position(&rollout.admitted, salt).into_iter().rev().take(too_many) {
        rollout.admitted.remove(&key);
        rollout.dismissed.insert(key);
    }
    if too_many == 0 {
        for key in by_position(&rollout.dismissed, salt).into_iter().take(free) {
            rollout.dismissed.remove(&key);
            rollout.admitted.insert(key);
        }
    }
}

/// The greatest count of the reached stages; `None` if no count is reached, or a share that uses the roster is.
fn counted_size(release: &Release, policy: &Policy) -> Option<usize> {
    let rollout = &release.rollout;
    let mut reached = policy.stages.iter().take(stages::current_index(release).saturating_add(1));
    if reached.any(Stage::tops_up_share) || pacing::fills_share(release, policy) {
        return None;
    }
    let current = policy.stages.get(stages::current_index(release)).map(|stage| &stage.exposure);
    let mut size = None;
    for exposure in rollout.passed.iter().map(|stage| &stage.exposure).chain(current) {
        match exposure {
            Exposure::Count(count) => size = size.max(usize::try_from(*count).ok()),
            Exposure::Percent { basis: Basis::Roster, .. } | Exposure::Proven(_) => return None,
            Exposure::All | Exposure::Percent { basis: Basis::Hash, .. } | Exposure::Tags(_) | Exposure::Ramp(_) => {}
        }
    }
    size
}

fn by_position(devices: &imbl::OrdSet<DeviceKey>, salt: Salt) -> Vec<DeviceKey> {
    let mut places: Vec<(Position, &DeviceKey)> = devices.iter().map(|key| (salt.position(key.as_str()), key)).collect();
    places.sort();
    places.into_iter().map(|(_, key)| key.clone()).collect()
}

/// Number of slots that are taken, by devices on the roster or dismissed from it.
pub(crate) fn slots(rollout: &Rollout) -> usize {
    rollout.admitted.len().saturating_add(rollout.dismissed.len())
}

/// Whether no further device can get a slot.
pub(crate) fn is_full(rollout: &Rollout) -> bool {
    slots(rollout) >= limits::DEVICE_KEYS_MAX
}
