//! Arguments of `import`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::cli::RequestId;
use crate::complete;

#[derive(Debug, Subcommand)]
pub enum Import {
    /// Import the update metadata of a Fedora CoreOS stream
    Fcos {
        /// JSON file, or - for standard input
        file: PathBuf,
        /// Target product; created with dotted versions if it does not exist
        #[arg(long)]
        product: String,
        /// Target cohort; created if it does not exist
        #[arg(long)]
        cohort: String,
        /// Accept a document without releases, which stops every release of the cohort
        #[arg(long)]
        allow_empty: bool,
        /// Show the plan without changing anything
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        request: RequestId,
    },
    /// Import a Sparkle appcast; other channels become cohorts that follow the default channel's
    Appcast {
        /// XML file, or - for standard input
        file: PathBuf,
        /// Target product; created if it does not exist
        #[arg(long)]
        product: String,
        /// Cohort of the default channel; created if it does not exist
        #[arg(long)]
        cohort: String,
        /// Map a channel to a cohort (repeatable); by default the cohort is named after the channel
        #[arg(long = "channel", value_name = "CHANNEL=COHORT")]
        channels: Vec<String>,
        /// Shorthand for --channel beta=COHORT
        #[arg(long, value_name = "COHORT")]
        beta: Vec<String>,
        /// URL of the feed, for resolving relative URLs
        #[arg(long, value_name = "URL")]
        feed_url: Option<String>,
        /// Accept a feed without items, which stops every release of the cohort
        #[arg(long)]
        allow_empty: bool,
        /// Show the plan without changing anything
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        request: RequestId,
    },
    /// Import electron-updater metadata, e.g. latest-linux.yml, as a draft release
    Electron(ImportFiles),
    /// Import a Tauri or cargo-packager update file as a draft release
    Tauri(ImportFiles),
    /// Import one channel's package from a Nebraska API response as a draft release
    Nebraska {
        #[command(flatten)]
        files: ImportFiles,
        /// Channel to import; defaults to the cohort's name
        #[arg(long)]
        channel: Option<String>,
    },
    /// Import hawkBit management API responses: targets as devices with tokens, distribution sets as drafts
    Hawkbit(ImportFiles),
}

/// Input files and import target.
#[derive(Debug, Args)]
pub struct ImportFiles {
    /// Input files of one version or one server, or - for standard input
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Target product; created if it does not exist
    #[arg(long, add = complete::products())]
    pub product: String,
    /// Target cohort; defaults to the product's default cohort
    #[arg(long, add = complete::cohorts())]
    pub cohort: Option<String>,
    /// Base download URL for files that have no absolute URL
    #[arg(long, value_name = "URL")]
    pub url: Option<String>,
    /// Print the equivalent manifest without changing anything
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub request: RequestId,
}
