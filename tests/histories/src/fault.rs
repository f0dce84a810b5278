//! Faults that are planted between the parts of the product, to show that each property can fail.

use tidegate_model::{Catalog, Command, ControllerStep, StageState, StepAction};

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Fault {
    /// Checks are no evidence, so time alone proves a device
    TimeProves,
    /// Devices that were cut off after their proof seem to keep checking
    LostDevicesSeemOnline,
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
    /// A rollback misses the devices that were moved to another ring
    RollbackMissesMoved,
    /// A rollback misses the devices that the release has broken
    RollbackSkipsBroken,
    /// The controller takes every Prometheus query to hold
    QueriesAlwaysHold,
    /// Checks ignore max_unavailable
    NoUpdateSlots,
    /// Sightings lack the metrics of their checks
    MetricsAreLost,
    /// The controller never reassigns the slot of an absent device
    SlotsNeverExpire,
    /// The first device that returns to a waitlist ends it for all
    NoWaitlist,
    /// A release whose last gate has passed is offered to every new device
    PacingEndsAtCompletion,
    /// The controller fails no gate of a completed release
    GateEndsAtCompletion,
    /// The status of a disabled release says that it is offered
    StatusIgnoresDisable,
    /// The preview counts only registered devices
    PreviewOmitsUnregistered,
    /// The state machine offers a release without a policy to all devices
    NoPolicyMeansEverybody,
}

impl Fault {
    pub fn alter_steps(self, catalog: &Catalog, due: &mut Vec<Command>) {
        due.retain_mut(|command| {
            let Command::ControllerStep(ControllerStep { release, step, .. }) = command else { return true };
            let rollout = &catalog.releases()[&*release].body.rollout;
            match (self, step) {
                (Self::GateEndsAtCompletion, StepAction::Fail { .. }) => !rollout.was_completed,
                (Self::SlotsNeverExpire, StepAction::Dismiss(_)) => false,
                (Self::NoWaitlist, StepAction::Admit { devices, .. }) if rollout.stage_state == StageState::Passed => {
                    devices.extend(rollout.dismissed.iter().cloned());
                    true
                }
                _ => true,
            }
        });
    }
}
