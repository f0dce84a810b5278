//! Decides what garbage collection may delete, on a disk and in a bucket alike. No I/O.
//!
//! The grace period starts when this process first sees something unused. The age of a stored object says nothing about that: a cluster
//! that is a minute old may find files from last year. The timers are in memory, so a restart can only delay a deletion.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidegate_store::{ContentId, PieceList};
use tokio::time::Instant;

use crate::inventory::Inventory;

/// Since when each file and piece has been unused.
#[derive(Debug, Default)]
pub struct Collector {
    files: BTreeMap<ContentId, Instant>,
    pieces: BTreeMap<ContentId, Instant>,
}

/// The result of one pass.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Garbage {
    /// Files whose grace period starts now.
    pub newly_unused: Vec<ContentId>,
    /// Files whose piece list may be deleted.
    pub files: Vec<ContentId>,
    /// Pieces that may be deleted. They follow their list one pass later, so a list never outlives its pieces.
    pub pieces: Vec<ContentId>,
}

impl Collector {
    /// Cancels the grace period of a file.
    pub fn use_file(&mut self, file: ContentId) {
        self.files.remove(&file);
    }

    /// Cancels the grace period of a file's pieces.
    pub fn use_pieces(&mut self, list: &PieceList) {
        for piece in list.pieces() {
            self.pieces.remove(piece);
        }
    }

    /// Updates the timers, and returns what has been unused for `grace`.
    pub fn plan(&mut self, inventory: &Inventory, wanted: &BTreeSet<ContentId>, now: Instant, grace: Duration) -> Garbage {
        let (listed, used) = (pieces_of(inventory, inventory.lists.keys()), pieces_of(inventory, wanted.iter()));
        // While the list of a wanted file is lost, a piece of unknown origin may be a part of that file.
        let knows_all_lists = wanted.iter().all(|file| inventory.list(*file).is_some());
        let is_accounted_for = |piece| knows_all_lists || listed.contains(piece) || self.pieces.contains_key(piece);
        let pieces = inventory.pieces.keys().filter(|piece| !used.contains(piece) && is_accounted_for(*piece));
        let files = || inventory.lists.keys().filter(|file| !wanted.contains(file));

        let newly_unused = files().filter(|file| !self.files.contains_key(file)).copied().collect();
        self.pieces = pieces.map(|piece| (*piece, self.pieces.get(piece).copied().unwrap_or(now))).collect();
        self.files = files().map(|file| (*file, self.files.get(file).copied().unwrap_or(now))).collect();

        let expired = |(id, since): (&ContentId, &Instant)| (now.duration_since(*since) >= grace).then_some(*id);
        Garbage {
            newly_unused,
            files: self.files.iter().filter_map(expired).collect(),
            pieces: self.pieces.iter().filter_map(expired).filter(|piece| !listed.contains(piece)).collect(),
        }
    }
}

fn pieces_of<'a>(inventory: &Inventory, files: impl Iterator<Item = &'a ContentId>) -> BTreeSet<ContentId> {
    files.filter_map(|file| inventory.list(*file)).flat_map(PieceList::pieces).copied().collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    /// Files are words, and their letters are their pieces.
    struct Storage {
        inventory: Inventory,
        collector: Collector,
        start: Instant,
    }

    fn id(text: &str) -> ContentId {
        ContentId::of(text.as_bytes())
    }

    impl Storage {
        fn with(files: &[&str]) -> Self {
            let mut inventory = Inventory::default();
            for file in files {
                let pieces: Vec<_> = file.as_bytes().chunks(1).map(ContentId::of).collect();
                inventory.pieces.extend(pieces.iter().map(|piece| (*piece, 1)));
                inventory.lists.insert(id(file), PieceList::new(id(file), file.len() as u64, 1, pieces).map(Arc::new));
            }
            Self { inventory, collector: Collector::default(), start: Instant::now() }
        }

        #[track_caller]
        fn deletes(&mut self, hour: u64, wanted: &[&str], expected: &[&str]) {
            let ids = |texts: &[&str]| texts.iter().copied().map(id).collect::<BTreeSet<_>>();
            let now = self.start + Duration::from_hours(hour);
            let garbage = self.collector.plan(&self.inventory, &ids(wanted), now, Duration::from_hours(24));
            self.inventory.lists.retain(|file, _| !garbage.files.contains(file));
            self.inventory.pieces.retain(|piece, _| !garbage.pieces.contains(piece));
            assert_eq!(garbage.files.into_iter().chain(garbage.pieces).collect::<BTreeSet<_>>(), ids(expected));
        }
    }

    #[test]
    fn grace_starts_at_the_first_sight_and_shared_pieces_stay() {
        let mut storage = Storage::with(&["ab", "bc"]);
        storage.deletes(1_000, &["ab"], &[]);
        storage.deletes(1_023, &["ab"], &[]);
        storage.deletes(1_024, &["ab"], &["bc"]);
        storage.deletes(1_025, &["ab"], &["c"]);
        storage.deletes(2_000, &["ab"], &[]);
    }

    #[test]
    fn any_use_restarts_the_grace_period() {
        let mut storage = Storage::with(&["ab", "cd"]);
        storage.deletes(0, &[], &[]);
        storage.deletes(23, &["ab"], &[]);
        storage.collector.use_file(id("cd"));
        storage.deletes(24, &[], &[]);
        storage.deletes(47, &[], &[]);
        storage.deletes(48, &[], &["ab", "cd"]);
    }

    #[test]
    fn pieces_of_a_wanted_file_survive_the_loss_of_its_list() {
        let mut storage = Storage::with(&["ab", "cd"]);
        storage.inventory.lists.remove(&id("ab"));
        storage.deletes(0, &["ab"], &[]);
        storage.deletes(24, &["ab"], &["cd"]);
        storage.deletes(25, &["ab"], &["c", "d"]);
        storage.deletes(100, &[], &[]);
        storage.deletes(124, &[], &["a", "b"]);
    }
}
