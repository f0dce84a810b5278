//! Encodes and reads backup files.
//!
//! A backup is an immutable state of the configuration, the journal up to it, and a state of the event log, so concurrent writes do
//! not affect it. It is encoded while it is sent, with backpressure from the client. The fleet state is opaque here.

mod files;
mod journal;

use std::io;
use std::path::Path;

use tidegate_consensus::{Frozen, InstallError};
use tidegate_machine::State;
use tidegate_platform::Vfs;
use tidegate_store::{BackupEncoder, ClusterId, Fault};
use tokio::sync::mpsc;

use self::journal::FrozenJournal;
use crate::codec::{FrozenState, read_state};
use crate::error::{RequestError, Result};
use crate::limits::{BACKUP_CHUNK_BYTES, BACKUP_CHUNKS_AHEAD, GROUP};
use crate::replica::Replica;

pub use self::files::{FILES_DIR, RequiredFile, files_of};
pub use self::journal::read_journal;
pub use tidegate_store::{BackupFile, BackupHeader, BackupReader, ContentId, PieceList, PieceStore};

/// Encodes a backup file on a thread of its own, which ends when the receiver is dropped. The journal must have reached `state`.
pub fn encode_chunks(replica: &Replica, state: State, fleet_state: Option<Box<dyn Frozen>>) -> mpsc::Receiver<Result<Vec<u8>>> {
    let cluster_id = replica.config.cluster_id;
    let header = BackupHeader {
        group: u64::from(GROUP),
        cluster: ClusterId(cluster_id.to_be_bytes()),
        epoch: state.epoch(),
        config_version: state.config_version(),
        applied_index: state.applied_index(),
        taken_at_ms: u64::try_from(replica.platform.clock.wall_ms()).unwrap_or(0),
        build: tidegate_platform::build::get().to_owned(),
        has_journal: true,
        has_fleet_state: fleet_state.is_some(),
    };
    let (sender, chunks) = mpsc::channel(BACKUP_CHUNKS_AHEAD);
    let journal = FrozenJournal { reader: replica.journal.clone(), through: state.applied_index() };
    let work = move || encode(&header, [&FrozenState::new(state, cluster_id), &journal], fleet_state.as_deref(), &sender);
    replica.platform.spawner.spawn_blocking("backup", Box::new(work));
    chunks
}

fn encode(
    header: &BackupHeader,
    sections: [&dyn Frozen; 2],
    fleet_state: Option<&dyn Frozen>,
    sender: &mpsc::Sender<Result<Vec<u8>>>,
) {
    let disconnected = |_| io::Error::other("the client disconnected");
    let append = |encoder: &mut BackupEncoder, frozen: &dyn Frozen| {
        frozen.write(&mut |record| {
            encoder.record(record).map_err(io::Error::other)?;
            if encoder.ready_bytes() >= BACKUP_CHUNK_BYTES {
                sender.blocking_send(Ok(encoder.take())).map_err(disconnected)?;
            }
            Ok(())
        })
    };
    let work = || -> io::Result<()> {
        let mut encoder = BackupEncoder::begin(header).map_err(io::Error::other)?;
        for section in sections {
            append(&mut encoder, section)?;
            encoder.end_section().map_err(io::Error::other)?;
        }
        fleet_state.map_or(Ok(()), |fleet_state| append(&mut encoder, fleet_state))?;
        sender.blocking_send(Ok(encoder.finish())).map_err(disconnected)
    };
    if let Err(error) = work() {
        tracing::warn!(%error, "backup aborted");
        let _is_delivered = sender.blocking_send(Err(RequestError::NotReady)).is_ok();
    }
}

/// Why a backup file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The file is unreadable, corrupt, truncated, or from a newer build.
    #[error(transparent)]
    Unreadable(#[from] Fault),
    /// The checksums match, but the records do not form a valid state.
    #[error("{path} does not contain a valid state")]
    NoState {
        /// The file.
        path: String,
        /// The cause.
        #[source]
        source: InstallError,
    },
    /// The checksums match, but a record of the journal cannot be decoded.
    #[error("the history and audit log of the backup are not valid")]
    NoJournal(#[from] prost::DecodeError),
    /// The header does not match the records.
    #[error("{path} has {field} {header} in its header but {found} in its records")]
    Contradiction {
        /// The file.
        path: String,
        /// The field that differs.
        field: &'static str,
        /// According to the header.
        header: u64,
        /// According to the records.
        found: u64,
    },
}

/// Reads the configuration of a backup, verifying its checksums and the catalog digest. The returned reader yields the records of
/// the journal and the fleet state; the hash of the file is verified after them.
pub fn read_configuration(vfs: &dyn Vfs, path: &Path) -> Result<(BackupReader, State), BackupError> {
    let mut reader = BackupReader::open(vfs, path)?;
    let header = reader.header().clone();
    let mut fault = None;
    let mut records = reader.configuration().map(|record| {
        record.map_err(|error| {
            let io_error = io::Error::other(error.to_string());
            fault = Some(error);
            io_error
        })
    });
    let state = read_state(&mut records, u128::from_be_bytes(header.cluster.0));
    drop(records);
    let name = path.display().to_string();
    if let Some(fault) = fault {
        return Err(fault.into());
    }
    let state = state.map_err(|source| BackupError::NoState { path: name.clone(), source })?;
    for (field, declared, found) in [
        ("epoch", header.epoch, state.epoch()),
        ("config version", header.config_version, state.config_version()),
        ("applied index", header.applied_index, state.applied_index()),
    ] {
        if declared != found {
            return Err(BackupError::Contradiction { path: name, field, header: declared, found });
        }
    }
    Ok((reader, state))
}
