//! A durable queue for install events, used while no upstream is reachable.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use prost::Message as _;
use tidegate_platform::Platform;
use tidegate_proto::edge::v1::ReportRequest;
use tidegate_store::{ClusterId, DataDir, Fault, Identity, Log, LogId, LogOptions, LogRecord, LogStore as _, Op, StoreUuid};
use tokio::sync::{Mutex, oneshot};

use crate::limits::{QUEUE_BYTES_MAX, QUEUE_READ_BYTES, QUEUE_SEGMENT_BYTES};

/// The directory has one log.
const GROUP: u64 = 0;

/// A FIFO queue of reports.
pub(crate) struct EventQueue {
    log: Log,
    /// Serializes index assignment.
    order: Mutex<()>,
    bytes: AtomicU64,
    /// Holds the directory lock.
    _data_dir: DataDir,
}

/// Why a report was not queued.
#[derive(Debug, thiserror::Error)]
pub(crate) enum QueueError {
    #[error("the event queue has reached {QUEUE_BYTES_MAX} bytes, or the disk is full")]
    Full,
    #[error("cannot queue events: {reason}")]
    Disk { reason: String },
}

impl QueueError {
    pub(crate) fn disk(error: impl std::fmt::Display) -> Self {
        Self::Disk { reason: error.to_string() }
    }
}

impl EventQueue {
    /// Opens or creates the queue. Blocks on disk I/O.
    pub(crate) fn open(directory: &Path, platform: &Platform) -> Result<Self, Fault> {
        let mut options = LogOptions::production();
        options.segment_bytes = QUEUE_SEGMENT_BYTES;
        options.spare_segments = 1;
        options.low_mark_segments = 1;
        options.cache_bytes = QUEUE_READ_BYTES;
        let mut data_dir = DataDir::open(Arc::clone(&platform.vfs), directory)?;
        if data_dir.identity().is_none() {
            let mut uuid = [0; 16];
            platform.random.fill(&mut uuid);
            // The queue belongs to no cluster.
            let identity = Identity { cluster: ClusterId(uuid), node: 1, store: StoreUuid(uuid) };
            data_dir.initialize(identity, 1, GROUP, &options)?;
        }
        let (log, writer) = data_dir.open_log(GROUP, &options)?;
        writer.spawn(
            &*platform.spawner,
            Box::new(|ended| {
                if let Err(fault) = ended {
                    tracing::error!(%fault, "cannot write the event queue");
                }
            }),
        );
        let queue = Self { log, order: Mutex::new(()), bytes: AtomicU64::new(0), _data_dir: data_dir };
        let mut from = 0;
        loop {
            let records = queue.log.get(from..u64::MAX, QUEUE_READ_BYTES as u64)?;
            let Some(last) = records.last() else { return Ok(queue) };
            from = last.id.index + 1;
            queue.bytes.fetch_add(records.iter().map(|record| record.payload.len() as u64).sum(), Ordering::Relaxed);
        }
    }

    /// Appends a report, and returns once it is durable.
    pub(crate) async fn push(&self, report: &ReportRequest) -> Result<(), QueueError> {
        let payload = report.encode_to_vec();
        let bytes = payload.len() as u64;
        if self.bytes.load(Ordering::Relaxed) + bytes > QUEUE_BYTES_MAX || self.log.space().below_low_mark {
            return Err(QueueError::Full);
        }
        let durable = {
            let _order = self.order.lock().await;
            let index = self.log.state().last.map_or(1, |last| last.index + 1);
            let record = LogRecord { id: LogId { term: 1, node: 1, index }, payload: payload.into() };
            self.submit(Op::Append(vec![record])).await?
        };
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        durable.await.map_err(QueueError::disk)?.map_err(QueueError::disk)
    }

    async fn submit(&self, op: Op) -> Result<oneshot::Receiver<Result<(), Fault>>, QueueError> {
        let (done, durable) = oneshot::channel();
        let done = Box::new(move |result| {
            // The caller may have been canceled.
            let _is_wanted = done.send(result).is_ok();
        });
        self.log.submit_when_ready(op, done).await.map_err(QueueError::disk)?;
        Ok(durable)
    }

    /// The oldest reports, with their indexes.
    pub(crate) fn oldest(&self) -> Result<Vec<(u64, ReportRequest)>, Fault> {
        let records = self.log.get(0..u64::MAX, QUEUE_READ_BYTES as u64)?;
        // The log verifies checksums, so decoding cannot fail.
        let request = |record: LogRecord| (record.id.index, ReportRequest::decode(record.payload).unwrap_or_default());
        Ok(records.into_iter().map(request).collect())
    }

    /// Removes the reports up to this index.
    pub(crate) async fn pop(&self, upto: u64, bytes: u64) -> Result<(), QueueError> {
        let _written_with_the_next = self.submit(Op::Purge { upto: LogId { term: 1, node: 1, index: upto } }).await?;
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
        Ok(())
    }

    /// Queued bytes.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_proto::device::v1::InstallEvent;

    use super::*;

    fn report(number: u64) -> ReportRequest {
        let event = InstallEvent { event_id: format!("e{number}"), ..InstallEvent::default() };
        ReportRequest { events: vec![event], ..ReportRequest::default() }
    }

    #[tokio::test]
    async fn queued_requests_keep_their_order_and_survive_a_crash() {
        let directory = tempfile::tempdir().unwrap();
        let platform = Platform::system();
        let queue = EventQueue::open(directory.path(), &platform).unwrap();
        for number in 1..=3 {
            queue.push(&report(number)).await.unwrap();
        }
        queue.pop(1, report(1).encoded_len() as u64).await.unwrap();
        queue.push(&report(4)).await.unwrap();
        let bytes = queue.bytes();
        // A copy of the open directory simulates a crash.
        let copy = tempfile::tempdir().unwrap();
        copy_all(directory.path(), copy.path());
        let again = EventQueue::open(copy.path(), &platform).unwrap();
        let expected: Vec<_> = (2..=4).map(|number| (number, report(number))).collect();
        assert_eq!((again.oldest().unwrap(), again.bytes()), (expected, bytes));
    }

    fn copy_all(from: &Path, to: &Path) {
        for entry in std::fs::read_dir(from).unwrap() {
            let entry = entry.unwrap();
            let target = to.join(entry.file_name());
            if entry.file_type().unwrap().is_dir() {
                std::fs::create_dir_all(&target).unwrap();
                copy_all(&entry.path(), &target);
            } else {
                std::fs::copy(entry.path(), target).unwrap();
            }
        }
    }
}
