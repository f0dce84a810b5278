//! A node's event archive: every event except duplicates, by position.
//!
//! The Raft log cannot serve this purpose: it does not mark duplicates, a node that installed a snapshot lacks the earlier
//! entries, and all of it would be read at each start. So [`ArchiveWriter`] queues applied entries for a thread, which appends
//! their events. Applying never waits for it: `backfill` fetches what it failed to store. The log retains an entry until its
//! events are on disk ([`Archived`]).

use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use prost::Message as _;
use tidegate_consensus::Frozen;
use tidegate_model::Timestamp;
use tidegate_platform::{Platform, Vfs};
use tidegate_proto::storage::v1::EventBlock;
use tidegate_store::{Archive, ArchiveBounds, Block, ClusterId};
use tokio::sync::{Notify, watch};

use crate::blocks::{block_of, keys_of};
use crate::limits::{
    ARCHIVE_QUEUE_MAX, ARCHIVE_SNAPSHOT_REFUSALS_MAX, ARCHIVE_SYNC_TIMEOUT, EPOCH_MAX, EVENTS_PER_EPOCH_BITS, READ_EVENTS,
};

/// The base position of an epoch. It exceeds all positions of earlier epochs, even if an abandoned cluster kept ingesting events.
pub(crate) fn epoch_base(epoch: u64) -> u64 {
    epoch.saturating_sub(1).min(EPOCH_MAX) << EVENTS_PER_EPOCH_BITS
}

/// The read and maintenance side of the archive.
pub struct EventArchive {
    /// The segments on disk.
    pub store: Archive,
    /// The position before the first one of this epoch.
    pub(crate) base: u64,
    /// The position of the last processed event, even if storing it failed.
    newest: watch::Sender<u64>,
    /// Notified when a gap is detected.
    pub(crate) gaps: Notify,
    /// Seconds since the oldest erasure that `scrub` has not completed.
    pub(crate) erasure_age: Gauge,
    queued: AtomicU64,
    processed: Mutex<u64>,
    has_processed: Condvar,
    backfill: Mutex<()>,
}

enum Message {
    /// An applied entry, with the position of its first new event and the status of each event.
    Entry { first: u64, at: Timestamp, payload: Bytes, statuses: Bytes },
    /// An installed snapshot covers all events up to this position.
    Reached(u64),
}

/// The writing side, held by the application.
#[derive(Clone)]
pub(crate) struct ArchiveWriter {
    archive: Arc<EventArchive>,
    /// `None`: written inline.
    queue: Option<SyncSender<Message>>,
}

/// Opens the archive. Unless it is written inline, this starts its thread, which ends with the last writer.
pub(crate) fn open(
    settings: &tidegate_consensus::Settings,
    bounds: ArchiveBounds,
    is_inline: bool,
    platform: &Platform,
) -> (ArchiveWriter, Arc<EventArchive>) {
    let directory = settings.data_dir.join("archive");
    let archive =
        Arc::new(EventArchive::open(Arc::clone(&platform.vfs), &directory, settings.cluster_id, settings.epoch, bounds));
    let queue = (!is_inline).then(|| {
        let (own, (queue, receiver)) = (Arc::clone(&archive), sync_channel(ARCHIVE_QUEUE_MAX));
        platform.spawner.spawn_blocking("event archive", Box::new(move || own.run(&receiver)));
        queue
    });
    (ArchiveWriter { archive: Arc::clone(&archive), queue }, archive)
}

impl ArchiveWriter {
    /// Queues an applied entry without waiting. `arrivals` is the number of events before it.
    pub(crate) fn write(&self, arrivals: u64, at: Timestamp, payload: &[u8], statuses: &Bytes) {
        let (first, payload) = (self.archive.base + arrivals + 1, Bytes::copy_from_slice(payload));
        self.send(Message::Entry { first, at, payload, statuses: statuses.clone() });
    }

    /// Records that a snapshot of `arrivals` events was installed.
    pub(crate) fn reached(&self, arrivals: u64) {
        self.send(Message::Reached(self.archive.base + arrivals));
    }

    fn send(&self, message: Message) {
        let Some(queue) = &self.queue else { return self.archive.process(message) };
        match queue.try_send(message) {
            Ok(()) => _ = self.archive.queued.fetch_add(1, Ordering::Release),
            // The next message reveals the gap.
            Err(TrySendError::Full(_)) => tracing::debug!("the event archive is too slow, events will be fetched later"),
            Err(TrySendError::Disconnected(_)) => {}
        }
    }

    /// A snapshot that waits until its events are archived, because the log that could replay them is purged afterwards.
    pub(crate) fn archived(&self, frozen: impl Frozen, arrivals: u64) -> Box<dyn Frozen> {
        let (archive, newest) = (Arc::downgrade(&self.archive), self.archive.base + arrivals);
        tidegate_replica::journal::gated(frozen, move |refusals| {
            let is_on_disk = archive.upgrade().is_some_and(|archive| archive.newest() >= newest && archive.store.sync().is_ok());
            is_on_disk || refusals >= ARCHIVE_SNAPSHOT_REFUSALS_MAX
        })
    }
}

impl EventArchive {
    fn open(vfs: Arc<dyn Vfs>, directory: &Path, cluster_id: u128, epoch: u64, bounds: ArchiveBounds) -> Self {
        let store = Archive::open(vfs, directory, ClusterId(cluster_id.to_be_bytes()), bounds).with_keys(keys_of);
        let base = epoch_base(epoch);
        let newest = store.end().map_or(base, |end| end.saturating_sub(1).max(base));
        let (gaps, erasure_age, queued, processed, has_processed, backfill) = Default::default();
        Self { store, base, newest: watch::Sender::new(newest), gaps, erasure_age, queued, processed, has_processed, backfill }
    }

    fn run(&self, queue: &Receiver<Message>) {
        while let Ok(message) = queue.recv() {
            self.process(message);
            *self.lock_processed() += 1;
            self.has_processed.notify_all();
        }
        // Unsynced events are replayed from the log at the next start.
        if let Err(fault) = self.store.sync() {
            tracing::warn!(%fault, "cannot sync the event archive at shutdown");
        }
    }

    fn process(&self, message: Message) {
        let (first, last) = match message {
            Message::Reached(last) => (last + 1, last),
            Message::Entry { first, at, payload, statuses } => match block_of(payload, &statuses, first, at) {
                Some(block) => {
                    self.append(&block);
                    (first, block.end() - 1)
                }
                None => return,
            },
        };
        let before = *self.newest.borrow();
        if first > before + 1 {
            self.gaps.notify_one();
        }
        self.newest.send_if_modified(|newest| std::mem::replace(newest, last.max(before)) != last.max(before));
    }

    /// Appends a block, deleting the oldest events if the disk is full.
    fn append(&self, block: &Block) {
        while let Err(fault) = self.store.append(block) {
            if fault.is_full() && self.store.free_space() {
                tracing::warn!(%fault, "disk full: deleted the oldest archived events");
                continue;
            }
            tracing::error!(%fault, first = block.first, "cannot archive events on this node");
            return self.gaps.notify_one();
        }
    }

    /// The position of the last event that this node ingested.
    pub fn newest(&self) -> u64 {
        *self.newest.borrow()
    }

    /// The position before the oldest event on this node.
    pub fn before_oldest(&self) -> u64 {
        self.store.first_retained(self.base + 1).map_or(self.base, |oldest| oldest - 1)
    }

    /// Watches [`newest`](Self::newest).
    pub fn subscribe(&self) -> watch::Receiver<u64> {
        self.newest.subscribe()
    }

    /// Waits until `arrivals` events have been processed; `false` after `timeout`.
    pub(crate) async fn wait_for(&self, arrivals: u64, timeout: Duration) -> bool {
        let (mut newest, wanted) = (self.subscribe(), self.base + arrivals);
        tokio::time::timeout(timeout, newest.wait_for(|newest| *newest >= wanted)).await.is_ok()
    }

    /// Messages ever queued for the archive's thread.
    pub(crate) fn queued(&self) -> u64 {
        self.queued.load(Ordering::Acquire)
    }

    /// How many of them it has processed.
    pub(crate) fn processed(&self) -> u64 {
        *self.lock_processed()
    }

    fn lock_processed(&self) -> MutexGuard<'_, u64> {
        self.processed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes the events that are queued now durable, as far as it can. Blocks.
    pub(crate) fn sync_queued(&self) {
        let queued = self.queued();
        drop(self.has_processed.wait_timeout_while(self.lock_processed(), ARCHIVE_SYNC_TIMEOUT, |done| *done < queued));
        self.store.sync().unwrap_or_else(|fault| tracing::warn!(%fault, "cannot sync the event archive"));
    }

    /// Held from reading the erasures until fetched blocks are stored, so that a scrub can wait for blocks that predate its own.
    pub(crate) fn lock_backfill(&self) -> MutexGuard<'_, ()> {
        self.backfill.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn register_metrics(&self, registry: &mut Registry) {
        let help = "Age of the oldest erasure whose data may still be on this node's disk; 0 if there is none";
        registry.register("tidegate_erasure_pending_seconds", help, self.erasure_age.clone());
    }

    /// Contiguous blocks, from the one that contains `position`; empty if it is missing or unreadable. They may contain erased
    /// events. Blocks on the disk.
    pub(crate) fn read_blocks(&self, position: u64, bytes_max: usize) -> Vec<EventBlock> {
        let blocks = self.store.read(position, bytes_max);
        let blocks = blocks.inspect_err(|fault| tracing::warn!(%fault, "cannot read archived events")).unwrap_or_default();
        let wanted = blocks.into_iter().take_while(|block| block.first.saturating_sub(position) < READ_EVENTS);
        wanted.map_while(|block| EventBlock::decode(block.body).ok()).collect()
    }

    /// Bytes on disk.
    pub fn bytes(&self) -> u64 {
        self.store.bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_of_a_later_epoch_are_above_all_of_an_earlier_one() {
        assert_eq!(epoch_base(1), 0);
        assert_eq!(epoch_base(2), 1 << 40);
        assert!((1..5_000).all(|epoch| epoch_base(epoch) + 1_000_000_000_000 < epoch_base(epoch + 1)));
        assert!(epoch_base(u64::MAX) < u64::MAX / 2, "the last epoch has positions left");
    }
}
