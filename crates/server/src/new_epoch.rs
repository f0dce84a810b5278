//! Starts a new epoch offline: from a backup ([`restore`]) or from a surviving node's data ([`recover`]).
//!
//! Both create a data directory for the only voter of the new epoch, which other nodes join with empty directories. The source is
//! never modified, so it can be retried and inspected. The operator must first raise `cluster.epoch`: it fences off nodes of
//! earlier epochs, and distinguishes two restores of one backup.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidegate_consensus::offline::{self, OfflineError, OfflineState, OfflineStore};
use tidegate_consensus::{Frozen as _, RecordSink};
use tidegate_events::offline as event_log;
use tidegate_keyring::Keyring;
use tidegate_machine::{EpochError, NewEpoch, Origin, Precautions, State, begin_epoch};
use tidegate_model::{HoldId, Principal, RequestId, Timestamp};
use tidegate_platform::{OpenMode, Platform, Vfs, causes};
use tidegate_replica::codec::FrozenState;
use tidegate_replica::journal::{self, JournalReader, Rows};
use tidegate_replica::limits::GROUP;
use tidegate_replica::{ReplicatedState, read_keyring};
use tidegate_store::{Fault, Journal, JournalError, PieceStore};

use crate::backup::{self, BackupError, BackupReader, RequiredFile};
use crate::config::Config;
use crate::limits::{COPY_BUFFER_BYTES, COPY_DEPTH_MAX};
use crate::new_data_dir::{self, NewDataDir};

/// The principal of the audit record. No token can be checked offline.
const PRINCIPAL: &str = "offline";

/// Where a node stores uploaded files. With a bucket, it copies them from there into the bucket.
pub const PAYLOADS_DIR: &str = tidegate_payloads::STORE_DIR;

/// Options of a restore or recovery. The default carries everything over.
#[derive(Default)]
pub struct Options<'p> {
    /// The tokens to create and revoke first. Every product is frozen and every active rollout paused, whatever this says.
    pub precautions: Precautions,
    /// Leave the uploaded files out.
    pub skip_files: bool,
    /// Begin with an empty fleet state.
    pub skip_fleet_state: bool,
    /// The cluster's keys, for a restore. A recovery takes them from its source.
    pub keyring: Keyring,
    /// Receives the progress of each long step.
    pub progress: Option<&'p mut dyn FnMut(Progress)>,
}

impl Options<'_> {
    fn report(&mut self, activity: &'static str, bytes: u64, bytes_total: Option<u64>) {
        if let Some(report) = &mut self.progress {
            report(Progress { activity, bytes, bytes_total });
        }
    }
}

/// How far a step has come.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// The step, such as "copying files".
    pub activity: &'static str,
    /// Bytes processed so far.
    pub bytes: u64,
    /// Bytes to process, if known.
    pub bytes_total: Option<u64>,
}

/// Why a restore or recovery failed. The source is unchanged, and the command can be repeated.
#[derive(Debug, thiserror::Error)]
pub enum NewEpochError {
    /// The backup cannot be used.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// The old data directory cannot be read.
    #[error(transparent)]
    DataDir(#[from] OfflineError),
    /// The event log in the old data directory cannot be read.
    #[error("cannot read the event log (--no-fleet-state continues without it)")]
    EventLog(#[source] OfflineError),
    /// A log or snapshot of the new epoch cannot be written.
    #[error("cannot write the new data directory")]
    Write(#[source] OfflineError),
    /// The new data directory cannot be created or cleared.
    #[error("cannot prepare {}", dir.display())]
    Prepare {
        /// The directory.
        dir: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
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
        source: io::Error,
    },
}

/// The result of a restore or recovery.
#[derive(Clone, Debug)]
pub struct NewCluster {
    /// The only voter.
    pub node: u64,
    /// The new epoch.
    pub epoch: u64,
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
    /// Whether the fleet state was carried over.
    pub has_fleet_state: bool,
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
    /// Its event log.
    pub event_log: StoppedEventLog,
}

/// The condition of a stopped node's event log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoppedEventLog {
    /// The node has none.
    Missing,
    /// It was replayed.
    Readable {
        /// Its last entry.
        last_index: u64,
    },
    /// It is corrupt, or a newer build wrote it.
    Unreadable {
        /// What is wrong, naming file and offset.
        reason: String,
    },
}

/// What a new directory has besides the configuration.
struct Carried {
    files_missing: Vec<RequiredFile>,
    has_fleet_state: bool,
}

/// Creates the data directory of `config` from the backup at `path` and the files beside it.
pub fn restore(config: &Config, platform: &Platform, path: &Path, mut options: Options<'_>) -> Result<NewCluster, NewEpochError> {
    let (header, state) =
        backup::read(&*platform.vfs, path, &mut |bytes, total| options.report("verifying the backup", bytes, Some(total)))?;
    check_cluster(config, u128::from_be_bytes(header.cluster.0))?;
    check_addresses(config)?;
    let (from, version) = (header.epoch, header.config_version);
    let reason = format!("a backup of epoch {from}, config version {version}");
    let as_of = Timestamp::from_millis(i64::try_from(header.taken_at_ms).unwrap_or(0));
    let new = NewEpoch { as_of, ..new_epoch(config, platform, Origin::Restored, reason, &options) };
    // Validate before writing anything.
    begin_epoch(&state, &new)?;
    // Opened now, because retention may remove the backup while the files are copied.
    let has_fleet_state = header.has_fleet_state && !options.skip_fleet_state;
    let mut reader = BackupReader::open(&*platform.vfs, path).map_err(BackupError::from)?;
    let dir = create_data_dir(config, platform)?;
    write_keyring(config, platform, &options.keyring)?;
    let files_missing = copy_files(config, platform, &state, &backup::files_of(path), &mut options)?;
    reader.configuration().try_for_each(|record| record.map(drop)).map_err(BackupError::from)?;
    let journal = Journal::open(&journal_dir(&config.data_dir))?;
    journal.set_history_versions(state.settings().history_versions_max.into());
    let (mut writer, journal) = journal::open_inline(journal);
    writer.snapshot_installed(state.applied_index());
    backup::read_journal(&mut reader, |page| writer.restore(page))?;
    let mut fleet_state = has_fleet_state.then_some(reader).into_iter().flatten();
    write_event_log(config, platform, &mut options, |sink| {
        fleet_state.try_for_each(|record| sink(&record.map_err(io::Error::other)?))
    })?;
    let cluster = write_epoch(config, platform, &state, &new, &mut writer, &journal, Carried { files_missing, has_fleet_state })?;
    dir.finish().map_err(|source| NewEpochError::Prepare { dir: config.data_dir.clone(), source })?;
    Ok(cluster)
}

/// Creates the data directory of `config` from the one at `from`: the snapshots and entire logs of both groups (including entries not
/// known to be committed), its journal, its keys and its files.
pub fn recover(config: &Config, platform: &Platform, from: &Path, mut options: Options<'_>) -> Result<NewCluster, NewEpochError> {
    let source = OfflineStore::open(Arc::clone(&platform.vfs), from)?;
    check_cluster(config, source.cluster_id())?;
    check_addresses(config)?;
    // Replay first, to find all errors before writing anything.
    let (log, application) = replay_in_memory(&source)?;
    let reason = format!("what node {} had left in epoch {}: entry {}", source.node(), source.epoch(), log.last_index);
    let new = new_epoch(config, platform, Origin::Recovered, reason, &options);
    begin_epoch(application.state(), &new)?;
    let events = match options.skip_fleet_state {
        true => None,
        false => replay_event_log(platform, from, &source, &mut options).map_err(NewEpochError::EventLog)?,
    };
    let keyring = read_keyring(&*platform.vfs, from).map_err(|source| NewEpochError::Copy { path: from.to_owned(), source })?;
    let dir = create_data_dir(config, platform)?;
    write_keyring(config, platform, &keyring)?;
    let files_missing = copy_files(config, platform, application.state(), &from.join(PAYLOADS_DIR), &mut options)?;
    drop(application);
    let carried = Carried { files_missing, has_fleet_state: events.is_some() };
    write_event_log(config, platform, &mut options, |sink| events.map_or(Ok(()), |events| events.state.write(sink)))?;
    copy_dir(&*platform.vfs, &journal_dir(from), &journal_dir(&config.data_dir), COPY_DEPTH_MAX)?;
    let (writer, journal) = journal::open_inline(Journal::open(&journal_dir(&config.data_dir))?);
    let mut application = application_of(&source, writer);
    source.replay(GROUP, &mut application, &mut |_, _| {})?;
    let state = application.state().clone();
    let cluster = write_epoch(config, platform, &state, &new, application.journal(), &journal, carried)?;
    dir.finish().map_err(|source| NewEpochError::Prepare { dir: config.data_dir.clone(), source })?;
    Ok(cluster)
}

/// Reads and verifies a stopped node's data directory. As at any start, its logs record being opened and its fleet store may be written.
pub fn inspect(
    platform: &Platform,
    from: &Path,
    progress: &mut dyn FnMut(Progress),
) -> Result<(StoppedNode, State), NewEpochError> {
    let source = OfflineStore::open(Arc::clone(&platform.vfs), from)?;
    let (log, application) = replay_in_memory(&source)?;
    let mut options = Options { progress: Some(progress), ..Options::default() };
    let event_log = match replay_event_log(platform, from, &source, &mut options) {
        Ok(None) => StoppedEventLog::Missing,
        Ok(Some(events)) => StoppedEventLog::Readable { last_index: events.last_index },
        Err(error) => StoppedEventLog::Unreadable { reason: causes(&error) },
    };
    let state = application.state().clone();
    let (config_version, objects) = (state.config_version(), state.catalog().len());
    Ok((StoppedNode { node: source.node(), epoch: source.epoch(), log, config_version, objects, event_log }, state))
}

fn write_keyring(config: &Config, platform: &Platform, keyring: &Keyring) -> Result<(), NewEpochError> {
    if *keyring == Keyring::default() {
        return Ok(());
    }
    let path = config.data_dir.join(Keyring::FILE);
    platform.vfs.replace(&path, keyring.to_json().as_bytes()).map_err(|source| NewEpochError::Copy { path, source })
}

fn application_of(dir: &OfflineStore, writer: journal::JournalWriter) -> ReplicatedState {
    ReplicatedState::new(dir.cluster_id(), dir.epoch(), writer)
}

fn replay_in_memory(dir: &OfflineStore) -> Result<(OfflineState, ReplicatedState), NewEpochError> {
    let (writer, _reader) = journal::open_inline(Journal::in_memory());
    let mut application = application_of(dir, writer);
    let log = dir.replay(GROUP, &mut application, &mut |_, _| {})?;
    if let Some(reason) = application.snapshots().poison_reason() {
        return Err(NewEpochError::UnsupportedEntry { reason: reason.to_owned() });
    }
    Ok((log, application))
}

fn replay_event_log(
    platform: &Platform,
    from: &Path,
    source: &OfflineStore,
    options: &mut Options<'_>,
) -> Result<Option<event_log::Replayed>, OfflineError> {
    let mut progress = |bytes, total| options.report("reading the fleet state", bytes, Some(total));
    event_log::replay(platform, from, source.cluster_id(), &mut progress)
}

/// Begins the event log with the records that `fleet_state` writes.
fn write_event_log(
    config: &Config,
    platform: &Platform,
    options: &mut Options<'_>,
    fleet_state: impl FnOnce(&mut RecordSink<'_>) -> io::Result<()>,
) -> Result<(), NewEpochError> {
    let mut bytes = 0;
    let written = event_log::bootstrap(&consensus_settings(config), platform, |sink| {
        fleet_state(&mut |record| {
            bytes += record.len() as u64;
            options.report("writing the fleet state", bytes, None);
            sink(record)
        })
    });
    written.map_err(NewEpochError::Write)
}

fn consensus_settings(config: &Config) -> tidegate_consensus::Settings {
    let [(_, admin), (_, device), _] = addresses(config);
    config.consensus_settings(admin, device)
}

fn new_epoch(config: &Config, platform: &Platform, origin: Origin, reason: String, options: &Options<'_>) -> NewEpoch {
    let at = Timestamp::from_millis(platform.clock.wall_ms());
    NewEpoch {
        epoch: config.epoch,
        origin,
        at,
        as_of: at,
        // A lost write may have been a pause or a withdrawal.
        precautions: Precautions { pause_rollouts: true, freeze: true, ..options.precautions.clone() },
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
    carried: Carried,
) -> Result<NewCluster, NewEpochError> {
    let Carried { files_missing, has_fleet_state } = carried;
    let precautions = Precautions { end_retention: !has_fleet_state, ..new.precautions.clone() };
    let (next, applied) = begin_epoch(state, &NewEpoch { precautions, ..new.clone() })?;
    // There is no peer to backfill from.
    writer.skip_gap();
    writer.write(Rows::of(applied, next.config_version(), *next.settings()));
    writer.skip_gap();
    journal.flush()?;
    let frozen = FrozenState::new(next.clone(), config.cluster_id);
    let member = offline::bootstrap(&consensus_settings(config), platform, next.applied_index(), |sink| frozen.write(sink))
        .map_err(NewEpochError::Write)?;
    Ok(NewCluster {
        node: member.id,
        epoch: next.epoch(),
        config_version: next.config_version(),
        objects: next.catalog().len(),
        source: state.clone(),
        freezes: next.catalog().holds().keys().filter(|hold| !state.catalog().holds().contains_key(*hold)).cloned().collect(),
        files_copied: RequiredFile::of_catalog(state.catalog()).len() - files_missing.len(),
        files_missing,
        has_fleet_state,
    })
}

/// Copies the files that `state` needs from the piece store at `from`, and returns those of which it has no intact copy.
fn copy_files(
    config: &Config,
    platform: &Platform,
    state: &State,
    from: &Path,
    options: &mut Options<'_>,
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
        options.report("copying files", done, Some(total));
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

fn create_data_dir(config: &Config, platform: &Platform) -> Result<NewDataDir, NewEpochError> {
    let dir = config.data_dir.clone();
    NewDataDir::create(Arc::clone(&platform.vfs), &config.data_dir).map_err(|error| match error {
        new_data_dir::Error::NotEmpty(found) => NewEpochError::NotEmpty { dir, found },
        new_data_dir::Error::Io(source) => NewEpochError::Prepare { dir, source },
    })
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

fn copy_file(vfs: &dyn Vfs, from: &Path, to: &Path) -> io::Result<()> {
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
