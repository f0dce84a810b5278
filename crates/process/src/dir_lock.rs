//! One process per data directory.

use std::path::Path;
use std::sync::Arc;

use tidegate_platform::{OpenMode, Vfs, VfsFile};

use crate::error::SetupError;

/// Creates `dir` if necessary, and locks the file `name` in it until the result is dropped.
///
/// # Errors
/// Another process holds the lock, or I/O failed.
pub fn lock_dir(vfs: &dyn Vfs, dir: &Path, name: &str) -> Result<Arc<dyn VfsFile>, SetupError> {
    let failed = |source| SetupError::DataDir(dir.to_owned(), source);
    vfs.create_dir_all(dir).map_err(failed)?;
    let path = dir.join(name);
    let mode = if vfs.exists(&path).map_err(failed)? { OpenMode::Write } else { OpenMode::CreateNew };
    let file = vfs.open(&path, mode).map_err(failed)?;
    if file.try_lock().map_err(failed)? { Ok(file) } else { Err(SetupError::InUse(dir.to_owned())) }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_platform::StdVfs;

    use super::*;

    #[test]
    fn only_one_process_locks_a_directory() {
        let dir = tempfile::tempdir().unwrap();
        let taken = lock_dir(&StdVfs, dir.path(), "x.lock").unwrap();
        assert!(matches!(lock_dir(&StdVfs, dir.path(), "x.lock"), Err(SetupError::InUse(_))));
        drop(taken);
        assert!(lock_dir(&StdVfs, dir.path(), "x.lock").is_ok());
    }
}
