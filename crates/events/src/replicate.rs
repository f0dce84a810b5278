//! Evidence on its way: install events at once, sightings in batches.
//!
//! They go to the event log. Until the cluster has one they go to every node, and the leader's answer counts. The others hear the same
//! so that one of them can lead on; whoever misses something then knows less, and a rollout waits longer or has fewer failures against
//! it.

use std::sync::Arc;

use futures_util::future::join_all;
use tidegate_consensus::{AskError, AskRefused, Handle, Target};
use tidegate_gateway::limits::{SIGHTING_WINDOW_TICKS, SIGHTINGS_INTERVAL, SIGHTINGS_PER_BATCH_MAX};
use tidegate_model::Timestamp;
use tidegate_proto::device::v1 as device;
use tidegate_proto::peer::v1 as wire;
use tidegate_replica::codec::{decode_answer, encode_question};
use tidegate_replica::limits::PEER_QUESTION_MAX;
use tidegate_replica::{RequestError, Result};
use tokio::time::{Instant, MissedTickBehavior};

use crate::convert;
use crate::events::Events;

impl Events {
    /// Replicates admitted install events. Fails if no leader takes them.
    pub(crate) async fn replicate_events(&self, events: Vec<device::InstallEvent>, at: Timestamp) -> Result<wire::TakenIn> {
        if self.uses_log() {
            return self.take_in_events(events).await;
        }
        let evidence = wire::Evidence { events, at_ms: at.as_millis(), ..wire::Evidence::default() };
        let handle = &self.replica.consensus;
        let leader = handle.leadership().borrow().leader.ok_or(RequestError::NoLeader)?;
        let mut taken_in = Err(RequestError::NoLeader);
        for (node, answer) in self.tell_everybody(handle, &evidence).await {
            if node == leader {
                taken_in = answer;
            }
        }
        taken_in
    }

    /// Replicates admitted sightings. Lossy by design: a device is noted again in the next window.
    pub(crate) async fn replicate_sightings(&self, sightings: Vec<wire::Sighting>) {
        if sightings.is_empty() {
            return;
        }
        if self.uses_log() {
            return self.take_in_sightings(sightings).await;
        }
        let evidence = wire::Evidence { sightings, at_ms: self.replica.now().as_millis(), ..wire::Evidence::default() };
        self.tell_everybody(&self.replica.consensus, &evidence).await;
    }

    /// Adds reports to the in-memory evidence.
    pub(crate) fn keep(&self, evidence: wire::Evidence) -> Result<wire::TakenIn> {
        let at = Timestamp::from_millis(evidence.at_ms);
        let events = if evidence.events.is_empty() { Vec::new() } else { convert::events_in(evidence.events, at)? };
        let published = self.replica.snapshots.load();
        let sightings = convert::sightings_in(evidence.sightings, published.state.catalog());
        Ok(self.records.take_in(published.state.catalog(), &events, &sightings, at))
    }

    async fn tell_everybody(&self, handle: &Handle, evidence: &wire::Evidence) -> Vec<(u64, Result<wire::TakenIn>)> {
        let request = encode_question(wire::question::Kind::Evidence(evidence.clone()));
        let deadline = Instant::now() + PEER_QUESTION_MAX;
        let status = handle.status();
        let told = status.members.iter().map(|member| member.member.id).map(|node| {
            let request = request.clone();
            async move {
                if node == status.node {
                    return (node, self.keep(evidence.clone()));
                }
                let answer = handle.ask(Target::Node(node), request, deadline).await;
                (node, answer.map_err(|error| refusal(&error)).and_then(|answer| read(&answer)))
            }
        });
        join_all(told).await
    }
}

fn read(answer: &[u8]) -> Result<wire::TakenIn> {
    match decode_answer(answer) {
        Some(wire::answer::Kind::TakenIn(taken_in)) => Ok(taken_in),
        Some(_) | None => Err(RequestError::NoLeader),
    }
}

/// Whatever the reason, sending the same events again is safe: they are known by their ids.
fn refusal(error: &AskError) -> RequestError {
    match error {
        AskError::Refused { refused: AskRefused::Busy, .. } => RequestError::Busy,
        AskError::Refused { .. } | AskError::NotDelivered { .. } | AskError::Unknown { .. } => RequestError::NoLeader,
    }
}

/// Carries sightings to all nodes.
pub async fn spread(service: Arc<Events>) {
    let mut ticks = tokio::time::interval(SIGHTINGS_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for tick in 1_u64.. {
        ticks.tick().await;
        if tick.is_multiple_of(SIGHTING_WINDOW_TICKS) {
            service.sightings.begin_window();
        }
        let sightings = service.sightings.take(SIGHTINGS_PER_BATCH_MAX);
        service.record_device_sightings(sightings).await;
    }
}
