//! Automatic rollout steps, which the controller proposes.
//!
//! The controller runs on the leader and uses evidence from outside the catalog (health, sightings). Its conclusions go through
//! the log, so all nodes agree. The state machine rechecks exclusions, bakes, approvals and triggers.

use std::collections::BTreeSet;

use crate::evidence::Evidence;
use crate::held::Held;
use crate::ids::{CohortId, DeviceKey, ReleaseId};
use crate::time::Timestamp;

/// An automatic step of one rollout. Only the principal `controller` may propose it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControllerStep {
    /// The release.
    pub release: ReleaseId,
    /// The release's expected revision, so that a concurrent operator action wins with `CONFLICT`.
    pub expected_version: u64,
    /// The action.
    pub step: StepAction,
}

/// The actions of the controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StepAction {
    /// Fires the triggers that wait for this release. If it is COMPLETED, their drafts are published in one entry, or flagged
    /// with the rejection code. If it is ROLLED_BACK, they are flagged `AFTER_WITHDRAWN`.
    Fire,
    /// Opens these closed cells of the current stage.
    OpenCells(BTreeSet<String>),
    /// The stage, or one cell, has settled: the bake begins.
    Settle {
        /// Only this cell.
        domain: Option<String>,
    },
    /// The bake ended without a failure, but the gate is inconclusive.
    Doubt {
        /// Only this cell.
        domain: Option<String>,
        /// What is missing.
        lack: Lack,
    },
    /// The evidence is complete: the stage, or one cell, has passed by its gate.
    Pass {
        /// Only this cell.
        domain: Option<String>,
        /// The counts behind the verdict. Empty below cluster version 2.
        evidence: Evidence,
    },
    /// The gate failed: PAUSED or ROLLED_BACK, as the policy says.
    Fail {
        /// Only this cell.
        domain: Option<String>,
        /// The rollout's reason from then on, such as `GATE_FAILED`.
        reason: String,
        /// The counts behind the verdict. Empty below cluster version 2.
        evidence: Evidence,
    },
    /// The roster grows.
    Admit {
        /// The added devices.
        devices: BTreeSet<DeviceKey>,
        /// The target size of the roster.
        size: u32,
    },
    /// An unlimited freeze of the product or cohort began.
    Freeze {
        /// When the hold began, which may lie before the entry.
        since: Timestamp,
    },
    /// It ended.
    Thaw {
        /// When the hold ended, which may lie before the entry.
        until: Timestamp,
    },
    /// The last stage has passed, and the policy completes automatically.
    Complete,
    /// Brings this COMPLETED release into a cohort that follows its cohort, as `RELEASE@COHORT`.
    Follow {
        /// The follower.
        cohort: CohortId,
    },
    /// These devices were never offered the release. They leave the roster, so that others can have their slots.
    Dismiss(BTreeSet<DeviceKey>),
    /// The rollout cannot progress, or (`None`) progresses again.
    SetHeld(Option<Held>),
    /// These boards have proven the release, so their devices need no slot after the last gate.
    OpenBoards(BTreeSet<String>),
    /// No device needs a slot any more, usually because the roster is full.
    EndPacing,
    /// Deletes the slots of a completed rollout whose devices have finished, or whose board is open.
    TrimRoster {
        /// The devices that still need theirs.
        keep: BTreeSet<DeviceKey>,
    },
}

impl StepAction {
    /// The name used in rejections, audit records and logs.
    #[must_use]
    pub const fn as_str(&self) -> &'static str {
        match self {
            Self::Fire => "fire",
            Self::OpenCells(_) => "open cells",
            Self::Settle { .. } => "settle",
            Self::Doubt { .. } => "doubt",
            Self::Pass { .. } => "pass",
            Self::Fail { .. } => "fail",
            Self::Admit { .. } => "admit",
            Self::Freeze { .. } => "freeze",
            Self::Thaw { .. } => "thaw",
            Self::Complete => "complete",
            Self::Follow { .. } => "follow",
            Self::Dismiss(_) => "dismiss",
            Self::SetHeld(Some(_)) => "mark held",
            Self::SetHeld(None) => "clear held",
            Self::OpenBoards(_) => "open boards",
            Self::EndPacing => "end pacing",
            Self::TrimRoster { .. } => "trim the roster",
        }
    }
}

/// The reason of a rollout that was stopped by failures in a stage that had already passed. It is the only gate failure that does
/// not concern the current stage.
pub const LATE_TROUBLE: &str = "LATE_TROUBLE";

/// What a gate lacks when its bake is over and nothing has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Lack {
    /// Too few devices have reported.
    Sample,
    /// Too few of them succeeded.
    Success,
    /// Nothing but approvals.
    Approvals,
    /// No known device is in the stage or cell.
    Devices,
}
