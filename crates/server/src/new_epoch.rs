//! Starts a new epoch offline: from a backup ([`restore`]) or from a surviving node's data ([`recover`]).
//!
//! Both create a data directory for the only voter of the new epoch, which other nodes join with empty directories. The source is
//! never modified, so it can be retried and inspected. The operator must first raise `cluster.epoch`: it fences off nodes of
//! earlier epochs, and distinguishes two restores of one backup.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidegate_consensus::offline::{self, OfflineError, OfflineState, OfflineStore};
use tidegate_machine::{EpochError, NewEpoch, Origin, Precautions, State, begin_epoch};
use tidegate_model::{HoldId, Principal, RequestId, Timestamp};
use tidegate_platform::{OpenMode, Platform, Vfs};
use tidegate_replica::ReplicatedState;
use tidegate_replica::backup::{self, BackupError, RequiredFile};
use tidegate_replica::codec::FrozenState;
use tidegate_replica::journal::{self, JournalReader, Rows};
use tidegate_replica::limits::GROUP;
use tidegate_store::journal::JournalBounds;
use tidegate_store::{Fault, Journal, JournalError, PieceStore};

use crate::config::Config;
use crate::limits::{COPY_BUFFER_BYTES, COPY_DEPTH_MAX};

/// The principal of the audit record. No token can be checked offline.
const PRINCIPAL: &str = "offline";

/// Where a node stores uploaded files. With a bucket, it copies them from there into the bucket.
pub const PAYLOADS_DIR: &str = tidegate_payloads::STORE_DIR;

/// Options of a restore or recovery. The default leaves the state unchanged and copies the files.
#[derive(Default)]
pub struct Options<'p> {
    /// What to stop and revoke first.
    pub precautions: Precautions,
    /// Leave the uploaded files out.
    pub skip_files: bool,
    /// Receives the bytes of files copied so far, and their total.
    pub progress: Option<&'p mut dyn FnMut(u64, u64)>,
}

/// Why a restore or recovery failed. The source is unchanged, and the new directory may be removed.
#[derive(Debug, thiserror::Error)]
pub enum NewEpochError {
    /// The backup cannot be used.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// The old data directory cannot be read, or the new one cannot be created.
    #[error(transparent)]
    DataDir(#[from] OfflineError),
    /// The new data directory is not empty.
    #[error("the data directory {} must be empty or missing, but contains {found}", dir.display())]
    NotEmpty {
        /// The directory.
        dir: PathBuf,
        /// Its first entry.
        found: String,
    },
    /// The source belongs to another cluster than the configured one.
    #[error("the configuration names cluster {configured:032x}, but the source belongs to cluster {found:032x}")]
    OtherCluster {
        /// The cluster of `cluster.name`.
        configured: u128,
        /// The cluster of the source.
        found: u128,
    },
    /// An address that would be advertised has port 0, which changes with each start.
    #[error("{setting} is {address}, must have a port: node {node} advertises it in the new epoch")]
    NoPort {
        /// The setting that has to name a port.
        setting: &'static str,
        /// Its value.
        address: String,
        /// The node.
        node: u64,
    },
    /// The configured epoch is not above the old one, or is too large.
    #[error("cluster.epoch is not a valid new epoch")]
    Epoch(#[from] EpochError),
    /// The log holds an entry of a newer build.
    #[error("{reason}")]
    UnsupportedEntry {
        /// Which, and why.
        reason: String,
    },
    /// The new journal cannot be created.
    #[error("cannot create the journal")]
    Journal(#[from] JournalError),
    /// An uploaded file cannot be read or written. The next attempt continues the copy.
    #[error("cannot copy the uploaded files")]
    Files(#[from] Fault),
    /// A file cannot be copied or listed.
    #[error("cannot copy {}", path.display())]
    Copy {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
}

/// The result of a restore or recovery.
#[derive(Clone, Debug)]
pub struct NewCluster {
    /// The only voter.
    pub node: u64,
    /// The old epoch.
    pub epoch_before: u64,
    /// The new one.
    pub epoch: u64,
    /// The last config version of the source.
    pub config_version_before: u64,
    /// The config version with which the new epoch begins.
    pub config_version: u64,
    /// Objects in the catalog.
    pub objects: usize,
    /// The state that was read, before any precaution.
    pub source: State,
    /// The freeze holds that were added.
    pub freezes: Vec<HoldId>,
    /// Uploaded files in the new directory.
    pub files_copied: usize,
    /// Uploaded files that the catalog needs and the new directory lacks.
    pub files_missing: Vec<RequiredFile>,
}

/// A summary of a stopped node's data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoppedNode {
    /// The node's id.
    pub node: u64,
    /// Its epoch.
    pub epoch: u64,
    /// Log and snapshot.
    pub log: OfflineState,
    /// The config version after replaying the log.
    pub config_version: u64,
    /// Objects in its catalog.
    pub objects: usize,
}

/// Creates the data directory of `config` from the backup at `path` and the files beside it.
pub fn restore(config: &Config, platform: &Platform, path: &Path, options: Options<'_>) -> Result<NewCluster, NewEpochError> {
    let (header, state) = backup::read(&*platform.vfs, path)?;
    check_cluster(config, u128::from_be_bytes(header.cluster.0))?;
    check_addresses(config)?;
    let (from, version) = (header.epoch, header.config_version);
    let reason = format!("a backup of epoch {from}, config version {version}");
    let as_of = Timestamp::from_millis(i64::try_from(header.taken_at_ms).unwrap_or(0));
    let new = NewEpoch { as_of, ..new_epoch(config, platform, Origin::Restored, reason, &options) };
    // Validate before writing anything.
    begin_epoch(&state, &new)?;
    create_data_dir(&*platform.vfs, &config.data_dir)?;
    let missing = copy_files(config, platform, &state, &backup::files_of(path), options)?;
    let journal = Journal::open(&journal_dir(&config.data_dir), JournalBounds::initial())?;
    let (mut writer, journal) = journal::open_inline(journal);
    writer.snapshot_installed(state.applied_index());
    write_epoch(config, platform, &state, &new, &mut writer, &journal, missing)
}

/// Creates the data directory of `config` from the one at `from`: its snapshot, its entire log (including entries not known to be
/// committed), its journal and its files.
pub fn recover(config: &Config, platform: &Platform, from: &Path, options: Options<'_>) -> Result<NewCluster, NewEpochError> {
    let dir = OfflineStore::open(Arc::clone(&platform.vfs), from)?;
    check_cluster(config, dir.cluster_id())?;
    check_addresses(config)?;
    // Replay in memory first, to find all errors before writing anything.
    let (summary, application) = replay_in_memory(&dir)?;
    let last = summary.log.last_index;
    let reason = format!("what node {} had left in epoch {}: entry {last}", summary.node, summary.epoch);
    let new = new_epoch(config, platform, Origin::Recovered, reason, &options);
    begin_epoch(application.state(), &new)?;
    create_data_dir(&*platform.vfs, &config.data_dir)?;
    let missing = copy_files(config, platform, application.state(), &from.join(PAYLOADS_DIR), options)?;
    drop(application);
    copy_dir(&*platform.vfs, &journal_dir(from), &journal_dir(&config.data_dir), COPY_DEPTH_MAX)?;
    let (writer, journal) = journal::open_inline(Journal::open(&journal_dir(&config.data_dir), JournalBounds::initial())?);
    let mut application = application_of(&dir, writer);
    dir.replay(GROUP, &mut application)?;
    let state = application.state().clone();
    write_epoch(config, platform, &state, &new, application.journal(), &journal, missing)
}

/// Reads and verifies a stopped node's data directory. The only change is that its log records being opened, as at any start.
pub fn inspect(platform: &Platform, from: &Path) -> Result<(StoppedNode, State), NewEpochError> {
    let dir = OfflineStore::open(Arc::clone(&platform.vfs), from)?;
    replay_in_memory(&dir).map(|(summary, application)| (summary, application.state().clone()))
}

fn application_of(dir: &OfflineStore, writer: journal::JournalWriter) -> ReplicatedState {
    ReplicatedState::new(dir.cluster_id(), dir.epoch(), writer, None)
}

fn replay_in_memory(dir: &OfflineStore) -> Result<(StoppedNode, ReplicatedState), NewEpochError> {
    let (writer, _reader) = journal::open_inline(Journal::in_memory(JournalBounds::initial()));
    let mut application = application_of(dir, writer);
    let left = dir.replay(GROUP, &mut application)?;
    if let Some(reason) = application.snapshots().poison_reason() {
        return Err(NewEpochError::UnsupportedEntry { reason: reason.to_owned() });
    }
    let state = application.state();
    let summary = StoppedNode {
        node: dir.node(),
        epoch: dir.epoch(),
        log: left,
        config_version: state.config_version(),
        objects: state.catalog().len(),
    };
    Ok((summary, application))
}

fn new_epoch(config: &Config, platform: &Platform, origin: Origin, reason: String, options: &Options<'_>) -> NewEpoch {
    let at = Timestamp::from_millis(platform.clock.wall_ms());
    NewEpoch {
        epoch: config.epoch,
        origin,
        at,
        as_of: at,
        precautions: options.precautions.clone(),
        principal: Principal::new(PRINCIPAL).expect("letters"),
        request_id: RequestId::new(&format!("epoch-{}", config.epoch)).expect("letters, digits and a dash"),
        reason,
    }
}

fn check_cluster(config: &Config, found: u128) -> Result<(), NewEpochError> {
    let configured = config.cluster_id;
    if found == configured { Ok(()) } else { Err(NewEpochError::OtherCluster { configured, found }) }
}

/// The addresses that the node will advertise, each with its listen setting.
fn addresses(config: &Config) -> [(&'static str, String); 3] {
    let address =
        |advertised: &Option<String>, bound: std::net::SocketAddr| advertised.clone().unwrap_or_else(|| bound.to_string());
    let (advertise, listen) = (&config.advertise, &config.listen);
    [
        ("listen.admin", address(&advertise.admin, listen.admin)),
        ("listen.device", address(&advertise.device, listen.device)),
        ("listen.peer", config.peer_addr()),
    ]
}

/// Only listen addresses can have port 0: validation rejects it in advertised ones.
fn check_addresses(config: &Config) -> Result<(), NewEpochError> {
    let has_no_port = |(_, address): &(&str, String)| address.ends_with(":0");
    match addresses(config).into_iter().find(has_no_port) {
        None => Ok(()),
        Some((setting, address)) => Err(NewEpochError::NoPort { setting, address, node: config.node }),
    }
}

/// Writes the new epoch: the audit record first, the directory's identity last.
fn write_epoch(
    config: &Config,
    platform: &Platform,
    state: &State,
    new: &NewEpoch,
    writer: &mut journal::JournalWriter,
    journal: &JournalReader,
    files_missing: Vec<RequiredFile>,
) -> Result<NewCluster, NewEpochError> {
    let (next, applied) = begin_epoch(state, new)?;
    // There is no peer to backfill from.
    writer.skip_gap();
    writer.write(Rows::of(applied, next.config_version(), *next.settings()));
    writer.skip_gap();
    journal.flush()?;
    let [(_, admin), (_, device), _] = addresses(config);
    let settings = config.consensus_settings(admin, device);
    let frozen = FrozenState::new(next.clone(), config.cluster_id);
    let member = offline::bootstrap(&settings, platform, next.applied_index(), &frozen)?;
    Ok(NewCluster {
        node: member.id,
        epoch_before: state.epoch(),
        epoch: next.epoch(),
        config_version_before: state.config_version(),
        config_version: next.config_version(),
        objects: next.catalog().len(),
        source: state.clone(),
        freezes: next.catalog().holds().keys().filter(|hold| !state.catalog().holds().contains_key(*hold)).cloned().collect(),
        files_copied: RequiredFile::of_catalog(state.catalog()).len() - files_missing.len(),
        files_missing,
    })
}

/// Copies the files that `state` needs from the piece store at `from`, and returns those of which it has no intact copy.
fn copy_files(
    config: &Config,
    platform: &Platform,
    state: &State,
    from: &Path,
    mut options: Options<'_>,
) -> Result<Vec<RequiredFile>, Fault> {
    let required = RequiredFile::of_catalog(state.catalog());
    if options.skip_files || required.is_empty() {
        return Ok(required);
    }
    let source = PieceStore::for_reading(Arc::clone(&platform.vfs), from);
    let target = PieceStore::open(Arc::clone(&platform.vfs), &config.data_dir.join(PAYLOADS_DIR))?;
    let (total, mut done) = (RequiredFile::total_size(&required), 0);
    let mut progress = |bytes| {
        done += bytes;
        if let Some(report) = &mut options.progress {
            report(done, total);
        }
    };
    let mut missing = Vec::new();
    for file in required {
        // An earlier attempt, or the operator, may have put it there.
        if target.verified_list(file.id, &mut progress)?.is_none() && !target.copy_from(&source, file.id, &mut progress)? {
            missing.push(file);
        }
    }
    Ok(missing)
}

fn journal_dir(dir: &Path) -> PathBuf {
    dir.join("journal")
}

/// Creates an empty data directory. Uploaded files from an interrupted attempt may remain: they are content-addressed.
fn create_data_dir(vfs: &dyn Vfs, dir: &Path) -> Result<(), NewEpochError> {
    let failed = |source| NewEpochError::Copy { path: dir.to_owned(), source };
    vfs.create_dir_all(dir).map_err(failed)?;
    match vfs.read_dir(dir).map_err(failed)?.into_iter().find(|name| name != PAYLOADS_DIR && name != "lost+found") {
        None => {
            vfs.make_private(dir, &|name| name == PAYLOADS_DIR);
            Ok(())
        }
        Some(found) => Err(NewEpochError::NotEmpty { dir: dir.to_owned(), found }),
    }
}

/// Copies a directory if it exists. Nothing is synced, because the journal is derived data.
fn copy_dir(vfs: &dyn Vfs, from: &Path, to: &Path, depth: usize) -> Result<(), NewEpochError> {
    let failed = |source| NewEpochError::Copy { path: from.to_owned(), source };
    if !vfs.exists(from).map_err(failed)? || depth == 0 {
        return Ok(());
    }
    vfs.create_dir_all(to).map_err(failed)?;
    for name in vfs.read_dir(from).map_err(failed)? {
        let (from, to) = (from.join(&name), to.join(&name));
        // Only a directory can be listed.
        if vfs.read_dir(&from).is_ok() {
            copy_dir(vfs, &from, &to, depth - 1)?;
        } else {
            copy_file(vfs, &from, &to).map_err(|source| NewEpochError::Copy { path: from, source })?;
        }
    }
    Ok(())
}

fn copy_file(vfs: &dyn Vfs, from: &Path, to: &Path) -> std::io::Result<()> {
    let (from, to) = (vfs.open(from, OpenMode::Read)?, vfs.open(to, OpenMode::CreateNew)?);
    let (len, mut at) = (from.len()?, 0);
    let mut buffer = vec![0; COPY_BUFFER_BYTES];
    while at < len {
        let part = usize::try_from(len - at).unwrap_or(COPY_BUFFER_BYTES).min(COPY_BUFFER_BYTES);
        from.read_at(at, &mut buffer[..part])?;
        to.write_at(at, &buffer[..part])?;
        at += part as u64;
    }
    Ok(())
}
