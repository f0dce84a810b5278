//! The open files of an archive: one for live records, one for backfill.

use std::sync::Mutex;

use super::directory::Directory;
use super::format::{Block, HEADER, Name, encode_block, encode_header};
use super::index::{FileInfo, Index, Keys};
use super::keys::{self, Entry, Key};
use crate::fault::Fault;
use crate::files::OpenFile;
use crate::limits::{ARCHIVE_FILE_SPAN_MS, ARCHIVE_WRITERS_MAX};

pub(super) const UNPOISONED: &str = "no panic happens under this lock";

/// Open files, least recently written first.
#[derive(Debug, Default)]
pub(super) struct Writers(Vec<Writer>);

#[derive(Debug)]
struct Writer {
    first: u64,
    /// Number after the last record.
    end: u64,
    len: u64,
    began_ms: i64,
    at_ms: i64,
    file: OpenFile,
    /// Durable end record and offset; `None` before the first sync.
    synced: Option<(u64, u64)>,
}

impl Writer {
    fn file_info(&self) -> FileInfo {
        FileInfo { name: Name::Open { first: self.first }, end: self.end, at_ms: self.at_ms, len: self.len }
    }

    fn has_capacity(&self, block: &Block<&[u8]>, file_bytes: u64) -> bool {
        self.len < file_bytes && block.at_ms.saturating_sub(self.began_ms) < ARCHIVE_FILE_SPAN_MS
    }

    fn sync(&mut self, directory: &Directory) -> Result<(), Fault> {
        if self.synced != Some((self.end, self.len)) {
            self.file.sync()?;
            if self.synced.is_none() {
                directory.files.sync_dir(&directory.path)?;
            }
            self.synced = Some((self.end, self.len));
        }
        Ok(())
    }
}

impl Writers {
    pub(super) fn append(
        &mut self,
        directory: &Directory,
        index: &Mutex<Index>,
        block: &Block<&[u8]>,
        keys: Vec<Key>,
        file_bytes: u64,
    ) -> Result<(), Fault> {
        let mut writer = match self.0.iter().position(|writer| writer.end == block.first) {
            Some(known) if self.0[known].has_capacity(block, file_bytes) => self.0.remove(known),
            Some(full) => {
                let full = self.0.remove(full);
                seal(directory, index, full)?;
                begin(directory, block)?
            }
            None => begin(directory, block)?,
        };
        let bytes = encode_block(block);
        if let Err(fault) = writer.file.write_at(writer.len, &bytes) {
            if fault.is_full() {
                // The retry overwrites the partial block.
                self.0.push(writer);
            } else {
                discard_unsynced(index, &writer);
            }
            return Err(fault);
        }
        let offset = writer.len;
        (writer.end, writer.at_ms) = (block.end(), block.at_ms);
        writer.len += bytes.len() as u64;
        let replaced = {
            let is_first = offset == HEADER as u64;
            // The file may replace one with the same first record, and other offsets.
            let _names = is_first.then(|| directory.change_names());
            let mut index = index.lock().expect(UNPOISONED);
            if is_first {
                index.invalidate(writer.first);
                if directory.keys_of.is_some() {
                    index.set_keys(writer.first, Keys::InMemory(Vec::new()));
                }
            }
            index.add_keys(writer.first, Entry::of_block(keys, offset));
            index.insert(writer.first, writer.file_info())
        };
        if let Some(name) = replaced {
            directory.files.remove(&directory.file(name))?;
        }
        self.0.push(writer);
        if self.0.len() > ARCHIVE_WRITERS_MAX {
            let longest_idle = self.0.remove(0);
            seal(directory, index, longest_idle)?;
        }
        Ok(())
    }

    pub(super) fn sync(&mut self, directory: &Directory, index: &Mutex<Index>) -> Result<(), Fault> {
        let mut synced = Ok(());
        self.0.retain_mut(|writer| match writer.sync(directory) {
            Ok(()) => true,
            Err(fault) => {
                discard_unsynced(index, writer);
                synced = Err(fault);
                false
            }
        });
        synced
    }

    /// Seals the file with this first record, if it is open.
    pub(super) fn seal(&mut self, directory: &Directory, index: &Mutex<Index>, first: u64) -> Result<(), Fault> {
        match self.0.iter().position(|writer| writer.first == first) {
            Some(open) => seal(directory, index, self.0.remove(open)),
            None => Ok(()),
        }
    }

    /// Drops the writer of a removed file.
    pub(super) fn forget(&mut self, first: u64) {
        self.0.retain(|writer| writer.first != first);
    }
}

fn begin(directory: &Directory, block: &Block<&[u8]>) -> Result<Writer, Fault> {
    // The disk may have been too full to create it at startup.
    directory.files.ensure_dir(&directory.path)?;
    let file = directory.files.recreate(&directory.file(Name::Open { first: block.first }))?;
    file.write_at(0, &encode_header(&directory.cluster, block.first))?;
    let (first, at_ms) = (block.first, block.at_ms);
    Ok(Writer { first, end: first, len: HEADER as u64, began_ms: at_ms, at_ms, file, synced: None })
}

/// Syncs a file and gives it its sealed name.
fn seal(directory: &Directory, index: &Mutex<Index>, mut writer: Writer) -> Result<(), Fault> {
    if writer.end == writer.first {
        return directory.files.remove(&writer.file.path);
    }
    let Writer { first, end, at_ms, .. } = writer;
    let name = Name::Sealed { first, end, at_ms };
    let synced = writer.sync(directory);
    let names = directory.change_names();
    if let Err(fault) = synced.and_then(|()| directory.files.rename(&writer.file.path, &directory.file(name))) {
        discard_unsynced(index, &writer);
        return Err(fault);
    }
    // This replaces the entry of the same file under its open name.
    let _own_name = index.lock().expect(UNPOISONED).insert(first, FileInfo { name, ..writer.file_info() });
    store_keys(directory, index, first);
    drop(names);
    directory.files.sync_dir(&directory.path)
}

/// Moves the keys of a file that was just sealed to its key file. After a failure the file is unindexed.
fn store_keys(directory: &Directory, index: &Mutex<Index>, first: u64) {
    let taken = {
        let mut index = index.lock().expect(UNPOISONED);
        index.start(first).zip(index.take_keys(first))
    };
    let Some((start, entries)) = taken else { return };
    match directory.write_key_file(first, &keys::encode(start.extent(), entries)) {
        Ok(()) => index.lock().expect(UNPOISONED).set_keys(first, Keys::InFile),
        Err(fault) => tracing::warn!(%fault, "cannot write the key file of an archive file"),
    }
}

/// After an I/O error, unsynced records count as missing.
fn discard_unsynced(index: &Mutex<Index>, writer: &Writer) {
    let (end, len) = writer.synced.unwrap_or((writer.first, HEADER as u64));
    index.lock().expect(UNPOISONED).cut(writer.first, end, len);
}
