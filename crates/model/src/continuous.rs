//! Continuous gates, which stay on after their rollout has completed.

use crate::{Catalog, Policy, Release, RolloutState, waitlist};

/// Whether the gate of the current stage is continuous.
#[must_use]
pub fn has_gate(release: &Release, policy: &Policy) -> bool {
    let stage = policy.stages.get(release.rollout.stage_index as usize);
    stage.and_then(|stage| stage.gate.as_ref()).is_some_and(|gate| gate.continuous)
}

/// Whether the release has completed, and its gate still runs. That ends when a later release completes. It also ends when one is
/// reverted, because devices that fail to go back must not stop the version that they need.
#[must_use]
pub fn is_on(catalog: &Catalog, release: &Release) -> bool {
    let next = |release: &&Release| Some(&catalog.releases().get(release.next.as_ref()?)?.body);
    let takes_over = |later: &Release| later.rollout.was_completed || later.rollout.revert_to.is_some();
    release.rollout.state == RolloutState::Completed
        && catalog.policies().get(&release.id).is_some_and(|policy| has_gate(release, &policy.body))
        && !std::iter::successors(next(&release), next).any(takes_over)
}

/// Whether device reports can still stop the release.
#[must_use]
pub fn is_monitored(catalog: &Catalog, release: &Release) -> bool {
    waitlist::is_watched(catalog, release) || is_on(catalog, release)
}
