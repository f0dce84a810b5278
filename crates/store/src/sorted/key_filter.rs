//! One Bloom filter for all keys of a store, so that looking up a new key reads one word of memory.
//!
//! The engine has a filter for each run, in blocks that compete with rows for its cache. This one is not stored. It is built by a
//! scan, once lookups of absent keys have cost about as much as that.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

use crate::limits::{SORTED_KEYS_PER_WORD, SORTED_MISS_COST_ROWS};

/// The bits that a key sets. All are in one word.
const KEY_BITS: u32 = 4;
/// The keys that an [`Inserter`] adds at once.
const BATCH_KEYS: usize = 128;

/// Keys can be added while others read. The lock under which a view is created orders its keys before its lookups.
pub(super) struct KeyFilter {
    words: Box<[AtomicU64]>,
    /// About the number of distinct keys, including those that the store has deleted since.
    keys: AtomicUsize,
    hasher: RandomState,
}

impl KeyFilter {
    /// An empty filter for a store of `rows`, if it is worth a scan after this many `misses`.
    pub(super) fn replacing(current: Option<&Self>, rows: usize, misses: usize, bytes_max: usize) -> Option<Self> {
        let words = (rows / SORTED_KEYS_PER_WORD).next_power_of_two().min(bytes_max / size_of::<u64>()).max(1);
        let is_better = current.is_none_or(|it| it.words.len() < words || it.keys.load(Relaxed) > 2 * rows);
        (is_better && misses > rows / SORTED_MISS_COST_ROWS).then(|| Self {
            words: std::iter::repeat_with(AtomicU64::default).take(words).collect(),
            keys: AtomicUsize::default(),
            hasher: RandomState::new(),
        })
    }

    /// Its keys are in the filter once it is dropped.
    pub(super) fn inserter(&self) -> Inserter<'_> {
        Inserter { filter: self, pending: Vec::with_capacity(BATCH_KEYS) }
    }

    pub(super) fn may_contain(&self, key: &[u8]) -> bool {
        let (word, bits) = self.locate(key);
        word.load(Relaxed) & bits == bits
    }

    fn locate(&self, key: &[u8]) -> (&AtomicU64, u64) {
        let hash = self.hasher.hash_one(key);
        let bits = (0..KEY_BITS).fold(0, |bits, index| bits | 1 << (hash >> (6 * index) & 63));
        (&self.words[(hash >> 32) as usize % self.words.len()], bits)
    }
}

/// Adds keys in batches. Nearly every word misses the CPU's caches, and plain reads can wait for memory together.
pub(super) struct Inserter<'a> {
    filter: &'a KeyFilter,
    pending: Vec<(&'a AtomicU64, u64)>,
}

impl Inserter<'_> {
    pub(super) fn insert(&mut self, key: &[u8]) {
        self.pending.push(self.filter.locate(key));
        if self.pending.len() == BATCH_KEYS {
            self.flush();
        }
    }

    fn flush(&mut self) {
        let new = self.pending.iter().filter(|(word, bits)| word.load(Relaxed) & bits != *bits).count();
        self.pending.drain(..).for_each(|(word, bits)| _ = word.fetch_or(bits, Relaxed));
        self.filter.keys.fetch_add(new, Relaxed);
    }
}

impl Drop for Inserter<'_> {
    fn drop(&mut self) {
        self.flush();
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn filled(rows: usize, bytes_max: usize) -> KeyFilter {
        let filter = KeyFilter::replacing(None, rows, rows, bytes_max).unwrap();
        let mut inserter = filter.inserter();
        (0..rows).for_each(move |key| inserter.insert(&key.to_be_bytes()));
        filter
    }

    #[test]
    fn it_has_every_key_and_hardly_any_other() {
        let filter = filled(16_300, usize::MAX);
        let found = |keys: std::ops::Range<usize>| keys.filter(|key| filter.may_contain(&key.to_be_bytes())).count();
        assert_eq!(found(0..16_300), 16_300);
        assert!(found(20_000..30_000) < 500);
    }

    #[test]
    fn it_is_replaced_after_many_misses_if_it_can_grow_or_most_of_its_keys_are_gone() {
        let filter = filled(4_096, 4_096);
        let is_replaced = |rows, misses, bytes_max| KeyFilter::replacing(Some(&filter), rows, misses, bytes_max).is_some();
        assert!(is_replaced(5_000, 5_000, 16_384) && is_replaced(1_000, 5_000, 4_096));
        assert!(!is_replaced(5_000, 10, 16_384) && !is_replaced(5_000, 5_000, 4_096) && !is_replaced(4_000, 5_000, 16_384));
    }
}
