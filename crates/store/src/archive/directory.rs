//! An archive's directory: recovery at startup, and reading blocks.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use tidegate_platform::OpenMode;

use super::format::{BLOCK_HEAD, Block, HEADER, Head, Name, check_header};
use super::index::{Index, Kept, Place};
use crate::fault::{Damage, Fault};
use crate::files::Files;
use crate::identity::ClusterId;
use crate::limits::ARCHIVE_BLOCK_BYTES_MAX;
use crate::records::Source;

/// Where the files are, and whose.
#[derive(Debug)]
pub(super) struct Folder {
    pub(super) files: Files,
    pub(super) path: PathBuf,
    pub(super) cluster: ClusterId,
}

impl Folder {
    pub(super) fn file(&self, name: Name) -> PathBuf {
        self.path.join(name.to_string())
    }

    /// What is there. Files that were written to when the process ended are read, cut where they stop making sense, and sealed.
    pub(super) fn index(&self) -> Result<Index, Fault> {
        self.files.ensure_dir(&self.path)?;
        let mut index = Index::default();
        for name in self.files.read_dir(&self.path)?.iter().filter_map(|name| Name::parse(name)) {
            match self.kept(name) {
                Ok(Some(kept)) => drop(index.insert(name.first(), kept)),
                Ok(None) => self.files.remove(&self.file(name))?,
                Err(fault) => self.set_aside(name, &fault),
            }
        }
        Ok(index)
    }

    /// Keeps a file that cannot be used under another name, where nobody looks but people.
    fn set_aside(&self, name: Name, fault: &Fault) {
        if matches!(fault, Fault::Io { .. } | Fault::Full { .. }) {
            return tracing::warn!(%fault, "a file of an archive is left out until the next start");
        }
        tracing::error!(%fault, "a file of an archive is set aside");
        let path = self.file(name);
        if let Err(fault) = self.files.rename(&path, &path.with_extension("damaged")) {
            tracing::warn!(%fault, "it stays where it is");
        }
    }

    /// What a file holds; `None` if that is nothing.
    fn kept(&self, name: Name) -> Result<Option<Kept>, Fault> {
        let path = self.file(name);
        let len = self.files.vfs.len(&path).map_err(|e| Fault::io("measuring", &path, e))?;
        let mut place = match name {
            Name::Sealed { first, end, at_ms } => {
                self.source(&path, 0, first, len)?;
                return Ok(Some(Kept { name, end, at_ms, len }));
            }
            // Not even its header was written.
            Name::Open { .. } if len < HEADER as u64 => return Ok(None),
            Name::Open { first } => Place { name, first, end: u64::MAX, len, at: first, offset: HEADER as u64 },
        };
        let mut at_ms = 0;
        match self.each_block(&mut place, |head, _| {
            at_ms = head.at_ms;
            true
        }) {
            Err(fault) if !fault.is_damage() => return Err(fault),
            // A tail that was torn off.
            Ok(()) | Err(_) => {}
        }
        if place.at == place.first {
            return Ok(None);
        }
        let file = self.files.open(&path, OpenMode::Write)?;
        file.set_len(place.offset).map_err(|e| Fault::io("cutting", &path, e))?;
        file.sync_data().map_err(|e| Fault::io("syncing", &path, e))?;
        let sealed = Name::Sealed { first: place.first, end: place.at, at_ms };
        self.files.rename(&path, &self.file(sealed))?;
        self.files.sync_dir(&self.path)?;
        Ok(Some(Kept { name: sealed, end: place.at, at_ms, len: place.offset }))
    }

    /// A reader from `offset` on, or behind the header, which is checked then.
    fn source(&self, path: &Path, offset: u64, first: u64, len: u64) -> Result<Source, Fault> {
        let file = self.files.open(path, OpenMode::Read)?;
        let mut source = Source::part(path, file, offset, len);
        if offset == 0 {
            check_header(path, source.take(HEADER)?, &self.cluster, first)?;
        }
        Ok(source)
    }

    /// Hands out blocks from `place` on, which moves along, until `take` has enough.
    fn each_block(&self, place: &mut Place, mut take: impl FnMut(&Head, &[u8]) -> bool) -> Result<(), Fault> {
        let path = self.file(place.name);
        let is_begun = place.offset > HEADER as u64;
        let mut source = self.source(&path, if is_begun { place.offset } else { 0 }, place.first, place.len)?;
        while place.at < place.end && place.offset < place.len {
            let damaged = Fault::damaged(&path, place.offset, Damage::Content { record: place.at });
            let Some(head) = Head::parse(source.take(BLOCK_HEAD)?) else { return Err(damaged) };
            if head.first != place.at || head.body > ARCHIVE_BLOCK_BYTES_MAX {
                return Err(damaged);
            }
            let body = source.take(head.body)?;
            if !head.fits(body) {
                return Err(damaged);
            }
            place.at = head.end();
            place.offset += (BLOCK_HEAD + head.body) as u64;
            if !take(&head, body) {
                break;
            }
        }
        Ok(())
    }

    pub(super) fn read(&self, place: &mut Place, from: u64, bytes_max: usize, blocks: &mut Vec<Block>) -> Result<(), Fault> {
        let mut bytes = 0;
        self.each_block(place, |head, body| {
            if head.end() > from {
                bytes += body.len();
                let body = Bytes::copy_from_slice(body);
                blocks.push(Block { first: head.first, count: head.count, at_ms: head.at_ms, body });
            }
            bytes < bytes_max
        })
    }
}
