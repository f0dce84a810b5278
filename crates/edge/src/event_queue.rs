//! A durable queue for install events, used while no upstream is reachable.
//!
//! The log only records what was queued; `backlog` tracks what is delivered. After a restart, everything behind the oldest
//! undelivered report is sent again, and the cluster deduplicates it.

use std::path::Path;
use std::sync::Arc;

use prost::Message as _;
use tidegate_gateway::event_rules::EventPriority;
use tidegate_platform::Platform;
use tidegate_proto::edge::v1::ReportRequest;
use tidegate_store::{ClusterId, DataDir, Fault, Identity, Log, LogId, LogOptions, LogRecord, LogStore as _, Op, StoreUuid};
use tokio::sync::{Mutex, oneshot};

use crate::backlog::{Backlog, Part, Selected};
use crate::limits::{QUEUE_BYTES_MAX, QUEUE_READ_BYTES, QUEUE_SEGMENT_BYTES};
use crate::metrics::QueueMetrics;
use crate::report_parts::by_product;

/// The directory has one log.
const GROUP: u64 = 0;

/// A queue of reports. Any task may push; only one may remove or compact.
pub(crate) struct EventQueue {
    log: Log,
    /// Locked while the log is changed, so that both agree.
    backlog: Mutex<Backlog>,
    pub(crate) metrics: QueueMetrics,
    /// Holds the directory lock.
    _data_dir: DataDir,
}

/// Resolves when an operation is on disk.
type Durable = oneshot::Receiver<Result<(), Fault>>;

/// Why the queue could not be changed or read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum QueueError {
    #[error("the event queue or its disk is full")]
    Full,
    #[error("cannot use the event queue: {reason}")]
    Disk { reason: String },
}

impl QueueError {
    pub(crate) fn disk(error: impl std::fmt::Display) -> Self {
        Self::Disk { reason: error.to_string() }
    }
}

impl EventQueue {
    /// Opens or creates the queue. Blocks on disk I/O.
    pub(crate) fn open(directory: &Path, platform: &Platform, metrics: QueueMetrics) -> Result<Self, Fault> {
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
        let (mut backlog, mut from) = (Backlog::new(QUEUE_BYTES_MAX), 0);
        loop {
            let records = log.get(from..u64::MAX, QUEUE_READ_BYTES as u64)?;
            let Some(last) = records.last() else { break };
            from = last.id.index + 1;
            for record in records {
                backlog.add(record.id.index, Part::all_of(decode(record)));
            }
        }
        metrics.set_bytes(backlog.bytes());
        Ok(Self { log, backlog: Mutex::new(backlog), metrics, _data_dir: data_dir })
    }

    /// Appends a report, and returns once it is durable.
    pub(crate) async fn push(&self, report: &ReportRequest) -> Result<(), QueueError> {
        let parts = Part::all_of(report.clone());
        let durable = {
            let mut backlog = self.backlog.lock().await;
            if !backlog.has_room(&parts) || self.log.space().below_low_mark {
                return Err(QueueError::Full);
            }
            let durable = self.append(&mut backlog, report, parts).await?;
            self.metrics.set_bytes(backlog.bytes());
            durable
        };
        wait_for(durable).await
    }

    /// The products with undelivered events.
    pub(crate) async fn products(&self) -> Vec<String> {
        self.backlog.lock().await.products()
    }

    /// The oldest parts of the wanted products and priorities that fit into one request, and the events of each.
    pub(crate) async fn oldest(
        &self,
        is_wanted: impl Fn(&str, EventPriority) -> bool,
    ) -> Result<(Vec<Selected>, Vec<ReportRequest>), QueueError> {
        let selected = self.backlog.lock().await.select(is_wanted);
        let reports = selected.iter().map(|part| self.read(part)).collect::<Result<_, _>>()?;
        Ok((selected, reports))
    }

    /// Removes what [`Self::oldest`] returned last.
    pub(crate) async fn remove(&self, selected: &[Selected]) -> Result<(), QueueError> {
        let mut backlog = self.backlog.lock().await;
        backlog.remove(selected);
        self.metrics.set_bytes(backlog.bytes());
        let upto = backlog.first_index().map_or_else(|| self.last_index(), |first| first - 1);
        if upto > self.log.state().purged.map_or(0, |purged| purged.index) {
            let _written_with_the_next = self.submit(Op::Purge { upto: log_id(upto) }).await?;
        }
        Ok(())
    }

    /// Moves the undelivered parts to the end of the log, if they keep many delivered ones on disk. Otherwise a product that is refused
    /// for long would take the room of the others. A crash leaves duplicates at worst.
    pub(crate) async fn compact(&self) -> Result<(), QueueError> {
        if !self.backlog.lock().await.needs_compaction() {
            return Ok(());
        }
        let end = self.last_index();
        while !self.log.space().below_low_mark {
            let (mut selected, reports) = self.oldest(|_, _| true).await?;
            selected.retain(|part| part.index <= end);
            let mut last_copy = None;
            for report in &reports[..selected.len()] {
                let mut backlog = self.backlog.lock().await;
                last_copy = Some(self.append(&mut backlog, report, Part::all_of(report.clone())).await?);
            }
            let Some(durable) = last_copy else { break };
            wait_for(durable).await?;
            self.remove(&selected).await?;
        }
        Ok(())
    }

    async fn append(&self, backlog: &mut Backlog, report: &ReportRequest, parts: Vec<Part>) -> Result<Durable, QueueError> {
        let index = self.last_index() + 1;
        let record = LogRecord { id: log_id(index), payload: report.encode_to_vec().into() };
        let durable = self.submit(Op::Append(vec![record])).await?;
        backlog.add(index, parts);
        Ok(durable)
    }

    async fn submit(&self, op: Op) -> Result<Durable, QueueError> {
        let (done, durable) = oneshot::channel();
        let done = Box::new(move |result| {
            // The caller may have been canceled.
            let _is_wanted = done.send(result).is_ok();
        });
        self.log.submit_when_ready(op, done).await.map_err(QueueError::disk)?;
        Ok(durable)
    }

    fn read(&self, part: &Selected) -> Result<ReportRequest, QueueError> {
        let record = self.log.get(part.index..part.index + 1, QUEUE_READ_BYTES as u64).map_err(QueueError::disk)?.pop();
        let report = record.and_then(|record| by_product(decode(record)).remove(&part.product));
        report.ok_or_else(|| QueueError::disk(format!("record {} is missing", part.index)))
    }

    fn last_index(&self) -> u64 {
        self.log.state().last.map_or(0, |last| last.index)
    }
}

async fn wait_for(durable: Durable) -> Result<(), QueueError> {
    durable.await.map_err(QueueError::disk)?.map_err(QueueError::disk)
}

fn log_id(index: u64) -> LogId {
    LogId { term: 1, node: 1, index }
}

/// The log verifies checksums, so decoding cannot fail.
fn decode(record: LogRecord) -> ReportRequest {
    ReportRequest::decode(record.payload).unwrap_or_default()
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
pub(crate) mod tests {
    use tidegate_proto::device::v1::{InstallEvent, InstallEventKind};

    use super::*;
    use crate::report_parts::join;

    pub(crate) fn open(directory: &Path) -> EventQueue {
        EventQueue::open(directory, &Platform::system(), QueueMetrics::default()).unwrap()
    }

    /// A report of events written as `PRODUCT KIND ID`. The token of each is its id.
    pub(crate) fn report(events: &[&str]) -> ReportRequest {
        join(events.iter().map(|text| {
            let [product, kind, id] = <[&str; 3]>::try_from(text.split(' ').collect::<Vec<_>>()).unwrap();
            let kind = InstallEventKind::from_name(kind).unwrap().into();
            let event = InstallEvent { event_id: id.to_owned(), product: product.to_owned(), kind, ..InstallEvent::default() };
            (event, id.to_owned())
        }))
    }

    #[tokio::test]
    async fn a_crash_keeps_the_undelivered_reports_in_order_and_compaction_frees_the_others() {
        let directory = tempfile::tempdir().unwrap();
        let queue = open(directory.path());
        for events in [&["os failed a"][..], &["full running b"], &["os failed c", "full failed d"], &["os failed e"]] {
            queue.push(&report(events)).await.unwrap();
        }
        let (delivered, _) = queue.oldest(|product, _| product == "os").await.unwrap();
        queue.remove(&delivered).await.unwrap();
        queue.compact().await.unwrap();
        // Older builds stored no tokens.
        queue.push(&ReportRequest { authorizations: Vec::new(), ..report(&["os failed f"]) }).await.unwrap();
        // A copy of the open directory simulates a crash.
        let copy = tempfile::tempdir().unwrap();
        copy_all(directory.path(), copy.path());
        let again = open(copy.path());
        let without_token = ReportRequest { authorizations: vec![String::new()], ..report(&["os failed f"]) };
        let expected = [report(&["full running b"]), report(&["full failed d"]), without_token];
        assert_eq!(again.oldest(|_, _| true).await.unwrap().1, expected);
        assert_eq!(again.metrics.bytes.get(), queue.metrics.bytes.get());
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
