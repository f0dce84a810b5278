//! Stages that admit devices at the pace at which others prove the release.

use crate::{Exposure, Policy, Ppm, Release, Stage, StageState};

/// The exposure with which the current stage admits devices. A stage that [continues](continues_pace) the previous one has
/// nothing left to pace once that admits all devices, except for a [carried](carries_waitlist) waitlist after the last stage.
#[must_use]
pub fn current_exposure<'a>(release: &Release, policy: &'a Policy) -> Option<&'a Exposure> {
    let index = release.rollout.stage_index as usize;
    let previous = index.checked_sub(1).and_then(|previous| release.rollout.passed.get(previous));
    let is_open = previous.is_some_and(|previous| previous.exposure == Exposure::All)
        && continues_pace(policy, index)
        && !(release.rollout.stage_state == StageState::Passed && (0..index).any(|it| carries_waitlist(release, policy, it)));
    policy.stages.get(index).map(|stage| if is_open { &Exposure::All } else { &stage.exposure })
}

/// Whether the stage at `index` paces the same devices in the same way as the one before, as in the built-in policy.
#[must_use]
pub fn continues_pace(policy: &Policy, index: usize) -> bool {
    let Some([previous, stage]) = index.checked_sub(1).and_then(|from| policy.stages.get(from..=index)) else { return false };
    is_paced(previous) && is_paced(stage) && (&previous.exposure, &previous.selector) == (&stage.exposure, &stage.selector)
}

/// Whether the passed stage at `index` had a [waitlist](crate::waitlist) when the release was widened, and admits no device of it.
#[must_use]
pub fn carries_waitlist(release: &Release, policy: &Policy, index: usize) -> bool {
    index < release.rollout.stage_index as usize
        && continues_pace(policy, index)
        && !continues_pace(policy, index + 1)
        && release.rollout.passed.get(index - 1).is_some_and(|previous| previous.exposure != Exposure::All)
        && can_have_waitlist(policy)
}

/// Whether the last stage can have a waitlist.
#[must_use]
pub fn can_have_waitlist(policy: &Policy) -> bool {
    continues_pace(policy, policy.stages.len().saturating_sub(1))
}

/// Whether the stage has a `proven` exposure, and reuses its slots.
#[must_use]
pub fn is_paced(stage: &Stage) -> bool {
    stage.is_adaptive() && matches!(stage.exposure, Exposure::Proven(_))
}

/// Whether the stage's roster is a sample of all targets. Other rosters take only registered devices, if the cohort has any.
#[must_use]
pub fn samples_all_targets(stage: &Stage) -> bool {
    is_paced(stage) || stage.tops_up_share()
}

/// The share that limits the paced stage at `index`: that of the next stage for the same targets that is not paced itself.
#[must_use]
pub fn ceiling(policy: &Policy, index: usize) -> Option<Ppm> {
    let stage = policy.stages.get(index).filter(|stage| is_paced(stage))?;
    let next = policy.stages[index..].iter().take_while(|it| it.selector == stage.selector).find(|it| !is_paced(it))?;
    if let Exposure::Percent { share, .. } = next.exposure { Some(share).filter(|share| *share != Ppm::EVERYBODY) } else { None }
}
