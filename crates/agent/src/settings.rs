//! The agent's configuration.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use tidegate_http::Url;

use crate::machine::Rules;
use crate::messages::Target;

/// Validated settings of one service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The data directory.
    pub dir: PathBuf,
    /// Id of the product.
    pub product: String,
    /// Device key; generated and stored if absent.
    pub device: Option<String>,
    /// File with the token of the device or its product.
    pub device_token_file: Option<PathBuf>,
    /// The file of the token with which the agent obtains a credential.
    pub enrol_token_file: Option<PathBuf>,
    /// The pinned TUF root.
    pub root: Option<PathBuf>,
    /// Device listeners of nodes or edges, tried in turn.
    pub upstreams: Vec<Url>,
    /// Attributes of the device.
    pub attributes: BTreeMap<String, String>,
    /// Tags of the device.
    pub tags: Vec<String>,
    /// What the device runs before the agent has installed anything.
    pub runs: Target,
    /// Parameters of the state machine.
    pub rules: Rules,
    /// How updates are installed.
    pub job: Job,
    /// The health check.
    pub health: Health,
    /// Time limit of one probe.
    pub health_timeout: Duration,
    /// Time limit of the install command.
    pub install_within: Duration,
    /// Time between SIGTERM and SIGKILL.
    pub grace: Duration,
    /// Whether the installed file is retained as the base for the next delta.
    pub keeps_file: bool,
    /// Peer-to-peer sharing, if enabled.
    pub sharing: Option<Sharing>,
    /// PEM file of trusted CAs; by default the system's.
    pub ca: Option<PathBuf>,
}

/// How files are shared with other devices of the same site.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sharing {
    /// Name of the site.
    pub site: String,
    /// The address at which peers reach this device.
    pub address: SocketAddr,
    /// Smallest file that is requested from peers.
    pub bytes_min: u64,
}

/// How updates are installed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Job {
    /// The agent runs the payload.
    Service {
        /// The executable, if the payload is an archive.
        entry: Option<PathBuf>,
        /// Its arguments.
        arguments: Vec<OsString>,
    },
    /// A shell command installs the file.
    Hook {
        /// The command.
        command: String,
    },
}

impl Job {
    /// How a downloaded file is prepared.
    #[must_use]
    pub fn payload(&self) -> Payload {
        match self {
            Self::Service { entry: Some(entry), .. } => Payload::Archive(entry.clone()),
            Self::Service { entry: None, .. } => Payload::Executable,
            Self::Hook { .. } => Payload::File,
        }
    }
}

/// How a downloaded file is prepared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Payload {
    /// Passed unchanged to the install command.
    File,
    /// Made executable.
    Executable,
    /// Unpacked; the path names the executable in it.
    Archive(PathBuf),
}

/// A health check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Health {
    /// A shell command exits with 0.
    Command(String),
    /// A local port accepts a connection.
    Port(u16),
    /// There is no probe; see [`Rules::alive_ms`]. In hook mode, only `confirm` counts.
    None,
}
