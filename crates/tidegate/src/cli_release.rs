//! The words of `tidegate release`. Nothing here acts.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::cli_bundle::Deltas;
use crate::cli_rollout::{RequestId, Yes};
use crate::complete;

#[derive(Debug, Subcommand)]
pub enum Release {
    /// Make the bundle, the release and the policy of a new version in one step, or none of them
    Create(Box<ReleaseCreate>),
}

#[derive(Debug, Args)]
pub struct ReleaseCreate {
    /// Its version, such as 1.3.0
    #[arg(value_name = "VERSION")]
    pub number: String,
    /// The product; may be left out if there is only one
    #[arg(long, value_name = "PRODUCT", add = complete::products())]
    pub product: Option<String>,
    /// Create the product too, with a cohort `stable` that every device belongs to
    #[arg(long, requires = "product")]
    pub new_product: bool,
    /// The cohort, if not the default one of the product
    #[arg(long, value_name = "COHORT", add = complete::cohorts())]
    pub cohort: Option<String>,
    /// What devices install: its size and SHA-256 are read from it. Without --url the cluster keeps it, and serves it to devices
    #[arg(long, value_name = "PATH", required_unless_present = "sha256", conflicts_with_all = ["sha256", "size"])]
    pub file: Option<PathBuf>,
    /// Where devices fetch it, if that is not the cluster: then the file itself goes nowhere
    #[arg(long, value_name = "URL", required_unless_present = "file")]
    pub url: Option<String>,
    /// SHA-256 of what is there, if there is no --file
    #[arg(long, value_name = "HEX", requires = "size")]
    pub sha256: Option<String>,
    /// Its size in bytes
    #[arg(long, value_name = "BYTES", requires = "sha256")]
    pub size: Option<u64>,
    /// Shares of the devices, one after the other, such as canary=1,pilot=10,broad=100; left out: the default policy of the
    /// cohort, or everybody at once
    #[arg(long, value_name = "NAME=PERCENT,...")]
    pub stages: Option<String>,
    /// How long a stage is watched before the next one opens by itself, such as 24h; left out: `rollout advance` opens it
    #[arg(long, value_name = "DURATION", requires = "stages")]
    pub bake: Option<String>,
    /// Pause if more than this share of the devices fails; applies only with --bake
    #[arg(long, value_name = "PERCENT", default_value = "5", requires = "bake")]
    pub max_failure_percent: String,
    /// Devices that must have reported before that is judged, or all of a smaller stage
    #[arg(long, value_name = "N", default_value_t = 20, requires = "bake")]
    pub min_sample: u32,
    /// Only devices with all of these attributes, such as env=prod,mf=web; several values of one are alternatives
    #[arg(long, value_name = "KEY=VALUE,...", value_delimiter = ',', requires = "stages")]
    pub to: Vec<String>,
    /// Id of the release, if not PRODUCT-VERSION
    #[arg(long, value_name = "ID")]
    pub id: Option<String>,
    #[command(flatten)]
    pub deltas: Deltas,
    /// Publish it in the same step
    #[arg(long)]
    pub publish: bool,
    /// Withdraw the latest release in the same step if it is still limited
    #[arg(long, requires = "publish")]
    pub supersede: bool,
    #[command(flatten)]
    pub yes: Yes,
    /// Print the manifest that this stands for, and change nothing
    #[arg(long, conflicts_with = "publish")]
    pub dry_run: bool,
    #[command(flatten)]
    pub request: RequestId,
}
