//! Moves changed rows to the files of the fleet store: from the evidence to a memtable, which is sealed and then written.

use std::sync::Arc;

use crate::availability::RunFault;
use crate::limits::{FLEET_DECODED_BATCH_PART, FLEET_DECODED_PART, FLEET_ID_BUFFER_PART, FLEET_MERGE_PART};
use crate::log_state::LogState;
use crate::memtable::Memtable;
use crate::row_cache::CachedView;
use crate::row_format;
use crate::stored_rows::StoredRows;

/// No read depends on which of these steps a row has passed.
pub(crate) struct WritePath {
    /// The memory for rows that are not sealed.
    pub(crate) buffer_bytes: usize,
    pub(crate) fault: Arc<RunFault>,
}

impl WritePath {
    /// The size of the smallest write buffer that holds the rows that are not sealed.
    pub(crate) fn usage(LogState { fleet_state, stored, .. }: &LogState) -> usize {
        let (bytes, id_bytes) = stored.as_ref().map_or((0, 0), |rows| (rows.memtable.bytes(), rows.id_bytes));
        (bytes + fleet_state.unstored_bytes()).max((id_bytes + fleet_state.unstored_id_bytes()) * FLEET_ID_BUFFER_PART)
    }

    /// Moves the decoded rows to the memtable, if they exceed their part of the buffer. Before the first write they may take all of
    /// it: a fleet without files is rebuilt from a snapshot at each start, so it must stay small.
    pub(crate) fn encode_if_due(&self, state: &mut LogState) {
        let Some(rows) = &state.stored else { return };
        let decoded_bytes = state.fleet_state.unstored_bytes() - state.fleet_state.unstored_id_bytes();
        if decoded_bytes >= self.buffer_bytes / if rows.is_large { FLEET_DECODED_BATCH_PART } else { FLEET_DECODED_PART } {
            self.encode(state, |rows| rows.is_large = true);
        }
    }

    /// Seals all changed rows, and returns the state to write. It must be [written](Self::set_written) before the next call.
    pub(crate) fn seal(&self, state: &mut LogState) -> LogState {
        self.encode(state, |rows| (rows.sealed, rows.id_bytes) = (std::mem::take(&mut rows.memtable), 0));
        state.clone()
    }

    /// Frees the sealed rows, which `files` have.
    pub(crate) fn set_written(&self, state: &mut LogState, files: CachedView) {
        self.encode(state, |rows| (rows.sealed, rows.files) = (Memtable::default(), Some(Arc::new(files))));
    }

    fn encode(&self, LogState { fleet_state, stored, .. }: &mut LogState, then: impl FnOnce(&mut StoredRows)) {
        let mut rows = stored.as_deref().cloned().unwrap_or_else(|| StoredRows::new(None, Arc::clone(&self.fault)));
        rows.memtable.insert(fleet_state.unstored().map(row_format::encode), self.buffer_bytes / FLEET_MERGE_PART);
        rows.id_bytes += fleet_state.unstored_id_bytes();
        then(&mut rows);
        fleet_state.set_stored(Arc::clone(stored.insert(Arc::new(rows))));
    }
}
