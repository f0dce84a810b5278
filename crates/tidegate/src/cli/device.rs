//! Arguments of `device`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

#[derive(Debug, Subcommand)]
pub enum Device {
    /// List registered devices, or with a filter all known devices that match, registered or not
    List {
        /// Filter by product
        #[arg(long, value_name = "PRODUCT")]
        product: Option<String>,
        #[command(flatten)]
        condition: Condition,
    },
    /// Show one machine in all its products: what it runs, its attributes, its history, and why it gets no update
    Get {
        /// Device key, host name, or PRODUCT/KEY
        #[arg(value_name = "KEY|HOST")]
        id: String,
        /// Only this product; the key is then taken literally
        #[arg(long, value_name = "PRODUCT")]
        product: Option<String>,
        /// Number of recent install events, at most 1000
        #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=1000))]
        lines: u32,
    },
    /// Count devices by version or by any attribute, with adoption over time and failures by code
    Versions(Versions),
    /// Run simulated devices that check for updates, install them and report to the cluster
    Simulate(SimulatedDevices),
    /// Erase devices: their records, their holds and overrides, and everything that they reported
    Forget(Forget),
}

/// What the fleet report counts.
#[derive(Debug, Args)]
pub struct Versions {
    /// Product ID; optional if there is only one
    #[arg(long, value_name = "PRODUCT")]
    pub product: Option<String>,
    /// Count the values of this attribute instead of versions
    #[arg(long, value_name = "ATTRIBUTE")]
    pub of: Option<String>,
    /// Group by these attributes, by `cohort` or by `condition`; percentages are then of each group
    #[arg(long, value_name = "ATTRIBUTE[,ATTRIBUTE...]", value_delimiter = ',')]
    pub by: Vec<String>,
    /// Count only devices with these attribute values, or of this `cohort`
    #[arg(long = "where", value_name = "NAME=VALUE[,NAME=VALUE...]")]
    pub attributes: Vec<String>,
    /// Count only devices that are healthy, updating, silent, unhealthy or departed; by default all that have not departed
    #[arg(long, value_name = "CONDITION")]
    pub condition: Option<String>,
    /// Also chart the whole product's releases over the last N days
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=90))]
    pub days: Option<u16>,
    /// List each release's failed devices, crashes and failure codes instead
    #[arg(long, conflicts_with_all = ["of", "by", "attributes", "condition", "days"])]
    pub failures: bool,
    /// Print CSV: the counts, or else what --days or --failures adds
    #[arg(long)]
    pub csv: bool,
}

/// The devices to erase.
#[derive(Debug, Args)]
pub struct Forget {
    /// Device keys
    #[arg(value_name = "KEY", required_unless_present = "file")]
    pub devices: Vec<String>,
    /// Read keys from this file, or standard input with -: one per line, or CSV with a `device` column
    #[arg(short = 'f', long, value_name = "FILE|-")]
    pub file: Option<PathBuf>,
    /// Product ID; optional if there is only one
    #[arg(long, value_name = "PRODUCT")]
    pub product: Option<String>,
    /// Leave an empty, decommissioned record of each device, so that it cannot become known again
    #[arg(long)]
    pub decommission: bool,
    /// Only count the keys that belong to seen or registered devices
    #[arg(long)]
    pub dry_run: bool,
    /// Skip the confirmation; implied without a terminal
    #[arg(short = 'y', long)]
    pub yes: bool,
}

/// Device filters; all must match.
#[derive(Debug, Args)]
pub struct Condition {
    /// Filter by attribute values, or by `cohort`
    #[arg(long = "where", value_name = "NAME=VALUE[,NAME=VALUE...]")]
    pub attributes: Vec<String>,
    /// Filter by tag (repeatable)
    #[arg(long = "tag", value_name = "TAG")]
    pub tags: Vec<String>,
    /// Filter by installed release
    #[arg(long, value_name = "RELEASE")]
    pub runs: Option<String>,
    /// Filter by condition: healthy, updating, silent, unhealthy or departed
    #[arg(long, value_name = "CONDITION")]
    pub condition: Option<String>,
    /// Include unregistered devices, even without a filter
    #[arg(long)]
    pub known: bool,
}

/// The simulated devices and their behaviour.
#[derive(Debug, Args)]
pub struct SimulatedDevices {
    /// Product ID; optional if there is only one
    #[arg(long, value_name = "PRODUCT")]
    pub product: Option<String>,
    /// Simulate N unregistered devices instead of the registered ones
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=100_000))]
    pub devices: Option<u64>,
    /// Initially installed release, which also gives generated devices its board
    #[arg(long, value_name = "RELEASE")]
    pub on: Option<String>,
    /// Percentage of devices whose installation fails, optionally among those with an attribute value
    #[arg(long, value_name = "PERCENT[:NAME=VALUE]")]
    pub failing: Vec<String>,
    /// Percentage of devices that report this attribute value
    #[arg(long = "with", value_name = "NAME=VALUE:PERCENT", requires = "devices")]
    pub values: Vec<String>,
    /// Percentage of devices with this tag
    #[arg(long = "tag", value_name = "TAG:PERCENT", requires = "devices")]
    pub tags: Vec<String>,
    /// Interval between a device's update checks
    #[arg(long, value_name = "DURATION", default_value = "2s")]
    pub ask_every: String,
    /// Duration of an installation
    #[arg(long, value_name = "DURATION", default_value = "1s")]
    pub install_in: String,
    /// Stop once the rollout of this release is completed, paused or withdrawn
    #[arg(long, value_name = "RELEASE")]
    pub until: Option<String>,
    /// Stop after this time
    #[arg(long = "for", value_name = "DURATION", default_value = "10m")]
    pub duration: String,
    /// Random seed that selects the failing devices
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub seed: u64,
    /// Device endpoints; defaults to the addresses that the nodes advertise
    #[arg(long, value_delimiter = ',', value_name = "URL[,URL...]")]
    pub device_endpoint: Option<Vec<String>>,
    /// Private key of one of the product's issuers; each device then sends a credential of the batch `simulated`
    #[arg(long, value_name = "FILE")]
    pub issuer_key: Option<std::path::PathBuf>,
}
