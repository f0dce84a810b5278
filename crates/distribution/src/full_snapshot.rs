//! Encodes a full catalog as header, size-limited records and trailer, for the wire and for an edge's disk copy.

use std::time::Duration;

use prost::Message as _;
use tidegate_eligibility::Stamp;
use tidegate_model::{Catalog, ObjectKind, ObjectRef, canonical};
use tidegate_proto::edge::v1 as edge;
use tidegate_proto::edge::v1::follow_response::Message;
use tidegate_proto::types::v1 as types;

use tidegate_platform::freshness::millis_ceil;

use crate::limits::{STREAM_BYTES_MAX, STREAM_OBJECTS_MAX};
use crate::origin::StampedCatalog;
use crate::scope::Scope;
use crate::stamp::encode_stamp;

/// Iterates over the messages. It reads and encodes the objects lazily.
pub struct FullSnapshot {
    header: Option<edge::SnapshotHeader>,
    catalog: Catalog,
    /// The last object that was sent.
    last: Option<ObjectRef>,
    trailer: Option<edge::SnapshotTrailer>,
}

impl FullSnapshot {
    /// The part of the catalog in `scope`.
    #[must_use]
    pub fn of(cluster_id: u128, current: StampedCatalog, scope: &Scope) -> Self {
        let catalog = scope.part_of(&current.catalog);
        let header = header(cluster_id, current.stamp, catalog.len() as u64);
        let trailer = edge::SnapshotTrailer { roots: Some(scope.roots(&current.roots)) };
        Self { header: Some(header), catalog, last: None, trailer: Some(trailer) }
    }

    /// With the sender's own age, read before the catalog was, and its decision time.
    #[must_use]
    pub fn with_freshness(mut self, staleness: Option<Duration>, decision_time_ms: i64) -> Self {
        if let Some(header) = &mut self.header {
            header.staleness_ms = staleness.map(millis_ceil);
            header.decision_time_ms = decision_time_ms;
        }
        self
    }

    fn records(&mut self) -> Option<edge::SnapshotRecords> {
        let mut objects: Vec<types::Object> = Vec::new();
        let mut bytes = 0;
        let start = self.last.clone();
        let kinds = ObjectKind::ALL.into_iter().filter(|kind| start.as_ref().is_none_or(|last| *kind >= last.kind()));
        for next in kinds.flat_map(|kind| self.catalog.objects_after(kind, start.as_ref())).take(STREAM_OBJECTS_MAX) {
            let object = types::Object::from(&next);
            let size = object.encoded_len();
            if bytes + size > STREAM_BYTES_MAX && !objects.is_empty() {
                break;
            }
            bytes += size;
            objects.push(object);
            self.last = Some(next.reference());
        }
        (!objects.is_empty()).then_some(edge::SnapshotRecords { objects })
    }
}

/// The header of a snapshot with this many objects.
pub(crate) fn header(cluster_id: u128, stamp: Stamp, objects: u64) -> edge::SnapshotHeader {
    let stamp = encode_stamp(cluster_id, stamp);
    edge::SnapshotHeader { stamp: Some(stamp), schema: canonical::SCHEMA, objects, staleness_ms: None, decision_time_ms: 0 }
}

impl Iterator for FullSnapshot {
    type Item = Message;

    fn next(&mut self) -> Option<Message> {
        if let Some(header) = self.header.take() {
            return Some(Message::Header(header));
        }
        self.records().map(Message::Records).or_else(|| self.trailer.take().map(Message::Trailer))
    }
}
