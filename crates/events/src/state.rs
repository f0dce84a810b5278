//! The state machine of the event log. Nodes have equal evidence at equal indexes.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use tidegate_consensus::{Application, Frozen, InstallError, RecordSink};
use tidegate_fleet::{FleetState, IngestResult};
use tidegate_fleet::{Register, Written};
use tidegate_model::{DeviceKey, Span, Timestamp};
use tidegate_proto::storage::v1::RegisterWrite;
use tidegate_replica::{Result, SnapshotStore};

use crate::archive::ArchiveWriter;
use crate::batch::status;
use crate::codec::{self, Entry, FrozenEvents, Removal};
use crate::fleet_store::FleetStore;
use crate::install::Installer;
use crate::limits::WEBHOOK_STATES_MAX;
use crate::log_state::LogState;
use crate::records::{Records, Writer};
use crate::registers;

/// The Raft application of the event log.
pub struct EventState {
    records: Arc<Records>,
    /// Poisoned to stop the node when an entry cannot be decoded.
    snapshots: Arc<SnapshotStore>,
    archive: ArchiveWriter,
    installer: Installer,
    /// The store that `records` has from this run.
    store: Arc<FleetStore>,
    /// Set once an entry could not be decoded. No later one may be applied, because the fleet store would keep the result.
    is_stuck: bool,
    /// Breaks deduplication, for tests that prove they would notice.
    #[cfg(feature = "testing")]
    pub counts_duplicates: bool,
}

impl EventState {
    pub(crate) fn new(
        records: Arc<Records>,
        snapshots: Arc<SnapshotStore>,
        archive: ArchiveWriter,
        installer: Installer,
    ) -> Self {
        let store = installer.stores.empty();
        records.install(LogState::default(), Some(Arc::clone(&store)));
        Self {
            records,
            snapshots,
            archive,
            installer,
            store,
            is_stuck: false,
            #[cfg(feature = "testing")]
            counts_duplicates: false,
        }
    }

    /// The evidence after the last applied entry.
    #[cfg(feature = "testing")]
    #[must_use]
    pub fn evidence(&self) -> tidegate_fleet::FleetState {
        self.records.writer().state.fleet_state.clone()
    }
}

impl Application for EventState {
    fn apply(&mut self, index: u64, payload: &[u8]) -> Bytes {
        if self.is_stuck || self.records.has_applied(index) {
            return Bytes::new();
        }
        self.installer.remove_leftovers();
        match codec::decode_entry(payload) {
            Ok(entry) => {
                #[cfg(feature = "testing")]
                let entry = if self.counts_duplicates { with_unique_ids(entry, index) } else { entry };
                let Executed { statuses, at, before, after } = self.records.execute(index, entry);
                // A failed read of the fleet store makes the result meaningless.
                if self.installer.stores.fault.is_raised() || self.snapshots.poison_reason().is_some() {
                    return Bytes::new();
                }
                self.records.note_applied(index);
                if after > before {
                    self.archive.write(before, at, payload, &statuses);
                }
                statuses
            }
            // Skipping it would make this node differ from the others.
            Err(error) => {
                self.is_stuck = true;
                self.snapshots.poison(format!("event log entry {index} cannot be applied by this build: {error}"));
                Bytes::new()
            }
        }
    }

    fn publish(&mut self, applied_index: u64) {
        if !self.is_stuck {
            self.records.note_applied(applied_index);
        }
        self.records.publish(&self.records.writer());
        self.records.start_flush(&*self.installer.stores.platform.spawner);
        self.records.notify_changed();
    }

    fn is_publish_slow(&self) -> bool {
        self.records.is_flush_due()
    }

    fn freeze(&self) -> Box<dyn Frozen> {
        let frozen = self.records.freeze(self.installer.stores.cluster_id, self.installer.stores.epoch);
        let arrivals = frozen.state.fleet_state.arrivals();
        let may_refer = self.store.files().is_some();
        if !self.is_stuck && !may_refer && !self.store.is_referenced() {
            return self.archive.archived(frozen, arrivals);
        }
        self.store.set_referenced();
        let record = codec::encode_reference(frozen.cluster_id, frozen.epoch, frozen.state.next_index);
        let reference = StoreReference { records: Arc::clone(&self.records), record: Some(record).filter(|_| !self.is_stuck) };
        self.archive.archived(reference, arrivals)
    }

    fn install(&mut self, records: &mut dyn Iterator<Item = io::Result<Vec<u8>>>) -> Result<(), InstallError> {
        let (state, store) = self.installer.load(records)?;
        self.archive.reached(state.fleet_state.arrivals());
        self.records.install(state, Some(Arc::clone(&store)));
        std::mem::replace(&mut self.store, store).discard();
        Ok(())
    }
}

impl Drop for EventState {
    fn drop(&mut self) {
        self.store.close();
    }
}

/// A snapshot that refers to the fleet store, once that has its state.
struct StoreReference {
    records: Arc<Records>,
    /// `None` if the state lacks an entry. The node is then stopping.
    record: Option<Vec<u8>>,
}

impl Frozen for StoreReference {
    fn write(&self, sink: &mut RecordSink<'_>) -> io::Result<()> {
        let record = self.record.as_ref().ok_or(io::ErrorKind::WouldBlock)?;
        // The log keeps its entries until a retry succeeds.
        self.records.flush().map_err(|error| io::Error::new(io::ErrorKind::WouldBlock, error))?;
        sink(record)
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
        let Writer { state, store } = &mut *self.writer();
        let executed = state.execute(index, entry);
        store.iter().for_each(|store| store.write_path.encode_if_due(state));
        executed
    }

    /// A cheap copy of the state between two entries.
    pub(crate) fn freeze(&self, cluster_id: u128, epoch: u64) -> FrozenEvents {
        FrozenEvents { state: self.writer().state.clone(), cluster_id, epoch }
    }
}

impl LogState {
    /// No limit is checked here: the nodes that admit and propose a report have done that.
    fn execute(&mut self, index: u64, entry: Entry) -> Executed {
        let Entry { at, events, sightings, orders_checks, clearances, finished, webhooks, registers, removals } = entry;
        self.next_index = index + 1;
        if at.since(self.log_time) >= tidegate_controller::limits::OUTAGE_MIN {
            self.gap = Some((self.log_time, at));
        }
        // Log time is monotonic across leaders.
        self.log_time = self.log_time.max(at);
        let (at, fleet_state) = (self.log_time, &mut self.fleet_state);
        for state in webhooks {
            if self.webhooks.len() < WEBHOOK_STATES_MAX || self.webhooks.contains_key(&state.id) {
                self.webhooks.insert(state.id.clone(), state);
            }
        }
        let before = fleet_state.arrivals();
        for (product, device, bundle) in &clearances {
            fleet_state.clear(product, device, bundle);
        }
        fleet_state.forget(&finished);
        fleet_state.expire_ids(at);
        let record = if orders_checks { FleetState::record_sighting } else { FleetState::record_undated_sighting };
        sightings.iter().for_each(|sighting| record(fleet_state, sighting, at));
        let statuses = events.iter().map(|(event, about)| match fleet_state.record(event, about.as_ref(), at) {
            IngestResult::Counted => status::COUNTED,
            IngestResult::Duplicate => status::DUPLICATE,
            IngestResult::NotAttributed => status::NOT_ATTRIBUTED,
        });
        let mut statuses: Vec<u8> = statuses.collect();
        for RegisterWrite { key, expected_revision, value } in registers {
            // The index is the revision, so revisions are never reused.
            statuses.push(
                match fleet_state.write_register(key, expected_revision, Register { revision: index, value: value[..].into() }) {
                    Written::Yes => registers::status::WRITTEN,
                    Written::Conflict => registers::status::CONFLICT,
                    Written::TooLarge => registers::status::FULL,
                },
            );
        }
        let after = fleet_state.arrivals();
        removals.iter().for_each(|removal| self.remove(removal, at));
        Executed { statuses: statuses.into(), at, before, after }
    }

    fn remove(&mut self, removal: &Removal, at: Timestamp) {
        match removal {
            Removal::Expired { product, devices, seen_before } => {
                return self.fleet_state.remove_devices(product, devices, Some(*seen_before), at);
            }
            Removal::Devices { product, devices } => {
                self.fleet_state.remove_devices(product, devices, None, at);
                self.erasures.add(product.as_str(), devices.iter().map(DeviceKey::as_str), at);
            }
            Removal::Product(product) => {
                self.fleet_state.remove_product(product);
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
