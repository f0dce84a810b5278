//! Batching: queued requests travel together, and the response has a byte for each event, then one for each register.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use tidegate_consensus::RpcRejection;
use tidegate_proto::peer::v1::{Evidence, TakenIn};
use tidegate_replica::Result;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use crate::limits::{BATCH_INTERVAL_MIN, BATCH_REPORTS_MIN};

/// A request that waits to be forwarded to the leader.
pub(crate) struct Outgoing {
    pub(crate) evidence: Evidence,
    pub(crate) deadline: Instant,
    pub(crate) reply: oneshot::Sender<Result<TakenIn>>,
}

/// A request that waits on the leader to be proposed.
pub(crate) struct Incoming {
    pub(crate) evidence: Evidence,
    pub(crate) reply: oneshot::Sender<Result<TakenIn, RpcRejection>>,
}

/// Takes queued requests in batches, of which a limited number is in flight.
pub(crate) struct Batcher<T> {
    queue: mpsc::Receiver<T>,
    in_flight: Arc<Semaphore>,
    bytes_max: usize,
    evidence_of: fn(&T) -> &Evidence,
    /// Until then, requests gather for the next batch.
    gather_until: Option<Instant>,
}

impl<T> Batcher<T> {
    /// The last request of a batch may exceed `bytes_max`.
    pub(crate) fn new(
        queue: mpsc::Receiver<T>,
        in_flight_max: usize,
        bytes_max: usize,
        evidence_of: fn(&T) -> &Evidence,
    ) -> Self {
        Self { queue, in_flight: Arc::new(Semaphore::new(in_flight_max)), bytes_max, evidence_of, gather_until: None }
    }

    /// The next batch, which is in flight until the permit is dropped. `None` once the queue is closed.
    ///
    /// A batch costs far more than a small request. So while requests overlap, a batch waits until it has [`BATCH_REPORTS_MIN`] reports,
    /// or is [`BATCH_INTERVAL_MIN`] after the previous one. A single client never waits.
    pub(crate) async fn next(&mut self) -> Option<(Vec<T>, OwnedSemaphorePermit)> {
        let mut batch = Batch { requests: Vec::new(), bytes: 0, reports: 0, evidence_of: self.evidence_of };
        batch.push(self.queue.recv().await?);
        while let Some(until) = self.gather_until.filter(|until| batch.reports < BATCH_REPORTS_MIN && Instant::now() < *until)
            && batch.bytes < self.bytes_max
            && let Ok(Some(next)) = timeout_at(until, self.queue.recv()).await
        {
            batch.push(next);
        }
        let overlaps = Arc::strong_count(&self.in_flight) > 1;
        let permit = Arc::clone(&self.in_flight).acquire_owned().await.ok()?;
        while batch.bytes < self.bytes_max
            && let Ok(next) = self.queue.try_recv()
        {
            batch.push(next);
        }
        self.gather_until = (overlaps || batch.requests.len() > 1).then(|| Instant::now() + BATCH_INTERVAL_MIN);
        Some((batch.requests, permit))
    }
}

struct Batch<T> {
    requests: Vec<T>,
    bytes: usize,
    reports: usize,
    evidence_of: fn(&T) -> &Evidence,
}

impl<T> Batch<T> {
    fn push(&mut self, request: T) {
        let evidence = (self.evidence_of)(&request);
        self.bytes += evidence.encoded_len();
        self.reports += evidence.events.len() + evidence.sightings.len() + evidence.registers.len();
        self.requests.push(request);
    }
}

/// The status byte of an event in the response to an entry.
pub(crate) mod status {
    /// It counts for the open stage.
    pub(crate) const COUNTED: u8 = 0;
    /// It was ingested before.
    pub(crate) const DUPLICATE: u8 = 1;
    /// It is new, but belongs to no open stage.
    pub(crate) const NOT_ATTRIBUTED: u8 = 2;
}

/// The callers of one batch, in the order of their requests.
pub(crate) struct Waiters<E>(Vec<Waiter<E>>);

struct Waiter<E> {
    events: usize,
    registers: usize,
    reply: oneshot::Sender<Result<TakenIn, E>>,
}

impl<E: Clone> Waiters<E> {
    pub(crate) fn new() -> Self {
        Self(Vec::new())
    }

    pub(crate) fn push(&mut self, evidence: &Evidence, reply: oneshot::Sender<Result<TakenIn, E>>) {
        self.0.push(Waiter { events: evidence.events.len(), registers: evidence.registers.len(), reply });
    }

    /// Sends each caller the error, or its part of the status bytes. `event_count` includes the events that nobody waits for.
    pub(crate) fn respond(self, result: &Result<Bytes, E>, event_count: usize) {
        let take = |bytes: &mut Bytes, count: usize| bytes.split_to(count.min(bytes.len()));
        let mut registers = result.clone().unwrap_or_default();
        let mut events = take(&mut registers, event_count);
        for waiter in self.0 {
            let response = summarize(take(&mut events, waiter.events), take(&mut registers, waiter.registers));
            drop(waiter.reply.send(result.clone().map(|_| response)));
        }
    }
}

fn summarize(events: Bytes, registers: Bytes) -> TakenIn {
    let count = |status: u8| events.iter().filter(|byte| **byte == status).count().try_into().unwrap_or(u32::MAX);
    let unattributed: u32 = count(status::NOT_ATTRIBUTED);
    let (accepted, duplicates) = (count(status::COUNTED) + unattributed, count(status::DUPLICATE));
    let answers = if registers.is_empty() { events } else { [events, registers].concat().into() };
    TakenIn { accepted, duplicates, unattributed, answers }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_proto::device::v1::InstallEvent;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_small_requests_that_overlap_wait_for_each_other() {
        let (queue, queued) = mpsc::channel(BATCH_REPORTS_MIN);
        let mut batcher = Batcher::new(queued, 4, 1_000, |evidence: &Evidence| evidence);
        let mut waits = async |requests: &[usize]| {
            let request = |events: &usize| Evidence { events: vec![InstallEvent::default(); *events], ..Evidence::default() };
            requests.iter().for_each(|events| queue.try_send(request(events)).unwrap());
            let began = Instant::now();
            assert_eq!(batcher.next().await.unwrap().0.len(), requests.len());
            began.elapsed() >= BATCH_INTERVAL_MIN
        };
        assert!(!waits(&[1]).await && !waits(&[1]).await && !waits(&[1, 1]).await);
        assert!(waits(&[1; BATCH_REPORTS_MIN - 1]).await);
        assert!(!waits(&[1; BATCH_REPORTS_MIN]).await && !waits(&[BATCH_REPORTS_MIN, 1]).await);
        assert!(waits(&[1]).await && !waits(&[1]).await);
    }

    #[test]
    fn each_caller_receives_its_own_status_bytes() {
        let ((to_first, mut first), (to_second, mut second)) = (oneshot::channel(), oneshot::channel());
        let waiters = [(2, to_first), (1, to_second)].map(|(events, reply)| Waiter { events, registers: 1, reply });
        Waiters::<()>(waiters.into()).respond(&Ok(Bytes::from_static(&[0, 1, 2, 0, 7, 8])), 4);
        assert_eq!(
            first.try_recv(),
            Ok(Ok(TakenIn { accepted: 1, duplicates: 1, unattributed: 0, answers: vec![0, 1, 7].into() }))
        );
        assert_eq!(
            second.try_recv(),
            Ok(Ok(TakenIn { accepted: 1, duplicates: 0, unattributed: 1, answers: vec![2, 8].into() }))
        );
    }
}
