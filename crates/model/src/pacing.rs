//! Stages that admit devices at the pace at which others prove the release.

use crate::{Exposure, Policy, Release, Stage};

/// The exposure with which the current stage admits devices. A stage that [continues](continues_pace) the previous one has
/// nothing left to pace once that admits all devices.
#[must_use]
pub fn current_exposure<'a>(release: &Release, policy: &'a Policy) -> Option<&'a Exposure> {
    let index = release.rollout.stage_index as usize;
    let previous = index.checked_sub(1).and_then(|previous| release.rollout.passed.get(previous));
    let is_open = previous.is_some_and(|previous| previous.exposure == Exposure::All) && continues_pace(policy, index);
    policy.stages.get(index).map(|stage| if is_open { &Exposure::All } else { &stage.exposure })
}

/// Whether the stage at `index` paces the same devices in the same way as the one before, as in the built-in policy.
#[must_use]
pub fn continues_pace(policy: &Policy, index: usize) -> bool {
    let Some([previous, stage]) = index.checked_sub(1).and_then(|from| policy.stages.get(from..=index)) else { return false };
    is_paced(previous) && is_paced(stage) && (&previous.exposure, &previous.selector) == (&stage.exposure, &stage.selector)
}

/// Whether the stage has an adaptive gate and a `proven` exposure.
#[must_use]
pub fn is_paced(stage: &Stage) -> bool {
    stage.is_adaptive() && matches!(stage.exposure, Exposure::Proven(_))
}

/// Whether the stage's roster is a sample of all targets. Other rosters take only registered devices, if the cohort has any.
#[must_use]
pub fn samples_all_targets(stage: &Stage) -> bool {
    is_paced(stage) || stage.tops_up_share()
}
