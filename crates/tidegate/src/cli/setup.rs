//! `init`, `join`, `join-token`, `context` and `cluster grant-admin`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

pub const ROLES: [&str; 3] = ["node", "edge", "agent"];

#[derive(Debug, Args)]
pub struct Machine {
    /// IP address or DNS name at which others reach this machine [default: its address on the route to them]
    #[arg(long, value_name = "HOST")]
    pub address: Option<String>,
    /// A further name for its certificate, e.g. that of a load balancer (repeatable)
    #[arg(long = "tls-name", value_name = "HOST", value_delimiter = ',')]
    pub tls_names: Vec<String>,
    /// Where to write node.toml or edge.env
    #[arg(long, default_value = "/etc/tidegate", value_name = "DIR")]
    pub config_dir: PathBuf,
    /// Data directory [default: /var/lib/tidegate, or /var/lib/tidegate-edge]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Add this to the ports 7400, 7500, 7600, 7700 and 7800
    #[arg(long, default_value_t = 0, value_name = "N", value_parser = clap::value_parser!(u16).range(..=57_000))]
    pub port_offset: u16,
    /// Only write the files. Start the process yourself, then repeat this command
    #[arg(long)]
    pub no_start: bool,
}

#[derive(Debug, Args)]
pub struct Init {
    /// Name of the cluster, and of its context
    #[arg(long, default_value = "tidegate")]
    pub name: String,
    /// Name of the first administrator [default: the user who runs sudo, or admin]
    #[arg(long, value_name = "NAME")]
    pub admin: Option<String>,
    /// Begin from this backup, or the newest in a directory, with all products frozen and all rollouts paused
    #[arg(long, value_name = "FILE|DIR", requires = "recovery_key_file")]
    pub restore: Option<PathBuf>,
    /// The recovery key of the backed-up cluster, which decrypts its CA and signing keys
    #[arg(long, value_name = "FILE", requires = "restore")]
    pub recovery_key_file: Option<PathBuf>,
    /// Epoch of the restored cluster; it must be above every earlier one [default: that of the backup, plus 1]
    #[arg(long, value_name = "N", requires = "restore")]
    pub epoch: Option<u64>,
    #[command(flatten)]
    pub machine: Machine,
}

#[derive(Debug, Args)]
pub struct Join {
    /// Join token, from `tidegate init` or `tidegate join-token create`. --endpoint names a node of the cluster
    #[arg(long, env = "TIDEGATE_JOIN_TOKEN", hide_env_values = true, value_name = "TOKEN")]
    pub token: String,
    #[command(flatten)]
    pub machine: Machine,
}

#[derive(Debug, Subcommand)]
pub enum JoinToken {
    /// Create a token, and print the command that uses it
    Create {
        /// What it adds. A node gets the cluster's private keys
        #[arg(value_parser = ROLES)]
        role: String,
        /// How many machines may use it
        #[arg(long, default_value_t = 1, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
        count: u64,
        /// When it stops working: a duration or an RFC 3339 time
        #[arg(long, default_value = "1h", value_name = "WHEN")]
        expires: String,
    },
    /// List the tokens, without their secrets
    List,
    /// Revoke a token; the machines that have joined stay
    Revoke {
        /// Its ID, from `join-token list`
        id: String,
    },
}

#[derive(Debug, Subcommand)]
pub enum Context {
    /// List the contexts, and mark the current one
    List,
    /// Make a context the current one
    Use {
        /// Its name, or dev for the cluster of `tidegate dev`
        name: String,
    },
    /// Create or change a context from --endpoint, --ca, --token-file and --cert, and make it the current one
    Set {
        /// Its name
        name: String,
    },
    /// Delete a context with its token
    Delete {
        /// Its name
        name: String,
    },
}

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("secret").required(true))]
pub struct GrantAdmin {
    /// Name of the token, and of the person who holds it. It replaces a token of that name
    pub name: String,
    /// On the first node: the file of the secret, which is created unless it exists
    #[arg(long, value_name = "FILE", group = "secret")]
    pub secret_file: Option<PathBuf>,
    /// On the other nodes: the hash that the first one has printed
    #[arg(long, value_name = "HASH", group = "secret")]
    pub sha256: Option<String>,
    /// Configuration file of this node
    #[arg(long, env = "TIDEGATE_CONFIG", default_value = "/etc/tidegate/node.toml", value_name = "FILE")]
    pub config: PathBuf,
    /// Data directory of this node, if it has no configuration file, as in a container
    #[arg(long, env = "TIDEGATE_NODE_DATA_DIR", value_name = "DIR")]
    pub node_data_dir: Option<PathBuf>,
}
