//! Definitions of all commands, flags and environment variables. Doc comments here are the `--help` texts.

pub mod audit;
pub mod backup;
pub mod bundle;
pub mod callers;
pub mod credential;
pub mod device;
pub mod edge;
pub mod events;
pub mod everyday;
pub mod fleet;
pub mod help;
pub mod import;
pub mod reboot;
#[cfg(test)]
mod reference;
pub mod release;
pub mod rollback;
pub mod rollout;
pub mod setup;
mod shared;
pub mod simulate;
pub mod trust;

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, ValueEnum};

pub use self::audit::Audit;
use self::backup::{Backup, Recover, Restore};
use self::bundle::{Bucket, Bundle, Deploy};
pub use self::callers::Token;
use self::device::Device;
use self::edge::Edge;
use self::events::Events;
use self::fleet::FleetCommand;
use self::import::Import;
use self::reboot::Reboot;
pub use self::release::Release;
pub use self::rollout::{Rollout, TransitionArgs};
pub use self::shared::{Acknowledge, Global, Output, RequestId, Yes};
use crate::settings::NodeSettings;

/// Scripts read the second word of `--version`, so the build follows it.
const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (build ", env!("TIDEGATE_BUILD"), ")");

/// Staged over-the-air updates: server, device agent and command-line client
#[derive(Debug, Parser)]
#[command(name = "tidegate", version = VERSION, about, max_term_width = 100, after_help = crate::exit::CODES)]
pub struct Cli {
    #[command(flatten)]
    pub global: Global,
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a local development cluster with sample data
    Dev(Dev),
    /// Simulate 1,000 devices of the products demo-thermostat and demo-gateway, with a good rollout and a bad one
    Demo(Demo),
    /// Create a production cluster on this machine, with TLS and an administrator, and print the commands that join others
    Init(setup::Init),
    /// Add this machine to a cluster as a node or an edge, with a join token
    Join(setup::Join),
    /// Manage the tokens with which nodes, edges and agents join
    #[command(subcommand)]
    JoinToken(setup::JoinToken),
    /// Manage the saved endpoints and credentials of clusters
    #[command(subcommand)]
    Context(setup::Context),
    /// Run a cluster node
    Serve(Serve),
    /// Run an edge: a read-only replica that serves devices from outside the cluster
    Edge(Box<Edge>),
    /// Run the device agent: download, verify and install updates, and roll back on failure
    Agent(Box<tidegate_agent::Arguments>),
    /// Validate or print a node's configuration
    #[command(subcommand)]
    Config(Config),
    /// Create or update objects from manifests, atomically
    Apply(Apply),
    /// Show one object, or list all of a kind
    Get(Get),
    /// Preview the effect of an apply on objects and devices
    Diff(Diff),
    /// Delete an object; `device forget` also erases what a device reported
    Delete(Delete),
    /// Show the revisions of an object
    History(ObjectName),
    /// Export all objects as manifests, or a cohort as a Sparkle appcast
    Export(Export),
    /// Control and monitor rollouts
    #[command(subcommand)]
    Rollout(Rollout),
    /// Upload a new version, roll it out in stages, and wait for the result
    Deploy(Box<Deploy>),
    /// Stop offering a product's newest and unfinished releases until they are resumed
    Pause(rollback::Which),
    /// Offer paused releases again
    Resume(rollback::Resume),
    /// Send the devices of a product's newest release back to the last healthy version
    Rollback(rollback::Rollback),
    /// Show what runs where, and what needs attention
    Status(everyday::Status),
    /// Roll a version out to another cohort or environment, or to all of its own
    Promote(everyday::Promote),
    /// Stop all updates of a product, except rollbacks, until a date
    Freeze(everyday::Freeze),
    /// End the freeze of a product or cohort
    Unfreeze(everyday::Scope),
    /// Upload and manage the files that devices install
    #[command(subcommand)]
    Bundle(Bundle),
    /// Manage ownership of the S3 bucket that stores the files
    #[command(subcommand)]
    Bucket(Bucket),
    /// Delete old releases
    #[command(subcommand)]
    Release(Release),
    /// Show which update a device would be offered, and why
    Check(Check),
    /// Run rollout tests on a virtual clock, without a cluster
    Test(Test),
    /// Simulate a rollout policy offline, and chart how many devices it updates and breaks
    Simulate(simulate::Simulate),
    /// Import releases and devices from other update systems
    #[command(subcommand)]
    Import(Import),
    /// Inspect devices, their installed versions and their history, or forget them
    #[command(subcommand)]
    Device(Device),
    /// Manage the quotas and retention of what the cluster remembers about devices
    #[command(subcommand)]
    Fleet(FleetCommand),
    /// Limit how many machines reboot at once (FleetLock)
    #[command(subcommand)]
    Reboot(Reboot),
    /// Log in with OpenID Connect, as a person or a CI job
    Login(callers::Login),
    /// End the login, and revoke its token
    Logout,
    /// Manage who gets which role by logging in
    #[command(subcommand)]
    LoginRule(callers::LoginRule),
    /// Turn on signed bundles, device identity and two-person review
    #[command(subcommand)]
    Trust(trust::Trust),
    /// Issue and revoke device credentials
    #[command(subcommand)]
    Credential(credential::Credential),
    /// Review the changes that wait for a second person
    #[command(subcommand)]
    Change(trust::Change),
    /// Read, export and verify the audit log
    #[command(subcommand)]
    Audit(Audit),
    /// Read and export install events
    #[command(subcommand)]
    Events(Events),
    /// Manage cluster membership, backups and API tokens
    #[command(subcommand)]
    Cluster(Cluster),
    /// Diagnose the cluster and suggest fixes
    Doctor {
        /// Also check the local node with this configuration file: settings, disk space and ports
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
    /// Explain an object kind, manifest field, error code, reason code or runbook topic
    Explain(Explain),
    /// Print a shell completion script
    Completions {
        /// Target shell
        shell: clap_complete::Shell,
    },
    /// Print the man page
    Man {
        /// Write the man pages of all commands to this directory instead
        #[arg(long, value_name = "DIR")]
        to: Option<PathBuf>,
    },
}

#[derive(Debug, Args)]
pub struct Dev {
    /// Number of nodes
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=9))]
    pub nodes: u16,
    /// Data directory of the nodes
    #[arg(long, default_value = ".tidegate-dev", value_name = "DIR")]
    pub data_dir: PathBuf,
    /// Do not load the sample data
    #[arg(long)]
    pub no_sample: bool,
    /// Also run N device agents that keep a sample service up to date
    #[arg(long, value_name = "N", default_value_t = 0, conflicts_with = "no_sample", value_parser = clap::value_parser!(u16).range(..=100))]
    pub agents: u16,
    /// Offset added to every port, for running a second cluster
    #[arg(long, default_value_t = 0, value_name = "N", value_parser = clap::value_parser!(u16).range(0..=50_000))]
    pub port_offset: u16,
}

#[derive(Debug, Args)]
pub struct Demo {
    /// How long the devices run
    #[arg(long = "for", default_value = "1h", value_name = "TIME")]
    pub duration: String,
}

#[derive(Debug, Args)]
pub struct Serve {
    #[command(flatten)]
    pub settings: NodeSettings,
    /// Exit when standard input closes; `dev` sets it so that no node outlives it
    #[arg(long, hide = true)]
    pub stop_with_stdin: bool,
    /// Print a line once listening; `dev` uses it to distinguish its nodes from other listeners
    #[arg(long, hide = true)]
    pub tell_start: bool,
}

#[derive(Debug, Subcommand)]
pub enum Config {
    /// Validate the configuration and the files that it refers to
    Check(NodeSettings),
    /// Print the merged, validated configuration
    Print(NodeSettings),
    /// Print a commented example configuration with all settings
    Example,
}

#[derive(Debug, Args)]
pub struct Files {
    /// Manifest file, directory, or - for standard input
    #[arg(short = 'f', long = "file", required = true, value_name = "FILE|DIR|-")]
    pub files: Vec<PathBuf>,
    /// Also read subdirectories, except hidden ones; rollout tests are skipped
    #[arg(short = 'R', long)]
    pub recursive: bool,
    /// Delete the holds, overrides, drafts, unused cohorts and device records of these products that are not in the manifests. Keeps
    /// what another token or the controller has written
    #[arg(long, value_name = "PRODUCT,...", value_delimiter = ',')]
    pub prune: Vec<String>,
}

#[derive(Debug, Args)]
pub struct Apply {
    #[command(flatten)]
    pub files: Files,
    /// Validate and show the changes without applying them
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub fleet: Fleet,
    /// Require this revision of the single object (compare-and-set); 0 requires that it does not exist
    #[arg(long, value_name = "N")]
    pub expected_version: Option<u64>,
    #[command(flatten)]
    pub known_failure: Acknowledge,
    #[command(flatten)]
    pub request: RequestId,
}

#[derive(Debug, Args)]
pub struct Diff {
    #[command(flatten)]
    pub files: Files,
    #[command(flatten)]
    pub known_failure: Acknowledge,
    /// Exit with 1 if there are differences, and with 2 or more on any error
    #[arg(long)]
    pub exit_code: bool,
    #[command(flatten)]
    pub fleet: Fleet,
}

/// Flags of the fleet comparison.
#[derive(Debug, Args)]
pub struct Fleet {
    /// Compare the offers to these devices before and after the change. FILE is CSV with a header (device, product, release, bundle,
    /// version, tags, attr.NAME, ...) or one JSON check request per line. Without FILE, all registered devices are used
    #[arg(long, value_name = "FILE", num_args = 0..=1)]
    #[expect(clippy::option_option, reason = "the flag is optional, and so is its value")]
    pub devices: Option<Option<PathBuf>>,
    /// Encoding of the device list unless it is UTF-8 or UTF-16, e.g. windows-1252
    #[arg(long, value_name = "NAME")]
    pub encoding: Option<String>,
    /// Product of the registered devices to compare, or of those in FILE that specify none
    #[arg(long, value_name = "PRODUCT")]
    pub product: Option<String>,
    /// Installed release of devices that specify none [default: what each device last reported]
    #[arg(long, value_name = "RELEASE")]
    pub on: Option<String>,
    /// Treat this draft as published in the comparison (repeatable)
    #[arg(long, value_name = "RELEASE")]
    pub publish: Vec<String>,
    /// Compare at this time (RFC 3339), e.g. to preview a ramp
    #[arg(long, value_name = "INSTANT")]
    pub at: Option<String>,
}

#[derive(Debug, Args)]
pub struct Export {
    /// Export the cohort's releases as a Sparkle appcast, as far as that format can express them
    #[arg(long, requires_all = ["product", "cohort"])]
    pub appcast: bool,
    /// Export only this product
    #[arg(long)]
    pub product: Option<String>,
    /// Cohort to export as the default channel
    #[arg(long, requires = "appcast")]
    pub cohort: Option<String>,
    /// Also export the cohorts that follow it, as channels named after them
    #[arg(long, requires = "appcast")]
    pub channels: bool,
}

#[derive(Debug, Args)]
pub struct Get {
    /// Object kind: product, cohort, bundle, release, policy, device, hold, override, exclusion, attestation or failure
    pub kind: String,
    /// Object ID; omit it to list all. Cohorts and devices also accept PRODUCT/ID
    pub id: Option<String>,
    /// Filter by product; ID is then taken literally
    #[arg(long, value_name = "PRODUCT")]
    pub product: Option<String>,
    /// Read consistency
    #[arg(long, value_enum, default_value_t = Consistency::Linearizable)]
    pub consistency: Consistency,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Consistency {
    /// Includes every write that was acknowledged before the read
    Linearizable,
    /// Reads one node's local state, which may be stale
    Local,
}

#[derive(Debug, Args)]
pub struct ObjectName {
    /// Object kind
    pub kind: String,
    /// Object ID; cohorts and devices also accept PRODUCT/ID
    pub id: String,
    /// Product of the cohort or device; ID is then taken literally
    #[arg(long, value_name = "PRODUCT")]
    pub product: Option<String>,
}

#[derive(Debug, Args)]
pub struct Delete {
    #[command(flatten)]
    pub object: ObjectName,
    /// Require this revision of the object (compare-and-set)
    #[arg(long, value_name = "N")]
    pub expected_version: Option<u64>,
    /// Delete a product with all of its objects and its fleet state; needs the admin role
    #[arg(long)]
    pub cascade: bool,
    /// Skip the confirmation of --cascade; implied without a terminal
    #[arg(long)]
    pub yes: bool,
    #[command(flatten)]
    pub request: RequestId,
}

#[derive(Debug, Args)]
pub struct Check {
    /// Product ID; optional if there is only one
    #[arg(long)]
    pub product: Option<String>,
    /// Device key. Without other device flags, its last reported state is used
    #[arg(long)]
    pub device: Option<String>,
    /// Installed release
    #[arg(long)]
    pub release: Option<String>,
    /// Installed bundle
    #[arg(long)]
    pub bundle: Option<String>,
    /// Installed version
    #[arg(long)]
    pub version: Option<String>,
    /// Device attribute (repeatable)
    #[arg(long = "attr", value_name = "KEY=VALUE")]
    pub attributes: Vec<String>,
    /// Device tag (repeatable)
    #[arg(long = "tag", value_name = "TAG")]
    pub tags: Vec<String>,
    /// Security epoch of the device
    #[arg(long)]
    pub security_epoch: Option<u64>,
    /// Check as if the user had requested the update
    #[arg(long)]
    pub interactive: bool,
    /// Show each candidate release and why it was rejected
    #[arg(long)]
    pub explain: bool,
    /// Evaluate at this time (RFC 3339) instead of now
    #[arg(long, value_name = "INSTANT")]
    pub at: Option<String>,
}

#[derive(Debug, Args)]
pub struct Test {
    /// Test file, or a directory to search recursively
    #[arg(required = true, value_name = "FILE|DIR")]
    pub files: Vec<PathBuf>,
    /// Also write a JUnit XML report
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
    /// Print every step and controller action
    #[arg(short, long)]
    pub verbose: bool,
}

#[derive(Debug, Args)]
pub struct Explain {
    /// Object kind, field (e.g. policy.stages.gate), code or runbook page; omit it to list all topics
    pub topic: Option<String>,
}

#[derive(Debug, Subcommand)]
pub enum Cluster {
    /// Bootstrap a cluster from running, uninitialized nodes
    Init {
        /// Peer addresses of the initial voters
        #[arg(required = true, value_name = "HOST:PORT")]
        peers: Vec<String>,
    },
    /// Add a running node as a learner, and promote it to voter once it has caught up
    Join {
        /// Peer address of the node
        #[arg(value_name = "HOST:PORT")]
        peer: String,
    },
    /// Add a running node as a non-voting read replica
    AddLearner {
        /// Peer address of the node
        #[arg(value_name = "HOST:PORT")]
        peer: String,
    },
    /// Promote a learner that has caught up to voter
    Promote {
        /// Node ID
        node: u64,
    },
    /// Remove a node permanently; its ID cannot be reused
    Remove {
        /// Node ID
        node: u64,
    },
    /// Show the state of every node
    Status,
    /// Transfer leadership to another node
    TransferLeader {
        /// ID of the new leader; defaults to the most up-to-date follower
        #[arg(long)]
        to: Option<u64>,
    },
    /// Take a node out of load balancing before maintenance: it fails /readyz and gives up leadership until it restarts
    Drain {
        /// Node ID
        node: u64,
        /// Put the node back into service
        #[arg(long)]
        undo: bool,
    },
    /// Show or change cluster-wide settings
    Settings {
        /// Settings to change
        #[arg(value_name = "KEY=VALUE")]
        changes: Vec<String>,
    },
    /// Show webhook receivers and delivery status
    Webhooks,
    /// Check that all nodes have the same catalog and fleet state; waits up to --timeout for starting nodes
    Verify,
    /// Take an online backup of the configuration, the audit log, the fleet state and the uploaded files
    Backup(Backup),
    /// Restore a backup into a stopped node, which becomes the only voter of a new epoch, with all products frozen and all rollouts paused
    Restore(Restore),
    /// Upload files that a running cluster has lost, from a backup
    RestoreFiles {
        /// A backup, its directory, or the data directory of a former node
        #[arg(value_name = "FILE|DIR")]
        from: PathBuf,
    },
    /// Recover from permanent quorum loss, using the data of one surviving node
    Recover(Recover),
    /// Print the key that decrypts the cluster's private keys in its backups. Keep it apart from them
    RecoveryKey,
    /// Replace the nodes' signing key and the CA of the peer port; copies of ca.pem stay valid
    RotateKeys {
        /// Also replace the root CA, because a node's keys may be compromised. Devices then need the new ca.pem
        #[arg(long)]
        compromised: bool,
    },
    /// Create an admin token without having one: run it as root on a majority of the nodes, within an hour
    GrantAdmin(setup::GrantAdmin),
    /// Manage API tokens
    #[command(subcommand)]
    Token(Token),
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::Cli;

    #[test]
    fn no_argument_shadows_a_global_flag() {
        Cli::command().debug_assert();
        for_each(&mut Cli::command(), &|command| {
            let ids: Vec<&str> = command.get_arguments().map(|argument| argument.get_id().as_str()).collect();
            for id in ["endpoint", "output", "token_file", "cert", "key", "ca", "timeout"] {
                // clap adds the global flags later. The agent defines its own TLS flags, which accept either position.
                let is_agent = ids.contains(&"upstream") && ids.contains(&"is_run");
                let is_own = command.get_name() == "tidegate" || ["ca", "cert", "key"].contains(&id) && is_agent;
                assert!(is_own || !ids.contains(&id), "{}: {id}", command.get_name());
            }
        });
    }

    #[test]
    fn every_command_lists_connection_flags_under_their_own_heading() {
        let mut cli = Cli::command().disable_help_subcommand(true);
        cli.build();
        for_each(&mut cli, &|command| {
            let help = command.clone().render_help().to_string();
            let (_, rest) = help.split_once("\nConnection options:\n").expect(&help);
            let section = rest.lines().take_while(|line| line.is_empty() || line.starts_with(' '));
            let flags = section.filter_map(|line| line.split_whitespace().next()).filter(|word| word.starts_with('-'));
            let mut expected = vec!["--context", "--endpoint", "--token-file", "--cert", "--key", "--ca", "--timeout"];
            // The agent has TLS flags of its own, for its upstreams.
            expected.retain(|flag| !["--ca", "--cert", "--key"].contains(flag) || !help.contains("Usage: tidegate agent"));
            assert_eq!(flags.collect::<Vec<_>>(), expected, "{help}");
        });
    }

    fn for_each(command: &mut clap::Command, check: &dyn Fn(&clap::Command)) {
        check(command);
        command.get_subcommands_mut().for_each(|command| for_each(command, check));
    }
}
