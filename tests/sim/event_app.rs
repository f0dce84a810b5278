//! Wraps the state machine of the event log, and reports each entry and publication to its oracle.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use tidegate_consensus::{Application, Frozen, InstallError};
use tidegate_events::EventState;
use tidegate_proto::storage::v1::EventLogEntry;

use crate::arguments::Defect;
use crate::trace::Kind;
use crate::world::World;

/// Entries between full comparisons of the evidence, which are slow. It is also compared after each snapshot install and at the end.
const COMPARE_EVERY: u64 = 8;

pub struct ObservedEvents {
    pub inner: EventState,
    pub node: u64,
    pub world: Arc<World>,
    pub defect: Option<Defect>,
    /// Set once the node has recovered from its disk. Later snapshots come from the leader.
    pub has_published: bool,
    /// The index of the next comparison.
    pub compare_at: u64,
}

impl Application for ObservedEvents {
    fn apply(&mut self, index: u64, payload: &[u8]) -> Bytes {
        let response = if self.defect == Some(Defect::EventsDropped) && index.is_multiple_of(5) {
            Bytes::from(vec![0; EventLogEntry::decode(payload).map_or(0, |entry| entry.events.len())])
        } else {
            self.inner.apply(index, payload)
        };
        self.world.trace(Kind::Applied, &format!("node-{}", self.node), &format!("events {index}"), &response);
        self.world.check_events(|oracle| oracle.applied(self.node, index, &response, self.inner.evidence()));
        response
    }

    fn publish(&mut self, applied_index: u64) {
        self.inner.publish(applied_index);
        self.has_published = true;
        if applied_index >= self.compare_at {
            self.compare_at = applied_index + COMPARE_EVERY;
            self.world.check_events(|oracle| oracle.published(self.node, applied_index, &self.inner.evidence()));
        }
    }

    fn freeze(&self) -> Box<dyn Frozen> {
        self.inner.freeze()
    }

    fn install(&mut self, records: &mut dyn Iterator<Item = io::Result<Vec<u8>>>) -> Result<(), InstallError> {
        self.world.count(|counts| counts.event_snapshots_received += u64::from(self.has_published));
        self.compare_at = 0;
        let mut records: Vec<_> = records.collect();
        if self.defect == Some(Defect::SnapshotTruncated) {
            records.truncate(1);
        }
        self.inner.install(&mut records.into_iter())
    }
}
