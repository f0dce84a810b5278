//! The sled adapter. sled panics on some corruption, so every call catches panics, and it must be reopened after an I/O error. No
//! sled type leaves this file.

use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::{Arc, Mutex};

use tidegate_platform::StdVfs;
use tidegate_platform::spawn::panic_message;

use super::table::{KeyRange, Order, Pair, Table, TableError};
use crate::limits::{JOURNAL_CACHE_BYTES, JOURNAL_LOCK_TRIES, JOURNAL_RESERVE_BYTES};

/// Interval of sled's background flush, which also collects segments.
const FLUSH_EVERY_MS: u64 = 500;

#[derive(Debug)]
pub(crate) struct SledTable {
    /// `None` only during drop.
    db: Option<sled::Db>,
    /// sled's data file, for reserving space and syncing.
    file: File,
    reserved: Mutex<Reserved>,
}

/// Space reserved past the end of the file, so that sled never hits a full disk in mid-write.
#[derive(Debug, Default)]
struct Reserved {
    /// The last observed file length. Truncation discards the reservation.
    len: u64,
    /// End offset of the reservation.
    end: u64,
}

impl SledTable {
    /// Opens or creates the database in `dir`, whose content is in `file`.
    pub(crate) fn open(dir: &Path, file: &Path) -> Result<Self, TableError> {
        let db = guarded(|| {
            let config = sled::Config::new().path(dir).cache_capacity(JOURNAL_CACHE_BYTES).flush_every_ms(Some(FLUSH_EVERY_MS));
            config.open()
        })?;
        let file = File::options().read(true).write(true).open(file).map_err(|error| TableError::Disk(Arc::new(error)))?;
        Ok(Self { db: Some(db), file, reserved: Mutex::default() })
    }

    fn db(&self) -> &sled::Db {
        self.db.as_ref().expect("the database is set until drop")
    }

    fn reserve(&self, bytes: u64) -> io::Result<()> {
        let len = self.file.metadata()?.len();
        let mut reserved = self.reserved.lock().expect("no panic happens under this lock");
        if len < reserved.len {
            reserved.end = 0;
        }
        reserved.len = len;
        // Leave a margin for sled's background compaction.
        if reserved.end < len + bytes + JOURNAL_RESERVE_BYTES / 2 {
            StdVfs.reserve(&self.file, len, bytes + JOURNAL_RESERVE_BYTES)?;
            reserved.end = len + bytes + JOURNAL_RESERVE_BYTES;
        }
        Ok(())
    }
}

impl Drop for SledTable {
    /// sled flushes on drop, and panics if that fails.
    fn drop(&mut self) {
        let db = self.db.take();
        let closed = guarded(|| {
            drop(db);
            Ok(())
        });
        if let Err(error) = closed {
            tracing::warn!(%error, "the journal's database did not shut down cleanly");
        }
    }
}

/// Waits for sled's file lock; `ResourceBusy` on timeout. The threads of a dropped handle hold it briefly, and opening meanwhile
/// fails with an error that looks like corruption.
pub(crate) fn wait_until_free(file: &Path, mut pause: impl FnMut()) -> io::Result<()> {
    let file = match File::open(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        opened => opened?,
    };
    for _ in 0..JOURNAL_LOCK_TRIES {
        match file.try_lock() {
            Ok(()) => return Ok(()),
            Err(TryLockError::WouldBlock) => pause(),
            Err(TryLockError::Error(error)) => return Err(error),
        }
    }
    Err(io::ErrorKind::ResourceBusy.into())
}

fn guarded<T>(call: impl FnOnce() -> sled::Result<T>) -> Result<T, TableError> {
    match catch_unwind(AssertUnwindSafe(call)) {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(sled::Error::Io(error))) if is_disk_error(&error) => Err(TableError::Disk(Arc::new(error))),
        Ok(Err(error)) => Err(TableError::Broken(Arc::new(error))),
        Err(panic) => Err(TableError::Broken(Arc::new(Panicked(panic_message(panic.as_ref()).to_owned())))),
    }
}

/// Distinguishes OS errors from the I/O errors that sled synthesizes for corrupt data.
fn is_disk_error(error: &io::Error) -> bool {
    use io::ErrorKind::{InvalidData, InvalidInput, NotFound, Other, UnexpectedEof};
    let is_locked = error.to_string().starts_with("could not acquire lock");
    is_locked || !matches!(error.kind(), InvalidData | InvalidInput | NotFound | Other | UnexpectedEof)
}

/// The database panicked.
#[derive(Debug, thiserror::Error)]
#[error("the embedded database panicked: {0}")]
struct Panicked(String);

impl Table for SledTable {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, TableError> {
        guarded(|| Ok(self.db().get(key)?.map(|value| value.to_vec())))
    }

    fn reserve_space(&self, bytes: usize) -> Result<(), TableError> {
        // Each value is written with the rest of its page.
        self.reserve(2 * bytes as u64).map_err(|error| TableError::NoSpace(Arc::new(error)))
    }

    fn apply(&self, batch: &BTreeMap<Vec<u8>, Option<Vec<u8>>>) -> Result<(), TableError> {
        let mut changes = sled::Batch::default();
        for (key, value) in batch {
            match value {
                Some(value) => changes.insert(key.as_slice(), value.as_slice()),
                None => changes.remove(key.as_slice()),
            }
        }
        guarded(|| self.db().apply_batch(changes))
    }

    fn scan(&self, range: &KeyRange, order: Order, visit: &mut dyn FnMut(Pair) -> bool) -> Result<(), TableError> {
        if range.0 >= range.1 {
            return Ok(());
        }
        guarded(|| {
            let mut pairs = self.db().range(range.0.as_slice()..range.1.as_slice());
            loop {
                let pair = match order {
                    Order::Ascending => pairs.next(),
                    Order::Descending => pairs.next_back(),
                };
                let Some(pair) = pair else { return Ok(()) };
                let (key, value) = pair?;
                if !visit((key.to_vec(), value.to_vec())) {
                    return Ok(());
                }
            }
        })
    }

    fn flush(&self) -> Result<(), TableError> {
        guarded(|| self.db().flush().map(drop))
    }

    fn sync(&self) -> Result<(), TableError> {
        self.flush()?;
        self.file.sync_data().map_err(|error| TableError::Disk(Arc::new(error)))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn os_errors_are_distinguished_from_corruption() {
        let of = |error: io::Error| match guarded(|| Err::<(), _>(sled::Error::Io(error))) {
            Err(TableError::Disk(_)) => true,
            Err(TableError::Broken(_)) => false,
            other => panic!("{other:?}"),
        };
        // ENOSPC, EDQUOT, EFBIG, EIO, EROFS, EACCES.
        for code in [28, 122, 27, 5, 30, 13] {
            assert!(of(io::Error::from_raw_os_error(code)), "{code}");
        }
        assert!(of(io::Error::other("could not acquire lock on \"db\"")));
        assert!(!of(io::ErrorKind::UnexpectedEof.into()));
        assert!(!of(io::Error::other("encountered torn segment")));
    }

    #[test]
    fn a_panic_is_an_error() {
        assert!(matches!(guarded(|| -> sled::Result<()> { panic!("on purpose") }), Err(TableError::Broken(_))));
    }
}
