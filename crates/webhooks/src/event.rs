//! Derives a rollout event from the statuses of two revisions of a rollout.

use tidegate_controller::status::{Cause, Status};
use tidegate_model::RolloutState;

tidegate_model::named_enum! {
    /// An event that receivers can subscribe to, with its name in webhook files and messages.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub enum RolloutEvent {
        Published = "rollout.published",
        /// The next stage opened.
        Advanced = "rollout.advanced",
        ApprovalWanted = "rollout.approval_wanted",
        /// Too little is known for the stage to pass: the gate is inconclusive, or the rollout is held for a new cause.
        Held = "rollout.held",
        /// It is no longer held, and no other event says so.
        Continued = "rollout.continued",
        /// The gate failed and paused the rollout, or stopped it for one slice.
        Failed = "rollout.failed",
        /// An operator paused it.
        Paused = "rollout.paused",
        Resumed = "rollout.resumed",
        Completed = "rollout.completed",
        Withdrawn = "rollout.withdrawn",
    }
}

impl RolloutEvent {
    /// The text that follows the release's name.
    pub(crate) const fn summary(self) -> &'static str {
        match self {
            Self::Published => "was published",
            Self::Advanced => "goes on to its next stage",
            Self::ApprovalWanted => "waits for approval",
            Self::Held => "cannot go on by itself: too little is known",
            Self::Continued => "is no longer held",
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
pub fn changes(before: Option<&Status<'_>>, after: &Status<'_>) -> Option<RolloutEvent> {
    let (was, now) = (before.map(|status| &status.release.rollout), &after.release.rollout);
    let former = was.map_or(RolloutState::Draft, |rollout| rollout.state);
    if was.is_none() && now.state == RolloutState::Completed {
        return None;
    }
    let is_newly = |has_failed: fn(&tidegate_model::Rollout) -> bool| has_failed(now) && !was.is_some_and(has_failed);
    if is_newly(|rollout| rollout.gate_failed) || is_newly(tidegate_model::withdrawal::is_halted) {
        return Some(RolloutEvent::Failed);
    }
    match (former, now.state) {
        (RolloutState::Draft, RolloutState::Active) => return Some(RolloutEvent::Published),
        (RolloutState::Paused, RolloutState::Active | RolloutState::Completed) => return Some(RolloutEvent::Resumed),
        (former, now) if former == now => {}
        (_, RolloutState::Paused) => return Some(RolloutEvent::Paused),
        (_, RolloutState::Completed) => return Some(RolloutEvent::Completed),
        (_, RolloutState::RolledBack) => return Some(RolloutEvent::Withdrawn),
        (_, RolloutState::Draft | RolloutState::Active) => {}
    }
    if !matches!(now.state, RolloutState::Active | RolloutState::Completed) {
        return None;
    }
    if was.is_some_and(|rollout| rollout.stage_index < now.stage_index) {
        return Some(RolloutEvent::Advanced);
    }
    let is_new = |cause| after.has(cause) && !before.is_some_and(|status| status.has(cause));
    let held = |status: &Status<'_>| status.held.as_ref().map(|held| held.cause);
    match (before.and_then(held), held(after)) {
        _ if is_new(Cause::AwaitingApproval) => Some(RolloutEvent::ApprovalWanted),
        (_, None) if is_new(Cause::Inconclusive) => Some(RolloutEvent::Held),
        (former, cause) if former == cause => None,
        (_, Some(_)) => Some(RolloutEvent::Held),
        (_, None) => Some(RolloutEvent::Continued),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_model::{Held, HeldCause};
    use tidegate_model::{Rollout, StageState, Timestamp};

    use super::*;
    use crate::fixtures::{release, statuses};

    fn changes(was: Option<&Rollout>, now: &Rollout) -> Option<RolloutEvent> {
        let (statuses, was, now) = (statuses(), was.cloned().map(release), release(now.clone()));
        super::changes(was.as_ref().map(|was| statuses.of(was, None)).as_ref(), &statuses.of(&now, None))
    }

    fn rollout(state: RolloutState, stage_state: StageState, stage_index: u32) -> Rollout {
        let at = Some(Timestamp::from_secs(0));
        Rollout { state, stage_state, stage_index, stage_opened_at: at, stage_settled_at: at, ..Rollout::draft() }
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

    #[test]
    fn a_held_rollout_yields_one_event_per_cause_and_one_when_it_continues() {
        let active = |stage_state, held: &str| Rollout {
            held: held.split_once(": ").map(|(cause, message)| Held::new(HeldCause::parse(cause).expect("a cause"), message)),
            ..rollout(RolloutState::Active, stage_state, 0)
        };
        let course = [
            (active(StageState::Open, "NO_OFFERS: 0 of 3"), Some(RolloutEvent::Held)),
            (active(StageState::Open, "NO_OFFERS: 0 of 4"), None),
            (active(StageState::Inconclusive, "NO_OFFERS: 0 of 4"), None),
            (active(StageState::Inconclusive, "NO_REPORTS: 0 of 4"), Some(RolloutEvent::Held)),
            (active(StageState::Open, ""), Some(RolloutEvent::Continued)),
            (active(StageState::Open, ""), None),
        ];
        let mut was = &active(StageState::Open, "");
        for (now, event) in &course {
            assert_eq!(changes(Some(was), now), *event, "{:?} {:?}", now.stage_state, now.held);
            was = now;
        }
    }

    #[test]
    fn a_held_waitlist_yields_the_same_events() {
        let dismissed = [tidegate_model::DeviceKey::new("d1").unwrap()].into_iter().collect();
        let waiting = Rollout { dismissed, ..rollout(RolloutState::Completed, StageState::Passed, 0) };
        let held = Rollout { held: Some(Held::new(HeldCause::NoReports, "10 missing")), ..waiting.clone() };
        assert_eq!(changes(Some(&waiting), &held), Some(RolloutEvent::Held));
        assert_eq!(changes(Some(&held), &held), None);
        assert_eq!(changes(Some(&held), &waiting), Some(RolloutEvent::Continued));
    }

    #[test]
    fn dismissing_a_device_is_not_an_event() {
        let devices = || [tidegate_model::DeviceKey::new("d1").unwrap()].into_iter();
        let open = rollout(RolloutState::Active, StageState::Open, 0);
        let admitted = Rollout { admitted: devices().collect(), ..open.clone() };
        assert_eq!(changes(Some(&admitted), &Rollout { dismissed: devices().collect(), ..open }), None);
    }
}
