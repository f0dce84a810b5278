//! Flags that several commands share.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use tidegate_machine::known_failure;
use tidegate_model::Command;

const CONNECTION: &str = "Connection options";

/// Flags of every command.
#[derive(Debug, Clone, Args)]
pub struct Global {
    /// Use this context instead of the current one; the other connection options override it
    #[arg(long, global = true, env = "TIDEGATE_CONTEXT", value_name = "NAME", help_heading = CONNECTION)]
    pub context: Option<String>,
    /// Admin endpoints of the cluster; any node accepts any request [default: those of the context, or of `tidegate dev`]
    #[arg(
        long,
        help_heading = CONNECTION,
        global = true,
        value_delimiter = ',',
        env = "TIDEGATE_ENDPOINT",
        hide_env_values = true,
        value_name = "URL[,URL...]"
    )]
    pub endpoint: Vec<String>,
    /// Output format
    #[arg(short, long, global = true, value_enum, ignore_case = true, default_value_t = Output::Table, env = "TIDEGATE_OUTPUT")]
    #[arg(help_heading = "Output options")]
    pub output: Output,
    /// File containing the API token
    #[arg(long, global = true, env = "TIDEGATE_TOKEN_FILE", value_name = "FILE", help_heading = CONNECTION)]
    pub token_file: Option<PathBuf>,
    /// Client certificate (PEM)
    #[arg(long, global = true, env = "TIDEGATE_CERT", value_name = "FILE", requires = "key", help_heading = CONNECTION)]
    pub cert: Option<PathBuf>,
    /// Private key of the client certificate (PEM)
    #[arg(long, global = true, env = "TIDEGATE_KEY", value_name = "FILE", requires = "cert", help_heading = CONNECTION)]
    pub key: Option<PathBuf>,
    /// CA certificates for verifying the servers (PEM)
    #[arg(long, global = true, env = "TIDEGATE_CA", value_name = "FILE", help_heading = CONNECTION)]
    pub ca: Option<PathBuf>,
    /// Timeout of each request
    #[arg(long, global = true, env = "TIDEGATE_TIMEOUT", value_name = "SECONDS", default_value_t = 10, help_heading = CONNECTION)]
    pub timeout: u64,
}

/// Output formats.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Output {
    Table,
    Json,
    Yaml,
}

/// For commands that can offer a release to all devices at once.
#[derive(Debug, Clone, Args)]
pub struct Yes {
    /// Skip the confirmation before offering a release to all devices; implied without a terminal
    #[arg(short = 'y', long)]
    pub yes: bool,
}

/// For commands that offer a version to more devices.
#[derive(Debug, Clone, Copy, Default, Args)]
pub struct Acknowledge {
    /// Continue although this version has failed its gate, lost devices or been rolled back elsewhere
    #[arg(long)]
    pub acknowledge: bool,
}

impl Acknowledge {
    /// The command, with an acknowledgement if the flag is set.
    pub fn add_to(self, command: Command) -> Command {
        if self.acknowledge { known_failure::acknowledged(command) } else { command }
    }
}

/// Idempotency key of a write.
#[derive(Debug, Clone, Args)]
pub struct RequestId {
    /// Idempotency key; reuse it to safely retry a write whose outcome is unknown
    #[arg(long, value_name = "ID")]
    pub request_id: Option<String>,
}
