//! Local storage errors. A [`Fault`] is never replicated. It stops the node, except [`Fault::Full`] during a snapshot.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A storage failure, cloned to every affected operation.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Fault {
    /// The operating system failed an operation. Never retried: after a failed sync nothing is known about the bytes.
    #[error("{operation} {} failed: {source}", path.display())]
    Io {
        /// The failed operation.
        operation: &'static str,
        /// On which file or directory.
        path: PathBuf,
        /// The OS error.
        #[source]
        source: Arc<io::Error>,
    },
    /// The disk is full. Existing data is intact.
    #[error("no disk space for {}: {reason}", path.display())]
    Full {
        /// The file that could not grow, or the directory in which none could be made.
        path: PathBuf,
        /// The OS error.
        reason: String,
    },
    /// Durable data is corrupt.
    #[error("{} is damaged at offset {offset}: {damage}", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// Byte offset of the first bad record.
        offset: u64,
        /// The kind of corruption.
        damage: Damage,
    },
    /// The file was written by a build whose format this one does not read.
    #[error("{} has format {found}, this build reads up to {supported}", path.display())]
    Format {
        /// The file.
        path: PathBuf,
        /// Format number in the file.
        found: u32,
        /// Highest format number that this build reads.
        supported: u32,
    },
    /// The file belongs to another cluster, node, store or group.
    #[error("{} belongs to {field} {found}, this node is {field} {expected}", path.display())]
    Foreign {
        /// The file.
        path: PathBuf,
        /// Which part of the identity differs.
        field: &'static str,
        /// The value in the file.
        found: String,
        /// This node's value.
        expected: String,
    },
    /// Another process holds the directory.
    #[error("{} is locked by another process", path.display())]
    Locked {
        /// The lock file.
        path: PathBuf,
    },
    /// The directory holds no store yet, or one already.
    #[error("{} holds {}", path.display(), if *is_initialized { "a store already" } else { "no store" })]
    Initialized {
        /// The directory.
        path: PathBuf,
        /// Whether it holds one.
        is_initialized: bool,
    },
    /// A file already exists and must not be overwritten.
    #[error("{} already exists", path.display())]
    Exists {
        /// The file.
        path: PathBuf,
    },
    /// A value is larger than its bound.
    #[error("{what} of {bytes} bytes exceeds {max}")]
    TooLarge {
        /// The kind of value.
        what: &'static str,
        /// Its size.
        bytes: u64,
        /// The bound.
        max: u64,
    },
    /// Received bytes did not follow the bytes before them.
    #[error("chunk at offset {found} does not follow the {expected} bytes received")]
    ChunkOrder {
        /// Bytes received so far.
        expected: u64,
        /// Offset of the chunk.
        found: u64,
    },
    /// The log's driver has stopped.
    #[error("the log was closed")]
    Closed,
}

/// A kind of corruption.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Damage {
    /// The header is invalid.
    #[error("bad header")]
    Header,
    /// A checksum mismatch in a record that a later record proves was durable.
    #[error("record {record} fails its checksum although it was durable")]
    Record {
        /// Number of the record in its file, from 0.
        record: u64,
    },
    /// An entry that is in the log cannot be read back.
    #[error("the record of entry {index} fails its checksum")]
    Entry {
        /// Its index.
        index: u64,
    },
    /// The checksum matches, but the content cannot be decoded.
    #[error("record {record} cannot be read")]
    Content {
        /// Number of the record in its file, from 0.
        record: u64,
    },
    /// A record is of a kind that this build does not know.
    #[error("record {record} has unknown kind {kind}")]
    Kind {
        /// Number of the record in its file, from 0.
        record: u64,
        /// The kind found.
        kind: u8,
    },
    /// An entry does not follow the one before it.
    #[error("record {record} holds entry {found} where entry {expected} must follow")]
    Order {
        /// Number of the record in its file, from 0.
        record: u64,
        /// The expected index.
        expected: u64,
        /// The actual index.
        found: u64,
    },
    /// A segment file is missing.
    #[error("segment {segment} is missing")]
    MissingSegment {
        /// Its sequence number.
        segment: u64,
    },
    /// Entries that were neither purged nor truncated are missing.
    #[error("entries {first} to {last} are missing")]
    MissingEntries {
        /// First missing index.
        first: u64,
        /// Last missing index.
        last: u64,
    },
    /// The file ends before its trailer.
    #[error("the file ends early")]
    Short,
    /// The trailer's count is not the number of records.
    #[error("trailer counts {expected} records, found {found}")]
    Count {
        /// The count in the trailer.
        expected: u64,
        /// The actual count.
        found: u64,
    },
    /// The trailer's hash is not the hash of the file.
    #[error("file hash mismatch")]
    Hash,
}

impl Fault {
    /// Classifies an I/O error. Quota and file-size limits count as a full disk: they also leave existing data intact.
    pub(crate) fn io(operation: &'static str, path: &Path, source: io::Error) -> Self {
        use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
        if matches!(source.kind(), StorageFull | QuotaExceeded | FileTooLarge) {
            return Self::Full { path: path.to_owned(), reason: source.to_string() };
        }
        Self::Io { operation, path: path.to_owned(), source: Arc::new(source) }
    }

    pub(crate) fn damaged(path: &Path, offset: u64, damage: Damage) -> Self {
        Self::Damaged { path: path.to_owned(), offset, damage }
    }

    /// Fails with `TooLarge` if `bytes` exceeds `max`.
    pub(crate) fn check_size(what: &'static str, bytes: u64, max: u64) -> Result<(), Self> {
        if bytes > max { Err(Self::TooLarge { what, bytes, max }) } else { Ok(()) }
    }

    /// Fails with `Foreign` unless a part of a file's identity has the expected value.
    pub(crate) fn check_owner<T: PartialEq + ToString>(
        path: &Path,
        field: &'static str,
        found: T,
        expected: T,
    ) -> Result<(), Self> {
        if found == expected {
            return Ok(());
        }
        Err(Self::Foreign { path: path.to_owned(), field, found: found.to_string(), expected: expected.to_string() })
    }

    /// Whether stored data is corrupt.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        matches!(self, Self::Damaged { .. })
    }

    /// Whether the disk is full.
    #[must_use]
    pub fn is_full(&self) -> bool {
        matches!(self, Self::Full { .. })
    }
}
