//! What limits the offers of a rollout. That decides whether a hold can protect devices, or only a pause.

use tidegate_model::{Exposure, StageState, pacing, waitlist};

use crate::limits::ROSTER_KEYS_MAX;
use crate::rollout_view::RolloutView;

/// What limits the offers of a rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pace {
    /// The current stage. A gate that is not continuous knows no other pace.
    Stage,
    /// The same, but the targets of a passed stage need no slot.
    Widened,
    /// A waitlist. Devices that are not on it need no slot.
    Waitlist,
    /// Nothing, because the stage is open to all devices, unless a hold [closes](tidegate_model::Rollout::is_closed) it.
    Closable,
    /// Nothing: the last gate has passed, or devices bypass the stage.
    Open,
    /// Nothing, and the rollout has completed, so unchanged checks are not logged for it.
    Completed,
}

impl Pace {
    pub(super) fn of(view: &RolloutView<'_>) -> Self {
        let rollout = view.rollout();
        // After a full roster, an outage is the likelier cause of lost contact, and the rollout should outlast it.
        let was_opened_early = || {
            pacing::current_exposure(view.release(), &view.policy) == Some(&Exposure::All)
                && rollout.admitted.len() + rollout.dismissed.len() < ROSTER_KEYS_MAX
        };
        if !view.has_continuous_gate() {
            Self::Stage
        } else if waitlist::of(view.release(), &view.policy).is_some() {
            Self::Waitlist
        } else if rollout.was_completed {
            Self::Completed
        } else if was_opened_early() && view.can_close() {
            Self::Closable
        } else if rollout.stage_state == StageState::Passed || was_opened_early() {
            Self::Open
        } else if view.stages_for_others().any(|index| index < rollout.stage_index) {
            Self::Widened
        } else {
            Self::Stage
        }
    }
}
