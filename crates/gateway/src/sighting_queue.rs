//! Holds sightings, in order, until the next hop confirms them. Producers take no lock.

use std::collections::VecDeque;

use prometheus_client::metrics::gauge::Gauge;
use prost::Message as _;
use tidegate_proto::edge::v1::Sighting;
use tokio::sync::{Mutex, mpsc};

use crate::limits::{SIGHTINGS_BATCH_BYTES_MAX, SIGHTINGS_BATCH_BYTES_MIN, SIGHTINGS_QUEUE_BYTES_MAX};

/// What a queued sighting takes besides its encoding: its place in the queue, and the allocator's rounding.
const OVERHEAD_BYTES: usize = 64;

/// What became of a batch of sightings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// The next hop is responsible for it now.
    Confirmed,
    /// It may not have arrived, and is sent again. A second copy does no harm.
    Failed,
    /// It is invalid, so a retry cannot succeed.
    Rejected,
}

/// How much of the queue a sighting may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Priority {
    /// All of it.
    High,
    /// The first half.
    Low,
}

/// The result of [`SightingQueue::drain`].
pub(crate) struct Drained {
    /// False if a batch failed.
    pub(crate) is_complete: bool,
    /// Sightings in rejected batches.
    pub(crate) rejected: usize,
}

pub(crate) struct SightingQueue {
    /// Encoded, which takes a fifth of the memory. Bounded by `bytes`.
    sender: mpsc::UnboundedSender<Vec<u8>>,
    consumer: Mutex<Consumer>,
    /// The memory of all unconfirmed sightings.
    pub(crate) bytes: Gauge,
}

struct Consumer {
    receiver: mpsc::UnboundedReceiver<Vec<u8>>,
    /// Taken from the channel, and not confirmed yet.
    oldest: VecDeque<Vec<u8>>,
    /// Doubles while batches succeed, and is reset by a failure, so that a batch also fits through a slow link.
    batch_bytes: usize,
}

impl Default for SightingQueue {
    fn default() -> Self {
        let (sender, receiver) = mpsc::unbounded_channel();
        let consumer = Consumer { receiver, oldest: VecDeque::new(), batch_bytes: SIGHTINGS_BATCH_BYTES_MIN };
        Self { sender, consumer: Mutex::new(consumer), bytes: Gauge::default() }
    }
}

impl SightingQueue {
    /// Whether the caller may push. Each concurrent caller can exceed the limit by what it pushes.
    pub(crate) fn has_room(&self, priority: Priority) -> bool {
        let bytes_max = match priority {
            Priority::High => SIGHTINGS_QUEUE_BYTES_MAX,
            Priority::Low => SIGHTINGS_QUEUE_BYTES_MAX / 2,
        };
        self.bytes.get() < bytes_max as i64
    }

    pub(crate) fn push(&self, sighting: &Sighting) {
        let encoded = sighting.encode_to_vec();
        self.bytes.inc_by(memory(&encoded));
        self.sender.send(encoded).expect("the queue owns the receiver");
    }

    /// Sends batches until one fails or is not full. If this is canceled, the current batch stays queued.
    pub(crate) async fn drain<F: Future<Output = Delivery>>(&self, send: &impl Fn(Vec<Sighting>) -> F) -> Drained {
        // Held while sending, so that batches cannot overtake each other.
        let mut consumer = self.consumer.lock().await;
        let mut rejected = 0;
        loop {
            let (batch, is_full) = consumer.next_batch();
            let count = batch.len();
            match if batch.is_empty() { Delivery::Confirmed } else { send(batch).await } {
                Delivery::Confirmed => {}
                Delivery::Rejected => rejected += count,
                Delivery::Failed => {
                    consumer.batch_bytes = SIGHTINGS_BATCH_BYTES_MIN;
                    return Drained { is_complete: false, rejected };
                }
            }
            self.bytes.dec_by(consumer.oldest.drain(..count).map(|encoded| memory(&encoded)).sum());
            if !is_full {
                return Drained { is_complete: true, rejected };
            }
            consumer.batch_bytes = (2 * consumer.batch_bytes).min(SIGHTINGS_BATCH_BYTES_MAX);
        }
    }
}

impl Consumer {
    /// Copies of the oldest sightings, and whether more are waiting.
    fn next_batch(&mut self) -> (Vec<Sighting>, bool) {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        loop {
            if batch.len() == self.oldest.len() {
                self.oldest.extend(self.receiver.try_recv().ok());
            }
            let Some(encoded) = self.oldest.get(batch.len()) else { return (batch, false) };
            bytes += encoded.len() + OVERHEAD_BYTES;
            if bytes > self.batch_bytes && !batch.is_empty() {
                return (batch, true);
            }
            batch.push(Sighting::decode(encoded.as_slice()).expect("this process encoded it"));
        }
    }
}

fn memory(encoded: &[u8]) -> i64 {
    (encoded.len() + OVERHEAD_BYTES) as i64
}
