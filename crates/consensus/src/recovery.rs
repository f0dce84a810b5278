//! Keeps reads monotonic across a restart.
//!
//! A node may have served more than its disk records as committed: the commit index is persisted lazily, and a follower can learn
//! of a commit before the entry is durable locally. So it serves nothing until its first freshness proof.
//!
//! An isolated node cannot get one. After a timeout it serves anyway if its last log entry is recorded as committed, which means
//! that nothing was in flight (unless the disk was full or lost power during a write). With an undecided last entry it needs its
//! peers.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tidegate_platform::{BootTime, Clock, Freshness};
use tidegate_store::LogState;

/// The recovery state since startup.
pub(crate) struct Recovery {
    clock: Arc<dyn Clock>,
    freshness: Freshness,
    started_at: BootTime,
    alone_after: Duration,
    log: StartupLog,
    is_done: AtomicBool,
}

/// The log's state at startup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StartupLog {
    /// Last entry, including purged ones.
    last_index: Option<u64>,
    /// Last entry recorded as committed.
    committed_index: Option<u64>,
}

impl StartupLog {
    pub(crate) fn new(log: &LogState, snapshot_index: Option<u64>) -> Self {
        Self {
            last_index: log.last.map(|last| last.index),
            committed_index: log.committed.map(|committed| committed.index).max(snapshot_index),
        }
    }

    /// Whether every entry of the log is known to be committed.
    fn is_decided(self) -> bool {
        self.last_index <= self.committed_index
    }

    fn is_empty(self) -> bool {
        self.last_index.max(self.committed_index).is_none()
    }
}

/// A restarted node that does not serve reads yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Recovering {
    /// Last entry of its log when it was started.
    pub last_index: u64,
}

impl Recovery {
    /// A node without a proof after `alone_after` counts as isolated.
    pub(crate) fn new(clock: Arc<dyn Clock>, freshness: Freshness, alone_after: Duration, log: StartupLog) -> Self {
        let started_at = clock.boot();
        // An empty node has never served anything.
        let is_done = AtomicBool::new(log.is_empty());
        Self { clock, freshness, started_at, alone_after, log, is_done }
    }

    /// `None` once the node may serve reads.
    pub(crate) fn pending(&self) -> Option<Recovering> {
        if self.is_done.load(Ordering::Acquire) {
            return None;
        }
        let is_alone = || self.clock.boot().since(self.started_at) >= self.alone_after;
        if self.freshness.was_proven() || (self.log.is_decided() && is_alone()) {
            self.is_done.store(true, Ordering::Release);
            return None;
        }
        Some(Recovering { last_index: self.log.last_index.unwrap_or(0) })
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::sync::Mutex;

    use tidegate_store::LogId;

    use super::*;

    const ALONE: Duration = Duration::from_secs(5);

    #[derive(Default)]
    struct ManualClock(Mutex<Duration>);

    impl Clock for ManualClock {
        fn boot(&self) -> BootTime {
            BootTime(*self.0.lock().unwrap())
        }

        fn wall_ms(&self) -> i64 {
            0
        }
    }

    /// A node with this log state, and its clock.
    fn started(last: Option<u64>, committed: Option<u64>, snapshot: Option<u64>) -> (Arc<ManualClock>, Recovery) {
        let manual = Arc::new(ManualClock::default());
        let clock = Arc::clone(&manual) as Arc<dyn Clock>;
        let id = |index| LogId { term: 1, node: 0, index };
        let log = LogState { last: last.map(id), committed: committed.map(id), ..LogState::default() };
        let freshness = Freshness::new(Arc::clone(&clock), ALONE);
        (manual, Recovery::new(clock, freshness, ALONE, StartupLog::new(&log, snapshot)))
    }

    #[test]
    fn a_new_node_has_nothing_to_recover() {
        let (_, recovery) = started(None, None, None);
        assert_eq!(recovery.pending(), None);
    }

    #[test]
    fn a_node_that_is_cut_off_shows_a_log_that_is_decided_and_no_other() {
        for (last, committed, snapshot, needs_others) in
            [(9, Some(9), None, false), (9, Some(5), Some(9), false), (9, Some(8), Some(5), true), (0, None, None, true)]
        {
            let (manual, recovery) = started(Some(last), committed, snapshot);
            let waits = Recovering { last_index: last };
            assert_eq!(recovery.pending(), Some(waits), "the others may know more");
            *manual.0.lock().unwrap() += ALONE;
            assert_eq!(recovery.pending(), needs_others.then_some(waits), "last {last}, committed {committed:?}");
        }
    }
}
