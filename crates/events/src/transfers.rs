//! The transfers of this node's fleet store to peers that are in progress.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use tidegate_store::SortedFiles;
use tokio::time::Instant;

/// The files that peers are reading, by transfer, and when each last did.
#[derive(Default)]
pub(crate) struct Transfers(Mutex<BTreeMap<u64, (Arc<SortedFiles>, Instant)>>);

impl Transfers {
    pub(crate) fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, (Arc<SortedFiles>, Instant)>> {
        self.0.lock().expect("no panic happens under this lock")
    }
}
