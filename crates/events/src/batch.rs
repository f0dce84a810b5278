//! Batching: queued requests travel together, and the response has a byte for each event, then one for each register.

use bytes::Bytes;
use tidegate_consensus::RpcRejection;
use tidegate_proto::peer::v1::{Evidence, TakenIn};
use tidegate_replica::Result;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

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

/// Batches queued requests up to `bytes_max`, which the last one may exceed.
pub(crate) fn drain_batch<T>(first: T, queue: &mut mpsc::Receiver<T>, bytes_max: usize, bytes_of: fn(&T) -> usize) -> Vec<T> {
    let mut bytes = bytes_of(&first);
    let mut batch = vec![first];
    while bytes < bytes_max
        && let Ok(next) = queue.try_recv()
    {
        bytes += bytes_of(&next);
        batch.push(next);
    }
    batch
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
mod tests {
    use super::*;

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
