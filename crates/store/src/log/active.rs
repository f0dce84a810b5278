//! The active segment. Records are written and synced in batches, and stay buffered until then so that a full disk can be
//! retried.

use std::io;
use std::sync::Arc;

use super::frame::{self, Kind};
use super::segment::{Header, RECORDS_START, Segment};
use crate::fault::Fault;
use crate::limits::SEGMENT_TAIL_RESERVE;

/// Invariant: `kept <= flushed <= tail <= segment_bytes`, and the buffer holds the bytes `kept..tail`: those that are not known
/// to be durable.
#[derive(Debug)]
pub(crate) struct Active {
    pub(crate) segment: Segment,
    segment_bytes: u32,
    seed: u32,
    chain: u32,
    tail: u32,
    kept: u32,
    flushed: u32,
    synced: u32,
    buffer: Vec<u8>,
    ends_marked: bool,
}

/// The position at which writing resumes.
#[derive(Debug)]
pub(crate) struct Resumed {
    /// Where the next record goes.
    pub(crate) tail: u32,
    /// Its chain value.
    pub(crate) chain: u32,
    /// The preceding bytes that are not proven durable, and are therefore rewritten.
    pub(crate) unproven: Vec<u8>,
}

/// Space reserved for the seal record.
const SEAL_RESERVE: u32 = 64;

/// The largest entry payload that fits into a segment of this size, in bytes.
pub(crate) fn entry_bytes_max(segment_bytes: u32) -> usize {
    // Header, state record with the largest vote, the entry's own heads, alignment; rounded up generously.
    const AROUND: u32 = RECORDS_START + 1024;
    (segment_bytes - SEGMENT_TAIL_RESERVE - AROUND) as usize
}

impl Active {
    /// Resumes at the tail; nothing counts as synced until [`Active::sync`].
    pub(crate) fn resume(segment: Segment, header: &Header, resumed: Resumed) -> Self {
        let Resumed { tail, chain, unproven } = resumed;
        let kept = tail - u32::try_from(unproven.len()).expect("a part of the segment");
        Self {
            segment,
            segment_bytes: header.segment_bytes,
            seed: header.seed(),
            chain,
            tail,
            kept,
            flushed: kept,
            synced: RECORDS_START.min(tail),
            buffer: unproven,
            ends_marked: false,
        }
    }

    pub(crate) fn tail(&self) -> u32 {
        self.tail
    }

    pub(crate) fn chain(&self) -> u32 {
        self.chain
    }

    pub(crate) fn is_synced(&self) -> bool {
        self.synced == self.tail
    }

    pub(crate) fn ends_marked(&self) -> bool {
        self.ends_marked
    }

    /// Whether a record with a body of that length may still be written here.
    pub(crate) fn fits(&self, kind: Kind, body: usize) -> bool {
        let reserved = match kind {
            Kind::State | Kind::Seal => 0,
            Kind::Mark | Kind::Opened => SEAL_RESERVE,
            Kind::Entry | Kind::Vote | Kind::Committed | Kind::Truncate | Kind::Purge => SEGMENT_TAIL_RESERVE,
        };
        let end = u64::from(self.tail) + frame::size(body) as u64;
        end <= u64::from(self.segment_bytes - reserved)
    }

    /// Buffers a record and returns its offset. The caller must check [`Active::fits`].
    pub(crate) fn put(&mut self, kind: Kind, body: &[&[u8]]) -> u32 {
        let offset = self.tail;
        let before = self.buffer.len();
        self.chain = frame::encode(&mut self.buffer, self.seed, kind, self.synced, self.chain, body);
        let written = self.buffer.len() - before;
        self.tail += u32::try_from(written).expect("a record is smaller than its segment");
        assert!(self.tail <= self.segment_bytes, "a record was put where it does not fit");
        self.ends_marked = kind == Kind::Mark;
        offset
    }

    /// Writes the unflushed bytes. Retryable on a full disk.
    pub(crate) fn flush(&mut self) -> Result<(), Fault> {
        let new = &self.buffer[(self.flushed - self.kept) as usize..];
        if new.is_empty() {
            return Ok(());
        }
        self.segment.file.handle.write_at(u64::from(self.flushed), new).map_err(|error| self.failed("writing", error))?;
        self.flushed = self.tail;
        Ok(())
    }

    /// Flushes and syncs. Retryable on a full disk.
    pub(crate) fn sync(&mut self) -> Result<(), Fault> {
        self.flush()?;
        if let Err(error) = self.segment.file.handle.sync_data() {
            // A failed fsync marks the pages clean, so they must all be rewritten.
            self.flushed = self.kept;
            return Err(self.failed("syncing", error));
        }
        self.synced = self.tail;
        self.kept = self.tail;
        self.buffer.clear();
        Ok(())
    }

    /// A file-size limit is fatal here: the segment is preallocated, and waiting does not lift the limit.
    fn failed(&self, operation: &'static str, error: io::Error) -> Fault {
        if error.kind() == io::ErrorKind::FileTooLarge {
            return Fault::Io { operation, path: self.segment.file.path.clone(), source: Arc::new(error) };
        }
        Fault::io(operation, &self.segment.file.path, error)
    }
}
