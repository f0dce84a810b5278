//! Adapts the store's snapshot files to openraft.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use tidegate_platform::{Backoff, Spawner};
use tidegate_store as store;
use tidegate_store::{SnapshotHeader, Snapshots};

use super::blocking;
use super::log::{id_from_store, id_to_store};
use super::types::{CommittedLeaderId, Record, SnapshotMeta};
use crate::application::{Frozen, RecordSink};
use crate::codec::{retired_from_disk, stored_membership_from_disk, stored_membership_to_disk};
use crate::limits::{SNAPSHOT_BACKOFF_MAX, SNAPSHOT_BACKOFF_MIN, SNAPSHOT_CHUNK_BYTES, SNAPSHOT_RECORD_BYTES_MAX};
use crate::loading::Loading;

/// A snapshot with its description.
pub(crate) type Snapshot = openraft::Snapshot<CommittedLeaderId, u64, Record, SnapshotData>;

/// A snapshot as openraft passes it around.
pub(crate) enum SnapshotData {
    /// A complete, verified file.
    Stored {
        /// Its directory.
        snapshots: Snapshots,
        /// Which one.
        meta: store::SnapshotMeta,
    },
    /// Bytes received from the leader, complete but not yet verified.
    Received(store::snapshot::Incoming),
}

impl SnapshotData {
    fn stored(&self) -> io::Result<(&Snapshots, &store::SnapshotMeta)> {
        match self {
            Self::Stored { snapshots, meta } => Ok((snapshots, meta)),
            Self::Received(_) => Err(io::Error::other("a received snapshot is read only after it is stored")),
        }
    }

    /// Ids of former members, as the header names them.
    pub(crate) fn retired(&self) -> io::Result<BTreeSet<u64>> {
        retired_from_disk(&self.stored()?.1.membership).map_err(io::Error::other)
    }

    /// The records. The last item is an error if verification fails.
    pub(crate) fn records(&self) -> io::Result<impl Iterator<Item = io::Result<Vec<u8>>> + use<>> {
        let (snapshots, meta) = self.stored()?;
        Ok(snapshots.read(meta).map_err(io::Error::other)?.map(|record| record.map_err(io::Error::other)))
    }
}

/// The snapshot directory of one node. Cheap to clone.
#[derive(Clone)]
pub(crate) struct SnapshotFiles {
    snapshots: Snapshots,
    spawner: Arc<dyn Spawner>,
    epoch: u64,
    /// Cancelled at shutdown, which ends a build or an installation.
    pub(crate) loading: Arc<Loading>,
}

impl SnapshotFiles {
    pub(crate) fn new(snapshots: Snapshots, spawner: Arc<dyn Spawner>, epoch: u64) -> Self {
        Self { snapshots, spawner, epoch, loading: Arc::default() }
    }

    pub(crate) fn store(&self) -> &Snapshots {
        &self.snapshots
    }

    /// Runs work that may block.
    pub(crate) async fn blocking<T: Send + 'static>(
        &self,
        name: &'static str,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        blocking::run(&*self.spawner, name, work).await
    }

    /// The newest snapshot, if there is one.
    pub(crate) async fn latest(&self) -> io::Result<Option<(SnapshotMeta, SnapshotData)>> {
        let Some(meta) = self.snapshots.latest() else { return Ok(None) };
        if meta.epoch != self.epoch {
            let (path, found, expected) = (meta.path().display(), meta.epoch, self.epoch);
            return Err(io::Error::other(format!("{path} is of epoch {found}, this node is in epoch {expected}")));
        }
        let raft_meta = meta_from_store(&meta)?;
        Ok(Some((raft_meta, SnapshotData::Stored { snapshots: self.snapshots.clone(), meta })))
    }

    /// Writes a verified, durable snapshot. Retries while the disk is full or the state is not ready; meanwhile the log retains
    /// its entries, and openraft starts no other build.
    pub(crate) async fn build(
        &self,
        meta: SnapshotMeta,
        retired: Arc<BTreeSet<u64>>,
        mut frozen: Box<dyn Frozen>,
    ) -> io::Result<SnapshotData> {
        let header = Arc::new(header_of(&meta, &retired, self.epoch));
        let mut backoff = Backoff::new(SNAPSHOT_BACKOFF_MIN, SNAPSHOT_BACKOFF_MAX);
        loop {
            let delay = backoff.next_delay();
            self.loading.check()?;
            let (snapshots, header, loading) = (self.snapshots.clone(), Arc::clone(&header), Arc::clone(&self.loading));
            let work = move || {
                let written =
                    write(&snapshots, &header, |sink| frozen.write(&mut |record| loading.check().and_then(|()| sink(record))));
                (frozen, written)
            };
            let (back, written) = self.blocking("build-snapshot", work).await?;
            match written {
                Err(error) if is_retryable(&error) => {
                    if delay == SNAPSHOT_BACKOFF_MAX {
                        tracing::warn!(%error, "cannot write the snapshot yet, retrying");
                    }
                }
                written => return written.map(|meta| SnapshotData::Stored { snapshots: self.snapshots.clone(), meta }),
            }
            frozen = back;
            tokio::time::sleep(delay).await;
        }
    }

    /// Verifies and durably stores a received snapshot. One from another directory, as openraft's test suite passes, is copied.
    pub(crate) async fn persist(&self, data: SnapshotData) -> io::Result<SnapshotData> {
        let snapshots = self.snapshots.clone();
        let meta = match data {
            SnapshotData::Stored { ref meta, .. } if snapshots.list().contains(meta) => return Ok(data),
            SnapshotData::Stored { snapshots: other, meta } => {
                self.blocking("copy-snapshot", move || copy(&other, &meta, &snapshots)).await?.map_err(io::Error::other)?
            }
            SnapshotData::Received(incoming) => {
                self.blocking("keep-snapshot", move || snapshots.install(incoming)).await?.map_err(io::Error::other)?
            }
        };
        Ok(SnapshotData::Stored { snapshots: self.snapshots.clone(), meta })
    }
}

pub(crate) fn write(
    snapshots: &Snapshots,
    header: &SnapshotHeader,
    state: impl FnOnce(&mut RecordSink<'_>) -> io::Result<()>,
) -> io::Result<store::SnapshotMeta> {
    let mut writer = snapshots.begin(header).map_err(io::Error::other)?;
    state(&mut |record| {
        if record.len() > SNAPSHOT_RECORD_BYTES_MAX {
            let len = record.len();
            return Err(io::Error::other(format!("snapshot record of {len} bytes must be <= {SNAPSHOT_RECORD_BYTES_MAX}")));
        }
        writer.record(record).map_err(io::Error::other)
    })?;
    snapshots.finish(writer).map_err(io::Error::other)
}

/// Whether a retry may succeed.
fn is_retryable(error: &io::Error) -> bool {
    let fault = error.get_ref().and_then(|source| source.downcast_ref::<store::Fault>());
    error.kind() == io::ErrorKind::WouldBlock || fault.is_some_and(store::Fault::is_full)
}

fn copy(from: &Snapshots, meta: &store::SnapshotMeta, to: &Snapshots) -> Result<store::SnapshotMeta, store::Fault> {
    let bytes = from.bytes(meta)?;
    let mut incoming = to.begin_install()?;
    while incoming.received() < bytes.len() {
        let offset = incoming.received();
        incoming.write(offset, &bytes.chunk(offset, SNAPSHOT_CHUNK_BYTES)?)?;
    }
    to.install(incoming)
}

fn header_of(meta: &SnapshotMeta, retired: &BTreeSet<u64>, epoch: u64) -> SnapshotHeader {
    let last = meta.last_log_id.as_ref().map(id_to_store);
    SnapshotHeader { epoch, last, membership: stored_membership_to_disk(&meta.last_membership, retired) }
}

fn meta_from_store(meta: &store::SnapshotMeta) -> io::Result<SnapshotMeta> {
    Ok(SnapshotMeta {
        last_log_id: meta.last.map(id_from_store),
        last_membership: stored_membership_from_disk(&meta.membership).map_err(|reason| {
            io::Error::other(format!("the membership in {} cannot be decoded: {reason}", meta.path().display()))
        })?,
    })
}
