//! The log's I/O as a state machine: [`LogWriter::drive`] takes what is queued, writes it, syncs once and then completes
//! every callback in the order of submission. A thread drives it in production ([`LogWriter::run`]), a task in the
//! simulation ([`LogWriter::run_inline`]); both see the same steps.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;

use tidegate_platform::Spawner;

use super::active::{Active, Resumed};
use super::frame::Kind;
use super::op::{LogId, LogRecord, Op, Space};
use super::pool::{Pool, Reuse};
use super::segment::{self, Header, Segment, StateRecord};
use super::shared::{Shared, Wake};
use super::view::RecordLocation;
use crate::fault::Fault;
use crate::files::{Files, OpenFile};
use crate::sabotage::Sabotage;

/// Writes one log. Owned by whatever drives it.
#[derive(Debug)]
pub struct LogWriter {
    pub(crate) shared: Arc<Shared>,
    pub(crate) files: Files,
    pub(crate) dir: PathBuf,
    pub(crate) header: Header,
    pub(crate) active: Active,
    /// Full segments that are not purged yet, oldest first.
    pub(crate) sealed: VecDeque<Segment>,
    /// Purged segments waiting to be recycled, oldest first.
    pub(crate) recyclable: VecDeque<OpenFile>,
    /// Segments with a lower sequence number are deleted, never reused.
    pub(crate) scrubbed_below: u64,
    pub(crate) pool: Pool,
    pub(crate) low_mark: u32,
    /// The log as far as it is written, which may be behind what readers see. The next segment starts with it.
    pub(crate) written: StateRecord,
    /// Record locations not yet published to readers.
    pub(crate) locations: Vec<(LogId, RecordLocation)>,
    pub(crate) when_full: WhenFull,
}

/// The driver's behaviour on a full disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WhenFull {
    /// Stop the log: a manual or inline driver cannot block.
    Fail,
    /// Block until there is space.
    Wait,
}

impl LogWriter {
    /// Writes, syncs and completes one batch of what is queued; returns how many operations that were. A fault stops the log
    /// permanently: everything queued fails with it, and every later operation is refused with it.
    pub fn drive(&mut self) -> Result<usize, Fault> {
        if let Some(fault) = self.shared.fault() {
            return Err(fault);
        }
        let (ops, mut waiters): (Vec<_>, Vec<_>) = self.shared.take_batch().into_iter().unzip();
        let count = ops.len();
        let mut result = Ok(());
        if self.files.build.has(Sabotage::AckBeforeSync) {
            waiters.drain(..).for_each(|waiter| waiter.complete(Ok(())));
        }
        if count > 0 {
            result = self.write_batch(&ops);
            waiters.into_iter().for_each(|waiter| waiter.complete(result.clone()));
        }
        let result = result.and_then(|()| self.settle());
        self.publish_space();
        match result {
            Ok(()) => Ok(count),
            Err(fault) => {
                tracing::error!(%fault, dir = %self.dir.display(), "the log stops");
                self.shared.stop(&fault);
                Err(fault)
            }
        }
    }

    fn write_batch(&mut self, ops: &[Op]) -> Result<(), Fault> {
        for op in ops {
            self.write(op)?;
        }
        let needs_sync = ops.iter().any(|op| match op {
            Op::SaveCommitted(_) => false,
            Op::SaveVote(_) => !self.files.build.has(Sabotage::VoteUnsynced),
            Op::Append(_) | Op::Truncate { .. } | Op::Purge { .. } | Op::Scrub => true,
        });
        if needs_sync {
            self.sync()?
        } else {
            self.retry_when_full(|this| this.active.flush())?
        }
        self.shared.locate(&std::mem::take(&mut self.locations));
        Ok(())
    }

    fn write(&mut self, op: &Op) -> Result<(), Fault> {
        let is_late = self.files.build.has(Sabotage::VoteForgotten) && matches!(op, Op::Append(_) | Op::Purge { .. });
        if is_late && let Some(vote) = self.written.vote.clone() {
            self.put(Kind::Vote, &[&vote])?;
        }
        match op {
            Op::Append(records) => records.iter().try_for_each(|record| self.write_entry(record)),
            Op::SaveVote(vote) => {
                if !self.files.build.has(Sabotage::VoteForgotten) {
                    self.put(Kind::Vote, &[vote])?;
                }
                self.written.vote = Some(vote.to_vec());
                Ok(())
            }
            Op::SaveCommitted(committed) => {
                let mut body = Vec::new();
                segment::put_id(&mut body, *committed);
                self.put(Kind::Committed, &[&body])?;
                self.written.committed = *committed;
                Ok(())
            }
            Op::Truncate { from } => {
                self.put(Kind::Truncate, &[&from.to_le_bytes()])?;
                self.written.last_index = self.written.last_index.min(from.checked_sub(1));
                Ok(())
            }
            Op::Purge { upto } => self.write_purge(*upto),
            Op::Scrub => self.begin_scrub(),
        }
    }

    /// A reused segment keeps its old records beyond the new ones, so the spares are zeroed before one becomes active.
    fn begin_scrub(&mut self) -> Result<(), Fault> {
        self.retry_when_full(|this| this.pool.zero_spares())?;
        self.rotate()?;
        self.scrubbed_below = self.active.segment.sequence;
        let last = self.sealed.iter().filter_map(|segment| segment.max_index).max();
        self.shared.lock().unscrubbed_index = Some(last.unwrap_or(0));
        Ok(())
    }

    fn write_entry(&mut self, record: &LogRecord) -> Result<(), Fault> {
        let offset = self.put(Kind::Entry, &[&segment::entry_head(record.id), &record.payload])?;
        let payload_len = u32::try_from(record.payload.len()).expect("bounded by the segment");
        self.locations.push((record.id, RecordLocation { segment: self.active.segment.sequence, offset, payload_len }));
        self.active.segment.max_index = self.active.segment.max_index.max(Some(record.id.index));
        self.written.last_index = Some(record.id.index);
        Ok(())
    }

    fn write_purge(&mut self, upto: LogId) -> Result<(), Fault> {
        if self.written.purged.is_some_and(|purged| purged.index >= upto.index) {
            return Ok(());
        }
        if self.files.build.has(Sabotage::PurgeBeforeMark) {
            self.written.purged = Some(upto);
            self.recycle()?;
        }
        let mut body = Vec::new();
        segment::put_id(&mut body, Some(upto));
        self.put(Kind::Purge, &[&body])?;
        self.written.purged = Some(upto);
        self.written.last_index = self.written.last_index.filter(|last| *last > upto.index);
        Ok(())
    }

    /// Buffers a record, in the next segment if it does not fit into this one.
    pub(crate) fn put(&mut self, kind: Kind, body: &[&[u8]]) -> Result<u32, Fault> {
        let len = body.iter().map(|part| part.len()).sum();
        if !self.active.fits(kind, len) {
            self.rotate()?;
        }
        Ok(self.active.put(kind, body))
    }

    /// Makes all records durable.
    pub(crate) fn sync(&mut self) -> Result<(), Fault> {
        self.retry_when_full(|this| this.active.sync())
    }

    /// Starts the next segment. Syncs, in order: the old content, the new header, its name, and the seal that requires it.
    fn rotate(&mut self) -> Result<(), Fault> {
        let skips_sync = self.files.build.has(Sabotage::RotationUnsynced);
        let finish = |this: &mut Self| if skips_sync { this.active.flush() } else { this.active.sync() };
        self.retry_when_full(finish)?;
        let header = Header { sequence: self.active.segment.sequence + 1, ..self.header };
        let spare = self.retry_when_full(|this| this.pool.take())?;
        let state = StateRecord { previous_end: self.active.tail(), previous_chain: self.active.chain(), ..self.written.clone() };
        let (bytes, chain) = segment::begin(&header, &state);
        self.retry_when_full(|_| spare.write_and_sync(&bytes))?;
        let path = segment::path_of(&self.dir, header.sequence);
        self.retry_when_full(|this| this.files.rename(&spare.path, &path))?;
        self.retry_when_full(|this| this.files.sync_dir(&this.dir))?;
        self.active.put(Kind::Seal, &[]);
        self.retry_when_full(finish)?;

        let file = OpenFile { path, ..spare };
        self.shared.lock().segments.insert(header.sequence, file.clone());
        let tail = u32::try_from(bytes.len()).expect("a header and a state record are small");
        let resumed = Resumed { tail, chain, unproven: Vec::new() };
        let next = Active::resume(Segment { sequence: header.sequence, file, max_index: None }, &header, resumed);
        self.sealed.push_back(std::mem::replace(&mut self.active, next).segment);
        Ok(())
    }

    /// Retries an idempotent step while the disk is full; that is safe because nothing was acknowledged. If waiting does not
    /// help, spares are deleted one by one, the only way to use them on a copy-on-write file system.
    fn retry_when_full<T>(&mut self, mut step: impl FnMut(&mut Self) -> Result<T, Fault>) -> Result<T, Fault> {
        let mut failures = 0_u64;
        loop {
            let fault = match step(self) {
                Err(fault) if fault.is_full() => fault,
                done => {
                    if failures > 0 {
                        self.publish_waiting(false);
                    }
                    return done;
                }
            };
            failures += 1;
            if self.when_full == WhenFull::Fail {
                if self.pool.release_one()? {
                    continue;
                }
                return Err(fault);
            }
            self.publish_waiting(true);
            if self.shared.wait_for_space() == Wake::Closed {
                return Err(fault);
            }
            if failures > 1 {
                self.pool.release_one()?;
            }
        }
    }

    fn publish_waiting(&self, is_waiting: bool) {
        if self.shared.lock().space.is_waiting != is_waiting {
            tracing::warn!(is_waiting, dir = %self.dir.display(), "log waits for disk space");
            self.publish(Some(is_waiting));
        }
    }

    /// After a batch is acknowledged: recycles segments and writes a durability mark.
    fn settle(&mut self) -> Result<(), Fault> {
        if !self.active.is_synced() {
            // The purge mark, if there is a new one, is not durable yet.
            return Ok(());
        }
        self.recycle()?;
        if !self.active.ends_marked() && self.active.fits(Kind::Mark, 0) && !self.shared.has_queued() {
            // Not synced. Once written back, it distinguishes corruption of the last batch from a torn tail.
            self.active.put(Kind::Mark, &[]);
            self.retry_when_full(|this| this.active.flush())?;
        }
        Ok(())
    }

    /// Recycles the oldest fully purged segments.
    pub(crate) fn recycle(&mut self) -> Result<(), Fault> {
        let purged = self.written.purged.map(|purged| purged.index);
        let was_scrubbing = self.is_scrubbing();
        while let Some(segment) = self.sealed.pop_front_if(|segment| segment.max_index <= purged) {
            drop(self.shared.lock().segments.remove(&segment.sequence));
            self.recyclable.push_back(segment.file);
        }
        let reuse = if was_scrubbing { Reuse::Never } else { Reuse::AsSpares };
        self.retry_when_full(|this| this.pool.recycle(&mut this.recyclable, reuse))?;
        if was_scrubbing && !self.is_scrubbing() {
            self.shared.lock().unscrubbed_index = None;
        }
        Ok(())
    }

    fn is_scrubbing(&self) -> bool {
        self.sealed.front().is_some_and(|segment| segment.sequence < self.scrubbed_below)
    }

    /// Performs one step of background preallocation; true if more remain.
    pub fn idle(&mut self) -> Result<bool, Fault> {
        if self.shared.take_space_check() {
            self.pool.forget_starvation();
        }
        let result = self.pool.step();
        self.publish_space();
        result.inspect_err(|fault| self.shared.stop(fault))
    }

    pub(crate) fn publish_space(&self) {
        self.publish(None);
    }

    /// Changes all fields under one lock, so that no reader sees a waiting log above its low mark.
    fn publish(&self, is_waiting: Option<bool>) {
        let free_segments = u32::try_from(self.pool.ready()).unwrap_or(u32::MAX);
        let mut inner = self.shared.lock();
        let is_waiting = is_waiting.unwrap_or(inner.space.is_waiting);
        let below_low_mark = is_waiting || free_segments < self.low_mark && self.pool.is_starved();
        if inner.space.below_low_mark != below_low_mark {
            tracing::warn!(below_low_mark, free_segments, dir = %self.dir.display(), "log space changed");
        }
        inner.space = Space { free_segments, below_low_mark, is_waiting };
    }

    /// Blocks until all handles are dropped and the queue is empty, or until a fault. Waits on a full disk.
    pub fn run(mut self) -> Result<(), Fault> {
        self.when_full = WhenFull::Wait;
        self.fill_idle_time()?;
        while self.shared.wait_blocking() != Wake::Closed {
            self.work()?;
        }
        Ok(())
    }

    /// As [`LogWriter::run`], in a task: file operations happen inline, for the simulation.
    pub async fn run_inline(mut self) -> Result<(), Fault> {
        self.fill_idle_time()?;
        while self.shared.wait().await != Wake::Closed {
            self.work()?;
        }
        Ok(())
    }

    /// Starts [`LogWriter::run`] on a thread of its own; `ended` is called with how it ended.
    pub fn spawn(self, spawner: &dyn Spawner, ended: Box<dyn FnOnce(Result<(), Fault>) + Send>) {
        spawner.spawn_blocking("store-log", Box::new(move || ended(self.run())));
    }

    fn work(&mut self) -> Result<(), Fault> {
        self.drive()?;
        self.fill_idle_time()
    }

    fn fill_idle_time(&mut self) -> Result<(), Fault> {
        while !self.shared.has_queued() && self.idle()? {}
        Ok(())
    }
}

impl Drop for LogWriter {
    /// Fails all pending and future operations.
    fn drop(&mut self) {
        if self.shared.fault().is_none() {
            self.shared.stop(&Fault::Closed);
        }
    }
}
