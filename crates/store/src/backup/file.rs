//! Writes a backup file atomically.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidegate_platform::Vfs;

use super::{BackupHeader, BackupReader};
use crate::fault::Fault;
use crate::files::{Files, Temporary};
use crate::sabotage::Build;

/// A backup being received. Dropped before [`BackupFile::finish`], it leaves nothing.
#[derive(Debug)]
pub struct BackupFile {
    path: PathBuf,
    temporary: Temporary,
    written: u64,
}

impl BackupFile {
    /// Starts a backup at `path`. Fails with `Exists` rather than overwriting.
    pub fn begin(vfs: Arc<dyn Vfs>, path: &Path) -> Result<Self, Fault> {
        let files = Files::new(vfs, Build::default());
        refuse_existing(&files, path)?;
        let mut name = path.as_os_str().to_owned();
        name.push(".part");
        Ok(Self { path: path.to_owned(), temporary: Temporary::create(files, Path::new(&name))?, written: 0 })
    }

    /// Bytes written so far.
    #[must_use]
    pub fn written(&self) -> u64 {
        self.written
    }

    /// The temporary path used until [`BackupFile::finish`].
    #[must_use]
    pub fn partial_path(&self) -> &Path {
        &self.temporary.file.path
    }

    /// Adds the next bytes. `Full` if the disk is.
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), Fault> {
        self.temporary.file.write_at(self.written, bytes)?;
        self.written += bytes.len() as u64;
        Ok(())
    }

    /// Syncs and verifies the file, then renames it durably.
    pub fn finish(self) -> Result<BackupHeader, Fault> {
        self.finish_with(&mut |_, _| {})
    }

    /// As [`BackupFile::finish`]. `progress` receives the bytes verified so far, and their total.
    pub fn finish_with(mut self, progress: &mut dyn FnMut(u64, u64)) -> Result<BackupHeader, Fault> {
        self.temporary.file.sync()?;
        let header = BackupReader::open(&*self.temporary.files.vfs, &self.temporary.file.path)?.verify_with(progress)?;
        refuse_existing(&self.temporary.files, &self.path)?;
        self.temporary.files.rename(&self.temporary.file.path, &self.path)?;
        self.temporary.is_kept = true;
        let directory = self.path.parent().filter(|directory| !directory.as_os_str().is_empty());
        self.temporary.files.sync_dir(directory.unwrap_or(Path::new(".")))?;
        Ok(header)
    }
}

fn refuse_existing(files: &Files, path: &Path) -> Result<(), Fault> {
    if files.exists(path)? { Err(Fault::Exists { path: path.to_owned() }) } else { Ok(()) }
}
