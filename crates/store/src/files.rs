//! Durable file operations on top of [`Vfs`].

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidegate_platform::{OpenMode, Vfs, VfsFile};

use crate::fault::Fault;
use crate::limits::READ_BLOCK_BYTES;
use crate::sabotage::{Build, Sabotage};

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

    /// Creates `path` and its missing ancestors, each durably. The entry of an existing directory is synced too:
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

    pub(crate) fn len(&self, path: &Path) -> Result<u64, Fault> {
        self.vfs.len(path).map_err(|e| Fault::io("reading the size of", path, e))
    }

    pub(crate) fn open(&self, path: &Path, mode: OpenMode) -> Result<OpenFile, Fault> {
        OpenFile::open(&*self.vfs, path, mode)
    }

    /// Creates a file, removing any leftover of the same name.
    pub(crate) fn recreate(&self, path: &Path) -> Result<OpenFile, Fault> {
        self.remove_if_exists(path)?;
        self.open(path, OpenMode::CreateNew)
    }

    pub(crate) fn remove_if_exists(&self, path: &Path) -> Result<(), Fault> {
        if self.exists(path)? { self.remove(path) } else { Ok(()) }
    }

    pub(crate) fn remove(&self, path: &Path) -> Result<(), Fault> {
        self.vfs.remove_file(path).map_err(|e| Fault::io("removing", path, e))
    }

    pub(crate) fn rename(&self, from: &Path, to: &Path) -> Result<(), Fault> {
        self.vfs.rename(from, to).map_err(|e| Fault::io("renaming", from, e))
    }

    pub(crate) fn sync_dir(&self, path: &Path) -> Result<(), Fault> {
        if self.build.has(Sabotage::NoDirectorySync) {
            return Ok(());
        }
        self.vfs.sync_dir(path).map_err(|e| Fault::io("syncing directory", path, e))
    }

    /// Reads a file of at most `max` bytes. Zero blocks use no memory, which matters for preallocated log segments.
    pub(crate) fn read_all(&self, path: &Path, max: u64) -> Result<Vec<u8>, Fault> {
        let file = self.open(path, OpenMode::Read)?;
        let len = file.len()?;
        Fault::check_size("file", len, max)?;
        let mut bytes = vec![0; usize::try_from(len).expect("bounded above, and no file of ours reaches 4 GiB")];
        let mut block = vec![0; bytes.len().min(READ_BLOCK_BYTES)];
        for (number, part) in (0..).zip(bytes.chunks_mut(READ_BLOCK_BYTES)) {
            let block = &mut block[..part.len()];
            file.read_at(number * READ_BLOCK_BYTES as u64, block)?;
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
        self.recreate(&temporary)?.write_and_sync(bytes)?;
        self.rename(&temporary, path)?;
        path.parent().map_or(Ok(()), |directory| self.sync_dir(directory))
    }
}

/// An open file whose errors include the operation and path.
#[derive(Clone, Debug)]
pub(crate) struct OpenFile {
    pub(crate) path: PathBuf,
    pub(crate) handle: Arc<dyn VfsFile>,
}

impl OpenFile {
    pub(crate) fn open(vfs: &dyn Vfs, path: &Path, mode: OpenMode) -> Result<Self, Fault> {
        let handle = vfs.open(path, mode).map_err(|e| Fault::io("opening", path, e))?;
        Ok(Self { path: path.to_owned(), handle })
    }

    pub(crate) fn len(&self) -> Result<u64, Fault> {
        self.handle.len().map_err(|e| Fault::io("reading the size of", &self.path, e))
    }

    pub(crate) fn read_at(&self, offset: u64, out: &mut [u8]) -> Result<(), Fault> {
        self.handle.read_at(offset, out).map_err(|e| Fault::io("reading", &self.path, e))
    }

    pub(crate) fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<(), Fault> {
        self.handle.write_at(offset, bytes).map_err(|e| Fault::io("writing", &self.path, e))
    }

    pub(crate) fn sync(&self) -> Result<(), Fault> {
        self.handle.sync_data().map_err(|e| Fault::io("syncing", &self.path, e))
    }

    /// Durably writes `bytes` at the start of the file. Idempotent.
    pub(crate) fn write_and_sync(&self, bytes: &[u8]) -> Result<(), Fault> {
        self.write_at(0, bytes)?;
        self.sync()
    }
}

/// A file that is removed on drop unless `is_kept` is set.
#[derive(Debug)]
pub(crate) struct Temporary {
    pub(crate) files: Files,
    pub(crate) file: OpenFile,
    pub(crate) is_kept: bool,
}

impl Drop for Temporary {
    fn drop(&mut self) {
        if !self.is_kept
            && let Err(fault) = self.files.remove(&self.file.path)
        {
            tracing::warn!(%fault, "cannot remove a temporary file");
        }
    }
}

impl Temporary {
    pub(crate) fn create(files: Files, path: &Path) -> Result<Self, Fault> {
        Ok(Self { file: files.recreate(path)?, files, is_kept: false })
    }
}
