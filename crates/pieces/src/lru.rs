//! Least-recently-used eviction of pieces.

use std::collections::{BTreeMap, HashMap};

use tidegate_store::ContentId;

/// The pieces in the order of their use.
#[derive(Debug)]
pub(crate) struct Lru {
    bytes_max: u64,
    bytes: u64,
    /// The sequence number of the next use.
    next: u64,
    by_use: BTreeMap<u64, ContentId>,
    /// Last use and length of each.
    pieces: HashMap<ContentId, (u64, u64)>,
}

impl Lru {
    pub(crate) fn new(bytes_max: u64) -> Self {
        Self { bytes_max, bytes: 0, next: 0, by_use: BTreeMap::new(), pieces: HashMap::new() }
    }

    /// Records a use of a stored piece, and returns the pieces to evict.
    pub(crate) fn use_piece(&mut self, piece: ContentId, bytes: u64) -> Vec<ContentId> {
        if let Some((last, known)) = self.pieces.insert(piece, (self.next, bytes)) {
            self.by_use.remove(&last);
            self.bytes -= known;
        }
        self.by_use.insert(self.next, piece);
        self.next += 1;
        self.bytes += bytes;
        self.evict_to(self.bytes_max, 1)
    }

    /// Returns a tenth of the cache to evict, at least one piece. For a disk that fills up below the limit.
    pub(crate) fn free_space(&mut self) -> Vec<ContentId> {
        self.evict_to((self.bytes - self.bytes / 10).saturating_sub(1), 0)
    }

    /// Evicts the oldest pieces down to `bytes_max`, but retains the newest `left`.
    fn evict_to(&mut self, bytes_max: u64, left: usize) -> Vec<ContentId> {
        let mut evicted = Vec::new();
        while self.bytes > bytes_max
            && self.pieces.len() > left
            && let Some((_, oldest)) = self.by_use.pop_first()
        {
            self.bytes -= self.pieces.remove(&oldest).map_or(0, |(_, bytes)| bytes);
            evicted.push(oldest);
        }
        evicted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_recently_used_piece_is_evicted_first() {
        let [a, b, c, d] = [b"a", b"b", b"c", b"d"].map(|name| ContentId::of(name));
        let mut lru = Lru::new(100);
        assert_eq!(lru.use_piece(a, 40), []);
        assert_eq!(lru.use_piece(b, 40), []);
        assert_eq!(lru.use_piece(a, 40), []);
        assert_eq!(lru.use_piece(c, 40), [b]);
        assert_eq!(lru.use_piece(d, 90), [a, c]);
        assert_eq!(lru.use_piece(b, 500), [d], "the one that is wanted stays, however large it is");
        assert_eq!(lru.free_space(), [b]);
        assert_eq!(lru.free_space(), []);
    }
}
