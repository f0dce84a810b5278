//! Whole files between stores: verification, copying and pruning, for backup and restore.
//!
//! Each `progress` callback receives the size of every piece that was processed.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use tidegate_platform::Vfs;

use super::{ContentId, PieceList, PieceStore};
use crate::fault::Fault;
use crate::files::Files;
use crate::sabotage::Build;
use crate::sha256::Sha256;

impl PieceStore {
    /// Opens a store without writing to it, so the directory may be read-only. A missing directory holds no file.
    #[must_use]
    pub fn for_reading(vfs: Arc<dyn Vfs>, directory: &Path) -> Self {
        let files = Files::new(vfs, Build::default());
        Self { files, directory: directory.to_owned(), next: AtomicU64::new(0) }
    }

    /// The list of a file whose bytes are all here and match its SHA-256; `None` if anything is missing or corrupt.
    ///
    /// # Errors
    /// An I/O error.
    pub fn verified_list(&self, file: ContentId, progress: &mut dyn FnMut(u64)) -> Result<Option<PieceList>, Fault> {
        let Some(list) = self.readable_list(file)? else { return Ok(None) };
        let mut hash = Sha256::new();
        for (number, _) in (0..).zip(list.pieces()) {
            let Some(bytes) = self.piece_of(&list, number)? else { return Ok(None) };
            hash.update(&bytes);
            progress(list.piece_len(number));
        }
        Ok((ContentId(hash.finish()) == file).then_some(list))
    }

    /// The bytes of piece `number` of a file, unverified; `None` if it is missing or has the wrong length.
    ///
    /// # Errors
    /// An I/O error.
    pub fn piece_of(&self, list: &PieceList, number: u32) -> Result<Option<Vec<u8>>, Fault> {
        let (Some(&piece), len) = (list.pieces().get(number as usize), list.piece_len(number)) else { return Ok(None) };
        if self.len(piece)? != Some(len) {
            return Ok(None);
        }
        let mut bytes = vec![0; usize::try_from(len).expect("the length of a piece fits 32 bits")];
        Ok(self.read(piece, 0, &mut bytes)?.then_some(bytes))
    }

    /// Whether a piece is here and matches its hash. A corrupt one is removed, so that it can be stored again.
    ///
    /// # Errors
    /// An I/O error.
    pub fn has_intact(&self, piece: ContentId) -> Result<bool, Fault> {
        Ok(self.len(piece)?.is_some() && self.check(piece)?)
    }

    /// Copies a file durably, skipping the pieces that are here already. `false` if `source` has no intact copy.
    ///
    /// # Errors
    /// An I/O error on either side. Repeating the call continues the copy.
    pub fn copy_from(&self, source: &Self, file: ContentId, progress: &mut dyn FnMut(u64)) -> Result<bool, Fault> {
        let Some(list) = source.readable_list(file)? else { return Ok(false) };
        for (number, &piece) in (0..).zip(list.pieces()) {
            if !self.has_intact(piece)? {
                let Some(bytes) = source.piece_of(&list, number)? else { return Ok(false) };
                if !self.put_as(piece, &bytes)? {
                    return Ok(false);
                }
            }
            progress(list.piece_len(number));
        }
        self.put_list(&list).map(|()| true)
    }

    /// Removes every file except `kept`, and the pieces that no remaining file uses. Returns the number of files removed.
    ///
    /// # Errors
    /// An I/O error, or a kept file's list is corrupt; in that case nothing is removed.
    pub fn retain(&self, kept: &BTreeSet<ContentId>) -> Result<usize, Fault> {
        let (stay, go): (Vec<_>, Vec<_>) = self.lists()?.into_iter().partition(|file| kept.contains(file));
        let mut used = BTreeSet::new();
        for file in stay {
            used.extend(self.list(file)?.iter().flat_map(PieceList::pieces).copied());
        }
        go.iter().try_for_each(|file| self.remove_list(*file))?;
        // No list may outlive its pieces in a crash.
        self.files.sync_dir(&self.directory.join("lists"))?;
        self.pieces()?.into_iter().filter(|piece| !used.contains(piece)).try_for_each(|piece| self.remove(piece))?;
        Ok(go.len())
    }

    fn readable_list(&self, file: ContentId) -> Result<Option<PieceList>, Fault> {
        match self.list(file) {
            Err(Fault::Damaged { .. }) => Ok(None),
            other => other,
        }
    }
}
