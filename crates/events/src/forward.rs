//! Forwards reports to the leader of the event log, in pipelined batches.

use std::sync::Arc;

use tidegate_consensus::{RpcError, RpcRejection, Target};
use tidegate_gateway::event_rules::EventPriority;
use tidegate_proto::device::v1::InstallEvent;
use tidegate_proto::peer::v1::{Evidence, Sighting, TakenIn, answer, question};
use tidegate_replica::codec::{decode_response, encode_request};
use tidegate_replica::limits::LEADER_TIMEOUT;
use tidegate_replica::{RequestError, Result};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use crate::batch::{Batcher, Outgoing, Waiters};
use crate::events::Events;
use crate::limits::{REQUEST_BYTES_MAX, REQUESTS_IN_FLIGHT_MAX, RETRY_DELAY};

pub(crate) async fn run(service: Arc<Events>, queue: mpsc::Receiver<Outgoing>) {
    let mut batches = Batcher::new(queue, REQUESTS_IN_FLIGHT_MAX, REQUEST_BYTES_MAX, |request| &request.evidence);
    while let Some((mut batch, slot)) = batches.next().await {
        batch.retain(|request| !request.reply.is_closed());
        let (spawner, service) = (&service.replica.platform.spawner, Arc::clone(&service));
        let request = async move {
            service.send_batch(batch).await;
            drop(slot);
        };
        spawner.spawn("events to the leader", Box::pin(request));
    }
}

impl Events {
    /// Commits evidence to the event log. Fails if no leader accepts it in time, or a queue is full.
    pub(crate) async fn ingest(&self, evidence: Evidence) -> Result<TakenIn> {
        self.ensure_loaded().await?;
        let (reply, response) = oneshot::channel();
        let deadline = Instant::now() + LEADER_TIMEOUT;
        self.outgoing.try_send(Outgoing { evidence, deadline, reply }).map_err(|_| RequestError::Busy)?;
        timeout_at(deadline, response).await.ok().and_then(Result::ok).unwrap_or(Err(RequestError::NoLeader))
    }

    /// Retries until a leader accepts the evidence or the deadline passes. That is safe because events are deduplicated.
    async fn send_to_leader(&self, evidence: Evidence, deadline: Instant) -> Result<TakenIn> {
        let request = encode_request(question::Kind::Evidence(evidence));
        loop {
            let error = match self.log.call(Target::Leader, request.clone(), deadline).await {
                Ok(response) => return decode_ingested(&response),
                Err(error) => error,
            };
            match error {
                RpcError::Refused { refused: RpcRejection::Busy, .. } => return Err(RequestError::Busy),
                RpcError::Refused { refused: RpcRejection::Invalid { reason }, .. } => {
                    return Err(RequestError::field("events", "", reason));
                }
                RpcError::NotDelivered { .. } | RpcError::Refused { .. } | RpcError::Unknown { .. } => {}
            }
            let retry_at = Instant::now() + RETRY_DELAY;
            if retry_at >= deadline {
                return Err(RequestError::NoLeader);
            }
            tokio::time::sleep_until(retry_at).await;
        }
    }

    async fn send_batch(&self, batch: Vec<Outgoing>) {
        let Some(deadline) = batch.iter().map(|request| request.deadline).max() else { return };
        let (mut all, mut waiters) = (Evidence::default(), Waiters::new());
        for Outgoing { evidence, reply, .. } in batch {
            waiters.push(&evidence, reply);
            all.events.extend(evidence.events);
            all.sightings.extend(evidence.sightings);
            all.clearances.extend(evidence.clearances);
            all.registers.extend(evidence.registers);
            all.removals.extend(evidence.removals);
        }
        let event_count = all.events.len();
        waiters.respond(&self.send_to_leader(all, deadline).await.map(|response| response.answers), event_count);
    }

    /// Ingests any number of events, one chunk after the other. The end of the queue is reserved for failure reports.
    pub(crate) async fn ingest_events(&self, events: Vec<InstallEvent>) -> Result<TakenIn> {
        let queued = self.outgoing.max_capacity() - self.outgoing.capacity();
        if queued as u64 >= EventPriority::of(&events).share_of(self.outgoing.max_capacity() as u64) {
            return Err(RequestError::Busy);
        }
        let mut total = TakenIn::default();
        for events in chunks(events) {
            let part = self.ingest(Evidence { events, ..Evidence::default() }).await?;
            total.accepted += part.accepted;
            total.duplicates += part.duplicates;
            total.unattributed += part.unattributed;
        }
        Ok(total)
    }

    /// Ingests sightings, one chunk after the other, so that those of a device stay in order.
    pub(crate) async fn ingest_sightings(&self, sightings: Vec<Sighting>) -> Result<()> {
        for sightings in chunks(sightings) {
            self.ingest(Evidence { sightings, ..Evidence::default() }).await?;
        }
        Ok(())
    }
}

/// Splits messages into chunks that each fit an entry.
fn chunks<M: prost::Message>(messages: Vec<M>) -> Vec<Vec<M>> {
    let (mut chunks, mut bytes) = (vec![Vec::new()], 0);
    for message in messages {
        bytes += message.encoded_len();
        if bytes > REQUEST_BYTES_MAX {
            bytes = message.encoded_len();
            chunks.push(Vec::new());
        }
        chunks.last_mut().expect("starts with one chunk").push(message);
    }
    chunks
}

fn decode_ingested(response: &[u8]) -> Result<TakenIn> {
    match decode_response(response) {
        Some(answer::Kind::TakenIn(ingested)) => Ok(ingested),
        Some(_) | None => Err(RequestError::NoLeader),
    }
}
