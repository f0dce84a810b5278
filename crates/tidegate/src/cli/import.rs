//! Arguments of `import`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::cli::RequestId;

#[derive(Debug, Subcommand)]
pub enum Import {
    /// Import the update metadata of a Fedora CoreOS stream
    Fcos {
        #[command(flatten)]
        stream: ImportStream,
        /// The stream's release index (releases.json), with the commits and images that Zincati installs
        #[arg(long, value_name = "FILE")]
        releases: Option<PathBuf>,
    },
    /// Import a Sparkle appcast; other channels become cohorts that follow the default channel's
    Appcast {
        #[command(flatten)]
        stream: ImportStream,
        /// Map a channel to a cohort (repeatable); by default the cohort is named after the channel
        #[arg(long = "channel", value_name = "CHANNEL=COHORT")]
        channels: Vec<String>,
        /// Shorthand for --channel beta=COHORT
        #[arg(long, value_name = "COHORT")]
        beta: Vec<String>,
        /// URL of the feed, for resolving relative URLs
        #[arg(long, value_name = "URL")]
        feed_url: Option<String>,
        /// Also import new versions below the highest. They are offered at once, to the apps that cannot get a higher one
        #[arg(long)]
        insert_unphased: bool,
    },
    /// Import electron-updater metadata, e.g. latest-linux.yml, as a draft release
    Electron(ImportFiles),
    /// Import a Tauri or cargo-packager update file as a draft release
    Tauri(ImportFiles),
    /// Import the packages of a Nebraska application's channels as draft releases
    Nebraska {
        #[command(flatten)]
        files: ImportFiles,
        /// Channel to import (repeatable); defaults to the cohort's name. Several channels go into cohorts of their names
        #[arg(long, value_name = "CHANNEL[=COHORT]")]
        channel: Vec<String>,
    },
    /// Import hawkBit management API responses: targets as devices with tokens, distribution sets as drafts
    Hawkbit {
        #[command(flatten)]
        files: ImportFiles,
        /// Version that the imported targets run, e.g. for a page of a distribution set's installedTargets
        #[arg(long, value_name = "VERSION")]
        installed_version: Option<String>,
    },
}

/// A stream or feed, and its import target.
#[derive(Debug, Args)]
pub struct ImportStream {
    /// Input file, or - for standard input
    pub file: PathBuf,
    /// Target product; created if it does not exist
    #[arg(long)]
    pub product: String,
    /// Cohort of the stream or of the default channel; created if it does not exist
    #[arg(long)]
    pub cohort: String,
    /// Accept a document without releases, which stops every release of the cohort
    #[arg(long)]
    pub allow_empty: bool,
    /// Show the plan without changing anything
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub request: RequestId,
}

/// Input files and import target.
#[derive(Debug, Args)]
pub struct ImportFiles {
    /// Input files of one version or one server, or - for standard input
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Target product; created if it does not exist
    #[arg(long)]
    pub product: String,
    /// Target cohort; defaults to the product's default cohort
    #[arg(long)]
    pub cohort: Option<String>,
    /// Base download URL for files that have no absolute URL
    #[arg(long, value_name = "URL")]
    pub url: Option<String>,
    /// If a version is published with other files, create a new draft of it with the merged files
    #[arg(long)]
    pub new_release: bool,
    /// Print the equivalent manifest without changing anything
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub request: RequestId,
}
