//! One process per data directory.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tidegate_platform::{OpenMode, Vfs, VfsFile};

use crate::error::SetupError;

/// A process that was killed keeps its lock until the kernel has freed its memory.
const LOCK_RETRIES: u32 = 20;
const LOCK_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Creates `dir` if necessary, and locks the file `name` in it until the result is dropped. It waits briefly for the previous holder.
///
/// # Errors
/// Another process holds the lock, or I/O failed.
pub async fn lock_dir(vfs: &dyn Vfs, dir: &Path, name: &str) -> Result<Arc<dyn VfsFile>, SetupError> {
    let failed = |source| SetupError::DataDir(dir.to_owned(), source);
    vfs.create_dir_all(dir).map_err(failed)?;
    let path = dir.join(name);
    let mode = if vfs.exists(&path).map_err(failed)? { OpenMode::Write } else { OpenMode::CreateNew };
    let file = vfs.open(&path, mode).map_err(failed)?;
    for _ in 0..LOCK_RETRIES {
        if file.try_lock().map_err(failed)? {
            return Ok(file);
        }
        tokio::time::sleep(LOCK_RETRY_DELAY).await;
    }
    Err(SetupError::InUse(dir.to_owned()))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_platform::StdVfs;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_directory_is_locked_only_once_the_previous_holder_has_gone() {
        let dir = tempfile::tempdir().unwrap();
        let lock = || lock_dir(&StdVfs, dir.path(), "x.lock");
        let taken = lock().await.unwrap();
        assert!(matches!(lock().await, Err(SetupError::InUse(_))));
        assert!(tokio::join!(lock(), async { drop(taken) }).0.is_ok());
    }
}
