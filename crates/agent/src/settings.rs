//! What an agent is told when it is started.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use http::Uri;

use crate::answer::Target;
use crate::download::Payload;
use crate::machine::Rules;

/// See the module text.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Folder that the agent keeps everything in.
    pub folder: PathBuf,
    /// Id of the product.
    pub product: String,
    /// Device key; else one is drawn and kept.
    pub device: Option<String>,
    /// File with the token of the device or its product.
    pub device_token_file: Option<PathBuf>,
    /// Device listeners of nodes or edges, tried in turn.
    pub upstreams: Vec<Uri>,
    /// Attributes of the device.
    pub attributes: BTreeMap<String, String>,
    /// Tags of the device.
    pub tags: Vec<String>,
    /// What the device runs before the agent has installed anything.
    pub runs: Target,
    /// What decisions go by.
    pub rules: Rules,
    /// What installing means.
    pub job: Job,
    /// How the agent finds out that it works.
    pub health: Health,
    /// How long a program may take to end after it was asked to.
    pub grace: Duration,
    /// Whether the file of an installed release is kept although it is not needed any more: the next one may come as the difference to it.
    pub keeps_file: bool,
    /// Whether files are shared with other devices of the site, and how.
    pub sharing: Option<Sharing>,
    /// PEM file of the authorities that servers have to be certified by; else those of the system.
    pub authority: Option<PathBuf>,
}

/// How files are shared with other devices of the same site.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sharing {
    /// Name of the site; devices elsewhere have another one.
    pub site: String,
    /// Where this device serves others, as they reach it.
    pub address: SocketAddr,
    /// Smallest file that others are asked for.
    pub bytes_min: u64,
}

/// What installing means.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Job {
    /// The agent runs the payload.
    Service {
        /// The program in it, if it is an archive.
        entry: Option<PathBuf>,
        /// What the program is called with.
        arguments: Vec<OsString>,
    },
    /// A line for the shell installs the file.
    Hook {
        /// The line.
        command: String,
    },
}

impl Job {
    /// What a downloaded file becomes.
    #[must_use]
    pub fn payload(&self) -> Payload {
        match self {
            Self::Service { entry: Some(entry), .. } => Payload::Archive(entry.clone()),
            Self::Service { entry: None, .. } => Payload::Program,
            Self::Hook { .. } => Payload::File,
        }
    }
}

/// How the agent finds out that something works.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Health {
    /// A line for the shell that ends with exit code 0.
    Command(String),
    /// A port of this machine that accepts a connection.
    Port(u16),
    /// Service mode: it is still there after this time. Hook mode: somebody says so.
    Alive(Duration),
}
