//! The state machine of the event log. Nodes have equal evidence at equal indexes.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use tidegate_consensus::{Application, Frozen, InstallError};
use tidegate_controller::IngestResult;
use tidegate_controller::health::{Register, Written};
use tidegate_model::{DeviceKey, Span, Timestamp};
use tidegate_proto::storage::v1::RegisterWrite;
use tidegate_replica::{Result, SnapshotStore};

use crate::archive::ArchiveWriter;
use crate::batch::status;
use crate::codec::{self, Entry, FrozenEvents, Removal};
use crate::fleet_store::FleetStore;
use crate::limits::WEBHOOK_STATES_MAX;
use crate::log_state::LogState;
use crate::records::Records;
use crate::registers;

/// The Raft application of the event log.
pub struct EventState {
    cluster_id: u128,
    epoch: u64,
    records: Arc<Records>,
    /// Poisoned to stop the node when an entry cannot be decoded.
    snapshots: Arc<SnapshotStore>,
    archive: ArchiveWriter,
    /// Stays empty: `records` gets its successors.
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
        archive: ArchiveWriter,
        fleet: FleetStore,
    ) -> Self {
        records.install(LogState::default(), Some(fleet.successor()));
        Self {
            cluster_id: settings.cluster_id,
            epoch: settings.epoch,
            records,
            snapshots,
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
        self.records.writer().state.health.clone()
    }
}

impl Application for EventState {
    fn apply(&mut self, index: u64, payload: &[u8]) -> Bytes {
        match codec::decode_entry(payload) {
            Ok(entry) => {
                #[cfg(feature = "testing")]
                let entry = if self.counts_duplicates { with_unique_ids(entry, index) } else { entry };
                let Executed { statuses, at, before, after } = self.records.execute(index, entry);
                // A failed read of the fleet store makes the result meaningless.
                if self.fleet.has_failed() || self.snapshots.poison_reason().is_some() {
                    return Bytes::new();
                }
                self.records.note_digest(index);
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

    fn publish(&mut self, applied_index: u64) {
        self.records.note_digest(applied_index);
        self.records.flush();
        self.records.notify_changed();
    }

    fn is_publish_slow(&self) -> bool {
        self.records.is_flush_due()
    }

    fn freeze(&self) -> Box<dyn Frozen> {
        let frozen = self.records.freeze(self.cluster_id, self.epoch);
        let arrivals = frozen.state.health.arrivals();
        Box::new(self.archive.archived(frozen, arrivals))
    }

    fn install(&mut self, records: &mut dyn Iterator<Item = io::Result<Vec<u8>>>) -> Result<(), InstallError> {
        let mut fleet = self.fleet.successor();
        let frozen = codec::decode_snapshot(records, self.cluster_id, &mut |health| fleet.flush(health))?;
        self.archive.reached(frozen.state.health.arrivals());
        self.records.install(frozen.state, Some(fleet));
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
        self.writer().state.execute(index, entry)
    }

    /// A cheap copy of the state between two entries.
    pub(crate) fn freeze(&self, cluster_id: u128, epoch: u64) -> FrozenEvents {
        FrozenEvents { state: self.writer().state.clone(), cluster_id, epoch }
    }
}

impl LogState {
    /// No limit is checked here: the nodes that admit and propose a report have done that.
    fn execute(&mut self, index: u64, entry: Entry) -> Executed {
        let Entry { at, events, sightings, clearances, finished, webhooks, registers, removals } = entry;
        if at.since(self.log_time) >= tidegate_controller::limits::OUTAGE_MIN {
            self.gap = Some((self.log_time, at));
        }
        // Log time is monotonic across leaders.
        self.log_time = self.log_time.max(at);
        let (at, health) = (self.log_time, &mut self.health);
        for state in webhooks {
            if self.webhooks.len() < WEBHOOK_STATES_MAX || self.webhooks.contains_key(&state.id) {
                self.webhooks.insert(state.id.clone(), state);
            }
        }
        let before = health.arrivals();
        for (product, device, bundle) in &clearances {
            health.clear(product, device, bundle);
        }
        health.forget(&finished);
        health.expire_ids(at);
        for sighting in &sightings {
            health.record_sighting(sighting, at);
        }
        let statuses = events.iter().map(|(event, about)| match health.record(event, about.as_ref(), at) {
            IngestResult::Counted => status::COUNTED,
            IngestResult::Duplicate => status::DUPLICATE,
            IngestResult::NotAttributed => status::NOT_ATTRIBUTED,
        });
        let mut statuses: Vec<u8> = statuses.collect();
        for RegisterWrite { key, expected_revision, value } in registers {
            // The index is the revision, so revisions are never reused.
            statuses.push(
                match health.write_register(key, expected_revision, Register { revision: index, value: value[..].into() }) {
                    Written::Yes => registers::status::WRITTEN,
                    Written::Conflict => registers::status::CONFLICT,
                    Written::TooLarge => registers::status::FULL,
                },
            );
        }
        let after = health.arrivals();
        removals.iter().for_each(|removal| self.remove(removal, at));
        Executed { statuses: statuses.into(), at, before, after }
    }

    fn remove(&mut self, removal: &Removal, at: Timestamp) {
        match removal {
            Removal::Expired { product, devices, seen_before } => {
                return self.health.remove_devices(product, devices, Some(*seen_before), at);
            }
            Removal::Devices { product, devices } => {
                self.health.remove_devices(product, devices, None, at);
                self.erasures.add(product.as_str(), devices.iter().map(DeviceKey::as_str), at);
            }
            Removal::Product(product) => {
                self.health.remove_product(product);
                self.erasures.add(product.as_str(), [""], at);
            }
        }
        // The erasure must not cover the events of the next entry.
        self.log_time = at.plus(Span::from_millis(1));
    }
}

#[cfg(feature = "testing")]
fn with_unique_ids(mut entry: Entry, index: u64) -> Entry {
    entry.events.iter_mut().for_each(|(event, _)| event.event_id.push_str(&format!(" in {index}")));
    entry
}
