//! Fatal errors of a node.

/// A fatal error. It is logged once; the node must be restarted, because the state on disk is uncertain.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The log or a snapshot file failed.
    #[error("storage failed: {reason}")]
    Storage {
        /// What failed, naming file and place.
        reason: String,
    },
    /// A log write took longer than [`DISK_STALL_MAX`](crate::limits::DISK_STALL_MAX).
    #[error("the disk did not finish a write for {stalled_ms} ms")]
    DiskStalled {
        /// How long the write had been waiting.
        stalled_ms: u64,
    },
    /// A task of the node panicked: a defect.
    #[error("a task of the node panicked")]
    Panicked,
    /// The peer listener ended.
    #[error("the peer listener failed: {reason}")]
    Listener {
        /// The I/O error.
        reason: String,
    },
}
