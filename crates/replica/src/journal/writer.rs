//! The thread that appends rows, in log order, and notices when some are missing.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use tidegate_model::ObjectRef;
use tidegate_proto::storage::v1 as storage;
use tidegate_store::JournalError;
use tidegate_store::journal::{JournalBounds, Row};
use tidegate_store::limits::PURGE_SLICE_MAX;

use super::queue::Receiver;
use super::{Bounds, Content, Gap, Message, Rows, Shared};
use crate::limits::{JOURNAL_HELD_MAX, JOURNAL_LINGER, JOURNAL_PAUSE, JOURNAL_RECENT_BYTES_MAX, JOURNAL_RECENT_MAX};
use tidegate_proto::peer::v1 as wire;

/// Appends until the sending side is gone. What comes within a moment is written together: a batch of the database costs
/// hardly more than one entry, and nobody who waits for rows waits that long, for they say [`Message::Hurry`].
pub(super) fn run(shared: Arc<Shared>, receiver: &Receiver) {
    let mut writer = Writer::new(Arc::clone(&shared));
    loop {
        if writer.waits_for.is_some() {
            // What comes meanwhile stays in the queue, which is bounded.
            let has_ended = receiver.pause(JOURNAL_PAUSE);
            writer.try_again();
            if has_ended && writer.waits_for.is_some() {
                break;
            }
            continue;
        }
        let Some(batch) = receiver.receive(JOURNAL_LINGER) else { break };
        batch.into_iter().for_each(|message| writer.take(message));
        writer.commit();
    }
    // What is missing is made anew of the log at the next start.
    if let Err(error) = shared.journal.sync() {
        tracing::warn!(%error, "the journal was not written out at the end");
    }
}

/// Rows of entries in order; none for an entry that has none.
type Entries = Vec<(u64, Option<Box<Rows>>)>;

pub(super) struct Writer {
    shared: Arc<Shared>,
    /// Rows are complete up to here once the batch is committed.
    through: u64,
    /// Entries whose rows are still to be stored.
    batch: Entries,
    /// Those stored before them that may not be on disk yet: the database forgets them if the disk fails.
    recent: Entries,
    recent_bytes: usize,
    /// Up to here everything was written out.
    written_to: u64,
    /// Why nothing can be stored for now.
    waits_for: Option<JournalError>,
    /// Bounds of the last entry that told them.
    bounds: Option<Bounds>,
    gap: Option<Gap>,
    /// What came after the gap, in order.
    held: VecDeque<Message>,
}

impl Writer {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        let through = *shared.through.borrow();
        let mut writer = Self {
            through,
            batch: Vec::new(),
            recent: Vec::new(),
            recent_bytes: 0,
            written_to: through,
            waits_for: None,
            bounds: None,
            gap: None,
            held: VecDeque::new(),
            shared,
        };
        if writer.shared.journal.has_failed() {
            writer.try_again();
        }
        writer
    }

    fn publish(&self) {
        self.shared.through.send_if_modified(|through| std::mem::replace(through, self.through) != self.through);
    }

    /// Stores what waits for the disk.
    ///
    /// # Errors
    /// It has to wait on.
    pub(super) fn settle(&mut self) -> Result<(), JournalError> {
        if self.waits_for.is_some() {
            self.try_again();
        }
        self.waits_for.clone().map_or(Ok(()), Err)
    }

    /// Goes on where the journal stands, if the disk lets it be used again.
    pub(super) fn try_again(&mut self) {
        let has_failed = self.shared.journal.has_failed();
        if let Err(error) = self.shared.journal.reopen() {
            return self.wait_for(error);
        }
        self.waits_for = None;
        if !has_failed {
            // There was no room for more: nothing that was stored is in doubt.
            return self.commit();
        }
        let stored = self.shared.journal.applied_to().unwrap_or(0);
        let mut entries = std::mem::take(&mut self.recent);
        entries.append(&mut self.batch);
        self.recent_bytes = 0;
        if stored >= self.written_to {
            self.written_to = stored;
            self.through = self.through.max(stored);
            self.batch = entries;
            if self.batch.is_empty() {
                self.publish()
            } else {
                self.commit()
            }
            return;
        }
        let mut previous = std::mem::replace(&mut self.written_to, stored);
        self.through = stored;
        self.publish();
        if let Some(gap) = &mut self.gap {
            // What had been fetched for it is fetched again.
            gap.from = stored + 1;
            self.shared.gap.send_replace(self.gap);
            return;
        }
        for (index, rows) in entries {
            self.take(match rows {
                Some(rows) => Message::Entry { previous, rows },
                None => Message::Reached { previous, index },
            });
            previous = index;
        }
    }

    fn wait_for(&mut self, error: JournalError) {
        if self.waits_for.is_none() {
            tracing::error!(%error, "history and audit of this node wait for the disk");
        }
        self.waits_for = Some(error);
    }

    /// Takes a message in; what it adds is stored by the next [`commit`](Self::commit).
    pub(super) fn take(&mut self, message: Message) {
        // Also before rows of other nodes are taken in, which do not say how many are to be kept.
        if let Message::Entry { rows, .. } = &message
            && let Some(bounds) = rows.bounds
            && self.bounds != Some(bounds)
        {
            // What came before keeps to the bounds that it came with.
            self.commit();
            self.bounds = Some(bounds);
            self.shared.journal.set_bounds(JournalBounds { history_versions: bounds.history_versions_max });
        }
        match message {
            Message::Page(page) => self.fill(page),
            Message::GiveUp => self.give_up(),
            Message::Hurry => {}
            message @ (Message::Entry { .. } | Message::Reached { .. }) => {
                if self.gap.is_none() {
                    self.follow(message);
                } else {
                    self.hold(message);
                }
            }
        }
    }

    /// Takes the next message in order, or finds that something is missing before it.
    fn follow(&mut self, message: Message) {
        let (previous, index) = bounds(&message);
        if previous > self.through {
            self.open_gap(Gap { from: self.through + 1, to: previous });
            self.hold(message);
            return;
        }
        if index <= self.through {
            return;
        }
        let rows = match message {
            Message::Entry { rows, .. } => Some(rows),
            Message::Reached { .. } | Message::Page(_) | Message::GiveUp | Message::Hurry => None,
        };
        self.append(index, rows);
    }

    fn append(&mut self, index: u64, rows: Option<Box<Rows>>) {
        self.through = index;
        self.batch.push((index, rows));
    }

    /// Stores what was taken in, then tells whoever waits or listens. What the disk does not take stays in the batch.
    pub(super) fn commit(&mut self) {
        if self.batch.is_empty() || self.waits_for.is_some() {
            return;
        }
        let stored = |rows: &Option<Box<Rows>>| rows.as_deref().map_or_else(Vec::new, Rows::stored);
        let entries: Vec<(u64, Vec<Row>)> = self.batch.iter().map(|(index, rows)| (*index, stored(rows))).collect();
        if let Err(error) = self.store(&entries) {
            return self.wait_for(error);
        }
        let told = *self.shared.through.borrow();
        self.publish();
        if let Some(bounds) = self.bounds {
            self.purge(bounds.audit_records_max);
        }
        // After they were published: who begins to listen later finds them in the journal.
        if self.shared.news.receiver_count() > 0 {
            for (_, rows) in self.batch.iter().filter(|(index, _)| *index > told) {
                // Nobody may be listening any more.
                let _listeners = rows.as_ref().map(|rows| self.shared.news.send(Arc::new(rows.audit().into_owned())));
            }
        }
        self.recent.append(&mut self.batch);
        self.recent_bytes += entries.iter().flat_map(|(_, rows)| rows).map(|row| row.body.len()).sum::<usize>();
        if let Err(error) = self.write_out() {
            self.wait_for(error);
        }
    }

    /// Appends entries; one that cannot be kept is left out.
    fn store(&self, entries: &[(u64, Vec<Row>)]) -> Result<(), JournalError> {
        let journal = &self.shared.journal;
        match journal.append_all(entries) {
            Err(JournalError::TooLarge { .. }) => {}
            stored => return stored,
        }
        for (index, rows) in entries {
            match journal.append(*index, rows) {
                Err(error @ JournalError::TooLarge { .. }) => {
                    tracing::error!(index, %error, "rows of an entry cannot be kept");
                }
                stored => stored?,
            }
        }
        Ok(())
    }

    /// Has the journal written out once enough has come together, and when nothing is missing in it any more.
    fn write_out(&mut self) -> Result<(), JournalError> {
        let journal = &self.shared.journal;
        let is_rebuilt = self.gap.is_none() && journal.needs_rebuild();
        if is_rebuilt {
            journal.rebuilt()?;
        }
        if is_rebuilt || self.recent.len() >= JOURNAL_RECENT_MAX || self.recent_bytes >= JOURNAL_RECENT_BYTES_MAX {
            journal.flush()?;
            self.recent.clear();
            self.recent_bytes = 0;
            self.written_to = self.through;
        }
        Ok(())
    }

    /// Keeps the audit within its bound, a slice at a time.
    fn purge(&self, records_max: u64) {
        let excess = self.shared.journal.audit_records().saturating_sub(records_max);
        if excess >= u64::try_from(PURGE_SLICE_MAX).expect("a small number")
            && let Err(error) = self.shared.journal.purge_audit(u64::MAX)
        {
            tracing::warn!(%error, "old audit records were not removed");
        }
    }

    fn open_gap(&mut self, gap: Gap) {
        tracing::info!(from = gap.from, to = gap.to, "history and audit rows are missing, asking other nodes for them");
        self.gap = Some(gap);
        self.shared.gap.send_replace(self.gap);
    }

    /// Keeps what comes after the gap; beyond the bound the gap grows over it instead.
    fn hold(&mut self, message: Message) {
        if self.held.len() < JOURNAL_HELD_MAX {
            self.held.push_back(message);
            return;
        }
        let (_, index) = bounds(&message);
        self.held.clear();
        if let Some(gap) = &mut self.gap {
            gap.to = index;
        }
        self.shared.gap.send_replace(self.gap);
    }

    /// Appends what another node had for the gap.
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
        self.go_on();
    }

    fn give_up(&mut self) {
        if let Some(gap) = self.gap {
            tracing::warn!(from = self.through + 1, to = gap.to, "no node has these history and audit rows any more");
            self.append(gap.to, None);
            self.go_on();
        }
    }

    /// Closes the gap if it is filled, and takes what came after it.
    fn go_on(&mut self) {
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
        for message in std::mem::take(&mut self.held) {
            self.take(message);
        }
    }
}

/// The index before the message, and the one that it leads to.
fn bounds(message: &Message) -> (u64, u64) {
    match message {
        Message::Entry { previous, rows } => (*previous, rows.index()),
        Message::Reached { previous, index } => (*previous, *index),
        Message::Page(_) | Message::GiveUp | Message::Hurry => (0, 0),
    }
}

/// Rows as another node sent them; `None` if they cannot be read.
fn received_rows(audit: storage::AuditRow, history: Vec<storage::HistoryRow>) -> Option<Rows> {
    let named = |row: storage::HistoryRow| {
        let change = tidegate_model::CatalogChange::try_from(row.change.clone()?).ok()?;
        let reference: ObjectRef = change.reference();
        Some((reference, row))
    };
    let history = history.into_iter().map(named).collect::<Option<Vec<_>>>()?;
    Some(Rows { content: Content::Received { audit, history }, bounds: None })
}
