//! Backups: the state of the configuration, the journal and the state of the fleet, in a self-describing file.
//!
//! [`BackupEncoder`] produces the byte stream, [`BackupFile`] stores it atomically, and [`BackupReader`] reads it. The records
//! are those of snapshots, and opaque here.

mod file;
mod format;

use std::path::Path;

use tidegate_platform::{OpenMode, Vfs};

use crate::fault::Fault;
use crate::files::OpenFile;
use crate::records::RecordReader;
use crate::sha256::Sha256;
use crate::snapshot::format as records;

pub use file::BackupFile;
pub use format::BackupHeader;

/// Encodes a backup incrementally.
#[derive(Debug)]
pub struct BackupEncoder {
    ready: Vec<u8>,
    count: u64,
    hash: Sha256,
}

impl BackupEncoder {
    /// Encodes the header. `TooLarge` if the build name is too long.
    pub fn begin(header: &BackupHeader) -> Result<Self, Fault> {
        Ok(Self { ready: format::encode(header)?, count: 0, hash: Sha256::new() })
    }

    /// Adds a record. `TooLarge` beyond `limits::SNAPSHOT_RECORD_BYTES_MAX`.
    pub fn record(&mut self, payload: &[u8]) -> Result<(), Fault> {
        records::put_record(&mut self.ready, "backup record", payload)?;
        self.count += 1;
        Ok(())
    }

    /// Ends the records of the configuration, and then those of the journal. None of them may be empty.
    pub fn end_section(&mut self) -> Result<(), Fault> {
        self.record(&[])
    }

    /// Number of buffered bytes.
    #[must_use]
    pub fn ready_bytes(&self) -> usize {
        self.ready.len()
    }

    /// Drains the buffer.
    #[must_use]
    pub fn take(&mut self) -> Vec<u8> {
        self.hash.update(&self.ready);
        std::mem::take(&mut self.ready)
    }

    /// Ends the backup: the last bytes, with its trailer.
    #[must_use]
    pub fn finish(mut self) -> Vec<u8> {
        let mut last = self.take();
        last.extend(records::encode_trailer(self.count, &self.hash.finish()));
        last
    }
}

/// Reads a backup.
pub type BackupReader = RecordReader<BackupHeader>;

impl BackupReader {
    /// Opens a backup. Fails with `Io`, with `Damaged` for a bad header, or with `Format` if a newer build wrote it.
    pub fn open(vfs: &dyn Vfs, path: &Path) -> Result<Self, Fault> {
        Self::after_header(OpenFile::open(vfs, path, OpenMode::Read)?, format::FIXED, format::rest, format::decode)
    }

    /// The records of the configuration. Those of the [journal](Self::journal) follow.
    pub fn configuration(&mut self) -> impl Iterator<Item = Result<Vec<u8>, Fault>> {
        let has_end = self.header().has_journal || self.header().has_fleet_state;
        self.take_while(move |record| !(has_end && record.as_ref().is_ok_and(Vec::is_empty)))
    }

    /// The records of the journal, if the backup has one. After them, the reader itself yields those of the fleet state.
    pub fn journal(&mut self) -> impl Iterator<Item = Result<Vec<u8>, Fault>> {
        let section = self.header().has_journal.then_some(self);
        section.into_iter().flatten().take_while(|record| !record.as_ref().is_ok_and(Vec::is_empty))
    }
}
