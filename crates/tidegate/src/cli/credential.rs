//! `credential`.

use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand};

#[derive(Debug, Subcommand)]
pub enum Credential {
    /// Create a token with which new devices obtain a credential and a device key from the cluster
    Enrol {
        #[command(flatten)]
        batch: Batch,
        /// The most devices that the batch may have, including those already enrolled
        #[arg(long, value_name = "N")]
        count: u64,
        /// When the token stops working: a duration or an RFC 3339 time
        #[arg(long, value_name = "WHEN", default_value = "7d")]
        expires: String,
        /// The new private file for the token. An earlier token of the batch stops working
        #[arg(long, value_name = "FILE")]
        secret_file: PathBuf,
    },
    /// Create one token for all devices of a product, for updaters such as SWUpdate and Mender
    Share {
        /// Product
        #[arg(long)]
        product: String,
        /// The new private file for the token. An earlier shared token stops working
        #[arg(long, value_name = "FILE")]
        secret_file: PathBuf,
    },
    /// Delete the enrolment token of a batch; enrolled devices keep their credentials
    Close(Batch),
    /// Accept the credentials that a key signs, or the certificates that a CA issues, e.g. that of a factory
    AddIssuer {
        /// File with an Ed25519 public or private key, or with the certificate of a CA in tls.device.client_ca (PEM)
        #[arg(required_unless_present = "nodes")]
        file: Option<PathBuf>,
        /// Accept the credentials that the nodes issue, as to joined agents
        #[arg(long, conflicts_with_all = ["file", "generate"])]
        nodes: bool,
        /// Product
        #[arg(long)]
        product: String,
        /// Create a private key in FILE, unless that exists
        #[arg(long)]
        generate: bool,
    },
    /// Sign credentials for device keys that you choose; needs no cluster. For one --device it prints the credential, else CSV
    #[command(group = ArgGroup::new("what").required(true).multiple(true).args(["devices", "from_file"]))]
    Issue {
        /// The issuer's private key
        #[arg(long, value_name = "FILE")]
        issuer_key: PathBuf,
        #[command(flatten)]
        batch: Batch,
        #[command(flatten)]
        keys: DeviceKeys,
    },
    /// Revoke the current credentials of devices, or those of a batch or an issuer for good
    #[command(group = ArgGroup::new("what").required(true).args(["devices", "from_file", "batch", "issuer"]))]
    Revoke {
        /// Product. Without it, devices are revoked in every product that has an issuer, and as joined machines
        #[arg(long, required_unless_present_any = ["devices", "from_file"])]
        product: Option<String>,
        #[command(flatten)]
        keys: DeviceKeys,
        /// A batch
        #[arg(long)]
        batch: Option<String>,
        /// An issuer: its key from `trust status`, or its key file
        #[arg(long, value_name = "KEY")]
        issuer: Option<String>,
        /// Skip the confirmation before refusing the known devices of a batch or an issuer; implied without a terminal
        #[arg(long, short)]
        yes: bool,
    },
    /// Remove the revocations of devices. Their old credentials work again, unless their batch or issuer is revoked
    #[command(group = ArgGroup::new("what").required(true).args(["devices", "from_file"]))]
    Reinstate {
        /// Product. Without it, every product that has an issuer
        #[arg(long)]
        product: Option<String>,
        #[command(flatten)]
        keys: DeviceKeys,
    },
}

#[derive(Debug, Args)]
pub struct Batch {
    /// Product
    #[arg(long)]
    pub product: String,
    /// A name for these credentials, by which they can be revoked together
    #[arg(long)]
    pub batch: String,
}

#[derive(Debug, Args)]
pub struct DeviceKeys {
    /// A device key (repeatable)
    #[arg(long = "device", value_name = "KEY")]
    pub devices: Vec<String>,
    /// File of device keys, one per line or as CSV
    #[arg(long, value_name = "FILE")]
    pub from_file: Option<PathBuf>,
}
