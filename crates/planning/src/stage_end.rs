//! Whether a stage that is over has passed its gate.

use tidegate_model::limits::DEVICE_KEYS_MAX;
use tidegate_model::{Exposure, Policy, Release, RolloutState, StageState, pacing, roster};

use crate::targeting::SKIPPED;
use crate::wait::was_gate_skipped;

tidegate_model::named_enum! {
    /// How a stage has ended.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum StageEnd {
        /// By its gate, or by an operator if it has no automatic one.
        Passed = "passed",
        /// By an operator, without the verdict of its gate.
        Skipped = "skipped",
        /// In either way. A rollout keeps only its last verdict; the audit log has the others.
        Ended = "ended",
    }
}

impl StageEnd {
    /// `None` while the stage at `index` is pending or open, or if it was withdrawn then.
    pub fn of(release: &Release, policy: &Policy, index: usize) -> Option<Self> {
        let (rollout, stage) = (&release.rollout, policy.stages.get(index)?);
        let current = rollout.stage_index as usize;
        let Some(passed) = rollout.passed.get(index) else {
            let end = if index > current || stage.automatic_gate().is_some() { Self::Skipped } else { Self::Passed };
            return (rollout.state == RolloutState::Completed).then_some(end);
        };
        let lacks_verdict = rollout.stage_state == StageState::Passed && was_gate_skipped(release, policy);
        // Resuming drops the stored verdict.
        let was_resumed = rollout.acknowledged_at > rollout.stage_settled_at;
        // A gate that passes hands its pace on to the next stage, unless the roster is full. That ends with the next stage.
        let is_full = (rollout.admitted.len() + rollout.dismissed.len()).max(rollout.admitted_max as usize) >= DEVICE_KEYS_MAX;
        let is_unpaced = pacing::continues_pace(policy, index + 1) && passed.exposure == Exposure::All && !is_full;
        let is_before_last = is_unpaced && index + 1 == current;
        // Devices have succeeded without a slot. Earlier targets, and those that came after the verdict, needed none.
        let exceeds_roster = rollout.evidence.stage.succeeded > roster::size(rollout);
        let was_opened = is_before_last && exceeds_roster && index == 0 && !rollout.gate_failed;
        Some(if stage.exposure == SKIPPED || is_unpaced && index + 1 == rollout.passed.len() || was_opened {
            Self::Skipped
        } else if lacks_verdict && index == current {
            if was_resumed { Self::Ended } else { Self::Skipped }
        } else if is_before_last && (lacks_verdict || exceeds_roster) {
            Self::Ended
        } else {
            Self::Passed
        })
    }
}
