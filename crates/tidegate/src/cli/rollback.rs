//! Arguments of `pause`, `resume` and `rollback`, which take a product instead of a release ID.

use clap::Args;

use super::RequestId;

/// The release that a command acts on.
#[derive(Clone, Debug, Args)]
#[command(group = clap::ArgGroup::new("which_product").required(true))]
pub struct Which {
    /// Product ID
    #[arg(id = "product_name", value_name = "PRODUCT", group = "which_product")]
    name: Option<String>,
    /// Product ID, instead of the argument
    #[arg(long, value_name = "PRODUCT", group = "which_product")]
    product: Option<String>,
    /// Environment, if several have releases of their own
    #[arg(long, value_name = "NAME")]
    pub env: Option<String>,
    /// Cohort, if several have releases of their own
    #[arg(long, value_name = "COHORT", conflicts_with = "env")]
    pub cohort: Option<String>,
    /// Only this board, if each has a release of its own
    #[arg(long, value_name = "NAME")]
    pub board: Option<String>,
    /// Version or ID of the release; defaults to the newest
    #[arg(long = "version", value_name = "VERSION")]
    pub number: Option<String>,
    /// Reason to record in the audit log
    #[arg(long, value_name = "TEXT")]
    pub reason: Option<String>,
    #[command(flatten)]
    pub request: RequestId,
}

impl Which {
    pub fn product(&self) -> &str {
        self.name.as_deref().or(self.product.as_deref()).unwrap_or_default()
    }
}

#[derive(Debug, Args)]
pub struct Resume {
    #[command(flatten)]
    pub which: Which,
    /// Continue although this version has failed, here or elsewhere
    #[arg(long)]
    pub acknowledge: bool,
    #[command(flatten)]
    pub yes: super::Yes,
}

#[derive(Clone, Debug, Args)]
pub struct Rollback {
    #[command(flatten)]
    pub which: Which,
    /// Version to go back to; defaults to the last one that was healthy for these devices
    #[arg(long, value_name = "VERSION")]
    pub to: Option<String>,
    /// Go back although the old version has failed too, or was paused or unproven when it was superseded
    #[arg(long)]
    pub acknowledge: bool,
    /// Exit with 5 if the wait, including --bake, takes longer than this, e.g. 2h; by default there is no timeout
    #[arg(long = "for", value_name = "DURATION", conflicts_with = "no_wait")]
    pub max_wait: Option<String>,
    /// Once the devices are back, watch them for this long, e.g. 10m, and exit with 1 if the old version fails
    #[arg(long, value_name = "DURATION", conflicts_with = "no_wait")]
    pub bake: Option<String>,
    /// Exit when the rollback has begun, without waiting for the devices
    #[arg(long)]
    pub no_wait: bool,
    /// Print the plan and the state of the devices without changing anything
    #[arg(long)]
    pub dry_run: bool,
    /// Skip the confirmation; implied without a terminal
    #[arg(short = 'y', long)]
    pub yes: bool,
}

#[derive(Debug, Args)]
pub struct Settings {
    /// Product
    #[arg(long)]
    pub product: String,
    /// Whether a failed gate rolls a release back; needs device identity for reports, or --trust-anonymous-reports
    #[arg(long, value_name = "STATE", value_parser = ["on", "off"])]
    pub automatic: Option<String>,
    /// Let reports without a device credential cause that rollback
    #[arg(long, requires = "automatic")]
    pub trust_anonymous_reports: bool,
    /// Under review: for how long after a release's current stage opened one person may roll it back, e.g. 24h, or off
    #[arg(long, value_name = "DURATION")]
    pub without_review_for: Option<String>,
}
