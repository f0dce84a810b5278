//! The file `scrub`: how far this node has removed erased records from its disk.
//!
//! ```text
//! magic "TGSCRUBS", format u32, generation u64, pending since i64 (0: nothing is pending), CRC32C u32 of all that
//! ```

use super::Archive;
use crate::fault::{Damage, Fault};
use crate::prelude::{self, PRELUDE_BYTES};

const NAME: &str = "scrub";
const MAGIC: [u8; 8] = *b"TGSCRUBS";
const FORMAT: u32 = 1;
const BYTES: usize = PRELUDE_BYTES + 8 + 8 + 4;

/// The progress of erasure on one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ScrubState {
    /// The erasures up to this one are complete.
    pub generation: u64,
    /// When the node first saw a later one, in milliseconds since 1970.
    pub pending_since_ms: Option<i64>,
}

impl Archive {
    /// The stored state, or the default if none was stored.
    ///
    /// # Errors
    /// The file is unreadable or corrupt.
    pub fn scrub_state(&self) -> Result<ScrubState, Fault> {
        let (files, path) = (&self.directory.files, self.directory.path.join(NAME));
        if !files.exists(&path)? {
            return Ok(ScrubState::default());
        }
        let bytes = files.read_all(&path, BYTES as u64)?;
        let mut fields = prelude::fields(&path, &bytes, &MAGIC, FORMAT)?;
        let (generation, since_ms) = fields.u64().zip(fields.u64()).ok_or_else(|| Fault::damaged(&path, 0, Damage::Header))?;
        Ok(ScrubState { generation, pending_since_ms: (since_ms != 0).then_some(since_ms.cast_signed()) })
    }

    /// Stores the state atomically and durably.
    ///
    /// # Errors
    /// The previous state may remain.
    pub fn set_scrub_state(&self, state: ScrubState) -> Result<(), Fault> {
        let mut bytes = Vec::with_capacity(BYTES);
        prelude::put(&mut bytes, &MAGIC, FORMAT);
        bytes.extend(state.generation.to_le_bytes());
        bytes.extend(state.pending_since_ms.unwrap_or(0).to_le_bytes());
        self.directory.files.ensure_dir(&self.directory.path)?;
        self.directory.files.replace(&self.directory.path.join(NAME), &prelude::with_checksum(bytes))
    }
}
