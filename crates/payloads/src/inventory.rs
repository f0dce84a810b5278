//! What a disk or a bucket holds at one moment.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidegate_store::{ContentId, Fault, PieceList, PieceStore};

/// The piece lists and pieces in one storage location.
#[derive(Clone, Debug, Default)]
pub struct Inventory {
    /// The piece list of each file; `None` if it exists but cannot be decoded.
    pub lists: BTreeMap<ContentId, Option<Arc<PieceList>>>,
    /// The size of each piece, in bytes.
    pub pieces: BTreeMap<ContentId, u64>,
}

impl Inventory {
    /// Scans a local directory. Blocks on the disk.
    pub fn of_disk(store: &PieceStore) -> Result<Self, Fault> {
        store.recreate_directories()?;
        let mut inventory = Self::default();
        for file in store.lists()? {
            inventory.lists.insert(file, store.list(file).ok().flatten().map(Arc::new));
        }
        for piece in store.pieces()? {
            inventory.pieces.extend(store.len(piece)?.map(|bytes| (piece, bytes)));
        }
        Ok(inventory)
    }

    /// The piece list of a file, if it is readable.
    #[must_use]
    pub fn list(&self, file: ContentId) -> Option<&PieceList> {
        self.lists.get(&file)?.as_deref()
    }

    /// Whether every piece of a file exists with the right size.
    #[must_use]
    pub fn is_complete(&self, file: ContentId) -> bool {
        self.list(file).is_some_and(|list| {
            (0..).zip(list.pieces()).all(|(number, piece)| self.pieces.get(piece) == Some(&list.piece_len(number)))
        })
    }
}
