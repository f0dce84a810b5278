//! What the log's handles and its driver share: the view, the queue, the open segment files, and the ways to wake each
//! other. The lock is never held across a file operation or a callback.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};

use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

use super::op::{Done, LogId, Op, OpError, Space};
use super::view::{RecordLocation, View};
use crate::fault::Fault;
use crate::files::OpenFile;
use crate::limits::{
    COMMITTED_QUEUED_MAX, DRIVE_BYTES_MAX, DRIVE_OPS_MAX, QUEUE_BYTES_UNIT, QUEUE_BYTES_UNITS_MAX, QUEUE_OPS_MAX,
    SPACE_POLL_INTERVAL,
};

/// An operation's share of the queue capacity, released on completion.
#[derive(Debug)]
pub(crate) struct QueuePermit {
    _op: OwnedSemaphorePermit,
    _bytes: OwnedSemaphorePermit,
}

/// An operation's completion callback.
pub(crate) struct Waiter {
    done: Done,
    permit: QueuePermit,
}

impl Waiter {
    pub(crate) fn complete(self, result: Result<(), Fault>) {
        drop(self.permit);
        (self.done)(result);
    }
}

#[derive(Default)]
pub(crate) struct Inner {
    pub(crate) view: View,
    pub(crate) segments: BTreeMap<u64, OpenFile>,
    pub(crate) space: Space,
    pub(crate) unscrubbed_index: Option<u64>,
    queue: VecDeque<(Op, Waiter)>,
    /// Whether the driver thread is parked. Otherwise the wake-up system call is skipped.
    is_awaited: bool,
    needs_space_check: bool,
    is_closed: bool,
    fault: Option<Fault>,
}

pub(crate) struct Shared {
    inner: Mutex<Inner>,
    /// Wakes a driver on a thread.
    condvar: Condvar,
    /// Wakes a driver in a task.
    notify: Notify,
    ops: Arc<Semaphore>,
    bytes: Arc<Semaphore>,
    pub(crate) store: [u8; 16],
    pub(crate) entry_bytes_max: usize,
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Shared").field("entry_bytes_max", &self.entry_bytes_max).finish_non_exhaustive()
    }
}

/// Why the driver woke.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Wake {
    /// Operations are queued, or a space check was requested.
    Work,
    /// The queue is empty and all handles are dropped.
    Closed,
    /// Nothing yet.
    Wait,
}

impl Shared {
    pub(crate) fn new(view: View, segments: BTreeMap<u64, OpenFile>, store: [u8; 16], entry_bytes_max: usize) -> Self {
        Self {
            inner: Mutex::new(Inner { view, segments, ..Inner::default() }),
            condvar: Condvar::new(),
            notify: Notify::new(),
            ops: Arc::new(Semaphore::new(QUEUE_OPS_MAX)),
            bytes: Arc::new(Semaphore::new(QUEUE_BYTES_UNITS_MAX)),
            store,
            entry_bytes_max,
        }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().expect("no panic happens under this lock")
    }

    fn units(op: &Op) -> u32 {
        let units = op.bytes().div_ceil(QUEUE_BYTES_UNIT).min(QUEUE_BYTES_UNITS_MAX);
        u32::try_from(units).expect("bounded by QUEUE_BYTES_UNITS_MAX")
    }

    pub(crate) fn try_permit(&self, op: &Op) -> Result<QueuePermit, OpError> {
        let slot = Arc::clone(&self.ops).try_acquire_owned().map_err(|_| OpError::Busy)?;
        let bytes = Arc::clone(&self.bytes).try_acquire_many_owned(Self::units(op)).map_err(|_| OpError::Busy)?;
        Ok(QueuePermit { _op: slot, _bytes: bytes })
    }

    pub(crate) async fn permit(&self, op: &Op) -> QueuePermit {
        const OPEN: &str = "the queue's semaphores are never closed";
        let slot = Arc::clone(&self.ops).acquire_owned().await.expect(OPEN);
        let bytes = Arc::clone(&self.bytes).acquire_many_owned(Self::units(op)).await.expect(OPEN);
        QueuePermit { _op: slot, _bytes: bytes }
    }

    /// Adds an operation to view and queue atomically, so that their orders agree. A committed index does not wake the driver: it
    /// only speeds up the next start.
    pub(crate) fn submit(&self, op: Op, done: Done, permit: QueuePermit) -> Result<(), OpError> {
        let mut inner = self.lock();
        if let Some(fault) = &inner.fault {
            return Err(OpError::Stopped(fault.clone()));
        }
        inner.view.check(&op, self.entry_bytes_max)?;
        inner.view.take(&op);
        let can_wait = matches!(op, Op::SaveCommitted(_)) && inner.queue.len() < COMMITTED_QUEUED_MAX;
        inner.queue.push_back((op, Waiter { done, permit }));
        let is_awaited = inner.is_awaited;
        drop(inner);
        if can_wait {
            return Ok(());
        }
        if is_awaited {
            self.condvar.notify_one();
        }
        self.notify.notify_one();
        Ok(())
    }

    pub(crate) fn wake(&self) {
        self.condvar.notify_one();
        self.notify.notify_one();
    }

    /// The oldest operations of the queue, as many as one sync may cover.
    pub(crate) fn take_batch(&self) -> Vec<(Op, Waiter)> {
        let mut inner = self.lock();
        let mut bytes = 0;
        let mut batch = Vec::new();
        while batch.len() < DRIVE_OPS_MAX
            && bytes < DRIVE_BYTES_MAX
            && let Some((op, waiter)) = inner.queue.pop_front()
        {
            bytes += op.bytes();
            batch.push((op, waiter));
        }
        batch
    }

    pub(crate) fn has_queued(&self) -> bool {
        !self.lock().queue.is_empty()
    }

    pub(crate) fn close(&self) {
        self.lock().is_closed = true;
        self.wake();
    }

    pub(crate) fn request_space_check(&self) {
        self.lock().needs_space_check = true;
        self.wake();
    }

    pub(crate) fn take_space_check(&self) -> bool {
        std::mem::take(&mut self.lock().needs_space_check)
    }

    fn peek(inner: &Inner) -> Wake {
        if !inner.queue.is_empty() || inner.needs_space_check {
            Wake::Work
        } else if inner.is_closed {
            Wake::Closed
        } else {
            Wake::Wait
        }
    }

    /// Blocks until there is work or the log is closed.
    pub(crate) fn wait_blocking(&self) -> Wake {
        let mut inner = self.lock();
        loop {
            match Self::peek(&inner) {
                Wake::Wait => {
                    inner.is_awaited = true;
                    inner = self.condvar.wait(inner).expect("no panic happens under this lock");
                    inner.is_awaited = false;
                }
                found => return found,
            }
        }
    }

    /// Sleeps for one poll interval; `Closed` if the log is closed.
    pub(crate) fn wait_for_space(&self) -> Wake {
        let inner = self.lock();
        let waited = self.condvar.wait_timeout_while(inner, SPACE_POLL_INTERVAL, |inner| !inner.is_closed);
        let (inner, _) = waited.expect("no panic happens under this lock");
        if inner.is_closed { Wake::Closed } else { Wake::Work }
    }

    /// As [`Shared::wait_blocking`], in a task.
    pub(crate) async fn wait(&self) -> Wake {
        loop {
            let found = Self::peek(&self.lock());
            if found != Wake::Wait {
                return found;
            }
            self.notify.notified().await;
        }
    }

    /// Records where entries were written.
    pub(crate) fn locate(&self, locations: &[(LogId, RecordLocation)]) {
        let mut inner = self.lock();
        for (id, location) in locations {
            inner.view.locate(*id, *location);
        }
        inner.view.evict();
    }

    /// Stops the log: queued and future operations fail with `fault`.
    pub(crate) fn stop(&self, fault: &Fault) {
        let queued = {
            let mut inner = self.lock();
            inner.fault = Some(fault.clone());
            std::mem::take(&mut inner.queue)
        };
        for (_, waiter) in queued {
            waiter.complete(Err(fault.clone()));
        }
    }

    pub(crate) fn fault(&self) -> Option<Fault> {
        self.lock().fault.clone()
    }
}
