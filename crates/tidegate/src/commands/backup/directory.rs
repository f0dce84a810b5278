//! A directory of backups: names, the lock, and retention.

use std::collections::BTreeSet;
use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use tidegate_model::Timestamp;
use tidegate_platform::{Platform, causes};
use tidegate_server::backup::{self, BackupReader, ContentId, FILES_DIR, PieceStore, RequiredFile};

use super::local;
use crate::exit::{Failure, Outcome};
use crate::files;
use crate::output::note;

const PREFIX: &str = "tidegate-";
const SUFFIX: &str = ".backup";
/// Suffix of a backup that is being written, or was interrupted.
const PARTIAL_SUFFIX: &str = ".backup.part";

/// The file store of a backup directory, locked so that one run cannot prune what another is adding.
pub struct LockedStore {
    pub store: PieceStore,
    _lock: File,
}

impl LockedStore {
    /// Creates the store at `path` if needed, and locks it.
    pub fn open(path: &Path) -> Outcome<Self> {
        let (vfs, name) = (Platform::system().vfs, path.display());
        let lock = vfs.create_dir_all(path).and_then(|()| File::create(path.join("lock")));
        let lock = lock.with_context(|| format!("cannot write to {name}"))?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => anyhow!("another backup is writing to {name}"),
            TryLockError::Error(error) => anyhow!("cannot lock {name}: {error}"),
        })?;
        Ok(Self { store: PieceStore::open(vfs, path).map_err(local)?, _lock: lock })
    }
}

/// An unused name for a backup taken now.
pub async fn new_name(directory: &Path) -> PathBuf {
    loop {
        let now = Timestamp::from_secs(Platform::system().clock.wall_ms().div_euclid(1_000));
        let path = directory.join(format!("{PREFIX}{}{SUFFIX}", now.to_string().replace(':', "-")));
        if !path.exists() {
            return path;
        }
        // Names have a resolution of one second.
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// `path` itself, or the newest backup in it if it is a directory.
pub fn resolve(path: &Path) -> Outcome<PathBuf> {
    if !path.is_dir() {
        return Ok(path.to_owned());
    }
    let newest = files::entries(path)?.into_iter().rfind(|entry| is_time_named(entry, SUFFIX));
    newest.ok_or_else(|| {
        Failure::Refused(format!(
            "BACKUP_UNREADABLE: {} contains no {PREFIX}TIME{SUFFIX}; specify the backup file",
            path.display()
        ))
    })
}

/// Keeps `taken` and the newest other time-named backups, `keep` in total, and the files that any remaining backup needs.
pub fn prune(directory: &Path, taken: &Path, keep: usize, LockedStore { store, .. }: &LockedStore) -> Outcome {
    let entries = files::entries(directory)?;
    let interrupted = entries.iter().filter(|entry| is_time_named(entry, PARTIAL_SUFFIX));
    for old in surplus(&entries, taken, keep).into_iter().chain(interrupted) {
        std::fs::remove_file(old).with_context(|| format!("cannot remove {}", old.display()))?;
        note(format!("{} removed", old.display()));
    }
    match referenced_files(&files::entries(directory)?).and_then(|kept| Ok(store.retain(&kept)?)) {
        Ok(0) => {}
        Ok(count) => note(format!("files that no backup needs any more: {count} removed")),
        Err(error) => note(format!("warning: {FILES_DIR} was not pruned: {}", causes(&error))),
    }
    Ok(())
}

/// The files of all backups among `entries`, however they are named. An unreadable backup may need any file, so it is an error.
fn referenced_files(entries: &[PathBuf]) -> Result<BTreeSet<ContentId>, backup::BackupError> {
    let vfs = Platform::system().vfs;
    let mut files = BTreeSet::new();
    for path in entries.iter().filter(|path| path.is_file()) {
        let name = path.to_string_lossy();
        if name.ends_with(SUFFIX) || !name.ends_with(".part") && BackupReader::open(&*vfs, path).is_ok() {
            let (_, state) = backup::read_configuration(&*vfs, path)?;
            files.extend(RequiredFile::of_catalog(state.catalog()).iter().map(|file| file.id));
        }
    }
    Ok(files)
}

/// The time-named backups beyond `keep`. `taken` stays even if a wrong clock gave others later names.
fn surplus<'e>(entries: &'e [PathBuf], taken: &Path, keep: usize) -> Vec<&'e PathBuf> {
    let mut others: Vec<&PathBuf> = entries.iter().filter(|entry| *entry != taken && is_time_named(entry, SUFFIX)).collect();
    others.sort();
    others.truncate((others.len() + 1).saturating_sub(keep));
    others
}

fn is_time_named(path: &Path, suffix: &str) -> bool {
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    name.strip_prefix(PREFIX).and_then(|name| name.strip_suffix(suffix)).is_some_and(|time| time.starts_with("20"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_oldest_time_named_backups_go_and_never_the_new_one() {
        let entries = [
            "tidegate-2026-02-01T00-00-00Z.backup",
            "mine.backup",
            "tidegate-2026-01-01T00-00-00Z.backup",
            "tidegate-old.backup",
        ]
        .map(PathBuf::from);
        assert_eq!(surplus(&entries, &entries[0], 1), [&entries[2]]);
        assert_eq!(surplus(&entries, &entries[2], 1), [&entries[0]]);
        assert!(surplus(&entries, &entries[0], 2).is_empty());
    }
}
