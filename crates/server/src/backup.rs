//! Reads backup files as a whole: the configuration into memory, and the journal and the fleet state as streams.

use std::path::Path;

use tidegate_machine::State;
use tidegate_platform::Vfs;
pub use tidegate_replica::backup::{
    BackupError, BackupFile, BackupHeader, BackupReader, ContentId, FILES_DIR, PieceList, PieceStore, RequiredFile, files_of,
    read_configuration, read_journal,
};

/// Reads a backup, verifying every checksum and the catalog digest. `progress` receives the bytes verified so far, and their total.
pub fn read(vfs: &dyn Vfs, path: &Path, progress: &mut dyn FnMut(u64, u64)) -> Result<(BackupHeader, State), BackupError> {
    let (mut reader, state) = read_configuration(vfs, path)?;
    read_journal(&mut reader, drop)?;
    if reader.header().has_fleet_state {
        let first = reader.next().transpose()?.unwrap_or_default();
        tidegate_events::offline::check_first_record(&first, u128::from_be_bytes(reader.header().cluster.0))
            .map_err(|source| BackupError::NoState { path: path.display().to_string(), source })?;
    }
    Ok((reader.verify_with(progress)?, state))
}
