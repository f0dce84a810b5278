//! The state machine of the event log. Nodes have equal evidence at equal indexes.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use tidegate_consensus::{Application, Frozen, InstallError};
use tidegate_controller::IngestResult;
use tidegate_model::Timestamp;
use tidegate_replica::{Result, SnapshotStore};

use crate::archive::ArchiveWriter;
use crate::batch::status;
use crate::codec::{self, Entry, FrozenEvents};
use crate::fleet_store::FleetStore;
use crate::limits::WEBHOOK_STATES_MAX;
use crate::records::Records;

/// Bytes of entries since the last snapshot.
#[derive(Debug, Default)]
pub(crate) struct Growth(AtomicU64);

impl Growth {
    pub(crate) fn bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    pub(crate) fn reset(&self) {
        self.0.store(0, Ordering::Relaxed);
    }
}

/// The Raft application of the event log.
pub struct EventState {
    cluster_id: u128,
    epoch: u64,
    records: Arc<Records>,
    /// Poisoned to stop the node when an entry cannot be decoded.
    snapshots: Arc<SnapshotStore>,
    growth: Arc<Growth>,
    archive: ArchiveWriter,
    fleet: FleetStore,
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
        fleet: FleetStore,
    ) -> Self {
        Self {
            cluster_id: settings.cluster_id,
            epoch: settings.epoch,
            records,
            snapshots,
            growth,
            archive,
            fleet,
            #[cfg(feature = "testing")]
            counts_duplicates: false,
        }
    }

    /// The evidence after the last applied entry.
    #[cfg(feature = "testing")]
    #[must_use]
    pub fn evidence(&self) -> tidegate_controller::Health {
        self.records.replicated()
    }
}

impl Application for EventState {
    fn apply(&mut self, index: u64, payload: &[u8]) -> Bytes {
        self.growth.0.fetch_add(payload.len() as u64, Ordering::Relaxed);
        match codec::decode_entry(payload) {
            Ok(entry) => {
                #[cfg(feature = "testing")]
                let entry = if self.counts_duplicates { with_unique_ids(entry, index) } else { entry };
                let Executed { statuses, at, before, after } = self.records.execute(index, entry);
                // A failed read of the fleet store makes the result meaningless.
                if self.fleet.has_failed() || self.snapshots.poison_reason().is_some() {
                    return Bytes::new();
                }
                if after > before {
                    self.archive.write(before, at, payload, &statuses);
                }
                statuses
            }
            // Skipping it would make this node differ from the others.
            Err(error) => {
                self.snapshots.poison(format!("event log entry {index} cannot be applied by this build: {error}"));
                Bytes::new()
            }
        }
    }

    fn publish(&mut self, _applied_index: u64) {
        self.records.notify_changed();
        if self.is_publish_slow() {
            // Readers keep their access meanwhile. Only this task changes the evidence.
            let mut health = self.records.replicated();
            self.fleet.flush(&mut health);
            drop(self.records.change_replicated(|replicated| std::mem::replace(replicated, health)));
        }
    }

    fn is_publish_slow(&self) -> bool {
        self.records.with_replicated(|health| self.fleet.is_flush_due(health))
    }

    fn freeze(&self) -> Box<dyn Frozen> {
        self.growth.reset();
        let frozen = self.records.freeze(self.cluster_id, self.epoch);
        let arrivals = frozen.health.arrivals();
        Box::new(self.archive.archived(frozen, arrivals))
    }

    fn install(&mut self, records: &mut dyn Iterator<Item = io::Result<Vec<u8>>>) -> Result<(), InstallError> {
        let mut fleet = self.fleet.successor();
        let frozen = codec::decode_snapshot(records, self.cluster_id, &mut |health| fleet.flush(health))?;
        self.fleet = fleet;
        self.growth.reset();
        self.archive.reached(frozen.health.arrivals());
        self.records.install(frozen);
        Ok(())
    }
}

/// The result of applying an entry.
pub(crate) struct Executed {
    /// One byte for each event, then one for each register write.
    pub(crate) statuses: Bytes,
    /// The log time.
    at: Timestamp,
    /// The total number of events before the entry.
    before: u64,
    /// The total number of events after it.
    after: u64,
}

impl Records {
    /// Applies an entry.
    pub(crate) fn execute(&self, index: u64, entry: Entry) -> Executed {
        let mut log_time_ms = self.log_time_ms();
        // Log time is monotonic across leaders.
        *log_time_ms = entry.at.as_millis().max(*log_time_ms);
        let at = Timestamp::from_millis(*log_time_ms);
        for state in entry.webhooks {
            let mut webhooks = self.webhooks();
            if webhooks.len() < WEBHOOK_STATES_MAX || webhooks.contains_key(&state.id) {
                webhooks.insert(state.id.clone(), state);
            }
        }
        let Entry { events, sightings, clearances, finished, registers, .. } = entry;
        let (mut statuses, before, after) = self.change_replicated(|health| {
            let before = health.arrivals();
            for (product, device, bundle) in &clearances {
                health.clear(product, device, bundle);
            }
            health.forget(&finished);
            if events.is_empty() {
                health.expire_ids(at);
            }
            for sighting in &sightings {
                health.record_sighting(sighting, at);
            }
            let statuses = events.iter().map(|(event, about)| match health.record(event, about.as_ref(), at) {
                IngestResult::Counted => status::COUNTED,
                IngestResult::Duplicate => status::DUPLICATE,
                IngestResult::NotAttributed => status::NOT_ATTRIBUTED,
            });
            (statuses.collect::<Vec<u8>>(), before, health.arrivals())
        });
        if !registers.is_empty() {
            self.change_registers(|all| statuses.extend(registers.into_iter().map(|write| all.write(index, write))));
        }
        Executed { statuses: statuses.into(), at, before, after }
    }

    /// A cheap copy of the state between two entries.
    pub(crate) fn freeze(&self, cluster_id: u128, epoch: u64) -> FrozenEvents {
        let log_time_ms = self.log_time_ms();
        let (health, webhooks, registers) = (self.replicated(), self.webhooks().clone(), self.registers());
        FrozenEvents { health, webhooks, registers, log_time: Timestamp::from_millis(*log_time_ms), cluster_id, epoch }
    }

    /// Replaces the state.
    pub(crate) fn install(&self, frozen: FrozenEvents) {
        let FrozenEvents { health, webhooks, registers, log_time, .. } = frozen;
        let mut log_time_ms = self.log_time_ms();
        (*self.webhooks(), *log_time_ms) = (webhooks, log_time.as_millis());
        self.change_registers(|all| *all = registers);
        let before = self.change_replicated(|replicated| std::mem::replace(replicated, health));
        drop(log_time_ms);
        // Freed without the locks.
        drop(before);
    }
}

#[cfg(feature = "testing")]
fn with_unique_ids(mut entry: Entry, index: u64) -> Entry {
    entry.events.iter_mut().for_each(|(event, _)| event.event_id.push_str(&format!(" in {index}")));
    entry
}
