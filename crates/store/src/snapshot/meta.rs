//! Metadata of a stored snapshot.

use std::path::{Path, PathBuf};

use bytes::Bytes;

use crate::log::LogId;

/// One snapshot on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotMeta {
    /// Epoch of the cluster when it was taken.
    pub epoch: u64,
    /// Last entry whose effect it contains.
    pub last: Option<LogId>,
    /// The membership at that entry, opaque here.
    pub membership: Bytes,
    /// Length of the file, in bytes.
    pub bytes: u64,
    pub(super) path: PathBuf,
}

impl SnapshotMeta {
    /// A name for this snapshot, the same on every node that has it.
    #[must_use]
    pub fn name(&self) -> String {
        name_of(self.last)
    }

    /// Its path, for messages.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn order(&self) -> Option<(u64, u64, u64)> {
        self.last.map(|last| (last.index, last.term, last.node))
    }
}

pub(super) fn name_of(last: Option<LogId>) -> String {
    match last {
        Some(last) => format!("{:020}-{:020}-{:020}", last.index, last.term, last.node),
        // Sorts before every digit.
        None => "+none".to_owned(),
    }
}
