//! Caches a window's state and the interval in which it holds, to avoid calendar calculations.
//!
//! The cache never changes a result, and clones and comparisons ignore it. It is one atomic word, so it cannot tear, and it is
//! only written when the window opens or closes.

use std::sync::atomic::{AtomicU64, Ordering};

const MINUTE_MS: i64 = 60_000;

/// First minute since 1970 (32 bits), length in minutes (31 bits; 0: empty), and whether the window is open.
#[derive(Debug, Default)]
pub(super) struct StateCache(AtomicU64);

impl StateCache {
    /// The cached state at `now_ms`.
    pub(super) fn at(&self, now_ms: i64) -> Option<bool> {
        let cache = self.0.load(Ordering::Relaxed);
        let (first, minutes) = (cache >> 32, cache >> 1 & 0x7fff_ffff);
        let since = u64::try_from(now_ms).ok()? / 60_000;
        (since.checked_sub(first)? < minutes).then_some(cache & 1 == 1)
    }

    /// Caches the whole minutes in `from_ms..until_ms`.
    pub(super) fn store(&self, from_ms: i64, until_ms: i64, is_open: bool) {
        let first = from_ms.max(0).saturating_add(MINUTE_MS - 1) / MINUTE_MS;
        let minutes = (until_ms / MINUTE_MS).saturating_sub(first).min(0x7fff_ffff);
        if let (Ok(first), Ok(minutes @ 1..)) = (u32::try_from(first), u64::try_from(minutes)) {
            self.0.store(u64::from(first) << 32 | minutes << 1 | u64::from(is_open), Ordering::Relaxed);
        }
    }
}

impl Clone for StateCache {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl PartialEq for StateCache {
    fn eq(&self, _other: &Self) -> bool {
        true
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn only_whole_minutes_are_remembered() {
        let cache = StateCache::default();
        assert_eq!(cache.at(0), None);
        cache.store(MINUTE_MS + 1, 5 * MINUTE_MS + 59_999, true);
        let at: Vec<_> = [1, 2, 4, 5].iter().map(|minute| cache.at(minute * MINUTE_MS)).collect();
        assert_eq!(at, [None, Some(true), Some(true), None]);
        assert_eq!(cache.at(-1), None);
        cache.store(0, 30_000, false);
        assert_eq!(cache.at(2 * MINUTE_MS), Some(true), "less than a minute is not worth a word");
        cache.store(i64::MIN, i64::MAX, false);
        assert_eq!((cache.at(0), cache.at(i64::MAX), cache.at(-MINUTE_MS)), (Some(false), None, None));
    }
}
