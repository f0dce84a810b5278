//! Limits concurrent backups, and remembers the last one.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use tidegate_platform::Vfs;
use tokio::sync::Semaphore;

use crate::limits::BACKUPS_MAX;

/// In the data directory: the format number, and Unix milliseconds.
const FILE: &str = "last-backup";
const FORMAT: &str = "1 ";
const FILE_BYTES_MAX: u64 = 64;

/// The backups that one node sends.
pub struct Backups {
    pub(crate) slots: Arc<Semaphore>,
    last_sent_ms: AtomicI64,
    vfs: Arc<dyn Vfs>,
    file: PathBuf,
}

impl Backups {
    /// Reads when the last one was sent. An unreadable file counts as no backup, which `doctor` reports.
    #[must_use]
    pub fn open(vfs: Arc<dyn Vfs>, data_dir: &Path) -> Self {
        let file = data_dir.join(FILE);
        let stored = vfs.read_text(&file, FILE_BYTES_MAX).ok().and_then(|text| text.strip_prefix(FORMAT)?.trim().parse().ok());
        Self { slots: Arc::new(Semaphore::new(BACKUPS_MAX)), last_sent_ms: AtomicI64::new(stored.unwrap_or(0)), vfs, file }
    }

    /// When this node last sent a complete backup, in Unix milliseconds.
    #[must_use]
    pub fn last_sent_ms(&self) -> Option<i64> {
        Some(self.last_sent_ms.load(Ordering::Relaxed)).filter(|at| *at > 0)
    }

    /// Blocks on the disk. A full disk must not fail the backup, so a write error is only logged.
    pub(crate) fn record(&self, at_ms: i64) {
        self.last_sent_ms.store(at_ms, Ordering::Relaxed);
        if let Err(error) = self.vfs.replace(&self.file, format!("{FORMAT}{at_ms}\n").as_bytes()) {
            tracing::warn!(%error, "cannot store the time of the backup");
        }
    }
}

#[cfg(test)]
mod tests {
    use tidegate_platform::Platform;

    use super::*;

    #[test]
    fn the_time_of_the_last_backup_survives_a_restart() -> std::io::Result<()> {
        let dir = tempfile::TempDir::new()?;
        let open = || Backups::open(Platform::system().vfs, dir.path());
        assert_eq!(open().last_sent_ms(), None);
        open().record(1_800_000_000_000);
        assert_eq!(open().last_sent_ms(), Some(1_800_000_000_000));
        assert_eq!(std::fs::read_to_string(dir.path().join(FILE))?, include_str!("../../../tests/compat/last-backup-1.txt"));
        Ok(())
    }
}
