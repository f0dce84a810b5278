//! Snapshot files: the whole state at one log index, as length-delimited records.
//!
//! Start with [`Snapshots`]. A snapshot is synced and verified before it is durably renamed, so any file with a snapshot's name
//! is complete and the log may be purged up to it. Its predecessor is retained.

pub(crate) mod format;
mod meta;
mod transfer;
mod writer;

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use tidegate_platform::{OpenMode, Vfs};

use self::meta::name_of;
use crate::fault::Fault;
use crate::files::{Files, OpenFile, Temporary};
use crate::identity::ClusterId;
use crate::limits::SNAPSHOTS_RETAINED;
use crate::records::RecordReader;
use crate::sabotage::{Build, Sabotage};

pub use format::SnapshotHeader;
pub use meta::SnapshotMeta;
pub use transfer::{Incoming, SnapshotBytes};
pub use writer::SnapshotWriter;

const SUFFIX: &str = ".snapshot";
const TEMPORARY: &str = ".tmp";
const INCOMING: &str = "incoming";

/// Reads a snapshot.
pub type SnapshotReader = RecordReader<SnapshotHeader>;

/// The snapshots of one group. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Snapshots {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    files: Files,
    dir: PathBuf,
    cluster: ClusterId,
    group: u64,
    /// Oldest first.
    list: Mutex<Vec<SnapshotMeta>>,
    attempts: AtomicU64,
}

impl Snapshots {
    /// Opens `dir` and removes leftover temporary files.
    ///
    /// Only headers are read. A bad header fails with `Damaged`, `Format` or `Foreign` in the newest snapshot; an older snapshot
    /// is logged and skipped.
    pub fn open(vfs: Arc<dyn Vfs>, dir: &Path, cluster: ClusterId, group: u64) -> Result<Self, Fault> {
        Self::open_built(Files::new(vfs, Build::default()), dir, cluster, group)
    }

    /// As [`Snapshots::open`], with one durability step skipped.
    #[cfg(any(test, feature = "testing"))]
    pub fn open_broken(vfs: Arc<dyn Vfs>, dir: &Path, cluster: ClusterId, group: u64, step: Sabotage) -> Result<Self, Fault> {
        Self::open_built(Files::new(vfs, Build::broken(step)), dir, cluster, group)
    }

    fn open_built(files: Files, dir: &Path, cluster: ClusterId, group: u64) -> Result<Self, Fault> {
        files.ensure_dir(dir)?;
        // A process that was killed between renaming and syncing leaves a name that looks durable and is not.
        files.sync_dir(dir)?;
        let mut found = Vec::new();
        for name in files.read_dir(dir)? {
            let path = dir.join(&name);
            if name.ends_with(TEMPORARY) {
                files.remove(&path)?;
            } else if name.ends_with(SUFFIX) {
                found.push(describe(&files, &path, &cluster, group).map_err(|fault| (name, fault)));
            }
        }
        let newest_readable = found.iter().flatten().max_by_key(|meta| meta.order()).map(SnapshotMeta::name);
        let mut list = Vec::new();
        for result in found {
            match result {
                Ok(meta) => list.push(meta),
                // Names sort in snapshot order, which shows whether an unreadable one is the newest.
                Err((name, fault)) if newest_readable.as_ref().is_none_or(|newest| newest < &name) => return Err(fault),
                Err((_, fault)) => tracing::warn!(%fault, "an old snapshot cannot be read"),
            }
        }
        list.sort_by_key(SnapshotMeta::order);
        let inner = Inner { files, dir: dir.to_owned(), cluster, group, list: Mutex::new(list), attempts: AtomicU64::new(0) };
        Ok(Self { inner: Arc::new(inner) })
    }

    /// All snapshots, newest first.
    #[must_use]
    pub fn list(&self) -> Vec<SnapshotMeta> {
        self.locked().iter().rev().cloned().collect()
    }

    /// The newest snapshot.
    #[must_use]
    pub fn latest(&self) -> Option<SnapshotMeta> {
        self.locked().last().cloned()
    }

    /// Begins a snapshot. Several may be in progress.
    pub fn begin(&self, header: &SnapshotHeader) -> Result<SnapshotWriter, Fault> {
        let bytes = format::encode_header(&self.inner.cluster, self.inner.group, header)?;
        Ok(SnapshotWriter::begin(self.temporary("building")?, bytes))
    }

    /// Begins to receive a snapshot's bytes from another node.
    pub fn begin_install(&self) -> Result<Incoming, Fault> {
        Ok(Incoming { temporary: self.temporary(INCOMING)?, received: 0 })
    }

    /// Syncs, verifies and publishes a snapshot, then removes all but it and its predecessor. On an error nothing has changed.
    pub fn finish(&self, writer: SnapshotWriter) -> Result<SnapshotMeta, Fault> {
        self.publish(writer.end()?)
    }

    /// Publishes a received snapshot, with the guarantees of [`Snapshots::finish`].
    pub fn install(&self, incoming: Incoming) -> Result<SnapshotMeta, Fault> {
        self.publish(incoming.temporary)
    }

    /// The records of a snapshot.
    pub fn read(&self, meta: &SnapshotMeta) -> Result<SnapshotReader, Fault> {
        self.reader(&meta.path)
    }

    /// Reads a snapshot to its end; `Damaged` describes any corruption.
    pub fn verify(&self, meta: &SnapshotMeta) -> Result<(), Fault> {
        self.read(meta)?.verify().map(drop)
    }

    /// The bytes of a snapshot, to be sent to another node.
    pub fn bytes(&self, meta: &SnapshotMeta) -> Result<SnapshotBytes, Fault> {
        Ok(SnapshotBytes { file: self.inner.files.open(&meta.path, OpenMode::Read)?, len: meta.bytes })
    }

    /// Durably deletes every snapshot before the newest, also unreadable ones. Returns `false`, and deletes nothing, while a
    /// snapshot is being received: it may be an older one.
    pub fn remove_older(&self) -> Result<bool, Fault> {
        let Inner { files, dir, .. } = &*self.inner;
        let names = files.read_dir(dir)?;
        if names.iter().any(|name| name.starts_with(INCOMING)) {
            return Ok(false);
        }
        let Some(newest) = self.latest() else { return Ok(true) };
        self.locked().retain(|meta| meta.order() >= newest.order());
        let newest = newest.name();
        for name in names.iter().filter(|name| name.ends_with(SUFFIX) && **name < newest) {
            files.remove_if_exists(&dir.join(name))?;
        }
        files.sync_dir(dir).map(|()| true)
    }

    fn reader(&self, path: &Path) -> Result<SnapshotReader, Fault> {
        read_header(self.inner.files.open(path, OpenMode::Read)?, &self.inner.cluster, self.inner.group)
    }

    fn locked(&self) -> std::sync::MutexGuard<'_, Vec<SnapshotMeta>> {
        self.inner.list.lock().expect("no panic happens under this lock")
    }

    fn temporary(&self, purpose: &str) -> Result<Temporary, Fault> {
        let attempt = self.inner.attempts.fetch_add(1, Ordering::Relaxed);
        let path = self.inner.dir.join(format!("{purpose}-{attempt}{TEMPORARY}"));
        Temporary::create(self.inner.files.clone(), &path)
    }

    /// Makes a complete temporary file a snapshot: each step is durable before the one that relies on it.
    fn publish(&self, mut temporary: Temporary) -> Result<SnapshotMeta, Fault> {
        let files = &self.inner.files;
        if !files.build.has(Sabotage::SnapshotRenamedBeforeSync) {
            temporary.file.sync()?;
        }
        let header = self.reader(&temporary.file.path)?.verify()?;
        let path = self.inner.dir.join(format!("{}{SUFFIX}", name_of(header.last)));
        files.rename(&temporary.file.path, &path)?;
        temporary.is_kept = true;
        files.sync_dir(&self.inner.dir)?;
        if files.build.has(Sabotage::SnapshotRenamedBeforeSync) {
            temporary.file.sync()?;
        }
        let meta = describe(files, &path, &self.inner.cluster, self.inner.group)?;
        let mut list = self.locked();
        list.retain(|other| other.last != meta.last);
        list.push(meta.clone());
        list.sort_by_key(SnapshotMeta::order);
        drop(list);
        self.collect()?;
        Ok(meta)
    }

    /// Removes all but the newest and the one before it.
    fn collect(&self) -> Result<(), Fault> {
        let old: Vec<SnapshotMeta> = {
            let mut list = self.locked();
            let kept = list.len().saturating_sub(SNAPSHOTS_RETAINED);
            list.drain(..kept).collect()
        };
        for meta in &old {
            self.inner.files.remove(&meta.path)?;
        }
        if old.is_empty() { Ok(()) } else { self.inner.files.sync_dir(&self.inner.dir) }
    }
}

fn read_header(file: OpenFile, cluster: &ClusterId, group: u64) -> Result<SnapshotReader, Fault> {
    let decode = |path: &Path, bytes: &[u8]| format::decode_header(path, bytes, cluster, group);
    SnapshotReader::after_header(file, format::FIXED, format::header_rest, decode)
}

fn describe(files: &Files, path: &Path, cluster: &ClusterId, group: u64) -> Result<SnapshotMeta, Fault> {
    let file = files.open(path, OpenMode::Read)?;
    let bytes = file.len()?;
    let header = read_header(file, cluster, group)?.header().clone();
    Ok(SnapshotMeta { epoch: header.epoch, last: header.last, membership: header.membership, bytes, path: path.to_owned() })
}
