//! An archive's directory: recovery at startup, and reading blocks.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use tidegate_platform::OpenMode;

use super::format::{BLOCK_HEAD, Block, HEADER, Name, check_header, crc_of, parse_head};
use super::index::{Cursor, FileInfo, Index};
use crate::fault::{Damage, Fault};
use crate::files::Files;
use crate::identity::ClusterId;
use crate::limits::ARCHIVE_BLOCK_BYTES_MAX;
use crate::records::Source;

#[derive(Debug)]
pub(super) struct Directory {
    pub(super) files: Files,
    pub(super) path: PathBuf,
    pub(super) cluster: ClusterId,
}

impl Directory {
    pub(super) fn file(&self, name: Name) -> PathBuf {
        self.path.join(name.to_string())
    }

    /// Builds the index. Files left open by a crash are truncated after the last valid block and sealed.
    pub(super) fn index(&self) -> Result<Index, Fault> {
        self.files.ensure_dir(&self.path)?;
        let mut index = Index::default();
        for name in self.files.read_dir(&self.path)?.iter().filter_map(|name| Name::parse(name)) {
            match self.file_info(name) {
                Ok(Some(file_info)) => drop(index.insert(name.first(), file_info)),
                Ok(None) => self.files.remove(&self.file(name))?,
                Err(fault) => self.quarantine(name, &fault),
            }
        }
        Ok(index)
    }

    /// Renames a corrupt file, retaining it for inspection.
    fn quarantine(&self, name: Name, fault: &Fault) {
        if matches!(fault, Fault::Io { .. } | Fault::Full { .. }) {
            return tracing::warn!(%fault, "skipping an archive file until the next start");
        }
        tracing::error!(%fault, "quarantining a corrupt archive file");
        let path = self.file(name);
        if let Err(fault) = self.files.rename(&path, &path.with_extension("damaged")) {
            tracing::warn!(%fault, "cannot quarantine the archive file");
        }
    }

    /// Recovers one file; `None` if it has no records.
    fn file_info(&self, name: Name) -> Result<Option<FileInfo>, Fault> {
        let path = self.file(name);
        let len = self.files.len(&path)?;
        let mut cursor = match name {
            Name::Sealed { first, end, at_ms } => {
                self.source(&path, 0, first, len)?;
                return Ok(Some(FileInfo { name, end, at_ms, len }));
            }
            // Not even its header was written.
            Name::Open { .. } if len < HEADER as u64 => return Ok(None),
            Name::Open { first } => Cursor { name, first, end: u64::MAX, len, at: first, offset: HEADER as u64 },
        };
        let mut at_ms = 0;
        match self.each_block(&mut cursor, |block| {
            at_ms = block.at_ms;
            true
        }) {
            Err(fault) if !fault.is_damage() => return Err(fault),
            // A torn tail.
            Ok(()) | Err(_) => {}
        }
        if cursor.at == cursor.first {
            return Ok(None);
        }
        let file = self.files.open(&path, OpenMode::Write)?;
        file.handle.set_len(cursor.offset).map_err(|e| Fault::io("truncating", &path, e))?;
        file.sync()?;
        let sealed = Name::Sealed { first: cursor.first, end: cursor.at, at_ms };
        self.files.rename(&path, &self.file(sealed))?;
        self.files.sync_dir(&self.path)?;
        Ok(Some(FileInfo { name: sealed, end: cursor.at, at_ms, len: cursor.offset }))
    }

    /// A reader at `offset`. At 0 it verifies and skips the header.
    fn source(&self, path: &Path, offset: u64, first: u64, len: u64) -> Result<Source, Fault> {
        let mut source = Source::new(self.files.open(path, OpenMode::Read)?, offset, len);
        if offset == 0 {
            check_header(path, source.take(HEADER)?, &self.cluster, first)?;
        }
        Ok(source)
    }

    /// Visits blocks and advances `cursor` until `take` returns false.
    fn each_block(&self, cursor: &mut Cursor, mut take: impl FnMut(&Block<&[u8]>) -> bool) -> Result<(), Fault> {
        let path = self.file(cursor.name);
        let is_begun = cursor.offset > HEADER as u64;
        let mut source = self.source(&path, if is_begun { cursor.offset } else { 0 }, cursor.first, cursor.len)?;
        while cursor.at < cursor.end && cursor.offset < cursor.len {
            let damaged = Fault::damaged(&path, cursor.offset, Damage::Content { record: cursor.at });
            let Some((head, crc)) = parse_head(source.take(BLOCK_HEAD)?) else { return Err(damaged) };
            if head.first != cursor.at || head.body > ARCHIVE_BLOCK_BYTES_MAX {
                return Err(damaged);
            }
            let block = head.with_body(source.take(head.body)?);
            if block.count == 0 || crc_of(&block) != crc {
                return Err(damaged);
            }
            cursor.at = head.end();
            cursor.offset += (BLOCK_HEAD + head.body) as u64;
            if !take(&block) {
                break;
            }
        }
        Ok(())
    }

    pub(super) fn read(&self, cursor: &mut Cursor, from: u64, bytes_max: usize, blocks: &mut Vec<Block>) -> Result<(), Fault> {
        let mut bytes = 0;
        self.each_block(cursor, |block| {
            if block.end() > from {
                bytes += block.body.len();
                blocks.push(block.with_body(Bytes::copy_from_slice(block.body)));
            }
            bytes < bytes_max
        })
    }
}
