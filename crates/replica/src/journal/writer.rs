//! The thread that appends rows in log order and detects gaps.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use tidegate_proto::peer::v1 as wire;
use tidegate_proto::storage::v1 as storage;
use tidegate_store::JournalError;
use tidegate_store::journal::Row;
use tidegate_store::limits::PURGE_SLICE_MAX;

use super::queue::Receiver;
use super::{Content, Gap, Message, Retention, Rows, Shared};
use crate::limits::{
    JOURNAL_BUFFERED_MAX, JOURNAL_LINGER, JOURNAL_RETRY_DELAY, JOURNAL_UNFLUSHED_BYTES_MAX, JOURNAL_UNFLUSHED_MAX,
};

/// Appends until the queue closes. Rows are batched, because a batch costs little more than one entry. Waiting readers end the
/// batching delay with [`Message::Flush`].
pub(super) fn run(shared: Arc<Shared>, receiver: &Receiver) {
    let mut writer = Writer::new(Arc::clone(&shared));
    loop {
        if writer.blocked_by.is_some() {
            // New messages stay in the bounded queue meanwhile.
            let is_closed = receiver.wait_closed(JOURNAL_RETRY_DELAY);
            writer.retry();
            if is_closed && writer.blocked_by.is_some() {
                break;
            }
            continue;
        }
        let Some(batch) = receiver.receive(JOURNAL_LINGER) else { break };
        batch.into_iter().for_each(|message| writer.process(message));
        writer.commit();
    }
    // If this fails, the next start rebuilds the missing rows from the log.
    if let Err(error) = shared.journal.sync() {
        tracing::warn!(%error, "cannot sync the journal at shutdown");
    }
}

/// Log indexes in order, with their rows if they have any.
type Entries = Vec<(u64, Option<Box<Rows>>)>;

pub(super) struct Writer {
    shared: Arc<Shared>,
    /// Rows are complete up to here once the batch is committed.
    through: u64,
    /// Entries whose rows are still to be stored.
    batch: Entries,
    /// Entries that are stored but not flushed. The database loses them if the disk fails.
    unflushed: Entries,
    unflushed_bytes: usize,
    /// Rows are flushed up to here.
    flushed_to: u64,
    /// The error that blocks writes, until a retry succeeds.
    blocked_by: Option<JournalError>,
    /// The most recent retention settings.
    retention: Option<Retention>,
    gap: Option<Gap>,
    /// Messages after the gap, in order.
    buffered: VecDeque<Message>,
}

impl Writer {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        let through = *shared.through.borrow();
        let mut writer = Self {
            through,
            batch: Vec::new(),
            unflushed: Vec::new(),
            unflushed_bytes: 0,
            flushed_to: through,
            blocked_by: None,
            retention: None,
            gap: None,
            buffered: VecDeque::new(),
            shared,
        };
        if writer.shared.journal.has_failed() {
            writer.retry();
        }
        writer
    }

    fn publish(&self) {
        self.shared.through.send_if_modified(|through| std::mem::replace(through, self.through) != self.through);
    }

    /// Retries blocked writes, and returns the error if they are still blocked.
    pub(super) fn retry_blocked(&mut self) -> Result<(), JournalError> {
        if self.blocked_by.is_some() {
            self.retry();
        }
        self.blocked_by.clone().map_or(Ok(()), Err)
    }

    /// Reopens the journal and resumes after its last stored entry.
    pub(super) fn retry(&mut self) {
        let has_failed = self.shared.journal.has_failed();
        if let Err(error) = self.shared.journal.reopen() {
            return self.block(error);
        }
        self.blocked_by = None;
        if !has_failed {
            // The disk was only full, so all stored rows are intact.
            return self.commit();
        }
        let stored = self.shared.journal.applied_to().unwrap_or(0);
        let mut entries = std::mem::take(&mut self.unflushed);
        entries.append(&mut self.batch);
        self.unflushed_bytes = 0;
        if stored >= self.flushed_to {
            self.flushed_to = stored;
            self.through = self.through.max(stored);
            self.batch = entries;
            if self.batch.is_empty() {
                self.publish()
            } else {
                self.commit()
            }
            return;
        }
        let mut previous = std::mem::replace(&mut self.flushed_to, stored);
        self.through = stored;
        self.publish();
        if let Some(gap) = &mut self.gap {
            // The backfilled rows were lost too.
            gap.from = stored + 1;
            self.shared.gap.send_replace(self.gap);
            return;
        }
        for (index, rows) in entries {
            self.process(match rows {
                Some(rows) => Message::Entry { previous, rows },
                None => Message::Reached { previous, index },
            });
            previous = index;
        }
    }

    fn block(&mut self, error: JournalError) {
        if self.blocked_by.is_none() {
            tracing::error!(%error, "cannot write the history and audit journal; retrying");
        }
        self.blocked_by = Some(error);
    }

    /// Processes a message. The next [`commit`](Self::commit) stores its rows.
    pub(super) fn process(&mut self, message: Message) {
        // Update the retention even during a gap, because backfilled rows carry none.
        if let Message::Entry { rows, .. } = &message
            && let Some(retention) = rows.retention
            && self.retention != Some(retention)
        {
            // Earlier rows are stored under the old retention.
            self.commit();
            self.retention = Some(retention);
            self.shared.journal.set_history_versions(retention.history_versions_max);
        }
        match message {
            Message::Page(page) => self.fill(page),
            Message::SkipGap => self.skip_gap(),
            Message::Flush => {}
            Message::Entry { .. } | Message::Reached { .. } if self.gap.is_some() => self.buffer(message),
            Message::Entry { .. } | Message::Reached { .. } => self.append_next(message),
        }
    }

    /// Appends the next entry, or opens a gap if its predecessor is missing.
    fn append_next(&mut self, message: Message) {
        let (previous, index) = indexes(&message);
        if previous > self.through {
            self.open_gap(Gap { from: self.through + 1, to: previous });
            self.buffer(message);
            return;
        }
        if index <= self.through {
            return;
        }
        let rows = match message {
            Message::Entry { rows, .. } => Some(rows),
            Message::Reached { .. } | Message::Page(_) | Message::SkipGap | Message::Flush => None,
        };
        self.append(index, rows);
    }

    fn append(&mut self, index: u64, rows: Option<Box<Rows>>) {
        self.through = index;
        self.batch.push((index, rows));
    }

    /// Stores the batch and notifies readers. If the write fails, the batch is kept.
    pub(super) fn commit(&mut self) {
        if self.batch.is_empty() || self.blocked_by.is_some() {
            return;
        }
        let stored = |rows: &Option<Box<Rows>>| rows.as_deref().map_or_else(Vec::new, Rows::stored);
        let entries: Vec<(u64, Vec<Row>)> = self.batch.iter().map(|(index, rows)| (*index, stored(rows))).collect();
        if let Err(error) = self.store(&entries) {
            return self.block(error);
        }
        self.truncate_pruned();
        let published = *self.shared.through.borrow();
        self.publish();
        if let Some(retention) = self.retention {
            self.purge(retention.audit_records_max);
        }
        // Broadcast after publishing, so that a later subscriber finds the rows in the journal.
        if self.shared.audit_tail.receiver_count() > 0 {
            for (_, rows) in self.batch.iter().filter(|(index, _)| *index > published) {
                // The last subscriber may just have left.
                let _listeners = rows.as_ref().map(|rows| self.shared.audit_tail.send(Arc::new(rows.audit().into_owned())));
            }
        }
        self.unflushed.append(&mut self.batch);
        self.unflushed_bytes += entries.iter().flat_map(|(_, rows)| rows).map(|row| row.body.len()).sum::<usize>();
        if let Err(error) = self.flush_if_due() {
            self.block(error);
        }
    }

    /// Appends entries, skipping oversized ones.
    fn store(&self, entries: &[(u64, Vec<Row>)]) -> Result<(), JournalError> {
        let journal = &self.shared.journal;
        match journal.append_all(entries) {
            Err(JournalError::TooLarge { .. }) => {}
            stored => return stored,
        }
        for (index, rows) in entries {
            match journal.append(*index, rows) {
                Err(error @ JournalError::TooLarge { .. }) => {
                    tracing::error!(index, %error, "skipped oversized journal rows");
                }
                stored => stored?,
            }
        }
        Ok(())
    }

    /// Flushes when enough rows have accumulated, or when a rebuild completes.
    fn flush_if_due(&mut self) -> Result<(), JournalError> {
        let journal = &self.shared.journal;
        let is_rebuilt = self.gap.is_none() && journal.needs_rebuild();
        if is_rebuilt {
            journal.rebuilt()?;
        }
        if is_rebuilt || self.unflushed.len() >= JOURNAL_UNFLUSHED_MAX || self.unflushed_bytes >= JOURNAL_UNFLUSHED_BYTES_MAX {
            journal.flush()?;
            self.unflushed.clear();
            self.unflushed_bytes = 0;
            self.flushed_to = self.through;
        }
        Ok(())
    }

    /// Deletes the history of the objects that the batch has pruned. A failure only wastes disk space.
    fn truncate_pruned(&self) {
        let pruned = self.batch.iter().filter_map(|(_, rows)| rows.as_deref()).map(Rows::pruned);
        for objects in pruned.filter(|objects| !objects.is_empty()) {
            if let Err(error) = self.shared.journal.truncate_history(&objects) {
                tracing::warn!(%error, "cannot delete the history of pruned releases");
            }
        }
    }

    /// Enforces the audit retention, one slice at a time.
    fn purge(&self, records_max: u64) {
        let excess = self.shared.journal.audit_records().saturating_sub(records_max);
        if excess >= u64::try_from(PURGE_SLICE_MAX).expect("a small number")
            && let Err(error) = self.shared.journal.purge_audit(u64::MAX)
        {
            tracing::warn!(%error, "cannot purge old audit records");
        }
    }

    fn open_gap(&mut self, gap: Gap) {
        tracing::info!(from = gap.from, to = gap.to, "history and audit rows are missing; backfilling from peers");
        self.gap = Some(gap);
        self.shared.gap.send_replace(self.gap);
    }

    /// Buffers a message that follows the gap. If the buffer is full, extends the gap over it instead.
    fn buffer(&mut self, message: Message) {
        if self.buffered.len() < JOURNAL_BUFFERED_MAX {
            self.buffered.push_back(message);
            return;
        }
        let (_, index) = indexes(&message);
        self.buffered.clear();
        if let Some(gap) = &mut self.gap {
            gap.to = index;
        }
        self.shared.gap.send_replace(self.gap);
    }

    /// Appends a page of backfilled rows.
    fn fill(&mut self, page: wire::RowsAnswer) {
        let Some(gap) = self.gap else { return };
        let mut history: BTreeMap<u64, Vec<storage::HistoryRow>> = BTreeMap::new();
        for row in page.history {
            history.entry(row.index).or_default().push(row);
        }
        for audit in page.audit {
            let index = audit.index;
            let is_missing = (self.through + 1..=gap.to).contains(&index);
            let Some(rows) = received_rows(audit, history.remove(&index).unwrap_or_default()).filter(|_| is_missing) else {
                continue;
            };
            self.append(index, Some(Box::new(rows)));
        }
        let reached = if page.next_index > 0 { page.next_index - 1 } else { page.applied_to };
        if reached > self.through {
            self.append(reached.min(gap.to), None);
        }
        self.advance_gap();
    }

    fn skip_gap(&mut self) {
        if let Some(gap) = self.gap {
            tracing::warn!(from = self.through + 1, to = gap.to, "no peer has the missing history and audit rows; skipping them");
            self.append(gap.to, None);
            self.advance_gap();
        }
    }

    /// Shrinks the gap. Once it is filled, processes the buffered messages.
    fn advance_gap(&mut self) {
        let Some(gap) = self.gap else { return };
        if self.through < gap.to {
            let left = Gap { from: self.through + 1, ..gap };
            self.gap = Some(left);
            self.shared.gap.send_replace(self.gap);
            return;
        }
        self.gap = None;
        self.commit();
        self.shared.gap.send_replace(None);
        tracing::info!(through = self.through, "history and audit rows are complete again");
        for message in std::mem::take(&mut self.buffered) {
            self.process(message);
        }
    }
}

/// The previous index and the message's own.
fn indexes(message: &Message) -> (u64, u64) {
    match message {
        Message::Entry { previous, rows } => (*previous, rows.index()),
        Message::Reached { previous, index } => (*previous, *index),
        Message::Page(_) | Message::SkipGap | Message::Flush => (0, 0),
    }
}

/// Converts rows from a peer; `None` if they are malformed.
fn received_rows(audit: storage::AuditRow, history: Vec<storage::HistoryRow>) -> Option<Rows> {
    let with_reference = |row: storage::HistoryRow| {
        let change = tidegate_model::CatalogChange::try_from(row.change.clone()?).ok()?;
        Some((change.reference(), row))
    };
    let history = history.into_iter().map(with_reference).collect::<Option<Vec<_>>>()?;
    Some(Rows { content: Content::Received { audit, history }, retention: None })
}
