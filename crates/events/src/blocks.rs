//! Builds, searches and blanks archive blocks without decoding whole events. The messages here mirror `event_log.proto` and
//! `event_archive.proto`, with events as opaque bytes.
//!
//! An erased event is blank: it has no fields, and keeps its position.

use bytes::Bytes;
use prost::Message;
use tidegate_model::Timestamp;
use tidegate_proto::admin::v1::RecordedEvent;
use tidegate_proto::device::v1::InstallEvent;
use tidegate_proto::storage::v1 as storage;
use tidegate_store::Block;
use tidegate_store::archive::Key;

use crate::batch::status;
use crate::erasures::Erasures;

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

/// The product and device of an `InstallEvent`.
#[derive(Clone, PartialEq, Message)]
struct Owner {
    #[prost(bytes = "bytes", tag = "2")]
    product: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    device: Bytes,
}

impl Owner {
    /// `None` if the event is blank.
    fn of(event: &Bytes) -> Option<Self> {
        Self::decode(event.clone()).ok().filter(|owner| !owner.product.is_empty())
    }

    fn is_erased(&self, erasures: &Erasures, taken_in_at_ms: i64) -> bool {
        let names = str::from_utf8(&self.product).ok().zip(str::from_utf8(&self.device).ok());
        names.is_some_and(|(product, device)| erasures.covers(product, device, taken_in_at_ms))
    }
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

/// The keys by which the archive finds a block: each device, within its product.
pub(crate) fn keys_of(body: &Bytes) -> Vec<Key> {
    let events = Body::decode(body.clone()).map(|body| body.events).unwrap_or_default();
    events.iter().filter_map(Owner::of).map(|owner| Key::new(&owner.device, &owner.product)).collect()
}

/// The events of one device in a block, in any product.
pub(crate) fn events_of_device(body: Bytes, device: &str) -> Vec<RecordedEvent> {
    let Body { first, taken_in_at_ms, events } = Body::decode(body).unwrap_or_default();
    let own = (first..).zip(events).filter(|(_, event)| Owner::of(event).is_some_and(|owner| owner.device == device.as_bytes()));
    own.map(|(position, event)| RecordedEvent { position, taken_in_at_ms, event: InstallEvent::decode(event).ok() }).collect()
}

/// Whether no reader may see the event: it is blank, or will be after the next scrub.
pub(crate) fn is_erased(event: &InstallEvent, taken_in_at_ms: i64, erasures: &Erasures) -> bool {
    event.product.is_empty() || (!erasures.is_empty() && erasures.covers(&event.product, &event.device, taken_in_at_ms))
}

/// Blanks the erased events of blocks that pass between nodes.
pub(crate) fn blank_erased_in(blocks: &mut [storage::EventBlock], erasures: &Erasures) {
    for storage::EventBlock { taken_in_at_ms, events, .. } in blocks {
        for event in events.iter_mut().filter(|event| is_erased(event, *taken_in_at_ms, erasures)) {
            *event = InstallEvent::default();
        }
    }
}

/// A stored block with its erased events blank; `None` if that changes nothing.
pub(crate) fn blank_erased(body: &Bytes, erasures: &Erasures) -> Option<Bytes> {
    let (mut body, mut is_changed) = (Body::decode(body.clone()).ok()?, false);
    for event in &mut body.events {
        if Owner::of(event).is_some_and(|owner| owner.is_erased(erasures, body.taken_in_at_ms)) {
            (*event, is_changed) = (Bytes::new(), true);
        }
    }
    is_changed.then(|| body.encode_to_vec().into())
}
