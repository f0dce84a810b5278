//! Arguments of `rollout`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::{Acknowledge, RequestId, Yes};

#[derive(Debug, Subcommand)]
pub enum Rollout {
    /// Publish a draft release and open its first stage
    Publish {
        #[command(flatten)]
        on: TransitionArgs,
        #[command(flatten)]
        yes: Yes,
        /// Also withdraw the releases that are only partly rolled out
        #[arg(long)]
        supersede: bool,
        /// Confirm that a release inserted before others is offered to every device on that path at once
        #[arg(long)]
        insert_unphased: bool,
        #[command(flatten)]
        known_failure: Acknowledge,
        #[command(flatten)]
        repeat: IfNeeded,
    },
    /// Pause exactly one release: stop offering it until it is resumed
    Pause {
        #[command(flatten)]
        on: TransitionArgs,
        #[command(flatten)]
        repeat: IfNeeded,
    },
    /// Resume exactly one paused release
    Resume {
        #[command(flatten)]
        on: TransitionArgs,
        #[command(flatten)]
        yes: Yes,
        /// Continue although this version has failed, here or elsewhere
        #[arg(long)]
        acknowledge: bool,
        #[command(flatten)]
        repeat: IfNeeded,
    },
    /// Withdraw a release permanently
    Withdraw {
        #[command(flatten)]
        on: TransitionArgs,
        /// Revert devices that installed it to the previous release
        #[arg(long, conflicts_with_all = ["revert_to", "revert_percent", "open_barrier"])]
        revert: bool,
        /// Revert devices that installed it to this release
        #[arg(long, value_name = "RELEASE")]
        revert_to: Option<String>,
        /// Percentage of those devices to revert
        #[arg(long, value_name = "PERCENT", default_value = "100")]
        revert_percent: String,
        /// Stop treating it as a required release
        #[arg(long)]
        open_barrier: bool,
    },
    /// Complete a rollout: offer the release to the entire cohort
    Complete {
        #[command(flatten)]
        on: TransitionArgs,
        #[command(flatten)]
        known_failure: Acknowledge,
        #[command(flatten)]
        yes: Yes,
        #[command(flatten)]
        repeat: IfNeeded,
    },
    /// Pass the current stage, or one of its domains, manually
    Advance {
        #[command(flatten)]
        on: TransitionArgs,
        #[command(flatten)]
        known_failure: Acknowledge,
        #[command(flatten)]
        yes: Yes,
        /// Advance only this domain
        #[arg(long)]
        domain: Option<String>,
    },
    /// Replace the remaining stages and their gates with a time-based ramp; for clients that cannot report, such as Sparkle
    Ramp {
        /// Release ID
        release: String,
        /// Admit another seventh of the devices after each such period, e.g. 1d
        #[arg(long, value_name = "DURATION")]
        bake: String,
        #[command(flatten)]
        known_failure: Acknowledge,
        #[command(flatten)]
        request: RequestId,
    },
    /// Approve the current stage, or record one device's consent
    Approve {
        #[command(flatten)]
        on: TransitionArgs,
        /// Name of the approver. With tokens it is only a note in the audit log: each token counts once
        #[arg(long)]
        by: Option<String>,
        /// Record consent for this device instead
        #[arg(long)]
        device: Option<String>,
    },
    /// Disable a release: stop offering it, whatever its rollout state
    Disable(TransitionArgs),
    /// Enable a disabled release
    Enable {
        #[command(flatten)]
        on: TransitionArgs,
        #[command(flatten)]
        known_failure: Acknowledge,
    },
    /// Delete a draft release
    Discard(TransitionArgs),
    /// Reset a device's failed attempts to install a release
    Clear {
        #[command(flatten)]
        on: TransitionArgs,
        /// Device key or host name
        #[arg(long)]
        device: String,
    },
    /// List active and paused rollouts
    List {
        /// Filter by product
        #[arg(long, value_name = "PRODUCT")]
        product: Option<String>,
        /// Include drafts and finished rollouts
        #[arg(long)]
        all: bool,
    },
    /// Wait until a rollout reaches a state or stage; exits with 1 if it is paused or withdrawn
    Wait {
        /// Release ID
        release: String,
        /// Condition to wait for: `completed`, `stage=NAME` or `stage=NUMBER`
        #[arg(long, value_name = "CONDITION", default_value = "completed")]
        until: String,
        /// Exit with 5 after this time, e.g. 2h; by default there is no timeout
        #[arg(long = "for", value_name = "DURATION")]
        max_wait: Option<String>,
    },
    /// Show the state and progress of a rollout
    Status {
        /// Release ID
        release: String,
    },
    /// Show installation results by stage and previously installed release
    Outcomes {
        /// Release ID
        release: String,
        /// Group by this attribute, or by `cohort`
        #[arg(long, value_name = "ATTRIBUTE")]
        by: Option<String>,
    },
    /// Replay a release's install events against a policy, to see if it would have stopped the rollout
    Replay {
        /// Release ID
        release: String,
        /// Manifest containing the policy; defaults to the release's own policy
        #[arg(long, value_name = "FILE")]
        policy: Option<PathBuf>,
    },
    /// Watch a rollout: live progress bars on a terminal, otherwise one line per change
    Watch {
        /// Release ID
        release: String,
    },
}

impl Rollout {
    /// The release that the command acts on.
    pub fn release(&self) -> Option<&str> {
        use Rollout::*;
        match self {
            List { .. } => None,
            Ramp { release, .. } | Wait { release, .. } | Status { release } | Watch { release } => Some(release),
            Outcomes { release, .. } | Replay { release, .. } => Some(release),
            Publish { on, .. } | Pause { on, .. } | Resume { on, .. } | Withdraw { on, .. } => Some(&on.release),
            Complete { on, .. } | Advance { on, .. } | Approve { on, .. } | Clear { on, .. } => Some(&on.release),
            Disable(on) | Enable { on, .. } | Discard(on) => Some(&on.release),
        }
    }
}

/// For transitions that a pipeline may repeat.
#[derive(Debug, Args)]
pub struct IfNeeded {
    /// Succeed without a change if this has already been done
    #[arg(long)]
    pub if_needed: bool,
}

/// Arguments of every rollout transition.
#[derive(Debug, Args)]
pub struct TransitionArgs {
    /// Release ID
    pub release: String,
    /// Require this revision of the release (compare-and-set)
    #[arg(long, value_name = "N")]
    pub expected_version: Option<u64>,
    /// Reason to record in the audit log
    #[arg(long, value_name = "TEXT")]
    pub reason: Option<String>,
    #[command(flatten)]
    pub request: RequestId,
}
