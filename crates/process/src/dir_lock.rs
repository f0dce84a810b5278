//! One process per data directory.

use std::io;
use std::path::Path;
use std::sync::Arc;

use tidegate_platform::{OpenMode, Vfs, VfsFile};

/// Locks the file `name` in an existing directory until the result is dropped. `None` if another process holds the lock.
///
/// # Errors
/// An I/O error.
pub fn lock_dir(vfs: &dyn Vfs, dir: &Path, name: &str) -> io::Result<Option<Arc<dyn VfsFile>>> {
    let path = dir.join(name);
    let mode = if vfs.exists(&path)? { OpenMode::Write } else { OpenMode::CreateNew };
    let file = vfs.open(&path, mode)?;
    Ok(file.try_lock()?.then_some(file))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_platform::StdVfs;

    use super::*;

    #[test]
    fn a_folder_has_one_process() {
        let dir = tempfile::tempdir().unwrap();
        let taken = lock_dir(&StdVfs, dir.path(), "x.lock").unwrap();
        assert!(taken.is_some());
        assert!(lock_dir(&StdVfs, dir.path(), "x.lock").unwrap().is_none());
        drop(taken);
        assert!(lock_dir(&StdVfs, dir.path(), "x.lock").unwrap().is_some());
    }
}
