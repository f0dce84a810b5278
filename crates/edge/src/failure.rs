//! Why an edge does not start.

use std::io;

use tidegate_platform::TlsError;
use tidegate_process::{BindError, CupKeyError};

use crate::config::Problem;
use crate::copy::CopyError;

/// Why an edge does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartFailure {
    /// Settings break rules; all of them.
    #[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
    Config(Vec<Problem>),
    /// Certificates of a listener cannot be used.
    #[error("TLS of the {listener} listener cannot be set up")]
    Tls {
        /// Which listener.
        listener: &'static str,
        /// Why.
        source: Box<TlsError>,
    },
    /// A key that answers are to be signed by cannot be used.
    #[error(transparent)]
    CupKey(#[from] CupKeyError),
    /// An address cannot be bound.
    #[error(transparent)]
    Listen(#[from] BindError),
    /// The disk copy cannot be read, nor set aside.
    #[error(transparent)]
    Copy(#[from] CopyError),
    /// The folder with the files of bundles cannot be used.
    #[error("cannot open the files of bundles")]
    PieceCache(#[from] tidegate_store::Fault),
    /// The folder cannot be locked.
    #[error("folder {folder} cannot be locked")]
    Lock {
        /// The folder.
        folder: String,
        /// What the system said.
        source: io::Error,
    },
    /// Another process has the folder.
    #[error("folder {folder} is in use by another process")]
    InUse {
        /// The folder.
        folder: String,
    },
}
