//! A node's on-disk storage, in terms of bytes and indexes.
//!
//! - [`data_dir`]: the directory of one node, its lock and its identity; start here, it opens the rest;
//! - [`log`]: the write-ahead log for Raft entries, vote and committed index;
//! - [`snapshot`]: snapshot files, written, verified, sent and received;
//! - [`backup`]: backup files, which leave the node;
//! - [`journal`]: history and audit rows, which grow and which neither apply nor decide reads;
//! - [`archive`]: numbered records with retention by size and age;
//! - [`pieces`]: content-addressed file storage;
//! - [`sorted`]: sorted rows that do not fit in memory.
//!
//! This crate must not know what the bytes mean: no openraft, no command, no catalog object. No type of the embedded
//! database shows in a signature. It opens no file past the seam (`tidegate_platform::Vfs`); only the embedded databases of
//! [`journal`] and [`sorted`] are exempt, and other nodes can refill them.
//!
//! Durability: once an operation's callback receives `Ok`, it survives a power loss. Corruption of acknowledged data is reported
//! and stops the node.

pub mod archive;
pub mod backup;
pub mod data_dir;
pub mod fault;
pub mod identity;
pub mod journal;
pub mod limits;
pub mod log;
pub mod pieces;
pub mod snapshot;
pub mod sorted;

mod files;
mod prelude;
mod records;
mod sabotage;
mod sha256;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

pub use archive::{Archive, ArchiveBounds, Block};
pub use backup::{BackupEncoder, BackupFile, BackupHeader, BackupReader};
pub use data_dir::DataDir;
pub use fault::{Damage, Fault};
pub use identity::{ClusterId, Identity, StoreUuid};
pub use journal::{Journal, JournalError};

pub use log::{Done, Log, LogId, LogOptions, LogRecord, LogState, LogStore, LogWriter, Op, OpError, Space};
pub use pieces::{ContentId, PieceList, PieceStore};
pub use records::RecordReader;
#[cfg(any(test, feature = "testing"))]
pub use sabotage::Sabotage;
pub use snapshot::{SnapshotHeader, SnapshotMeta, Snapshots};
pub use sorted::{IncomingStore, IsGarbage, Manifest, SortedFiles, SortedStore, SortedView};
