//! Arguments of `cluster backup`, `restore` and `recover`.

use std::path::PathBuf;

use clap::Args;

use crate::settings::NodeSettings;

#[derive(Debug, Args)]
pub struct Backup {
    /// File to create, or a directory for a timestamped backup. Uploaded files go to tidegate-files/ beside it, incrementally
    #[arg(value_name = "FILE|DIR")]
    pub file: PathBuf,
    /// Keep the newest N timestamped backups in DIR, and the files that remaining backups need
    #[arg(long, value_name = "N", conflicts_with = "verify", value_parser = clap::value_parser!(u16).range(1..))]
    pub keep: Option<u16>,
    /// Leave out known devices, install outcomes, hawkBit actions and reboot slots, to back up while the event log has no quorum
    #[arg(long, conflicts_with = "verify")]
    pub no_fleet_state: bool,
    /// Verify an existing backup (the newest in DIR) and its files, offline
    #[arg(long)]
    pub verify: bool,
}

#[derive(Debug, Args)]
pub struct Restore {
    /// Backup file, or a directory to use its newest backup
    #[arg(long, value_name = "FILE|DIR")]
    pub backup: PathBuf,
    /// The recovery key of the backed-up cluster, which decrypts its CA and signing keys
    #[arg(long, value_name = "FILE")]
    pub recovery_key_file: Option<PathBuf>,
    /// List the rollouts, overrides and tokens in the backup, and write nothing
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub epoch: EpochOptions,
    #[command(flatten)]
    pub settings: NodeSettings,
}

#[derive(Debug, Args)]
pub struct Recover {
    /// Data directory of a stopped node (read only). Without other flags, only shows its contents
    #[arg(long, value_name = "DIR")]
    pub from: PathBuf,
    /// Perform the recovery into this node's configured data directory
    #[arg(long)]
    pub i_accept_that_acknowledged_writes_may_be_lost: bool,
    #[command(flatten)]
    pub epoch: EpochOptions,
    #[command(flatten)]
    pub settings: NodeSettings,
}

// Shared by `restore` and `recover`.
#[derive(Debug, Default, Args)]
pub struct EpochOptions {
    /// Revoke this API token before the cluster starts (repeatable)
    #[arg(long, value_name = "NAME")]
    pub revoke_token: Vec<String>,
    /// Create an admin token and write its secret to this new file
    #[arg(long, value_name = "FILE")]
    pub new_admin_token: Option<PathBuf>,
    /// Do not copy uploaded files into the data directory, e.g. because the bucket still has them
    #[arg(long)]
    pub no_files: bool,
    /// Start without known devices, install outcomes, hawkBit actions and reboot slots
    #[arg(long)]
    pub no_fleet_state: bool,
}
