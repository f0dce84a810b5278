//! The lifecycle as a closed table: which verb is legal in which state. Guards come on top; nothing else is legal.

use tidegate_model::{Rollout, RolloutState, Verb, named_enum};

named_enum! {
    /// What is done with a rollout, without its options.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    #[allow(missing_docs, reason = "each variant is the verb of its name")]
    pub enum Action {
        Publish = "publish",
        Pause = "pause",
        Resume = "resume",
        Withdraw = "withdraw",
        Complete = "complete",
        Advance = "advance",
        /// Approves the open stage.
        Approve = "approve",
        /// Consents for one device.
        Consent = "consent",
        Discard = "discard",
        Disable = "disable",
        Enable = "enable",
        Clear = "clear",
        Promote = "promote",
        /// Applies or deletes the policy.
        EditPolicy = "edit policy",
    }
}

impl Action {
    /// The action of a verb.
    #[must_use]
    pub const fn of(verb: &Verb) -> Self {
        match verb {
            Verb::Publish { .. } => Self::Publish,
            Verb::Pause => Self::Pause,
            Verb::Resume { .. } => Self::Resume,
            Verb::Withdraw { .. } => Self::Withdraw,
            Verb::Complete => Self::Complete,
            Verb::Advance { .. } => Self::Advance,
            Verb::Approve { device: None, .. } => Self::Approve,
            Verb::Approve { device: Some(_), .. } => Self::Consent,
            Verb::Discard => Self::Discard,
            Verb::Disable => Self::Disable,
            Verb::Enable => Self::Enable,
            Verb::Clear { .. } => Self::Clear,
            Verb::Promote { .. } => Self::Promote,
        }
    }
}

/// An entry of the lifecycle table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Illegal.
    No,
    /// Legal; the state stays.
    Stays,
    /// Legal; leads to this state.
    To(RolloutState),
    /// Legal; the release is gone.
    Gone,
}

use Step::{Gone, No, Stays};

const TO_ACTIVE: Step = Step::To(RolloutState::Active);
const TO_PAUSED: Step = Step::To(RolloutState::Paused);
const TO_COMPLETED: Step = Step::To(RolloutState::Completed);
const TO_ROLLED_BACK: Step = Step::To(RolloutState::RolledBack);

/// One row per action, one column per state in the order DRAFT, ACTIVE, PAUSED, COMPLETED, ROLLED_BACK.
///
/// ROLLED_BACK is terminal; the actions left there offer nothing (a disabled required release blocks its path, as intended).
/// Paused and withdrawn releases are suspect, so they cannot be promoted.
const TABLE: [(Action, [Step; 5]); 14] = [
    (Action::Publish, [TO_ACTIVE, No, No, No, No]),
    (Action::Pause, [No, TO_PAUSED, No, TO_PAUSED, No]),
    (Action::Resume, [No, No, TO_ACTIVE, No, No]),
    (Action::Withdraw, [No, TO_ROLLED_BACK, TO_ROLLED_BACK, TO_ROLLED_BACK, Stays]),
    (Action::Complete, [No, TO_COMPLETED, No, No, No]),
    (Action::Advance, [No, Stays, No, No, No]),
    (Action::Approve, [No, Stays, Stays, No, No]),
    (Action::Consent, [Stays, Stays, Stays, Stays, No]),
    (Action::Discard, [Gone, No, No, No, No]),
    (Action::Disable, [Stays, Stays, Stays, Stays, Stays]),
    (Action::Enable, [Stays, Stays, Stays, Stays, Stays]),
    (Action::Clear, [Stays, Stays, Stays, Stays, Stays]),
    (Action::Promote, [No, Stays, No, Stays, No]),
    (Action::EditPolicy, [Stays, Stays, Stays, No, No]),
];

/// Looks up an action in the lifecycle table.
#[must_use]
pub fn step(state: RolloutState, action: Action) -> Step {
    let column = match state {
        RolloutState::Draft => 0,
        RolloutState::Active => 1,
        RolloutState::Paused => 2,
        RolloutState::Completed => 3,
        RolloutState::RolledBack => 4,
    };
    TABLE.iter().find(|(row, _)| *row == action).map_or(No, |(_, row)| row[column])
}

/// The step of one rollout. If it was paused after it had completed, it has no stage left to change, and resumes as COMPLETED.
#[must_use]
pub fn step_of(rollout: &Rollout, action: Action) -> Step {
    match (rollout.state, action) {
        (RolloutState::Paused, Action::Resume) if rollout.was_completed => TO_COMPLETED,
        (RolloutState::Paused, Action::Approve | Action::EditPolicy) if rollout.was_completed => No,
        (state, _) => step(state, action),
    }
}

/// The state in which an action leaves every rollout that it is legal for; none where that depends on the state before.
#[must_use]
pub fn state_after(action: Action) -> Option<RolloutState> {
    let mut after = RolloutState::ALL.into_iter().filter_map(|state| match step(state, action) {
        No => None,
        Stays => Some(Some(state)),
        Step::To(next) => Some(Some(next)),
        Gone => Some(None),
    });
    let first = after.next()?;
    if after.all(|other| other == first) { first } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moves_lead_to_one_state() {
        let expected = [
            (Action::Publish, Some(RolloutState::Active)),
            (Action::Pause, Some(RolloutState::Paused)),
            (Action::Resume, Some(RolloutState::Active)),
            (Action::Withdraw, Some(RolloutState::RolledBack)),
            (Action::Complete, Some(RolloutState::Completed)),
            (Action::Advance, Some(RolloutState::Active)),
            (Action::Disable, None),
            (Action::Discard, None),
        ];
        expected.iter().for_each(|(action, state)| assert_eq!(state_after(*action), *state, "{action:?}"));
    }
}
