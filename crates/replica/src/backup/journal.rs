//! The history and the audit log in a backup, as pages of the rows that a new node would get from its peers.

use std::io;

use prost::Message as _;
use tidegate_consensus::Frozen;
use tidegate_proto::storage::v1::JournalPage;

use super::{BackupError, BackupReader};
use crate::journal::JournalReader;

/// The rows of all entries up to an index.
pub(super) struct FrozenJournal {
    pub(super) reader: JournalReader,
    pub(super) through: u64,
}

impl Frozen for FrozenJournal {
    fn write(&self, sink: &mut dyn FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
        let mut from = 1;
        while (1..=self.through).contains(&from) {
            let rows = self.reader.rows(from, self.through).map_err(io::Error::other)?;
            if rows.applied_to < self.through {
                return Err(io::Error::other("the journal is being rebuilt"));
            }
            from = rows.next_index;
            if !rows.audit.is_empty() {
                sink(&JournalPage { history: rows.history, audit: rows.audit }.encode_to_vec())?;
            }
        }
        Ok(())
    }
}

/// Passes each page of the journal to `each`, oldest first. The reader must be at the end of the configuration.
pub fn read_journal(reader: &mut BackupReader, mut each: impl FnMut(JournalPage)) -> Result<(), BackupError> {
    for record in reader.journal() {
        each(JournalPage::decode(&record?[..])?);
    }
    Ok(())
}
