//! Batching: queued requests travel together, and the response has a byte for each event, then one for each register.

use bytes::Bytes;
use tidegate_consensus::AskRefused;
use tidegate_proto::peer::v1::{Evidence, TakenIn};
use tidegate_replica::Result;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

/// Evidence that has not left this node.
pub(crate) struct Outgoing {
    pub(crate) evidence: Evidence,
    /// Until when somebody waits for the answer.
    pub(crate) deadline: Instant,
    pub(crate) answer: oneshot::Sender<Result<TakenIn>>,
}

/// A request that is in no entry yet.
pub(crate) struct Waiting {
    pub(crate) evidence: Evidence,
    pub(crate) answer: oneshot::Sender<Result<TakenIn, AskRefused>>,
}

/// The first with what else waits, until they have so many bytes together. The last may go beyond.
pub(crate) fn drain_batch<T>(first: T, queue: &mut mpsc::Receiver<T>, bytes_max: usize, bytes_of: fn(&T) -> usize) -> Vec<T> {
    let mut bytes = bytes_of(&first);
    let mut together = vec![first];
    while bytes < bytes_max
        && let Ok(next) = queue.try_recv()
    {
        bytes += bytes_of(&next);
        together.push(next);
    }
    together
}

/// What became of one event, as the answer to an entry says it.
pub(crate) mod answer {
    /// It counts for the stage that is open.
    pub(crate) const COUNTED: u8 = 0;
    /// It was taken in before.
    pub(crate) const DUPLICATE: u8 = 1;
    /// It is new, and no stage is open that it could count for.
    pub(crate) const NOT_ATTRIBUTED: u8 = 2;
}

/// How much of an answer is for one who waits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Share {
    events: usize,
    registers: usize,
}

impl Share {
    pub(crate) fn of(evidence: &Evidence) -> Self {
        Self { events: evidence.events.len(), registers: evidence.registers.len() }
    }
}

/// What is left of an answer.
pub(crate) struct Answers {
    events: Bytes,
    registers: Bytes,
}

impl Answers {
    /// `events`: how many there were.
    pub(crate) fn new(mut answers: Bytes, events: usize) -> Self {
        let registers = answers.split_off(events.min(answers.len()));
        Self { events: answers, registers }
    }

    /// The next part, in the order in which things were asked.
    pub(crate) fn next(&mut self, share: Share) -> TakenIn {
        let events = self.events.split_to(share.events.min(self.events.len()));
        let registers = self.registers.split_to(share.registers.min(self.registers.len()));
        let count = |wanted: u8| events.iter().filter(|one| **one == wanted).count().try_into().unwrap_or(u32::MAX);
        let unattributed: u32 = count(answer::NOT_ATTRIBUTED);
        let (accepted, duplicates) = (count(answer::COUNTED) + unattributed, count(answer::DUPLICATE));
        let answers = if registers.is_empty() { events } else { [events, registers].concat().into() };
        TakenIn { accepted, duplicates, unattributed, answers }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everybody_gets_the_own_part() {
        let mut answers = Answers::new(Bytes::from_static(&[0, 1, 2, 0, 7, 8]), 4);
        let first = answers.next(Share { events: 2, registers: 1 });
        assert_eq!((first.accepted, first.duplicates, &first.answers[..]), (1, 1, &[0, 1, 7][..]));
        let second = answers.next(Share { events: 1, registers: 1 });
        assert_eq!((second.accepted, second.unattributed, &second.answers[..]), (1, 1, &[2, 8][..]));
    }
}
