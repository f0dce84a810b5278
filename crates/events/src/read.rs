//! Reads events back, from any position on, from the archive of this node or, where that has a gap, from those of others.

use std::sync::Arc;

use tidegate_machine::settings::EVENT_LOG;
use tidegate_proto::admin::v1::{EventFilter, RecordedEvent};
use tidegate_proto::device::v1::{InstallEvent, InstallEventKind};
use tidegate_proto::storage::v1::EventBlock;
use tidegate_replica::{RequestError, Result, is_linearizable};
use tokio::time::Instant;

use crate::backfill::Found;
use crate::blocks::events_in;
use crate::events::Events;
use crate::limits::{EVENT_PAGE_BYTES, EVENT_PAGE_SCAN_MAX, EVENT_READ_BYTES};

/// Some events, and where to go on.
#[derive(Debug, Default)]
pub struct Page {
    /// The events that match the filter.
    pub events: Vec<RecordedEvent>,
    /// Everything up to here was looked at.
    pub next: u64,
}

/// Refuses a filter that no event can pass.
pub fn check_filter(filter: &EventFilter) -> Result<()> {
    match InstallEventKind::try_from(filter.kind) {
        Ok(_) => Ok(()),
        Err(_) => Err(RequestError::field("filter.kind", filter.kind.to_string(), "must be a kind of event")),
    }
}

fn admits(filter: &EventFilter, event: &InstallEvent) -> bool {
    let is_so = |wanted: &Option<String>, found: Option<&str>| wanted.as_deref().is_none_or(|wanted| found == Some(wanted));
    is_so(&filter.product, Some(&event.product))
        && is_so(&filter.device, Some(&event.device))
        && is_so(&filter.release, event.release.as_deref())
        && (filter.kind == 0 || filter.kind == event.kind)
}

impl Page {
    /// Adds the events of a block that come after `next`; false once there are enough.
    fn add(&mut self, block: EventBlock, filter: &EventFilter, events_max: usize, bytes: &mut usize) -> bool {
        let EventBlock { first, taken_in_at_ms, events } = block;
        let known = self.next;
        for (position, event) in (first..).zip(events).skip_while(|(position, _)| *position <= known) {
            self.next = position;
            if admits(filter, &event) {
                *bytes += prost::Message::encoded_len(&event);
                self.events.push(RecordedEvent { position, taken_in_at_ms, event: Some(event) });
                if self.events.len() >= events_max || *bytes >= EVENT_PAGE_BYTES {
                    return false;
                }
            }
        }
        true
    }
}

impl Events {
    /// The position of the newest event on this node. Fails if the cluster has no event log yet.
    pub fn newest_position(&self) -> Result<u64> {
        self.replica.require_version(EVENT_LOG)?;
        Ok(self.archive.newest())
    }

    /// Waits until every event that was acknowledged before the call can be read here, if the caller asks for that.
    ///
    /// # Errors
    /// No majority confirmed it in time, or the number means nothing.
    pub async fn read_barrier(&self, consistency: i32) -> Result<()> {
        self.replica.require_version(EVENT_LOG)?;
        if !is_linearizable(consistency)? {
            return Ok(());
        }
        let timeout = self.replica.config.read_timeout;
        self.log.read_index(Instant::now() + timeout).await?;
        let arrivals = self.records.replicated().arrivals();
        if self.archive.wait_for(arrivals, timeout).await { Ok(()) } else { Err(RequestError::NotConfirmed) }
    }

    /// The next events after a position that the filter admits, at most `events_max`; without a position, from the oldest that is kept.
    ///
    /// # Errors
    /// [`RequestError::EventsCompacted`] if the next event is gone.
    pub async fn events_after(&self, after: Option<u64>, filter: &EventFilter, events_max: usize) -> Result<Page> {
        self.replica.require_version(EVENT_LOG)?;
        let next = match after {
            Some(after) => after,
            None => self.before_oldest().await?,
        };
        let (mut page, begin, mut bytes) = (Page { events: Vec::new(), next }, next, 0);
        while page.next < self.archive.newest() && page.next - begin < EVENT_PAGE_SCAN_MAX {
            for block in self.event_blocks(page.next).await? {
                if !page.add(block, filter, events_max, &mut bytes) {
                    return Ok(page);
                }
            }
        }
        Ok(page)
    }

    /// The blocks that begin with the event after a position; never empty.
    async fn event_blocks(&self, after: u64) -> Result<Vec<EventBlock>> {
        let archive = Arc::clone(&self.archive);
        let read = move || {
            let blocks = archive.store.read(after + 1, EVENT_READ_BYTES);
            let blocks = blocks.inspect_err(|fault| tracing::warn!(%fault, "events cannot be read")).unwrap_or_default();
            blocks.iter().map_while(|block| events_in(block).ok()).collect::<Vec<_>>()
        };
        let own = self.replica.blocking("events read", read).await?;
        if !own.is_empty() {
            return Ok(own);
        }
        self.archive.gaps.notify_one();
        let own_oldest = self.archive.store.first_kept(after + 1);
        let oldest = match self.others_after(after).await {
            Found::Blocks(blocks) if blocks[0].first <= after + 1 => return Ok(blocks),
            Found::Blocks(blocks) => own_oldest.map_or(blocks[0].first, |own| own.min(blocks[0].first)),
            Found::Nothing => own_oldest.unwrap_or(self.archive.newest() + 1),
            Found::NobodyThere => return Err(RequestError::EventsElsewhere { after }),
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
