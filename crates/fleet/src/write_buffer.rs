//! The rows of one table that are not stored yet, in a sorted map whose clone is a cheap snapshot.
//!
//! Readers get a snapshot after each batch of writes, and a batch writes random keys. A persistent tree would copy a path for nearly
//! every one of them. Here, the rows that a snapshot shares become an immutable run instead, and runs are merged as in an LSM tree.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, Hash};
use std::ops::Bound;
use std::sync::Arc;

use siphasher::sip::SipHasher13;

use crate::join::join;

/// Fewer shared rows than this are copied, because a run costs each later lookup a probe.
const RUN_ROWS_MIN: usize = 16;
/// Slots that a lookup reads before it falls back to a binary search. Devices choose their keys, and so can make them collide.
const PROBES_MAX: usize = 16;

/// The approximate memory of a key or value, including what it owns.
pub(crate) trait Weight {
    fn bytes(&self) -> usize;
}

impl<V: Weight> Weight for Option<V> {
    fn bytes(&self) -> usize {
        self.as_ref().map_or(0, Weight::bytes)
    }
}

type Rows<'a, K, V> = Box<dyn Iterator<Item = (&'a K, &'a V)> + 'a>;

#[derive(Clone)]
pub(crate) struct WriteBuffer<K, V> {
    newest: Arc<BTreeMap<K, V>>,
    /// Oldest first. Each has more rows than all later ones together, so they are few, and less than half of their rows are replaced.
    runs: Arc<[Arc<Run<K, V>>]>,
    bytes: usize,
}

impl<K: Ord + Hash + Clone + Weight, V: Clone + Weight> WriteBuffer<K, V> {
    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        self.newest.get(key).or_else(|| {
            let hash = self.runs.first().map(|_| hash(key))?;
            self.runs.iter().rev().find_map(|run| run.get(key, hash))
        })
    }

    pub(crate) fn insert(&mut self, key: K, value: V) {
        if self.newest.len() >= RUN_ROWS_MIN && Arc::strong_count(&self.newest) > 1 {
            self.merge_newest();
        }
        let key_bytes = key.bytes();
        self.bytes += key_bytes + value.bytes();
        let replaced = Arc::make_mut(&mut self.newest).insert(key, value);
        self.bytes -= replaced.map_or(0, |value| key_bytes + value.bytes());
    }

    /// The rows from `first` on, or all of them, in key order.
    pub(crate) fn range(&self, first: Option<&K>) -> Rows<'_, K, V> {
        self.merged(&self.runs, first)
    }

    /// Includes the replaced rows that are not merged away yet.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Makes one run of the newest rows and of the runs that would otherwise be too small.
    fn merge_newest(&mut self) {
        let (mut kept, mut newer, mut rows_max) = (self.runs.len(), self.newest.len(), self.newest.len());
        for (index, run) in self.runs.iter().enumerate().rev() {
            if run.rows.len() <= newer {
                (kept, rows_max) = (index, newer + run.rows.len());
            }
            newer += run.rows.len();
        }
        let run = Arc::new(Run::new(self.merged(&self.runs[kept..], None), rows_max));
        self.runs = self.runs[..kept].iter().cloned().chain([run]).collect();
        self.newest = Arc::default();
        self.bytes = self.runs.iter().map(|run| run.bytes).sum();
    }

    fn merged<'a>(&'a self, runs: &'a [Arc<Run<K, V>>], first: Option<&K>) -> Rows<'a, K, V> {
        let newest = self.newest.range((first.map_or(Bound::Unbounded, Bound::Included), Bound::Unbounded));
        runs.iter().rev().fold(Box::new(newest), |newer, run| {
            let start = first.map_or(0, |first| run.rows.partition_point(|(key, _)| key < first));
            Box::new(overlay(newer, run.rows[start..].iter().map(|(key, value)| (key, value))))
        })
    }
}

impl<K, V> Default for WriteBuffer<K, V> {
    fn default() -> Self {
        Self { newest: Arc::default(), runs: Arc::default(), bytes: 0 }
    }
}

/// Merges two sequences that are sorted by key. Of two rows with one key, the newer remains.
pub fn overlay<K: Ord, V>(
    newer: impl Iterator<Item = (K, V)>,
    older: impl Iterator<Item = (K, V)>,
) -> impl Iterator<Item = (K, V)> {
    join(newer, older, |(new, _), (old, _)| new.cmp(old)).filter_map(|(new, old)| new.or(old))
}

/// Sorted rows with a hash index.
struct Run<K, V> {
    rows: Box<[(K, V)]>,
    /// Open addressing. A slot has a row's position plus one in the bits of `position_mask`, and its hash in the others. 0 is empty.
    slots: Box<[u32]>,
    position_mask: u32,
    bytes: usize,
}

impl<K: Ord + Hash + Clone + Weight, V: Clone + Weight> Run<K, V> {
    fn new(sorted: Rows<'_, K, V>, rows_max: usize) -> Self {
        let (mut rows, mut hashes, mut bytes) = (Vec::with_capacity(rows_max), Vec::with_capacity(rows_max), 0);
        for (key, value) in sorted {
            bytes += key.bytes() + value.bytes();
            hashes.push(hash(key));
            rows.push((key.clone(), value.clone()));
        }
        let positions = (rows.len() + 1).next_power_of_two();
        let position_mask = u32::try_from(positions - 1).expect("memory ends before 2^32 rows");
        let mut slots = vec![0; 2 * positions].into_boxed_slice();
        for (position, hash) in (1..).zip(hashes) {
            if let Some(free) = probes(hash, slots.len()).find(|slot| slots[*slot] == 0) {
                slots[free] = hash & !position_mask | position;
            }
        }
        Self { rows: rows.into(), slots, position_mask, bytes }
    }

    fn get(&self, key: &K, hash: u32) -> Option<&V> {
        for slot in probes(hash, self.slots.len()).map(|slot| self.slots[slot]) {
            let (found, value) = &self.rows[(slot & self.position_mask).checked_sub(1)? as usize];
            if (slot ^ hash) & !self.position_mask == 0 && found == key {
                return Some(value);
            }
        }
        self.rows.binary_search_by(|(found, _)| found.cmp(key)).ok().map(|position| &self.rows[position].1)
    }
}

fn hash(key: &impl Hash) -> u32 {
    (BuildHasherDefault::<SipHasher13>::default().hash_one(key) >> 32) as u32
}

/// The slots in which a hash may be. Their number is a power of two.
fn probes(hash: u32, slots: usize) -> impl Iterator<Item = usize> {
    (0..PROBES_MAX).map(move |step| (hash as usize).wrapping_add(step) & (slots - 1))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Keys below 100 all have the same hash.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    struct Key(u16);

    impl Hash for Key {
        fn hash<H: std::hash::Hasher>(&self, hasher: &mut H) {
            self.0.max(100).hash(hasher);
        }
    }

    impl Weight for Key {
        fn bytes(&self) -> usize {
            1
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn every_snapshot_reads_like_a_sorted_map_whatever_is_written_to_the_others(
            batches in prop::collection::vec((0..3_usize, prop::collection::vec((0..400_u16, any::<u16>()), 0..60)), 1..40),
            first in 0..400_u16,
        ) {
            let mut versions = vec![(WriteBuffer::default(), BTreeMap::new())];
            for (back, rows) in batches {
                let (mut buffer, mut map) = versions[(versions.len() - 1).saturating_sub(back / 2)].clone();
                for (key, value) in rows {
                    buffer.insert(Key(key), value);
                    map.insert(Key(key), value);
                }
                versions.push((buffer, map));
            }
            for (buffer, map) in &versions {
                prop_assert!((0..400).map(Key).all(|key| buffer.get(&key) == map.get(&key)));
                prop_assert!(buffer.range(None).eq(map) && buffer.range(Some(&Key(first))).eq(map.range(Key(first)..)));
            }
        }
    }

    #[test]
    fn rewriting_the_same_rows_takes_few_runs_and_bounded_memory() {
        let (mut buffer, mut snapshot) = (WriteBuffer::default(), WriteBuffer::default());
        for number in 0..50_000_u16 {
            if number % 20 == 0 {
                snapshot.clone_from(&buffer);
            }
            buffer.insert(Key(100 + number % 1_000), ());
            assert!(buffer.runs.len() <= 6 && buffer.bytes() < 2_020, "{} runs of {} rows", buffer.runs.len(), buffer.bytes());
        }
        assert_eq!(buffer.range(None).count(), 1_000);
    }
}
