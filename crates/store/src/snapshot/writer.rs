//! Writes a snapshot record by record into a temporary file; only [`Snapshots::finish`](super::Snapshots::finish) gives it its name.

use super::format;
use crate::fault::Fault;
use crate::files::{OpenFile, Temporary};
use crate::limits::{SNAPSHOT_BUFFER_BYTES, SNAPSHOT_SYNC_BYTES};
use crate::sha256::Sha256;

/// A snapshot being built. Dropped before [`Snapshots::finish`](super::Snapshots::finish), it leaves nothing.
#[derive(Debug)]
pub struct SnapshotWriter {
    temporary: Temporary,
    buffer: Vec<u8>,
    flushed: u64,
    count: u64,
    hash: Sha256,
}

impl SnapshotWriter {
    pub(crate) fn begin(temporary: Temporary, header: Vec<u8>) -> Self {
        Self { temporary, buffer: header, flushed: 0, count: 0, hash: Sha256::new() }
    }

    /// Adds a record. `TooLarge` beyond `limits::SNAPSHOT_RECORD_BYTES_MAX`; `Full` if the disk is.
    pub fn record(&mut self, payload: &[u8]) -> Result<(), Fault> {
        format::put_record(&mut self.buffer, "snapshot record", payload)?;
        self.count += 1;
        if self.buffer.len() >= SNAPSHOT_BUFFER_BYTES { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> Result<(), Fault> {
        self.hash.update(&self.buffer);
        append(&self.temporary.file, self.flushed, &self.buffer)?;
        self.flushed += self.buffer.len() as u64;
        self.buffer.clear();
        Ok(())
    }

    /// Writes the remaining records and the trailer.
    pub(crate) fn end(mut self) -> Result<Temporary, Fault> {
        self.flush()?;
        append(&self.temporary.file, self.flushed, &format::encode_trailer(self.count, &self.hash.finish()))?;
        Ok(self.temporary)
    }
}

/// Writes at the `end` of a snapshot file, and syncs it every [`SNAPSHOT_SYNC_BYTES`].
pub(super) fn append(file: &OpenFile, end: u64, bytes: &[u8]) -> Result<(), Fault> {
    file.write_at(end, bytes)?;
    if end % SNAPSHOT_SYNC_BYTES + bytes.len() as u64 >= SNAPSHOT_SYNC_BYTES { file.sync() } else { Ok(()) }
}
