//! Arguments of `events`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

#[derive(Debug, Subcommand)]
pub enum Events {
    /// Show the latest install events
    Tail {
        /// Number of events
        #[arg(long, default_value_t = 20)]
        lines: u32,
        /// Show all events after this log position instead
        #[arg(long, value_name = "POSITION", conflicts_with = "lines")]
        after: Option<u64>,
        /// Keep printing new events as they arrive
        #[arg(short, long)]
        follow: bool,
        #[command(flatten)]
        filter: EventFilter,
    },
    /// Export events to Parquet files or NATS JetStream, resuming after the previous export with the same filter
    Export(ExportEvents),
}

/// Export destination and filter.
#[derive(Debug, Args)]
pub struct ExportEvents {
    /// Output directory for Parquet files, partitioned by day
    #[arg(long, value_name = "DIR", conflicts_with = "nats")]
    pub parquet: Option<PathBuf>,
    /// NATS server, e.g. nats://127.0.0.1:4222
    #[arg(long, value_name = "URL")]
    pub nats: Option<String>,
    /// JetStream stream; created if it does not exist
    #[arg(long, value_name = "NAME", default_value = "TIDEGATE_EVENTS")]
    pub stream: String,
    /// NATS credentials file
    #[arg(long, value_name = "FILE", requires = "nats")]
    pub nats_credentials: Option<PathBuf>,
    /// Keep exporting new events as they arrive, and retry during outages
    #[arg(short, long)]
    pub follow: bool,
    #[command(flatten)]
    pub filter: EventFilter,
}

/// Event filters; all must match.
#[derive(Debug, Args)]
pub struct EventFilter {
    /// Filter by product
    #[arg(long, value_name = "PRODUCT")]
    pub product: Option<String>,
    /// Filter by device key
    #[arg(long, value_name = "DEVICE")]
    pub device: Option<String>,
    /// Filter by release
    #[arg(long, value_name = "RELEASE")]
    pub release: Option<String>,
    /// Filter by event kind, e.g. failed or succeeded
    #[arg(long, value_name = "KIND")]
    pub kind: Option<String>,
}
