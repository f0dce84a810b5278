//! The bounded FIFO queue of the writer thread.
//!
//! Only the first message, an urgent one and a full batch wake the thread, which saves a context switch per applied entry. A full
//! queue drops its oldest rows: after a restart those are probably on disk already, and otherwise they are backfilled.

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::Duration;

use super::Message;
use crate::limits::{JOURNAL_BATCH_MAX, JOURNAL_QUEUE_MAX};

/// What the thread waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Waiting {
    /// Nothing: it is writing.
    No,
    /// Any message.
    ForAny,
    /// An urgent message or a full batch.
    ForMore,
}

struct Inner {
    messages: VecDeque<Message>,
    is_urgent: bool,
    is_closed: bool,
    waiting: Waiting,
}

struct Shared {
    inner: Mutex<Inner>,
    ready: Condvar,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().expect("no panic happens under this lock")
    }
}

/// The sending side. Dropping the last clone closes the queue.
#[derive(Clone)]
pub(super) struct Sender(Arc<CloseOnDrop>);

struct CloseOnDrop(Arc<Shared>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.lock().is_closed = true;
        self.0.ready.notify_one();
    }
}

pub(super) struct Receiver(Arc<Shared>);

/// A queue of [`JOURNAL_QUEUE_MAX`] messages.
pub(super) fn queue() -> (Sender, Receiver) {
    let inner = Inner { messages: VecDeque::new(), is_urgent: false, is_closed: false, waiting: Waiting::No };
    let shared = Arc::new(Shared { inner: Mutex::new(inner), ready: Condvar::new() });
    (Sender(Arc::new(CloseOnDrop(Arc::clone(&shared)))), Receiver(shared))
}

impl Sender {
    /// Never blocks. Returns whether the queue was full, so that an older message was dropped.
    pub(super) fn send(&self, message: Message) -> bool {
        let shared = &self.0.0;
        let mut inner = shared.lock();
        let is_full = inner.messages.len() >= JOURNAL_QUEUE_MAX;
        if is_full && let Some(oldest) = inner.messages.iter().position(Message::is_droppable) {
            inner.messages.remove(oldest);
        }
        inner.is_urgent |= message.is_urgent();
        inner.messages.push_back(message);
        let wakes = match inner.waiting {
            Waiting::No => false,
            Waiting::ForAny => true,
            Waiting::ForMore => inner.is_urgent || inner.messages.len() >= JOURNAL_BATCH_MAX,
        };
        drop(inner);
        if wakes {
            shared.ready.notify_one();
        }
        is_full
    }
}

impl Receiver {
    /// Waits for a message, then batches until `linger` has passed, a message is urgent or the batch is full. Returns `None` once
    /// the queue is closed and empty.
    pub(super) fn receive(&self, linger: Duration) -> Option<Vec<Message>> {
        const NOT_POISONED: &str = "no panic happens under this lock";
        let mut inner = self.0.lock();
        inner.waiting = Waiting::ForAny;
        inner = self.0.ready.wait_while(inner, |inner| inner.messages.is_empty() && !inner.is_closed).expect(NOT_POISONED);
        inner.waiting = Waiting::ForMore;
        let is_batching = |inner: &mut Inner| !inner.is_urgent && !inner.is_closed && inner.messages.len() < JOURNAL_BATCH_MAX;
        inner = self.0.ready.wait_timeout_while(inner, linger, is_batching).expect(NOT_POISONED).0;
        inner.waiting = Waiting::No;
        let count = inner.messages.len().min(JOURNAL_BATCH_MAX);
        let batch: Vec<Message> = inner.messages.drain(..count).collect();
        inner.is_urgent = inner.messages.iter().any(Message::is_urgent);
        (!batch.is_empty()).then_some(batch)
    }

    /// Sleeps without consuming messages. Returns early, with `true`, if the queue is closed.
    pub(super) fn wait_closed(&self, timeout: Duration) -> bool {
        let waited = self.0.ready.wait_timeout_while(self.0.lock(), timeout, |inner| !inner.is_closed);
        waited.expect("no panic happens under this lock").0.is_closed
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    /// Longer than any test may take.
    const FOR_EVER: Duration = Duration::from_secs(600);

    fn reached(index: u64) -> Message {
        Message::Reached { previous: index - 1, index }
    }

    fn indexes(batch: &[Message]) -> Vec<u64> {
        batch
            .iter()
            .filter_map(|message| if let Message::Reached { index, .. } = message { Some(*index) } else { None })
            .collect()
    }

    #[test]
    fn queued_messages_are_batched_in_order() {
        let (sender, receiver) = queue();
        (1..=3).for_each(|index| assert!(!sender.send(reached(index))));
        assert_eq!(indexes(&receiver.receive(Duration::ZERO).unwrap()), [1, 2, 3]);
    }

    #[test]
    fn an_urgent_message_a_full_batch_and_the_end_cut_the_wait_short() {
        let (sender, receiver) = queue();
        let (batches, received) = std::sync::mpsc::channel();
        let thread = std::thread::spawn(move || {
            while let Some(batch) = receiver.receive(FOR_EVER) {
                batches.send(batch).unwrap();
            }
        });
        sender.send(reached(1));
        sender.send(Message::Flush);
        assert_eq!(indexes(&received.recv().unwrap()), [1]);
        let full = JOURNAL_BATCH_MAX as u64;
        (1..=full).for_each(|index| assert!(!sender.send(reached(index))));
        assert_eq!(received.recv().unwrap().len(), JOURNAL_BATCH_MAX);
        sender.send(reached(7));
        drop(sender);
        assert_eq!(indexes(&received.recv().unwrap()), [7]);
        thread.join().unwrap();
        assert!(received.recv().is_err());
    }

    #[test]
    fn a_full_queue_drops_its_oldest_rows_but_no_backfill_message() {
        let (sender, receiver) = queue();
        sender.send(Message::SkipGap);
        let max = JOURNAL_QUEUE_MAX as u64;
        (1..max).for_each(|index| assert!(!sender.send(reached(index))));
        assert!(sender.send(reached(max)));
        let first = receiver.receive(FOR_EVER).unwrap();
        assert!(matches!(first[0], Message::SkipGap));
        assert_eq!(indexes(&first)[0], 2);
        assert!(!sender.send(reached(max + 1)));
    }

    #[test]
    fn waiting_for_the_queue_to_close_consumes_no_message() {
        let (sender, receiver) = queue();
        sender.send(reached(1));
        assert!(!receiver.wait_closed(Duration::from_millis(1)));
        drop(sender);
        assert!(receiver.wait_closed(FOR_EVER));
        assert_eq!(indexes(&receiver.receive(FOR_EVER).unwrap()), [1]);
    }
}
