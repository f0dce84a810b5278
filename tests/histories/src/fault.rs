//! Faults that are planted between the parts of the product, to show that each property can fail.

use tidegate_controller::EventKind;
use tidegate_model::{Command, ControllerStep, StepAction};

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Fault {
    /// A report that a device reboots counts as a success
    RebootCountsAsSuccess,
    /// An edge that is cut off keeps answering from its snapshot
    EdgeNeverExpires,
    /// A recall does not reach the snapshot that answers checks
    SnapshotMissesRecall,
    /// Nodes keep offering while they refuse reports
    OffersWhileBlind,
    /// One caller may resume a rollout under review
    ResumeSkipsReview,
    /// A revert misses the devices whose environment was split off during the rollout
    RevertMissesSplit,
    /// The controller never reassigns the slot of an absent device
    SlotsNeverExpire,
    /// The status of a disabled release says that it is offered
    StatusIgnoresDisable,
    /// The preview counts only registered devices
    PreviewOmitsUnregistered,
}

impl Fault {
    pub fn alter_report(self, kind: EventKind) -> EventKind {
        if (self, kind) == (Self::RebootCountsAsSuccess, EventKind::Rebooting) { EventKind::Succeeded } else { kind }
    }

    pub fn alter_steps(self, due: &mut Vec<Command>) {
        if self == Self::SlotsNeverExpire {
            due.retain(|command| {
                !matches!(command, Command::ControllerStep(ControllerStep { step: StepAction::Dismiss(_), .. }))
            });
        }
    }
}
