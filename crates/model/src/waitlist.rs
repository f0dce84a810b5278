//! The waitlist: targets that have not begun after the last gate, and are more than the proven devices have earned slots for. They wait
//! for a slot even after completion.
//!
//! It is stored as the rollout's `dismissed` devices. It takes those that [need a slot](crate::late_pacing) and, for as long as the
//! rollout's exposure stays `proven`, any others that were offline or blocked. If the release is widened, the list is [carried](pacing::carries_waitlist) through the added stages, and becomes part of their waitlist.

use crate::{Catalog, DeviceKey, Exposure, Policy, Release, RolloutState, StageState, pacing};

/// Whether the rollout still paces targets although its last stage has passed. Its waitlist may be empty.
#[must_use]
pub fn is_open(release: &Release, policy: &Policy) -> bool {
    release.rollout.late_pacing.is_some() && release.rollout.state != RolloutState::RolledBack
        || takes_any_target(release, policy)
}

/// Whether the last stage has passed and its exposure stays `proven`, so that the list also takes devices of an open board.
#[must_use]
pub fn takes_any_target(release: &Release, policy: &Policy) -> bool {
    let rollout = &release.rollout;
    rollout.stage_state == StageState::Passed
        && rollout.state != RolloutState::RolledBack
        && pacing::continues_pace(policy, rollout.stage_index as usize)
        && matches!(pacing::current_exposure(release, policy), Some(Exposure::Proven(_)))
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

/// Whether devices from the waitlist of an earlier stage wait for the stages that a widening has added.
#[must_use]
pub fn is_carried(release: &Release, policy: &Policy) -> bool {
    let rollout = &release.rollout;
    rollout.stage_state != StageState::Passed
        && !rollout.dismissed.is_empty()
        && (0..rollout.stage_index as usize).any(|index| pacing::carries_waitlist(release, policy, index))
}

/// Whether the waitlist of a release would outlive a widening to this policy. The added stages need room on the roster.
#[must_use]
pub fn can_be_carried(release: &Release, widened: &Policy) -> bool {
    let rollout = &release.rollout;
    pacing::can_have_waitlist(widened) && rollout.admitted.len() + rollout.dismissed.len() <= crate::limits::DEVICE_KEYS_MAX / 2
}
