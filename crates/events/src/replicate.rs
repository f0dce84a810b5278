//! Replicates admitted reports: install events, and the sightings that are news.
//!
//! Until the cluster has an event log, reports are broadcast, so that any node can take over, and only the leader's response
//! counts. A node that misses some has less evidence: under its leadership a rollout waits longer, or sees fewer failures.

use std::sync::Arc;

use futures_util::future::join_all;
use tidegate_consensus::{RpcError, RpcRejection, Target};
use tidegate_model::Timestamp;
use tidegate_proto::device::v1 as device;
use tidegate_proto::peer::v1 as wire;
use tidegate_replica::codec::encode_request;
use tidegate_replica::limits::PEER_TIMEOUT;
use tidegate_replica::{RequestError, Result};
use tokio::time::Instant;

use crate::convert;
use crate::events::Events;
use crate::forward::decode_ingested;
use crate::limits::NEWS_SYNC_TIMEOUT;
use crate::news::NewsFilter;

impl Events {
    /// Replicates admitted install events. Fails if no leader takes them.
    pub(crate) async fn replicate_events(&self, events: Vec<device::InstallEvent>, at: Timestamp) -> Result<wire::TakenIn> {
        // A lagging node may not know yet that the cluster has an event log. Events that it acknowledged from memory would be lost.
        if !self.uses_log() {
            self.replica.read_linearizable().await.map_err(|_| RequestError::NoLeader)?;
        }
        if self.uses_log() {
            return self.ingest_events(events).await;
        }
        let evidence = wire::Evidence { events, at_ms: at.as_millis(), ..wire::Evidence::default() };
        let leader = self.replica.consensus.leadership().borrow().leader.ok_or(RequestError::NoLeader)?;
        let responses = self.broadcast(&evidence).await;
        responses.into_iter().find(|(node, _)| *node == leader).ok_or(RequestError::NoLeader)?.1
    }

    /// Replicates those of the admitted sightings that are news. After an error the caller may send them again.
    pub(crate) async fn replicate_sightings(&self, sightings: Vec<wire::Sighting>) -> Result<()> {
        if sightings.is_empty() {
            return Ok(());
        }
        if !self.uses_log() {
            let evidence = wire::Evidence { sightings, at_ms: self.replica.now().as_millis(), ..wire::Evidence::default() };
            self.broadcast(&evidence).await;
            return Ok(());
        }
        let news = self.select_news(sightings).await?;
        if news.is_empty() { Ok(()) } else { self.ingest_sightings(news).await }
    }

    /// Drops what this node's evidence already has. Outdated evidence could hide a change, so a lagging node keeps everything.
    async fn select_news(&self, sightings: Vec<wire::Sighting>) -> Result<Vec<wire::Sighting>> {
        if self.log.read_index(Instant::now() + NEWS_SYNC_TIMEOUT).await.is_err() {
            return Ok(sightings);
        }
        let (published, records, at) = (self.replica.published()?, Arc::clone(&self.records), self.replica.decision_time());
        let select = move || NewsFilter::new(published.state.catalog(), &records.replicated(), at).select(sightings);
        self.replica.blocking("select sightings", select).await
    }

    /// Adds reports to the in-memory evidence.
    pub(crate) fn ingest_in_memory(&self, evidence: wire::Evidence) -> Result<wire::TakenIn> {
        let at = Timestamp::from_millis(evidence.at_ms);
        let events = if evidence.events.is_empty() { Vec::new() } else { convert::events_in(evidence.events, at)? };
        let published = self.replica.snapshots.load();
        let sightings = convert::sightings_in(evidence.sightings, published.state.catalog(), at);
        Ok(self.records.ingest(published.state.catalog(), &events, sightings, at))
    }

    async fn broadcast(&self, evidence: &wire::Evidence) -> Vec<(u64, Result<wire::TakenIn>)> {
        let request = encode_request(wire::question::Kind::Evidence(evidence.clone()));
        let deadline = Instant::now() + PEER_TIMEOUT;
        let status = self.replica.consensus.status();
        let responses = status.members.iter().map(|member| member.member.id).map(|node| {
            let request = request.clone();
            async move {
                if node == status.node {
                    return (node, self.ingest_in_memory(evidence.clone()));
                }
                let response = self.replica.consensus.call(Target::Node(node), request, deadline).await;
                (node, response.map_err(|error| refusal(&error)).and_then(|response| decode_ingested(&response)))
            }
        });
        join_all(responses).await
    }
}

/// Every failure is retryable, because events are deduplicated by id.
fn refusal(error: &RpcError) -> RequestError {
    match error {
        RpcError::Refused { refused: RpcRejection::Busy, .. } => RequestError::Busy,
        RpcError::Refused { .. } | RpcError::NotDelivered { .. } | RpcError::Unknown { .. } => RequestError::NoLeader,
    }
}
