//! Durable file operations on top of [`Vfs`].

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidegate_platform::{OpenMode, Vfs, VfsFile};

use crate::fault::Fault;
use crate::limits::READ_BLOCK_BYTES;
use crate::sabotage::Build;

/// A [`Vfs`] whose errors include the operation and path.
#[derive(Clone, Debug)]
pub(crate) struct Files {
    pub(crate) vfs: Arc<dyn Vfs>,
    pub(crate) build: Build,
}

impl Files {
    pub(crate) fn new(vfs: Arc<dyn Vfs>, build: Build) -> Self {
        Self { vfs, build }
    }

    /// Creates `path` and its missing ancestors, each durably. The name of a directory that is there already is synced too:
    /// a process that was killed between creating and syncing leaves one that looks durable and is not.
    pub(crate) fn ensure_dir(&self, path: &Path) -> Result<(), Fault> {
        let mut missing = Vec::new();
        let mut at = Some(path);
        while let Some(directory) = at {
            if directory.as_os_str().is_empty() || self.exists(directory)? {
                break;
            }
            missing.push(directory);
            at = directory.parent();
        }
        if missing.is_empty() {
            missing.push(path);
        }
        for directory in missing.into_iter().rev() {
            self.vfs.create_dir_all(directory).map_err(|e| Fault::io("creating", directory, e))?;
            if let Some(above) = directory.parent().filter(|above| !above.as_os_str().is_empty()) {
                self.sync_dir(above)?;
            }
        }
        Ok(())
    }

    pub(crate) fn exists(&self, path: &Path) -> Result<bool, Fault> {
        self.vfs.exists(path).map_err(|e| Fault::io("looking for", path, e))
    }

    pub(crate) fn read_dir(&self, path: &Path) -> Result<Vec<String>, Fault> {
        self.vfs.read_dir(path).map_err(|e| Fault::io("listing", path, e))
    }

    pub(crate) fn open(&self, path: &Path, mode: OpenMode) -> Result<Arc<dyn VfsFile>, Fault> {
        self.vfs.open(path, mode).map_err(|e| Fault::io("opening", path, e))
    }

    /// Creates a file, removing any leftover of the same name.
    pub(crate) fn recreate(&self, path: &Path) -> Result<Arc<dyn VfsFile>, Fault> {
        if self.exists(path)? {
            self.remove(path)?;
        }
        self.open(path, OpenMode::CreateNew)
    }

    pub(crate) fn remove(&self, path: &Path) -> Result<(), Fault> {
        self.vfs.remove_file(path).map_err(|e| Fault::io("removing", path, e))
    }

    pub(crate) fn rename(&self, from: &Path, to: &Path) -> Result<(), Fault> {
        self.vfs.rename(from, to).map_err(|e| Fault::io("renaming", from, e))
    }

    pub(crate) fn sync_dir(&self, path: &Path) -> Result<(), Fault> {
        if self.build.never_syncs_directories() {
            return Ok(());
        }
        self.vfs.sync_dir(path).map_err(|e| Fault::io("syncing directory", path, e))
    }

    /// Reads a file of at most `max` bytes. Zero blocks use no memory, which matters for preallocated log segments.
    pub(crate) fn read_all(&self, path: &Path, max: u64) -> Result<Vec<u8>, Fault> {
        let file = self.open(path, OpenMode::Read)?;
        let len = file.len().map_err(|e| Fault::io("reading the size of", path, e))?;
        if len > max {
            return Err(Fault::TooLarge { what: "file", bytes: len, max });
        }
        let mut bytes = vec![0; usize::try_from(len).expect("bounded above, and no file of ours reaches 4 GiB")];
        let mut block = vec![0; bytes.len().min(READ_BLOCK_BYTES)];
        for (number, part) in (0..).zip(bytes.chunks_mut(READ_BLOCK_BYTES)) {
            let block = &mut block[..part.len()];
            file.read_at(number * READ_BLOCK_BYTES as u64, block).map_err(|e| Fault::io("reading", path, e))?;
            // Untouched pages stay unmapped.
            if block.iter().any(|byte| *byte != 0) {
                part.copy_from_slice(block);
            }
        }
        Ok(bytes)
    }

    /// Replaces a file atomically and durably.
    pub(crate) fn replace(&self, path: &Path, bytes: &[u8]) -> Result<(), Fault> {
        let temporary = path.with_extension("tmp");
        let file = self.recreate(&temporary)?;
        file.write_at(0, bytes).map_err(|e| Fault::io("writing", &temporary, e))?;
        file.sync_data().map_err(|e| Fault::io("syncing", &temporary, e))?;
        self.rename(&temporary, path)?;
        match path.parent() {
            Some(directory) => self.sync_dir(directory),
            None => Ok(()),
        }
    }
}

/// A file that is removed on drop unless `is_kept` is set.
#[derive(Debug)]
pub(crate) struct Temporary {
    pub(crate) files: Files,
    pub(crate) path: PathBuf,
    pub(crate) file: Arc<dyn VfsFile>,
    pub(crate) is_kept: bool,
}

impl Drop for Temporary {
    fn drop(&mut self) {
        if !self.is_kept
            && let Err(fault) = self.files.remove(&self.path)
        {
            tracing::warn!(%fault, "cannot remove a temporary file");
        }
    }
}

impl Temporary {
    pub(crate) fn create(files: Files, path: PathBuf) -> Result<Self, Fault> {
        Ok(Self { file: files.recreate(&path)?, files, path, is_kept: false })
    }

    pub(crate) fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<(), Fault> {
        self.file.write_at(offset, bytes).map_err(|e| Fault::io("writing", &self.path, e))
    }

    pub(crate) fn sync(&self) -> Result<(), Fault> {
        self.file.sync_data().map_err(|e| Fault::io("syncing", &self.path, e))
    }
}
