//! `audit`.

use std::path::PathBuf;

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub enum Audit {
    /// Show the latest audit records
    Tail {
        /// Number of records
        #[arg(long, default_value_t = 20)]
        lines: u32,
    },
    /// Print the head of the hash chain, to keep outside the cluster
    Head,
    /// Write all retained records as JSON lines, newest first
    Export {
        /// File to create
        file: PathBuf,
    },
    /// Verify the hash chain of an export; needs no cluster
    Verify {
        /// File from `audit export`
        file: PathBuf,
        /// A head that was kept outside the cluster, from `audit head` or the webhook audit.head (repeatable)
        #[arg(long, value_name = "COUNT:HASH")]
        head: Vec<String>,
    },
}
