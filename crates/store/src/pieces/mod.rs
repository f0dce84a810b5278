//! Files of any size, in pieces that are known by what is in them: a piece that two files share is there once.
//!
//! ```text
//! pieces/AB/ABCD...   the bytes of one piece, named by their SHA-256
//! lists/ABCD...       which pieces make up a file, named by the SHA-256 of the whole
//! incoming/           what is being written; emptied when the folder is opened
//! ```
//!
//! A piece is written beside the others and renamed, so that each name stands for whole bytes. A list is written after everything that
//! it names has become durable: whoever writes lists of whole files only finds, after any crash, whole files where there is a list.

mod copy;
mod list;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use sha2::{Digest as _, Sha256};
use tidegate_platform::{OpenMode, Vfs};

use crate::fault::Fault;
use crate::files::Files;
use crate::limits::PIECE_LIST_BYTES_MAX;
use crate::sabotage::Build;

pub use self::list::PieceList;

const FOLDERS: [&str; 3] = ["incoming", "pieces", "lists"];

/// SHA-256 of some content, which is its name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ContentId(pub [u8; 32]);

impl ContentId {
    /// That of these bytes.
    #[must_use]
    pub fn of(bytes: &[u8]) -> Self {
        Self(Sha256::digest(bytes).into())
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

/// The folder. Every call blocks on the disk.
#[derive(Debug)]
pub struct PieceStore {
    files: Files,
    folder: PathBuf,
    /// Names what is being written.
    next: AtomicU64,
    /// Folders with names that are not durable yet.
    unsynced: Mutex<BTreeSet<PathBuf>>,
}

impl PieceStore {
    /// Opens the folder, which is made if it is not there. What was being written is forgotten.
    ///
    /// # Errors
    /// The disk.
    pub fn open(vfs: Arc<dyn Vfs>, folder: &Path) -> Result<Self, Fault> {
        let files = Files::new(vfs, Build::default());
        let incoming = folder.join("incoming");
        if files.exists(&incoming)? {
            for name in files.read_dir(&incoming)? {
                files.remove(&incoming.join(name))?;
            }
        }
        FOLDERS.iter().try_for_each(|name| files.ensure_dir(&folder.join(name)))?;
        Ok(Self { files, folder: folder.to_owned(), next: AtomicU64::new(0), unsynced: Mutex::default() })
    }

    /// Creates the subfolders again if somebody has deleted them while the store was open.
    ///
    /// # Errors
    /// The disk.
    pub fn recreate_folders(&self) -> Result<(), Fault> {
        for path in FOLDERS.map(|name| self.folder.join(name)) {
            if !self.files.exists(&path)? {
                self.files.ensure_dir(&path)?;
            }
        }
        Ok(())
    }

    fn piece_path(&self, piece: ContentId) -> PathBuf {
        let name = piece.to_string();
        self.folder.join("pieces").join(&name[..2]).join(name)
    }

    fn list_path(&self, file: ContentId) -> PathBuf {
        self.folder.join("lists").join(file.to_string())
    }

    /// Keeps a piece; its name is what the bytes hash to. The bytes are durable afterwards, the name once a list is written.
    ///
    /// # Errors
    /// The disk; then nothing of the piece is left there.
    pub fn put(&self, bytes: &[u8]) -> Result<ContentId, Fault> {
        let piece = ContentId::of(bytes);
        self.keep(piece, bytes)?;
        Ok(piece)
    }

    /// The same for what is said to be this piece; false, and nothing is kept, if it is another.
    ///
    /// # Errors
    /// As [`put`](Self::put).
    pub fn put_as(&self, piece: ContentId, bytes: &[u8]) -> Result<bool, Fault> {
        let is_it = ContentId::of(bytes) == piece;
        if is_it {
            self.keep(piece, bytes)?;
        }
        Ok(is_it)
    }

    fn keep(&self, piece: ContentId, bytes: &[u8]) -> Result<(), Fault> {
        let path = self.piece_path(piece);
        if self.len(piece)? == Some(bytes.len() as u64) {
            return Ok(());
        }
        self.recreate_folders()?;
        let folder = path.parent().expect("a piece lies in a folder");
        if !self.files.exists(folder)? {
            self.files.ensure_dir(folder)?;
        }
        let incoming = self.folder.join("incoming").join(self.next.fetch_add(1, Ordering::Relaxed).to_string());
        let written = self.write(&incoming, bytes).and_then(|()| self.files.rename(&incoming, &path));
        if written.is_err() {
            // The room that it takes is wanted. What cannot be removed goes when the folder is opened again.
            let _is_removed = self.files.remove(&incoming).is_ok();
        }
        written?;
        self.unsynced.lock().unwrap_or_else(PoisonError::into_inner).insert(folder.to_owned());
        Ok(())
    }

    fn write(&self, path: &Path, bytes: &[u8]) -> Result<(), Fault> {
        let file = self.files.open(path, OpenMode::CreateNew)?;
        file.write_at(0, bytes).map_err(|error| Fault::io("writing", path, error))?;
        file.sync_data().map_err(|error| Fault::io("syncing", path, error))
    }

    /// Fills `out` from a piece; false if the piece is not there.
    ///
    /// # Errors
    /// The disk, or `out` goes beyond the end of the piece.
    pub fn read(&self, piece: ContentId, offset: u64, out: &mut [u8]) -> Result<bool, Fault> {
        let path = self.piece_path(piece);
        let file = match self.files.vfs.open(&path, OpenMode::Read) {
            Ok(file) => file,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(false),
            Err(error) => return Err(Fault::io("opening", &path, error)),
        };
        file.read_at(offset, out).map_err(|error| Fault::io("reading", &path, error))?;
        Ok(true)
    }

    /// Bytes of a piece; nothing if it is not there.
    ///
    /// # Errors
    /// The disk.
    pub fn len(&self, piece: ContentId) -> Result<Option<u64>, Fault> {
        let path = self.piece_path(piece);
        match self.files.vfs.len(&path) {
            Ok(len) => Ok(Some(len)),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(Fault::io("measuring", &path, error)),
        }
    }

    /// Compares a piece with its name: disks forget. One with other bytes is removed; `false` then.
    ///
    /// # Errors
    /// The disk. The piece stays then: what cannot be read now may be read later.
    pub fn check(&self, piece: ContentId) -> Result<bool, Fault> {
        let Some(bytes) = self.len(piece)? else { return Ok(true) };
        let mut content = vec![0; usize::try_from(bytes).unwrap_or(0)];
        let is_right = !self.read(piece, 0, &mut content)? || ContentId::of(&content) == piece;
        if !is_right {
            self.remove(piece)?;
        }
        Ok(is_right)
    }

    /// Forgets a piece, if it is there.
    ///
    /// # Errors
    /// The disk.
    pub fn remove(&self, piece: ContentId) -> Result<(), Fault> {
        let path = self.piece_path(piece);
        if self.files.exists(&path)? { self.files.remove(&path) } else { Ok(()) }
    }

    /// All pieces.
    ///
    /// # Errors
    /// The disk.
    pub fn pieces(&self) -> Result<Vec<ContentId>, Fault> {
        let folder = self.folder.join("pieces");
        let mut pieces = Vec::new();
        for part in self.files.read_dir(&folder)? {
            pieces.extend(self.files.read_dir(&folder.join(part))?.iter().filter_map(|name| ContentId::parse(name)));
        }
        Ok(pieces)
    }

    /// Numbers of the pieces of a file that are not here, or not as long as they should be. One that the file has several times is
    /// named once.
    ///
    /// # Errors
    /// The disk.
    pub fn missing(&self, list: &PieceList) -> Result<Vec<u32>, Fault> {
        let (mut missing, mut seen) = (Vec::new(), BTreeSet::new());
        for (number, piece) in (0..).zip(list.pieces()) {
            if seen.insert(*piece) && self.len(*piece)? != Some(list.piece_len(number)) {
                missing.push(number);
            }
        }
        Ok(missing)
    }

    /// Keeps the list of a file, durably, and with it the names of all pieces that were put before.
    ///
    /// # Errors
    /// The disk.
    pub fn put_list(&self, list: &PieceList) -> Result<(), Fault> {
        let unsynced = std::mem::take(&mut *self.unsynced.lock().unwrap_or_else(PoisonError::into_inner));
        for (number, folder) in unsynced.iter().enumerate() {
            if let Err(fault) = self.files.sync_dir(folder) {
                // They are still not durable.
                let mut left = self.unsynced.lock().unwrap_or_else(PoisonError::into_inner);
                left.extend(unsynced.iter().skip(number).cloned());
                return Err(fault);
            }
        }
        self.files.replace(&self.list_path(list.file()), &list.encode())
    }

    /// The list of a file, if it is here.
    ///
    /// # Errors
    /// The disk, or the list is damaged.
    pub fn list(&self, file: ContentId) -> Result<Option<PieceList>, Fault> {
        let path = self.list_path(file);
        if !self.files.exists(&path)? {
            return Ok(None);
        }
        let list = PieceList::decode(&path, &self.files.read_all(&path, PIECE_LIST_BYTES_MAX)?)?;
        if list.file() == file { Ok(Some(list)) } else { Err(Fault::damaged(&path, 0, crate::fault::Damage::Header)) }
    }

    /// Forgets the list of a file, if it is here. Its pieces stay.
    ///
    /// # Errors
    /// The disk.
    pub fn remove_list(&self, file: ContentId) -> Result<(), Fault> {
        let path = self.list_path(file);
        if self.files.exists(&path)? { self.files.remove(&path) } else { Ok(()) }
    }

    /// All files with a list.
    ///
    /// # Errors
    /// The disk.
    pub fn lists(&self) -> Result<Vec<ContentId>, Fault> {
        Ok(self.files.read_dir(&self.folder.join("lists"))?.iter().filter_map(|name| ContentId::parse(name)).collect())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests;
