//! This node's replica of the configuration: the state machine under Raft, its published snapshots, and the history and audit journal.
//!
//! `tidegate-machine` decides what a command does; this crate forwards, proposes and reads. It knows nothing of callers' roles, install
//! events or hosted files. Start with [`Replica`] for requests and [`ReplicatedState`] for log entries.

mod authorship;
mod backfill;
pub mod backup;
mod changes;
mod cluster_version;
pub mod codec;
mod error;
pub mod journal;
mod key_sharing;
mod keys;
pub mod limits;
mod operation_audit;
pub mod peer;
mod peer_requests;
mod public_default;
mod published;
mod read;
mod readiness;
mod replica;
mod replicated_state;
#[cfg(any(test, feature = "testing"))]
pub mod sabotage;
mod selectors;
mod service;
mod signing;
mod task_failures;
mod tasks;
mod verify;
mod windows;
mod write;

pub use changes::ChangeFeed;
pub use error::{ErrorClass, RequestError, Result, Unauthenticated};
pub use keys::{Keys, NODE_KEY_FILE, read_keyring};
pub use published::{Published, SnapshotStore};
pub use read::is_linearizable;
pub use replica::{Precondition, Replica, ReplicaConfig};
pub use replicated_state::ReplicatedState;
pub use task_failures::TaskFailures;
pub use tasks::TaskGroup;
pub use write::{DryRun, Write};
