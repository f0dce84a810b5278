//! Offline access to a data directory: replaying it, and bootstrapping a new epoch.
//!
//! Start with [`OfflineStore::open`] and [`bootstrap`]. A new epoch has one voter and a snapshot, after which its log starts. Terms
//! restart, because calls from earlier epochs are rejected.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use openraft::EntryPayload;
use tidegate_platform::{Platform, Vfs};
use tidegate_store as store;
use tidegate_store::{Log, LogStore as _, LogWriter, Op};

use crate::application::{Application, InstallError, RecordSink};
use crate::codec::{CodecError, payload_from_disk, stored_membership_from_disk, stored_membership_to_disk, vote_to_disk};
use crate::limits::{APPLY_BATCH_ENTRIES_MAX, REPLICATION_BYTES_MAX};
use crate::node::snapshot;
use crate::node::types::{Membership, Record, StoredMembership, Vote, log_id};
use crate::settings::{Settings, SettingsError};
use crate::status::Member;

/// Term of the snapshot with which an epoch begins.
const FIRST_TERM: u64 = 1;

/// Why a data directory cannot be replayed or created.
#[derive(Debug, thiserror::Error)]
pub enum OfflineError {
    /// A rule between settings is broken.
    #[error("invalid settings")]
    Settings(#[from] SettingsError),
    /// The directory holds no node data.
    #[error("{} holds no node's data", folder.display())]
    NoStore {
        /// The directory.
        folder: PathBuf,
    },
    /// The disk failed, or what is on it is damaged; names file and place.
    #[error(transparent)]
    Store(#[from] store::Fault),
    /// The newest snapshot cannot be read into the application.
    #[error("cannot install the newest snapshot")]
    Install(#[from] InstallError),
    /// The log or a snapshot holds something that this build cannot read.
    #[error("{what} cannot be decoded: {reason}")]
    Undecodable {
        /// Which part.
        what: String,
        /// What is wrong with it.
        reason: String,
    },
    /// There is a gap between the snapshot and the log.
    #[error("entries {first} to {last} are neither in a snapshot nor in the log")]
    Hole {
        /// First missing index.
        first: u64,
        /// Last missing index.
        last: u64,
    },
    /// The new state could not be written.
    #[error("cannot write the state")]
    Write(#[source] std::io::Error),
}

/// The result of a replay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OfflineState {
    /// Last entry in its newest snapshot.
    pub snapshot_index: Option<u64>,
    /// Last entry that it knew as committed. What comes after it may or may not have been acknowledged.
    pub committed_index: Option<u64>,
    /// Last entry of its log. All of them were read back.
    pub last_index: u64,
    /// The members that it knew.
    pub members: Vec<Member>,
}

/// The locked data directory of a stopped node.
#[derive(Debug)]
pub struct OfflineStore {
    data_dir: store::DataDir,
    identity: store::Identity,
    epoch: u64,
}

impl OfflineStore {
    /// Opens and locks the directory.
    ///
    /// # Errors
    /// It is missing or locked, or its identity is corrupt.
    pub fn open(vfs: Arc<dyn Vfs>, folder: &Path) -> Result<Self, OfflineError> {
        let no_store = || OfflineError::NoStore { folder: folder.to_owned() };
        let path = folder.join("identity");
        // Opening would create the directory.
        if !vfs.exists(&path).map_err(|_| no_store())? {
            return Err(no_store());
        }
        let data_dir = store::DataDir::open(vfs, folder)?;
        let (identity, epoch) = data_dir.identity().copied().zip(data_dir.epoch()).ok_or_else(no_store)?;
        Ok(Self { data_dir, identity, epoch })
    }

    /// The cluster that it belongs to.
    #[must_use]
    pub fn cluster_id(&self) -> u128 {
        u128::from_be_bytes(self.identity.cluster.0)
    }

    /// The node that it belongs to.
    #[must_use]
    pub fn node(&self) -> u64 {
        self.identity.node
    }

    /// The epoch in which it was made.
    #[must_use]
    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Installs the newest snapshot into `application`, then verifies and applies every log entry, committed or not.
    /// `progress` receives the bytes of the snapshot that were read so far, and their total.
    ///
    /// # Errors
    /// The first corrupt, missing or undecodable item. Discard the application then.
    pub fn replay(
        &self,
        group: u32,
        application: &mut dyn Application,
        progress: &mut dyn FnMut(u64, u64),
    ) -> Result<OfflineState, OfflineError> {
        let group = u64::from(group);
        // The writer stays: without it the log would close.
        let (log, _writer) = self.data_dir.open_log(group, &store::LogOptions::production())?;
        let snapshots = self.data_dir.open_snapshots(group)?;
        let mut members = Membership::default();
        let mut next = 0;
        let snapshot = snapshots.latest();
        if let Some(meta) = &snapshot {
            let stored = stored_membership_from_disk(&meta.membership);
            members = stored.map_err(undecodable(&meta.path().display()))?.membership().clone();
            let mut reader = snapshots.read(meta)?;
            let mut records = reader.with_progress(progress).map(|record| record.map_err(std::io::Error::other));
            application.install(&mut records)?;
            next = meta.last.map_or(0, |last| last.index + 1);
        }
        let state = log.state();
        if let Some(last) = state.purged.map(|purged| purged.index).filter(|purged| *purged >= next) {
            return Err(OfflineError::Hole { first: next, last });
        }
        next = replay_log(&log, next, application, &mut members)?;
        application.publish(next.saturating_sub(1));
        Ok(OfflineState {
            snapshot_index: snapshot.and_then(|meta| meta.last).map(|last| last.index),
            committed_index: state.committed.map(|committed| committed.index),
            last_index: next.saturating_sub(1),
            members: members.nodes().map(|(id, record)| record.member(*id)).collect(),
        })
    }
}

/// Applies the entries from `next` on; returns the index after the last one.
fn replay_log(
    log: &Log,
    mut next: u64,
    application: &mut dyn Application,
    members: &mut Membership,
) -> Result<u64, OfflineError> {
    loop {
        let records = log.get(next..u64::MAX, REPLICATION_BYTES_MAX)?;
        if records.is_empty() {
            return Ok(next);
        }
        for record in records {
            if record.id.index != next {
                return Err(OfflineError::Hole { first: next, last: record.id.index.saturating_sub(1) });
            }
            let name = format!("log entry {}", record.id);
            match payload_from_disk(&record.payload).map_err(undecodable(&name))? {
                EntryPayload::Blank => {}
                EntryPayload::Normal(payload) => drop(application.apply(record.id.index, &payload.0)),
                EntryPayload::Membership(membership) => *members = membership,
            }
            next = record.id.index + 1;
            if next.is_multiple_of(APPLY_BATCH_ENTRIES_MAX as u64) {
                application.publish(record.id.index);
            }
        }
    }
}

fn undecodable(what: &impl std::fmt::Display) -> impl FnOnce(CodecError) -> OfflineError {
    let what = what.to_string();
    move |error| OfflineError::Undecodable { what, reason: error.to_string() }
}

/// Initializes the empty data directory of `settings` as the only voter of its epoch, with the records that `state` writes as
/// its snapshot at `index`. After a crash the directory is complete or has no identity.
///
/// # Errors
/// The directory is already initialized, or a write failed.
pub fn bootstrap(
    settings: &Settings,
    platform: &Platform,
    index: u64,
    state: impl FnOnce(&mut RecordSink<'_>) -> std::io::Result<()>,
) -> Result<Member, OfflineError> {
    settings.validate()?;
    let mut uuid = [0; 16];
    platform.random.fill(&mut uuid);
    let me = Member {
        id: settings.node,
        store_uuid: u128::from_be_bytes(uuid),
        peer_addr: settings.peer_addr.clone(),
        admin_addr: settings.admin_addr.clone(),
        device_addr: settings.device_addr.clone(),
    };
    let cluster = store::ClusterId(settings.cluster_id.to_be_bytes());
    let identity = store::Identity { cluster, node: settings.node, store: store::StoreUuid(uuid) };
    let mut options = store::LogOptions::production();
    options.segment_bytes = u32::try_from(settings.retention.segment_bytes).unwrap_or(u32::MAX);
    let last = store::LogId { term: FIRST_TERM, node: 0, index };
    let header = store::SnapshotHeader { epoch: settings.epoch, last: Some(last), membership: single_voter(&me, index) };
    let mut data_dir = store::DataDir::open(Arc::clone(&platform.vfs), &settings.data_dir)?;
    data_dir.initialize_with(identity, settings.epoch, u64::from(settings.group), &options, |snapshots, log, writer| {
        snapshot::write(snapshots, &header, state)
            .map_err(|error| error.downcast().map_or_else(OfflineError::Write, OfflineError::Store))?;
        begin_log(log, writer, last, me.id)
    })?;
    Ok(me)
}

/// The membership of one voter, as a snapshot's header carries it.
fn single_voter(me: &Member, index: u64) -> bytes::Bytes {
    let nodes = BTreeMap::from([Record::of(me.clone())]);
    let membership = Membership::new(vec![BTreeSet::from([me.id])], nodes);
    let membership = membership.expect("the only voter is among the nodes");
    let stored = StoredMembership::new(Some(log_id(FIRST_TERM, index)), membership);
    stored_membership_to_disk(&stored, &BTreeSet::new())
}

/// Starts an empty log after `last`.
fn begin_log(log: &Log, writer: &mut LogWriter, last: store::LogId, node: u64) -> Result<(), OfflineError> {
    let vote = vote_to_disk(&Vote::new(FIRST_TERM, node));
    for op in [Op::Purge { upto: last }, Op::SaveCommitted(Some(last)), Op::SaveVote(vote)] {
        // `drive` reports any fault.
        let taken = log.submit(op, Box::new(drop));
        taken.expect("an empty log takes a purge mark, and its queue has room for three operations");
    }
    writer.drive()?;
    Ok(())
}
