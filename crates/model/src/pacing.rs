//! Stages that admit devices at the pace at which others prove the release.

use crate::{Exposure, Gate, Policy, Ppm, Proven, Release, Selector, Stage, StageState, Timestamp, Urgency};

/// The devices that try a release before any has proven it.
pub const CANARIES: u32 = 10;
/// The slots that each proven device earns.
pub const SLOTS_PER_PROOF: u32 = 3;

/// A paced roster starts with at most one in this many known devices: a third of the active ones, if half are active.
pub const FIRST_KNOWN_PART: u64 = 6;

/// How many of so many `targets` a paced stage admits before any has proven the release. Its exposure allows `first`.
#[must_use]
pub fn first_slots(first: u32, targets: u64) -> u64 {
    (targets / FIRST_KNOWN_PART).clamp(1, first.max(1).into())
}

/// The most of so many `targets` that the open stage admits before any has proven the release; `None` unless it is paced.
#[must_use]
pub fn canaries(release: &Release, policy: &Policy, targets: u64) -> Option<u64> {
    let stage = policy.stages.get(release.rollout.stage_index as usize).filter(|_| release.urgency != Urgency::Critical)?;
    let has_slots = fills_share(release, policy) || is_paced(stage) && current_exposure(release, policy) == Some(&stage.exposure);
    has_slots.then(|| first_slots(pace(stage).first, targets).min(targets))
}

/// The pace at which a stage gives slots: its own, or else the built-in one.
#[must_use]
pub fn pace(stage: &Stage) -> Proven {
    let built_in = Proven { first: CANARIES, factor: SLOTS_PER_PROOF, soak: stage.period().unwrap_or_default() };
    if let Exposure::Proven(own) = stage.exposure { own } else { built_in }
}

/// Whether the policy [goes on pacing](crate::late_pacing) after its last gate: that gate stays on, and the stages bring the release to all their targets
/// in steps.
#[must_use]
pub fn outlasts_last_gate(policy: &Policy) -> bool {
    let Some(last) = policy.stages.last() else { return false };
    last.automatic_gate().is_some_and(|gate| gate.continuous)
        && (admits_all(last) || matches!(last.exposure, Exposure::Proven(_)))
        && has_steps(policy, &last.selector)
}

/// Whether the policy brings the release to these targets in steps. If not, its author has asked for all of them at once.
fn has_steps(policy: &Policy, targets: &Selector) -> bool {
    let mut own = policy.stages.iter().filter(|stage| stage.selector == *targets);
    own.any(|stage| !admits_all(stage) || stage.domains.is_some())
}

fn admits_all(stage: &Stage) -> bool {
    stage.exposure.is_everybody(Some(Timestamp::default()), Timestamp::default())
}

/// Whether the open stage has a share, and fills it at its [`pace`]. The share is then only a ceiling: each device needs a slot.
#[must_use]
pub fn fills_share(release: &Release, policy: &Policy) -> bool {
    let rollout = &release.rollout;
    rollout.paces_stages
        && !rollout.is_past_stages()
        && release.urgency != Urgency::Critical
        && policy.stages.get(rollout.stage_index as usize).is_some_and(|stage| has_paced_share(policy, stage))
}

/// Whether a reached stage admits only the devices with a slot, because the open one [fills a share](fills_share) of the same targets.
#[must_use]
pub fn is_limited_to_slots(release: &Release, policy: &Policy, reached: &Stage) -> bool {
    fills_share(release, policy)
        && policy.stages[release.rollout.stage_index as usize].selector == reached.selector
        && (has_paced_share(policy, reached) || is_paced(reached))
}

/// Whether the next stage will [fill a share](fills_share) of the same targets, if the gate of the open one passes.
#[must_use]
pub fn will_fill_share(release: &Release, policy: &Policy) -> bool {
    let Some([open, next, ..]) = policy.stages.get(release.rollout.stage_index as usize..) else { return false };
    release.rollout.paces_stages && open.selector == next.selector && has_paced_share(policy, next)
}

/// Whether proven devices can stand in for the bake of the open stage: each has run the release for as long, and passing admits no device
/// without a slot. A query may need the load of all devices, so it keeps its bake.
#[must_use]
pub fn can_skip_bake(release: &Release, policy: &Policy) -> bool {
    let index = release.rollout.stage_index as usize;
    let Some(stage) = policy.stages.get(index).filter(|stage| is_paced(stage) || fills_share(release, policy)) else {
        return false;
    };
    let is_covered = |gate: &Gate| gate.prometheus.is_none() && gate.bake <= pace(stage).soak;
    let is_paced_late = policy.stages.get(index + 1).is_none() && outlasts_last_gate(policy);
    release.rollout.paces_stages
        && stage.gate.as_ref().is_some_and(is_covered)
        && (is_paced_late || continues_pace(policy, index + 1) || will_fill_share(release, policy))
}

fn has_paced_share(policy: &Policy, stage: &Stage) -> bool {
    let has_share = match stage.exposure {
        Exposure::All => true,
        Exposure::Percent { share, .. } => share != Ppm::NOBODY,
        Exposure::Count(_) | Exposure::Tags(_) | Exposure::Ramp(_) | Exposure::Proven(_) => false,
    };
    has_share && stage.is_adaptive() && stage.domains.is_none() && has_steps(policy, &stage.selector)
}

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
