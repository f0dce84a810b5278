//! Start-up errors that nodes and edges share.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use tidegate_platform::TlsError;

/// Why a process cannot set up its data directory or its listeners.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    /// The data directory cannot be created or locked.
    #[error("cannot use the data directory {}", .0.display())]
    DataDir(PathBuf, #[source] io::Error),
    /// Another process has locked the data directory.
    #[error("the data directory {} is in use by another process", .0.display())]
    InUse(PathBuf),
    /// The certificates of this listener cannot be used.
    #[error("cannot use the certificates of the {0} listener")]
    Tls(&'static str, #[source] Box<TlsError>),
    /// The address of this listener cannot be bound.
    #[error("cannot listen at {1} for {0}")]
    Bind(&'static str, SocketAddr, #[source] io::Error),
}
