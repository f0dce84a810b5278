//! The interface to the replicated state machine: apply, snapshot and install.
//!
//! Consensus must not know what the bytes mean.

use std::io;

use bytes::Bytes;

/// The replicated application. Its methods are called one at a time, in log order, but not always on the same thread.
pub trait Application: Send + 'static {
    /// Applies one normal entry; returns the response bytes for its proposer. Pure: it cannot fail locally, and may
    /// read neither clock nor randomness.
    fn apply(&mut self, index: u64, payload: &[u8]) -> Bytes;

    /// Publishes the state to readers. Called after each batch, before proposers get their responses. `applied_index` includes
    /// blank and membership entries. Freshness relies on everything up to it being visible on return.
    fn publish(&mut self, applied_index: u64);

    /// Whether the next publication may take tens of milliseconds or more. It then runs on its own thread, so that heartbeats
    /// continue.
    fn is_publish_slow(&self) -> bool {
        false
    }

    /// Takes a frozen copy of the state as it is now, which is written out elsewhere. Called between batches; has to be cheap.
    fn freeze(&self) -> Box<dyn Frozen>;

    /// Replaces the whole state, all or nothing, by records written by [`Frozen::write`], in their order.
    ///
    /// # Errors
    /// The records are unreadable or invalid; the old state remains, and the node stops.
    fn install(&mut self, records: &mut dyn Iterator<Item = io::Result<Vec<u8>>>) -> Result<(), InstallError>;
}

/// Receives the records of a state, in order.
pub type RecordSink<'s> = dyn FnMut(&[u8]) -> io::Result<()> + 's;

/// A state frozen at one log index.
pub trait Frozen: Send + 'static {
    /// Writes the state as records, each at most [`SNAPSHOT_RECORD_BYTES_MAX`](crate::limits::SNAPSHOT_RECORD_BYTES_MAX)
    /// long, on a thread where blocking is allowed.
    ///
    /// # Errors
    /// Errors of `sink`, unchanged. `WouldBlock` requests a retry: other data must become durable first.
    fn write(&self, sink: &mut dyn FnMut(&[u8]) -> io::Result<()>) -> io::Result<()>;
}

/// Why a snapshot could not be installed into the application.
#[derive(Debug, thiserror::Error)]
pub enum InstallError {
    /// The records could not be read.
    #[error("cannot read the snapshot's records")]
    Read(#[source] io::Error),
    /// This build cannot decode a record.
    #[error("snapshot record {number} cannot be decoded: {reason}")]
    Record {
        /// Which record, counted from zero.
        number: u64,
        /// The application's error.
        reason: String,
    },
    /// The records end too early or contradict one another.
    #[error("inconsistent snapshot: {reason}")]
    State {
        /// The application's error.
        reason: String,
    },
}
