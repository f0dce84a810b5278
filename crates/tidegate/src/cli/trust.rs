//! `trust`, `change`, and the flags for signing.

use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand};

#[derive(Debug, Subcommand)]
pub enum Trust {
    /// Show which guards are on
    Status {
        /// Also show this product's keys, enrolments, revocations and signed versions
        #[arg(long)]
        product: Option<String>,
    },
    /// Turn a guard on or off
    Set(SetTrust),
    /// Show or change whether a product is rolled back automatically, or without review
    Rollback(super::rollback::Settings),
    /// Create a product's signing keys and TUF repository. From then on, only signed bundles can be released
    Init(Roles),
    /// Sign a new root, which lasts 2 years and lists the nodes' current key, and optionally replace keys; needs the root and targets keys
    Rotate {
        #[command(flatten)]
        roles: Roles,
        /// Replace the keys of this role with new ones (repeatable)
        #[arg(long, value_name = "ROLE", value_parser = ["root", "targets"])]
        replace: Vec<String>,
    },
    /// Add a root holder's signature to the file from --draft; needs no cluster
    SignRoot(SignRoot),
    /// Upload the file from --draft, once enough root holders have signed it; needs the targets key
    PublishRoot {
        /// The signed draft
        file: PathBuf,
        #[command(flatten)]
        keys: Keys,
    },
    /// Sign the targets for another year, and upload what a restore has lost; needs the targets key
    Renew(Keys),
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("guard").required(true))]
pub struct SetTrust {
    /// Product
    #[arg(long, required_unless_present = "require_edge_role")]
    pub product: Option<String>,
    /// Whether changes that can cause an offer need two people. A second admin must approve this too
    #[arg(long, group = "guard", value_name = "STATE", value_parser = ["on", "off"])]
    pub review: Option<String>,
    /// What devices need a credential for: observe only counts those without one, reports guards gates, and all also guards checks and files
    #[arg(long, group = "guard", value_name = "MODE", value_parser = ["off", "observe", "reports", "all"])]
    pub device_identity: Option<String>,
    /// Delete the TUF repository. Agents with --root then install nothing
    #[arg(long, group = "guard", value_name = "STATE", value_parser = ["off"])]
    pub signing: Option<String>,
    /// For the cluster: whether only tokens of role edge may forward device reports
    #[arg(long, group = "guard", value_name = "STATE", value_parser = ["on", "off"], conflicts_with = "product")]
    pub require_edge_role: Option<String>,
    /// Skip the confirmation before refusing known devices; implied without a terminal
    #[arg(long, short)]
    pub yes: bool,
}

#[derive(Debug, Args)]
pub struct Keys {
    /// Product
    #[arg(long)]
    pub product: String,
    /// The product's key directory, with root.json and private keys
    #[arg(long, value_name = "DIR")]
    pub keys: PathBuf,
    #[command(flatten)]
    pub signers: Signers,
}

#[derive(Clone, Debug, Args)]
pub struct Signers {
    /// Shell command that signs its standard input with a key outside that directory, and prints the signature (repeatable)
    #[arg(long = "signer", value_name = "COMMAND")]
    pub commands: Vec<String>,
}

#[derive(Debug, Args)]
pub struct Roles {
    #[command(flatten)]
    pub keys: Keys,
    /// Number of root keys to generate [default: 1, or as many as before]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=16))]
    pub root_keys: Option<u8>,
    /// Number of root keys that must sign [default: 1, or as before]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=16))]
    pub root_threshold: Option<u8>,
    /// Use this public key for the root role instead of generating one (repeatable)
    #[arg(long, value_name = "FILE", conflicts_with = "root_keys")]
    pub root_public_key: Vec<PathBuf>,
    /// Use this public key for the targets role instead of generating one (repeatable)
    #[arg(long, value_name = "FILE")]
    pub targets_public_key: Vec<PathBuf>,
    /// Write the new root to this file instead of uploading it, for `trust sign-root` on other machines
    #[arg(long, value_name = "FILE")]
    pub draft: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub struct SignRoot {
    /// The draft, which is changed in place
    pub file: PathBuf,
    #[command(flatten)]
    pub keys: Keys,
    /// Skip the confirmation; implied without a terminal
    #[arg(long, short)]
    pub yes: bool,
}

#[derive(Clone, Debug, Args)]
pub struct Sign {
    /// Sign the files with the targets key in this directory from `trust init`
    #[arg(long, value_name = "DIR")]
    pub sign: Option<PathBuf>,
    #[command(flatten)]
    pub signers: Signers,
}

#[derive(Debug, Args)]
pub struct SignBundle {
    /// Version of the bundle
    #[arg(value_name = "VERSION")]
    pub number: String,
    #[command(flatten)]
    pub keys: Keys,
    /// Your own copy of each of its files that is not signed yet (repeatable)
    #[arg(long, value_name = "FILE")]
    pub file: Vec<PathBuf>,
    /// The versions that devices may go back to from it, or none [default: as signed before, or the three next lower signed versions]
    #[arg(long, value_name = "VERSION", value_delimiter = ',')]
    pub revert_to: Vec<String>,
    /// Confirms the bundle's security epoch [default: as signed before, or 0]
    #[arg(long, value_name = "N")]
    pub security_epoch: Option<u64>,
}

#[derive(Debug, Subcommand)]
pub enum Change {
    /// List the changes that await review
    List {
        /// Include recently approved, rejected and lapsed ones
        #[arg(long)]
        all: bool,
    },
    /// Show what a change does, and how many devices it reaches
    Show {
        /// Change ID
        id: u64,
    },
    /// Show changes and approve them. The second person's approval executes a change
    Approve {
        /// Change IDs
        #[arg(value_name = "ID", required = true)]
        ids: Vec<u64>,
        /// Skip the confirmation; implied without a terminal
        #[arg(long, short)]
        yes: bool,
    },
    /// Close a change without executing it
    Reject {
        /// Change ID
        id: u64,
    },
}
