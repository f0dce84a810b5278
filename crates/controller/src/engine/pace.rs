//! What limits the offers of a rollout. That decides whether a hold must also close it to protect devices.

use tidegate_model::{Exposure, StageState, pacing, waitlist};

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
    /// Nothing: the stage is open to all devices, or the last gate has passed.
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
                && !view.fills_share()
                && view.has_free_slot()
        };
        if !view.has_continuous_gate() {
            Self::Stage
        } else if waitlist::of(view.release(), &view.policy).is_some() {
            Self::Waitlist
        } else if rollout.was_completed {
            Self::Completed
        } else if rollout.stage_state == StageState::Passed || was_opened_early() {
            Self::Open
        } else if view.stages_for_others().any(|index| index < rollout.stage_index) {
            Self::Widened
        } else {
            Self::Stage
        }
    }
}
