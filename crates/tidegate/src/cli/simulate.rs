//! Arguments of `simulate`.

use std::path::PathBuf;

use clap::Args;

#[derive(Debug, Args)]
pub struct Simulate {
    /// Manifest containing the policy (YAML or JSON), or - for standard input
    #[arg(value_name = "POLICY")]
    pub policy: PathBuf,
    /// Release whose policy to simulate, if the manifest has several
    #[arg(long, value_name = "RELEASE")]
    pub release: Option<String>,
    /// Number of devices
    #[arg(long, value_name = "N", default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(1..=10_000_000_000))]
    pub devices: u64,
    /// Percentage of devices that the release breaks, optionally among those with an attribute value
    #[arg(long, value_name = "PERCENT[:NAME=VALUE]", default_value = "0%")]
    pub failing: Vec<String>,
    /// Percentage of devices with this attribute value; values in the policy default to equal shares
    #[arg(long = "with", value_name = "NAME=VALUE:PERCENT")]
    pub values: Vec<String>,
    /// Percentage of devices with this tag; tags in the policy default to 0.1%
    #[arg(long = "tag", value_name = "TAG:PERCENT")]
    pub tags: Vec<String>,
    /// Baseline failure rate: installations that fail regardless of the release
    #[arg(long, value_name = "PERCENT", default_value = "0.1%")]
    pub unlucky: String,
    /// Broken devices stop reporting instead of reporting a failure
    #[arg(long, conflicts_with = "shows_after")]
    pub silent: bool,
    /// Broken devices report success, then roll back after this time
    #[arg(long, value_name = "DURATION")]
    pub shows_after: Option<String>,
    /// Interval between a device's update checks
    #[arg(long, value_name = "DURATION", default_value = "1h")]
    pub ask_every: String,
    /// Duration of an installation
    #[arg(long, value_name = "DURATION", default_value = "10m")]
    pub install_in: String,
    /// Number of runs, each with a different seed
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub runs: u32,
    /// Random seed of the first run
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub seed: u64,
}
