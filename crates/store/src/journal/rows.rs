//! Write batching, and reassembly of rows from parts and packs.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::history_cache::HistoryCache;
use super::keys::{KeyWriter, RowKey, Space, after_prefix, history_range};
use super::pack::{Packer, Stored};
use super::query::{Query, Row, Rows};
use super::table::{Changes, KeyRange, Order, Table, TableError, damaged};
use crate::limits::ROWS_PER_BATCH_MAX;

/// How many entries fit in one batch, at least one. A batch prunes only older rows, so it must not add more than `versions_max`
/// revisions of an object.
pub(super) fn batch_len(entries: &[(u64, Vec<Row>)], versions_max: u64) -> usize {
    let mut objects: BTreeMap<(&str, &str), u64> = BTreeMap::new();
    let mut count = 0;
    for (at, (_, rows)) in entries.iter().enumerate() {
        count += rows.len();
        let mut is_full = count > ROWS_PER_BATCH_MAX;
        for object in rows.iter().filter_map(|row| row.key.object()) {
            let versions = objects.entry(object).or_default();
            *versions += 1;
            is_full |= *versions > versions_max;
        }
        if is_full && at > 0 {
            return at;
        }
    }
    entries.len()
}

/// What adding `rows` changes, including the removal of versions beyond `versions_max`.
pub(super) fn additions<'r>(
    table: &dyn Table,
    history: &mut HistoryCache,
    rows: impl Iterator<Item = &'r Row>,
    versions_max: u64,
) -> Result<Changes, TableError> {
    let mut changes = Changes::new();
    let mut objects: BTreeMap<(&str, &str), u64> = BTreeMap::new();
    let mut packer = Packer::default();
    for row in rows {
        packer.take(row, &mut changes);
        if let Some(object) = row.key.object() {
            *objects.entry(object).or_default() += 1;
        }
    }
    packer.finish(&mut changes);
    for (object, added) in objects {
        history.add(table, object, added, versions_max, &mut changes)?;
    }
    Ok(changes)
}

/// The removal of the oldest audit records of entries up to `index`, at most `limit`; and how many they are.
pub(super) fn oldest_audit(table: &dyn Table, index: u64, limit: usize) -> Result<(Changes, u64), TableError> {
    let mut changes = Changes::new();
    let (mut removed, limit) = (0, limit as u64);
    Stored::scan(table, &audit_range(table, 0, index)?, |key, stored| match stored {
        Stored::Part { key, part, .. } if key.index() > index || part == 0 && removed == limit => false,
        stored @ Stored::Part { .. } => {
            removed += stored.rows();
            changes.insert(key, None);
            true
        }
        Stored::Pack(pack) => {
            let expired = pack.keys().take_while(|key| key.index() <= index).count().min((limit - removed) as usize);
            removed += expired as u64;
            let left = pack.without_first(expired);
            let is_empty = left.is_none();
            changes.insert(key, left);
            is_empty && removed < limit
        }
    })?;
    Ok((changes, removed))
}

/// The keys of all values that may hold audit records of these entries: the last of them may lie in a pack with later ones.
fn audit_range(table: &dyn Table, first: u64, last: u64) -> Result<KeyRange, TableError> {
    let prefix = |index| KeyWriter::new(Space::Audit).number(index).bytes();
    let mut end = after_prefix(&prefix(last));
    let behind = (end.clone(), after_prefix(&[Space::Audit as u8]));
    table.scan(&behind, Order::Ascending, &mut |(mut key, _)| {
        key.push(0);
        end = key;
        false
    })?;
    Ok((prefix(first), end))
}

pub(super) fn find(table: &dyn Table, query: &Query, limit: usize) -> Result<Vec<Row>, TableError> {
    match &query.rows {
        Rows::HistoryOf { kind, id } => {
            let mut rows = read(table, &history_range(kind, id), query.order, usize::MAX, |key| key.index() <= query.index_max)?;
            // A recreated object restarts at revision 1, so its rows interleave with the old object's.
            match query.order {
                Order::Ascending => rows.sort_by(|a, b| a.key.cmp(&b.key)),
                Order::Descending => rows.sort_by(|a, b| b.key.cmp(&a.key)),
            }
            rows.truncate(limit);
            Ok(rows)
        }
        Rows::Audit { first, last } => {
            let entries = *first..=(*last).min(query.index_max);
            read(table, &audit_range(table, *first, *last)?, query.order, limit, |key| entries.contains(&key.index()))
        }
    }
}

struct PartialRow {
    key: RowKey,
    parts: u32,
    crc: u32,
    bodies: BTreeMap<u64, Vec<u8>>,
}

impl PartialRow {
    /// The row, if it is complete and its checksum matches.
    fn finish(self) -> Option<Row> {
        let is_complete = self.bodies.keys().copied().eq(0..u64::from(self.parts));
        let body: Vec<u8> = self.bodies.into_values().flatten().collect();
        (is_complete && crc32c::crc32c(&body) == self.crc).then_some(Row { key: self.key, body: Bytes::from(body) })
    }
}

/// Reads up to `limit` `wanted` rows of `range`. An incomplete or corrupt row is an error.
pub(super) fn read(
    table: &dyn Table,
    range: &KeyRange,
    order: Order,
    limit: usize,
    wanted: impl Fn(&RowKey) -> bool,
) -> Result<Vec<Row>, TableError> {
    let mut rows = Vec::new();
    let mut partial: Option<PartialRow> = None;
    let mut bad = None;
    table.scan(range, order, &mut |(bytes, value)| {
        let stored = Stored::read(&bytes, &value);
        let is_next = match (&partial, &stored) {
            (Some(row), Some(Stored::Part { key, .. })) => row.key != *key,
            _ => true,
        };
        if let Some(row) = partial.take_if(|_| is_next) {
            match row.finish() {
                Some(row) => rows.push(row),
                None => bad = Some(bytes.clone()),
            }
        }
        if bad.is_some() || rows.len() >= limit {
            return false;
        }
        match stored {
            None => bad = Some(bytes),
            Some(Stored::Part { key, .. }) if !wanted(&key) => {}
            Some(Stored::Part { key, part, value }) => {
                let new = || PartialRow { key, parts: value.parts, crc: value.crc, bodies: BTreeMap::new() };
                partial.get_or_insert_with(new).bodies.insert(part, value.body.to_vec());
            }
            Some(Stored::Pack(pack)) => {
                let wanted = |row: &Row| wanted(&row.key);
                let capacity = limit - rows.len();
                match order {
                    Order::Ascending => rows.extend(pack.rows().filter(wanted).take(capacity)),
                    Order::Descending => rows.extend(pack.rows().rev().filter(wanted).take(capacity)),
                }
            }
        }
        bad.is_none()
    })?;
    if let Some(row) = partial.filter(|_| bad.is_none() && rows.len() < limit) {
        let key = row.key.encode(0);
        rows.push(row.finish().ok_or_else(|| damaged(&key))?);
    }
    bad.map_or(Ok(rows), |key| Err(damaged(&key)))
}
