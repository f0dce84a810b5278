//! `cluster token`, `login` and `login-rule`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

#[derive(Debug, Subcommand)]
pub enum Token {
    /// Create a token and print its secret, which is shown only once
    Create(CreateToken),
    /// Change the products, owner, expiry or role of a token; its secret stays valid
    Update {
        /// Token name
        name: String,
        /// New role
        #[arg(long)]
        role: Option<String>,
        #[command(flatten)]
        terms: Terms,
    },
    /// Write a new secret to a file and print its SHA-256, so that an admin can create your token without seeing it; needs no cluster
    Secret {
        /// The new private file
        file: PathBuf,
    },
    /// Revoke a token, or all tokens and logins of one person or pipeline
    Revoke {
        /// Token name
        #[arg(required_unless_present = "owner")]
        name: Option<String>,
        /// The owner, as in `cluster token list` or in the audit log
        #[arg(long, value_name = "NAME", conflicts_with = "name")]
        owner: Option<String>,
    },
    /// List tokens, without their secrets
    List,
}

#[derive(Debug, Args)]
pub struct CreateToken {
    /// Token name, which identifies the caller in the audit log
    pub name: String,
    /// Role: read, operate, admin, backup (may only take backups), or edge (may only run an edge)
    #[arg(long)]
    pub role: String,
    /// Write the secret to this new private file instead of printing it. Refuses an existing token without --replace
    #[arg(long, value_name = "FILE")]
    pub secret_file: Option<PathBuf>,
    /// Use the secret that its holder made with `cluster token secret`
    #[arg(long, value_name = "HASH", conflicts_with = "secret_file")]
    pub sha256: Option<String>,
    /// Replace an existing token, whose old secret stops working. Without this flag a terminal prompts, and a script gets a warning
    #[arg(long)]
    pub replace: bool,
    #[command(flatten)]
    pub terms: Terms,
}

// An existing token keeps what these flags do not set.
#[derive(Debug, Args)]
pub struct Terms {
    /// Limit it to these products (repeatable) [default for a new token: all, and the cluster]
    #[arg(long = "product", value_name = "PRODUCT", value_delimiter = ',')]
    pub products: Vec<String>,
    /// Remove the limit on products
    #[arg(long, conflicts_with = "products")]
    pub all_products: bool,
    /// The person who holds it. Only people approve changes, and all tokens of one name count as one
    #[arg(long, value_name = "NAME")]
    pub person: Option<String>,
    /// The machine or pipeline that holds it
    #[arg(long, value_name = "NAME", conflicts_with = "person")]
    pub machine: Option<String>,
    /// When it stops working: a duration such as 90d, an RFC 3339 time, or never [default for a new token: never]
    #[arg(long, value_name = "WHEN")]
    pub expires: Option<String>,
}

#[derive(Debug, Args)]
pub struct Login {
    /// For CI: exchange the job's ID token in this file, or - for standard input
    #[arg(long, value_name = "FILE")]
    pub jwt_file: Option<PathBuf>,
    /// The provider, if the cluster has several for people
    #[arg(long, value_name = "URL", conflicts_with = "jwt_file")]
    pub issuer: Option<String>,
    /// The login rule to use [default: the matching one with the highest role]
    #[arg(long, value_name = "NAME")]
    pub rule: Option<String>,
    /// Write the token to this file, for --token-file, and change no context [default: save it in a context]
    #[arg(long, value_name = "FILE")]
    pub secret_file: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub enum LoginRule {
    /// Create or replace a rule; replacing it ends its logins
    Set(SetLoginRule),
    /// Delete a rule and end its logins
    Delete {
        /// Rule name
        name: String,
    },
    /// List the rules
    List,
}

#[derive(Debug, Args)]
pub struct SetLoginRule {
    /// Rule name
    pub name: String,
    /// The provider's URL, as in the nodes' auth.providers file
    #[arg(long, value_name = "URL")]
    pub issuer: String,
    /// The required claim aud; for people, the client ID
    #[arg(long)]
    pub audience: String,
    /// A claim that must have or contain this exact value, e.g. groups=release or repository_id=42 (repeatable)
    #[arg(long = "claim", value_name = "NAME=VALUE", required = true)]
    pub claims: Vec<String>,
    /// Role: read, operate or admin
    #[arg(long)]
    pub role: String,
    /// Limit its tokens to these products (repeatable) [default: all, and the cluster]
    #[arg(long = "product", value_name = "PRODUCT", value_delimiter = ',')]
    pub products: Vec<String>,
    /// Who logs in by it. Only people approve changes
    #[arg(long = "for", value_name = "WHO", value_parser = ["people", "machines"])]
    pub owners: String,
    /// How long its tokens last, at most 1d [default: 8h for people, 15m for machines]
    #[arg(long, value_name = "TIME")]
    pub lifetime: Option<String>,
}
