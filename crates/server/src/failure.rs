//! Why a node does not start, or cannot go on.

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
        /// What is wrong with them.
        #[source]
        source: Box<TlsError>,
    },
    /// An address cannot be bound.
    #[error(transparent)]
    Listen(#[from] BindError),
    /// The data folder cannot be used.
    #[error("cannot use the data folder {}", folder.display())]
    Folder {
        /// The folder.
        folder: PathBuf,
        /// What the system said.
        #[source]
        source: std::io::Error,
    },
    /// The file with the receivers of webhooks cannot be used.
    #[error("cannot use webhooks.file")]
    Webhooks(#[from] FileError),
    /// A key that answers are to be signed by cannot be used.
    #[error("cannot use protocols.cup_keys")]
    CupKey(#[from] CupKeyError),
    /// Another process has the data folder.
    #[error("the data folder {} is in use by another process", folder.display())]
    InUse {
        /// The folder.
        folder: PathBuf,
    },
    /// The system gives no thread for consensus.
    #[error("cannot start the thread of consensus")]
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

/// What made a running node stop. The process has to end with an error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// Consensus cannot go on.
    #[error(transparent)]
    Consensus(#[from] Fault),
    /// The event log cannot go on.
    #[error("event log: {0}")]
    EventLog(#[source] Fault),
    /// The log holds something that this build cannot carry out.
    #[error("{reason}")]
    NotUnderstood {
        /// What, naming the entry.
        reason: String,
    },
    /// A listener failed for good.
    #[error(transparent)]
    Listener(#[from] ListenerFailure),
}
