//! Why a node fails to start, or stops.

use std::path::PathBuf;

use tidegate_consensus::{Fault, StartError};
use tidegate_platform::TlsError;
use tidegate_process::{BindError, CupKeyError, ListenerFailure};
use tidegate_store::journal::JournalError;
use tidegate_webhooks::FileError;

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartFailure {
    /// A certificate cannot be used.
    #[error("cannot use the certificates of the {listener} listener")]
    Tls {
        /// Which listener.
        listener: &'static str,
        /// The cause.
        #[source]
        source: Box<TlsError>,
    },
    /// An address cannot be bound.
    #[error(transparent)]
    Listen(#[from] BindError),
    /// The data directory cannot be used.
    #[error("cannot use the data directory {}", dir.display())]
    DataDir {
        /// The directory.
        dir: PathBuf,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// The file with the receivers of webhooks cannot be used.
    #[error("cannot use webhooks.file")]
    Webhooks(#[from] FileError),
    /// A key for signing Omaha responses cannot be used.
    #[error("cannot use protocols.cup_keys")]
    CupKey(#[from] CupKeyError),
    /// Another process has locked the data directory.
    #[error("the data directory {} is in use by another process", dir.display())]
    InUse {
        /// The directory.
        dir: PathBuf,
    },
    /// A Raft thread cannot be spawned.
    #[error("cannot start a Raft thread")]
    Thread(#[source] std::io::Error),
    /// Not even an empty journal can be opened.
    #[error("cannot open the journal")]
    Journal(#[from] JournalError),
    /// The storage of hosted files cannot be used.
    #[error(transparent)]
    Payloads(#[from] tidegate_payloads::OpenError),
    /// Consensus did not start.
    #[error("cannot start consensus")]
    Consensus(#[from] StartError),
}

/// Why a running node stopped. The process must exit with an error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// The configuration's Raft group failed.
    #[error(transparent)]
    Consensus(#[from] Fault),
    /// The event log failed.
    #[error("event log: {0}")]
    EventLog(#[source] Fault),
    /// The log contains an entry that this build cannot apply.
    #[error("{reason}")]
    UnsupportedEntry {
        /// Which entry, and why.
        reason: String,
    },
    /// A listener failed permanently.
    #[error(transparent)]
    Listener(#[from] ListenerFailure),
}
