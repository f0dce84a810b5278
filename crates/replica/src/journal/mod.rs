//! The history and audit journal. Neither the state machine nor checks read it.
//!
//! [`JournalWriter`] queues the rows of each entry without blocking, and one thread appends them to the store. Every message
//! carries the previous index, so that thread detects gaps (after a snapshot install, queue overflow or corruption) and has them
//! backfilled from peers before it continues. [`JournalReader`] sees complete entries, in order.
//!
//! A failing disk loses no rows, even on a single node: they stay in memory, and the log is not compacted until they are durable.

mod queue;
mod snapshot_gate;
mod writer;

use std::borrow::Cow;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use prost::Message as _;
use tidegate_machine::{Applied, AuditRecord, HistoryEffect, Replaced, Settings};
use tidegate_model::{CatalogChange, ObjectRef};
use tidegate_platform::Spawner;
use tidegate_proto::peer::v1 as wire;
use tidegate_proto::storage::v1 as storage;
use tidegate_proto::types::v1::change::Kind;
use tidegate_store::journal::{Order, Query, Row, RowKey, Rows as RowsOf};
use tidegate_store::{Journal, JournalError};
use tokio::sync::{broadcast, watch};

use crate::codec;
use crate::error::{RequestError, Result};
use crate::limits::{AUDIT_TAIL_MAX, HISTORY_SCAN_MAX, PAGE_BYTES_MAX, ROWS_PER_PAGE_MAX};

use queue::{Sender, queue};
pub use snapshot_gate::gated;
use writer::Writer;

/// What one entry adds to the journal.
#[derive(Clone, Debug)]
pub struct Rows {
    content: Content,
    /// The retention settings after the entry; `None` for backfilled and audit-only rows.
    retention: Option<Retention>,
}

/// Where the rows come from.
#[derive(Clone, Debug)]
enum Content {
    /// From the state machine. The writer thread encodes them, which keeps the work off the apply path and frees most memory on
    /// the thread that allocated it.
    Applied { audit: AuditRecord, changes: Arc<[CatalogChange]>, replaced: Vec<Replaced>, config_version: u64 },
    /// Backfilled from a peer.
    Received { audit: storage::AuditRow, history: Vec<(ObjectRef, storage::HistoryRow)> },
}

/// The journal's retention, from the replicated settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Retention {
    history_versions_max: u64,
    audit_records_max: u64,
}

impl Rows {
    /// The rows of an applied entry. `config_version` is that after the entry.
    #[must_use]
    pub fn of(applied: Applied, config_version: u64, settings: Settings) -> Self {
        let Applied { changes, replaced, audit, .. } = applied;
        let retention = Retention {
            history_versions_max: settings.history_versions_max.into(),
            audit_records_max: settings.audit_records_max,
        };
        Self { content: Content::Applied { audit, changes, replaced, config_version }, retention: Some(retention) }
    }

    /// The rows of an entry that changed no object.
    pub(crate) fn audit_only(audit: AuditRecord) -> Self {
        let content = Content::Applied { audit, changes: Arc::new([]), replaced: Vec::new(), config_version: 0 };
        Self { content, retention: None }
    }

    fn index(&self) -> u64 {
        match &self.content {
            Content::Applied { audit, .. } => audit.index,
            Content::Received { audit, .. } => audit.index,
        }
    }

    fn audit(&self) -> Cow<'_, storage::AuditRow> {
        match &self.content {
            Content::Applied { audit, .. } => Cow::Owned(codec::audit_row(audit)),
            Content::Received { audit, .. } => Cow::Borrowed(audit),
        }
    }

    /// Encodes the rows for the store.
    fn stored(&self) -> Vec<Row> {
        let mut rows: Vec<Row> = match &self.content {
            Content::Applied { audit, changes, replaced, config_version } => {
                let row = |(change, replaced): (&CatalogChange, &Replaced)| {
                    let version = match change {
                        CatalogChange::Put(object) => object.version(),
                        CatalogChange::Remove(_) => replaced.version,
                    };
                    stored_revision(&change.reference(), &codec::history_row(audit, *config_version, change, version))
                };
                changes.iter().zip(replaced).filter(|(_, replaced)| replaced.history != HistoryEffect::Skip).map(row).collect()
            }
            Content::Received { history, .. } => history.iter().map(|(object, row)| stored_revision(object, row)).collect(),
        };
        rows.push(Row { key: RowKey::Audit { index: self.index(), seq: 0 }, body: self.audit().encode_to_vec().into() });
        rows
    }

    /// The objects whose earlier rows are deleted. Backfilled rows name none, because the peer has deleted those.
    fn pruned(&self) -> Vec<(String, String)> {
        let Content::Applied { changes, replaced, .. } = &self.content else { return Vec::new() };
        let pruned = changes.iter().zip(replaced).filter(|(_, replaced)| replaced.history == HistoryEffect::Truncate);
        pruned.map(|(change, _)| stored_name(&change.reference())).collect()
    }
}

/// Whether an object's `rows` lack a change by design: it was a roster step after an earlier row, or the object has been pruned since.
#[must_use]
pub fn is_omitted(rows: &[storage::HistoryRow], config_version: u64) -> bool {
    let is_deletion =
        |row: &storage::HistoryRow| matches!(row.change.as_ref().and_then(|it| it.kind.as_ref()), Some(Kind::Remove(_)));
    rows.iter().all(|row| row.config_version != config_version)
        && rows.iter().any(|row| row.config_version < config_version || is_deletion(row))
}

/// The kind and id under which the store has an object's history.
fn stored_name(object: &ObjectRef) -> (String, String) {
    (object.kind().as_str().to_owned(), object.id())
}

fn stored_revision(object: &ObjectRef, row: &storage::HistoryRow) -> Row {
    let (kind, id) = stored_name(object);
    Row { key: RowKey::History { kind, id, version: row.version, index: row.index }, body: row.encode_to_vec().into() }
}

/// Input of the writer thread.
pub(super) enum Message {
    /// An entry was applied; `previous` is the index before it.
    Entry { previous: u64, rows: Box<Rows> },
    /// Entries up to here were applied, and the last ones have no rows.
    Reached { previous: u64, index: u64 },
    /// Rows from a peer that fill the gap, or part of it.
    Page(wire::RowsAnswer),
    /// No peer has the rows of the current gap: continue without them.
    SkipGap,
    /// A reader is waiting: write the queued rows now.
    Flush,
}

impl Message {
    /// Whether it ends the batching delay.
    fn is_urgent(&self) -> bool {
        matches!(self, Self::Flush | Self::Page(_) | Self::SkipGap)
    }

    /// Whether a full queue may drop it. The backfill task waits for the effect of its messages.
    fn is_droppable(&self) -> bool {
        !matches!(self, Self::Page(_) | Self::SkipGap)
    }
}

/// An inclusive range of entries whose rows are missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Gap {
    pub(super) from: u64,
    pub(super) to: u64,
}

/// Shared by writer and readers.
pub(super) struct Shared {
    pub(super) journal: Journal,
    /// Rows are complete up to here.
    pub(super) through: watch::Sender<u64>,
    pub(super) gap: watch::Sender<Option<Gap>>,
    pub(super) audit_tail: broadcast::Sender<Arc<storage::AuditRow>>,
}

#[derive(Clone)]
enum WriterHandle {
    /// The writer runs on its own thread.
    Queue(Sender),
    /// The writer runs on the caller's thread.
    Inline(Arc<Mutex<Writer>>),
}

impl WriterHandle {
    /// Never waits for queue space. Returns whether older rows were dropped; they are backfilled later.
    fn send(&self, message: Message) -> bool {
        match self {
            Self::Queue(sender) => sender.send(message),
            Self::Inline(writer) => {
                let mut writer = writer.lock().expect("no panic happens under this lock");
                writer.process(message);
                writer.commit();
                false
            }
        }
    }
}

/// The reading side. Cheap to clone.
#[derive(Clone)]
pub struct JournalReader {
    shared: Arc<Shared>,
    writer: WriterHandle,
}

/// The writing side, held by the replicated state.
pub struct JournalWriter {
    shared: Arc<Shared>,
    writer: WriterHandle,
    /// Index of the last entry sent or skipped.
    last: u64,
    dropped: AtomicU64,
}

/// Opens both sides of `journal` and starts its thread, which ends with the [`JournalWriter`] and all [`JournalReader`].
#[must_use]
pub fn open(journal: Journal, spawner: &dyn Spawner) -> (JournalWriter, JournalReader) {
    let shared = Arc::new(Shared::new(journal));
    let (sender, receiver) = queue();
    let writing = Arc::clone(&shared);
    spawner.spawn_blocking("journal", Box::new(move || writer::run(writing, &receiver)));
    handles(shared, WriterHandle::Queue(sender))
}

/// Opens both sides without a thread, so writes block the caller. For the simulation and for offline tools: a serving node must
/// not wait for a disk while it applies entries.
#[must_use]
pub fn open_inline(journal: Journal) -> (JournalWriter, JournalReader) {
    let shared = Arc::new(Shared::new(journal));
    let writer = Writer::new(Arc::clone(&shared));
    handles(shared, WriterHandle::Inline(Arc::new(Mutex::new(writer))))
}

fn handles(shared: Arc<Shared>, writer: WriterHandle) -> (JournalWriter, JournalReader) {
    let reader = JournalReader { shared: Arc::clone(&shared), writer: writer.clone() };
    (JournalWriter { shared, writer, last: 0, dropped: AtomicU64::new(0) }, reader)
}

impl Shared {
    /// Whether the rows up to `index` would survive a power loss. Blocks on the disk.
    fn is_durable(&self, index: u64) -> bool {
        *self.through.borrow() >= index && self.journal.sync().is_ok()
    }

    fn new(journal: Journal) -> Self {
        let through = journal.applied_to().unwrap_or(0);
        Self {
            journal,
            through: watch::Sender::new(through),
            gap: watch::Sender::new(None),
            audit_tail: broadcast::Sender::new(AUDIT_TAIL_MAX),
        }
    }
}

impl JournalWriter {
    /// Queues the rows of an entry. If the queue is full, the oldest are dropped and backfilled later.
    pub fn write(&mut self, rows: Rows) {
        let previous = std::mem::replace(&mut self.last, rows.index());
        self.send(Message::Entry { previous, rows: Box::new(rows) });
    }

    /// Records that all entries up to `index` were applied.
    pub(crate) fn reached(&mut self, index: u64) {
        if index > self.last {
            let previous = std::mem::replace(&mut self.last, index);
            self.send(Message::Reached { previous, index });
        }
    }

    /// Records that a snapshot replaced the state, so that missing rows up to `index` must be backfilled.
    pub fn snapshot_installed(&mut self, index: u64) {
        self.last = index;
        self.send(Message::Reached { previous: index, index });
    }

    /// Fills the start of the current gap with rows from a backup.
    pub fn restore(&self, storage::JournalPage { history, audit }: storage::JournalPage) {
        let applied_to = audit.last().map_or(0, |row| row.index);
        self.send(Message::Page(wire::RowsAnswer { history, audit, next_index: 0, applied_to }));
    }

    /// Continues without the rows that are missing now.
    pub fn skip_gap(&self) {
        self.send(Message::SkipGap);
    }

    fn send(&self, message: Message) {
        if self.writer.send(message) && self.dropped.fetch_add(1, Ordering::Relaxed).is_power_of_two() {
            tracing::warn!(index = self.last, "journal queue is full; dropped rows will be backfilled");
        }
    }
}

impl JournalReader {
    /// The rows that have to be fetched from other nodes.
    pub(crate) fn gaps(&self) -> watch::Receiver<Option<Gap>> {
        self.shared.gap.subscribe()
    }

    /// Passes the result of such a fetch to the writer.
    pub(crate) fn backfill(&self, message: Message) {
        self.writer.send(message);
    }

    /// Rows are complete up to this log index.
    #[must_use]
    pub fn applied_to(&self) -> u64 {
        *self.shared.through.borrow()
    }

    /// Waits for the rows of all entries up to `index`. Fails with [`RequestError::Rebuilding`] after `timeout`.
    pub async fn wait_for(&self, index: u64, timeout: Duration) -> Result<()> {
        let mut through = self.shared.through.subscribe();
        if *through.borrow() < index {
            self.writer.send(Message::Flush);
        }
        let reached = tokio::time::timeout(timeout, through.wait_for(|through| *through >= index)).await;
        if matches!(reached, Ok(Ok(_))) { Ok(()) } else { Err(RequestError::Rebuilding) }
    }

    /// Syncs the journal. An inline writer first retries its pending rows.
    pub fn flush(&self) -> Result<(), JournalError> {
        if let WriterHandle::Inline(writer) = &self.writer {
            writer.lock().expect("no panic happens under this lock").retry_blocked()?;
        }
        self.shared.journal.sync()
    }

    /// Revisions of one object from entries before `below`, newest first. Blocks on the disk.
    pub fn history(&self, reference: &ObjectRef, below: Option<u64>, limit: usize) -> Result<Vec<storage::HistoryRow>> {
        let (kind, id) = stored_name(reference);
        // The store orders rows by revision, which restarts when an object is recreated. There are few, so sort them by log
        // index.
        let mut rows: Vec<storage::HistoryRow> =
            self.scan(RowsOf::HistoryOf { kind, id }, below, Order::Descending, HISTORY_SCAN_MAX)?;
        rows.sort_by_key(|row| std::cmp::Reverse(row.index));
        rows.truncate(limit);
        Ok(rows)
    }

    /// Audit records of entries before `below`, newest first. Blocks on the disk.
    pub fn audit(&self, below: Option<u64>, limit: usize) -> Result<Vec<storage::AuditRow>> {
        let last = below.map_or(u64::MAX, |below| below.saturating_sub(1));
        if below == Some(0) {
            return Ok(Vec::new());
        }
        self.scan(RowsOf::Audit { first: 0, last }, below, Order::Descending, limit)
    }

    fn scan<R: prost::Message + Default>(&self, rows: RowsOf, below: Option<u64>, order: Order, limit: usize) -> Result<Vec<R>> {
        let index_max = below.map_or(u64::MAX, |below| below.saturating_sub(1));
        let found = self.shared.journal.scan(&Query { rows, index_max, order, limit });
        let found = found.map_err(|error| unreadable(&error))?;
        found.iter().map(|row| R::decode(row.body.clone()).map_err(|_| RequestError::Journal)).collect()
    }

    /// Subscribes to audit records as this node stores them.
    #[must_use]
    pub fn subscribe(&self) -> broadcast::Receiver<Arc<storage::AuditRow>> {
        self.shared.audit_tail.subscribe()
    }

    /// One page of the rows of entries `from..=to`, oldest first. Blocks on the disk.
    pub(crate) fn rows(&self, from: u64, to: u64) -> Result<wire::RowsAnswer> {
        let applied_to = self.applied_to();
        let mut page = wire::RowsAnswer { applied_to, ..wire::RowsAnswer::default() };
        let audits: Vec<storage::AuditRow> = {
            let rows = RowsOf::Audit { first: from, last: to.min(applied_to) };
            self.scan(rows, None, Order::Ascending, ROWS_PER_PAGE_MAX)?
        };
        let mut bytes = 0;
        let is_full_page = audits.len() == ROWS_PER_PAGE_MAX;
        for audit in audits {
            let index = audit.index;
            let mut history = Vec::new();
            for object in &audit.objects {
                let Ok(reference) = ObjectRef::try_from(object.clone()) else { return Err(RequestError::Journal) };
                // The newest revision up to this entry counts only if this entry wrote it.
                let row = self.history(&reference, Some(index.saturating_add(1)), 1)?.pop();
                history.extend(row.filter(|row| row.index == index && row.encoded_len() <= PAGE_BYTES_MAX / 2));
            }
            let size = audit.encoded_len() + history.iter().map(prost::Message::encoded_len).sum::<usize>();
            if bytes + size > PAGE_BYTES_MAX / 2 && bytes > 0 {
                page.next_index = index;
                return Ok(page);
            }
            bytes += size;
            if size <= PAGE_BYTES_MAX / 2 {
                page.history.extend(history);
            }
            page.audit.push(audit);
        }
        if is_full_page {
            page.next_index = page.audit.last().map_or(0, |audit| audit.index + 1);
        }
        Ok(page)
    }
}

fn unreadable(error: &JournalError) -> RequestError {
    tracing::debug!(%error, "cannot read the journal");
    RequestError::Journal
}

#[cfg(test)]
mod tests;
