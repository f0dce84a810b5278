//! The result of a successful command.

use std::fmt;

use tidegate_model::{ObjectRef, named_enum};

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

named_enum! {
    /// What happened to an object.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum Effect {
        /// It is new.
        Created = "created",
        /// It differs from before.
        Changed = "changed",
        /// It is as it was.
        Unchanged = "unchanged",
        /// It is gone.
        Deleted = "deleted",
    }
}

/// A likely mistake in a legal command. It is stored with the response, so a retry returns it again.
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

named_enum! {
    /// Kinds of warnings.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum WarningCode {
        /// The last stage of a policy does not select or admit everybody: `complete` will ask for a reason.
        LastStageNotEverybody = "LAST_STAGE_NOT_EVERYBODY",
        /// A required release is withdrawn by one that is not required.
        BarrierSuperseded = "BARRIER_SUPERSEDED",
        /// `supersede` was asked for, and there is no constrained latest.
        NothingSuperseded = "NOTHING_SUPERSEDED",
        /// The release to revert to has a lower security epoch: devices that ran this one are never offered it.
        RevertBelowEpoch = "REVERT_BELOW_EPOCH",
        /// `clear` found no back-off hold for the device.
        NothingToClear = "NOTHING_TO_CLEAR",
        /// Ramps continue during a freeze. No longer produced, but present in stored responses.
        RampsRunOn = "RAMPS_RUN_ON",
        /// The product asks for signatures, and this build verifies none: its bundles cannot be published.
        SignaturesNotVerified = "SIGNATURES_NOT_VERIFIED",
        /// An exclusion is in force that no stage of the policy is bound by: none has domains on its key.
        ExclusionNotBinding = "EXCLUSION_NOT_BINDING",
        /// No artifact has the fields that an enabled protocol requires, so its clients get no offer.
        MissingForProtocol = "MISSING_FOR_PROTOCOL",
        /// The latest rollout is superseded, because too many earlier ones are in progress.
        TooManyRollouts = "TOO_MANY_ROLLOUTS",
    }
}
