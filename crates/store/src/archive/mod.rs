//! An archive of numbered records, with retention by size and age.
//!
//! Records arrive in opaque blocks, possibly out of order during a backfill; each contiguous run has its own files. The archive
//! is best-effort: unreadable records are logged, count as missing and can be appended again. It never prevents a node from
//! starting.
//!
//! Records can have keys, by which `search` finds their blocks. `rewrite` changes stored records, to erase them.
//!
//! Start with [`Archive`].

mod directory;
mod format;
mod index;
mod keys;
mod rewrite;
mod scrub_state;
mod search;
#[cfg(test)]
mod tests;
mod writer;

use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tidegate_platform::Vfs;

use self::directory::Directory;
pub use self::format::Block;
use self::index::Index;
pub use self::keys::{Key, KeyQuery, KeysOf};
pub use self::rewrite::Edit;
pub use self::scrub_state::ScrubState;
pub use self::search::Matches;
use self::writer::{UNPOISONED, Writers};
use crate::fault::Fault;
use crate::files::Files;
use crate::identity::ClusterId;
use crate::limits::{ARCHIVE_BLOCK_BYTES_MAX, ARCHIVE_FILE_BYTES_MAX, ARCHIVE_FILE_BYTES_MIN, ARCHIVE_FILES_TARGET};
use crate::sabotage::Build;

/// Retention limits. Beyond either one, the oldest files are removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ArchiveBounds {
    /// Bytes of all files, without their key files. Those may be missing, and must not make nodes retain different records.
    pub bytes_max: u64,
    /// Age of the last record in a file, which spans a day at most.
    pub age_max: Duration,
}

impl ArchiveBounds {
    /// The size at which a file is sealed.
    fn file_bytes(&self) -> u64 {
        (self.bytes_max / ARCHIVE_FILES_TARGET).clamp(ARCHIVE_FILE_BYTES_MIN, ARCHIVE_FILE_BYTES_MAX)
    }
}

/// An archive in a directory; safe for concurrent readers and writers.
#[derive(Debug)]
pub struct Archive {
    directory: Directory,
    bounds: ArchiveBounds,
    /// Held during a rewrite; locked first.
    rewriting: Mutex<()>,
    /// Locked before the index, and held while files are written.
    writers: Mutex<Writers>,
    /// Never held during I/O.
    index: Mutex<Index>,
}

impl Archive {
    /// Opens the archive in `path`. Errors are logged; it then starts empty or without the affected file.
    #[must_use]
    pub fn open(vfs: Arc<dyn Vfs>, path: &Path, cluster: ClusterId, bounds: ArchiveBounds) -> Self {
        let directory = Directory::new(Files::new(vfs, Build::default()), path, cluster);
        let index = directory.index().unwrap_or_else(|fault| {
            tracing::warn!(%fault, "cannot read the archive; starting empty");
            let mut index = Index::default();
            index.skipped = Some(fault);
            index
        });
        Self { directory, bounds, rewriting: Mutex::default(), writers: Mutex::default(), index: Mutex::new(index) }
    }

    /// Gives records keys, for [`search`](Self::search). Key files persist, so `keys_of` must be the same at every start.
    #[must_use]
    pub fn with_keys(mut self, keys_of: KeysOf) -> Self {
        self.directory.keys_of = Some(keys_of);
        self
    }

    fn index(&self) -> MutexGuard<'_, Index> {
        self.index.lock().expect(UNPOISONED)
    }

    fn writers(&self) -> MutexGuard<'_, Writers> {
        self.writers.lock().expect(UNPOISONED)
    }

    /// Appends a block unless its records exist. It survives a process crash, and a power loss after [`sync`](Self::sync).
    ///
    /// # Errors
    /// `Full` leaves the archive unchanged. After other faults, unsynced records may be missing.
    pub fn append(&self, block: &Block) -> Result<(), Fault> {
        Fault::check_size("block", block.body.len() as u64, ARCHIVE_BLOCK_BYTES_MAX as u64)?;
        let mut writers = self.writers();
        if block.count == 0 || self.index().first_missing(block.first..block.end()).is_none() {
            return Ok(());
        }
        let keys = self.directory.keys_of.map(|keys_of| keys_of(&block.body)).unwrap_or_default();
        writers.append(&self.directory, &self.index, &block.with_body(&block.body[..]), keys, self.bounds.file_bytes())?;
        while self.index().bytes() > self.bounds.bytes_max && self.remove_oldest(&mut writers) {}
        Ok(())
    }

    /// Syncs all appended blocks.
    ///
    /// # Errors
    /// Unsynced records may be lost.
    pub fn sync(&self) -> Result<(), Fault> {
        self.writers().sync(&self.directory, &self.index)
    }

    /// Reads contiguous blocks of one file, starting with the one that contains `from`: at least one, and up to `bytes_max`.
    /// Empty if the record is missing.
    ///
    /// # Errors
    /// The file cannot be read. If it is damaged, its records from there on count as missing now.
    pub fn read(&self, from: u64, bytes_max: usize) -> Result<Vec<Block>, Fault> {
        let _names = self.directory.hold_names();
        let Some(mut cursor) = self.index().find(from) else { return Ok(Vec::new()) };
        let mut blocks = Vec::new();
        let read = self.directory.read(&mut cursor, from, bytes_max, &mut blocks);
        let mut index = self.index();
        match read {
            Ok(()) => index.remember(&cursor),
            // It was removed meanwhile.
            Err(_) if !index.has(&cursor) => return Ok(Vec::new()),
            Err(fault) => {
                if fault.is_damage() {
                    index.cut(cursor.first, cursor.at, cursor.offset);
                }
                if blocks.is_empty() {
                    return Err(fault);
                }
                tracing::warn!(%fault, "a part of an archive cannot be read");
            }
        }
        Ok(blocks)
    }

    /// The first retained record at or after `number`.
    #[must_use]
    pub fn first_retained(&self, number: u64) -> Option<u64> {
        self.index().first_retained(number)
    }

    /// The first missing record in `numbers`.
    #[must_use]
    pub fn first_missing(&self, numbers: std::ops::Range<u64>) -> Option<u64> {
        self.index().first_missing(numbers)
    }

    /// Number after the last record; `None` if the archive is empty.
    #[must_use]
    pub fn end(&self) -> Option<u64> {
        self.index().end()
    }

    /// Bytes of all files.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.index().bytes()
    }

    /// The retention limits.
    #[must_use]
    pub fn bounds(&self) -> ArchiveBounds {
        self.bounds
    }

    /// Removes the files that have expired at `now_ms`.
    pub fn trim(&self, now_ms: i64) {
        let age_max = i64::try_from(self.bounds.age_max.as_millis()).unwrap_or(i64::MAX);
        let oldest_ms = now_ms.saturating_sub(age_max);
        let mut writers = self.writers();
        while self.index().oldest_at_ms().is_some_and(|at_ms| at_ms < oldest_ms) && self.remove_oldest(&mut writers) {}
    }

    /// Frees disk space by removing the oldest file; false if at most one is left.
    pub fn free_space(&self) -> bool {
        let mut writers = self.writers();
        self.index().len() > 1 && self.remove_oldest(&mut writers)
    }

    fn remove_oldest(&self, writers: &mut Writers) -> bool {
        let Some((first, name)) = self.index().take_oldest() else { return false };
        writers.forget(first);
        let files = &self.directory.files;
        let removed = files.remove(&self.directory.file(name));
        if let Err(fault) = removed.and_then(|()| files.remove_if_exists(&self.directory.key_file(first))) {
            tracing::warn!(%fault, "cannot remove an old archive file");
        }
        true
    }
}
