//! Evidence on its way: install events at once, sightings in batches.
//!
//! They go to the event log. Until the cluster has one they go to every node, and the leader's answer counts. The others hear the same
//! so that one of them can lead on; whoever misses something then knows less, and a rollout waits longer or has fewer failures against
//! it.

use std::sync::Weak;

use futures_util::future::join_all;
use tidegate_consensus::{AskError, AskRefused, Handle, Target};
use tidegate_controller::Health;
use tidegate_gateway::limits::{SIGHTING_WINDOW_TICKS, SIGHTINGS_INTERVAL, SIGHTINGS_PER_BATCH_MAX};
use tidegate_model::Timestamp;
use tidegate_proto::device::v1 as device;
use tokio::time::{Instant, MissedTickBehavior};

use super::convert;
use crate::codec;
use crate::context::Context;
use crate::limits::PEER_QUESTION_MAX;
use crate::refusal::AdminCallError;
use crate::wire;

impl Context {
    /// What is known of the devices here.
    pub(crate) fn evidence(&self) -> Health {
        if self.event_log_in_use().is_some() { self.records.replicated() } else { self.records.frozen() }
    }

    /// Replicates admitted install events. Fails if no leader takes them.
    pub(super) async fn replicate_events(
        &self,
        events: Vec<device::InstallEvent>,
        at: Timestamp,
    ) -> Result<wire::TakenIn, AdminCallError> {
        if let Some(log) = self.event_log_in_use() {
            return log.take_in_events(events).await;
        }
        let evidence = wire::Evidence { events, at_ms: at.as_millis(), ..wire::Evidence::default() };
        let handle = self.handle()?;
        let leader = handle.leadership().borrow().leader.ok_or(AdminCallError::NoLeader)?;
        let mut taken_in = Err(AdminCallError::NoLeader);
        for (node, answer) in self.tell_everybody(handle, &evidence).await {
            if node == leader {
                taken_in = answer;
            }
        }
        taken_in
    }

    /// Replicates admitted sightings. Lossy by design: a device is noted again in the next window.
    pub(super) async fn replicate_sightings(&self, sightings: Vec<wire::Sighting>) {
        let Some(handle) = self.handle().ok().filter(|_| !sightings.is_empty()) else { return };
        let at_ms = self.platform.clock.wall_ms();
        let evidence = wire::Evidence { sightings, at_ms, ..wire::Evidence::default() };
        match self.event_log_in_use() {
            Some(log) => log.take_in_sightings(evidence.sightings).await,
            None => drop(self.tell_everybody(handle, &evidence).await),
        }
    }

    /// Takes in what another node heard.
    pub(crate) fn evidence_forwarded(&self, evidence: wire::Evidence) -> Result<wire::TakenIn, AskRefused> {
        self.keep(evidence).map_err(|error| AskRefused::Invalid { reason: error.to_string() })
    }

    fn keep(&self, evidence: wire::Evidence) -> Result<wire::TakenIn, AdminCallError> {
        let at = Timestamp::from_millis(evidence.at_ms);
        let events = if evidence.events.is_empty() { Vec::new() } else { convert::events_in(evidence.events, at)? };
        let published = self.snapshots.load();
        let sightings = convert::sightings_in(evidence.sightings, published.state.catalog());
        Ok(self.records.take_in(published.state.catalog(), &events, &sightings, at))
    }

    async fn tell_everybody(
        &self,
        handle: &Handle,
        evidence: &wire::Evidence,
    ) -> Vec<(u64, Result<wire::TakenIn, AdminCallError>)> {
        let request = codec::encode_question(wire::question::Kind::Evidence(evidence.clone()));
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

fn read(answer: &[u8]) -> Result<wire::TakenIn, AdminCallError> {
    match codec::decode_answer(answer) {
        Some(wire::answer::Kind::TakenIn(taken_in)) => Ok(taken_in),
        Some(_) | None => Err(AdminCallError::NoLeader),
    }
}

/// Whatever the reason, sending the same events again is safe: they are known by their ids.
fn refusal(error: &AskError) -> AdminCallError {
    match error {
        AskError::Refused { refused: AskRefused::Busy, .. } => AdminCallError::Busy,
        AskError::Refused { .. } | AskError::NotDelivered { .. } | AskError::Unknown { .. } => AdminCallError::NoLeader,
    }
}

/// Carries sightings to all nodes until the node is gone.
pub async fn spread(context: Weak<Context>) {
    let mut ticks = tokio::time::interval(SIGHTINGS_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for tick in 1_u64.. {
        ticks.tick().await;
        let Some(context) = context.upgrade() else { return };
        if tick.is_multiple_of(SIGHTING_WINDOW_TICKS) {
            context.sightings.begin_window();
        }
        let sightings = context.sightings.take(SIGHTINGS_PER_BATCH_MAX);
        context.record_device_sightings(sightings).await;
    }
}
