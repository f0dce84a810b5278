//! The way to the log's leader: what waits on this node goes there in one request, while earlier ones are on their way.

use std::sync::Arc;

use prost::Message as _;
use tidegate_consensus::{AskError, AskRefused, Target};
use tidegate_proto::device::v1::InstallEvent;
use tidegate_proto::peer::v1::{Evidence, Sighting, TakenIn, answer, question};
use tidegate_replica::codec::{decode_answer, encode_question};
use tidegate_replica::limits::LEADER_WAIT_MAX;
use tidegate_replica::{RequestError, Result};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use crate::batch::{Answers, Outgoing, Share, drain_batch};
use crate::events::Events;
use crate::limits::{EVENT_REQUEST_BYTES_MAX, EVENT_REQUESTS_IN_FLIGHT_MAX, EVENT_RETRY_PAUSE};

/// What became of a request.
type TakenInOrNot = Result<TakenIn>;

impl Events {
    /// Has evidence taken in.
    ///
    /// # Errors
    /// No leader took it in time, or it takes no more at the moment.
    pub(crate) async fn take_in(&self, evidence: Evidence) -> TakenInOrNot {
        let (answer, taken_in) = oneshot::channel();
        let deadline = Instant::now() + LEADER_WAIT_MAX;
        self.outgoing.try_send(Outgoing { evidence, deadline, answer }).map_err(|_| RequestError::Busy)?;
        match timeout_at(deadline, taken_in).await {
            Ok(Ok(told)) => told,
            Ok(Err(_)) | Err(_) => Err(RequestError::NoLeader),
        }
    }

    /// Asks whoever leads the log, again and again until it has the evidence or the time is up: sent twice, events count once.
    async fn ask_leader(&self, evidence: Evidence, deadline: Instant) -> TakenInOrNot {
        let request = encode_question(question::Kind::Evidence(evidence));
        loop {
            let error = match self.log.ask(Target::Leader, request.clone(), deadline).await {
                Ok(answer) => match decode_answer(&answer) {
                    Some(answer::Kind::TakenIn(taken_in)) => return Ok(taken_in),
                    Some(_) | None => return Err(RequestError::NoLeader),
                },
                Err(error) => error,
            };
            match error {
                AskError::Refused { refused: AskRefused::Busy, .. } => return Err(RequestError::Busy),
                AskError::Refused { refused: AskRefused::Invalid { reason }, .. } => {
                    return Err(RequestError::field("events", "", reason));
                }
                AskError::NotDelivered { .. } | AskError::Refused { .. } | AskError::Unknown { .. } => {}
            }
            let again = Instant::now() + EVENT_RETRY_PAUSE;
            if again >= deadline {
                return Err(RequestError::NoLeader);
            }
            tokio::time::sleep_until(again).await;
        }
    }
}

/// Sends what waits to the log's leader.
pub(crate) async fn forward(service: Arc<Events>, mut queue: mpsc::Receiver<Outgoing>) {
    let under_way = Arc::new(Semaphore::new(EVENT_REQUESTS_IN_FLIGHT_MAX));
    while let Some(first) = queue.recv().await {
        let Ok(slot) = Arc::clone(&under_way).acquire_owned().await else { return };
        let mut together = drain_batch(first, &mut queue, EVENT_REQUEST_BYTES_MAX, |one| one.evidence.encoded_len());
        together.retain(|one| !one.answer.is_closed());
        let (spawner, service) = (&service.replica.platform.spawner, Arc::clone(&service));
        let request = async move {
            send(&service, together).await;
            drop(slot);
        };
        spawner.spawn("events to the leader", Box::pin(request));
    }
}

/// Sends these in one request, and gives everybody the own part of the answer.
async fn send(log: &Events, together: Vec<Outgoing>) {
    let Some(deadline) = together.iter().map(|one| one.deadline).max() else { return };
    let (mut all, mut waiting) = (Evidence::default(), Vec::with_capacity(together.len()));
    for Outgoing { evidence, answer, .. } in together {
        waiting.push((Share::of(&evidence), answer));
        all.events.extend(evidence.events);
        all.sightings.extend(evidence.sightings);
        all.clearances.extend(evidence.clearances);
        all.registers.extend(evidence.registers);
    }
    let events = all.events.len();
    let told = log.ask_leader(all, deadline).await;
    let mut answers = Answers::new(told.as_ref().map(|taken_in| taken_in.answers.clone()).unwrap_or_default(), events);
    for (share, answer) in waiting {
        let own = answers.next(share);
        // Who asked may have gone.
        let _is_heard = answer.send(told.as_ref().map(|_| own).map_err(Clone::clone)).is_ok();
    }
}

impl Events {
    /// Has events taken in, however many bytes they are.
    ///
    /// # Errors
    /// No leader took them in time, or it takes no more at the moment.
    pub(crate) async fn take_in_events(&self, events: Vec<InstallEvent>) -> Result<TakenIn> {
        let mut total = TakenIn::default();
        for events in in_parts(events) {
            let part = self.take_in(Evidence { events, ..Evidence::default() }).await?;
            total.accepted += part.accepted;
            total.duplicates += part.duplicates;
            total.unattributed += part.unattributed;
        }
        Ok(total)
    }

    /// The same for devices seen by checks. What is not taken in is lost.
    pub(crate) async fn take_in_sightings(&self, sightings: Vec<Sighting>) {
        for sightings in in_parts(sightings) {
            if self.take_in(Evidence { sightings, ..Evidence::default() }).await.is_err() {
                return;
            }
        }
    }
}

/// Messages in parts that fit an entry each.
fn in_parts<M: prost::Message>(messages: Vec<M>) -> Vec<Vec<M>> {
    let (mut parts, mut bytes) = (vec![Vec::new()], 0);
    for message in messages {
        bytes += message.encoded_len();
        if bytes > EVENT_REQUEST_BYTES_MAX {
            bytes = message.encoded_len();
            parts.push(Vec::new());
        }
        parts.last_mut().expect("there is one from the beginning").push(message);
    }
    parts
}
