//! Delays a snapshot until its journal rows are durable: it compacts the log, from which they could otherwise be rebuilt.

use std::io;
use std::sync::Weak;
use std::sync::atomic::{AtomicU32, Ordering};

use tidegate_consensus::Frozen;

use super::Shared;
use crate::limits::SNAPSHOT_REFUSALS_MAX;

/// A frozen state whose `write` returns `WouldBlock` until the rows up to `index` are durable.
pub(crate) struct Recorded<F> {
    frozen: F,
    index: u64,
    /// Weak, so that a pending snapshot does not keep the journal open at shutdown.
    shared: Weak<Shared>,
    refusals: AtomicU32,
}

impl<F> Recorded<F> {
    pub(super) fn new(frozen: F, index: u64, shared: Weak<Shared>) -> Self {
        Self { frozen, index, shared, refusals: AtomicU32::new(0) }
    }
}

impl<F: Frozen> Frozen for Recorded<F> {
    fn write(&self, sink: &mut dyn FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
        let has_rows = self.shared.upgrade().is_some_and(|shared| shared.has_on_disk(self.index));
        if !has_rows {
            if self.refusals.fetch_add(1, Ordering::Relaxed) < SNAPSHOT_REFUSALS_MAX {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            tracing::error!(index = self.index, "a snapshot is written although history and audit up to it are not on disk");
        }
        self.frozen.write(sink)
    }
}
