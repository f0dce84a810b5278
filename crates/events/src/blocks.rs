//! Events as the archive keeps them: cut out of the entries that brought them, whose bytes are kept as they are. The messages here are
//! those of `event_log.proto` and `event_archive.proto` with their events unread.

use bytes::Bytes;
use prost::Message;
use tidegate_model::Timestamp;
use tidegate_proto::storage::v1 as storage;
use tidegate_replica::Result;
use tidegate_store::Block;

use crate::batch::answer;

/// An `EventLogEntry` of which nothing but the events is looked at.
#[derive(Clone, PartialEq, Message)]
struct Entry {
    #[prost(message, repeated, tag = "4")]
    events: Vec<TakenIn>,
}

/// A `TakenInEvent`.
#[derive(Clone, PartialEq, Message)]
struct TakenIn {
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

/// The events of an applied entry that counted, by its answers; the first of them has the position `first`. `None` if there are none.
pub(crate) fn block_of(payload: Bytes, answers: &[u8], first: u64, at: Timestamp) -> Option<Block> {
    let entry = Entry::decode(payload).ok()?;
    let counted = entry.events.into_iter().zip(answers).filter(|(_, answer)| **answer != answer::DUPLICATE);
    let events: Vec<Bytes> = counted.map(|(taken_in, _)| taken_in.event).collect();
    let count = u32::try_from(events.len()).ok().filter(|count| *count > 0)?;
    let at_ms = at.as_millis();
    let body = Body { first, taken_in_at_ms: at_ms, events }.encode_to_vec().into();
    Some(Block { first, count, at_ms, body })
}

/// A block as nodes send it, in the form in which it is kept.
pub(crate) fn block_in(block: &storage::EventBlock) -> Option<Block> {
    let count = u32::try_from(block.events.len()).ok().filter(|count| *count > 0)?;
    Some(Block { first: block.first, count, at_ms: block.taken_in_at_ms, body: block.encode_to_vec().into() })
}

/// Reads a block.
pub(crate) fn events_in(block: &Block) -> Result<storage::EventBlock, prost::DecodeError> {
    storage::EventBlock::decode(block.body.clone())
}
