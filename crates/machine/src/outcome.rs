//! The result of a successful command.

use std::fmt;

use tidegate_model::ObjectRef;

/// The response to a successful command, even one that changed nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// This entry's config version if it changed the catalog, else the current one.
    pub config_version: u64,
    /// The command's objects in its order, then others that changed with them. Releases that only gained an edge are omitted.
    pub objects: Vec<ObjectOutcome>,
    /// Likely mistakes; at most [`crate::limits::WARNINGS_MAX`].
    pub warnings: Vec<Warning>,
}

/// The effect on one object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectOutcome {
    /// The object.
    pub reference: ObjectRef,
    /// What happened to it.
    pub effect: Effect,
    /// Its new revision, or its last one if it was deleted.
    pub version: u64,
}

/// What happened to an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Effect {
    /// It is new.
    Created,
    /// It differs from before.
    Changed,
    /// It is as it was.
    Unchanged,
    /// It is gone.
    Deleted,
}

impl Effect {
    /// All effects.
    pub const ALL: [Self; 4] = [Self::Created, Self::Changed, Self::Unchanged, Self::Deleted];

    /// Its name in responses.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Created => "created",
            Self::Changed => "changed",
            Self::Unchanged => "unchanged",
            Self::Deleted => "deleted",
        }
    }
}

/// A likely mistake in a legal command. The text is replicated, so a retry returns the same one from every build.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// What kind of warning.
    pub code: WarningCode,
    /// The object that it is about.
    pub subject: ObjectRef,
    /// One sentence.
    pub text: String,
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code.as_str(), self.text)
    }
}

/// Kinds of warnings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum WarningCode {
    /// The last stage of a policy does not select or admit everybody: `complete` will ask for a reason.
    LastStageNotEverybody,
    /// A policy limits a release that is not the latest: the limit is ignored.
    PolicyIgnored,
    /// A required release is withdrawn by one that is not required.
    BarrierSuperseded,
    /// `supersede` was asked for, and there is no constrained latest.
    NothingSuperseded,
    /// The release to revert to has a lower security epoch: devices that ran this one are never offered it.
    RevertBelowEpoch,
    /// `clear` found no back-off hold for the device.
    NothingToClear,
    /// Ramps continue during a freeze. No longer produced, but present in stored responses.
    RampsRunOn,
    /// The product asks for signatures, and this build verifies none: its bundles cannot be published.
    SignaturesNotVerified,
    /// An exclusion is in force that no stage of the policy is bound by: none has domains on its key.
    ExclusionNotBinding,
    /// No artifact has the fields that an enabled protocol requires, so its clients get no offer.
    MissingForProtocol,
}

impl WarningCode {
    /// All kinds.
    pub const ALL: [Self; 10] = [
        Self::LastStageNotEverybody,
        Self::PolicyIgnored,
        Self::BarrierSuperseded,
        Self::NothingSuperseded,
        Self::RevertBelowEpoch,
        Self::NothingToClear,
        Self::RampsRunOn,
        Self::SignaturesNotVerified,
        Self::ExclusionNotBinding,
        Self::MissingForProtocol,
    ];

    /// Its name in responses.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::LastStageNotEverybody => "LAST_STAGE_NOT_EVERYBODY",
            Self::PolicyIgnored => "POLICY_IGNORED",
            Self::BarrierSuperseded => "BARRIER_SUPERSEDED",
            Self::NothingSuperseded => "NOTHING_SUPERSEDED",
            Self::RevertBelowEpoch => "REVERT_BELOW_EPOCH",
            Self::NothingToClear => "NOTHING_TO_CLEAR",
            Self::RampsRunOn => "RAMPS_RUN_ON",
            Self::SignaturesNotVerified => "SIGNATURES_NOT_VERIFIED",
            Self::ExclusionNotBinding => "EXCLUSION_NOT_BINDING",
            Self::MissingForProtocol => "MISSING_FOR_PROTOCOL",
        }
    }

    /// The inverse of [`as_str`](Self::as_str).
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|code| code.as_str() == text)
    }
}
