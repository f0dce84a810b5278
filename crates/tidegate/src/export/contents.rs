//! Which events a destination already has.

use std::collections::BTreeSet;

use tidegate_client::admin::v1::{EventFilter, RecordedEvent};

use super::checkpoints::Checkpoints;

/// What an export with one filter needs to know about its destination. It only grows: events that are removed from the
/// destination later still count as exported.
#[derive(Debug, Default)]
pub struct Contents {
    pub checkpoints: Checkpoints,
    /// Positions of legacy events: those that an earlier version exported, without recording its filter.
    pub legacy: BTreeSet<u64>,
    /// Whether the destination is known never to have removed an event.
    pub is_unpruned: bool,
    /// The cluster retains no event up to this position.
    pub floor: u64,
}

impl Contents {
    /// Whether the event was exported.
    pub fn contains(&self, recorded: &RecordedEvent) -> bool {
        self.legacy.contains(&recorded.position) || self.checkpoints.covers(recorded)
    }

    /// The export reads no event up to this position, so a sink need not load what it holds below it.
    pub fn horizon(&self, filter: &EventFilter) -> u64 {
        self.checkpoints.position(filter).unwrap_or_default().max(self.floor)
    }

    /// The highest position that the destination is known to have reached.
    pub fn newest(&self) -> Option<u64> {
        self.checkpoints.newest().max(self.legacy.last().copied())
    }
}
