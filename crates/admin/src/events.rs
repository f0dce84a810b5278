//! Lists, tails and records install events.

use std::sync::Arc;

use tidegate_events::{Page, check_filter};
use tidegate_proto::admin::v1 as admin;
use tidegate_replica::{RequestError, Result};

use crate::access::{Action, Admin};
use crate::caller::Caller;
use crate::fields::page_size;
use crate::limits::{EVENTS_TAIL_BUFFER_MAX, EVENTS_TAIL_LINGER, PAGE_OBJECTS_MAX};
use crate::stream::{ResponseStream, spawn_stream};

impl Admin {
    /// Lists install events, oldest first.
    pub async fn list_events(&self, caller: &Caller, request: admin::ListEventsRequest) -> Result<admin::ListEventsResponse> {
        let node = self.authorize(caller, Action::ReadFleet)?;
        let filter = request.filter.unwrap_or_default();
        check_filter(&filter)?;
        filter.product.iter().try_for_each(|product| caller.require(Some(product)))?;
        node.events.read_barrier(request.consistency).await?;
        let Page { events, next } = node.events.events_after(request.after, &filter, page_size(request.page_size)).await?;
        let newest = node.events.newest_position();
        Ok(admin::ListEventsResponse { events: visible(events, caller), next, newest })
    }

    /// Streams install events as they arrive.
    pub async fn tail_events(
        &self,
        caller: &Caller,
        request: admin::TailEventsRequest,
    ) -> Result<ResponseStream<admin::TailEventsResponse>> {
        let node = self.authorize(caller, Action::ReadFleet)?;
        let filter = request.filter.unwrap_or_default();
        check_filter(&filter)?;
        filter.product.iter().try_for_each(|product| caller.require(Some(product)))?;
        let (events, slot) = (Arc::clone(&node.events), node.replica.watcher_slot()?);
        let caller = caller.clone();
        let mut at = request.after.unwrap_or(events.newest_position());
        Ok(spawn_stream(&*node.replica.platform.spawner, "events tail", EVENTS_TAIL_BUFFER_MAX, move |responses| async move {
            let (_slot, mut newest) = (slot, events.archive.subscribe());
            loop {
                let page = events.events_after(Some(at), &filter, PAGE_OBJECTS_MAX).await?;
                if page.next == at {
                    newest.wait_for(|newest| *newest > at).await.map_err(|_| RequestError::NotReady)?;
                    // Events that arrive meanwhile share one read from disk.
                    tokio::time::sleep(EVENTS_TAIL_LINGER).await;
                } else {
                    at = page.next;
                    responses.send(admin::TailEventsResponse { events: visible(page.events, &caller), next: at }).await?;
                }
            }
        }))
    }

    /// Records install events on behalf of devices.
    pub async fn record_install_event(
        &self,
        caller: &Caller,
        request: admin::RecordInstallEventRequest,
    ) -> Result<admin::RecordInstallEventResponse> {
        let node = self.authorize(caller, Action::WriteFleet)?;
        // The product is checked as it will be stored.
        let mut events = request.events;
        events.iter_mut().for_each(tidegate_gateway::event_rules::normalize);
        events.iter().try_for_each(|event| self.require_reporter(caller, &event.product))?;
        node.events.ensure_loaded().await?;
        node.events.record_events(events, |_| tidegate_gateway::admission::Sender::Operator).await
    }
}

fn visible(mut events: Vec<admin::RecordedEvent>, caller: &Caller) -> Vec<admin::RecordedEvent> {
    events.retain(|recorded| caller.terms.covers(recorded.event.as_ref().map(|event| event.product.as_str())));
    events
}
