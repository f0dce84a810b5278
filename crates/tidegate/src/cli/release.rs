//! Arguments of `release`, and those with which `deploy` describes a release.

use std::path::PathBuf;

use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use clap::{Args, Subcommand};
use tidegate_model::{Span, Updater};

#[derive(Debug, Subcommand)]
pub enum Release {
    /// Delete old releases and their files, except those that devices run, must pass through or would roll back to
    Prune(Prune),
    /// Show or set the rule by which the cluster prunes a product's releases; by default it keeps all
    Retention(Retention),
}

#[derive(Debug, Args)]
pub struct Prune {
    /// Delete only these, by version or ID
    #[arg(value_name = "VERSION")]
    pub releases: Vec<String>,
    /// The product
    #[arg(short, long)]
    pub product: String,
    #[command(flatten)]
    pub keep: Keep,
    /// Only show what would be deleted, and why the other releases stay
    #[arg(long)]
    pub dry_run: bool,
    /// Skip the confirmation; implied without a terminal
    #[arg(short = 'y', long)]
    pub yes: bool,
}

#[derive(Debug, Args)]
pub struct Retention {
    /// The product
    #[arg(short, long)]
    pub product: String,
    #[command(flatten)]
    pub keep: Keep,
    /// Remove the rule, so that nothing is deleted automatically
    #[arg(long, conflicts_with_all = ["keep", "older_than"])]
    pub off: bool,
    /// Skip the confirmation; implied without a terminal
    #[arg(short = 'y', long)]
    pub yes: bool,
}

/// Which releases stay although nothing needs them.
#[derive(Debug, Args)]
pub struct Keep {
    /// Keep the N newest releases of each cohort [default: 10]
    #[arg(long, value_name = "N")]
    pub keep: Option<u32>,
    /// Delete only releases that were published longer ago than this, e.g. 90d
    #[arg(long, value_name = "DURATION", value_parser = |text: &str| Span::parse(text).ok_or("must be a duration such as 90d"))]
    pub older_than: Option<Span>,
}

/// Delta generation.
#[derive(Clone, Copy, Debug, Args)]
pub struct Deltas {
    /// Generate deltas from the N most common installed versions
    #[arg(long = "deltas", value_name = "N", default_value_t = 2)]
    pub count: usize,
}

fn protocol() -> impl clap::builder::TypedValueParser<Value = Updater> {
    let names = PossibleValuesParser::new(Updater::ALL.map(Updater::as_str));
    names.map(|name| Updater::parse(&name).expect("clap has checked the name"))
}

/// The updaters that a release is for, and what it tells devices and their users.
#[derive(Clone, Debug, Args)]
pub struct Offer {
    /// Also enable the protocol of another updater on the product (repeatable); ddi is that of hawkBit
    #[arg(long = "protocol", value_name = "NAME", value_delimiter = ',', value_parser = protocol())]
    pub protocols: Vec<Updater>,
    /// Let anybody check, report and download; otherwise a new product needs a device credential
    #[arg(long)]
    pub public: bool,
    /// Release notes for users, or @FILE to read them
    #[arg(long, value_name = "TEXT")]
    pub notes: Option<String>,
    /// Install only after the user has agreed
    #[arg(long)]
    pub ask: bool,
    /// With --ask: install without asking from this time on, e.g. 2030-01-01T00:00:00Z
    #[arg(long, value_name = "TIME", requires = "ask")]
    pub deadline: Option<String>,
    /// An older version that devices run, if it was never released here and has no order, such as a code name; repeatable
    #[arg(long, value_name = "VERSION")]
    pub replaces: Vec<String>,
}

/// The devices that a release is for.
#[derive(Clone, Debug, Args)]
pub struct Targets {
    /// Target only devices with all these attributes, e.g. env=prod,mf=web; repeat a key to allow several values. With an existing
    /// version, adds these devices to its rollout
    #[arg(long, value_name = "KEY=VALUE,...")]
    pub to: Vec<String>,
    /// Target only the devices in this file, or standard input with -: one key per line, or CSV with a `device` column
    #[arg(long, value_name = "FILE|-")]
    pub to_file: Option<PathBuf>,
}

/// The terms of a new release besides its stages: its rollback, its limits, and whether it is a hotfix of an older version.
#[derive(Clone, Debug, Args)]
pub struct Terms {
    /// Roll back automatically if a gate fails; needs device identity for reports, or --trust-anonymous-reports
    #[arg(long)]
    pub auto_rollback: bool,
    /// Let reports without a device credential cause that rollback
    #[arg(long, requires = "auto_rollback")]
    pub trust_anonymous_reports: bool,
    /// Permanently mark the version as having no way back, such as after a data migration; `rollback` then only pauses it
    #[arg(long, value_name = "REASON", conflicts_with = "auto_rollback")]
    pub no_rollback: Option<String>,
    /// Update at most this many devices at a time, such as 2 or 25%; also after completion, and in a rollback
    #[arg(long, value_name = "N")]
    pub max_unavailable: Option<String>,
    /// Stop if a device metric changes by more, such as latency_ms=+20%, uptime=-10% or cpu_percent=ignore; repeatable
    #[arg(long, value_name = "NAME=LIMIT")]
    pub metric: Vec<String>,
    /// Allow a version below the latest one: devices that cannot get a higher version are offered it at once, without stages
    #[arg(long, conflicts_with_all = ["to", "to_file", "stages", "bake", "supersede", "max_failure_percent", "min_sample"])]
    pub insert_unphased: bool,
}
