//! Continuous gates, which stay on behind a newer release, and after their rollout has completed.

use crate::{Catalog, Policy, Release, RolloutState, waitlist};

/// Whether the gate of the current stage is continuous.
#[must_use]
pub fn has_gate(release: &Release, policy: &Policy) -> bool {
    let stage = policy.stages.get(release.rollout.stage_index as usize);
    stage.and_then(|stage| stage.gate.as_ref()).is_some_and(|gate| gate.continuous)
}

/// Whether the release has completed, and its gate still runs. That ends when a later release completes, unless that is withdrawn.
#[must_use]
pub fn is_on(catalog: &Catalog, release: &Release) -> bool {
    release.rollout.state == RolloutState::Completed
        && catalog.policies().get(&release.id).is_some_and(|policy| has_gate(release, &policy.body))
        && !is_replaced(catalog, release)
}

/// Whether a later release has completed, and was not withdrawn.
#[must_use]
pub fn is_replaced(catalog: &Catalog, release: &Release) -> bool {
    successors(catalog, release).any(|later| later.rollout.was_completed && later.rollout.state != RolloutState::RolledBack)
}

/// The later releases on its path.
pub fn successors<'c>(catalog: &'c Catalog, release: &'c Release) -> impl Iterator<Item = &'c Release> {
    let next = |release: &&Release| Some(&catalog.releases().get(release.next.as_ref()?)?.body);
    std::iter::successors(next(&release), next)
}

/// The last release on its path, which may be itself.
#[must_use]
pub fn latest<'c>(catalog: &'c Catalog, release: &'c Release) -> &'c Release {
    successors(catalog, release).last().unwrap_or(release)
}

/// Whether device reports can still stop the release.
#[must_use]
pub fn is_monitored(catalog: &Catalog, release: &Release) -> bool {
    waitlist::is_watched(catalog, release) || is_on(catalog, release) || crate::late_pacing::is_in_force(&release.rollout)
}

/// Whether the rollout is in progress, and all its gates are continuous.
#[must_use]
pub fn can_be_overtaken(release: &Release, policy: &Policy) -> bool {
    matches!(release.rollout.state, RolloutState::Active | RolloutState::Paused)
        && !release.rollout.was_completed
        && !policy.stages.is_empty()
        && policy.stages.iter().all(|stage| stage.gate.as_ref().is_some_and(|gate| gate.continuous))
}

/// Whether the rollout continues behind a newer release. Any other release that is not the latest is open to all devices before it.
#[must_use]
pub fn is_overtaken(release: &Release, policy: &Policy) -> bool {
    release.next.is_some() && can_be_overtaken(release, policy)
}

/// Whether the stages of a rollout in progress limit who is offered it.
#[must_use]
pub fn has_stages(catalog: &Catalog, release: &Release) -> bool {
    release.next.is_none() || catalog.policies().get(&release.id).is_some_and(|policy| is_overtaken(release, &policy.body))
}
