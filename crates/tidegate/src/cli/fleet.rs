//! Arguments of `fleet`.

use clap::{ArgGroup, Args, Subcommand};

#[derive(Debug, Subcommand)]
pub enum FleetCommand {
    /// Show how much of its quota each product uses, and what it refuses
    Usage {
        /// Show only this product
        #[arg(long, value_name = "PRODUCT")]
        product: Option<String>,
    },
    /// Show or change quotas and retention; changes need the role admin
    Limits(Limits),
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("scope").args(["product", "cluster_default"]))]
pub struct Limits {
    /// Show or change the limits of this product
    #[arg(long, value_name = "PRODUCT")]
    pub product: Option<String>,
    /// Show or change the limits that products inherit
    #[arg(long)]
    pub cluster_default: bool,
    /// Size of a product's fleet state, e.g. 2GiB. `default` inherits it
    #[arg(long, value_name = "SIZE|default", requires = "scope")]
    pub quota: Option<String>,
    /// Forget devices that were not seen for this long, e.g. 180d; at least the product's active_window
    #[arg(long, value_name = "DURATION|off|default", requires = "scope")]
    pub device_retention: Option<String>,
    /// Drop the per-device attempts of a finished release this long after its last report, e.g. 90d
    #[arg(long, value_name = "DURATION|off|default", requires = "scope")]
    pub attempt_retention: Option<String>,
    /// Require this revision of the cluster's settings (compare-and-set)
    #[arg(long, value_name = "N", requires = "scope")]
    pub expected_version: Option<u64>,
    /// Skip the confirmation before shortening a retention; implied without a terminal
    #[arg(short = 'y', long)]
    pub yes: bool,
}
