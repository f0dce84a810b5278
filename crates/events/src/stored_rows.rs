//! Reads the encoded rows of the evidence: from the memtable, then from the one that is being written, then from the files.

use std::io;
use std::sync::Arc;

use tidegate_fleet::tables::{Detail, Stored, StoredTables, TableId, overlay};

use crate::availability::RunFault;
use crate::memtable::Memtable;
use crate::row_cache::CachedView;
use crate::row_format::{self, Row, key_of};

/// One version of the stored rows.
#[derive(Clone)]
pub(crate) struct StoredRows {
    pub(crate) memtable: Memtable,
    /// About the part of its memory that event ids take.
    pub(crate) id_bytes: usize,
    /// Whether the fleet has outgrown the memory for decoded rows.
    pub(crate) is_large: bool,
    /// The previous memtable, until its write has succeeded.
    pub(crate) sealed: Memtable,
    /// `None` until the first write has succeeded.
    pub(crate) files: Option<Arc<CachedView>>,
    /// Raised when a read fails. The event log then restarts, which verifies the store.
    fault: Arc<RunFault>,
}

impl StoredRows {
    pub(crate) fn new(files: Option<CachedView>, fault: Arc<RunFault>) -> Self {
        let (memtable, id_bytes, is_large, sealed) = Default::default();
        Self { memtable, id_bytes, is_large, sealed, files: files.map(Arc::new), fault }
    }

    /// Stops the event log unless a row was read and decoded.
    fn check<T>(&self, row: io::Result<Option<T>>) -> Option<T> {
        let row = row.and_then(|row| row.ok_or_else(|| io::Error::other("a row cannot be decoded")));
        row.inspect_err(|error| self.fault.raise(format!("cannot read the fleet store: {error}"))).ok()
    }
}

impl<R: Row> StoredTables<R::Key, R> for StoredRows {
    fn get(&self, table: TableId, key: &R::Key) -> Option<R> {
        let key = key_of::<R>(table, Some(key));
        self.check(match self.memtable.get(&key).or_else(|| self.sealed.get(&key)) {
            Some(value) => Ok(R::decode(value?)),
            None => self.files.as_ref()?.get(key, R::CACHING).transpose()?.map(|value| R::decode(&value)),
        })
    }

    fn range(&self, table: TableId, first: Option<&R::Key>, detail: Detail) -> Box<dyn Iterator<Item = (R::Key, R)> + '_> {
        let (first, end) = (key_of::<R>(table, first), key_of::<R>(TableId(table.0 + 1), None));
        let in_memory = overlay(self.memtable.range(&first), self.sealed.range(&first));
        let in_files = self.files.as_ref().map(|files| files.view.range(first, end.clone())).into_iter().flatten();
        let in_files =
            in_files.map(move |row| row.map(|[key, value]| row_format::decode::<R>(key.as_ref(), Some(value.as_ref()), detail)));
        let in_memory = in_memory
            .take_while(move |(key, _)| *key < &end[..])
            .map(move |(key, value)| Ok(row_format::decode(key, value, detail)));
        let rows = overlay(in_memory.map_while(|row| self.check(row)), in_files.map_while(|row| self.check(row)));
        Box::new(rows.filter_map(|(key, value)| Some((key, value?))))
    }

    fn is_intact(&self) -> bool {
        !self.fault.is_raised()
    }
}

impl Stored for StoredRows {}
