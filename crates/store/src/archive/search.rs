//! Finds records by key, and builds the key files that are missing.

use bytes::Bytes;
use tidegate_platform::OpenMode;

use super::Archive;
use super::directory::{read_block, read_head};
use super::format::{Block, Name};
use super::index::{Cursor, Keys};
use super::keys::{self, Entry, KeyQuery};
use crate::fault::Fault;
use crate::limits::ARCHIVE_SEARCH_FILES_MAX;

/// The result of a search.
#[derive(Debug)]
pub struct Matches {
    /// The blocks that may have matching records, in order. Neighbors can overlap.
    pub blocks: Vec<Block>,
    /// The number after the last record searched.
    pub end: u64,
}

impl Archive {
    /// Searches the records from `from` on, until it has `bytes_max` of blocks. It also stops at a missing record and at a file
    /// whose keys are not available; [`read`](Self::read) can continue there.
    #[must_use]
    pub fn search(&self, from: u64, query: KeyQuery, bytes_max: usize) -> Matches {
        let (mut matches, mut bytes_left) = (Matches { blocks: Vec::new(), end: from }, bytes_max);
        for _ in 0..ARCHIVE_SEARCH_FILES_MAX {
            let _names = self.directory.hold_names();
            let Some(cursor) = self.index().find(matches.end) else { break };
            match self.search_file(&cursor, query, &mut bytes_left, &mut matches) {
                Ok(true) if bytes_left > 0 => {}
                Ok(_) => break,
                Err(fault) => {
                    if self.index().distrust_key_file(&cursor) {
                        tracing::warn!(%fault, "cannot search an archive file; its key file will be rebuilt");
                    }
                    break;
                }
            }
        }
        matches
    }

    /// False only if no retained record matches.
    #[must_use]
    pub fn may_contain(&self, query: KeyQuery) -> bool {
        let mut next = 0;
        while let Some(from) = self.first_retained(next) {
            let Matches { blocks, end } = self.search(from, query, 1);
            if !blocks.is_empty() || end == from {
                return true;
            }
            next = end;
        }
        false
    }

    /// Advances `matches` within one file; `false` if it did not reach the end.
    fn search_file(
        &self,
        cursor: &Cursor,
        query: KeyQuery,
        bytes_left: &mut usize,
        matches: &mut Matches,
    ) -> Result<bool, Fault> {
        let in_memory = match self.index().keys(cursor.first) {
            None => return Ok(false),
            Some(Keys::InMemory(entries)) => Some(query.offsets(entries.iter().copied())),
            Some(Keys::InFile) => None,
        };
        let mut offsets = match in_memory {
            Some(offsets) => offsets,
            None => {
                let file = self.directory.files.open(&self.directory.key_file(cursor.first), OpenMode::Read)?;
                keys::lookup(&file, cursor.extent(), query)?
            }
        };
        offsets.retain(|offset| *offset < cursor.len);
        if !offsets.is_empty() {
            let file = self.directory.open(cursor.name)?;
            let is_behind = |offset: &u64| read_head(&file, *offset).is_ok_and(|(head, _)| head.end() <= matches.end);
            let behind = offsets.partition_point(is_behind);
            for offset in &offsets[behind..] {
                let block = read_block(&file, *offset)?;
                *bytes_left = bytes_left.saturating_sub(block.body.len());
                matches.end = matches.end.max(block.end());
                matches.blocks.push(block);
                if *bytes_left == 0 {
                    return Ok(false);
                }
            }
        }
        matches.end = cursor.end;
        Ok(true)
    }

    /// The sealed files without a usable key file, by their first record, newest first.
    #[must_use]
    pub fn unindexed_files(&self) -> Vec<u64> {
        self.index().unindexed()
    }

    /// Builds the key file of one of the [`unindexed_files`](Self::unindexed_files). Appends and reads continue meanwhile.
    ///
    /// # Errors
    /// The file stays unindexed. If it is damaged, its records from there on count as missing now.
    pub fn index_file(&self, first: u64) -> Result<(), Fault> {
        let Some(keys_of) = self.directory.keys_of else { return Ok(()) };
        let (start, file) = {
            let _writers = self.writers();
            let Some(start) = self.index().start(first).filter(|start| matches!(start.name, Name::Sealed { .. })) else {
                return Ok(());
            };
            let file = self.directory.open(start.name)?;
            (start, file)
        };
        let (mut cursor, mut entries) = (start.clone(), Vec::new());
        let read = self.directory.each_block(&file, &mut cursor, |block, offset| {
            entries.extend(Entry::of_block(keys_of(&Bytes::copy_from_slice(block.body)), offset));
            true
        });
        let bytes = keys::encode(start.extent(), entries);
        let _writers = self.writers();
        if !self.index().is_unchanged(&start) {
            return Ok(());
        }
        if read.as_ref().is_err_and(Fault::is_damage) {
            self.index().cut(first, cursor.at, cursor.offset);
        }
        read?;
        self.directory.write_key_file(first, &bytes)?;
        self.index().set_keys(first, Keys::InFile);
        Ok(())
    }
}
