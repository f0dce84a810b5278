//! The readers' view of the log: all submitted operations, entry locations and a cache of recent payloads. No I/O.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;

use super::op::{LogId, LogRecord, LogState, Op, OpError};
use crate::limits::{READ_ENTRIES_MAX, VOTE_BYTES_MAX};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RecordLocation {
    pub(crate) segment: u64,
    pub(crate) offset: u32,
    pub(crate) payload_len: u32,
}

#[derive(Clone, Copy, Debug)]
struct Slot {
    term: u64,
    node: u64,
    /// Payload bytes of all earlier entries, including purged ones.
    bytes_before: u64,
    /// `None` until the record is written.
    location: Option<RecordLocation>,
}

/// One entry found by [`View::find`].
#[derive(Clone, Debug)]
pub(crate) enum Hit {
    Memory(LogRecord),
    Disk(LogId, RecordLocation),
}

/// Invariants: `slots` holds the entries `first .. first + slots.len()` without a hole; `payloads` those of the last
/// `payloads.len()` of them; an entry without a location is among these.
#[derive(Debug, Default)]
pub(crate) struct View {
    purged: Option<LogId>,
    first: u64,
    slots: VecDeque<Slot>,
    /// `bytes_before` of the next entry.
    bytes_end: u64,
    payloads: VecDeque<Bytes>,
    payload_bytes: usize,
    payload_bytes_max: usize,
    vote: Option<Bytes>,
    committed: Option<LogId>,
}

impl View {
    /// An empty log that keeps up to `payload_bytes_max` bytes of payloads in memory.
    pub(crate) fn new(payload_bytes_max: usize) -> Self {
        Self { payload_bytes_max, ..Self::default() }
    }

    pub(crate) fn state(&self) -> LogState {
        LogState { purged: self.purged, last: self.last(), vote: self.vote.clone(), committed: self.committed }
    }

    fn last(&self) -> Option<LogId> {
        let slot = self.slots.back();
        slot.map(|slot| LogId { term: slot.term, node: slot.node, index: self.end() - 1 }).or(self.purged)
    }

    /// Index after the last entry held.
    fn end(&self) -> u64 {
        self.first + self.slots.len() as u64
    }

    /// Whether no entry is held.
    pub(crate) fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    /// Index that the next entry must have; `None` if any will do.
    pub(crate) fn next(&self) -> Option<u64> {
        if self.slots.is_empty() { self.purged.map(|purged| purged.index.saturating_add(1)) } else { Some(self.end()) }
    }

    /// Validates an operation.
    pub(crate) fn check(&self, op: &Op, entry_bytes_max: usize) -> Result<(), OpError> {
        match op {
            Op::Append(records) => {
                let mut next = self.next();
                for record in records {
                    if let Some(expected) = next
                        && expected != record.id.index
                    {
                        return Err(OpError::Gap { expected, found: record.id.index });
                    }
                    // The next index must not overflow.
                    if record.id.index == u64::MAX {
                        return Err(OpError::Gap { expected: next.unwrap_or(0), found: u64::MAX });
                    }
                    if record.payload.len() > entry_bytes_max {
                        return Err(OpError::TooLarge { what: "entry", bytes: record.payload.len(), max: entry_bytes_max });
                    }
                    next = Some(record.id.index + 1);
                }
                Ok(())
            }
            Op::SaveVote(vote) if vote.len() > VOTE_BYTES_MAX => {
                Err(OpError::TooLarge { what: "vote", bytes: vote.len(), max: VOTE_BYTES_MAX })
            }
            Op::Truncate { from } => match self.purged {
                Some(purged) if *from <= purged.index => Err(OpError::Purged { from: *from, purged: purged.index }),
                _ => Ok(()),
            },
            Op::SaveVote(_) | Op::SaveCommitted(_) | Op::Purge { .. } | Op::Scrub => Ok(()),
        }
    }

    /// Applies an operation that passed [`View::check`].
    pub(crate) fn take(&mut self, op: &Op) {
        match op {
            Op::Append(records) => records.iter().for_each(|record| self.push(record.id, record.payload.clone(), None)),
            Op::SaveVote(vote) => self.vote = Some(vote.clone()),
            Op::SaveCommitted(committed) => self.committed = *committed,
            Op::Truncate { from } => self.truncate(*from),
            Op::Purge { upto } => self.purge(*upto),
            Op::Scrub => {}
        }
    }

    pub(crate) fn push(&mut self, id: LogId, payload: Bytes, location: Option<RecordLocation>) {
        if self.slots.is_empty() {
            self.first = id.index;
        }
        assert_eq!(id.index, self.end(), "entries are pushed in order: checked before");
        self.slots.push_back(Slot { term: id.term, node: id.node, bytes_before: self.bytes_end, location });
        self.bytes_end += payload.len() as u64;
        self.payload_bytes += payload.len();
        self.payloads.push_back(payload);
        self.evict();
    }

    fn truncate(&mut self, from: u64) {
        while self.end() > from
            && let Some(slot) = self.slots.pop_back()
        {
            self.bytes_end = slot.bytes_before;
            if let Some(payload) = self.payloads.pop_back() {
                self.payload_bytes -= payload.len();
            }
        }
    }

    fn purge(&mut self, upto: LogId) {
        if self.purged.is_some_and(|purged| purged.index >= upto.index) {
            return;
        }
        self.purged = Some(upto);
        while self.first <= upto.index && self.slots.pop_front().is_some() {
            self.first += 1;
            if self.payloads.len() > self.slots.len() {
                self.drop_oldest_payload();
            }
        }
    }

    /// Records where the entry `id` was written, unless it has been removed since.
    pub(crate) fn locate(&mut self, id: LogId, location: RecordLocation) {
        let at = id.index.checked_sub(self.first).and_then(|at| usize::try_from(at).ok());
        if let Some(slot) = at.and_then(|at| self.slots.get_mut(at))
            && (slot.term, slot.node) == (id.term, id.node)
        {
            slot.location = Some(location);
        }
    }

    /// Evicts old payloads down to the limit, except those not yet written.
    pub(crate) fn evict(&mut self) {
        while self.payload_bytes > self.payload_bytes_max && self.payloads.len() > 1 {
            let oldest = self.slots.len() - self.payloads.len();
            if self.slots[oldest].location.is_none() {
                return;
            }
            self.drop_oldest_payload();
        }
    }

    fn drop_oldest_payload(&mut self) {
        if let Some(payload) = self.payloads.pop_front() {
            self.payload_bytes -= payload.len();
        }
    }

    /// The entries of `range`, at least one of those held and no more than the bounds allow.
    pub(crate) fn find(&self, range: Range<u64>, bytes_max: u64) -> Vec<Hit> {
        let mut hits = Vec::new();
        let mut bytes = 0u64;
        let in_memory_from = self.end() - self.payloads.len() as u64;
        for index in range.start.max(self.first)..range.end.min(self.end()) {
            let slot = self.slots[usize::try_from(index - self.first).expect("an index into a deque")];
            let id = LogId { term: slot.term, node: slot.node, index };
            let hit = if index >= in_memory_from {
                let payload = &self.payloads[usize::try_from(index - in_memory_from).expect("an index into a deque")];
                bytes += payload.len() as u64;
                Hit::Memory(LogRecord { id, payload: payload.clone() })
            } else {
                let location = slot.location.expect("a payload is evicted only after its record is written");
                bytes += u64::from(location.payload_len);
                Hit::Disk(id, location)
            };
            if !hits.is_empty() && (bytes > bytes_max || hits.len() >= READ_ENTRIES_MAX) {
                break;
            }
            hits.push(hit);
        }
        hits
    }

    /// See [`Log::last_beyond`](crate::Log::last_beyond).
    pub(crate) fn last_beyond(&self, upto: u64, bytes: u64) -> Option<u64> {
        let next = usize::try_from(upto.checked_sub(self.first)?).ok()?.saturating_add(1);
        let start = self.slots.get(next).map_or(self.bytes_end, |slot| slot.bytes_before).checked_sub(bytes)?;
        let beyond = self.slots.partition_point(|slot| slot.bytes_before < start).checked_sub(1)?;
        Some(self.first + beyond as u64)
    }

    pub(crate) fn is_at(&self, id: LogId, location: RecordLocation) -> bool {
        let at = id.index.checked_sub(self.first).and_then(|at| usize::try_from(at).ok());
        at.and_then(|at| self.slots.get(at))
            .is_some_and(|slot| (slot.term, slot.node, slot.location) == (id.term, id.node, Some(location)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_windows_follow_truncations_and_purges() {
        let id = |index| LogId { term: 1, node: 1, index };
        let mut view = View::new(0);
        (1..=5).for_each(|index| view.push(id(index), vec![0; 10].into(), None));
        assert_eq!([0, 19, 20, 39, 40].map(|bytes| view.last_beyond(4, bytes)), [Some(4), Some(3), Some(2), Some(1), None]);
        view.truncate(4);
        view.push(id(4), vec![0; 1].into(), None);
        assert_eq!(view.last_beyond(4, 11), Some(2));
        view.purge(id(2));
        assert_eq!([view.last_beyond(4, 11), view.last_beyond(2, 0), view.last_beyond(9, 1)], [None, None, Some(3)]);
    }
}
