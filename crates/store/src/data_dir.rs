//! A node's data directory: lock, identity and layout.
//!
//! ```text
//! lock                          held while a process has the directory open
//! identity                      cluster id, node id, store uuid, epoch; written last, so that a directory with one is complete
//! group-0/log/                  the write-ahead log of Raft group 0
//! group-0/snapshots/            its snapshots
//! journal/                      history and audit, rebuildable
//! events/                       the directory of the event log: all of the above for Raft group 1, with a lock and an identity of its own
//! events/archive/               archived install events
//! ```
//!
//! The store UUID is generated once per directory and recorded in the membership, so a wiped node cannot rejoin under its old id.
//! The epoch never changes: data of one epoch must not be used in the next, whatever the configuration.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidegate_platform::{OpenMode, Vfs, VfsFile};

use crate::fault::Fault;
use crate::files::Files;
use crate::identity::Identity;
use crate::log::{self, Log, LogOptions, LogWriter};
use crate::snapshot::Snapshots;

/// Whether a node created this directory entry.
fn is_ours(name: &str) -> bool {
    matches!(
        name,
        "lock" | "server.lock" | "identity" | "identity.tmp" | "events" | "archive" | "signing.key" | "keyring.json" | "tls"
    ) || ["group-", "journal", "last-backup"].iter().any(|part| name.starts_with(part))
}

/// The directory of one node, locked.
#[derive(Debug)]
pub struct DataDir {
    files: Files,
    dir: PathBuf,
    identity: Option<(Identity, u64)>,
    /// Held for its lock.
    _lock: Arc<dyn VfsFile>,
}

impl DataDir {
    /// Opens and locks `dir`, creating it if necessary. `Locked` if another process holds the lock; `Damaged` or `Format`
    /// if its identity cannot be read.
    pub fn open(vfs: Arc<dyn Vfs>, dir: &Path) -> Result<Self, Fault> {
        let files = Files::new(vfs, crate::sabotage::Build::default());
        files.ensure_dir(dir)?;
        let lock = Self::lock(&files, &dir.join("lock"))?;
        files.vfs.make_private(dir, &is_ours);
        // A process that was killed between renaming and syncing leaves an identity that looks durable and is not.
        files.sync_dir(dir)?;
        let path = dir.join("identity");
        let identity = match files.exists(&path)? {
            true => Some(Identity::decode(&path, &files.read_all(&path, 4096)?)?),
            false => None,
        };
        Ok(Self { files, dir: dir.to_owned(), identity, _lock: lock })
    }

    fn lock(files: &Files, path: &Path) -> Result<Arc<dyn VfsFile>, Fault> {
        let mode = if files.exists(path)? { OpenMode::Write } else { OpenMode::CreateNew };
        let file = files.open(path, mode)?.handle;
        match file.try_lock().map_err(|e| Fault::io("locking", path, e))? {
            true => Ok(file),
            false => Err(Fault::Locked { path: path.to_owned() }),
        }
    }

    /// The identity of the directory; `None` before [`DataDir::initialize`].
    #[must_use]
    pub fn identity(&self) -> Option<&Identity> {
        self.identity.as_ref().map(|(identity, _)| identity)
    }

    /// The epoch of the cluster for which the directory was made; `None` before [`DataDir::initialize`].
    #[must_use]
    pub fn epoch(&self) -> Option<u64> {
        self.identity.as_ref().map(|(_, epoch)| *epoch)
    }

    /// Initializes the directory for `identity` in `epoch`, with an empty log for `group`. A crash in between leaves a directory
    /// without identity, where this starts over. `Initialized` if it has one.
    pub fn initialize(&mut self, identity: Identity, epoch: u64, group: u64, options: &LogOptions) -> Result<(), Fault> {
        self.prepare(&identity, group, options)?;
        self.write_identity(identity, epoch)
    }

    /// Like `initialize`, but `fill` adds snapshots and log operations before the identity is written, so a crash leaves all of
    /// them or no identity. `fill` must drive the log and end with a synced operation.
    pub fn initialize_with<E: From<Fault>>(
        &mut self,
        identity: Identity,
        epoch: u64,
        group: u64,
        options: &LogOptions,
        fill: impl FnOnce(&Snapshots, &Log, &mut LogWriter) -> Result<(), E>,
    ) -> Result<(), E> {
        self.prepare(&identity, group, options)?;
        let vfs = || Arc::clone(&self.files.vfs);
        let snapshots = Snapshots::open(vfs(), &self.snapshot_dir(group), identity.cluster, group)?;
        let (log, mut writer) = log::open(vfs(), &self.log_dir(group), &identity, group, options)?;
        fill(&snapshots, &log, &mut writer)?;
        Ok(self.write_identity(identity, epoch)?)
    }

    /// Creates everything except the identity.
    fn prepare(&self, identity: &Identity, group: u64, options: &LogOptions) -> Result<(), Fault> {
        if self.identity.is_some() {
            return Err(Fault::Initialized { path: self.dir.clone(), is_initialized: true });
        }
        let group_dir = self.group_dir(group);
        if self.files.exists(&group_dir)? {
            self.files.vfs.remove_dir_all(&group_dir).map_err(|e| Fault::io("removing", &group_dir, e))?;
            self.files.sync_dir(&self.dir)?;
        }
        self.files.ensure_dir(&self.snapshot_dir(group))?;
        let log_dir = self.log_dir(group);
        self.files.ensure_dir(&log_dir)?;
        log::create(Arc::clone(&self.files.vfs), &log_dir, identity, group, options)
    }

    fn write_identity(&mut self, identity: Identity, epoch: u64) -> Result<(), Fault> {
        self.files.replace(&self.dir.join("identity"), &identity.encode(epoch))?;
        self.identity = Some((identity, epoch));
        Ok(())
    }

    fn initialized(&self) -> Result<&Identity, Fault> {
        self.identity().ok_or_else(|| Fault::Initialized { path: self.dir.clone(), is_initialized: false })
    }

    /// Opens the log of `group`, as [`log::open`] does.
    pub fn open_log(&self, group: u64, options: &LogOptions) -> Result<(Log, LogWriter), Fault> {
        log::open(Arc::clone(&self.files.vfs), &self.log_dir(group), self.initialized()?, group, options)
    }

    /// Opens the snapshots of `group`, as [`Snapshots::open`] does.
    pub fn open_snapshots(&self, group: u64) -> Result<Snapshots, Fault> {
        let cluster = self.initialized()?.cluster;
        Snapshots::open(Arc::clone(&self.files.vfs), &self.snapshot_dir(group), cluster, group)
    }

    fn group_dir(&self, group: u64) -> PathBuf {
        self.dir.join(format!("group-{group}"))
    }

    fn log_dir(&self, group: u64) -> PathBuf {
        self.group_dir(group).join("log")
    }

    fn snapshot_dir(&self, group: u64) -> PathBuf {
        self.group_dir(group).join("snapshots")
    }
}
