//! What the entries of the event log make: the evidence, the same on every node at the same position.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use tidegate_consensus::{Application, Frozen, InstallError};
use tidegate_controller::Intake;
use tidegate_model::Timestamp;
use tidegate_replica::{Result, SnapshotStore};

use crate::archive::ArchiveWriter;
use crate::batch::answer;
use crate::codec;
use crate::codec::{Entry, FrozenEvents, Installed};
use crate::limits::WEBHOOK_STATES_MAX;
use crate::records::Records;

/// Bytes of entries since the last snapshot.
#[derive(Debug, Default)]
pub(crate) struct Growth(AtomicU64);

impl Growth {
    pub(crate) fn bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// The Raft application of the event log.
pub struct EventState {
    log_time: Timestamp,
    cluster_id: u128,
    epoch: u64,
    records: Arc<Records>,
    /// Where the node is told that it cannot go on.
    snapshots: Arc<SnapshotStore>,
    growth: Arc<Growth>,
    archive: ArchiveWriter,
    /// Breaks deduplication, for tests that prove they would notice.
    #[cfg(feature = "testing")]
    pub counts_duplicates: bool,
}

impl EventState {
    pub(crate) fn new(
        settings: &tidegate_consensus::Settings,
        records: Arc<Records>,
        snapshots: Arc<SnapshotStore>,
        growth: Arc<Growth>,
        archive: ArchiveWriter,
    ) -> Self {
        Self {
            log_time: Timestamp::from_millis(0),
            cluster_id: settings.cluster_id,
            epoch: settings.epoch,
            records,
            snapshots,
            growth,
            archive,
            #[cfg(feature = "testing")]
            counts_duplicates: false,
        }
    }

    /// The answer, and the number of events until then and now.
    fn carry_out(&mut self, index: u64, entry: Entry) -> (Bytes, u64, u64) {
        // Time never goes back, whoever leads.
        self.log_time = self.log_time.max(entry.at);
        let at = self.log_time;
        for state in entry.webhooks {
            let mut webhooks = self.records.webhooks();
            if webhooks.len() < WEBHOOK_STATES_MAX || webhooks.contains_key(&state.id) {
                webhooks.insert(state.id.clone(), state);
            }
        }
        let Entry { events, sightings, clearances, finished, registers, .. } = entry;
        let (mut answers, before, now) = self.records.change_replicated(|health| {
            let before = health.arrivals();
            for (product, device, bundle) in &clearances {
                health.clear(product, device, bundle);
            }
            health.forget(&finished);
            if events.is_empty() {
                health.forget_old_ids(at);
            }
            for sighting in &sightings {
                health.sight(sighting, at);
            }
            let taken_in = events.iter().map(|(event, about)| match health.record(event, about.as_ref(), at) {
                Intake::Counted => answer::COUNTED,
                Intake::Duplicate => answer::DUPLICATE,
                Intake::NotAttributed => answer::NOT_ATTRIBUTED,
            });
            (taken_in.collect::<Vec<u8>>(), before, health.arrivals())
        });
        if !registers.is_empty() {
            self.records.change_registers(|all| answers.extend(registers.into_iter().map(|write| all.write(index, write))));
        }
        (answers.into(), before, now)
    }
}

impl Application for EventState {
    fn apply(&mut self, index: u64, payload: &[u8]) -> Bytes {
        self.growth.0.fetch_add(payload.len() as u64, Ordering::Relaxed);
        match codec::entry_in(payload) {
            Ok(entry) => {
                #[cfg(feature = "testing")]
                let entry = if self.counts_duplicates { with_unique_ids(entry, index) } else { entry };
                let (answers, before, now) = self.carry_out(index, entry);
                if now > before {
                    self.archive.write(before, self.log_time, payload, &answers);
                }
                answers
            }
            // Skipping it would make this node differ from the others.
            Err(error) => {
                self.snapshots.poison(format!("event log entry {index} cannot be carried out by this build: {error}"));
                Bytes::new()
            }
        }
    }

    fn publish(&mut self, _applied_index: u64) {
        self.records.tell_news();
    }

    fn freeze(&self) -> Box<dyn Frozen> {
        self.growth.0.store(0, Ordering::Relaxed);
        let Self { log_time, cluster_id, epoch, .. } = *self;
        let (health, webhooks, registers) =
            (self.records.replicated(), self.records.webhooks().clone(), self.records.registers());
        let arrivals = health.arrivals();
        Box::new(self.archive.archived(FrozenEvents { health, webhooks, registers, log_time, cluster_id, epoch }, arrivals))
    }

    fn install(&mut self, records: &mut dyn Iterator<Item = io::Result<Vec<u8>>>) -> Result<(), InstallError> {
        let Installed { health, webhooks, registers, log_time } = codec::read_events(records, self.cluster_id)?;
        (*self.records.webhooks(), self.log_time) = (webhooks, log_time);
        self.archive.reached(health.arrivals());
        self.records.change_registers(|all| *all = registers);
        let before = self.records.change_replicated(|replicated| std::mem::replace(replicated, health));
        // Freed without the lock.
        drop(before);
        Ok(())
    }
}

#[cfg(feature = "testing")]
fn with_unique_ids(mut entry: Entry, index: u64) -> Entry {
    entry.events.iter_mut().for_each(|(event, _)| event.event_id.push_str(&format!(" in {index}")));
    entry
}
