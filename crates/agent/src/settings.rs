//! The agent's configuration.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use sha2::{Digest as _, Sha256};
use tidegate_http::Url;

use crate::machine::Rules;
use crate::messages::Target;
pub use crate::process::User;

/// Tells an agent that a launcher has started it, and names the file that it creates once an upstream has responded.
pub const CHECK_IN_VARIABLE: &str = "TIDEGATE_CHECK_IN_FILE";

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
    /// The account of the service and its health command; by default the agent's.
    pub user: Option<User>,
    /// Variables for the service and all commands.
    pub environment: BTreeMap<String, OsString>,
    /// See [`CHECK_IN_VARIABLE`].
    pub check_in_file: Option<PathBuf>,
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
    /// The client certificate.
    pub certificate: Option<tidegate_platform::KeyPair>,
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
    /// The payload is the agent itself, and this process its launcher.
    Agent {
        /// The binary that runs until a release is installed.
        built_in: PathBuf,
        /// The agent's arguments.
        arguments: Vec<OsString>,
        /// The agent's data directory.
        dir: PathBuf,
    },
}

impl Settings {
    /// A digest of what a payload is started with. One that was started otherwise is restarted, not adopted. Later agents compare
    /// it, so a change to its input restarts every service once.
    #[must_use]
    pub fn launch_digest(&self) -> String {
        let (entry, arguments) = match &self.job {
            Job::Service { entry, arguments } => (entry.clone(), arguments.as_slice()),
            Job::Agent { arguments, .. } => (None, arguments.as_slice()),
            Job::Hook { .. } => (None, [].as_slice()),
        };
        let user = self.user.as_ref().map(|user| format!("{}:{}", user.uid, user.gid)).unwrap_or_default();
        let head = [entry.unwrap_or_default().into_os_string(), user.into(), arguments.len().to_string().into()];
        let variables = self.environment.iter().flat_map(|(name, value)| [name.into(), value.clone()]);
        let mut digest = Sha256::new();
        for part in head.into_iter().chain(arguments.iter().cloned()).chain(variables) {
            digest.update(part.as_encoded_bytes());
            digest.update([0]);
        }
        hex::encode(digest.finalize())
    }
}

impl Job {
    /// How a downloaded file is prepared.
    #[must_use]
    pub fn payload(&self) -> Payload {
        match self {
            Self::Service { entry: Some(entry), .. } => Payload::Archive(entry.clone()),
            Self::Service { entry: None, .. } | Self::Agent { .. } => Payload::Executable,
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
    /// The launched agent has created this file.
    CheckIn(PathBuf),
    /// There is no probe; see [`Rules::alive_ms`]. After a reboot in hook mode, only `confirm` counts.
    None,
}
