//! Why `join` fails.

use std::path::PathBuf;

use tidegate_platform::tls::PinError;

/// After any of these, the command can be repeated.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// The cluster's CA was not found.
    #[error("JOIN_REFUSED: cannot verify the cluster; if its device port has a certificate of another CA, pass that with --ca")]
    OtherCa(#[source] PinError),
    /// No upstream has completed a TLS handshake.
    #[error("cannot reach the cluster; check that --upstream is the device port of a node or edge, 7400 by default")]
    Unreachable(#[source] PinError),
    /// The cluster is unreachable, or refuses the token.
    #[error("JOIN_REFUSED: {0}")]
    Refused(String),
    /// The agent is already set up in another way.
    #[error("{} was not written by `join`; move it away, or add the service to it yourself", .0.display())]
    ForeignConfiguration(PathBuf),
    /// A file cannot be written.
    #[error("cannot write {}; `join` usually needs root", .0.display())]
    Write(PathBuf, #[source] std::io::Error),
    /// The unit does not start.
    #[error("the machine has joined, but the agent does not start; see `journalctl -u tidegate-agent`")]
    Start(#[source] std::io::Error),
}
