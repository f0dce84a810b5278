//! Reading and tailing install events.

use std::collections::VecDeque;

use tidegate_proto::admin::v1 as admin;
use tidegate_proto::admin::v1::event_service_client::EventServiceClient;

use crate::client::{Client, Kind, rpc};
use crate::error::Error;
use crate::limits;
use crate::read::{Consistency, wire};
use crate::reconnect::Reconnecting;

/// A page of events.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Events {
    /// In the order of their positions.
    pub events: Vec<admin::RecordedEvent>,
    /// The cursor for the next page. It is valid on every node while the events are retained.
    pub next: u64,
    /// Position of the newest event that the node knows.
    pub newest: u64,
}

impl Client {
    /// One page of at most `events_max` events after a position, or from the oldest retained event. A page can be empty although
    /// more follow: the end is reached only when `next` equals `after`.
    ///
    /// # Errors
    /// [`Error::Refused`] `COMPACTED` if the next event was deleted; resume from its `floor`.
    pub async fn events(
        &self,
        after: Option<u64>,
        filter: &admin::EventFilter,
        events_max: u32,
        consistency: Consistency,
    ) -> Result<Events, Error> {
        let filter = Some(filter.clone());
        let message = admin::ListEventsRequest { after, page_size: events_max, filter, consistency: wire(consistency) };
        let response = self.call(Kind::Read, &message, rpc!(EventServiceClient::list_events)).await?;
        Ok(Events { events: response.events, next: response.next, newest: response.newest })
    }

    /// The newest `count` events that match the filter, oldest first.
    pub async fn newest_events(&self, filter: &admin::EventFilter, count: usize) -> Result<Events, Error> {
        let end = self.events(Some(u64::MAX), filter, 1, Consistency::Linearizable).await?.newest;
        let (mut found, mut before) = (VecDeque::new(), end);
        let mut window = limits::EVENTS_WINDOW_FIRST.max(count as u64);
        let growth = if filter.device.is_some() { limits::DEVICE_EVENTS_WINDOW_GROWTH } else { limits::EVENTS_WINDOW_GROWTH };
        // Scan backwards in growing windows: matches may be sparse.
        while found.len() < count && before > 0 {
            let begin = before.saturating_sub(window);
            let (events, is_first) = self.events_within(begin, before, filter).await?;
            events.into_iter().rev().for_each(|event| found.push_front(event));
            if is_first {
                break;
            }
            (before, window) = (begin, window.saturating_mul(growth));
        }
        let surplus = found.len().saturating_sub(count);
        Ok(Events { events: found.into_iter().skip(surplus).collect(), next: end, newest: end })
    }

    /// The events in `(begin, end]`, and whether the range reaches the oldest retained event.
    async fn events_within(
        &self,
        mut begin: u64,
        end: u64,
        filter: &admin::EventFilter,
    ) -> Result<(Vec<admin::RecordedEvent>, bool), Error> {
        let (mut events, mut is_first) = (Vec::new(), begin == 0);
        while begin < end {
            match self.events(Some(begin), filter, limits::PAGE_OBJECTS, Consistency::Local).await {
                // This node lags behind the one that reported `end`.
                Ok(page) if page.next == begin => break,
                Ok(page) => {
                    events.extend(page.events.into_iter().take_while(|event| event.position <= end));
                    begin = page.next;
                }
                Err(Error::Refused(refusal)) if refusal.code == "COMPACTED" => {
                    is_first = true;
                    // Return no events from before a gap.
                    events.clear();
                    begin = refusal.floor.unwrap_or(end).max(begin + 1);
                }
                Err(error) => return Err(error),
            }
        }
        Ok((events, is_first))
    }

    /// Tails the events after a position. Connects at the first [`EventTail::next`].
    #[must_use]
    pub fn tail_events(&self, after: u64, filter: admin::EventFilter) -> EventTail {
        EventTail { filter, at: after, stream: Reconnecting::new(self.clone(), "events") }
    }
}

/// A stream that delivers each event once, and reconnects when a node fails.
pub struct EventTail {
    filter: admin::EventFilter,
    at: u64,
    stream: Reconnecting<admin::TailEventsResponse>,
}

impl EventTail {
    /// The cursor to resume from: all events up to it were delivered.
    #[must_use]
    pub fn position(&self) -> u64 {
        self.at
    }

    /// Waits for the next batch, which is empty if no event matched the filter. Cancel-safe.
    ///
    /// # Errors
    /// [`Error::Refused`] `COMPACTED` if the next event was deleted; [`Error::Unreachable`] after too many reconnects.
    pub async fn next(&mut self) -> Result<Vec<admin::RecordedEvent>, Error> {
        let request = admin::TailEventsRequest { after: Some(self.at), filter: Some(self.filter.clone()) };
        loop {
            if let Some(message) = self.stream.next(&request, rpc!(EventServiceClient::tail_events)).await? {
                self.at = message.next;
                return Ok(message.events);
            }
        }
    }
}
