//! Builds archive blocks from log entries without re-encoding the events. The messages here mirror `event_log.proto` and
//! `event_archive.proto`, with events as opaque bytes.

use bytes::Bytes;
use prost::Message;
use tidegate_model::Timestamp;
use tidegate_proto::storage::v1 as storage;
use tidegate_store::Block;

use crate::batch::status;

/// The events of an `EventLogEntry`.
#[derive(Clone, PartialEq, Message)]
struct Entry {
    #[prost(message, repeated, tag = "4")]
    events: Vec<RawEvent>,
}

/// A `TakenInEvent`.
#[derive(Clone, PartialEq, Message)]
struct RawEvent {
    #[prost(bytes = "bytes", tag = "1")]
    event: Bytes,
}

/// An `EventBlock`.
#[derive(Clone, PartialEq, Message)]
struct Body {
    #[prost(uint64, tag = "1")]
    first: u64,
    #[prost(int64, tag = "2")]
    taken_in_at_ms: i64,
    #[prost(bytes = "bytes", repeated, tag = "3")]
    events: Vec<Bytes>,
}

/// The new events of an applied entry, numbered from `first`; `None` if it has none.
pub(crate) fn block_of(payload: Bytes, statuses: &[u8], first: u64, at: Timestamp) -> Option<Block> {
    let entry = Entry::decode(payload).ok()?;
    let counted = entry.events.into_iter().zip(statuses).filter(|(_, status)| **status != status::DUPLICATE);
    let events: Vec<Bytes> = counted.map(|(raw, _)| raw.event).collect();
    let count = u32::try_from(events.len()).ok().filter(|count| *count > 0)?;
    let at_ms = at.as_millis();
    let body = Body { first, taken_in_at_ms: at_ms, events }.encode_to_vec().into();
    Some(Block { first, count, at_ms, body })
}

/// Converts a block from a peer to its stored form.
pub(crate) fn block_in(block: &storage::EventBlock) -> Option<Block> {
    let count = u32::try_from(block.events.len()).ok().filter(|count| *count > 0)?;
    Some(Block { first: block.first, count, at_ms: block.taken_in_at_ms, body: block.encode_to_vec().into() })
}
