//! What a plan or its preview tells the operator.

use std::collections::BTreeSet;
use std::fmt;

use tidegate_model::{
    BundleId, CohortId, MaxUnavailable, OverrideId, ProductId, ReleaseId, RolloutState, Span, Timestamp, VersionText,
};

/// Names that a message lists. It counts the others.
const NAMES_MAX: usize = 20;

/// A decision of the planner, or a likely mistake.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum Notice {
    #[error("nothing was changed: {0} already exists with this file, is {state}, and keeps its policy", state = .1.as_str())]
    Unchanged(ReleaseId, RolloutState),
    #[error("this environment gets its own cohort {0}, so that other devices keep their release")]
    CohortCreated(CohortId),
    #[error("each new board gets its own cohort and canaries, such as {0}")]
    BoardCohortCreated(CohortId),
    #[error("a board is skipped: {}", .0.to_string().replace(". Nothing was changed", "").replace("nothing was changed: ", "").replace("\n  ", "; "))]
    BoardSkipped(super::Refusal),
    #[error(
        "{0} has no order, so it follows earlier releases; name the versions that devices run now with --replaces, or they get no update"
    )]
    Unordered(VersionText),
    #[error("this is the first release of cohort {cohort}, so it has no version to roll back to; to add one: {command}")]
    FirstInCohort { cohort: CohortId, command: String },
    #[error("using the default policy of cohort {cohort}{}", if *.is_narrowed { ", with every stage narrowed by --to" } else { "" })]
    DefaultPolicyUsed { cohort: CohortId, is_narrowed: bool },
    #[error("{flag} replaces the default policy of cohort {cohort}")]
    DefaultPolicyReplaced { cohort: CohortId, flag: &'static str },
    #[error("{0} is still rolling out, and continues behind this release; to withdraw it instead, add --supersede")]
    ContinuesBehind(ReleaseId),
    #[error(
        "{0} is held, and this release is tried on further devices; if it may have the same fault, see `tidegate rollout status {0}`"
    )]
    OvertakesHeld(ReleaseId),
    #[error("{0} has passed its stages, and stays on offer to its targets until they get this release")]
    StaysBehind(ReleaseId),
    #[error("{0} is superseded: it is withdrawn permanently, and its devices keep it until they get a higher version")]
    Supersedes(ReleaseId),
    #[error(
        "keeping --max-unavailable {1} of {0}, because the limit of the new release applies to both; set the flag to change it"
    )]
    LimitKept(ReleaseId, MaxUnavailable),
    #[error("this ends --max-unavailable {1} of {0}, because the first stage of the new release has no gate")]
    LimitEnded(ReleaseId, MaxUnavailable),
    #[error("adding stages for these targets to {0}; they open when its earlier stages have passed")]
    StagesAdded(ReleaseId),
    #[error("these stages cannot take over the waitlist of {0}, so its {1} devices are offered the release at once")]
    WaitlistEnded(ReleaseId, usize),
    #[error("the draft {0} was for more devices; its stages are narrowed by --to")]
    DraftNarrowed(ReleaseId),
    #[error("{0} is gated, so its copy is gated too")]
    GatesKept(ReleaseId),
    #[error("{0} rolls out by time, so its copy does too")]
    RampKept(ReleaseId),
    #[error("ignoring {0}: the default policy sets the gates; to replace that policy, set --stages")]
    OptionsIgnored(Names),
    #[error("a bake of {bake} can pass a build that hangs; an agent needs up to {needed} to report that")]
    BakeMissesHangs { bake: Span, needed: Span },
    #[error("the deadline {0} has passed, so devices install this release without asking")]
    DeadlinePassed(Timestamp),
    #[error("skipping stage {stage}, which selects no known device")]
    StageSkipped { stage: String },
    #[error("{version} is below {higher}: as the latest release of cohort {cohort}, it would keep devices from getting that one")]
    BelowHigher { version: VersionText, higher: ReleaseId, cohort: CohortId },
    #[error("devices that run {higher} do not go down to {version}; to revert them: tidegate rollout withdraw {higher} --revert")]
    Stranded { higher: ReleaseId, version: VersionText },
    #[error("{next} follows {release}, and devices do not go back; `tidegate rollback` sends them back")]
    NotLatest { release: ReleaseId, next: ReleaseId },
    #[error("{file} is identical to a file of {other}; it may be left over from that build")]
    FileReused { file: String, other: BundleId },
    #[error("override {id} keeps {} on {bundle}", .devices.as_ref().map_or("some devices".to_owned(), Names::to_string))]
    Overridden { id: OverrideId, bundle: BundleId, devices: Option<Names> },
    #[error("{0} more overrides keep devices from this release; see `tidegate get override`")]
    MoreOverrides(usize),
    #[error("never seen: {0}")]
    UnknownDevices(Names),
    #[error("no file fits the platform of: {0}")]
    NoFileFits(Names),
    #[error(
        "still on a higher version that was stopped: {0}; they get this one only after a rollback. If they cannot roll back, deploy a version above theirs"
    )]
    NotReverted(Names),
    #[error("no known device of cohort {1} matches; see `tidegate device list --known --product {0}`")]
    NoMatch(ProductId, CohortId),
    #[error("matching devices in other cohorts do not get this release: {0}; deploy to each with --cohort")]
    OtherCohorts(Names),
}

impl Notice {
    /// The stable code.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Unchanged(..) => "UNCHANGED",
            Self::CohortCreated(_) | Self::BoardCohortCreated(_) => "COHORT_CREATED",
            Self::BoardSkipped(_) => "BOARD_SKIPPED",
            Self::FirstInCohort { .. } => "NO_ROLLBACK_TARGET",
            Self::Unordered(_) => "VERSION_UNORDERED",
            Self::DefaultPolicyUsed { .. } => "DEFAULT_POLICY_USED",
            Self::DefaultPolicyReplaced { .. } => "DEFAULT_POLICY_REPLACED",
            Self::ContinuesBehind(_) | Self::StaysBehind(_) => "CONTINUES_BEHIND",
            Self::OvertakesHeld(_) => "OVERTAKES_HELD",
            Self::Supersedes(_) => "SUPERSEDES",
            Self::LimitKept(..) => "LIMIT_KEPT",
            Self::LimitEnded(..) => "LIMIT_ENDED",
            Self::StagesAdded(_) => "STAGES_ADDED",
            Self::WaitlistEnded(..) => "PACING_ENDED",
            Self::DraftNarrowed(_) => "DRAFT_NARROWED",
            Self::GatesKept(_) => "GATES_KEPT",
            Self::RampKept(_) => "RAMP_KEPT",
            Self::OptionsIgnored(_) => "OPTIONS_IGNORED",
            Self::BakeMissesHangs { .. } => "SHORT_BAKE",
            Self::DeadlinePassed(_) => "DEADLINE_PASSED",
            Self::StageSkipped { .. } => "STAGE_SKIPPED",
            Self::BelowHigher { .. } => "BELOW_HIGHER_VERSION",
            Self::Stranded { .. } | Self::NotLatest { .. } | Self::NotReverted(_) => "NO_DOWNGRADE",
            Self::FileReused { .. } => "FILE_REUSED",
            Self::Overridden { .. } | Self::MoreOverrides(_) => "DEVICES_OVERRIDDEN",
            Self::UnknownDevices(_) => "DEVICES_UNKNOWN",
            Self::NoFileFits(_) => "NO_FILE_FITS",
            Self::NoMatch(..) => "NO_MATCH",
            Self::OtherCohorts(_) => "OTHER_COHORTS",
        }
    }

    /// Whether it is a likely mistake.
    pub fn is_warning(&self) -> bool {
        !matches!(
            self,
            Self::Unchanged(..)
                | Self::CohortCreated(_)
                | Self::BoardCohortCreated(_)
                | Self::ContinuesBehind(_)
                | Self::StaysBehind(_)
                | Self::Supersedes(_)
                | Self::LimitKept(..)
                | Self::DefaultPolicyUsed { .. }
                | Self::DefaultPolicyReplaced { .. }
                | Self::StagesAdded(_)
                | Self::DraftNarrowed(_)
                | Self::GatesKept(_)
                | Self::RampKept(_)
        )
    }
}

/// The first names of a list of any length.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Names {
    first: BTreeSet<String>,
    more: u64,
}

impl Names {
    /// Adds a name that is not in the list yet.
    pub(super) fn push(&mut self, name: impl fmt::Display) {
        if self.first.len() < NAMES_MAX {
            self.first.insert(name.to_string());
        } else {
            self.more += 1;
        }
    }

    /// The list, unless it is empty.
    pub(super) fn non_empty(self) -> Option<Self> {
        (!self.first.is_empty()).then_some(self)
    }
}

impl<T: fmt::Display> FromIterator<T> for Names {
    fn from_iter<I: IntoIterator<Item = T>>(names: I) -> Self {
        let mut list = Self::default();
        names.into_iter().for_each(|name| list.push(name));
        list
    }
}

impl fmt::Display for Names {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let more = (self.more > 0).then(|| format!("and {} more", self.more));
        f.write_str(&Vec::from_iter(self.first.iter().cloned().chain(more)).join(", "))
    }
}
