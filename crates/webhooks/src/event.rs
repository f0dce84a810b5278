//! Derives a rollout event from two revisions of a rollout.

use tidegate_model::{Rollout, RolloutState, StageState};

/// An event that receivers can subscribe to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RolloutEvent {
    Published,
    /// The next stage opened.
    Advanced,
    ApprovalWanted,
    /// The gate is inconclusive and needs an operator.
    Held,
    /// The gate failed and paused the rollout.
    Failed,
    /// An operator paused it.
    Paused,
    Resumed,
    Completed,
    Withdrawn,
}

impl RolloutEvent {
    pub const ALL: [Self; 9] = [
        Self::Published,
        Self::Advanced,
        Self::ApprovalWanted,
        Self::Held,
        Self::Failed,
        Self::Paused,
        Self::Resumed,
        Self::Completed,
        Self::Withdrawn,
    ];

    /// The name in webhook files and messages.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Published => "rollout.published",
            Self::Advanced => "rollout.advanced",
            Self::ApprovalWanted => "rollout.approval_wanted",
            Self::Held => "rollout.held",
            Self::Failed => "rollout.failed",
            Self::Paused => "rollout.paused",
            Self::Resumed => "rollout.resumed",
            Self::Completed => "rollout.completed",
            Self::Withdrawn => "rollout.withdrawn",
        }
    }

    /// The text that follows the release's name.
    pub(crate) const fn summary(self) -> &'static str {
        match self {
            Self::Published => "was published",
            Self::Advanced => "goes on to its next stage",
            Self::ApprovalWanted => "waits for approval",
            Self::Held => "cannot go on by itself: too little is known",
            Self::Failed => "was stopped by its gate",
            Self::Paused => "was paused",
            Self::Resumed => "was resumed",
            Self::Completed => "is completed",
            Self::Withdrawn => "was withdrawn",
        }
    }
}

/// The event between two revisions. A rollout that was imported as completed has none.
#[must_use]
pub fn changes(was: Option<&Rollout>, now: &Rollout) -> Option<RolloutEvent> {
    let former = was.map_or(RolloutState::Draft, |rollout| rollout.state);
    if was.is_none() && now.state == RolloutState::Completed {
        return None;
    }
    if now.gate_failed && !was.is_some_and(|rollout| rollout.gate_failed) {
        return Some(RolloutEvent::Failed);
    }
    match (former, now.state) {
        (RolloutState::Draft, RolloutState::Active) => return Some(RolloutEvent::Published),
        (RolloutState::Paused, RolloutState::Active) => return Some(RolloutEvent::Resumed),
        (former, now) if former == now => {}
        (_, RolloutState::Paused) => return Some(RolloutEvent::Paused),
        (_, RolloutState::Completed) => return Some(RolloutEvent::Completed),
        (_, RolloutState::RolledBack) => return Some(RolloutEvent::Withdrawn),
        (_, RolloutState::Draft | RolloutState::Active) => {}
    }
    if now.state != RolloutState::Active {
        return None;
    }
    if was.is_some_and(|rollout| rollout.stage_index < now.stage_index) {
        return Some(RolloutEvent::Advanced);
    }
    let is_new = was.is_none_or(|rollout| rollout.stage_state != now.stage_state);
    match now.stage_state {
        StageState::AwaitingApproval if is_new => Some(RolloutEvent::ApprovalWanted),
        StageState::Inconclusive if is_new => Some(RolloutEvent::Held),
        _ => None, // Other stage states are not events.
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rollout(state: RolloutState, stage_state: StageState, stage_index: u32) -> Rollout {
        Rollout { state, stage_state, stage_index, ..Rollout::draft() }
    }

    #[test]
    fn each_rollout_transition_yields_one_event() {
        let active = |stage_state, stage_index| rollout(RolloutState::Active, stage_state, stage_index);
        let open = active(StageState::Open, 0);
        let failed = Rollout { gate_failed: true, ..rollout(RolloutState::Paused, StageState::Failed, 1) };
        let course = [
            (Rollout::draft(), None),
            (open.clone(), Some(RolloutEvent::Published)),
            (active(StageState::Baking, 0), None),
            (active(StageState::Inconclusive, 0), Some(RolloutEvent::Held)),
            (active(StageState::AwaitingApproval, 0), Some(RolloutEvent::ApprovalWanted)),
            (active(StageState::AwaitingApproval, 0), None),
            (active(StageState::Open, 1), Some(RolloutEvent::Advanced)),
            (rollout(RolloutState::Paused, StageState::Open, 1), Some(RolloutEvent::Paused)),
            (active(StageState::Open, 1), Some(RolloutEvent::Resumed)),
            (failed.clone(), Some(RolloutEvent::Failed)),
            (failed, None),
            (active(StageState::Open, 1), Some(RolloutEvent::Resumed)),
            (rollout(RolloutState::Completed, StageState::Passed, 1), Some(RolloutEvent::Completed)),
            (rollout(RolloutState::RolledBack, StageState::Passed, 1), Some(RolloutEvent::Withdrawn)),
        ];
        let mut was = None;
        for (now, event) in &course {
            assert_eq!(changes(was, now), *event, "{:?} {:?}", now.state, now.stage_state);
            was = Some(now);
        }
        assert_eq!(changes(None, &open), Some(RolloutEvent::Published));
        assert_eq!(changes(None, &rollout(RolloutState::Completed, StageState::Passed, 0)), None, "it was taken over");
    }
}
