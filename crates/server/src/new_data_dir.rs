//! The data directory of a new epoch while it is being written.
//!
//! A marker file exists from before the first write until after the last, which is the directory's identity. A directory with the
//! marker and without an identity is unfinished: no node starts on it, and the next attempt clears it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidegate_payloads::STORE_DIR;
use tidegate_platform::{OpenMode, Vfs, VfsFile};

const MARKER: &str = "new-epoch.unfinished";
const IDENTITY: &str = "identity";

/// Why a directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// It contains this entry, which no unfinished attempt has left.
    #[error("it contains {0}")]
    NotEmpty(String),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// An empty data directory, marked as unfinished and locked against other attempts.
pub(crate) struct NewDataDir {
    vfs: Arc<dyn Vfs>,
    dir: PathBuf,
    _lock: Arc<dyn VfsFile>,
}

impl NewDataDir {
    /// Creates the directory, or clears an unfinished one. Uploaded files may remain: they are content-addressed.
    pub(crate) fn create(vfs: Arc<dyn Vfs>, dir: &Path) -> Result<Self, Error> {
        vfs.create_dir_all(dir)?;
        let marker = dir.join(MARKER);
        let is_marked = vfs.exists(&marker)?;
        // A directory that is refused must not get a marker.
        leftovers(&*vfs, dir, is_marked)?;
        vfs.make_private(dir, &|name| name == STORE_DIR);
        let lock = vfs.open(&marker, if is_marked { OpenMode::Write } else { OpenMode::CreateNew })?;
        if !lock.try_lock()? {
            return Err(io::Error::other("another restore or recovery is writing to it").into());
        }
        // Another attempt may have finished before the lock was taken.
        for path in leftovers(&*vfs, dir, is_marked)? {
            // Only a directory can be listed.
            if vfs.read_dir(&path).is_ok() { vfs.remove_dir_all(&path)? } else { vfs.remove_file(&path)? }
        }
        vfs.sync_dir(dir)?;
        Ok(Self { vfs, dir: dir.to_owned(), _lock: lock })
    }

    /// Removes the marker, once the directory has its identity.
    pub(crate) fn finish(self) -> io::Result<()> {
        self.vfs.remove_file(&self.dir.join(MARKER))?;
        self.vfs.sync_dir(&self.dir)
    }
}

/// Whether a restore or recovery into `dir` is running, or was interrupted.
pub(crate) fn is_unfinished(vfs: &dyn Vfs, dir: &Path) -> bool {
    // An unreadable directory fails when it is locked, with the cause.
    let has = |name| vfs.exists(&dir.join(name)).unwrap_or(false);
    has(MARKER) && !has(IDENTITY)
}

/// What an unfinished attempt has left. Fails if there is anything else, such as an identity.
fn leftovers(vfs: &dyn Vfs, dir: &Path, is_marked: bool) -> Result<Vec<PathBuf>, Error> {
    let mut names = vfs.read_dir(dir)?;
    names.retain(|name| ![STORE_DIR, MARKER, "lost+found"].contains(&name.as_str()));
    let is_leftover = |name: &str| {
        ["journal", "keyring.json"].iter().any(|start| name.starts_with(start))
            || [tidegate_events::DATA_DIR, "group-0", "lock", "identity.tmp"].contains(&name)
    };
    match names.iter().find(|name| !(is_marked && is_leftover(name))) {
        Some(found) => Err(Error::NotEmpty(found.clone())),
        None => Ok(names.iter().map(|name| dir.join(name)).collect()),
    }
}
