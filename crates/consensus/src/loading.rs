//! The progress of a node that loads its snapshot and replays its log, and the cancellation of such long work.

use std::io;
use std::ops::Range;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// For progress, replaying an entry counts as reading this many bytes of a snapshot.
const ENTRY_WEIGHT: u64 = 16 * 1024;

/// Shared between one run of a node and the task that starts it.
#[derive(Debug, Default)]
pub struct Loading {
    plan: OnceLock<Plan>,
    bytes_read: AtomicU64,
    next_index: AtomicU64,
    is_cancelled: AtomicBool,
}

#[derive(Debug)]
struct Plan {
    snapshot_bytes: u64,
    entries: Range<u64>,
}

impl Loading {
    /// An estimate from 0 to 99, which never decreases. It is 0 while the log is verified.
    #[must_use]
    pub fn percent(&self) -> u64 {
        let Some(Plan { snapshot_bytes, entries }) = self.plan.get() else { return 0 };
        let work = |bytes: u64, end: u64| bytes.saturating_add(end.saturating_sub(entries.start).saturating_mul(ENTRY_WEIGHT));
        let done = work(self.bytes_read.load(Ordering::Relaxed), self.next_index.load(Ordering::Relaxed));
        (done.saturating_mul(100) / work(*snapshot_bytes, entries.end).max(1)).min(99)
    }

    /// Makes the node fail at the next record or entry that it reads, writes or applies.
    pub fn cancel(&self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }

    pub(crate) fn begin(&self, snapshot_bytes: u64, entries: Range<u64>) {
        self.plan.get_or_init(|| Plan { snapshot_bytes, entries });
    }

    pub(crate) fn count_record(&self, bytes: usize) {
        self.bytes_read.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(crate) fn count_entry(&self, index: u64) {
        self.next_index.store(index + 1, Ordering::Relaxed);
    }

    /// Fails once the node is cancelled.
    pub fn check(&self) -> io::Result<()> {
        if self.is_cancelled.load(Ordering::Relaxed) { Err(io::Error::other("the node is stopping")) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_covers_the_snapshot_and_then_the_log() {
        let loading = Loading::default();
        assert_eq!(loading.percent(), 0);
        loading.begin(10 * ENTRY_WEIGHT, 100..110);
        loading.count_record(10 * 16 * 1024);
        assert_eq!(loading.percent(), 50);
        loading.count_entry(104);
        assert_eq!(loading.percent(), 75);
        loading.count_entry(200);
        assert_eq!(loading.percent(), 99);
    }
}
