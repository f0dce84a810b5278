//! Carries the fleet state into a new epoch: [`replay`] reads it from a stopped node, and [`bootstrap`] begins an event log with it.
//!
//! The state is a stream of records, of which only the first is decoded here. The count of events is kept, and positions have a
//! range per epoch, so readers and webhooks see the old epoch's events as expired and never see a position twice.

use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use tidegate_consensus::offline::{self, OfflineError, OfflineStore};
use tidegate_consensus::{Application, Frozen, InstallError, RecordSink, Settings};
use tidegate_platform::Platform;
use tidegate_proto::storage::v1::EventStateMeta;

use crate::archive::epoch_base;
use crate::codec;
use crate::fleet_store::FleetStores;
use crate::install::Installer;
use crate::limits::{OFFLINE_CACHE_BYTES, RAFT_GROUP};
use crate::records::Records;
use crate::service::{self, DATA_DIR};

/// The event log of a stopped node.
pub struct Replayed {
    /// Its last entry.
    pub last_index: u64,
    /// The state after that entry.
    pub state: Box<dyn Frozen>,
}

/// Checks, by its first record, that a fleet state belongs to the cluster and that this build can read it.
pub fn check_first_record(record: &[u8], cluster_id: u128) -> Result<(), InstallError> {
    codec::decode_meta(record, cluster_id).map(drop)
}

/// Replays the event log in the data directory `node_dir`, including entries not known to be committed; `None` if the node never
/// joined one. `progress` receives the bytes of the snapshot that were read so far, and their total. A fleet store that the snapshot
/// refers to is not changed, because it must only have committed entries.
pub fn replay(
    platform: &Platform,
    node_dir: &Path,
    cluster_id: u128,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<Option<Replayed>, OfflineError> {
    let store = match OfflineStore::open(Arc::clone(&platform.vfs), &node_dir.join(DATA_DIR)) {
        Err(OfflineError::NoStore { .. }) => return Ok(None),
        store => store?,
    };
    if store.cluster_id() != cluster_id {
        return Err(InstallError::State { reason: "the event log belongs to another cluster".to_owned() }.into());
    }
    let stores = FleetStores::new(&node_dir.join(DATA_DIR), cluster_id, store.epoch(), platform.clone(), OFFLINE_CACHE_BYTES);
    let installer = Installer::new(stores, true, Box::new(|_, _| Err(io::Error::other("use another node, or a backup"))));
    let mut application = Replay { records: Records::default(), installer, error: None };
    let log = store.replay(RAFT_GROUP, &mut application, progress)?;
    if let Some(error) = application.error.take() {
        return Err(error);
    }
    if application.installer.stores.fault.is_raised() {
        return Err(InstallError::Read(io::Error::other("cannot read the fleet store")).into());
    }
    Ok((!log.members.is_empty()).then(|| Replayed { last_index: log.last_index, state: application.freeze() }))
}

/// Creates the event log of a new epoch, with this node as its only voter and the records that `state` writes as its snapshot.
/// Without records, the state is empty. `base` has the settings of the configuration's group.
pub fn bootstrap(
    base: &Settings,
    platform: &Platform,
    state: impl FnOnce(&mut RecordSink<'_>) -> io::Result<()>,
) -> Result<(), OfflineError> {
    let Settings { cluster_id, epoch, .. } = *base;
    // Register revisions are log indexes, so the log begins above all indexes of earlier epochs. This also makes a joining node
    // lag too far for a vote until it has installed the snapshot.
    let index = epoch_base(epoch);
    let in_new_epoch = |sink: &mut RecordSink<'_>| {
        let mut has_meta = false;
        state(&mut |record| {
            if std::mem::replace(&mut has_meta, true) {
                return sink(record);
            }
            let meta = codec::decode_meta(record, cluster_id).map_err(io::Error::other)?;
            sink(&codec::encode_meta(EventStateMeta { epoch, ..meta }))
        })?;
        if has_meta { Ok(()) } else { sink(&codec::encode_meta(codec::new_meta(cluster_id, epoch))) }
    };
    offline::bootstrap(&service::settings(base), platform, index, in_new_epoch).map(drop)
}

/// Applies entries as a node does, but archives nothing.
struct Replay {
    records: Records,
    installer: Installer,
    /// The first entry that this build cannot decode.
    error: Option<OfflineError>,
}

impl Application for Replay {
    fn apply(&mut self, index: u64, payload: &[u8]) -> Bytes {
        if self.records.has_applied(index) {
            return Bytes::new();
        }
        match codec::decode_entry(payload) {
            Ok(entry) => {
                let statuses = self.records.execute(index, entry).statuses;
                if self.records.is_flush_due() {
                    // Without an index, the node will not take the store for its own.
                    self.records.writer().state.next_index = 0;
                    drop(self.records.flush().inspect_err(|error| self.records.postpone_flush(error)));
                }
                statuses
            }
            Err(reason) => {
                self.error.get_or_insert_with(|| OfflineError::Undecodable { what: format!("event log entry {index}"), reason });
                Bytes::new()
            }
        }
    }

    fn publish(&mut self, _applied_index: u64) {}

    fn freeze(&self) -> Box<dyn Frozen> {
        Box::new(self.records.freeze(self.installer.stores.cluster_id, self.installer.stores.epoch))
    }

    fn install(&mut self, records: &mut dyn Iterator<Item = io::Result<Vec<u8>>>) -> Result<(), InstallError> {
        let (state, store) = self.installer.load(records)?;
        self.records.install(state, Some(store).filter(|store| !store.is_referenced()));
        Ok(())
    }
}

impl Drop for Replay {
    fn drop(&mut self) {
        self.records.store().inspect(|store| store.discard());
    }
}
