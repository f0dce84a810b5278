//! Queries on a rollout's progress: reached stages, their exposure and the sub-status.

use std::sync::Arc;

use tidegate_model::exposure::Admission;
use tidegate_model::{
    Basis, Cell, CellState, Created, Exposure, Lack, Policy, Position, Ppm, Release, ReleaseId, Rollout, RolloutState, Selector,
    Stage, StageState, Stored, Timestamp, Urgency, named_enum, pacing,
};

use crate::reason_code::ReasonCode;

/// The reason of a rollout whose stage or cell has no known device.
pub(crate) const EMPTY_STAGE: &str = ReasonCode::EmptyStage.as_str();
/// The reason of a rollout that was withdrawn by the publication of its successor.
pub const SUPERSEDED: &str = tidegate_model::withdrawal::SUPERSEDED;

named_enum! {
    /// What an active rollout is doing; for humans.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum SubStatus {
        /// Its trigger has not fired.
        WaitingTrigger = "WAITING_TRIGGER",
        /// The current stage admits.
        Running = "RUNNING",
        /// The current stage has settled and bakes.
        Baking = "BAKING",
        /// The bake is over, and nothing but approvals is missing.
        AwaitingApproval = "AWAITING_APPROVAL",
        /// The bake is over and evidence is missing.
        Inconclusive = "INCONCLUSIVE",
        /// No cell is open, and a closed one waits for its turn or for its exclusion.
        WaitingDomain = "WAITING_DOMAIN",
    }
}

/// What the rollout of a release is doing at `now`; `None` unless it is ACTIVE.
#[must_use]
pub fn sub_status(release: &Release, now: Timestamp) -> Option<SubStatus> {
    let rollout = &release.rollout;
    if rollout.state != RolloutState::Active {
        return None;
    }
    if rollout.waits_for_trigger(now) {
        return Some(SubStatus::WaitingTrigger);
    }
    Some(match rollout.stage_state {
        StageState::Pending | StageState::Open | StageState::Failed => status_of_cells(rollout),
        StageState::Passed => SubStatus::Running,
        StageState::Baking => SubStatus::Baking,
        StageState::Inconclusive if awaits_first_report(rollout) => SubStatus::Running,
        StageState::Inconclusive => SubStatus::Inconclusive,
        StageState::AwaitingApproval => SubStatus::AwaitingApproval,
    })
}

/// True if a formerly empty stage now has devices but has not settled.
fn awaits_first_report(rollout: &Rollout) -> bool {
    rollout.stage_settled_at.is_none() && rollout.reason != EMPTY_STAGE
}

/// The status of an open stage is that of its most active cell, or `Running` without cells.
fn status_of_cells(rollout: &Rollout) -> SubStatus {
    let on_the_way = rollout.cells.values().filter(|cell| cell.state != CellState::Passed);
    // The order of the enum.
    on_the_way.map(status_of_cell).min().unwrap_or(SubStatus::Running)
}

/// What one cell that has not passed is doing.
pub(crate) fn status_of_cell(cell: &Cell) -> SubStatus {
    match (cell.state, cell.lack) {
        (CellState::Closed, _) => SubStatus::WaitingDomain,
        // No longer empty, and nothing has settled yet.
        (CellState::Open, Some(Lack::Sample)) => SubStatus::Running,
        (CellState::Settled | CellState::Open, Some(Lack::Approvals)) => SubStatus::AwaitingApproval,
        (CellState::Settled | CellState::Open, Some(Lack::Sample | Lack::Success | Lack::Devices)) => SubStatus::Inconclusive,
        (CellState::Settled, None) => SubStatus::Baking,
        (CellState::Open, None) | (CellState::Failed | CellState::Passed, _) => SubStatus::Running,
    }
}

/// The policy of a release that has none.
pub(crate) fn implicit_policy(release: &ReleaseId) -> Arc<Stored<Policy>> {
    let created = Created { config_version: 0, seq: 0 };
    Arc::new(Stored { version: 0, created, body: Policy::implicit(release.clone()) })
}

/// The current stage of a rollout.
#[must_use]
pub fn current_stage<'a>(release: &Release, policy: &'a Policy) -> Option<&'a Stage> {
    policy.stages.get(current_index(release))
}

/// True if the rollout no longer limits anybody, so that another release may become the latest.
#[must_use]
pub fn is_unconstrained(release: &Release, policy: &Policy, now: Timestamp) -> bool {
    let rollout = &release.rollout;
    match rollout.state {
        RolloutState::Completed | RolloutState::RolledBack => true,
        RolloutState::Draft | RolloutState::Paused => false,
        RolloutState::Active => !rollout.waits_for_trigger(now) && some_reached_stage_admits_everybody(release, policy, now),
    }
}

/// True if the rollout continues behind a newer release, and no stage has opened it to all devices yet. One that is open to all is an
/// earlier release like any other: it stays on offer, and devices can go back to it.
#[must_use]
pub fn is_limited_behind(release: &Release, policy: &Policy) -> bool {
    let published_at = release.rollout.activated_at.unwrap_or_default();
    tidegate_model::continuous::is_overtaken(release, policy)
        && !some_reached_stage_admits_everybody(release, policy, published_at)
}

/// True if the rollout may go on, still gated, when a newer release is published. Devices cannot skip a required one, so it may not.
#[must_use]
pub fn can_continue_behind(release: &Release, policy: &Policy, now: Timestamp) -> bool {
    // The newer release would take the devices of the open domain, and the later domains would never open.
    could_continue_behind(release, policy, now) && policy.stages.iter().all(|stage| stage.domains.is_none())
}

/// The same before cluster version 9.
pub(crate) fn could_continue_behind(release: &Release, policy: &Policy, now: Timestamp) -> bool {
    let rollout = &release.rollout;
    tidegate_model::continuous::can_be_overtaken(release, policy)
        && rollout.state == RolloutState::Active
        && !(release.required || release.disabled || rollout.waits_for_trigger(now))
}

/// True if the release is critical for all devices, and no domain of its current stage holds them back.
#[must_use]
pub fn is_opened_by_urgency(release: &Release, policy: &Policy) -> bool {
    release.urgency == Urgency::Critical
        && (policy.critical_ignores_domains || current_stage(release, policy).is_none_or(|stage| stage.domains.is_none()))
}

fn some_reached_stage_admits_everybody(release: &Release, policy: &Policy, now: Timestamp) -> bool {
    let rollout = &release.rollout;
    let now = rollout.ramp_now(now);
    let is_open = |stage: &Stage| stage.selector.is_everybody() && !pacing::is_limited_to_slots(release, policy, stage);
    let selects_everybody = |index: usize| policy.stages.get(index).is_some_and(is_open);
    let passed = rollout
        .passed
        .iter()
        .enumerate()
        .any(|(index, stage)| selects_everybody(index) && stage.exposure.is_everybody(None, now));
    let index = current_index(release);
    let origin = rollout.ramp_origin(release.published_at);
    let current = rollout.stage_state != StageState::Passed
        && selects_everybody(index)
        && rollout.all_cells_passed()
        && policy.stages.get(index).is_some_and(|stage| stage.exposure.is_everybody(origin, now));
    passed || current
}

/// Index of the current stage.
pub(crate) fn current_index(release: &Release) -> usize {
    usize::try_from(release.rollout.stage_index).unwrap_or(usize::MAX)
}

/// True if the last stage has passed: manually, by its gate, or, without an automatic gate, because its exposure has reached its
/// end or, if it has domains, because every listed cell has passed.
#[must_use]
pub fn last_stage_has_passed(release: &Release, policy: &Policy, now: Timestamp) -> bool {
    let rollout = &release.rollout;
    let index = current_index(release);
    let Some(stage) = policy.stages.get(index).filter(|_| index + 1 == policy.stages.len()) else { return false };
    if rollout.stage_state == StageState::Passed {
        return true;
    }
    if stage.automatic_gate().is_some() || rollout.stage_state != StageState::Open {
        return false;
    }
    if stage.domains.is_some() {
        return !rollout.cells.is_empty() && rollout.all_cells_passed();
    }
    let (Some(origin), Some(opened_at)) = (rollout.ramp_origin(release.published_at), rollout.stage_opened_at) else {
        return false;
    };
    stage.exposure.ends_at(origin, opened_at) <= rollout.ramp_now(now)
}

/// True if the last stage is for everybody in the cohort, at its current exposure.
#[must_use]
pub fn last_stage_is_for_everybody(release: &Release, policy: &Policy, now: Timestamp) -> bool {
    let rollout = &release.rollout;
    let Some(stage) = policy.stages.last() else { return false };
    let has_passed = rollout.stage_state == StageState::Passed;
    let exposure = if has_passed { rollout.passed.last().map(|passed| &passed.exposure) } else { Some(&stage.exposure) };
    let origin = rollout.ramp_origin(release.published_at);
    let now = rollout.ramp_now(now);
    stage.selector.is_everybody() && exposure.is_some_and(|exposure| exposure.is_everybody(origin, now))
}

/// True if the policy's last stage can eventually admit all devices.
pub(crate) fn can_reach_everybody(policy: &Policy) -> bool {
    let is_everybody = |selector: &Selector| selector.is_everybody();
    policy.stages.last().is_some_and(|stage| {
        is_everybody(&stage.selector)
            && match &stage.exposure {
                Exposure::All => true,
                // It is for everybody once it has passed by its gate.
                Exposure::Proven(_) => stage.automatic_gate().is_some(),
                Exposure::Percent { share, .. } => *share == Ppm::EVERYBODY,
                Exposure::Count(_) | Exposure::Tags(_) => false,
                Exposure::Ramp(ramp) => ramp.ends_with_everybody(),
            }
    })
}

/// True if the exposure admits everybody from its first moment on.
pub(crate) fn admits_everybody_at_once(exposure: &Exposure) -> bool {
    let any = Timestamp::default();
    exposure.is_everybody(Some(any), any)
}

/// The exposure with which a stage ends at `now`: a ramp stops where it is, and never admits fewer than it did.
pub(crate) fn ended_with(exposure: &Exposure, origin: Option<Timestamp>, now: Timestamp) -> Exposure {
    let Exposure::Ramp(ramp) = exposure else { return exposure.clone() };
    let hash = |share| Exposure::Percent { share, basis: Basis::Hash };
    match origin.map_or(Admission::Nobody, |origin| ramp.admission(origin, now)) {
        Admission::Nobody => hash(Ppm::NOBODY),
        Admission::Everybody => Exposure::All,
        // The last admitted position is threshold - 1; the smallest share that admits it admits all below.
        Admission::Below(threshold) => match threshold.checked_sub(1) {
            Some(last) => hash(Position(last).smallest_share()),
            None => hash(Ppm::NOBODY),
        },
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use proptest::prelude::*;
    use tidegate_model::{Ramp, Span};

    use super::*;

    proptest! {
        /// P-17: a stage that passes by hand keeps everybody whom its ramp had admitted, and widens by less than a
        /// millionth.
        #[test]
        fn p_17_passing_keeps_whom_the_ramp_admitted(groups in 1..50u32, hours in 0..2_000u64, position: u64) {
            let origin = Timestamp::from_secs(1_700_000_000);
            let ramp = Ramp::Groups { groups, interval: Span::from_secs(7_200) };
            let now = origin.plus(Span::from_secs(hours * 3_600));
            let position = Position(position);
            let admits = |exposure: &Exposure| match exposure {
                Exposure::All => true,
                Exposure::Percent { share, .. } => share.admits(position),
                Exposure::Count(_) | Exposure::Tags(_) | Exposure::Ramp(_) | Exposure::Proven(_) => false,
            };
            let ended = ended_with(&Exposure::Ramp(ramp.clone()), Some(origin), now);
            let before = ramp.admission(origin, now).admits(Some(position));
            prop_assert!(!before || admits(&ended));
            let wider = position.0.saturating_sub(u64::MAX / 1_000_000 + 1);
            prop_assert!(!admits(&ended) || ramp.admission(origin, now).admits(Some(Position(wider))));
        }
    }
}
