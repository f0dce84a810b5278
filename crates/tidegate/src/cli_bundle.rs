//! The words of `tidegate bundle` and `tidegate deploy`. Nothing here acts.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::cli_rollout::{RequestId, Yes};
use crate::complete;

#[derive(Debug, Subcommand)]
pub enum Bundle {
    /// Upload a file and make the bundle of it: nodes and edges serve it to devices. Run again, it goes on where it was
    Push(Box<Push>),
    /// Show bundles, and which nodes have their files
    List {
        /// Only of this product
        #[arg(long, value_name = "PRODUCT", add = complete::products())]
        product: Option<String>,
    },
    /// Show a bundle, and which nodes have its files
    Get {
        /// Its id
        #[arg(add = complete::bundles())]
        bundle: String,
    },
    /// Fetch a file of a bundle from the cluster, and compare it with its SHA-256
    Pull {
        /// Id of the bundle
        #[arg(add = complete::bundles())]
        bundle: String,
        /// Which file, if it has several
        #[arg(long, value_name = "NAME")]
        artifact: Option<String>,
        /// Where to write it; left out: in this folder, by its name
        #[arg(long, value_name = "FILE")]
        to: Option<PathBuf>,
    },
    /// Print the files, versions and digests that the build of an image has to take, to have what devices of a cohort get
    Lock {
        /// The cohort, of every product that has it
        #[arg(long, value_name = "COHORT", add = complete::cohorts())]
        cohort: String,
        /// Only of these products
        #[arg(long, value_name = "PRODUCT,...", value_delimiter = ',', add = complete::products())]
        product: Vec<String>,
    },
    /// Offer a bundle to nobody any more, and serve its files to nobody; cannot be taken back
    Recall {
        /// Id of the bundle
        #[arg(add = complete::bundles())]
        bundle: String,
        #[command(flatten)]
        request: RequestId,
    },
    /// Check that every piece of a bundle's files is in the bucket, or on a majority of the nodes
    Verify {
        /// Id of the bundle
        #[arg(add = complete::bundles())]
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

/// What spares devices to fetch all of a file.
#[derive(Clone, Copy, Debug, Args)]
pub struct Deltas {
    /// Also keep the differences to so many of the versions that most devices run; a device agent then fetches less
    #[arg(long = "deltas", value_name = "N", default_value_t = 2)]
    pub count: usize,
}

#[derive(Debug, Args)]
pub struct Push {
    /// What devices install
    pub file: PathBuf,
    /// The product; may be left out if there is only one
    #[arg(long, value_name = "PRODUCT", add = complete::products())]
    pub product: Option<String>,
    /// Its version, such as 1.3.0 (--version is spelled the same here)
    #[arg(long = "version", value_name = "VERSION")]
    pub number: String,
    /// Id of the bundle, if not PRODUCT-VERSION
    #[arg(long, value_name = "ID")]
    pub id: Option<String>,
    #[command(flatten)]
    pub deltas: Deltas,
    #[command(flatten)]
    pub request: RequestId,
}

#[derive(Debug, Args)]
pub struct Deploy {
    /// What devices install
    pub file: PathBuf,
    /// The product; it is created if it is not there
    #[arg(long, value_name = "PRODUCT", add = complete::products())]
    pub product: String,
    /// Its version, such as 1.3.0 (--version is spelled the same here)
    #[arg(long = "version", value_name = "VERSION")]
    pub number: String,
    /// Only devices with all of these attributes, such as env=prod,mf=web; several values of one are alternatives
    #[arg(long, value_name = "KEY=VALUE,...", value_delimiter = ',')]
    pub to: Vec<String>,
    /// The cohort, if not the default one of the product
    #[arg(long, value_name = "COHORT", add = complete::cohorts())]
    pub cohort: Option<String>,
    /// Shares of the devices, one after the other
    #[arg(long, value_name = "NAME=PERCENT,...", default_value = "canary=1,pilot=10,broad=100")]
    pub stages: String,
    /// How long a stage is watched before the next one opens by itself
    #[arg(long, value_name = "DURATION", default_value = "15m")]
    pub bake: String,
    /// Pause if more than this share of the devices fails
    #[arg(long, value_name = "PERCENT", default_value = "5")]
    pub max_failure_percent: String,
    /// Devices that must have reported before that is judged; left out: one in twenty of the known ones, 1 to 20
    #[arg(long, value_name = "N")]
    pub min_sample: Option<u32>,
    /// Return as soon as it is published
    #[arg(long)]
    pub no_wait: bool,
    #[command(flatten)]
    pub deltas: Deltas,
    #[command(flatten)]
    pub yes: Yes,
    /// Print the manifest that this stands for, and change nothing
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub request: RequestId,
}
