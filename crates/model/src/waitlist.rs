//! The waitlist: targets that were offline or blocked when the last gate passed, and are more than the proven devices have earned
//! slots for. They need a slot even after completion, while all other devices are offered the release.
//!
//! It is stored as the rollout's `dismissed` devices, and applies for as long as the rollout's exposure stays `proven`. If the release
//! is widened, the list is [carried](is_carried) through the added stages, and becomes part of their waitlist.

use crate::{Catalog, DeviceKey, Exposure, Policy, Release, RolloutState, StageState, pacing};

/// Whether the rollout still paces targets although its last stage has passed. Its waitlist may be empty.
#[must_use]
pub fn is_open(release: &Release, policy: &Policy) -> bool {
    let rollout = &release.rollout;
    rollout.stage_state == StageState::Passed
        && rollout.state != RolloutState::RolledBack
        && pacing::continues_pace(policy, rollout.stage_index as usize)
        && matches!(pacing::current_exposure(release, policy), Some(Exposure::Proven(_)))
}

/// Whether the passed stage at `index` had a waitlist when the release was widened, and still admits no device of it.
#[must_use]
pub fn is_carried(release: &Release, policy: &Policy, index: usize) -> bool {
    let is_still_paced = |index: usize| {
        pacing::continues_pace(policy, index)
            && release.rollout.passed.get(index - 1).is_none_or(|previous| previous.exposure != Exposure::All)
    };
    index < release.rollout.stage_index as usize
        && !pacing::continues_pace(policy, index + 1)
        && is_still_paced(index)
        && is_still_paced(policy.stages.len() - 1)
}

/// The devices that wait for a slot; `None` if there are none.
#[must_use]
pub fn of<'a>(release: &'a Release, policy: &Policy) -> Option<&'a imbl::OrdSet<DeviceKey>> {
    Some(&release.rollout.dismissed).filter(|devices| !devices.is_empty() && is_open(release, policy))
}

/// Whether any device waits for a slot.
#[must_use]
pub fn exists(catalog: &Catalog, release: &Release) -> bool {
    !release.rollout.dismissed.is_empty()
        && catalog.policies().get(&release.id).is_some_and(|policy| is_open(release, &policy.body))
}

/// Whether device reports can still change whom the release is offered to: it is in progress, or has a waitlist.
#[must_use]
pub fn is_watched(catalog: &Catalog, release: &Release) -> bool {
    matches!(release.rollout.state, RolloutState::Active | RolloutState::Paused) || exists(catalog, release)
}
