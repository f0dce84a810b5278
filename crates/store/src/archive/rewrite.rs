//! Changes stored records, and leaves no copy of their old content in the directory.

use bytes::Bytes;

use super::Archive;
use super::format::{Block, HEADER, Name, encode_block, encode_header, is_leftover, key_file_of};
use super::index::{Cursor, FileInfo, Keys};
use super::writer::UNPOISONED;
use crate::fault::Fault;
use crate::files::{OpenFile, Temporary};
use crate::limits::ARCHIVE_REWRITE_BUFFER_BYTES;

/// Returns a block's new body, with the same number of records and no more bytes; `None` leaves it unchanged.
pub type Edit<'e> = &'e dyn Fn(&Block) -> Option<Bytes>;

impl Archive {
    /// All files, by their first record.
    #[must_use]
    pub fn files(&self) -> Vec<u64> {
        self.index().firsts()
    }

    /// Applies `edit` to each block of one of the [`files`](Self::files), and returns whether the file changed. Its unreadable
    /// part, if any, is dropped. After a power loss the file is either old or new. Appends wait only for the final rename, and
    /// for sealing the file if it is open.
    ///
    /// # Errors
    /// The file may keep its old content. The copy needs as much disk space as the file.
    pub fn rewrite(&self, first: u64, edit: Edit<'_>) -> Result<bool, Fault> {
        let _rewriting = self.rewriting.lock().expect(UNPOISONED);
        if !self.needs_rewrite(first, edit)? {
            return Ok(false);
        }
        // Repeats only if a reader has found more damage meanwhile, which shortens the file, or if the file was replaced.
        loop {
            let (start, file) = {
                let mut writers = self.writers();
                writers.seal(&self.directory, &self.index, first)?;
                let Some(start) = self.index().start(first) else { return Ok(false) };
                let file = self.directory.open(start.name)?;
                (start, file)
            };
            let mut copy = Temporary::create(self.directory.files.clone(), &self.directory.temporary_file(first))?;
            let copied = self.copy(&file, start.clone(), &copy.file, edit)?;
            if self.replace(&start, &mut copy, copied)? {
                self.directory.files.sync_dir(&self.directory.path)?;
                return Ok(true);
            }
        }
    }

    /// Whether `edit` changes a block, or the file has bytes outside of valid blocks.
    fn needs_rewrite(&self, first: u64, edit: Edit<'_>) -> Result<bool, Fault> {
        let (mut cursor, file, len) = {
            let _writers = self.writers();
            let Some(cursor) = self.index().start(first) else { return Ok(false) };
            let file = self.directory.open(cursor.name)?;
            let len = file.len()?;
            (cursor, file, len)
        };
        let mut is_edited = false;
        let read = self.directory.each_block(&file, &mut cursor, |block, _| {
            is_edited = edit(&block.with_body(Bytes::copy_from_slice(block.body))).is_some();
            !is_edited
        });
        match read {
            Ok(()) => Ok(is_edited || cursor.offset != len),
            Err(fault) if fault.is_damage() => Ok(true),
            Err(fault) => Err(fault),
        }
    }

    /// Writes the edited blocks to `to`, durably.
    fn copy(&self, from: &OpenFile, mut cursor: Cursor, to: &OpenFile, edit: Edit<'_>) -> Result<FileInfo, Fault> {
        let mut buffer = encode_header(&self.directory.cluster, cursor.first);
        let (mut len, mut at_ms, mut written) = (0, 0, Ok(()));
        let mut write = |block: &Block<&[u8]>| -> Result<(), Fault> {
            let edited = edit(&block.with_body(Bytes::copy_from_slice(block.body)));
            let body = edited.as_deref().unwrap_or(block.body);
            // A longer file could have offsets that do not fit its key file.
            Fault::check_size("edited block", body.len() as u64, block.body.len() as u64)?;
            buffer.extend(encode_block(&block.with_body(body)));
            at_ms = block.at_ms;
            if buffer.len() >= ARCHIVE_REWRITE_BUFFER_BYTES {
                to.write_at(len, &buffer)?;
                len += buffer.len() as u64;
                buffer.clear();
            }
            Ok(())
        };
        let read = self.directory.each_block(from, &mut cursor, |block, _| {
            written = write(block);
            written.is_ok()
        });
        written?;
        match read {
            Err(fault) if fault.is_damage() => tracing::warn!(%fault, "dropping the corrupt end of an archive file"),
            other => other?,
        }
        to.write_at(len, &buffer)?;
        to.sync()?;
        let (first, end) = (cursor.first, cursor.at);
        Ok(FileInfo { name: Name::Sealed { first, end, at_ms }, end, at_ms, len: len + buffer.len() as u64 })
    }

    /// Puts the copy in place of the file that `start` reads; `false` if that has changed meanwhile.
    fn replace(&self, start: &Cursor, copy: &mut Temporary, copied: FileInfo) -> Result<bool, Fault> {
        let (directory, _writers) = (&self.directory, self.writers());
        let _names = directory.change_names();
        if !self.index().is_unchanged(start) {
            return Ok(false);
        }
        self.index().invalidate(start.first);
        directory.files.remove_if_exists(&directory.key_file(start.first))?;
        if copied.end == start.first {
            self.index().cut(start.first, start.first, HEADER as u64);
            return directory.files.remove(&directory.file(start.name)).map(|()| true);
        }
        directory.files.rename(&copy.file.path, &directory.file(copied.name))?;
        copy.is_kept = true;
        let replaced = self.index().insert(start.first, copied);
        if let Some(name) = replaced {
            // The new name must be durable before the old one is removed.
            directory.files.sync_dir(&directory.path)?;
            directory.files.remove(&directory.file(name))?;
        }
        Ok(true)
    }

    /// Durably removes the files that [`rewrite`](Self::rewrite) cannot reach: quarantined, superseded and temporary ones.
    ///
    /// # Errors
    /// Some may remain. Fails until the next start if a file could not be opened at this one, because it may be intact.
    pub fn remove_leftovers(&self) -> Result<(), Fault> {
        let _rewriting = self.rewriting.lock().expect(UNPOISONED);
        if let Some(fault) = self.index().skipped.clone() {
            return Err(fault);
        }
        let directory = &self.directory;
        let mut writers = self.writers();
        for file_name in directory.files.read_dir(&directory.path)? {
            let is_unused = if let Some(name) = Name::parse(&file_name) {
                let is_unused = self.index().start(name.first()).is_none_or(|used| used.name.to_string() != file_name);
                if let (true, Name::Open { first }) = (is_unused, name) {
                    writers.forget(first);
                }
                is_unused
            } else if let Some(first) = key_file_of(&file_name) {
                !matches!(self.index().keys(first), Some(Keys::InFile))
            } else {
                is_leftover(&file_name)
            };
            if is_unused {
                directory.files.remove(&directory.path.join(file_name))?;
            }
        }
        drop(writers);
        directory.files.sync_dir(&directory.path)
    }
}
