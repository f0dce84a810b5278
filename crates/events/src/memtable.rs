//! Encoded rows of the fleet store that are not written to its files yet.
//!
//! They take less than half the memory of decoded rows, so the store writes, compacts and searches fewer files. The engine's own memtable
//! would keep every version of a row, and could not be written atomically with the applied index.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;

use hashbrown::HashTable;
use tidegate_fleet::tables::overlay;

/// A sorted map whose clone is a cheap snapshot. A row without a value is deleted.
#[derive(Clone, Default)]
pub(crate) struct Memtable {
    /// Oldest first.
    runs: Vec<Arc<Run>>,
    /// Devices choose their keys, so the hash is keyed. No result depends on it.
    hasher: RandomState,
}

/// Sorted rows in one allocation, with a hash index.
#[derive(Default)]
struct Run {
    /// For each row: its hash, the length of its key, the length of its value or [`DELETED`], the key and the value.
    bytes: Vec<u8>,
    /// The offsets of the rows, in order.
    offsets: Vec<usize>,
    by_hash: HashTable<usize>,
}

#[derive(Clone, Copy)]
struct Row<'a> {
    hash: u32,
    key: &'a [u8],
    value: Option<&'a [u8]>,
}

const DELETED: u32 = u32::MAX;
const HEADER_BYTES: usize = 3 * size_of::<u32>();

impl Memtable {
    /// Adds rows in strictly ascending key order. Runs of similar size are merged, up to `merge_bytes_max` at once.
    pub(crate) fn insert(&mut self, rows: impl Iterator<Item = (Vec<u8>, Option<Vec<u8>>)>, merge_bytes_max: usize) {
        let mut run = Run::default();
        rows.for_each(|(key, value)| run.push(Row { hash: self.hash(&key), key: &key, value: value.as_deref() }));
        if run.offsets.is_empty() {
            return;
        }
        let (mut inputs, mut bytes) = (Vec::new(), run.bytes.len());
        while let Some(older) = self.runs.pop_if(|it| 2 * it.bytes.len() < 3 * bytes && it.bytes.len() + bytes <= merge_bytes_max)
        {
            bytes += older.bytes.len();
            inputs.insert(0, older);
        }
        if !inputs.is_empty() {
            inputs.push(Arc::new(std::mem::take(&mut run)));
            run.bytes.reserve_exact(bytes);
            merged(&inputs, &[]).for_each(|(_, row)| run.push(row));
        }
        self.runs.push(Arc::new(run.indexed()));
    }

    /// `None` if it has no row with this key.
    #[allow(clippy::option_option, reason = "a deleted row hides older ones, and a missing row does not")]
    pub(crate) fn get(&self, key: &[u8]) -> Option<Option<&[u8]>> {
        let hash = self.runs.first().map(|_| widen(self.hash(key)))?;
        self.runs.iter().rev().find_map(|run| Some(run.row(*run.by_hash.find(hash, |offset| run.row(*offset).key == key)?).value))
    }

    /// The rows from `first` on, in key order.
    pub(crate) fn range(&self, first: &[u8]) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> + use<'_> {
        merged(&self.runs, first).map(|(key, row)| (key, row.value))
    }

    /// Its memory, including the replaced rows that are not merged away yet.
    pub(crate) fn bytes(&self) -> usize {
        self.runs.iter().map(|run| run.bytes.len() + size_of_val(&run.offsets[..]) + run.by_hash.allocation_size()).sum()
    }

    fn hash(&self, key: &[u8]) -> u32 {
        (self.hasher.hash_one(key) >> 32) as u32
    }
}

impl Run {
    fn push(&mut self, Row { hash, key, value }: Row<'_>) {
        let length = |bytes: &[u8]| u32::try_from(bytes.len()).expect("rows are bounded");
        self.offsets.push(self.bytes.len());
        self.bytes.extend_from_slice([hash, length(key), value.map_or(DELETED, length)].map(u32::to_ne_bytes).as_flattened());
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(value.unwrap_or_default());
    }

    fn indexed(mut self) -> Self {
        self.bytes.shrink_to_fit();
        self.offsets.shrink_to_fit();
        let (mut by_hash, hash) = (HashTable::with_capacity(self.offsets.len()), |offset: &usize| widen(self.row(*offset).hash));
        self.offsets.iter().for_each(|offset| _ = by_hash.insert_unique(hash(offset), *offset, hash));
        Self { by_hash, ..self }
    }

    #[inline]
    fn row(&self, offset: usize) -> Row<'_> {
        let (header, rest) = self.bytes[offset..].split_at(HEADER_BYTES);
        let field = |index: usize| u32::from_ne_bytes(header.as_chunks().0[index]);
        let (key, rest) = rest.split_at(field(1) as usize);
        Row { hash: field(0), key, value: (field(2) != DELETED).then(|| &rest[..field(2) as usize]) }
    }
}

/// The latest version of each row from `first` on.
fn merged<'a>(runs: &'a [Arc<Run>], first: &[u8]) -> Box<dyn Iterator<Item = (&'a [u8], Row<'a>)> + 'a> {
    runs.iter().rev().fold(Box::new(std::iter::empty()), |newer, run| {
        let start = run.offsets.partition_point(|offset| run.row(*offset).key < first);
        Box::new(overlay(newer, run.offsets[start..].iter().map(|offset| run.row(*offset)).map(|row| (row.key, row))))
    })
}

/// The table uses the lowest and the highest bits of a hash.
fn widen(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]

        #[test]
        fn every_snapshot_reads_like_a_sorted_map(
            batches in vec(btree_map(vec(0..5_u8, 0..4), prop::option::of(vec(any::<u8>(), 0..4)), 0..30), 1..20),
            first in vec(0..5_u8, 0..4),
            merge_bytes_max in 0..4_000_usize,
        ) {
            let (mut table, mut map, mut versions) = (Memtable::default(), BTreeMap::new(), Vec::new());
            for rows in batches {
                table.insert(rows.clone().into_iter(), merge_bytes_max);
                map.extend(rows);
                versions.push((table.clone(), map.clone()));
            }
            for (table, rows) in &versions {
                prop_assert!(map.keys().all(|key| table.get(key) == rows.get(key).map(Option::as_deref)));
                prop_assert!(table.range(&first).eq(rows.range(first.clone()..).map(|(key, value)| (&key[..], value.as_deref()))));
            }
        }
    }

    #[test]
    fn rewriting_the_same_rows_takes_few_runs_and_bounded_memory() {
        let mut table = Memtable::default();
        for batch in 0..1_000_u16 {
            table.insert((0..20).map(|row| ((batch % 50 * 20 + row).to_be_bytes().to_vec(), Some(vec![0; 100]))), usize::MAX);
            assert!(table.runs.len() <= 8 && table.bytes() < 400_000, "{} runs of {} bytes", table.runs.len(), table.bytes());
        }
        assert_eq!(table.range(&[]).count(), 1_000);
    }
}
