//! What an operator can do about a status.

use tidegate_machine::lifecycle;
use tidegate_machine::stages::last_stage_is_for_everybody;
use tidegate_model::withdrawal::rollback_since;
use tidegate_model::{Ppm, Release, RolloutState, named_enum};

use super::{Cause, State, Status};

named_enum! {
    /// The suggested next step.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Action {
        /// Publish the draft.
        Publish = "PUBLISH",
        /// Resume the rollout, or the one that it copies.
        Resume = "RESUME",
        /// Enable the release.
        Enable = "ENABLE",
        /// Withdraw the release, and revert its devices.
        Undo = "UNDO",
        /// Review the change that was proposed for a stopped release.
        Review = "REVIEW",
        /// Approve the stage.
        Approve = "APPROVE",
        /// Pass the stage or domain manually.
        Advance = "ADVANCE",
        /// Complete the rollout.
        Complete = "COMPLETE",
        /// Delete the hold, once it has served its purpose.
        RemoveHold = "REMOVE_HOLD",
        /// Upload, sign or attest the bundle.
        RepairBundle = "REPAIR_BUNDLE",
        /// Find out why the cluster takes no reports.
        CheckCluster = "CHECK_CLUSTER",
        /// Find out which holds cover the targets.
        CheckHolds = "CHECK_HOLDS",
        /// Find out whether the targets check for updates.
        CheckDevices = "CHECK_DEVICES",
        /// Find out where the installations stand.
        CheckOutcomes = "CHECK_OUTCOMES",
        /// Resume the target of a rollback, which an operator has paused.
        ResumeTarget = "RESUME_TARGET",
        /// Find out why the target of a rollback is stopped.
        CheckTarget = "CHECK_TARGET",
        /// Find out why the Prometheus query has no result.
        CheckQuery = "CHECK_QUERY",
    }
}

impl Action {
    /// The lifecycle transition that it is, if any.
    #[must_use]
    pub fn transition(self) -> Option<lifecycle::Action> {
        match self {
            Self::Publish => Some(lifecycle::Action::Publish),
            Self::Resume => Some(lifecycle::Action::Resume),
            Self::Enable => Some(lifecycle::Action::Enable),
            Self::Undo => Some(lifecycle::Action::Withdraw),
            Self::Approve => Some(lifecycle::Action::Approve),
            Self::Advance => Some(lifecycle::Action::Advance),
            Self::Complete => Some(lifecycle::Action::Complete),
            Self::Review
            | Self::RemoveHold
            | Self::RepairBundle
            | Self::CheckCluster
            | Self::CheckHolds
            | Self::CheckDevices
            | Self::ResumeTarget
            | Self::CheckTarget
            | Self::CheckQuery
            | Self::CheckOutcomes => None,
        }
    }
}

impl Status<'_> {
    /// The suggested action; `None` if the rollout is over, or continues automatically.
    #[must_use]
    pub fn action(&self) -> Option<Action> {
        match self.cause() {
            cause if cause <= Cause::Paused && self.proposal.is_some() => Some(Action::Review),
            _ if self.stale_rollback.is_some() => Some(Action::Undo),
            _ if self.has(Cause::RollbackFailed) => Some(Action::CheckOutcomes),
            // `undo` would choose another target, and so go back a second version.
            _ if self.has(Cause::RevertBlocked) && rollback_since(&self.release.rollout).is_some() => {
                let is_interrupted = self.paused_revert_target().is_some_and(|it| !it.rollout.gate_failed);
                Some(if is_interrupted { Action::ResumeTarget } else { Action::CheckTarget })
            }
            // `undo` would also widen a partial revert to all devices.
            _ if self.has(Cause::RevertBlocked) => (self.release.rollout.revert_share == Ppm::EVERYBODY).then_some(Action::Undo),
            _ if self.has(Cause::RollbackIncomplete) => Some(Action::Undo),
            Cause::Completed if self.has(Cause::Failing) => Some(Action::Undo),
            Cause::NotPublished | Cause::PublishFailed => Some(Action::Publish),
            // Without a way back it needs a fix, and only the operator knows the flags that deploy that to the same devices.
            Cause::Paused if self.is_paused_for_rollback() => self.no_rollback().is_none().then_some(Action::Undo),
            Cause::Paused | Cause::OriginPaused => Some(Action::Resume),
            Cause::Disabled => Some(Action::Enable),
            Cause::GateFailed | Cause::Recalled => {
                (self.release.linked && self.state() != State::Withdrawn).then_some(Action::Undo)
            }
            Cause::TargetsStranded if self.awaits_halted_rollback() => Some(Action::CheckDevices),
            Cause::TargetsStranded => Some(Action::Undo),
            Cause::AwaitingApproval => Some(Action::Approve),
            Cause::AwaitingAdvance | Cause::UnauthenticatedReports => Some(Action::Advance),
            // Completing a rollout to some devices would offer it to all others, without a gate.
            Cause::AwaitingCompletion => {
                last_stage_is_for_everybody(self.release, &self.policy, self.as_of).then_some(Action::Complete)
            }
            Cause::Frozen | Cause::OnHold => self.main().until.is_none().then_some(Action::RemoveHold),
            Cause::NotUploaded | Cause::Unsigned | Cause::NotAttested | Cause::FilesMissing => Some(Action::RepairBundle),
            Cause::ReportsRefused | Cause::ReportsUnavailable => Some(Action::CheckCluster),
            Cause::Suspended | Cause::TargetsBlocked => Some(Action::CheckHolds),
            Cause::QueryUnavailable => Some(Action::CheckQuery),
            Cause::MetricInDoubt | Cause::OutcomesInDoubt => None,
            Cause::NoDevices | Cause::NoOffers => Some(Action::CheckDevices),
            Cause::NoUpdateSlot | Cause::NoReports | Cause::DownloadErrors | Cause::TooFewSuccesses | Cause::Inconclusive => {
                Some(Action::CheckOutcomes)
            }
            Cause::Superseded
            | Cause::Withdrawn
            | Cause::DeadEnd
            | Cause::AwaitingRelease
            | Cause::Scheduled
            | Cause::AwaitingResends
            | Cause::WaitingDomain
            | Cause::Baking
            | Cause::Ramping
            | Cause::AwaitingOutcomes
            | Cause::Completing
            | Cause::Completed
            | Cause::Failing
            | Cause::SliceStopped
            | Cause::DevicesOffline
            | Cause::MetadataExpired
            | Cause::FilesNotSigned
            | Cause::Waitlist
            | Cause::WaitlistOnline
            | Cause::Overtaken
            | Cause::RequiredRelease
            | Cause::DevicesFailed
            | Cause::DevicesHeld
            | Cause::Window
            | Cause::Pinned
            | Cause::NeedsUser
            | Cause::Critical
            | Cause::RollbackFailed
            | Cause::RevertBlocked
            | Cause::RevertStaged
            | Cause::CopyNotReverted
            | Cause::DowngradeNotSigned
            | Cause::RollbackIncomplete => None,
        }
    }

    /// The paused release that blocks its revert: the target, or the release of which that is a copy.
    pub(super) fn paused_revert_target(&self) -> Option<&Release> {
        let blocked = self.conditions.iter().find(|it| it.cause == Cause::RevertBlocked)?;
        Some(&self.catalog.releases().get(self.object_id(blocked))?.body).filter(|it| it.rollout.state == RolloutState::Paused)
    }

    /// The command line for the suggested action.
    #[must_use]
    pub fn command(&self) -> Option<String> {
        let id = self.object_id(self.main());
        let arguments = match self.action()? {
            Action::Publish => format!("rollout publish {id}"),
            Action::Resume => format!("resume {} --version {id}", self.release.product),
            Action::Enable => format!("rollout enable {id}"),
            // A superseded release names its successor.
            Action::Undo if self.has(Cause::RevertBlocked) => format!("rollout withdraw {} --revert", self.release.id),
            Action::Undo if self.no_rollback().is_some() && self.cause() != Cause::TargetsStranded => {
                format!("rollout withdraw {}", self.release.id)
            }
            Action::Undo => {
                let id = if matches!(self.state(), State::Withdrawn | State::Completed) { self.release.id.as_str() } else { id };
                format!("rollback {} --version {id}", self.release.product)
            }
            Action::Review => format!("change approve {}", self.proposal?),
            Action::Approve => format!("rollout approve {id}"),
            Action::Advance => {
                let domain = self.open_domains().next().map(|domain| format!(" --domain {domain}")).unwrap_or_default();
                format!("rollout advance {id}{domain}{}", if self.has(Cause::Baking) { " --reason TEXT" } else { "" })
            }
            Action::Complete => format!("rollout complete {id}"),
            Action::RemoveHold => format!("delete hold {id}"),
            Action::RepairBundle if self.cause() == Cause::FilesMissing => "explain files-missing".to_owned(),
            Action::RepairBundle => format!("get bundle {}", self.release.bundle),
            Action::ResumeTarget => format!("resume {} --version {}", self.release.product, self.paused_revert_target()?.id),
            Action::CheckTarget => format!("rollout status {}", self.release.rollout.revert_to.as_ref()?),
            Action::CheckQuery => format!("get policy {id}"),
            Action::CheckCluster => "doctor".to_owned(),
            Action::CheckHolds if self.has(Cause::Pinned) && !self.has(Cause::DevicesHeld) && !self.has(Cause::Window) => {
                format!("get override --product {}", self.release.product)
            }
            Action::CheckHolds => format!("get hold --product {}", self.release.product),
            Action::CheckDevices => format!("device list --known --product {}", self.release.product),
            // The last report of a silent device is no failure.
            Action::CheckOutcomes if let Some(to) = &self.release.rollout.revert_to => {
                format!("events tail --release {to}")
            }
            Action::CheckOutcomes => crate::held::outcomes_command(self.release.id.as_str(), self.held_slice()),
        };
        Some(format!("tidegate {arguments}"))
    }
}
