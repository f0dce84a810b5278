//! Delays a snapshot until its journal rows are durable: it compacts the log, from which they could otherwise be rebuilt.

use std::io;
use std::sync::Weak;
use std::sync::atomic::{AtomicU32, Ordering};

use tidegate_consensus::Frozen;

use super::Shared;
use crate::limits::SNAPSHOT_ATTEMPTS_MAX;

/// A frozen state whose `write` returns `WouldBlock` until the rows up to `index` are durable.
pub(crate) struct SnapshotGate<F> {
    frozen: F,
    index: u64,
    /// Weak, so that a pending snapshot does not keep the journal open at shutdown.
    shared: Weak<Shared>,
    attempts: AtomicU32,
}

impl<F> SnapshotGate<F> {
    pub(super) fn new(frozen: F, index: u64, shared: Weak<Shared>) -> Self {
        Self { frozen, index, shared, attempts: AtomicU32::new(0) }
    }
}

impl<F: Frozen> Frozen for SnapshotGate<F> {
    fn write(&self, sink: &mut dyn FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
        let has_rows = self.shared.upgrade().is_some_and(|shared| shared.is_durable(self.index));
        if !has_rows {
            if self.attempts.fetch_add(1, Ordering::Relaxed) < SNAPSHOT_ATTEMPTS_MAX {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            tracing::error!(index = self.index, "writing a snapshot although its history and audit rows are not durable");
        }
        self.frozen.write(sink)
    }
}
