//! Delays a snapshot until derived rows are durable: it compacts the log, from which they could otherwise be rebuilt.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use tidegate_consensus::Frozen;

use super::{JournalWriter, Message};
use crate::limits::SNAPSHOT_ATTEMPTS_MAX;

/// A frozen state whose `write` returns `WouldBlock` until `may_write` agrees, which is told how often it has refused.
pub fn gated(frozen: impl Frozen, may_write: impl Fn(u32) -> bool + Send + Sync + 'static) -> Box<dyn Frozen> {
    Box::new(SnapshotGate { frozen, may_write, refusals: AtomicU32::new(0) })
}

struct SnapshotGate<F, M> {
    frozen: F,
    may_write: M,
    refusals: AtomicU32,
}

impl<F: Frozen, M: Fn(u32) -> bool + Send + Sync + 'static> Frozen for SnapshotGate<F, M> {
    fn write(&self, sink: &mut dyn FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
        if !(self.may_write)(self.refusals.load(Ordering::Relaxed)) {
            self.refusals.fetch_add(1, Ordering::Relaxed);
            return Err(io::ErrorKind::WouldBlock.into());
        }
        self.frozen.write(sink)
    }
}

impl JournalWriter {
    /// Wraps the state at `index`, so that its snapshot is not written before the rows up to there are durable.
    pub(crate) fn gate_snapshot(&self, frozen: impl Frozen, index: u64) -> Box<dyn Frozen> {
        self.writer.send(Message::Flush);
        // Weak, so that a pending snapshot does not keep the journal open at shutdown.
        let shared = Arc::downgrade(&self.shared);
        gated(frozen, move |refusals| {
            let has_rows = shared.upgrade().is_some_and(|shared| shared.is_durable(index));
            if !has_rows && refusals >= SNAPSHOT_ATTEMPTS_MAX {
                tracing::error!(index, "writing a snapshot although its history and audit rows are not durable");
            }
            has_rows || refusals >= SNAPSHOT_ATTEMPTS_MAX
        })
    }
}
