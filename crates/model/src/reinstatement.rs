//! A rollback to a superseded release puts that on offer again, so that new devices get the version that the others go back to.

use crate::withdrawal::{Withdrawal, is_superseded_healthy};
use crate::{DeviceFacts, Exposure, Policy, Release};

/// Whether `bad` is being rolled back to `target`, and that is withdrawn only because it was superseded.
#[must_use]
pub fn is_reinstated_by(target: &Release, bad: &Release) -> bool {
    bad.rollout.revert_to.as_ref() == Some(&target.id)
        && matches!(Withdrawal::of(&bad.rollout), Some(Withdrawal::Rollback { is_halted: false, .. }))
        && is_superseded_healthy(target)
}

/// Whether the rollback of a release is about this device: its rollout had come to a stage that selects it.
pub fn is_in_scope(bad: &Release, policy: &Policy, device: &impl DeviceFacts) -> bool {
    let mut reached = policy.stages.iter().take(bad.rollout.stage_index as usize + 1);
    bad.rollout.was_completed || reached.any(|stage| stage.selector.matches(device))
}

/// Whether a release had passed its gates for this device. Otherwise the device gets it only if it has nothing installed.
pub fn had_passed_for(target: &Release, policy: &Policy, device: &impl DeviceFacts) -> bool {
    let mut passed = policy.stages.iter().zip(&target.rollout.passed);
    target.rollout.was_completed || passed.any(|(stage, ended)| ended.exposure == Exposure::All && stage.selector.matches(device))
}
