//! An in-memory disk with fault injection. Like sled, its database loses unflushed writes on reopening and rejects writes after
//! an I/O error.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};

use super::location::{Found, JournalLocation};
use super::opened::{Check, FailedCheck, JournalSize};
use super::table::{KeyRange, MemTable, Order as ScanOrder, Pair, Table, TableError};
use super::{Inner, Journal, open_or_replace};

const UNPOISONED: &str = "no panic happens under this lock";

/// The injected fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DiskMode {
    /// None.
    #[default]
    Works,
    /// Reserving space fails, before any write.
    Full,
    /// Writes fail with an I/O error.
    Refuses,
    /// Reads return corrupt data.
    IsUnreadable,
}

#[derive(Debug, Default)]
struct Disk {
    mode: Mutex<DiskMode>,
    stored: Mutex<Option<BTreeMap<Vec<u8>, Vec<u8>>>>,
    aside: Mutex<usize>,
}

/// A disk for journal tests. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct FlakyDisk(Arc<Disk>);

#[derive(Debug)]
struct Database {
    disk: FlakyDisk,
    content: MemTable,
    has_failed: Mutex<bool>,
}

fn refused() -> Arc<io::Error> {
    Arc::new(io::ErrorKind::StorageFull.into())
}

impl FlakyDisk {
    /// Sets the injected fault.
    pub fn set_mode(&self, mode: DiskMode) {
        *self.0.mode.lock().expect(UNPOISONED) = mode;
    }

    fn mode(&self) -> DiskMode {
        *self.0.mode.lock().expect(UNPOISONED)
    }

    /// Number of quarantined journals.
    #[must_use]
    pub fn quarantined(&self) -> usize {
        *self.0.aside.lock().expect(UNPOISONED)
    }

    /// Opens the journal on it.
    #[must_use]
    pub fn journal(&self) -> Journal {
        let opened = open_or_replace(self, Check::Ends, JournalSize::default()).expect("opened while the disk works");
        Journal::of(Box::new(self.clone()), Inner { held: opened.held(), opened: Some(opened), failure: None })
    }
}

impl JournalLocation for FlakyDisk {
    fn path(&self) -> &Path {
        Path::new("flaky")
    }

    fn open(&self) -> Result<Found, TableError> {
        let disk = self.clone();
        let content = MemTable::default();
        let stored = self.0.stored.lock().expect(UNPOISONED).get_or_insert_default().clone();
        let is_new = stored.is_empty();
        content.apply(&stored.into_iter().map(|(key, value)| (key, Some(value))).collect())?;
        let table = Database { disk, content, has_failed: Mutex::new(false) };
        table.check()?;
        Ok((Arc::new(table), is_new))
    }

    fn probe_disk(&self) -> io::Result<()> {
        if matches!(self.mode(), DiskMode::Full | DiskMode::Refuses) { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }

    fn remove_new(&self) -> io::Result<()> {
        Ok(())
    }

    fn quarantine(&self) -> io::Result<()> {
        *self.0.stored.lock().expect(UNPOISONED) = None;
        *self.0.aside.lock().expect(UNPOISONED) += 1;
        // The replacement uses other disk blocks.
        self.set_mode(DiskMode::Works);
        Ok(())
    }

    fn remove_quarantined(&self) -> io::Result<()> {
        *self.0.aside.lock().expect(UNPOISONED) = 0;
        Ok(())
    }
}

impl Database {
    fn check(&self) -> Result<(), TableError> {
        let mut has_failed = self.has_failed.lock().expect(UNPOISONED);
        *has_failed |= self.disk.mode() == DiskMode::Refuses;
        match self.disk.mode() {
            DiskMode::IsUnreadable => Err(TableError::Broken(Arc::new(FailedCheck))),
            _ if *has_failed => Err(TableError::Disk(refused())),
            _ => Ok(()),
        }
    }
}

impl Table for Database {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, TableError> {
        self.content.get(key)
    }

    fn reserve_space(&self, _bytes: usize) -> Result<(), TableError> {
        if self.disk.mode() == DiskMode::Full { Err(TableError::NoSpace(refused())) } else { Ok(()) }
    }

    fn apply(&self, batch: &BTreeMap<Vec<u8>, Option<Vec<u8>>>) -> Result<(), TableError> {
        self.check().and_then(|()| self.content.apply(batch))
    }

    fn scan(&self, range: &KeyRange, order: ScanOrder, visit: &mut dyn FnMut(Pair) -> bool) -> Result<(), TableError> {
        if self.disk.mode() == DiskMode::IsUnreadable {
            self.check()?;
        }
        self.content.scan(range, order, visit)
    }

    fn flush(&self) -> Result<(), TableError> {
        self.check()?;
        *self.disk.0.stored.lock().expect(UNPOISONED) = Some(self.content.content());
        Ok(())
    }

    fn sync(&self) -> Result<(), TableError> {
        self.flush()
    }
}
