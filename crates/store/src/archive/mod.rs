//! An archive: numbered records of the past in files, read from any number on, of which the oldest go.
//!
//! Records come in blocks, which are opaque here. They may come out of order, as when some are fetched later: each run without a gap has
//! files of its own, and whoever reads finds out what is missing. The folder holds nothing that was promised to anybody. What cannot be
//! read counts as missing, is named in the log, and may be appended anew; and no state of the folder keeps a node from starting.
//!
//! Start with [`Archive`]. `format` knows the bytes, `index` what lies where, `writer` the files that grow.

mod directory;
mod format;
mod index;
#[cfg(test)]
mod tests;
mod writer;

use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tidegate_platform::Vfs;

use self::directory::Folder;
pub use self::format::Block;
use self::index::Index;
use self::writer::{FREE, Writers};
use crate::fault::Fault;
use crate::files::Files;
use crate::identity::ClusterId;
use crate::limits::{ARCHIVE_BLOCK_BYTES_MAX, ARCHIVE_FILE_BYTES_MAX, ARCHIVE_FILE_BYTES_MIN, ARCHIVE_FILES_GOOD};
use crate::sabotage::Build;

/// How much an archive keeps. What is beyond either bound goes, the oldest first, a file at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ArchiveBounds {
    /// Bytes of all files.
    pub bytes_max: u64,
    /// Age of the last record in a file, which spans a day at most.
    pub age_max: Duration,
}

impl ArchiveBounds {
    /// Bytes with which a file is whole.
    fn file_bytes(&self) -> u64 {
        (self.bytes_max / ARCHIVE_FILES_GOOD).clamp(ARCHIVE_FILE_BYTES_MIN, ARCHIVE_FILE_BYTES_MAX)
    }
}

/// An archive in a folder, for any number of readers and writers.
#[derive(Debug)]
pub struct Archive {
    folder: Folder,
    bounds: ArchiveBounds,
    /// Locked before the index, and held while files are written.
    writers: Mutex<Writers>,
    /// Never held while a file is used.
    index: Mutex<Index>,
}

impl Archive {
    /// The archive in `path`. What stands in the way is named in the log: the archive then begins empty, or without that file.
    #[must_use]
    pub fn open(vfs: Arc<dyn Vfs>, path: &Path, cluster: ClusterId, bounds: ArchiveBounds) -> Self {
        let folder = Folder { files: Files::new(vfs, Build::default()), path: path.to_owned(), cluster };
        let index = folder.index().unwrap_or_else(|fault| {
            tracing::warn!(%fault, "an archive begins empty");
            Index::default()
        });
        Self { folder, bounds, writers: Mutex::default(), index: Mutex::new(index) }
    }

    fn index(&self) -> MutexGuard<'_, Index> {
        self.index.lock().expect(FREE)
    }

    fn writers(&self) -> MutexGuard<'_, Writers> {
        self.writers.lock().expect(FREE)
    }

    /// Adds a block; one whose records are there already is left out. It survives the end of the process, and a power loss after the
    /// next [`sync`](Self::sync).
    ///
    /// # Errors
    /// `Full` if there is no room: the archive is as it was. After other faults what was not synced may be missing.
    pub fn append(&self, block: &Block) -> Result<(), Fault> {
        if block.body.len() > ARCHIVE_BLOCK_BYTES_MAX {
            let (bytes, max) = (block.body.len() as u64, ARCHIVE_BLOCK_BYTES_MAX as u64);
            return Err(Fault::TooLarge { what: "block", bytes, max });
        }
        let mut writers = self.writers();
        if block.count == 0 || self.index().first_missing(block.first..block.end()).is_none() {
            return Ok(());
        }
        let block = Block { first: block.first, count: block.count, at_ms: block.at_ms, body: &block.body[..] };
        writers.append(&self.folder, &self.index, &block, self.bounds.file_bytes())?;
        while self.index().bytes() > self.bounds.bytes_max && self.remove_oldest(&mut writers) {}
        Ok(())
    }

    /// Makes durable what was appended.
    ///
    /// # Errors
    /// Some of it may be missing now.
    pub fn sync(&self) -> Result<(), Fault> {
        self.writers().sync(&self.folder, &self.index)
    }

    /// The block that holds record `from`, and those that follow it without a gap, as far as they lie in one file and within
    /// `bytes_max`; at least one of them. Nothing if the record is not there.
    ///
    /// # Errors
    /// The file cannot be read. If it is damaged, its records from there on count as missing now.
    pub fn read(&self, from: u64, bytes_max: usize) -> Result<Vec<Block>, Fault> {
        let Some(mut place) = self.index().find(from) else { return Ok(Vec::new()) };
        let mut blocks = Vec::new();
        let read = self.folder.read(&mut place, from, bytes_max, &mut blocks);
        let mut index = self.index();
        match read {
            Ok(()) => index.remember(&place),
            // It was removed meanwhile.
            Err(_) if !index.has(&place) => return Ok(Vec::new()),
            Err(fault) => {
                if fault.is_damage() {
                    index.cut(place.first, place.at, place.offset);
                }
                if blocks.is_empty() {
                    return Err(fault);
                }
                tracing::warn!(%fault, "a part of an archive cannot be read");
            }
        }
        Ok(blocks)
    }

    /// The first record from `number` on that is there.
    #[must_use]
    pub fn first_kept(&self, number: u64) -> Option<u64> {
        self.index().first_kept(number)
    }

    /// The first record of `numbers` that is not there.
    #[must_use]
    pub fn first_missing(&self, numbers: std::ops::Range<u64>) -> Option<u64> {
        self.index().first_missing(numbers)
    }

    /// Number after the last record; nothing if there is none.
    #[must_use]
    pub fn end(&self) -> Option<u64> {
        self.index().end()
    }

    /// Bytes of all files.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.index().bytes()
    }

    /// How much is kept.
    #[must_use]
    pub fn bounds(&self) -> ArchiveBounds {
        self.bounds
    }

    /// Removes what is too old at `now_ms`.
    pub fn trim(&self, now_ms: i64) {
        let age_max = i64::try_from(self.bounds.age_max.as_millis()).unwrap_or(i64::MAX);
        let oldest_ms = now_ms.saturating_sub(age_max);
        let mut writers = self.writers();
        while self.index().oldest_at_ms().is_some_and(|at_ms| at_ms < oldest_ms) && self.remove_oldest(&mut writers) {}
    }

    /// Gives up the oldest file for its room, but never the last one; false if there is none to give.
    pub fn give_room(&self) -> bool {
        let mut writers = self.writers();
        self.index().len() > 1 && self.remove_oldest(&mut writers)
    }

    fn remove_oldest(&self, writers: &mut Writers) -> bool {
        let Some((first, name)) = self.index().take_oldest() else { return false };
        writers.forget(first);
        if let Err(fault) = self.folder.files.remove(&self.folder.file(name)) {
            tracing::warn!(%fault, "an old file of an archive stays behind");
        }
        true
    }
}
