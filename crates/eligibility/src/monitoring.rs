//! Which releases are safe to offer only while device reports are recorded and judged.

use tidegate_model::{Catalog, Policy, Release, RolloutState};

/// Whether the release is a gated rollout in progress, which relies on failure reports to stop it.
#[must_use]
pub fn needs_monitoring(catalog: &Catalog, release: &Release) -> bool {
    catalog.policies().get(&release.id).is_some_and(|policy| is_gated_rollout(release, &policy.body))
}

pub(crate) fn is_gated_rollout(release: &Release, policy: &Policy) -> bool {
    release.rollout.state == RolloutState::Active && policy.stages.iter().any(|stage| stage.gate.is_some())
}
