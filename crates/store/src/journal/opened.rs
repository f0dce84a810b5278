//! An open, checked table and its cached metadata.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::codec::{self, NumberV1};
use super::history_cache::HistoryCache;
use super::keys::{KeyWriter, RowKey, Space, prefix_range};
use super::pack::Stored;
use super::query::Row;
use super::rows;
use super::table::{Changes, KeyRange, Order, Table, TableError};
use crate::limits::{CHECK_ROWS_MAX, PURGE_SLICE_MAX};

/// Metadata keys.
pub(super) const META_FORMAT: &str = "format";
const META_APPLIED_TO: &str = "applied-to";
const META_AUDIT_RECORDS: &str = "audit-records";
const META_NEEDS_REBUILD: &str = "needs-rebuild";
const META_ASIDE_APPLIED_TO: &str = "aside-applied-to";
const META_ASIDE_RECORDS: &str = "aside-records";

pub(super) fn meta_key(name: &str) -> Vec<u8> {
    KeyWriter::new(Space::Meta).text(name).bytes()
}

fn number(name: &str, number: u64) -> (Vec<u8>, Option<Vec<u8>>) {
    (meta_key(name), Some(codec::encode(&NumberV1 { number })))
}

fn full_range(space: Space) -> KeyRange {
    prefix_range(vec![space as u8])
}

/// The check of an opened table failed.
#[derive(Debug, thiserror::Error)]
#[error("integrity check failed")]
pub(super) struct FailedCheck;

/// The scope of the integrity check on opening.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Check {
    /// The rows at both ends.
    Ends,
    /// All rows; used after a read error.
    Full,
}

/// A journal's size. A quarantined journal is removed only when its replacement is as large.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct JournalSize {
    /// Index of its last entry.
    pub(super) applied_to: u64,
    /// Records in its audit.
    pub(super) audit_records: u64,
}

impl JournalSize {
    /// For a journal that cannot be opened: no replacement ever reaches it.
    pub(super) const UNKNOWN: Self = Self { applied_to: u64::MAX, audit_records: u64::MAX };

    fn with(self, other: Self) -> Self {
        Self { applied_to: self.applied_to.max(other.applied_to), audit_records: self.audit_records.max(other.audit_records) }
    }

    fn fits_into(self, other: Self) -> bool {
        self.with(other) == other
    }
}

#[derive(Debug)]
pub(super) struct Opened {
    pub(super) table: Arc<dyn Table>,
    pub(super) history: HistoryCache,
    pub(super) applied_to: Option<u64>,
    pub(super) audit_records: u64,
    pub(super) needs_rebuild: bool,
    /// The size of the quarantined journals, until this one catches up.
    quarantined: Option<JournalSize>,
}

impl Opened {
    /// Loads the metadata and checks the rows.
    pub(super) fn load(table: Arc<dyn Table>, check: Check) -> Result<Self, TableError> {
        let failed = || TableError::Broken(Arc::new(FailedCheck));
        let number = |name: &str| -> Result<Option<u64>, TableError> {
            let Some(bytes) = table.get(&meta_key(name))? else { return Ok(None) };
            codec::decode::<NumberV1>(&bytes).map(|value| Some(value.number)).ok_or_else(failed)
        };
        let format = number(META_FORMAT)?.and_then(|format| u8::try_from(format).ok()).ok_or_else(failed)?;
        if !(1..=codec::FORMAT).contains(&format) {
            return Err(failed());
        }
        for space in [Space::History, Space::Audit] {
            for order in [Order::Ascending, Order::Descending] {
                rows::read(table.as_ref(), &full_range(space), order, CHECK_ROWS_MAX, |_| true)?;
            }
            if check == Check::Full {
                Stored::scan(table.as_ref(), &full_range(space), |_, _| true)?;
            }
        }
        let applied_to = number(META_APPLIED_TO)?;
        let audit_records = number(META_AUDIT_RECORDS)?.unwrap_or(0);
        let needs_rebuild = number(META_NEEDS_REBUILD)?.is_some();
        let quarantined = number(META_ASIDE_APPLIED_TO)?.zip(number(META_ASIDE_RECORDS)?);
        let quarantined = quarantined.map(|(applied_to, audit_records)| JournalSize { applied_to, audit_records });
        if format < codec::FORMAT {
            // Existing values stay valid, but older builds must not read the new ones.
            table.apply(&BTreeMap::from([format_mark()]))?;
        }
        Ok(Self { table, history: HistoryCache::default(), applied_to, audit_records, needs_rebuild, quarantined })
    }

    /// Initializes a new table.
    pub(super) fn begin(table: Arc<dyn Table>) -> Result<Self, TableError> {
        table.apply(&BTreeMap::from([format_mark()]))?;
        Self::load(table, Check::Ends)
    }

    /// Initializes the replacement of a quarantined table of size `held`.
    pub(super) fn create_replacement(table: Arc<dyn Table>, held: JournalSize) -> Result<Self, TableError> {
        let quarantined = [number(META_ASIDE_APPLIED_TO, held.applied_to), number(META_ASIDE_RECORDS, held.audit_records)];
        table.apply(&quarantined.into_iter().chain([number(META_NEEDS_REBUILD, 1), format_mark()]).collect())?;
        Self::load(table, Check::Ends)
    }

    /// The maximum size of this journal and its predecessors.
    pub(super) fn held(&self) -> JournalSize {
        self.own().with(self.quarantined.unwrap_or_default())
    }

    fn own(&self) -> JournalSize {
        JournalSize { applied_to: self.applied_to.unwrap_or(0), audit_records: self.audit_records }
    }

    /// Whether it has caught up with the quarantined journals.
    pub(super) fn replaces_quarantined(&self) -> bool {
        !self.needs_rebuild && self.quarantined.is_some_and(|held| held.fits_into(self.own()))
    }

    pub(super) fn clear_quarantine(&mut self) -> Result<(), TableError> {
        self.table.apply(&[META_ASIDE_APPLIED_TO, META_ASIDE_RECORDS].map(|name| (meta_key(name), None)).into())?;
        self.quarantined = None;
        Ok(())
    }

    /// Appends entries atomically.
    pub(super) fn store(&mut self, batch: &[(u64, Vec<Row>)], versions_max: u64) -> Result<(), TableError> {
        let Some((index, _)) = batch.last() else { return Ok(()) };
        let rows = || batch.iter().flat_map(|(_, rows)| rows);
        let audit_records = self.audit_records + rows().filter(|row| matches!(row.key, RowKey::Audit { .. })).count() as u64;
        let changes = rows::additions(self.table.as_ref(), &mut self.history, rows(), versions_max);
        let stored = changes.and_then(|mut changes| {
            changes.extend([number(META_APPLIED_TO, *index), number(META_AUDIT_RECORDS, audit_records)]);
            self.apply(&changes)
        });
        if stored.is_err() {
            // The cache is now ahead of the table.
            self.history = HistoryCache::default();
        }
        stored?;
        self.applied_to = Some(*index);
        self.audit_records = audit_records;
        Ok(())
    }

    fn apply(&self, changes: &Changes) -> Result<(), TableError> {
        let bytes = changes.iter().map(|(key, value)| key.len() + value.as_ref().map_or(0, Vec::len)).sum();
        self.table.reserve_space(bytes)?;
        self.table.apply(changes)
    }

    /// Removes a slice of the oldest audit records of entries up to `index`; returns how many they were.
    pub(super) fn purge_audit(&mut self, index: u64) -> Result<u64, TableError> {
        let (mut changes, records) = rows::oldest_audit(self.table.as_ref(), index, PURGE_SLICE_MAX)?;
        let left = self.audit_records.saturating_sub(records);
        changes.extend([number(META_AUDIT_RECORDS, left)]);
        self.apply(&changes)?;
        self.audit_records = left;
        Ok(records)
    }

    pub(super) fn truncate_history(&mut self, objects: &[(String, String)]) -> Result<(), TableError> {
        let (mut changes, table) = (Changes::new(), self.table.as_ref());
        let planned = objects.iter().try_for_each(|(kind, id)| self.history.add(table, (kind, id), 0, 1, &mut changes));
        // After an error, the cache is ahead of the table.
        planned.and_then(|()| self.apply(&changes)).inspect_err(|_| self.history = HistoryCache::default())
    }

    pub(super) fn rebuilt(&mut self) -> Result<(), TableError> {
        self.table.apply(&BTreeMap::from([(meta_key(META_NEEDS_REBUILD), None)]))?;
        self.needs_rebuild = false;
        Ok(())
    }
}

fn format_mark() -> (Vec<u8>, Option<Vec<u8>>) {
    number(META_FORMAT, u64::from(codec::FORMAT))
}
