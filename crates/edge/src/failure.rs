//! Why an edge does not start.

use tidegate_process::{CupKeyError, SetupError};

use crate::config::Problem;
use crate::copy::CopyError;

/// Why an edge does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartFailure {
    /// Invalid settings.
    #[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
    Config(Vec<Problem>),
    /// The data directory or a listener cannot be set up.
    #[error(transparent)]
    Setup(#[from] SetupError),
    /// A CUP signing key is unusable.
    #[error(transparent)]
    CupKey(#[from] CupKeyError),
    /// The disk copy can be neither read nor renamed.
    #[error(transparent)]
    Copy(#[from] CopyError),
    /// The file cache cannot be opened.
    #[error("cannot open the file cache")]
    PieceCache(#[from] tidegate_store::Fault),
}
