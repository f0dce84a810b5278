//! Content-addressed storage. Files are split into pieces, and shared pieces are stored once.
//!
//! ```text
//! pieces/AB/ABCD...   the bytes of one piece, named by their SHA-256
//! lists/ABCD...       which pieces make up a file, named by the SHA-256 of the entire file
//! incoming/           what is being written; emptied when the directory is opened
//! ```
//!
//! Pieces are renamed into place, so each is complete. A list is written after its pieces are durable: if callers write lists
//! only for complete files, a list implies a complete file after any crash.

mod copy;
mod list;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tidegate_platform::{OpenMode, Vfs};

use crate::fault::Fault;
use crate::files::Files;
use crate::limits::PIECE_LIST_BYTES_MAX;
use crate::sabotage::Build;
use crate::sha256::Sha256;

pub use self::list::PieceList;

const SUBDIRECTORIES: [&str; 3] = ["incoming", "pieces", "lists"];

/// The SHA-256 that identifies a piece or file.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ContentId(pub [u8; 32]);

impl ContentId {
    /// Hashes `bytes`.
    #[must_use]
    pub fn of(bytes: &[u8]) -> Self {
        Self(Sha256::of(bytes).finish())
    }

    /// Reads 64 hexadecimal digits.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        hex::FromHex::from_hex(text).ok().map(Self)
    }
}

impl std::fmt::Display for ContentId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl std::fmt::Debug for ContentId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{self}")
    }
}

/// A directory of pieces and lists. All methods block, and return a [`Fault`] on I/O errors.
#[derive(Debug)]
pub struct PieceStore {
    files: Files,
    directory: PathBuf,
    /// Counter for temporary file names.
    next: AtomicU64,
}

impl PieceStore {
    /// Opens or creates the store and removes incomplete writes.
    pub fn open(vfs: Arc<dyn Vfs>, directory: &Path) -> Result<Self, Fault> {
        let files = Files::new(vfs, Build::default());
        let incoming = directory.join("incoming");
        if files.exists(&incoming)? {
            for name in files.read_dir(&incoming)? {
                files.remove(&incoming.join(name))?;
            }
        }
        SUBDIRECTORIES.iter().try_for_each(|name| files.ensure_dir(&directory.join(name)))?;
        Ok(Self { files, directory: directory.to_owned(), next: AtomicU64::new(0) })
    }

    /// Recreates subdirectories that were deleted while the store was open.
    pub fn recreate_directories(&self) -> Result<(), Fault> {
        for path in SUBDIRECTORIES.map(|name| self.directory.join(name)) {
            if !self.files.exists(&path)? {
                self.files.ensure_dir(&path)?;
            }
        }
        Ok(())
    }

    fn piece_path(&self, piece: ContentId) -> PathBuf {
        let name = piece.to_string();
        self.directory.join("pieces").join(&name[..2]).join(name)
    }

    fn list_path(&self, file: ContentId) -> PathBuf {
        self.directory.join("lists").join(file.to_string())
    }

    /// Stores a piece. Its content is durable on return, its name after the next list is written. A failure leaves nothing.
    pub fn put(&self, bytes: &[u8]) -> Result<ContentId, Fault> {
        let piece = ContentId::of(bytes);
        self.store(piece, bytes)?;
        Ok(piece)
    }

    /// Like [`put`](Self::put), but stores nothing and returns false unless `bytes` hashes to `piece`.
    pub fn put_as(&self, piece: ContentId, bytes: &[u8]) -> Result<bool, Fault> {
        let matches = ContentId::of(bytes) == piece;
        if matches {
            self.store(piece, bytes)?;
        }
        Ok(matches)
    }

    fn store(&self, piece: ContentId, bytes: &[u8]) -> Result<(), Fault> {
        let path = self.piece_path(piece);
        if self.len(piece)? == Some(bytes.len() as u64) {
            return Ok(());
        }
        self.recreate_directories()?;
        let directory = path.parent().expect("a piece path has a parent");
        if !self.files.exists(directory)? {
            self.files.ensure_dir(directory)?;
        }
        let incoming = self.directory.join("incoming").join(self.next.fetch_add(1, Ordering::Relaxed).to_string());
        let written = self.files.open(&incoming, OpenMode::CreateNew).and_then(|file| file.write_and_sync(bytes));
        let written = written.and_then(|()| self.files.rename(&incoming, &path));
        if written.is_err() {
            // Free the space. If this fails, the next `open` removes the file.
            let _is_removed = self.files.remove(&incoming).is_ok();
        }
        written
    }

    /// Fills `out` from a piece; false if it is missing. Reading past its end is an error.
    pub fn read(&self, piece: ContentId, offset: u64, out: &mut [u8]) -> Result<bool, Fault> {
        let Some(file) = if_exists(self.files.open(&self.piece_path(piece), OpenMode::Read))? else { return Ok(false) };
        file.read_at(offset, out).map(|()| true)
    }

    /// A piece's size; `None` if it is missing.
    pub fn len(&self, piece: ContentId) -> Result<Option<u64>, Fault> {
        if_exists(self.files.len(&self.piece_path(piece)))
    }

    /// Verifies a piece's hash; removes it and returns false on a mismatch. An I/O error may be transient and leaves it in place.
    pub fn check(&self, piece: ContentId) -> Result<bool, Fault> {
        let Some(bytes) = self.len(piece)? else { return Ok(true) };
        let mut content = vec![0; usize::try_from(bytes).unwrap_or(0)];
        let is_intact = !self.read(piece, 0, &mut content)? || ContentId::of(&content) == piece;
        if !is_intact {
            self.remove(piece)?;
        }
        Ok(is_intact)
    }

    /// Removes a piece if it exists.
    pub fn remove(&self, piece: ContentId) -> Result<(), Fault> {
        self.files.remove_if_exists(&self.piece_path(piece))
    }

    /// Lists all pieces.
    pub fn pieces(&self) -> Result<Vec<ContentId>, Fault> {
        let directory = self.directory.join("pieces");
        let mut pieces = Vec::new();
        for part in self.files.read_dir(&directory)? {
            pieces.extend(self.files.read_dir(&directory.join(part))?.iter().filter_map(|name| ContentId::parse(name)));
        }
        Ok(pieces)
    }

    /// The numbers of a file's missing or wrongly sized pieces, without duplicates.
    pub fn missing(&self, list: &PieceList) -> Result<Vec<u32>, Fault> {
        let (mut missing, mut seen) = (Vec::new(), BTreeSet::new());
        for (number, piece) in (0..).zip(list.pieces()) {
            if seen.insert(*piece) && self.len(*piece)? != Some(list.piece_len(number)) {
                missing.push(number);
            }
        }
        Ok(missing)
    }

    /// Durably stores a list, after syncing the names of its pieces, which must be stored.
    pub fn put_list(&self, list: &PieceList) -> Result<(), Fault> {
        // All of them, because a previous process may have stored a piece and died before it synced the name.
        let directories: BTreeSet<PathBuf> =
            list.pieces().iter().filter_map(|piece| self.piece_path(*piece).parent().map(Path::to_owned)).collect();
        directories.iter().chain([&self.directory.join("pieces")]).try_for_each(|directory| self.files.sync_dir(directory))?;
        self.files.replace(&self.list_path(list.file()), &list.encode())
    }

    /// A file's list, if stored. `Damaged` if it is corrupt.
    pub fn list(&self, file: ContentId) -> Result<Option<PieceList>, Fault> {
        let path = self.list_path(file);
        if !self.files.exists(&path)? {
            return Ok(None);
        }
        let list = PieceList::decode(&path, &self.files.read_all(&path, PIECE_LIST_BYTES_MAX)?)?;
        if list.file() == file { Ok(Some(list)) } else { Err(Fault::damaged(&path, 0, crate::fault::Damage::Header)) }
    }

    /// Removes a file's list if it exists, but not its pieces.
    pub fn remove_list(&self, file: ContentId) -> Result<(), Fault> {
        self.files.remove_if_exists(&self.list_path(file))
    }

    /// All files that have a list.
    pub fn lists(&self) -> Result<Vec<ContentId>, Fault> {
        Ok(self.files.read_dir(&self.directory.join("lists"))?.iter().filter_map(|name| ContentId::parse(name)).collect())
    }
}

/// Maps a missing file to `None`.
fn if_exists<T>(result: Result<T, Fault>) -> Result<Option<T>, Fault> {
    match result {
        Err(Fault::Io { source, .. }) if source.kind() == std::io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests;
