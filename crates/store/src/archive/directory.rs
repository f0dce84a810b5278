//! An archive's directory: recovery at startup, and reading blocks.

use std::path::{Path, PathBuf};
use std::sync::{PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use bytes::Bytes;
use tidegate_platform::OpenMode;

use super::format::{
    BLOCK_HEAD, Block, HEADER, KEYS_EXTENSION, Name, QUARANTINED_EXTENSION, TEMPORARY_EXTENSION, check_header, crc_of,
    key_file_of, parse_head,
};
use super::index::{Cursor, FileInfo, Index, Keys};
use super::keys::KeysOf;
use crate::fault::{Damage, Fault};
use crate::files::{Files, OpenFile, Temporary};
use crate::identity::ClusterId;
use crate::limits::ARCHIVE_BLOCK_BYTES_MAX;
use crate::records::Source;

#[derive(Debug)]
pub(super) struct Directory {
    pub(super) files: Files,
    pub(super) path: PathBuf,
    pub(super) cluster: ClusterId,
    /// `None`: records have no keys.
    pub(super) keys_of: Option<KeysOf>,
    /// Keeps readers from seeing a file that was renamed or replaced before the index says so. Locked between writers and index.
    names: RwLock<()>,
}

impl Directory {
    pub(super) fn new(files: Files, path: &Path, cluster: ClusterId) -> Self {
        Self { files, path: path.to_owned(), cluster, keys_of: None, names: RwLock::default() }
    }

    pub(super) fn hold_names(&self) -> RwLockReadGuard<'_, ()> {
        self.names.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn change_names(&self) -> RwLockWriteGuard<'_, ()> {
        self.names.write().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn key_file(&self, first: u64) -> PathBuf {
        self.file(Name::Open { first }).with_extension(KEYS_EXTENSION)
    }

    pub(super) fn temporary_file(&self, first: u64) -> PathBuf {
        self.file(Name::Open { first }).with_extension(TEMPORARY_EXTENSION)
    }

    pub(super) fn open(&self, name: Name) -> Result<OpenFile, Fault> {
        self.files.open(&self.file(name), OpenMode::Read)
    }

    /// Does not sync: a torn key file fails its checksums and is rebuilt.
    pub(super) fn write_key_file(&self, first: u64, bytes: &[u8]) -> Result<(), Fault> {
        let mut key_file = Temporary::create(self.files.clone(), &self.key_file(first))?;
        key_file.file.write_at(0, bytes)?;
        key_file.is_kept = true;
        Ok(())
    }

    pub(super) fn file(&self, name: Name) -> PathBuf {
        self.path.join(name.to_string())
    }

    /// Builds the index. Files left open by a crash are truncated after the last valid block and sealed.
    pub(super) fn index(&self) -> Result<Index, Fault> {
        self.files.ensure_dir(&self.path)?;
        let mut index = Index::default();
        let file_names = self.files.read_dir(&self.path)?;
        for name in file_names.iter().filter_map(|name| Name::parse(name)) {
            match self.file_info(name) {
                Ok(Some(file_info)) => drop(index.insert(name.first(), file_info)),
                Ok(None) => self.files.remove(&self.file(name))?,
                Err(fault @ (Fault::Io { .. } | Fault::Full { .. })) => {
                    tracing::warn!(%fault, "skipping an archive file until the next start");
                    index.skipped = Some(fault);
                }
                Err(fault) => self.quarantine(name, &fault),
            }
        }
        for first in file_names.iter().filter_map(|name| key_file_of(name)) {
            // A build without key files leaves them behind when it removes old records.
            if index.start(first).is_some() {
                index.set_keys(first, Keys::InFile);
            } else if let Err(fault) = self.files.remove(&self.key_file(first)) {
                tracing::warn!(%fault, "cannot remove an unused key file");
            }
        }
        Ok(index)
    }

    /// Renames a corrupt file, retaining it for inspection.
    fn quarantine(&self, name: Name, fault: &Fault) {
        tracing::error!(%fault, "quarantining a corrupt archive file");
        let path = self.file(name);
        if let Err(fault) = self.files.rename(&path, &path.with_extension(QUARANTINED_EXTENSION)) {
            tracing::warn!(%fault, "cannot quarantine the archive file");
        }
    }

    /// Recovers one file; `None` if it has no records.
    fn file_info(&self, name: Name) -> Result<Option<FileInfo>, Fault> {
        let path = self.file(name);
        let len = self.files.len(&path)?;
        let mut cursor = match name {
            Name::Sealed { first, end, at_ms } => {
                // Only the header is read, because the node serves no check yet.
                self.source(self.open(name)?, 0, first, len.min(HEADER as u64))?;
                return Ok(Some(FileInfo { name, end, at_ms, len }));
            }
            // Not even its header was written.
            Name::Open { .. } if len < HEADER as u64 => return Ok(None),
            Name::Open { first } => Cursor { name, first, end: u64::MAX, len, at: first, offset: HEADER as u64 },
        };
        let mut at_ms = 0;
        match self.each_block(&self.open(name)?, &mut cursor, |block, _| {
            at_ms = block.at_ms;
            true
        }) {
            Err(fault) if !fault.is_damage() => return Err(fault),
            // The end of the file, or a torn tail.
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
    fn source(&self, file: OpenFile, offset: u64, first: u64, len: u64) -> Result<Source, Fault> {
        let path = file.path.clone();
        let mut source = Source::new(file, offset, len);
        if offset == 0 {
            check_header(&path, source.take(HEADER)?, &self.cluster, first)?;
        }
        Ok(source)
    }

    /// Visits blocks with their offsets, and advances `cursor`, until `take` returns false.
    pub(super) fn each_block(
        &self,
        file: &OpenFile,
        cursor: &mut Cursor,
        mut take: impl FnMut(&Block<&[u8]>, u64) -> bool,
    ) -> Result<(), Fault> {
        let is_begun = cursor.offset > HEADER as u64;
        let mut source = self.source(file.clone(), if is_begun { cursor.offset } else { 0 }, cursor.first, cursor.len)?;
        // A file that ends before `cursor.end` is damaged.
        while cursor.at < cursor.end {
            let offset = cursor.offset;
            let damaged = Fault::damaged(&file.path, offset, Damage::Content { record: cursor.at });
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
            if !take(&block, offset) {
                break;
            }
        }
        Ok(())
    }

    pub(super) fn read(&self, cursor: &mut Cursor, from: u64, bytes_max: usize, blocks: &mut Vec<Block>) -> Result<(), Fault> {
        let mut bytes = 0;
        self.each_block(&self.open(cursor.name)?, cursor, |block, _| {
            if block.end() > from {
                bytes += block.body.len();
                blocks.push(block.with_body(Bytes::copy_from_slice(block.body)));
            }
            bytes < bytes_max
        })
    }
}

/// The unverified head of the block at `offset`, and its checksum.
pub(super) fn read_head(file: &OpenFile, offset: u64) -> Result<(Block<usize>, u32), Fault> {
    let mut bytes = [0; BLOCK_HEAD];
    file.read_at(offset, &mut bytes)?;
    let head = parse_head(&bytes).filter(|(head, _)| head.body <= ARCHIVE_BLOCK_BYTES_MAX);
    head.ok_or_else(|| Fault::damaged(&file.path, offset, Damage::Header))
}

/// Reads and verifies only the block at `offset`.
pub(super) fn read_block(file: &OpenFile, offset: u64) -> Result<Block, Fault> {
    let (head, crc) = read_head(file, offset)?;
    let mut body = vec![0; head.body];
    file.read_at(offset + BLOCK_HEAD as u64, &mut body)?;
    if crc_of(&head.with_body(&body[..])) != crc {
        return Err(Fault::damaged(&file.path, offset, Damage::Content { record: head.first }));
    }
    Ok(head.with_body(body.into()))
}
