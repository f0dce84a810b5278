//! Sorted tables whose recently written rows are in memory, on top of an immutable view of the others.

use std::fmt;
use std::hash::Hash;
use std::sync::Arc;

use imbl::OrdMap;

use crate::write_buffer::{Weight, WriteBuffer, overlay};

/// Names a table on this node. A dropped table's id is not reused, so its stored rows can be deleted later.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TableId(pub u64);

impl TableId {
    /// The rows that belong to no product. It is never dropped.
    pub(crate) const SHARED: Self = Self(0);
}

/// How much of each row a scan needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detail {
    /// All of it.
    Full,
    /// Of a device, only when it was seen, its facts and its software. The rest may be empty, which saves most of the decoding.
    Outline,
}

/// An immutable view of stored tables. A read that fails returns no rows, and clears [`Self::is_intact`].
pub trait StoredTables<K, V>: Send + Sync {
    /// One row.
    fn get(&self, table: TableId, key: &K) -> Option<V>;

    /// The rows from `first` on, or all of them, in key order.
    fn range(&self, table: TableId, first: Option<&K>, detail: Detail) -> Box<dyn Iterator<Item = (K, V)> + '_>;

    /// False once a read has failed.
    fn is_intact(&self) -> bool;
}

/// A clone is a cheap snapshot.
#[derive(Clone)]
pub(crate) struct Layered<K, V> {
    /// `None` marks a deleted row.
    unstored: OrdMap<TableId, WriteBuffer<K, Option<V>>>,
    unstored_bytes: usize,
    stored: Option<Arc<dyn StoredTables<K, V>>>,
}

impl<K: Ord + Hash + Clone + Weight, V: Clone + Weight> Layered<K, V> {
    pub(crate) fn get(&self, table: TableId, key: &K) -> Option<V> {
        let unstored = self.unstored.get(&table).and_then(|rows| rows.get(key));
        unstored.cloned().unwrap_or_else(|| self.stored.as_ref()?.get(table, key))
    }

    /// Writes a row, or deletes it.
    pub(crate) fn put(&mut self, table: TableId, key: K, value: Option<V>) {
        let rows = self.unstored.entry(table).or_default();
        self.unstored_bytes -= rows.bytes();
        rows.insert(key, value);
        self.unstored_bytes += rows.bytes();
    }

    /// The rows from `first` on, or all of them, in key order.
    pub(crate) fn range(&self, table: TableId, first: Option<K>) -> impl Iterator<Item = (K, V)> + '_ {
        self.scan(table, first, Detail::Full)
    }

    /// The same in at least this detail.
    pub(crate) fn scan(&self, table: TableId, first: Option<K>, detail: Detail) -> impl Iterator<Item = (K, V)> + '_ {
        let stored = self.stored.as_ref().map(|stored| stored.range(table, first.as_ref(), detail)).into_iter().flatten();
        let unstored = self.unstored.get(&table).map(|rows| rows.range(first.as_ref())).into_iter().flatten();
        let unstored = unstored.map(|(key, value)| (key.clone(), value.clone()));
        overlay(unstored, stored.map(|(key, value)| (key, Some(value)))).filter_map(|(key, value)| Some((key, value?)))
    }

    /// Frees the memory of the rows that are not `is_live`. Readers must ignore such rows, because stored ones remain.
    pub(crate) fn retain(&mut self, table: TableId, is_live: impl Fn(Option<&V>) -> bool) {
        let Some(rows) = self.unstored.remove(&table) else { return };
        self.unstored_bytes -= rows.bytes();
        for (key, value) in rows.range(None).filter(|(_, value)| is_live(value.as_ref())) {
            self.put(table, key.clone(), value.clone());
        }
    }

    pub(crate) fn unstored(&self) -> impl Iterator<Item = (TableId, &K, Option<&V>)> {
        self.unstored.iter().flat_map(|(table, rows)| rows.range(None).map(|(key, value)| (*table, key, value.as_ref())))
    }

    pub(crate) fn unstored_bytes(&self) -> usize {
        self.unstored_bytes
    }

    pub(crate) fn is_intact(&self) -> bool {
        self.stored.as_ref().is_none_or(|stored| stored.is_intact())
    }

    /// Reads all present rows from `stored`.
    pub(crate) fn set_stored(&mut self, stored: Arc<dyn StoredTables<K, V>>) {
        *self = Self { stored: Some(stored), ..Self::default() };
    }
}

impl<K, V> Default for Layered<K, V> {
    fn default() -> Self {
        Self { unstored: OrdMap::new(), unstored_bytes: 0, stored: None }
    }
}

impl<K, V> fmt::Debug for Layered<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Layered").field("unstored_bytes", &self.unstored_bytes).finish_non_exhaustive()
    }
}
