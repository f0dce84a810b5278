//! openraft's own suite for storage, run on the adaptors over the real log and snapshot files.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
use tidegate_platform::{Spawner, SystemClock, TokioSpawner};
use tidegate_store::testing::FaultVfs;
use tidegate_store::{ClusterId, DataDir, Identity, LogOptions, LogWriter, StoreUuid};

use super::live_counters::LiveCounters;
use super::log::{Pending, RaftLog};
use super::machine::Machine;
use super::snapshot::SnapshotFiles;
use super::types::Types;
use crate::application::{Application, Frozen, InstallError};
use crate::runtime::Production;

/// Counts what it applies.
pub(super) struct Counter(pub(super) u64);

impl Application for Counter {
    fn apply(&mut self, _index: u64, _payload: &[u8]) -> Bytes {
        self.0 += 1;
        Bytes::new()
    }

    fn is_publish_slow(&self) -> bool {
        self.0.is_multiple_of(2)
    }

    fn publish(&mut self, _applied_index: u64) {}

    fn freeze(&self) -> Box<dyn Frozen> {
        Box::new(Self(self.0))
    }

    fn install(&mut self, records: &mut dyn Iterator<Item = std::io::Result<Vec<u8>>>) -> Result<(), InstallError> {
        for record in records {
            let record = record.map_err(InstallError::Read)?;
            self.0 = u64::from_be_bytes(record.try_into().unwrap());
        }
        Ok(())
    }
}

impl Frozen for Counter {
    fn write(&self, sink: &mut dyn FnMut(&[u8]) -> std::io::Result<()>) -> std::io::Result<()> {
        sink(&self.0.to_be_bytes())
    }
}

/// An empty store in memory. The caller drives the log's writer.
pub(super) fn empty_store(spawner: Arc<dyn Spawner>) -> (DataDir, RaftLog, LogWriter, SnapshotFiles) {
    let mut data_dir = DataDir::open(Arc::new(FaultVfs::new()), Path::new("/data")).unwrap();
    let options = LogOptions::small();
    let identity = Identity { cluster: ClusterId([1; 16]), node: 0, store: StoreUuid([2; 16]) };
    data_dir.initialize(identity, 1, 0, &options).unwrap();
    let (log, writer) = data_dir.open_log(0, &options).unwrap();
    let log = RaftLog::new(log, Pending::new(Arc::new(SystemClock::new())));
    let files = SnapshotFiles::new(data_dir.open_snapshots(0).unwrap(), spawner, 1);
    (data_dir, log, writer, files)
}

struct Builder;

impl StoreBuilder<Types<Production>, RaftLog, Machine, DataDir> for Builder {
    async fn build(&self) -> Result<(DataDir, RaftLog, Machine), StorageError<Types<Production>>> {
        let (data_dir, log, writer, files) = empty_store(Arc::new(TokioSpawner));
        writer.spawn(&TokioSpawner, Box::new(|ended| ended.unwrap()));
        let (machine, _) = Machine::open(Box::new(Counter(0)), files, Arc::new(LiveCounters::default())).await.unwrap();
        Ok((data_dir, log, machine))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn openrafts_storage_suite_passes_on_the_real_log_and_snapshots() {
    Suite::<_, _, _, Builder, _>::test_all(Builder).await.unwrap();
}
