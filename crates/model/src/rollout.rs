//! The exposure process of a release: states, stages and cells. The legal transitions are in `tidegate-machine`.

use std::collections::{BTreeMap, BTreeSet};

use crate::controller_step::Lack;
use crate::evidence::Evidence;
use crate::exposure::Exposure;
use crate::held::Held;
use crate::ids::{DeviceKey, Principal, ReleaseId};
use crate::named_enum;
use crate::position::{Ppm, Salt};
use crate::time::{Span, Timestamp};

/// The progress of a release's rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rollout {
    /// Lifecycle state.
    pub state: RolloutState,
    /// Drawn by the proposer of publish or adopt; absent in DRAFT.
    pub salt: Option<Salt>,
    /// Where the salt comes from.
    pub salt_origin: SaltOrigin,
    /// Log time of the publication (or adoption).
    pub activated_at: Option<Timestamp>,
    /// Index of the current stage.
    pub stage_index: u32,
    /// State of the current stage.
    pub stage_state: StageState,
    /// When the current stage opened or will open: publish, trigger or advance, whichever is last. A first stage that
    /// opens in the future is waiting for its trigger.
    pub stage_opened_at: Option<Timestamp>,
    /// When the current stage settled, shifted by the time paused or frozen since. See [`Rollout::bake_ends_at`].
    pub stage_settled_at: Option<Timestamp>,
    /// Paused (or frozen) time that came after the current stage opened; shifts ramps and bakes.
    pub stage_paused: Span,
    /// Stages that have passed, with the exposure they ended with.
    pub passed: Vec<PassedStage>,
    /// Since when it is paused.
    pub paused_at: Option<Timestamp>,
    /// Total paused time.
    pub paused_total: Span,
    /// Cells of the current stage, by domain value.
    pub cells: BTreeMap<String, Cell>,
    /// Devices on the roster (count and roster exposures).
    pub admitted: imbl::OrdSet<DeviceKey>,
    /// The largest target size that the roster has had.
    pub admitted_max: u32,
    /// Approvals of the open stage.
    pub approvals: BTreeSet<Principal>,
    /// Whether a gate failure must be acknowledged before resume.
    pub gate_failed: bool,
    /// The release that its devices revert to after a withdrawal.
    pub revert_to: Option<ReleaseId>,
    /// Share of them, by position.
    pub revert_share: Ppm,
    /// Withdrawn and no longer counted as required.
    pub open_barrier: bool,
    /// Set by COMPLETED and never cleared.
    pub was_completed: bool,
    /// The operator's text, or a code such as GATE_FAILED or SUPERSEDED.
    pub reason: String,
    /// Why a draft that should have been published was not, or how a release was [withdrawn](crate::withdrawal).
    pub flag: Option<String>,
    /// Since when an unlimited freeze holds its product or cohort, as far as it is not yet counted in `stage_paused`.
    /// Ramps are evaluated at that time: see [`Rollout::ramp_now`].
    pub frozen_since: Option<Timestamp>,
    /// When a failed gate was last acknowledged. Failures ingested up to then do not fail it again.
    pub acknowledged_at: Option<Timestamp>,
    /// Devices that were on the roster until its count was lowered. Their slots stay taken: they come back first when it is
    /// raised.
    pub dismissed: imbl::OrdSet<DeviceKey>,
    /// The gate's counts when it failed or the last stage passed; empty while a stage runs.
    pub evidence: Evidence,
    /// Why it cannot progress, with the numbers of the moment at which it became held.
    pub held: Option<Held>,
    /// Set while it [goes on pacing](crate::late_pacing) after its last gate.
    pub late_pacing: Option<LatePacing>,
    /// The boards that have proven the release, so that their devices need no slot after the last gate.
    pub open_boards: BTreeSet<String>,
    /// Whether the stages for its current targets are [paced](crate::pacing), also if they have a share. An operator's advance ends that.
    pub paces_stages: bool,
}

/// The state of a rollout that goes on pacing after its last gate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LatePacing {
    /// When that gate passed.
    pub since: Timestamp,
    /// When the completed rollout last got a new waitlist. Until then, few checks of its devices were logged.
    pub listed_at: Option<Timestamp>,
    /// Whether a later release has completed, and paces the devices in its place.
    pub is_replaced: bool,
    /// The slots that were deleted from the roster, because their devices no longer need them.
    pub trimmed: u32,
}

named_enum! {
    /// The five states.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum RolloutState {
        /// Not published.
        Draft = "DRAFT",
        /// Published, rolling out.
        Active = "ACTIVE",
        /// Temporarily stopped.
        Paused = "PAUSED",
        /// Withdrawn permanently.
        RolledBack = "ROLLED_BACK",
        /// Offered to all devices.
        Completed = "COMPLETED",
    }
}

/// Where a rollout's salt comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SaltOrigin {
    /// Drawn for this rollout.
    Fresh,
    /// Inherited from the rollout that it superseded.
    Inherited(ReleaseId),
    /// The cohort's fixed salt.
    CohortFixed,
}

named_enum! {
    /// State of a stage.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum StageState {
        /// Not reached.
        Pending = "PENDING",
        /// Admitting.
        Open = "OPEN",
        /// Settled; the bake runs.
        Baking = "BAKING",
        /// The bake is over, evidence is missing.
        Inconclusive = "INCONCLUSIVE",
        /// The bake is over, and nothing but approvals is missing.
        AwaitingApproval = "AWAITING_APPROVAL",
        /// Passed.
        Passed = "PASSED",
        /// Its gate failed.
        Failed = "FAILED",
    }
}

/// A passed stage keeps admitting devices with its final exposure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PassedStage {
    /// Name of the stage.
    pub name: String,
    /// Final exposure.
    pub exposure: Exposure,
}

/// A stage within one domain value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cell {
    /// Its state.
    pub state: CellState,
    /// When it opened.
    pub opened_at: Option<Timestamp>,
    /// When it settled; moved on like [`Rollout::stage_settled_at`].
    pub settled_at: Option<Timestamp>,
    /// What its gate lacks now that the bake is over, if it is.
    pub lack: Option<Lack>,
}

named_enum! {
    /// State of a cell.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum CellState {
        /// Waiting for its turn.
        Closed = "CLOSED",
        /// Admitting.
        Open = "OPEN",
        /// Settled; the bake runs.
        Settled = "SETTLED",
        /// Passed.
        Passed = "PASSED",
        /// Its gate failed.
        Failed = "FAILED",
    }
}

impl Cell {
    /// A cell whose turn has not come.
    pub const CLOSED: Self = Self { state: CellState::Closed, opened_at: None, settled_at: None, lack: None };

    /// True if it holds its exclusion's token, as long as its rollout is ACTIVE or PAUSED.
    #[must_use]
    pub fn holds_token(&self) -> bool {
        match self.state {
            CellState::Open | CellState::Settled | CellState::Failed => true,
            CellState::Closed | CellState::Passed => false,
        }
    }
}

impl Rollout {
    /// A rollout that has not been published.
    #[must_use]
    pub fn draft() -> Self {
        Self {
            state: RolloutState::Draft,
            salt: None,
            salt_origin: SaltOrigin::Fresh,
            activated_at: None,
            stage_index: 0,
            stage_state: StageState::Pending,
            stage_opened_at: None,
            stage_settled_at: None,
            stage_paused: Span::ZERO,
            passed: Vec::new(),
            paused_at: None,
            paused_total: Span::ZERO,
            cells: BTreeMap::new(),
            admitted: imbl::OrdSet::new(),
            admitted_max: 0,
            approvals: BTreeSet::new(),
            gate_failed: false,
            revert_to: None,
            revert_share: Ppm::EVERYBODY,
            open_barrier: false,
            was_completed: false,
            reason: String::new(),
            flag: None,
            frozen_since: None,
            acknowledged_at: None,
            dismissed: imbl::OrdSet::new(),
            evidence: Evidence::default(),
            held: None,
            late_pacing: None,
            open_boards: BTreeSet::new(),
            paces_stages: false,
        }
    }

    /// Origin of the current stage's ramp: `published_at` of the release for the first stage if it has one, else the
    /// instant at which the stage opened; shifted by the time paused since it opened.
    #[must_use]
    pub fn ramp_origin(&self, published_at: Option<Timestamp>) -> Option<Timestamp> {
        let base = match published_at {
            Some(at) if self.stage_index == 0 => Some(at),
            _ => self.stage_opened_at,
        };
        base.map(|at| at.plus(self.stage_paused))
    }

    /// Its hold, while that matters: `None` unless it is ACTIVE, has a waitlist, or is closed by it.
    #[must_use]
    pub fn held(&self) -> Option<Held> {
        let has_waitlist =
            self.state == RolloutState::Completed && self.stage_state == StageState::Passed && !self.dismissed.is_empty();
        self.held.clone().filter(|_| self.state == RolloutState::Active || has_waitlist || self.is_closed())
    }

    /// Whether it is held because its devices report nothing or have stopped checking. The release may be the cause.
    #[must_use]
    pub fn is_held_for_silence(&self) -> bool {
        self.held().is_some_and(|held| held.is_for_silence())
    }

    /// Whether its hold keeps it from all devices that have no slot.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        matches!(self.state, RolloutState::Active | RolloutState::Completed)
            && self.held.as_ref().is_some_and(|held| held.signal == crate::held::Signal::Contact)
    }

    /// Whether its last stage has passed, or it has completed without that.
    #[must_use]
    pub fn is_past_stages(&self) -> bool {
        self.stage_state == StageState::Passed || self.was_completed
    }

    /// True while the trigger of an active rollout has not fired at `now`.
    #[must_use]
    pub fn waits_for_trigger(&self, now: Timestamp) -> bool {
        self.state == RolloutState::Active && self.stage_opened_at.is_none_or(|at| now < at)
    }

    /// The time at which to evaluate ramps. It stops during a freeze.
    #[must_use]
    pub fn ramp_now(&self, now: Timestamp) -> Timestamp {
        self.frozen_since.map_or(now, |since| now.min(since))
    }

    /// When the bake of the settled stage (`None`) or cell ends, unless a pause or freeze delays it.
    #[must_use]
    pub fn bake_ends_at(&self, domain: Option<&str>, bake: Span) -> Option<Timestamp> {
        let settled_at = match domain {
            None => self.stage_settled_at,
            Some(domain) => self.cells.get(domain).and_then(|cell| cell.settled_at),
        };
        settled_at.map(|at| at.plus(bake))
    }

    /// True if every listed cell of the current stage has passed; also if it has none.
    #[must_use]
    pub fn all_cells_passed(&self) -> bool {
        self.cells.values().all(|cell| cell.state == CellState::Passed)
    }
}
