//! Reads events by position from this node's archive, and from peers where it has gaps.

use std::sync::Arc;

use tidegate_proto::admin::v1::{EventFilter, RecordedEvent};
use tidegate_proto::device::v1::{InstallEvent, InstallEventKind};
use tidegate_proto::storage::v1::EventBlock;
use tidegate_replica::{RequestError, Result, is_linearizable};
use tidegate_store::archive::{KeyQuery, Matches};
use tokio::time::Instant;

use crate::backfill::Found;
use crate::blocks::{events_of_device, is_erased};
use crate::events::Events;
use crate::limits::{PAGE_BYTES, PAGE_SCAN_MAX, READ_BYTES, SEARCH_COST_MIN};

/// A page of events.
#[derive(Debug, Default)]
pub struct Page {
    /// The events that match the filter.
    pub events: Vec<RecordedEvent>,
    /// The last position scanned: the cursor for the next page.
    pub next: u64,
}

/// Rejects a filter with an unknown event kind.
pub fn check_filter(filter: &EventFilter) -> Result<()> {
    match InstallEventKind::try_from(filter.kind) {
        Ok(_) => Ok(()),
        Err(_) => Err(RequestError::field("filter.kind", filter.kind.to_string(), "must be a kind of event")),
    }
}

fn matches_filter(filter: &EventFilter, event: &InstallEvent) -> bool {
    let matches = |wanted: &Option<String>, found: Option<&str>| wanted.as_deref().is_none_or(|wanted| found == Some(wanted));
    matches(&filter.product, Some(&event.product))
        && matches(&filter.device, Some(&event.device))
        && matches(&filter.release, event.release.as_deref())
        && (filter.kind == 0 || filter.kind == event.kind)
}

/// The events that may match a filter, in a range of positions.
struct Candidates {
    events: Vec<RecordedEvent>,
    /// The last position of the range.
    last: u64,
    /// The work that it took, in events scanned.
    cost: u64,
}

impl Page {
    /// Adds the matching events after `next`; `false` once the page is full.
    fn add(
        &mut self,
        found: Candidates,
        is_wanted: impl Fn(&RecordedEvent) -> bool,
        events_max: usize,
        bytes: &mut usize,
    ) -> bool {
        for recorded in found.events {
            if recorded.position > self.next && is_wanted(&recorded) {
                self.next = recorded.position;
                *bytes += recorded.event.as_ref().map_or(0, prost::Message::encoded_len);
                self.events.push(recorded);
                if self.events.len() >= events_max || *bytes >= PAGE_BYTES {
                    return false;
                }
            }
        }
        self.next = self.next.max(found.last);
        true
    }
}

impl Events {
    /// The position of the newest event on this node.
    #[must_use]
    pub fn newest_position(&self) -> u64 {
        self.archive.newest()
    }

    /// Fails unless the fleet state is loaded. A linearizable read also needs a quorum, and waits for every acknowledged event.
    pub async fn read_barrier(&self, consistency: i32) -> Result<()> {
        self.ensure_loaded().await?;
        if !is_linearizable(consistency)? {
            return Ok(());
        }
        let timeout = self.replica.config.read_timeout;
        self.log.read_index(Instant::now() + timeout).await?;
        let arrivals = self.records.replicated().arrivals();
        if self.archive.wait_for(arrivals, timeout).await { self.require_loaded() } else { Err(RequestError::NotConfirmed) }
    }

    /// Up to `events_max` matching events after a position, or from the oldest retained one. Fails with
    /// [`RequestError::EventsCompacted`] if the next event was deleted. Erased events are skipped.
    pub async fn events_after(&self, after: Option<u64>, filter: &EventFilter, events_max: usize) -> Result<Page> {
        self.ensure_loaded().await?;
        let next = match after {
            Some(after) => after,
            None => self.before_oldest().await?,
        };
        let (mut page, mut cost, mut bytes) = (Page { events: Vec::new(), next }, 0, 0);
        while page.next < self.archive.newest() && cost < PAGE_SCAN_MAX {
            let found = match self.search(page.next, filter).await? {
                Some(found) => found,
                None => match self.scan(page.next).await {
                    // A search covers many files, so return its matches. The next page reports the gap.
                    Err(_) if filter.device.is_some() && !page.events.is_empty() => break,
                    scanned => scanned?,
                },
            };
            cost += found.cost;
            let erasures = self.records.erasures();
            self.require_loaded()?;
            let is_wanted = |recorded: &RecordedEvent| {
                let is_visible = |event| matches_filter(filter, event) && !is_erased(event, recorded.taken_in_at_ms, &erasures);
                recorded.event.as_ref().is_some_and(is_visible)
            };
            if !page.add(found, is_wanted, events_max, &mut bytes) {
                break;
            }
        }
        Ok(page)
    }

    /// Finds the events of the filter's device by the index; `None` if it has no device, or the next event is not indexed.
    async fn search(&self, after: u64, filter: &EventFilter) -> Result<Option<Candidates>> {
        let Some(device) = filter.device.clone() else { return Ok(None) };
        let query = KeyQuery::new(device.as_bytes(), filter.product.as_deref().map(str::as_bytes));
        let archive = Arc::clone(&self.archive);
        let search = move || {
            let Matches { blocks, end } = archive.store.search(after + 1, query, READ_BYTES);
            let cost = blocks.iter().map(|block| u64::from(block.count)).sum::<u64>().max(SEARCH_COST_MIN);
            let events = blocks.into_iter().flat_map(|block| events_of_device(block.body, &device)).collect();
            (end > after + 1).then_some(Candidates { events, last: end - 1, cost })
        };
        self.replica.blocking("events search", search).await
    }

    /// Reads the next events; at least one.
    async fn scan(&self, after: u64) -> Result<Candidates> {
        let mut events = Vec::new();
        for EventBlock { first, taken_in_at_ms, events: block } in self.event_blocks(after).await? {
            events.extend((first..).zip(block).map(|(position, event)| RecordedEvent {
                position,
                taken_in_at_ms,
                event: Some(event),
            }));
        }
        let last = events.last().map_or(after, |recorded| recorded.position);
        Ok(Candidates { events, last, cost: last.saturating_sub(after).max(1) })
    }

    /// The blocks that begin with the event after a position; never empty.
    async fn event_blocks(&self, after: u64) -> Result<Vec<EventBlock>> {
        let archive = Arc::clone(&self.archive);
        let local = self.replica.blocking("events read", move || archive.read_blocks(after + 1, READ_BYTES)).await?;
        if !local.is_empty() {
            return Ok(local);
        }
        self.archive.gaps.notify_one();
        let local_oldest = self.archive.store.first_retained(after + 1);
        let oldest = match self.fetch_from_peers(after).await {
            Found::Blocks(blocks) if blocks[0].first <= after + 1 => return Ok(blocks),
            Found::Blocks(blocks) => local_oldest.map_or(blocks[0].first, |local| local.min(blocks[0].first)),
            Found::Nothing => local_oldest.unwrap_or(self.archive.newest() + 1),
            Found::Unreachable => return Err(RequestError::EventsUnavailable { after }),
        };
        Err(RequestError::EventsCompacted { after, oldest })
    }

    /// The position before the oldest event that any node has.
    async fn before_oldest(&self) -> Result<u64> {
        match self.event_blocks(self.archive.base).await {
            Ok(_) => Ok(self.archive.base),
            Err(RequestError::EventsCompacted { oldest, .. }) => Ok(oldest - 1),
            Err(error) => Err(error),
        }
    }
}
