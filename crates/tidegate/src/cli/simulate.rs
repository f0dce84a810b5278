//! Arguments of `simulate`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use tidegate_simulator::Kind;

#[derive(Debug, Args)]
pub struct Simulate {
    /// Manifest containing the policy (YAML or JSON), or - for standard input [default: the built-in policy]
    #[arg(value_name = "POLICY")]
    pub policy: Option<PathBuf>,
    /// Bake period of the built-in policy [default: as for deploy]
    #[arg(long, value_name = "DURATION", conflicts_with = "policy")]
    pub bake: Option<String>,
    /// Release whose policy to simulate, if the manifest has several
    #[arg(long, value_name = "RELEASE", requires = "policy")]
    pub release: Option<String>,
    /// A typical fleet, whose timing varies by a factor of three between seeds [default: devices as fast as the policy's bake]
    #[arg(long, value_name = "KIND", value_parser = clap::builder::PossibleValuesParser::new(Kind::ALL.iter().map(|kind| kind.as_str())))]
    pub fleet: Option<String>,
    /// Number of active devices
    #[arg(long, value_name = "N", default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(1..=10_000_000_000))]
    pub devices: u64,
    /// Percentage of devices that the release breaks, optionally among those with an attribute value
    #[arg(long, value_name = "PERCENT[:NAME=VALUE]", default_value = "0%")]
    pub failing: Vec<String>,
    /// Percentage of devices with this attribute value; values in the policy default to equal shares, and models to model-01 (28%) to model-20 (1%)
    #[arg(long = "with", value_name = "NAME=VALUE:PERCENT")]
    pub values: Vec<String>,
    /// Percentage of devices with this tag; tags in the policy default to 0.1%
    #[arg(long = "tag", value_name = "TAG:PERCENT")]
    pub tags: Vec<String>,
    /// Additional devices that are known but never check, as a percentage of the active ones [default: 50%]
    #[arg(long, value_name = "PERCENT")]
    pub absent: Option<String>,
    /// Baseline failure rate: devices whose installations fail regardless of the release [default: 0.3%]
    #[arg(long, value_name = "PERCENT")]
    pub unlucky: Option<String>,
    /// Percentage of devices whose first attempt fails regardless of the release [default: 5%]
    #[arg(long, value_name = "PERCENT")]
    pub transient: Option<String>,
    /// What the release does to the devices that it breaks [default: failure, or rollback with --shows-after]
    #[arg(long, value_name = "KIND", conflicts_with = "silent")]
    pub fault: Option<FaultKind>,
    /// Broken devices stop reporting instead of reporting a failure; the same as --fault brick
    #[arg(long, conflicts_with = "shows_after")]
    pub silent: bool,
    /// Broken devices report success, then roll back (or show --fault) after this time
    #[arg(long, value_name = "DURATION")]
    pub shows_after: Option<String>,
    /// Interval between a device's update checks [default: a third of the policy's bake or soak, else 1h]
    #[arg(long, value_name = "DURATION")]
    pub ask_every: Option<String>,
    /// Duration of an installation [default: up to a third of the policy's bake or soak, else 10m]
    #[arg(long, value_name = "DURATION")]
    pub install_in: Option<String>,
    /// Number of runs, each with a different seed
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub runs: u32,
    /// Random seed of the first run
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub seed: u64,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum FaultKind {
    /// Devices report that the installation failed
    Failure,
    /// The same, long after other devices have succeeded
    SlowFailure,
    /// Devices are silent after rebooting
    Brick,
    /// Devices report success, then crash repeatedly
    CrashLoop,
    /// Devices report a rollback
    Rollback,
    /// Devices roll back, and only their next check shows it
    UnreportedRollback,
}
