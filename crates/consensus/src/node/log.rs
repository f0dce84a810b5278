//! Adapts the store's log to openraft.
//!
//! Operations are queued in call order, are visible to readers at once, and are durable when their callback runs. Votes and
//! truncations are awaited; appends complete later. A purge is not awaited: it is durable before any later operation is.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::{Stream, StreamExt, TryStreamExt as _, stream};
use openraft::base::BoxStream;
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{LogState, RaftLogReader};
use tidegate_platform::{BootTime, Clock};
use tidegate_store as store;
use tidegate_store::{Log, LogStore as _, Op};
use tokio::sync::{oneshot, watch};

use super::types::{Entry, LogId, Types, Vote, log_id, term_of};
use crate::codec::{payload_from_disk, payload_to_disk, vote_from_disk, vote_to_disk};
use crate::limits::REPLICATION_BYTES_MAX;
use crate::runtime::Runtime;

/// The log of one node. Cheap to clone; a clone is a reader.
#[derive(Clone)]
pub(crate) struct RaftLog {
    log: Log,
    pending: Pending,
    /// Index of the last entry that was appended.
    appended: Arc<watch::Sender<u64>>,
}

/// Tracks outstanding disk writes, to detect stalls.
#[derive(Clone)]
pub(crate) struct Pending {
    clock: Arc<dyn Clock>,
    state: Arc<Mutex<PendingState>>,
}

#[derive(Default)]
struct PendingState {
    in_flight: u64,
    since: Option<BootTime>,
}

impl Pending {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, state: Arc::default() }
    }

    fn begin(&self) {
        let now = self.clock.boot();
        let mut state = self.state.lock().expect("no panic happens under this lock");
        state.in_flight += 1;
        state.since.get_or_insert(now);
    }

    fn end(&self) {
        let now = self.clock.boot();
        let mut state = self.state.lock().expect("no panic happens under this lock");
        state.in_flight = state.in_flight.saturating_sub(1);
        state.since = (state.in_flight > 0).then_some(now);
    }

    /// Restarts the stall timer after the process was suspended.
    pub(crate) fn restart_timer(&self) {
        let now = self.clock.boot();
        let mut state = self.state.lock().expect("no panic happens under this lock");
        state.since = state.since.map(|_| now);
    }

    pub(crate) fn now(&self) -> BootTime {
        self.clock.boot()
    }

    /// How long outstanding writes have made no progress.
    pub(crate) fn stalled_for(&self) -> Duration {
        let state = self.state.lock().expect("no panic happens under this lock");
        state.since.map_or(Duration::ZERO, |since| self.clock.boot().since(since))
    }
}

pub(super) fn id_to_store(id: &LogId) -> store::LogId {
    // A term has one leader, so the node id adds nothing; it stays in the format for the day that changes.
    store::LogId { term: term_of(id), node: 0, index: id.index }
}

pub(super) fn id_from_store(id: store::LogId) -> LogId {
    log_id(id.term, id.index)
}

fn start_of(range: &impl RangeBounds<u64>) -> u64 {
    match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(start) => start.saturating_add(1),
        Bound::Unbounded => 0,
    }
}

fn end_of(range: &impl RangeBounds<u64>) -> u64 {
    match range.end_bound() {
        Bound::Included(end) => end.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    }
}

impl RaftLog {
    pub(crate) fn new(log: Log, pending: Pending) -> Self {
        let last = log.state().last.map_or(0, |last| last.index);
        Self { log, pending, appended: Arc::new(watch::Sender::new(last)) }
    }

    /// Index of the last readable entry. Decreases when entries are truncated and rewritten.
    pub(crate) fn appended(&self) -> watch::Receiver<u64> {
        self.appended.subscribe()
    }

    pub(crate) fn store(&self) -> &Log {
        &self.log
    }

    /// Queues an operation, waiting for capacity. Calls `done` when it is durable or has failed.
    async fn submit(&self, op: Op, done: impl FnOnce(io::Result<()>) + Send + 'static) -> io::Result<()> {
        self.pending.begin();
        let pending = self.pending.clone();
        let done = Box::new(move |result: Result<(), store::Fault>| {
            pending.end();
            done(result.map_err(io::Error::other));
        });
        self.log.submit_when_ready(op, done).await.map_err(io::Error::other)
    }

    /// Returns when the operation is durable.
    async fn submit_and_wait(&self, op: Op) -> io::Result<()> {
        let (done, result) = oneshot::channel();
        let done = move |outcome| {
            let _ = done.send(outcome);
        };
        self.submit(op, done).await?;
        result.await.map_err(|_| io::Error::other("the log writer has stopped"))?
    }

    /// Seals the entries so far, so that purging them removes them from all files.
    pub(crate) async fn scrub(&self) -> io::Result<()> {
        self.submit_and_wait(Op::Scrub).await
    }

    fn read(&self, range: Range<u64>) -> io::Result<Vec<Entry>> {
        let records = self.log.get(range, REPLICATION_BYTES_MAX).map_err(io::Error::other)?;
        let decode = |record: store::LogRecord| {
            let payload = payload_from_disk(&record.payload)
                .map_err(|error| io::Error::other(format!("log entry {} cannot be decoded: {error}", record.id)))?;
            Ok(Entry { log_id: id_from_store(record.id), payload })
        };
        records.into_iter().map(decode).collect()
    }
}

/// Streams `range` in batches, to bound memory.
fn batches(log: RaftLog, range: Range<u64>) -> impl Stream<Item = io::Result<Entry>> + Send {
    let batches = stream::try_unfold((log, range), |(log, range)| async move {
        if range.is_empty() {
            return io::Result::Ok(None);
        }
        let entries = log.read(range.clone())?;
        let next = entries.last().map_or(range.end, |entry| entry.log_id.index + 1);
        Ok(Some((stream::iter(entries).map(io::Result::Ok), (log, next..range.end))))
    });
    batches.try_flatten()
}

impl<Rt: Runtime> RaftLogReader<Types<Rt>> for RaftLog {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> Result<Vec<Entry>, io::Error>
    where
        RB: RangeBounds<u64> + Clone + Debug + Send,
    {
        batches(self.clone(), start_of(&range)..end_of(&range)).try_collect().await
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        self.log.state().vote.map(|vote| vote_from_disk(&vote)).transpose().map_err(io::Error::other)
    }

    /// Bounded by bytes: one message carries at most [`REPLICATION_BYTES_MAX`] of entries, and at least one.
    ///
    /// Empty if `start` is purged: a closed replication task can still read (ADR 0002), and would send later entries as if they began there.
    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, io::Error> {
        let entries = self.read(start..end)?;
        let is_contiguous = entries.first().is_some_and(|first| first.log_id.index == start);
        Ok(if is_contiguous { entries } else { Vec::new() })
    }

    async fn entries_stream<RB>(&mut self, range: RB) -> impl Stream<Item = Result<Entry, io::Error>> + Send
    where
        RB: RangeBounds<u64> + Clone + Debug + Send,
    {
        let range = start_of(&range)..end_of(&range);
        Box::pin(batches(self.clone(), range)) as BoxStream<'static, _>
    }
}

impl<Rt: Runtime> RaftLogStorage<Types<Rt>> for RaftLog {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<Types<Rt>>, io::Error> {
        let state = self.log.state();
        Ok(LogState { last_purged_log_id: state.purged.map(id_from_store), last_log_id: state.last.map(id_from_store) })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        self.submit_and_wait(Op::SaveVote(vote_to_disk(vote))).await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        // The writer may defer this operation, so it does not count towards a stall.
        let op = Op::SaveCommitted(committed.as_ref().map(id_to_store));
        self.log.submit_when_ready(op, Box::new(|_| {})).await.map_err(io::Error::other)
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(self.log.state().committed.map(id_from_store))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types<Rt>>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + Send,
        I::IntoIter: Send,
    {
        let record = |entry: Entry| store::LogRecord { id: id_to_store(&entry.log_id), payload: payload_to_disk(&entry.payload) };
        let records: Vec<store::LogRecord> = entries.into_iter().map(record).collect();
        let last = records.last().map(|record| record.id.index);
        self.submit(Op::Append(records), |result| callback.io_completed(result)).await?;
        if let Some(last) = last {
            self.appended.send_replace(last);
        }
        Ok(())
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> Result<(), io::Error> {
        let from = last_log_id.map_or(0, |last| last.index + 1);
        // A snapshot may be installed next, outside this queue. After a crash it must not coexist with entries that contradict it.
        self.submit_and_wait(Op::Truncate { from }).await
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), io::Error> {
        // Not awaited: a fault stops the log, and the next awaited operation reports it.
        self.submit(Op::Purge { upto: id_to_store(&log_id) }, |_| {}).await
    }
}
