//! Caches the revision count and oldest keys of recently written objects, so that pruning history needs no read per write.

use std::collections::{BTreeMap, VecDeque};

use super::codec::{self, NumberV1};
use super::keys::{count_key, history_range};
use super::pack::Stored;
use super::table::{Changes, Table, TableError, damaged};
use crate::limits::{OBJECTS_CACHED_MAX, OLDEST_CACHED_MAX, PURGE_SLICE_MAX};

/// Kind and id of an object.
type Name = (String, String);

/// The cache of one table. It must be discarded when a write fails.
#[derive(Clone, Debug, Default)]
pub(super) struct HistoryCache {
    objects: BTreeMap<Name, CachedObject>,
}

#[derive(Clone, Debug, Default)]
struct CachedObject {
    versions: u64,
    /// The values of the oldest rows, in order, all parts of each.
    oldest: VecDeque<Expiring>,
}

/// A value that will be pruned next.
#[derive(Clone, Debug)]
struct Expiring {
    key: Vec<u8>,
    /// Rows that begin in it: none in a further part of one, several in a pack.
    rows: u64,
}

impl HistoryCache {
    /// Counts `added` revisions, and adds the new count and the removal of those beyond `versions_max` to `changes`.
    pub(super) fn add(
        &mut self,
        table: &dyn Table,
        (kind, id): (&str, &str),
        added: u64,
        versions_max: u64,
        changes: &mut Changes,
    ) -> Result<(), TableError> {
        let count = count_key(kind, id);
        let cached = self.cached(table, (kind.to_owned(), id.to_owned()), &count)?;
        let before = cached.versions;
        let excess = (before + added).saturating_sub(versions_max).min(before).min(PURGE_SLICE_MAX as u64);
        let mut removed = 0;
        let mut last = None;
        while removed < excess && cached.refill(table, kind, id, last.as_deref())? {
            while let Some(old) = cached.oldest.front_mut() {
                let left = excess - removed;
                if old.rows > left {
                    if left > 0 {
                        changes.insert(old.key.clone(), Some(without_first(table, &old.key, left)?));
                        old.rows -= left;
                        removed = excess;
                    }
                    break;
                }
                removed += old.rows;
                last = cached.oldest.pop_front().map(|old| old.key);
                changes.extend(last.clone().map(|key| (key, None)));
            }
        }
        cached.versions = before + added - removed;
        // At the retention limit the count does not change.
        if cached.versions != before {
            changes.insert(count, Some(codec::encode(&NumberV1 { number: cached.versions })));
        }
        Ok(())
    }

    fn cached(&mut self, table: &dyn Table, name: Name, count: &[u8]) -> Result<&mut CachedObject, TableError> {
        if self.objects.len() >= OBJECTS_CACHED_MAX && !self.objects.contains_key(&name) {
            self.objects.clear();
        }
        match self.objects.entry(name) {
            std::collections::btree_map::Entry::Occupied(known) => Ok(known.into_mut()),
            std::collections::btree_map::Entry::Vacant(new) => {
                let versions = match table.get(count)? {
                    Some(bytes) => codec::decode::<NumberV1>(&bytes).ok_or_else(|| damaged(count))?.number,
                    None => 0,
                };
                Ok(new.insert(CachedObject { versions, oldest: VecDeque::new() }))
            }
        }
    }
}

impl CachedObject {
    /// If the cache is empty, loads the oldest keys after `last`, whose removal is pending. False if there are none.
    fn refill(&mut self, table: &dyn Table, kind: &str, id: &str, last: Option<&[u8]>) -> Result<bool, TableError> {
        if !self.oldest.is_empty() {
            return Ok(true);
        }
        let (mut start, end) = history_range(kind, id);
        if let Some(last) = last {
            // The key after it.
            start = [last, &[0]].concat();
        }
        let mut rows = 0;
        Stored::scan(table, &(start, end), |key, stored| {
            let begun = stored.rows();
            // All parts of the last row, and none of the next.
            if begun > 0 && rows >= OLDEST_CACHED_MAX {
                return false;
            }
            rows += begun;
            self.oldest.push_back(Expiring { key, rows: begun });
            true
        })?;
        Ok(!self.oldest.is_empty())
    }
}

/// The pack at `key` without its first rows.
fn without_first(table: &dyn Table, key: &[u8], count: u64) -> Result<Vec<u8>, TableError> {
    let value = table.get(key)?;
    let count = usize::try_from(count).unwrap_or(usize::MAX);
    match value.as_ref().and_then(|value| Stored::read(key, value)) {
        Some(Stored::Pack(pack)) => pack.without_first(count).ok_or_else(|| damaged(key)),
        _ => Err(damaged(key)),
    }
}
