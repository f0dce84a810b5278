//! The journal's storage interface: an ordered byte map with atomic batches. One conformance suite tests both implementations.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt;
use std::io;
use std::sync::{Arc, RwLock};

#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) enum TableError {
    /// Reserving space failed before any write. The table is still usable.
    NoSpace(Arc<io::Error>),
    /// An I/O, permission or lock error. The data is presumed intact, but the table must be reopened.
    Disk(Arc<io::Error>),
    /// The data is corrupt, or the database panicked.
    Broken(Arc<dyn Error + Send + Sync>),
}

/// Which end a scan begins at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// Smallest key first.
    Ascending,
    /// Largest key first.
    Descending,
}

/// A key and its value; in a batch, no value means removal.
pub(crate) type Pair = (Vec<u8>, Vec<u8>);

/// Keys from the first (included) to the second (not included).
pub(crate) type KeyRange = (Vec<u8>, Vec<u8>);

/// An ordered map of bytes.
pub(crate) trait Table: Send + Sync + fmt::Debug {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, TableError>;
    /// Reserves space for `bytes`, or fails with `NoSpace`.
    fn reserve_space(&self, bytes: usize) -> Result<(), TableError>;
    /// Atomic, even across a crash.
    fn apply(&self, batch: &BTreeMap<Vec<u8>, Option<Vec<u8>>>) -> Result<(), TableError>;
    /// Visits pairs until `visit` returns `false`.
    fn scan(&self, range: &KeyRange, order: Order, visit: &mut dyn FnMut(Pair) -> bool) -> Result<(), TableError>;
    /// Writes buffered data, surfacing any disk error.
    fn flush(&self) -> Result<(), TableError>;
    /// Flushes durably.
    fn sync(&self) -> Result<(), TableError>;
}

#[derive(Debug, Default)]
pub(crate) struct MemTable(RwLock<BTreeMap<Vec<u8>, Vec<u8>>>);

const UNPOISONED: &str = "no panic happens under this lock";

#[cfg(any(test, feature = "testing"))]
impl MemTable {
    pub(crate) fn content(&self) -> BTreeMap<Vec<u8>, Vec<u8>> {
        self.0.read().expect(UNPOISONED).clone()
    }
}

impl Table for MemTable {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, TableError> {
        Ok(self.0.read().expect(UNPOISONED).get(key).cloned())
    }

    fn reserve_space(&self, _bytes: usize) -> Result<(), TableError> {
        Ok(())
    }

    fn apply(&self, batch: &BTreeMap<Vec<u8>, Option<Vec<u8>>>) -> Result<(), TableError> {
        let mut map = self.0.write().expect(UNPOISONED);
        for (key, value) in batch {
            match value {
                Some(value) => drop(map.insert(key.clone(), value.clone())),
                None => drop(map.remove(key)),
            }
        }
        Ok(())
    }

    fn scan(&self, range: &KeyRange, order: Order, visit: &mut dyn FnMut(Pair) -> bool) -> Result<(), TableError> {
        if range.0 >= range.1 {
            return Ok(());
        }
        let map = self.0.read().expect(UNPOISONED);
        let mut pairs = map.range(range.0.clone()..range.1.clone()).map(|(key, value)| (key.clone(), value.clone()));
        loop {
            let pair = match order {
                Order::Ascending => pairs.next(),
                Order::Descending => pairs.next_back(),
            };
            if !pair.is_some_and(&mut *visit) {
                return Ok(());
            }
        }
    }

    fn flush(&self) -> Result<(), TableError> {
        Ok(())
    }

    fn sync(&self) -> Result<(), TableError> {
        Ok(())
    }
}

/// Changes to a table, by key; no value means removal.
pub(super) type Changes = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// A stored row is corrupt.
#[derive(Debug, thiserror::Error)]
#[error("the row at key {key:02x?} is damaged")]
struct DamagedRow {
    key: Vec<u8>,
}

pub(super) fn damaged(key: &[u8]) -> TableError {
    TableError::Broken(Arc::new(DamagedRow { key: key.to_owned() }))
}
