//! Why an edge does not start.

use std::io;

use tidegate_platform::TlsError;
use tidegate_process::{BindError, CupKeyError};

use crate::config::Problem;
use crate::copy::CopyError;

/// Why an edge does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartFailure {
    /// Invalid settings.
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
    /// A CUP signing key is unusable.
    #[error(transparent)]
    CupKey(#[from] CupKeyError),
    /// An address cannot be bound.
    #[error(transparent)]
    Listen(#[from] BindError),
    /// The disk copy can be neither read nor renamed.
    #[error(transparent)]
    Copy(#[from] CopyError),
    /// The file cache cannot be opened.
    #[error("cannot open the file cache")]
    PieceCache(#[from] tidegate_store::Fault),
    /// The data directory cannot be locked.
    #[error("cannot lock directory {directory}")]
    Lock {
        /// The directory.
        directory: String,
        /// The cause.
        source: io::Error,
    },
    /// Another process has locked the data directory.
    #[error("directory {directory} is in use by another process")]
    InUse {
        /// The directory.
        directory: String,
    },
}
