//! `cluster backup` and `cluster restore-files`.

pub mod directory;
pub mod keys;
pub mod transfer;

use std::fmt::Display;
use std::path::Path;

use tidegate_client::Client;
use tidegate_machine::State;
use tidegate_manifest::print::Value;
use tidegate_platform::{Platform, causes};
use tidegate_server::backup::{self, BackupFile, BackupHeader, PieceStore, RequiredFile};

use self::directory::LockedStore;
use crate::cli::Output;
use crate::cli::backup::Backup;
use crate::exit::{Failure, Outcome};
use crate::output::{columns, map, note, number, print, text};
use crate::{progress, time};

/// Items that a message names before it only counts the rest.
const NAMED_MAX: usize = 20;

/// Takes a backup. It gets its name only after its files, so an interrupted run leaves nothing that looks complete.
pub async fn backup(client: &Client, output: Output, arguments: &Backup) -> Outcome {
    let target = &arguments.file;
    let is_directory = arguments.keep.is_some() || target.as_os_str().as_encoded_bytes().ends_with(b"/");
    let directory = if is_directory { Some(&**target) } else { target.parent().filter(|parent| *parent != Path::new("")) };
    if let Some(missing) = directory.filter(|directory| !directory.is_dir()) {
        // It is never created: it may be a volume that is not mounted.
        return Err(Failure::usage(format!("{} must be a directory; create it first", missing.display())));
    }
    let path = if target.is_dir() { directory::new_name(target).await } else { target.clone() };
    let store_path = backup::files_of(&path);
    let locked = LockedStore::open(&store_path)?;
    let file = fetch_state(client, &path, arguments).await?;
    let (_, state) =
        backup::read_configuration(&*Platform::system().vfs, file.partial_path()).map_err(|error| unreadable(&error))?;
    let required = RequiredFile::of_catalog(state.catalog());
    let missing = transfer::download(client, &locked.store, &required).await?;
    let keys_path = keys::save(client, &path).await?;
    let header = file.finish_with(&mut progress::reporter("verifying the backup")).map_err(|fault| unreadable(&fault.into()))?;
    // An incomplete backup ends here: older ones may hold the last copy of a file.
    report(output, &path, &header, &state, &missing)?;
    let stores = keys_path.iter().chain((!required.is_empty()).then_some(&store_path));
    let companions = Vec::from_iter(stores.map(|path| path.display()));
    if !companions.is_empty() && !target.is_dir() {
        note(format!("a restore also needs {}", abridged(&companions)));
    }
    arguments.keep.map_or(Ok(()), |keep| directory::prune(target, &path, keep.into(), &locked))
}

/// Verifies a backup and its files by reading them in full.
pub fn verify(output: Output, arguments: &Backup) -> Outcome {
    let path = directory::resolve(&arguments.file)?;
    let (header, state) = read(&path)?;
    let store_path = backup::files_of(&path);
    if !header.has_fleet_state {
        note("warning: this backup has no fleet state");
    }
    let store = PieceStore::for_reading(Platform::system().vfs, &store_path);
    report(output, &path, &header, &state, &transfer::absent(&store, &RequiredFile::of_catalog(state.catalog()))?)
}

/// Reads and verifies the state in a backup file.
pub fn read(path: &Path) -> Outcome<(BackupHeader, State)> {
    backup::read(&*Platform::system().vfs, path, &mut progress::reporter("verifying the backup"))
        .map_err(|error| unreadable(&error))
}

/// The first items, and how many follow.
pub fn abridged(items: &[impl Display]) -> String {
    tidegate_model::abridged(items.iter(), NAMED_MAX).to_string()
}

async fn fetch_state(client: &Client, path: &Path, arguments: &Backup) -> Outcome<BackupFile> {
    let mut file = BackupFile::begin(Platform::system().vfs, path).map_err(local)?;
    let mut stream = if arguments.no_fleet_state {
        client.cluster_backup_without_fleet_state().await?
    } else {
        client.cluster_backup().await?
    };
    let mut throttle = progress::Throttle::new();
    while let Some(chunk) = stream.next().await? {
        file.write(&chunk).map_err(local)?;
        throttle.note(|| format!("{} KiB", file.written() / 1024));
    }
    note(format!("{} KiB received, verifying", file.written() / 1024));
    Ok(file)
}

/// Prints what a backup holds, and fails if files are missing.
fn report(output: Output, path: &Path, header: &BackupHeader, state: &State, missing: &[RequiredFile]) -> Outcome {
    let required = RequiredFile::of_catalog(state.catalog()).len();
    let value = map([
        ("file", text(path.display().to_string())),
        ("cluster_id", text(header.cluster.to_string())),
        ("epoch", number(header.epoch)),
        ("config_version", number(header.config_version)),
        ("applied_index", number(header.applied_index)),
        ("taken_at", time::instant(i64::try_from(header.taken_at_ms).unwrap_or(0))),
        ("objects", number(state.catalog().len() as u64)),
        ("digest", text(state.catalog().digest().to_string())),
        ("build", text(&header.build)),
        ("fleet_state", Value::Bool(header.has_fleet_state)),
        ("audit_log", Value::Bool(header.has_journal)),
        ("files", number((required - missing.len()) as u64)),
        ("files_missing", number(missing.len() as u64)),
    ]);
    print(output, &value, &columns("epoch, config_version, taken=taken_at, objects, build"));
    if !missing.is_empty() {
        return Err(incomplete(path, missing));
    }
    note(format!("{} is verified", path.display()));
    Ok(())
}

fn incomplete(path: &Path, missing: &[RequiredFile]) -> Failure {
    Failure::Refused(format!("BACKUP_INCOMPLETE: {} has no intact copy of {}", path.display(), abridged(missing)))
}

fn local(error: impl Into<anyhow::Error>) -> Failure {
    Failure::Local(error.into())
}

fn unreadable(error: &backup::BackupError) -> Failure {
    Failure::Refused(format!("BACKUP_UNREADABLE: {}", causes(error)))
}
