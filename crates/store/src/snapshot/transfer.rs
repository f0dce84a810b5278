//! Sends snapshot files verbatim, and receives them atomically.

use super::writer::append;
use crate::fault::Fault;
use crate::files::{OpenFile, Temporary};
use crate::limits::SNAPSHOT_INCOMING_BYTES_MAX;

/// The bytes of a snapshot, to be sent. They stay readable while this lives, even if the snapshot is removed.
#[derive(Clone, Debug)]
pub struct SnapshotBytes {
    pub(crate) file: OpenFile,
    pub(crate) len: u64,
}

impl SnapshotBytes {
    /// The size in bytes.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.len
    }

    /// Always false, since a snapshot has a header.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Up to `len_max` bytes from `offset` on; fewer at the end of the file, none past it.
    pub fn chunk(&self, offset: u64, len_max: usize) -> Result<Vec<u8>, Fault> {
        let len = self.len.saturating_sub(offset).min(len_max as u64);
        let mut bytes = vec![0; usize::try_from(len).expect("bounded by len_max")];
        self.file.read_at(offset, &mut bytes)?;
        Ok(bytes)
    }
}

/// A snapshot being received. Dropped before [`Snapshots::install`](super::Snapshots::install), it leaves nothing.
#[derive(Debug)]
pub struct Incoming {
    pub(super) temporary: Temporary,
    pub(super) received: u64,
}

impl Incoming {
    /// Bytes received so far.
    #[must_use]
    pub fn received(&self) -> u64 {
        self.received
    }

    /// Adds the bytes at `offset`, which must follow those before: `ChunkOrder` if not. `TooLarge` beyond
    /// `limits::SNAPSHOT_INCOMING_BYTES_MAX`; `Full` if the disk is.
    pub fn write(&mut self, offset: u64, bytes: &[u8]) -> Result<(), Fault> {
        if offset != self.received {
            return Err(Fault::ChunkOrder { expected: self.received, found: offset });
        }
        let end = offset.saturating_add(bytes.len() as u64);
        Fault::check_size("snapshot", end, SNAPSHOT_INCOMING_BYTES_MAX)?;
        append(&self.temporary.file, offset, bytes)?;
        self.received = end;
        Ok(())
    }

    /// Syncs the received bytes, to detect a full disk before the snapshot is relied on.
    pub fn sync(&self) -> Result<(), Fault> {
        self.temporary.file.sync()
    }
}
