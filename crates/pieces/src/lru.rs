//! Which pieces a process with bounded room keeps: the least recently used ones go.

use std::collections::{BTreeMap, HashMap};

use tidegate_store::ContentId;

/// The pieces in the order of their use.
#[derive(Debug)]
pub(crate) struct Lru {
    bytes_max: u64,
    bytes: u64,
    /// Number of the next use.
    next: u64,
    by_use: BTreeMap<u64, ContentId>,
    /// Last use and length of each.
    pieces: HashMap<ContentId, (u64, u64)>,
}

impl Lru {
    pub(crate) fn new(bytes_max: u64) -> Self {
        Self { bytes_max, bytes: 0, next: 0, by_use: BTreeMap::new(), pieces: HashMap::new() }
    }

    /// A piece is there, and is used now. Which ones have to go for it.
    pub(crate) fn use_piece(&mut self, piece: ContentId, bytes: u64) -> Vec<ContentId> {
        if let Some((last, known)) = self.pieces.insert(piece, (self.next, bytes)) {
            self.by_use.remove(&last);
            self.bytes -= known;
        }
        self.by_use.insert(self.next, piece);
        self.next += 1;
        self.bytes += bytes;
        self.go_down_to(self.bytes_max, 1)
    }

    /// The disk is full before the bound is reached: which ones have to go, at least one.
    pub(crate) fn make_room(&mut self) -> Vec<ContentId> {
        self.go_down_to((self.bytes - self.bytes / 10).saturating_sub(1), 0)
    }

    /// Forgets the oldest pieces beyond a bound, but for the last `left`.
    fn go_down_to(&mut self, bytes_max: u64, left: usize) -> Vec<ContentId> {
        let mut gone = Vec::new();
        while self.bytes > bytes_max
            && self.pieces.len() > left
            && let Some((_, oldest)) = self.by_use.pop_first()
        {
            self.bytes -= self.pieces.remove(&oldest).map_or(0, |(_, bytes)| bytes);
            gone.push(oldest);
        }
        gone
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_not_asked_for_longest_goes_first() {
        let [a, b, c, d] = [b"a", b"b", b"c", b"d"].map(|name| ContentId::of(name));
        let mut kept = Lru::new(100);
        assert_eq!(kept.use_piece(a, 40), []);
        assert_eq!(kept.use_piece(b, 40), []);
        assert_eq!(kept.use_piece(a, 40), []);
        assert_eq!(kept.use_piece(c, 40), [b]);
        assert_eq!(kept.use_piece(d, 90), [a, c]);
        assert_eq!(kept.use_piece(b, 500), [d], "the one that is wanted stays, however large it is");
        assert_eq!(kept.make_room(), [b]);
        assert_eq!(kept.make_room(), []);
    }
}
