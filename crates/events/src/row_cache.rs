//! Caches the rows that were read from one version of the fleet store's files.
//!
//! A lookup there searches every run, and costs about ten times as much even if its blocks are cached. The same row is often read
//! again: by each poll of a hawkBit device, by each step that a sighting passes, and by the controller after it was replaced.

use std::io;
use std::sync::Arc;

use quick_cache::Weighter;
use quick_cache::sync::Cache;
use tidegate_store::SortedView;

/// What the cache and the allocator add to a row.
const OVERHEAD_BYTES: usize = 96;
/// The size of a typical row in the cache.
const ROW_BYTES: usize = 256;

/// `None` if the files have no such row.
type Value = Option<Arc<[u8]>>;

/// Which lookups of a kind of row are cached.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Caching {
    Never,
    IfFound,
    Always,
}

/// The view is immutable, so no row is ever invalidated.
pub(crate) struct CachedView {
    pub(crate) view: SortedView,
    rows: Cache<Box<[u8]>, Value, BySize>,
}

#[derive(Clone)]
struct BySize;

impl Weighter<Box<[u8]>, Value> for BySize {
    fn weight(&self, key: &Box<[u8]>, value: &Value) -> u64 {
        (OVERHEAD_BYTES + key.len() + value.as_deref().map_or(0, <[u8]>::len)) as u64
    }
}

impl CachedView {
    pub(crate) fn new(view: SortedView, bytes_max: usize) -> Self {
        Self { view, rows: Cache::with_weighter(bytes_max.div_ceil(ROW_BYTES), bytes_max as u64, BySize) }
    }

    /// The value of a key.
    pub(crate) fn get(&self, key: Vec<u8>, caching: Caching) -> io::Result<Value> {
        if caching != Caching::Never
            && let Some(value) = self.rows.get(&key[..])
        {
            return Ok(value);
        }
        // A copy, because the value would keep its whole block in memory.
        let value = self.view.get(&key)?.map(|value| Arc::from(value.as_ref()));
        if caching == Caching::Always || caching == Caching::IfFound && value.is_some() {
            self.rows.insert(key.into(), value.clone());
        }
        Ok(value)
    }

    #[cfg(test)]
    pub(crate) fn cached_rows(&self) -> usize {
        self.rows.len()
    }
}
