//! The in-memory index from record numbers to archive files. No I/O.

use std::collections::BTreeMap;
use std::ops::Range;

use super::format::{HEADER, Name};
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

#[derive(Debug, Default)]
pub(super) struct Index {
    /// By first record. Where two files overlap, the one that begins later counts.
    files: BTreeMap<u64, FileInfo>,
    /// Cached read positions: record number to file and block offset.
    cursors: BTreeMap<u64, (u64, u64)>,
    bytes: u64,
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
        Some((first, file_info.name))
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
            }
        }
    }
}
