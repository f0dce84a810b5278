//! The command line: every command, flag and environment variable. Nothing here acts.

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, ValueEnum};

use crate::cli_backup::{Backup, Recover, Restore};
use crate::cli_bundle::{Bucket, Bundle, Deploy};
use crate::cli_device::Device;
use crate::cli_edge::Edge;
use crate::cli_events::Events;
use crate::cli_import::Import;
use crate::cli_reboot::Reboot;
pub use crate::cli_release::Release;
pub use crate::cli_rollout::{On, RequestId, Rollout};
use crate::complete;
use crate::settings::NodeSettings;

/// Decides which device may take which software release, now.
#[derive(Debug, Parser)]
#[command(name = "tidegate", version, about, max_term_width = 100, disable_help_subcommand = true, after_help = crate::exit::CODES)]
pub struct Cli {
    #[command(flatten)]
    pub global: Global,
    #[command(subcommand)]
    pub command: Command,
}

/// How to reach the cluster and how to print.
#[derive(Debug, Clone, Args)]
pub struct Global {
    /// Admin endpoints of the cluster; any node takes any call
    #[arg(
        long,
        global = true,
        value_delimiter = ',',
        env = "TIDEGATE_ENDPOINT",
        default_value = "http://127.0.0.1:7501,http://127.0.0.1:7502,http://127.0.0.1:7503",
        value_name = "URL[,URL...]"
    )]
    pub endpoint: Vec<String>,
    /// How data is printed
    #[arg(short, long, global = true, value_enum, ignore_case = true, default_value_t = Output::Table, env = "TIDEGATE_OUTPUT")]
    pub output: Output,
    /// File with the bearer token
    #[arg(long, global = true, env = "TIDEGATE_TOKEN_FILE", value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// Client certificate (PEM)
    #[arg(long, global = true, env = "TIDEGATE_CERT", value_name = "FILE", requires = "key")]
    pub cert: Option<PathBuf>,
    /// Key of the client certificate (PEM)
    #[arg(long, global = true, env = "TIDEGATE_KEY", value_name = "FILE", requires = "cert")]
    pub key: Option<PathBuf>,
    /// Certificates that servers are trusted by (PEM)
    #[arg(long, global = true, env = "TIDEGATE_CA", value_name = "FILE")]
    pub ca: Option<PathBuf>,
    /// Longest wait for one call
    #[arg(long, global = true, env = "TIDEGATE_TIMEOUT", value_name = "SECONDS", default_value_t = 10)]
    pub timeout: u64,
}

/// Output formats.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// For people
    Table,
    /// For programs
    Json,
    /// In the form of manifests
    Yaml,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Bring up a cluster on this machine with sample data, and show what to try
    Dev(Dev),
    /// Run one node
    Serve(Serve),
    /// Follow the catalog from outside the cluster, and answer devices from it
    Edge(Box<Edge>),
    /// Keep this device up to date: ask, fetch, verify, install, report, and fall back
    Agent(Box<tidegate_agent::Arguments>),
    /// Check or print the merged configuration of a node
    #[command(subcommand)]
    Config(Config),
    /// Create and change objects: all documents of one call commit as one log entry, or none
    Apply(Apply),
    /// Print objects
    Get(Get),
    /// Show what an apply would change, in the objects and for the fleet
    Diff(Diff),
    /// Remove an object
    Delete(Delete),
    /// Print the versions of an object
    History(ObjectName),
    /// Print all objects as manifests, or a cohort as a Sparkle feed
    Export(Export),
    /// Move rollouts and watch them
    #[command(subcommand)]
    Rollout(Rollout),
    /// Upload a new version, let it out in stages, and follow it until the devices run it
    Deploy(Box<Deploy>),
    /// Files that devices install, kept by the cluster
    #[command(subcommand)]
    Bundle(Bundle),
    /// Ownership of the S3 bucket that stores the files
    #[command(subcommand)]
    Bucket(Bucket),
    /// Releases of a new version, in one line
    #[command(subcommand)]
    Release(Release),
    /// Ask what a device would hear
    Check(Check),
    /// Run rollout tests on a virtual clock, without a cluster
    Test(Test),
    /// Play a policy against a simulated fleet, without a cluster, and draw whom it reaches and harms
    Simulate(crate::cli_simulate::Simulate),
    /// Import release data of other systems
    #[command(subcommand)]
    Import(Import),
    /// Devices: records, what they run, and what became of them
    #[command(subcommand)]
    Device(Device),
    /// Machines that ask before they reboot, so that only so many do at once
    #[command(subcommand)]
    Reboot(Reboot),
    /// Read the audit trail
    #[command(subcommand)]
    Audit(Audit),
    /// Read what devices reported
    #[command(subcommand)]
    Events(Events),
    /// Manage the cluster
    #[command(subcommand)]
    Cluster(Cluster),
    /// Look for what is wrong with the cluster, or soon will be, and say what to do
    Doctor {
        /// Also look at this machine: the configuration of its node, its disk and its ports
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
    /// Explain a kind of object, a field, an error or reason code, and what to do about it
    Explain(Explain),
    /// Print a completion script
    Completions {
        /// Which shell
        shell: clap_complete::Shell,
    },
    /// Print the manual page
    Man {
        /// Write the pages of all commands into this folder instead
        #[arg(long, value_name = "DIR")]
        to: Option<PathBuf>,
    },
}

#[derive(Debug, Args)]
pub struct Dev {
    /// How many nodes
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=9))]
    pub nodes: u16,
    /// Where the nodes keep their data
    #[arg(long, default_value = ".tidegate-dev", value_name = "DIR")]
    pub data_dir: PathBuf,
    /// Leave the store empty
    #[arg(long)]
    pub no_sample: bool,
    /// Also run so many devices, whose agents keep a small service up to date
    #[arg(long, value_name = "N", default_value_t = 0, conflicts_with = "no_sample", value_parser = clap::value_parser!(u16).range(..=100))]
    pub agents: u16,
    /// Offset added to every port, to run a second cluster beside the first
    #[arg(long, default_value_t = 0, value_name = "N", value_parser = clap::value_parser!(u16).range(0..=50_000))]
    pub port_offset: u16,
}

#[derive(Debug, Args)]
pub struct Serve {
    #[command(flatten)]
    pub settings: NodeSettings,
    /// Stop when standard input ends: set by `dev`, so that no node outlives it
    #[arg(long, hide = true)]
    pub stop_with_stdin: bool,
    /// Print a line on standard output once it listens: set by `dev`, to tell its own nodes from others at the same address
    #[arg(long, hide = true)]
    pub tell_start: bool,
}

#[derive(Debug, Subcommand)]
pub enum Config {
    /// Check the configuration
    Check(NodeSettings),
    /// Print the merged, validated configuration
    Print(NodeSettings),
    /// Print a configuration to begin with: all settings as comments, with what they mean
    Example,
}

#[derive(Debug, Args)]
pub struct Files {
    /// Manifest file, folder of them, or - for standard input
    #[arg(short = 'f', long = "file", required = true, value_name = "FILE|DIR|-")]
    pub files: Vec<PathBuf>,
}

#[derive(Debug, Args)]
pub struct Apply {
    #[command(flatten)]
    pub files: Files,
    /// Validate, and show what would change, without changing anything
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub fleet: Fleet,
    /// Version that the single object must have (compare-and-set); 0: it must not exist
    #[arg(long, value_name = "N")]
    pub expected_version: Option<u64>,
    #[command(flatten)]
    pub request: RequestId,
}

#[derive(Debug, Args)]
pub struct Diff {
    #[command(flatten)]
    pub files: Files,
    #[command(flatten)]
    pub fleet: Fleet,
}

/// Whom to ask before and after a change.
#[derive(Debug, Args)]
pub struct Fleet {
    /// Count what these devices would be offered before and after: a CSV with a header (device, product, release, bundle,
    /// version, tags, attr.NAME, ...), or a check request in JSON on each line; without FILE: all device records
    #[arg(long, value_name = "FILE", num_args = 0..=1)]
    #[expect(clippy::option_option, reason = "a flag that is left out, given, or given a file")]
    pub devices: Option<Option<PathBuf>>,
    /// Encoding of that file if it is neither UTF-8 nor UTF-16, such as windows-1252
    #[arg(long, value_name = "NAME")]
    pub encoding: Option<String>,
    /// Product of devices that do not name one; may be left out if there is only one
    #[arg(long, value_name = "PRODUCT")]
    pub product: Option<String>,
    /// Release that devices run which do not say what they run
    #[arg(long, value_name = "RELEASE")]
    pub on: Option<String>,
    /// Also publish this draft, in the comparison alone
    #[arg(long, value_name = "RELEASE")]
    pub publish: Vec<String>,
    /// As of another instant (RFC 3339): a ramp grows with time
    #[arg(long, value_name = "INSTANT")]
    pub at: Option<String>,
}

#[derive(Debug, Args)]
pub struct Export {
    /// As a feed that Sparkle reads: what the cohort offers and such a feed can say
    #[arg(long, requires_all = ["product", "cohort"])]
    pub appcast: bool,
    /// The product
    #[arg(long, requires = "appcast")]
    pub product: Option<String>,
    /// The cohort, as the default channel
    #[arg(long, requires = "appcast")]
    pub cohort: Option<String>,
    /// Also the cohorts that follow it, each as the channel of its name
    #[arg(long, requires = "appcast")]
    pub channels: bool,
}

#[derive(Debug, Args)]
pub struct Get {
    /// product, cohort, bundle, release, policy, device, hold, override, exclusion, attestation
    #[arg(add = complete::kinds())]
    pub kind: String,
    /// One object; left out: all of the kind. Cohorts and devices may be written PRODUCT/ID
    #[arg(add = complete::ids_of_typed_kind())]
    pub id: Option<String>,
    /// Only of this product; the ID is then taken as it is
    #[arg(long, value_name = "PRODUCT")]
    pub product: Option<String>,
    /// How fresh the answer must be
    #[arg(long, value_enum, default_value_t = Consistency::Linearizable)]
    pub consistency: Consistency,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Consistency {
    /// Includes every write that was acknowledged before the read
    Linearizable,
    /// Whatever this node has, which may be older
    Local,
}

#[derive(Debug, Args)]
pub struct ObjectName {
    /// Kind of the object
    #[arg(add = complete::kinds())]
    pub kind: String,
    /// Its id; cohorts and devices may be written PRODUCT/ID
    #[arg(add = complete::ids_of_typed_kind())]
    pub id: String,
    /// Product of the cohort or device; the ID is then taken as it is
    #[arg(long, value_name = "PRODUCT")]
    pub product: Option<String>,
}

#[derive(Debug, Args)]
pub struct Delete {
    #[command(flatten)]
    pub object: ObjectName,
    /// Version that it must have (compare-and-set)
    #[arg(long, value_name = "N")]
    pub expected_version: Option<u64>,
    #[command(flatten)]
    pub request: RequestId,
}

#[derive(Debug, Args)]
pub struct Check {
    /// The product; may be left out if there is only one
    #[arg(long, add = complete::products())]
    pub product: Option<String>,
    /// Key of the device. If nothing else is said of it, what it last reported counts
    #[arg(long)]
    pub device: Option<String>,
    /// Release that it reports
    #[arg(long)]
    pub release: Option<String>,
    /// Bundle that it reports
    #[arg(long)]
    pub bundle: Option<String>,
    /// Version that it reports (--version is spelled the same here)
    #[arg(long)]
    pub version: Option<String>,
    /// An attribute, as KEY=VALUE
    #[arg(long = "attr", value_name = "KEY=VALUE")]
    pub attributes: Vec<String>,
    /// A tag
    #[arg(long = "tag", value_name = "TAG")]
    pub tags: Vec<String>,
    /// Security epoch that it reports
    #[arg(long)]
    pub security_epoch: Option<u64>,
    /// The user asked for the update
    #[arg(long)]
    pub interactive: bool,
    /// Name every candidate and why not
    #[arg(long)]
    pub explain: bool,
    /// At another instant (RFC 3339): hypothetical
    #[arg(long, value_name = "INSTANT")]
    pub at: Option<String>,
}

#[derive(Debug, Args)]
pub struct Test {
    /// Test file, or a folder of them
    #[arg(required = true, value_name = "FILE|DIR")]
    pub files: Vec<PathBuf>,
    /// Also write a report in JUnit's format
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
    /// Print every step, and what the controller did
    #[arg(short, long)]
    pub verbose: bool,
}

#[derive(Debug, Args)]
pub struct Explain {
    /// Kind of object, a field of it such as policy.stages.gate, a code as it was printed, or a page of the runbook; left out: list them
    #[arg(add = complete::topics())]
    pub topic: Option<String>,
}

#[derive(Debug, Subcommand)]
pub enum Audit {
    /// The newest records
    Tail {
        /// How many
        #[arg(long, default_value_t = 20)]
        lines: u32,
    },
}

#[derive(Debug, Subcommand)]
pub enum Cluster {
    /// Form a cluster from running nodes that belong to none yet; once
    Init {
        /// Peer addresses of the first voters
        #[arg(required = true, value_name = "HOST:PORT")]
        peers: Vec<String>,
    },
    /// Add a running node: as learner, then as voter once it has caught up
    Join {
        /// Its peer address
        #[arg(value_name = "HOST:PORT")]
        peer: String,
    },
    /// Add a running node as a read replica
    AddLearner {
        /// Its peer address
        #[arg(value_name = "HOST:PORT")]
        peer: String,
    },
    /// Promote a learner that has caught up to voter
    Promote {
        /// Id of the node
        node: u64,
    },
    /// Remove a node for good; its id is never used again
    Remove {
        /// Id of the node
        node: u64,
    },
    /// Show the state of every node
    Status,
    /// Transfer leadership to another node
    TransferLeader {
        /// To this node; left out: to the best follower
        #[arg(long)]
        to: Option<u64>,
    },
    /// Print or change cluster-wide settings
    Settings {
        /// Changes, as KEY=VALUE
        #[arg(value_name = "KEY=VALUE")]
        changes: Vec<String>,
    },
    /// Show whom webhooks tell what, and how far they were told
    Webhooks,
    /// Compare the digests of all nodes
    Verify,
    /// Back up the cluster state, and with --files the uploaded files, while writes go on
    Backup(Backup),
    /// Make the data folder of a stopped node from a backup: the only voter of a new epoch
    Restore(Restore),
    /// Upload files that a running cluster has lost, from a backup
    RestoreFiles {
        /// A backup taken with --files, its folder, or the data folder of a former node
        #[arg(value_name = "FILE|DIR")]
        from: PathBuf,
    },
    /// After a majority was lost for good: make a data folder from what one node has left
    Recover(Recover),
    /// API tokens
    #[command(subcommand)]
    Token(Token),
}

#[derive(Debug, Subcommand)]
pub enum Token {
    /// Create a token and print its secret, once
    Create {
        /// Its name: the principal of whoever uses it
        name: String,
        /// read, operate, admin, or backup: it takes backups, and may do nothing else
        #[arg(long)]
        role: String,
        /// Replace a token of that name without asking; its old secret stops working
        #[arg(long)]
        replace: bool,
    },
    /// Revoke a token
    Revoke {
        /// Its name
        name: String,
    },
    /// All tokens, without their secrets
    List,
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::Cli;

    #[test]
    fn no_two_arguments_of_a_command_have_one_name() {
        Cli::command().debug_assert();
        for_each(&mut Cli::command(), &|command| {
            let ids: Vec<&str> = command.get_arguments().map(|argument| argument.get_id().as_str()).collect();
            for id in ["endpoint", "output", "token_file", "cert", "key", "ca", "timeout"] {
                // Those of all commands are added when one is built. The agent has its own word for the authorities, which counts where
                // either is given.
                let is_own = command.get_name() == "tidegate" || id == "ca" && ["agent", "run"].contains(&command.get_name());
                assert!(is_own || !ids.contains(&id), "{}: {id}", command.get_name());
            }
        });
    }

    fn for_each(command: &mut clap::Command, look: &dyn Fn(&clap::Command)) {
        look(command);
        command.get_subcommands_mut().for_each(|command| for_each(command, look));
    }
}
