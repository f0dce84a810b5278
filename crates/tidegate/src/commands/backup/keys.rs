//! The cluster's keys, encrypted, in one file beside its backups. A keyring only grows, so the newest serves all of them.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use tidegate_client::Client;
use tidegate_keyring::{Keyring, RecoveryKey};
use tidegate_platform::Platform;

use crate::exit::{Failure, Outcome};
use crate::files;

/// Stores them, if the cluster has any, and returns the path.
pub async fn save(client: &Client, backup: &Path) -> Outcome<Option<PathBuf>> {
    let response = client.export_keys().await?;
    let Some(name) = Path::new(&response.file_name).file_name() else { return Ok(None) };
    let path = backup.with_file_name(name);
    Platform::system().vfs.replace(&path, &response.sealed).with_context(|| format!("cannot write {}", path.display()))?;
    Ok(Some(path))
}

/// Decrypts them.
pub fn read(backup: &Path, key_file: &Path) -> Outcome<Keyring> {
    let invalid = |error| Failure::usage(format!("{}: {error}", key_file.display()));
    let key: RecoveryKey = files::secret_text(key_file)?.parse().map_err(invalid)?;
    let path = backup.with_file_name(key.file_name());
    let unreadable = |cause: &dyn std::fmt::Display| Failure::Refused(format!("BACKUP_UNREADABLE: {}: {cause}", path.display()));
    if !path.exists() {
        return Err(unreadable(&"the file is missing: copy it with the backup, or use the recovery key of the backup's cluster"));
    }
    let sealed = Platform::system().vfs.read_bounded(&path, 2 * Keyring::BYTES_MAX).map_err(|error| unreadable(&error))?;
    key.open(&sealed).and_then(|json| Keyring::from_json(&json)).map_err(|error| unreadable(&error))
}
