//! The in-memory index from record numbers to archive files. No I/O.

use std::collections::BTreeMap;
use std::ops::Range;

use super::format::{HEADER, Name};
use super::keys::{Entry, Extent};
use crate::fault::Fault;
use crate::limits::ARCHIVE_CURSORS_MAX;

#[derive(Clone, Debug)]
pub(super) struct FileInfo {
    pub(super) name: Name,
    /// Number after its last record.
    pub(super) end: u64,
    /// Time of its last block.
    pub(super) at_ms: i64,
    /// Valid bytes.
    pub(super) len: u64,
}

/// A read position.
#[derive(Clone, Debug)]
pub(super) struct Cursor {
    pub(super) name: Name,
    /// The first record of the file.
    pub(super) first: u64,
    /// Number after its last one.
    pub(super) end: u64,
    pub(super) len: u64,
    /// The first record of the next block, which lies at `offset`.
    pub(super) at: u64,
    pub(super) offset: u64,
}

impl Cursor {
    pub(super) fn extent(&self) -> Extent {
        [self.first, self.end, self.len]
    }
}

/// Where the keys of a file are.
#[derive(Debug)]
pub(super) enum Keys {
    /// Those of an open file, unsorted.
    InMemory(Vec<Entry>),
    /// In its key file, which each lookup verifies.
    InFile,
}

#[derive(Debug, Default)]
pub(super) struct Index {
    /// By first record. Where two files overlap, the one that begins later counts.
    files: BTreeMap<u64, FileInfo>,
    /// Cached read positions: record number to file and block offset.
    cursors: BTreeMap<u64, (u64, u64)>,
    /// By first record. A file without an entry can only be scanned.
    keys: BTreeMap<u64, Keys>,
    bytes: u64,
    /// Why files that may be intact were left out at startup.
    pub(super) skipped: Option<Fault>,
}

impl Index {
    pub(super) fn len(&self) -> usize {
        self.files.len()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn end(&self) -> Option<u64> {
        self.files.last_key_value().map(|(_, file_info)| file_info.end)
    }

    pub(super) fn oldest_at_ms(&self) -> Option<i64> {
        self.files.first_key_value().map(|(_, file_info)| file_info.at_ms)
    }

    /// Adds or updates a file. Returns the name of a file that it replaces.
    pub(super) fn insert(&mut self, first: u64, file_info: FileInfo) -> Option<Name> {
        self.bytes += file_info.len;
        let name = file_info.name;
        let before = self.files.insert(first, file_info)?;
        self.bytes -= before.len;
        (before.name != name).then_some(before.name)
    }

    pub(super) fn take_oldest(&mut self) -> Option<(u64, Name)> {
        let (first, file_info) = self.files.pop_first()?;
        self.bytes -= file_info.len;
        self.invalidate(first);
        Some((first, file_info.name))
    }

    pub(super) fn firsts(&self) -> Vec<u64> {
        self.files.keys().copied().collect()
    }

    /// The start of a file.
    pub(super) fn start(&self, first: u64) -> Option<Cursor> {
        let &FileInfo { name, end, len, .. } = self.files.get(&first)?;
        Some(Cursor { name, first, end, len, at: first, offset: HEADER as u64 })
    }

    /// Whether the cursor's file still has the same name and extent.
    pub(super) fn is_unchanged(&self, cursor: &Cursor) -> bool {
        self.start(cursor.first).is_some_and(|now| now.name == cursor.name && now.extent() == cursor.extent())
    }

    /// Forgets all offsets into a file, because its content is replaced.
    pub(super) fn invalidate(&mut self, first: u64) {
        self.cursors.retain(|_, (file, _)| *file != first);
        self.keys.remove(&first);
    }

    pub(super) fn keys(&self, first: u64) -> Option<&Keys> {
        self.keys.get(&first)
    }

    pub(super) fn set_keys(&mut self, first: u64, keys: Keys) {
        self.keys.insert(first, keys);
    }

    /// Adds the keys of a block that was appended to an open file.
    pub(super) fn add_keys(&mut self, first: u64, added: impl Iterator<Item = Entry>) {
        if let Some(Keys::InMemory(entries)) = self.keys.get_mut(&first) {
            entries.extend(added);
        }
    }

    /// Takes the keys of an open file.
    pub(super) fn take_keys(&mut self, first: u64) -> Option<Vec<Entry>> {
        match self.keys.remove(&first)? {
            Keys::InMemory(entries) => Some(entries),
            Keys::InFile => None,
        }
    }

    /// Marks the key file of the cursor's file as unusable; `false` if it has none, or the file has changed.
    pub(super) fn distrust_key_file(&mut self, cursor: &Cursor) -> bool {
        self.is_unchanged(cursor)
            && matches!(self.keys(cursor.first), Some(Keys::InFile))
            && self.keys.remove(&cursor.first).is_some()
    }

    /// The sealed files without keys, newest first.
    pub(super) fn unindexed(&self) -> Vec<u64> {
        let sealed = self.files.iter().rev().filter(|(_, file_info)| matches!(file_info.name, Name::Sealed { .. }));
        sealed.map(|(first, _)| *first).filter(|first| !self.keys.contains_key(first)).collect()
    }

    fn file_info(&self, number: u64) -> Option<(u64, &FileInfo)> {
        let (first, file_info) = self.files.range(..=number).next_back()?;
        (number < file_info.end).then_some((*first, file_info))
    }

    pub(super) fn first_retained(&self, number: u64) -> Option<u64> {
        match self.file_info(number) {
            Some(_) => Some(number),
            None => self.files.range(number..).next().map(|(first, _)| *first),
        }
    }

    pub(super) fn first_missing(&self, numbers: Range<u64>) -> Option<u64> {
        let mut number = numbers.start;
        while number < numbers.end {
            let Some((first, file_info)) = self.file_info(number) else { return Some(number) };
            // The next file may begin before the end of this one.
            let next = self.files.range(first + 1..).next().map_or(u64::MAX, |(next, _)| *next);
            number = file_info.end.min(next);
        }
        None
    }

    /// The closest known position at or before a record.
    pub(super) fn find(&self, number: u64) -> Option<Cursor> {
        let (first, file_info) = self.file_info(number)?;
        let cached = self.cursors.range(first..=number).next_back().filter(|(_, (file, _))| *file == first);
        let (at, offset) = cached.map_or((first, HEADER as u64), |(at, (_, offset))| (*at, *offset));
        Some(Cursor { name: file_info.name, first, end: file_info.end, len: file_info.len, at, offset })
    }

    /// Whether the cursor's file still exists under the same name.
    pub(super) fn has(&self, cursor: &Cursor) -> bool {
        self.files.get(&cursor.first).is_some_and(|file_info| file_info.name == cursor.name)
    }

    /// Caches a read position.
    pub(super) fn remember(&mut self, cursor: &Cursor) {
        if self.cursors.len() >= ARCHIVE_CURSORS_MAX {
            self.cursors.pop_first();
        }
        self.cursors.insert(cursor.at, (cursor.first, cursor.offset));
    }

    /// Marks a file as unreadable from record `end`, at offset `len`.
    pub(super) fn cut(&mut self, first: u64, end: u64, len: u64) {
        self.cursors.retain(|_, (file, offset)| *file != first || *offset <= len);
        if let Some(file_info) = self.files.get_mut(&first) {
            self.bytes -= file_info.len.saturating_sub(len);
            (file_info.end, file_info.len) = (end, file_info.len.min(len));
            if end == first {
                self.bytes -= file_info.len;
                self.files.remove(&first);
                self.keys.remove(&first);
            }
        }
    }
}
