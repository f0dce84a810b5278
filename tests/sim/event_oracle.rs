//! The oracle of the event log.
//!
//! - Nodes have equal evidence at equal indexes, whether they applied entries or installed a snapshot.
//! - Positions have no gaps, each holds the same event on every node, and no event has two.
//! - A linearizable read returns every event that was acknowledged before it, unchanged.

use std::collections::BTreeMap;

use bytes::Bytes;
use tidegate_fleet::FleetState;
use tidegate_proto::admin::v1::RecordedEvent;
use tidegate_proto::device::v1::InstallEvent;

#[derive(Default)]
pub struct EventOracle {
    /// In the order of acknowledgement, including duplicates.
    pub acknowledged: Vec<InstallEvent>,
    /// By index: the response and the evidence of the first node that applied the entry.
    applied: BTreeMap<u64, (Bytes, FleetState)>,
    /// The index that each node applied last.
    pub indexes: BTreeMap<u64, u64>,
    by_position: BTreeMap<u64, RecordedEvent>,
    /// By event id.
    positions: BTreeMap<String, u64>,
}

impl EventOracle {
    pub fn applied(&mut self, node: u64, index: u64, response: &Bytes, evidence: FleetState) -> Result<(), String> {
        self.indexes.insert(node, index);
        if self.applied.entry(index).or_insert((response.clone(), evidence)).0 != *response {
            return Err(format!("node {node} has a different response to event log entry {index}"));
        }
        Ok(())
    }

    pub fn published(&mut self, node: u64, index: u64, evidence: &FleetState) -> Result<(), String> {
        self.indexes.insert(node, index);
        if self.applied.range(..=index).next_back().is_some_and(|(_, (_, expected))| !expected.rows().eq(evidence.rows())) {
            return Err(format!("node {node} has different evidence at event log index {index}"));
        }
        Ok(())
    }

    /// `node` returned these events as the ones after position `after`.
    pub fn listed(&mut self, node: u64, after: u64, events: &[RecordedEvent]) -> Result<(), String> {
        for (position, recorded) in (after + 1..).zip(events) {
            if recorded.position != position {
                return Err(format!("node {node} listed position {} instead of {position}", recorded.position));
            }
            if *self.by_position.entry(position).or_insert_with(|| recorded.clone()) != *recorded {
                return Err(format!("node {node} has a different event at position {position}"));
            }
            let id = &recorded.event.as_ref().ok_or("a listed event is empty")?.event_id;
            let first = *self.positions.entry(id.clone()).or_insert(position);
            if first != position {
                return Err(format!("event {id} was recorded twice, at positions {first} and {position}"));
            }
        }
        Ok(())
    }

    /// A read that began after the first `count` acknowledgements found the end of the log at position `end`.
    pub fn reached_end(&self, node: u64, count: usize, end: u64) -> Result<(), String> {
        for event in &self.acknowledged[..count] {
            let position = self.positions.get(&event.event_id).filter(|position| **position <= end);
            if position.is_none_or(|position| self.by_position[position].event.as_ref() != Some(event)) {
                return Err(format!("node {node} lacks the acknowledged event {}", event.event_id));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(position: u64, id: &str) -> RecordedEvent {
        let event = Some(InstallEvent { event_id: id.to_owned(), ..InstallEvent::default() });
        RecordedEvent { position, event, ..RecordedEvent::default() }
    }

    #[test]
    fn reordered_skipped_and_stale_reads_are_violations() {
        let mut oracle = EventOracle::default();
        oracle.acknowledged.extend(at(2, "b").event);
        assert_eq!(oracle.listed(1, 0, &[at(1, "a"), at(2, "b")]), Ok(()));
        assert_eq!(oracle.listed(2, 0, &[at(1, "b")]), Err("node 2 has a different event at position 1".into()));
        assert_eq!(oracle.listed(2, 2, &[at(4, "d")]), Err("node 2 listed position 4 instead of 3".into()));
        assert_eq!(oracle.reached_end(2, 1, 1), Err("node 2 lacks the acknowledged event b".into()));
        assert_eq!(oracle.reached_end(2, 1, 2), Ok(()));
    }
}
