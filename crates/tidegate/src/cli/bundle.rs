//! Arguments of `bundle`, `bucket` and `deploy`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::release::{Deltas, Targets};
use super::trust::{Keys, Sign, SignBundle};
use super::{RequestId, Yes};

#[derive(Debug, Subcommand)]
pub enum Bundle {
    /// Upload a file as a bundle that nodes and edges serve; run it again to resume an upload
    Push(Box<Push>),
    /// Sign the files of a bundle, or change the versions that it may be reverted to
    Sign(Box<SignBundle>),
    /// Remove the signatures of versions, so that no agent with --root installs them
    Unsign {
        /// The versions
        #[arg(value_name = "VERSION", required = true)]
        numbers: Vec<String>,
        #[command(flatten)]
        keys: Keys,
    },
    /// List bundles and the nodes that store their files
    List {
        /// Filter by product
        #[arg(long, value_name = "PRODUCT")]
        product: Option<String>,
    },
    /// Show a bundle and the nodes that store its files
    Get {
        /// Bundle ID
        bundle: String,
    },
    /// Download a file of a bundle and verify its SHA-256
    Pull {
        /// Bundle ID
        bundle: String,
        /// File to download, if the bundle has several
        #[arg(long, value_name = "NAME")]
        artifact: Option<String>,
        /// Output path; defaults to the file's name in the current directory
        #[arg(long, value_name = "FILE")]
        to: Option<PathBuf>,
    },
    /// Print the versions, files and digests of a cohort's latest releases, to pin an image build
    Lock {
        /// Cohort to look up in every product
        #[arg(long, value_name = "COHORT")]
        cohort: String,
        /// Filter by products
        #[arg(long, value_name = "PRODUCT,...", value_delimiter = ',')]
        product: Vec<String>,
    },
    /// Stop offering a bundle and serving its files; cannot be undone
    Recall {
        /// Bundle ID
        bundle: String,
        /// Show the effect and the warnings, and change nothing
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        request: RequestId,
    },
    /// Check that every piece of a bundle's files is in the bucket, or on a majority of the nodes
    Verify {
        /// Bundle ID
        bundle: String,
    },
}

#[derive(Debug, Subcommand)]
pub enum Bucket {
    /// Show whether this cluster owns the bucket, and which other clusters claim it
    Status,
    /// Make this cluster the only owner of the bucket, so that it deletes unused files there
    Adopt {
        /// Only show the unused files and the other clusters
        #[arg(long)]
        dry_run: bool,
        /// Do not ask for confirmation
        #[arg(short = 'y', long)]
        yes: bool,
    },
}

#[derive(Debug, Args)]
pub struct Push {
    /// File that devices install
    pub file: PathBuf,
    /// Product ID; optional if there is only one
    #[arg(long, value_name = "PRODUCT")]
    pub product: Option<String>,
    /// Version of the bundle, e.g. 1.3.0
    #[arg(long = "version", value_name = "VERSION")]
    pub number: String,
    /// Bundle ID; defaults to PRODUCT-VERSION
    #[arg(long, value_name = "ID")]
    pub id: Option<String>,
    #[command(flatten)]
    pub deltas: Deltas,
    #[command(flatten)]
    pub request: RequestId,
}

#[derive(Debug, Args)]
pub struct Deploy {
    /// Files that devices install, each `PATH[,platform=OS-ARCH][,board=NAME][,from=BUILD][,signature=PATH]`, or the output directory of
    /// electron-builder or Tauri. Android OTA packages, .swu, .raucb and .mender files state their own version, boards and source build
    #[arg(required = true)]
    pub file: Vec<PathBuf>,
    /// Do not upload the files: devices download the file from this URL, or several files from this directory
    #[arg(long, value_name = "URL")]
    pub url: Option<String>,
    #[command(flatten)]
    pub offer: super::release::Offer,
    /// Product ID; created if it does not exist
    #[arg(long, value_name = "PRODUCT")]
    pub product: String,
    /// Version of the release, e.g. 1.3.0; by default the one that the files state
    #[arg(long = "version", value_name = "VERSION")]
    pub number: Option<String>,
    #[command(flatten)]
    pub targets: Targets,
    /// Target cohort; defaults to the cohort of the environment in --to, or else the product's default cohort
    #[arg(long, value_name = "COHORT")]
    pub cohort: Option<String>,
    /// Rollout stages with cumulative percentages, e.g. canary=1,pilot=10,broad=100; defaults to the cohort's default policy, or else
    /// the built-in policy, which adapts to the size of the fleet
    #[arg(long, value_name = "NAME=PERCENT,...")]
    pub stages: Option<String>,
    /// Time to observe devices before the rollout widens; as long as a fault needs to show, which is up to 35 s for a hung service
    /// under the agent. The gate learns how often devices check and how long they install [default: 15m]
    #[arg(long, value_name = "DURATION")]
    pub bake: Option<String>,
    /// Pause the rollout if the failure rate exceeds this percentage
    #[arg(long, value_name = "PERCENT")]
    pub max_failure_percent: Option<String>,
    /// Device reports required to pass a stage and to apply --max-failure-percent; by default sized to the fleet
    #[arg(long, value_name = "N")]
    pub min_sample: Option<u32>,
    /// Admit another seventh of the devices every --bake, without a gate; for clients that cannot report, such as Sparkle
    #[arg(long, requires = "bake", conflicts_with_all = ["stages", "max_failure_percent", "min_sample"])]
    pub time_based: bool,
    /// Release ID; defaults to PRODUCT-VERSION
    #[arg(long, value_name = "ID")]
    pub id: Option<String>,
    /// Only create the release; `rollout publish`, or the same command without --draft, starts its rollout
    #[arg(long, conflicts_with_all = ["supersede", "max_wait"])]
    pub draft: bool,
    /// Also withdraw the releases that are paused or only partly rolled out
    #[arg(long)]
    pub supersede: bool,
    #[command(flatten)]
    pub terms: super::release::Terms,
    #[command(flatten)]
    pub known_failure: super::Acknowledge,
    /// Exit with 5 if the rollout has not finished after this time, e.g. 2h; by default there is no timeout
    #[arg(long = "for", value_name = "DURATION", conflicts_with = "no_wait")]
    pub max_wait: Option<String>,
    /// Exit after publishing, without waiting for the rollout
    #[arg(long)]
    pub no_wait: bool,
    #[command(flatten)]
    pub signing: Sign,
    #[command(flatten)]
    pub deltas: Deltas,
    #[command(flatten)]
    pub yes: Yes,
    /// Print the equivalent manifest without uploading or changing anything
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub request: RequestId,
}
