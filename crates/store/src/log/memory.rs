//! An in-memory log. [`MemLog::drive`] invokes the callbacks in order, like the driver of the on-disk log.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Mutex;

use super::op::{Done, LogRecord, LogState, LogStore, Op, OpError, Space};
use super::view::{Hit, View};
use crate::fault::Fault;
use crate::limits::QUEUE_OPS_MAX;

/// Largest entry, comparable to the on-disk log's default.
const ENTRY_BYTES_MAX: usize = 8 * 1024 * 1024;

/// An in-memory log for tests.
pub struct MemLog {
    inner: Mutex<Inner>,
}

struct Inner {
    view: View,
    waiting: VecDeque<Done>,
}

impl Default for MemLog {
    fn default() -> Self {
        Self::new()
    }
}

impl MemLog {
    /// An empty log.
    #[must_use]
    pub fn new() -> Self {
        Self { inner: Mutex::new(Inner { view: View::new(usize::MAX), waiting: VecDeque::new() }) }
    }

    /// Calls the callbacks of everything submitted so far; returns how many.
    pub fn drive(&self) -> usize {
        let waiting = std::mem::take(&mut self.lock().waiting);
        let count = waiting.len();
        waiting.into_iter().for_each(|done| done(Ok(())));
        count
    }

    /// Drops pending callbacks, as a crash would.
    pub fn forget_waiting(&self) {
        self.lock().waiting.clear();
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Inner> {
        self.inner.lock().expect("no panic happens under this lock")
    }
}

impl LogStore for MemLog {
    fn submit(&self, op: Op, done: Done) -> Result<(), OpError> {
        let mut inner = self.lock();
        if inner.waiting.len() >= QUEUE_OPS_MAX {
            return Err(OpError::Busy);
        }
        inner.view.check(&op, ENTRY_BYTES_MAX)?;
        inner.view.take(&op);
        inner.waiting.push_back(done);
        Ok(())
    }

    fn get(&self, range: Range<u64>, bytes_max: u64) -> Result<Vec<LogRecord>, Fault> {
        let hits = self.lock().view.find(range, bytes_max);
        Ok(hits
            .into_iter()
            .map(|hit| match hit {
                Hit::Memory(record) => record,
                Hit::Disk(..) => unreachable!("the in-memory log never evicts a payload"),
            })
            .collect())
    }

    fn state(&self) -> LogState {
        self.lock().view.state()
    }

    fn space(&self) -> Space {
        Space { free_segments: u32::MAX, below_low_mark: false, is_waiting: false }
    }
}
