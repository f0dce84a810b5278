//! The event archive of a node: every event that counted, by its position.
//!
//! Consensus' own log could not serve for this: it does not say which events were duplicates, a node that was sent a snapshot lacks what
//! came before, and all of it would be read at each start. So whoever applies entries hands them over ([`ArchiveWriter`]) and goes on; one
//! thread cuts the events out and appends them. Nobody waits for it, and nothing depends on it: what it could not keep is missing, and
//! fetched from another node (`fetch`). Until events are on disk the log keeps the entries that they came with ([`Archived`]).

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use tidegate_consensus::Frozen;
use tidegate_model::Timestamp;
use tidegate_platform::{Platform, Vfs};
use tidegate_store::{Archive, ArchiveBounds, Block, ClusterId};
use tokio::sync::{Notify, watch};

use crate::blocks::block_of;
use crate::limits::{ARCHIVE_SNAPSHOT_REFUSALS_MAX, EVENT_ARCHIVE_QUEUE_MAX, EVENT_EPOCH_MAX, EVENTS_PER_EPOCH_BITS};

/// The positions of an epoch begin after this one. They leap with each epoch, so that a position of an old epoch is below all of a new
/// one, however many events the old one took in after it was left.
fn positions_before(epoch: u64) -> u64 {
    epoch.saturating_sub(1).min(EVENT_EPOCH_MAX) << EVENTS_PER_EPOCH_BITS
}

/// The archive, for whoever reads it or looks after it.
pub struct EventArchive {
    /// The segments on disk.
    pub store: Archive,
    /// The position before the first one of this epoch.
    pub(crate) base: u64,
    /// Position of the last event that was dealt with here, whether or not it could be kept.
    newest: watch::Sender<u64>,
    /// Told when events are found to be missing.
    pub(crate) gaps: Notify,
}

/// What the thread is told.
enum Message {
    /// An entry was applied: the position of its first event that counted, its time, itself, and what became of each of its events.
    Entry { first: u64, at: Timestamp, payload: Bytes, answers: Bytes },
    /// A snapshot was installed that holds everything up to this position.
    Reached(u64),
}

/// The writing side, held by the application.
pub(crate) struct ArchiveWriter {
    archive: Arc<EventArchive>,
    /// `None`: written inline.
    queue: Option<SyncSender<Message>>,
}

/// Opens the archive. Unless it is written inline, this starts its thread, which ends with the writer.
pub(crate) fn open(
    settings: &tidegate_consensus::Settings,
    bounds: ArchiveBounds,
    is_inline: bool,
    platform: &Platform,
) -> (ArchiveWriter, Arc<EventArchive>) {
    let folder = settings.data_dir.join("archive");
    let archive = Arc::new(EventArchive::open(Arc::clone(&platform.vfs), &folder, settings.cluster_id, settings.epoch, bounds));
    let queue = (!is_inline).then(|| {
        let (own, (queue, waiting)) = (Arc::clone(&archive), sync_channel(EVENT_ARCHIVE_QUEUE_MAX));
        platform.spawner.spawn_blocking("event archive", Box::new(move || own.run(&waiting)));
        queue
    });
    (ArchiveWriter { archive: Arc::clone(&archive), queue }, archive)
}

impl ArchiveWriter {
    /// Hands over an applied entry, of which `arrivals` events had counted before. Never waits.
    pub(crate) fn write(&self, arrivals: u64, at: Timestamp, payload: &[u8], answers: &Bytes) {
        let (first, payload) = (self.archive.base + arrivals + 1, Bytes::copy_from_slice(payload));
        self.tell(Message::Entry { first, at, payload, answers: answers.clone() });
    }

    /// Says that a state was installed in which so many events have counted.
    pub(crate) fn reached(&self, arrivals: u64) {
        self.tell(Message::Reached(self.archive.base + arrivals));
    }

    fn tell(&self, message: Message) {
        let Some(queue) = &self.queue else { return self.archive.take(message) };
        if let Err(TrySendError::Full(_)) = queue.try_send(message) {
            // The next message shows what is missing.
            tracing::debug!("the event archive is too slow, events will be fetched later");
        }
    }

    /// A state in which so many events have counted, which is not written out before they are on disk.
    pub(crate) fn archived<F>(&self, frozen: F, arrivals: u64) -> Archived<F> {
        let (archive, newest) = (Arc::downgrade(&self.archive), self.archive.base + arrivals);
        Archived { frozen, newest, archive, refusals: AtomicU32::new(0) }
    }
}

impl EventArchive {
    fn open(vfs: Arc<dyn Vfs>, folder: &Path, cluster_id: u128, epoch: u64, bounds: ArchiveBounds) -> Self {
        let store = Archive::open(vfs, folder, ClusterId(cluster_id.to_be_bytes()), bounds);
        let base = positions_before(epoch);
        let newest = store.end().map_or(base, |end| end.saturating_sub(1).max(base));
        Self { store, base, newest: watch::Sender::new(newest), gaps: Notify::new() }
    }

    fn run(&self, queue: &Receiver<Message>) {
        while let Ok(message) = queue.recv() {
            self.take(message);
        }
        // What is not on disk is made anew of the log at the next start.
        if let Err(fault) = self.store.sync() {
            tracing::warn!(%fault, "the event archive was not written out at the end");
        }
    }

    fn take(&self, message: Message) {
        let (first, last) = match message {
            Message::Reached(last) => (last + 1, last),
            Message::Entry { first, at, payload, answers } => match block_of(payload, &answers, first, at) {
                Some(block) => {
                    self.keep(&block);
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

    /// Appends a block. On a full disk old events make room for new ones.
    fn keep(&self, block: &Block) {
        while let Err(fault) = self.store.append(block) {
            if fault.is_full() && self.store.give_room() {
                tracing::warn!(%fault, "the oldest events are removed to make room for new ones");
                continue;
            }
            tracing::error!(%fault, first = block.first, "events are missing in the archive of this node");
            return self.gaps.notify_one();
        }
    }

    /// Position of the last event that was taken in here.
    pub fn newest(&self) -> u64 {
        *self.newest.borrow()
    }

    /// Follows it.
    pub fn follow(&self) -> watch::Receiver<u64> {
        self.newest.subscribe()
    }

    /// Waits until the events of an evidence with so many arrivals were dealt with; false after `timeout`.
    pub(crate) async fn wait_for(&self, arrivals: u64, timeout: Duration) -> bool {
        let (mut newest, wanted) = (self.follow(), self.base + arrivals);
        tokio::time::timeout(timeout, newest.wait_for(|newest| *newest >= wanted)).await.is_ok()
    }

    /// Bytes on disk.
    pub fn bytes(&self) -> u64 {
        self.store.bytes()
    }
}

/// A frozen state that waits for the events that have made it: behind a snapshot the log goes, and with it what they could be taken from
/// again.
pub(crate) struct Archived<F> {
    frozen: F,
    newest: u64,
    /// Gone with the node.
    archive: Weak<EventArchive>,
    refusals: AtomicU32,
}

impl<F: Frozen> Frozen for Archived<F> {
    fn write(&self, sink: &mut dyn FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
        let is_on_disk =
            self.archive.upgrade().is_some_and(|archive| archive.newest() >= self.newest && archive.store.sync().is_ok());
        if !is_on_disk && self.refusals.fetch_add(1, Ordering::Relaxed) < ARCHIVE_SNAPSHOT_REFUSALS_MAX {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        self.frozen.write(sink)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_of_a_later_epoch_are_above_all_of_an_earlier_one() {
        assert_eq!(positions_before(1), 0);
        assert_eq!(positions_before(2), 1 << 40);
        assert!((1..5_000).all(|epoch| positions_before(epoch) + 1_000_000_000_000 < positions_before(epoch + 1)));
        assert!(positions_before(u64::MAX) < u64::MAX / 2, "there is room for events in the last one");
    }
}
