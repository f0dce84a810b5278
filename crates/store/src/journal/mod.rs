//! The journal: object history and audit records. Neither apply nor decide reads it.
//!
//! Start with [`Journal`]. Rows are keyed by the log index that they come from, so that "all rows up to N" is a stable
//! set, and appending an entry twice changes nothing. Nothing in this module stops the node:
//!
//! - After an I/O error, writes fail until [`Journal::reopen`] succeeds. Stored data is unchanged.
//! - A corrupt database is quarantined and replaced by an empty one that [`Journal::needs_rebuild`] from the log or a peer. The
//!   quarantined copy is removed once the replacement has caught up.
//!
//! `table` abstracts an ordered map (sled, or memory), `location` manages the directory, `keys` and `codec` the encoding.

mod codec;
#[cfg(any(test, feature = "testing"))]
pub mod flaky;
mod history_cache;
mod keys;
mod location;
mod opened;
mod pack;
mod query;
mod rows;
mod sled_table;
mod table;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use self::location::{Directory, JournalLocation, Memory};
use self::opened::{Check, JournalSize, Opened};
use self::table::{Table, TableError};
use crate::limits::{ROW_BYTES_MAX, ROW_TEXT_BYTES_MAX, ROWS_PER_APPEND_MAX, SCAN_ROWS_MAX};

pub use keys::RowKey;
pub use query::{Query, Row, Rows};
pub use table::Order;

/// A journal error. It must never fail apply.
#[derive(Clone, Debug, thiserror::Error)]
pub enum JournalError {
    /// The disk is full, failing or read-only, permissions are wrong, or another process holds the lock. No stored data is lost:
    /// call [`Journal::reopen`] and retry.
    #[error("the journal at {} cannot be used: {source}", path.display())]
    Unusable {
        /// The directory.
        path: PathBuf,
        /// Why.
        #[source]
        source: Arc<dyn std::error::Error + Send + Sync>,
    },
    /// Larger than its bound. Nothing was stored.
    #[error("{what} of {found} exceeds {max}")]
    TooLarge {
        /// The kind of value.
        what: &'static str,
        /// Its size.
        found: usize,
        /// The bound.
        max: usize,
    },
}

/// The journal of one node. One writer, any number of readers.
#[derive(Debug)]
pub struct Journal {
    history_versions: AtomicU64,
    location: Box<dyn JournalLocation>,
    inner: Mutex<Inner>,
}

#[derive(Debug)]
struct Inner {
    /// `None` if opening failed. A failed table still serves reads where it can.
    opened: Option<Opened>,
    failure: Option<Failure>,
    /// Its size when it was last usable.
    held: JournalSize,
}

/// Why writes fail until the journal is reopened.
#[derive(Clone, Debug)]
struct Failure {
    cause: Arc<dyn std::error::Error + Send + Sync>,
    /// Whether a read failed, which may indicate corruption.
    is_suspect: bool,
}

impl Journal {
    /// Opens or creates the journal, replacing a corrupt one. On a full or failing disk it starts in the failed state.
    ///
    /// # Errors
    /// `Unusable` if an operator must act: wrong permissions, a read-only disk, or a lock held by another process.
    pub fn open(dir: &Path) -> Result<Self, JournalError> {
        let location = Directory { dir: dir.to_owned() };
        let inner = match open_or_replace(&location, Check::Ends, JournalSize::UNKNOWN) {
            Ok(opened) => Inner { held: opened.held(), opened: Some(opened), failure: None },
            Err(error) if is_permanent(error.kind()) => return Err(unusable(&location, error)),
            Err(error) => {
                tracing::error!(%error, dir = %dir.display(), "the journal cannot be opened yet");
                Inner { opened: None, failure: Some(Failure { cause: error, is_suspect: false }), held: JournalSize::UNKNOWN }
            }
        };
        Ok(Self::of(Box::new(location), inner))
    }

    /// An in-memory journal, for tests and the simulation.
    #[must_use]
    pub fn in_memory() -> Self {
        let opened = open_or_replace(&Memory, Check::Ends, JournalSize::default()).expect("an in-memory table cannot fail");
        Self::of(Box::new(Memory), Inner { opened: Some(opened), failure: None, held: JournalSize::default() })
    }

    fn of(location: Box<dyn JournalLocation>, inner: Inner) -> Self {
        Self { history_versions: AtomicU64::new(crate::limits::HISTORY_VERSIONS_MAX as u64), location, inner: Mutex::new(inner) }
    }

    /// Sets how many revisions are retained per object, at least 1. Appends prune the oldest.
    /// A lower count applies at an object's next write, `limits::PURGE_SLICE_MAX` revisions at a time.
    pub fn set_history_versions(&self, count: u64) {
        self.history_versions.store(count, Ordering::Relaxed);
    }

    /// The index of the last entry appended.
    #[must_use]
    pub fn applied_to(&self) -> Option<u64> {
        self.lock().opened.as_ref().and_then(|opened| opened.applied_to)
    }

    /// How many audit records there are.
    #[must_use]
    pub fn audit_records(&self) -> u64 {
        self.lock().opened.as_ref().map_or(0, |opened| opened.audit_records)
    }

    /// Whether rows were lost. True until [`Journal::rebuilt`].
    #[must_use]
    pub fn needs_rebuild(&self) -> bool {
        self.lock().opened.as_ref().is_some_and(|opened| opened.needs_rebuild)
    }

    /// Whether writes fail until [`Journal::reopen`].
    #[must_use]
    pub fn has_failed(&self) -> bool {
        self.lock().failure.is_some()
    }

    /// Reopens a failed journal; otherwise a no-op. Unflushed rows may be lost, or all rows after corruption: see
    /// [`Journal::applied_to`].
    ///
    /// # Errors
    /// `Unusable` while the cause persists. Reads usually keep working.
    pub fn reopen(&self) -> Result<(), JournalError> {
        let mut inner = self.lock();
        let Some(Failure { is_suspect, .. }) = inner.failure else { return Ok(()) };
        // Keep the old table for readers until the disk is writable.
        self.location.probe_disk().map_err(|error| unusable(&*self.location, Arc::new(error)))?;
        // All handles must be dropped before reopening.
        inner.opened = None;
        let check = if is_suspect { Check::Full } else { Check::Ends };
        match open_or_replace(&*self.location, check, inner.held) {
            Ok(opened) => {
                tracing::info!(applied_to = opened.applied_to, "the journal is in use again");
                *inner = Inner { held: opened.held(), opened: Some(opened), failure: None };
                Ok(())
            }
            Err(error) => {
                inner.failure = Some(Failure { cause: Arc::clone(&error) as _, is_suspect });
                Err(unusable(&*self.location, error))
            }
        }
    }

    /// Adds the rows of the log entry at `index`, all or none. An index that was appended before changes nothing, so a
    /// log may be replayed.
    ///
    /// # Errors
    /// See [`JournalError`].
    pub fn append(&self, index: u64, rows: &[Row]) -> Result<(), JournalError> {
        self.append_all(&[(index, rows.to_vec())])
    }

    /// Appends entries, sorted by index, in as few atomic batches as possible: a batch costs little more than one entry.
    ///
    /// # Errors
    /// See [`JournalError`].
    pub fn append_all(&self, entries: &[(u64, Vec<Row>)]) -> Result<(), JournalError> {
        entries.iter().try_for_each(|(_, rows)| check_rows(rows))?;
        let versions_max = self.history_versions.load(Ordering::Relaxed).max(1);
        self.write(|opened| {
            let known = opened.applied_to;
            let new = entries.partition_point(|(index, _)| known.is_some_and(|applied| *index <= applied));
            let mut rest = &entries[new..];
            while !rest.is_empty() {
                let (batch, later) = rest.split_at(rows::batch_len(rest, versions_max));
                opened.store(batch, versions_max)?;
                rest = later;
            }
            Ok(())
        })
    }

    /// Runs a query.
    ///
    /// # Errors
    /// `Unusable`.
    pub fn scan(&self, query: &Query) -> Result<Vec<Row>, JournalError> {
        let limit = query.limit.min(SCAN_ROWS_MAX);
        let table = self.table()?;
        let found = rows::find(table.as_ref(), query, limit);
        self.record_failure(&mut self.lock(), found)
    }

    /// Removes up to `limits::PURGE_SLICE_MAX` of the oldest audit records up to `index`. The caller must have exported them.
    /// Returns how many were removed.
    ///
    /// # Errors
    /// `Unusable`.
    pub fn purge_audit(&self, index: u64) -> Result<u64, JournalError> {
        self.write(|opened| opened.purge_audit(index))
    }

    /// Removes all rows but the last from the history of distinct objects, each named by its kind and id.
    ///
    /// # Errors
    /// `Unusable`.
    pub fn truncate_history(&self, objects: &[(String, String)]) -> Result<(), JournalError> {
        self.write(|opened| opened.truncate_history(objects))
    }

    /// Flushes appended rows, so that they survive a process crash or a reopen.
    ///
    /// # Errors
    /// `Unusable`: rows may be lost.
    pub fn flush(&self) -> Result<(), JournalError> {
        self.write_out(|table| table.flush())
    }

    /// Flushes and syncs appended rows, so that they survive a power loss.
    ///
    /// # Errors
    /// `Unusable`: rows may be lost.
    pub fn sync(&self) -> Result<(), JournalError> {
        self.write_out(|table| table.sync())
    }

    fn write_out(&self, step: impl FnOnce(&dyn Table) -> Result<(), TableError>) -> Result<(), JournalError> {
        self.write(|_| Ok(()))?;
        // Appends may continue meanwhile.
        let done = step(self.table()?.as_ref());
        let mut inner = self.lock();
        self.record_failure(&mut inner, done)?;
        if let Some(opened) = inner.opened.as_mut().filter(|opened| opened.replaces_quarantined()) {
            let discarded = self.location.remove_quarantined().map_err(|error| TableError::NoSpace(Arc::new(error)));
            let forgotten = discarded.and_then(|()| opened.clear_quarantine());
            self.record_failure(&mut inner, forgotten)?;
        }
        Ok(())
    }

    /// Marks the rebuild as complete.
    ///
    /// # Errors
    /// `Unusable`.
    pub fn rebuilt(&self) -> Result<(), JournalError> {
        self.write(Opened::rebuilt)
    }

    /// Applies a change unless the journal has failed.
    fn write<T>(&self, change: impl FnOnce(&mut Opened) -> Result<T, TableError>) -> Result<T, JournalError> {
        let mut inner = self.lock();
        if let Some(failure) = &inner.failure {
            return Err(unusable(&*self.location, Arc::clone(&failure.cause)));
        }
        let changed = change(inner.opened.as_mut().expect("without a failure it is open"));
        self.record_failure(&mut inner, changed)
    }

    fn table(&self) -> Result<Arc<dyn Table>, JournalError> {
        let inner = self.lock();
        match (&inner.opened, &inner.failure) {
            (Some(opened), _) => Ok(Arc::clone(&opened.table)),
            (None, Some(failure)) => Err(unusable(&*self.location, Arc::clone(&failure.cause))),
            (None, None) => unreachable!("without a failure it is open"),
        }
    }

    /// Marks the journal as failed after any table error except `NoSpace`.
    fn record_failure<T>(&self, inner: &mut Inner, result: Result<T, TableError>) -> Result<T, JournalError> {
        let (cause, is_suspect): (Arc<dyn std::error::Error + Send + Sync>, _) = match result {
            Ok(value) => return Ok(value),
            Err(TableError::NoSpace(cause)) => return Err(unusable(&*self.location, cause)),
            Err(TableError::Disk(cause)) => (cause, false),
            Err(TableError::Broken(cause)) => (cause, true),
        };
        if inner.failure.is_none() {
            tracing::error!(error = %cause, "the journal failed, it will be reopened");
            inner.held = inner.opened.as_ref().map_or(inner.held, Opened::held);
            inner.failure = Some(Failure { cause: Arc::clone(&cause), is_suspect });
        }
        Err(unusable(&*self.location, cause))
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().expect("no panic happens under this lock: the database's own are caught below it")
    }
}

fn unusable(location: &dyn JournalLocation, source: Arc<dyn std::error::Error + Send + Sync>) -> JournalError {
    JournalError::Unusable { path: location.path().to_owned(), source }
}

/// Whether the error needs an operator.
fn is_permanent(kind: io::ErrorKind) -> bool {
    use io::ErrorKind::{NotADirectory, PermissionDenied, ReadOnlyFilesystem, ResourceBusy};
    matches!(kind, NotADirectory | PermissionDenied | ReadOnlyFilesystem | ResourceBusy)
}

/// Opens the table, or quarantines and replaces a corrupt one of size `held`. Errors are disk errors.
fn open_or_replace(location: &dyn JournalLocation, check: Check, held: JournalSize) -> Result<Opened, Arc<io::Error>> {
    let opened = location.open().and_then(|(table, is_new)| match is_new {
        true => Opened::begin(table).inspect_err(|_| {
            // A half-initialized table would look corrupt at the next attempt.
            let _is_removed = location.remove_new().is_ok();
        }),
        false => Opened::load(table, check),
    });
    let error = match opened {
        Ok(opened) => return Ok(opened),
        Err(TableError::NoSpace(error) | TableError::Disk(error)) => return Err(error),
        Err(TableError::Broken(error)) => error,
    };
    // A full disk can make an intact database look corrupt.
    location.probe_disk()?;
    tracing::error!(%error, path = %location.path().display(), "the journal is damaged, it is quarantined and will be rebuilt");
    location.quarantine()?;
    let again = location.open().and_then(|(table, _)| Opened::create_replacement(table, held));
    again.map_err(|error| match error {
        TableError::NoSpace(error) | TableError::Disk(error) => error,
        TableError::Broken(error) => Arc::new(io::Error::other(error)),
    })
}

fn check_rows(rows: &[Row]) -> Result<(), JournalError> {
    let check = |what, found, max| if found <= max { Ok(()) } else { Err(JournalError::TooLarge { what, found, max }) };
    check("rows of one entry", rows.len(), ROWS_PER_APPEND_MAX)?;
    for row in rows {
        check("row", row.body.len(), ROW_BYTES_MAX)?;
        check("text of a row key", row.key.object().map_or(0, |(kind, id)| kind.len().max(id.len())), ROW_TEXT_BYTES_MAX)?;
    }
    Ok(())
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests;
