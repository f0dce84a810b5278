//! Arguments of `status`, `promote`, `freeze` and `unfreeze`.

use clap::Args;

use super::rollback::Which;
use super::{RequestId, Yes};

#[derive(Debug, Args)]
pub struct Status {
    /// Show only this product
    pub product: Option<String>,
}

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("destination").required(true))]
pub struct Promote {
    #[command(flatten)]
    pub which: Which,
    /// Cohort that gets the version, or an environment such as env=prod
    #[arg(long, value_name = "TARGET", group = "destination")]
    pub to: Option<String>,
    /// Skip the remaining stages and their gates, and offer the version to its entire cohort; needs --reason
    #[arg(long, group = "destination", conflicts_with = "supersede")]
    pub full: bool,
    /// Also withdraw the target's releases that are paused or only partly rolled out
    #[arg(long)]
    pub supersede: bool,
    /// Allow a version below the target's latest one: devices that cannot get a higher version are offered it at once, without stages
    #[arg(long, conflicts_with_all = ["full", "supersede"])]
    pub insert_unphased: bool,
    #[command(flatten)]
    pub known_failure: super::Acknowledge,
    #[command(flatten)]
    pub yes: Yes,
}

#[derive(Debug, Args)]
pub struct Scope {
    /// Product ID
    pub product: String,
    /// Only this cohort
    #[arg(long)]
    pub cohort: Option<String>,
    #[command(flatten)]
    pub request: RequestId,
}

#[derive(Debug, Args)]
pub struct Freeze {
    #[command(flatten)]
    pub scope: Scope,
    /// When it ends: a duration such as 3d, a date such as 2030-01-31 (at 00:00 UTC), or an RFC 3339 time; by default at `unfreeze`
    #[arg(long, value_name = "WHEN")]
    pub until: Option<String>,
    /// Reason to show with the freeze
    #[arg(long, value_name = "TEXT")]
    pub reason: Option<String>,
}
