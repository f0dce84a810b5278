//! The words of `tidegate rollout`. Nothing here acts.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::complete;

#[derive(Debug, Subcommand)]
pub enum Rollout {
    /// Publish a draft release and open its first stage
    Publish {
        #[command(flatten)]
        on: On,
        #[command(flatten)]
        yes: Yes,
        /// Withdraw the latest release in the same step if it is still limited
        #[arg(long)]
        supersede: bool,
        /// Confirm that a release inserted before others is offered to every device on that path at once
        #[arg(long)]
        insert_unphased: bool,
    },
    /// Stop offering the release for now
    Pause(On),
    /// Resume a paused rollout
    Resume {
        #[command(flatten)]
        on: On,
        #[command(flatten)]
        yes: Yes,
        /// Acknowledge a failed gate
        #[arg(long)]
        acknowledge: bool,
    },
    /// Withdraw the release for good
    Withdraw {
        #[command(flatten)]
        on: On,
        /// Release that devices on it revert to
        #[arg(long, value_name = "RELEASE")]
        revert_to: Option<String>,
        /// Share of those devices that revert
        #[arg(long, value_name = "PERCENT", default_value = "100")]
        revert_percent: String,
        /// Stop treating it as a required release
        #[arg(long)]
        open_barrier: bool,
    },
    /// Take a release back: withdraw it, and send the devices that have it back to the one before if you say so
    Undo {
        #[command(flatten)]
        on: On,
        /// Devices that run it go back to the release before it
        #[arg(long)]
        revert: bool,
    },
    /// Mark the rollout complete
    Complete {
        #[command(flatten)]
        on: On,
        #[command(flatten)]
        yes: Yes,
    },
    /// Pass the current stage, or one of its domains, by hand
    Advance {
        #[command(flatten)]
        on: On,
        #[command(flatten)]
        yes: Yes,
        /// Only this domain
        #[arg(long)]
        domain: Option<String>,
    },
    /// Approve the open stage, or consent for one device
    Approve {
        #[command(flatten)]
        on: On,
        /// Name of the approver. With tokens it is only a note in the audit log: each token counts once
        #[arg(long)]
        by: Option<String>,
        /// Consent for this device instead
        #[arg(long)]
        device: Option<String>,
    },
    /// Disable the release: offer it to nobody, whatever its state
    Disable(On),
    /// Enable a disabled release
    Enable(On),
    /// Delete a draft
    Discard(On),
    /// Forget a device's failed attempts to install it
    Clear {
        #[command(flatten)]
        on: On,
        /// The device
        #[arg(long)]
        device: String,
    },
    /// Create a release of the same bundle in another cohort
    Promote {
        #[command(flatten)]
        on: On,
        /// The other cohort
        #[arg(long)]
        to: String,
        /// Id of the new release
        #[arg(long = "as")]
        new_id: Option<String>,
        /// Keep the version number
        #[arg(long)]
        keep_version: bool,
    },
    /// The rollouts in progress
    List {
        /// Only of this product
        #[arg(long, value_name = "PRODUCT", add = complete::products())]
        product: Option<String>,
        /// Drafts and finished ones too
        #[arg(long)]
        all: bool,
    },
    /// Wait until a rollout has come somewhere; a pause or withdrawal ends the wait with exit code 1
    Wait {
        /// The release
        #[arg(add = complete::releases())]
        release: String,
        /// `completed`, or `stage=` and the number or name of a stage that is to be open
        #[arg(long, value_name = "WHAT", default_value = "completed")]
        until: String,
        /// Longest wait, such as 2h; then the exit code is 5. Left out: for ever
        #[arg(long = "for", value_name = "DURATION")]
        patience: Option<String>,
    },
    /// Show the state and progress of a rollout
    Status {
        /// The release
        #[arg(add = complete::releases())]
        release: String,
    },
    /// What became of the devices that were offered the release, by stage and by the release that they ran before
    Outcomes {
        /// The release
        #[arg(add = complete::releases())]
        release: String,
        /// Count the devices of each value of this attribute by themselves; `cohort` is the cohort that they are in
        #[arg(long, value_name = "ATTRIBUTE")]
        by: Option<String>,
    },
    /// Judge what devices reported of a release by another policy: would it have stopped the rollout?
    Replay {
        /// The release
        #[arg(add = complete::releases())]
        release: String,
        /// Manifest with the policy; left out: the policy that the release has
        #[arg(long, value_name = "FILE")]
        policy: Option<PathBuf>,
    },
    /// Print each change as it happens; on a terminal, draw its stages
    Watch {
        /// The release
        #[arg(add = complete::releases())]
        release: String,
    },
}

/// For verbs that may let everybody in at once.
#[derive(Debug, Clone, Args)]
pub struct Yes {
    /// Do not ask before everybody is offered it at once; nobody is asked where there is no terminal
    #[arg(short = 'y', long)]
    pub yes: bool,
}

/// What every verb takes.
#[derive(Debug, Args)]
pub struct On {
    /// The release
    #[arg(add = complete::releases())]
    pub release: String,
    /// Version that it must have (compare-and-set)
    #[arg(long, value_name = "N")]
    pub expected_version: Option<u64>,
    /// Reason, kept in the audit trail
    #[arg(long, value_name = "TEXT")]
    pub reason: Option<String>,
    #[command(flatten)]
    pub request: RequestId,
}

/// Identity of a write.
#[derive(Debug, Clone, Args)]
pub struct RequestId {
    /// Repeat a write of unknown outcome under its id: it takes effect once
    #[arg(long, value_name = "ID")]
    pub request_id: Option<String>,
}
