//! The in-memory index of the event queue: which parts of its log are undelivered, and whether more fit.
//!
//! Each record of the log is a report, and a part is the events of one product in it. Parts wait in one lane per product and
//! priority, so that a refused part blocks only its own lane.

use std::collections::{BTreeMap, VecDeque};

use prost::Message as _;
use tidegate_gateway::event_rules::EventPriority;
use tidegate_gateway::limits::EVENTS_MAX;
use tidegate_proto::edge::v1::ReportRequest;

use crate::limits::{QUEUE_COMPACTION_RATIO, QUEUE_PRODUCT_PERCENT_MAX, QUEUE_READ_BYTES};
use crate::report_parts::by_product;

pub(crate) struct Backlog {
    bytes_max: u64,
    /// Only products with undelivered parts.
    products: BTreeMap<String, Lanes>,
    /// Bytes of all parts ever added.
    end_offset: u64,
}

/// The undelivered parts of one product.
#[derive(Default)]
struct Lanes {
    /// In log order; none is empty.
    by_priority: BTreeMap<EventPriority, VecDeque<Position>>,
    bytes: u64,
}

/// The size and lane of a part.
pub(crate) struct Part {
    product: String,
    priority: EventPriority,
    bytes: u32,
    events: u32,
}

#[derive(Clone, Copy)]
struct Position {
    /// Of its record.
    index: u64,
    /// Bytes of all earlier records.
    offset: u64,
    bytes: u32,
    events: u32,
}

/// A selected part. It is valid until the selection is removed.
pub(crate) struct Selected {
    pub(crate) product: String,
    pub(crate) priority: EventPriority,
    /// Of its record.
    pub(crate) index: u64,
}

impl Part {
    /// The parts of a report.
    pub(crate) fn all_of(report: ReportRequest) -> Vec<Self> {
        let count = |count: usize| u32::try_from(count).expect("requests and log records are far smaller");
        let part = |(product, part): (String, ReportRequest)| Self {
            product,
            priority: EventPriority::of(&part.events),
            bytes: count(part.encoded_len()),
            events: count(part.events.len()),
        };
        by_product(report).into_iter().map(part).collect()
    }
}

impl Backlog {
    pub(crate) fn new(bytes_max: u64) -> Self {
        Self { bytes_max, products: BTreeMap::new(), end_offset: 0 }
    }

    /// Whether each part stays within its priority's share, both of the queue and of its product's allowance.
    pub(crate) fn has_room(&self, parts: &[Part]) -> bool {
        let stored = self.stored_bytes() + parts.iter().map(|part| u64::from(part.bytes)).sum::<u64>();
        let allowance = self.bytes_max * QUEUE_PRODUCT_PERCENT_MAX / 100;
        parts.iter().all(|part| {
            let own = self.products.get(&part.product).map_or(0, |lanes| lanes.bytes) + u64::from(part.bytes);
            stored <= part.priority.share_of(self.bytes_max) && own <= part.priority.share_of(allowance)
        })
    }

    /// Adds the parts of the log's next record.
    pub(crate) fn add(&mut self, index: u64, parts: Vec<Part>) {
        let offset = self.end_offset;
        for Part { product, priority, bytes, events } in parts {
            let lanes = self.products.entry(product).or_default();
            lanes.by_priority.entry(priority).or_default().push_back(Position { index, offset, bytes, events });
            lanes.bytes += u64::from(bytes);
            self.end_offset += u64::from(bytes);
        }
    }

    /// The oldest parts of the wanted lanes, in log order: as many as fit into one request, and at least one if there is any.
    pub(crate) fn select(&self, is_wanted: impl Fn(&str, EventPriority) -> bool) -> Vec<Selected> {
        let mut candidates = Vec::new();
        for (product, lanes) in &self.products {
            for (priority, lane) in lanes.by_priority.iter().filter(|(priority, _)| is_wanted(product, **priority)) {
                candidates.extend(lane.iter().take(EVENTS_MAX).map(|position| (position, product, *priority)));
            }
        }
        candidates.sort_by_key(|(position, ..)| position.index);
        let (mut selected, mut events, mut bytes) = (Vec::new(), 0, 0);
        for (position, product, priority) in candidates {
            events += position.events as usize;
            bytes += position.bytes as usize;
            if !selected.is_empty() && (events > EVENTS_MAX || bytes > QUEUE_READ_BYTES) {
                break;
            }
            selected.push(Selected { product: product.clone(), priority, index: position.index });
        }
        selected
    }

    /// Removes what [`Self::select`] returned last.
    pub(crate) fn remove(&mut self, selected: &[Selected]) {
        for Selected { product, priority, index } in selected {
            let lanes = self.products.get_mut(product).expect("only one task removes parts");
            let position = lanes.by_priority.get_mut(priority).and_then(VecDeque::pop_front);
            let position = position.filter(|position| position.index == *index).expect("a selection is a prefix of each lane");
            lanes.bytes -= u64::from(position.bytes);
            lanes.by_priority.retain(|_, lane| !lane.is_empty());
            if lanes.by_priority.is_empty() {
                self.products.remove(product);
            }
        }
    }

    /// The products with undelivered parts.
    pub(crate) fn products(&self) -> Vec<String> {
        self.products.keys().cloned().collect()
    }

    /// The oldest record with an undelivered part.
    pub(crate) fn first_index(&self) -> Option<u64> {
        self.fronts().map(|position| position.index).min()
    }

    /// Bytes of undelivered parts.
    pub(crate) fn bytes(&self) -> u64 {
        self.products.values().map(|lanes| lanes.bytes).sum()
    }

    /// Whether enough delivered parts are stored behind undelivered ones to justify rewriting the latter.
    pub(crate) fn needs_compaction(&self) -> bool {
        self.stored_bytes() - self.bytes() > self.bytes() / QUEUE_COMPACTION_RATIO
    }

    /// Bytes that the log must retain, because it can only drop its oldest records.
    fn stored_bytes(&self) -> u64 {
        self.fronts().map(|position| position.offset).min().map_or(0, |offset| self.end_offset - offset)
    }

    fn fronts(&self) -> impl Iterator<Item = &Position> {
        self.products.values().flat_map(|lanes| lanes.by_priority.values()).filter_map(VecDeque::front)
    }
}

#[cfg(test)]
mod tests {
    use EventPriority::{Failure, Heartbeat, Progress};

    use super::*;

    /// Adds records of one byte until one is refused, and returns how many fit.
    fn fill(backlog: &mut Backlog, product: &str, priority: EventPriority) -> u64 {
        let parts = || vec![Part { product: product.to_owned(), priority, bytes: 1, events: 1 }];
        let before = backlog.bytes();
        while backlog.has_room(&parts()) {
            backlog.add(backlog.end_offset + 1, parts());
        }
        backlog.bytes() - before
    }

    #[test]
    fn failure_reports_are_refused_last_and_one_product_leaves_room_for_others() {
        let mut backlog = Backlog::new(1_000);
        let priorities = [Heartbeat, Progress, Failure];
        assert_eq!(priorities.map(|priority| fill(&mut backlog, "os", priority)), [600, 75, 75]);
        assert_eq!(priorities.map(|priority| fill(&mut backlog, "app", priority)), [50, 100, 100]);
    }

    #[test]
    fn a_selection_fits_into_one_request() {
        let mut backlog = Backlog::new(1_000);
        fill(&mut backlog, "os", Heartbeat);
        fill(&mut backlog, "os", Failure);
        for expected in [1..=500, 501..=750] {
            let selected = backlog.select(|_, _| true);
            assert!(selected.iter().map(|part| part.index).eq(expected));
            backlog.remove(&selected);
        }
        assert_eq!((backlog.first_index(), backlog.stored_bytes()), (None, 0));
    }
}
