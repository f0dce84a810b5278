//! Keeps the memory of the evidence bounded, by moving its devices, attempts and event ids to disk.
//!
//! Each write also stores the rest of the state, so a store always holds the whole state at one index of the log. A fleet that fits the
//! write buffer has no files.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, Weak};

use tidegate_fleet::FleetState;
use tidegate_platform::Platform;
use tidegate_store::{IsGarbage, SortedStore, SortedView};
use tokio::sync::watch;

use crate::archive::EventArchive;
use crate::availability::RunFault;
use crate::limits::{FLEET_BLOCK_CACHE_PART, FLEET_ROW_CACHE_PART, FLEET_WRITE_BUFFER_PART};
use crate::log_state::LogState;
use crate::row_cache::CachedView;
use crate::write_path::WritePath;
use crate::{row_format, stored_state};

/// The directory of the stores, within that of the event log.
pub(crate) const FLEET_DIR: &str = "fleet";

/// What the stores of one run of the event log share. Each has a numbered directory, and a snapshot that is installed begins another.
#[derive(Clone)]
pub(crate) struct FleetStores {
    pub(crate) directory: PathBuf,
    pub(crate) cluster_id: u128,
    pub(crate) epoch: u64,
    pub(crate) platform: Platform,
    /// The memory that a store may use.
    pub(crate) cache_bytes: u64,
    pub(crate) fault: Arc<RunFault>,
    /// A restart replays no entry that a store has, so their events must be archived first.
    pub(crate) archive: Weak<EventArchive>,
    pub(crate) usage: DiskUsage,
    pub(crate) last_number: Arc<AtomicU64>,
}

/// The store of one [`FleetState`] and its later versions.
pub(crate) struct FleetStore {
    stores: FleetStores,
    path: PathBuf,
    pub(crate) write_path: WritePath,
    files: OnceLock<Arc<SortedStore>>,
    /// Held during a write.
    writes: Mutex<Writes>,
    /// The [`WritePath::usage`] at which the rows are written.
    flush_at: AtomicUsize,
    is_compacting: Arc<AtomicBool>,
    is_verifying: watch::Sender<bool>,
    is_closed: AtomicBool,
    is_referenced: AtomicBool,
}

#[derive(Default)]
struct Writes {
    /// The state whose write is in progress or has failed.
    sealed: Option<LogState>,
    /// As of the last write. Later garbage is still needed by the entries that a restart would replay.
    is_garbage: Option<IsGarbage>,
}

/// The size of a store and its successors, as of the last write.
#[derive(Clone, Default)]
pub(crate) struct DiskUsage(Arc<AtomicU64>);

impl DiskUsage {
    pub(crate) fn bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

impl FleetStores {
    /// The stores of the event log in `log_dir`, without an archive.
    pub(crate) fn new(log_dir: &Path, cluster_id: u128, epoch: u64, platform: Platform, cache_bytes: u64) -> Self {
        let (fault, archive, usage, last_number) = Default::default();
        Self { directory: log_dir.join(FLEET_DIR), cluster_id, epoch, platform, cache_bytes, fault, archive, usage, last_number }
    }

    /// Whether an earlier run has created files.
    pub(crate) fn has_directory(&self) -> bool {
        self.platform.vfs.exists(&self.directory).unwrap_or(true)
    }

    /// The directories that exist, newest first. Later ones get other names. Blocks.
    pub(crate) fn list(&self) -> io::Result<Vec<PathBuf>> {
        let names = if self.has_directory() { self.platform.vfs.read_dir(&self.directory)? } else { Vec::new() };
        let mut numbers: Vec<u64> = names.iter().filter_map(|name| name.parse().ok()).collect();
        numbers.sort_unstable();
        self.last_number.fetch_max(numbers.last().copied().unwrap_or_default(), Ordering::Relaxed);
        Ok(numbers.iter().rev().map(|number| self.directory.join(number.to_string())).collect())
    }

    /// A directory that does not exist yet.
    pub(crate) fn new_path(&self) -> PathBuf {
        self.directory.join((self.last_number.fetch_add(1, Ordering::Relaxed) + 1).to_string())
    }

    /// A store without files.
    pub(crate) fn empty(&self) -> Arc<FleetStore> {
        self.store_at(self.new_path())
    }

    /// Opens the store in `path`, and returns its state. Blocks.
    pub(crate) fn open(&self, path: PathBuf) -> io::Result<(LogState, Arc<FleetStore>)> {
        self.open_of_epoch(path, Some(self.epoch)).inspect(|(_, store)| store.set_referenced())
    }

    /// The same for a store from a backup. Its index is one of an earlier epoch, so a restart does not use it before its next write.
    pub(crate) fn open_restored(&self, path: PathBuf) -> io::Result<(LogState, Arc<FleetStore>)> {
        self.open_of_epoch(path, None).map(|(state, store)| (LogState { next_index: 0, ..state }, store))
    }

    fn open_of_epoch(&self, path: PathBuf, epoch: Option<u64>) -> io::Result<(LogState, Arc<FleetStore>)> {
        let files = SortedStore::open(Arc::clone(&self.platform.vfs), &path, self.cache_bytes / FLEET_BLOCK_CACHE_PART)?;
        let store = self.store_at(path);
        let state = stored_state::read(self.cached(files.view()), Arc::clone(&self.fault), self.cluster_id, epoch)?;
        self.usage.0.store(files.bytes(), Ordering::Relaxed);
        store.writes().is_garbage = Some(garbage_of(&state.fleet_state));
        store.files.get_or_init(|| files);
        Ok((state, store))
    }

    fn cached(&self, view: SortedView) -> CachedView {
        CachedView::new(view, self.part(FLEET_ROW_CACHE_PART))
    }

    fn part(&self, part: u64) -> usize {
        usize::try_from(self.cache_bytes / part).unwrap_or(usize::MAX)
    }

    fn store_at(&self, path: PathBuf) -> Arc<FleetStore> {
        let (files, writes, is_compacting, is_verifying, is_closed, is_referenced) = Default::default();
        let buffer_bytes = self.part(FLEET_WRITE_BUFFER_PART);
        let write_path = WritePath { buffer_bytes, fault: Arc::clone(&self.fault) };
        let (stores, flush_at) = (self.clone(), AtomicUsize::new(buffer_bytes));
        Arc::new(FleetStore {
            stores,
            path,
            write_path,
            files,
            writes,
            flush_at,
            is_compacting,
            is_verifying,
            is_closed,
            is_referenced,
        })
    }
}

impl FleetStore {
    /// `None` before the first write.
    pub(crate) fn files(&self) -> Option<&Arc<SortedStore>> {
        self.files.get()
    }

    /// Whether a snapshot refers to it. All later ones must too, because its state can be ahead of their index.
    pub(crate) fn is_referenced(&self) -> bool {
        self.is_referenced.load(Ordering::Relaxed)
    }

    pub(crate) fn set_referenced(&self) {
        self.is_referenced.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_flush_due(&self, state: &LogState) -> bool {
        WritePath::usage(state) >= self.flush_at.load(Ordering::Relaxed)
    }

    /// After a failed write, the rows stay in memory until there is another buffer of them.
    pub(crate) fn postpone(&self, state: &LogState, error: &io::Error) {
        tracing::warn!(%error, bytes = WritePath::usage(state), "cannot write to the fleet store, keeping its rows in memory");
        self.flush_at.store(WritePath::usage(state) + self.write_path.buffer_bytes, Ordering::Relaxed);
    }

    /// Takes the next state to write from `seal`, unless one is waiting. Blocks during a write.
    pub(crate) fn seal(&self, seal: impl FnOnce() -> Option<LogState>) {
        let sealed = &mut self.writes().sealed;
        *sealed = sealed.take().or_else(seal);
    }

    /// Writes the sealed state, if there is one, and passes the files to `replace`. Blocks.
    pub(crate) fn write_sealed(&self, replace: impl FnOnce(CachedView)) -> io::Result<()> {
        let Writes { sealed, is_garbage } = &mut *self.writes();
        let Some(state) = sealed else { return Ok(()) };
        if !state.fleet_state.is_intact() || self.is_closed.load(Ordering::SeqCst) {
            return Err(io::Error::other("the fleet store has failed or was closed"));
        }
        let files = self.files().map_or_else(|| self.create(), Ok)?;
        while files.is_backlogged() && is_garbage.as_ref().map_or(Ok(false), |is_garbage| files.compact(is_garbage))? {}
        self.stores.archive.upgrade().inspect(|archive| archive.sync_queued());
        let row = stored_state::encode(state, self.stores.cluster_id, self.stores.epoch);
        // This row is rewritten each time, so it must not outweigh the others.
        let flush_at = row.as_ref().map_or(0, |(_, value)| value.len()).max(self.write_path.buffer_bytes);
        let (rows, garbage) = (state.stored.iter().flat_map(|rows| rows.sealed.range(&[])), garbage_of(&state.fleet_state));
        // The rows of an erased product must not reach the disk.
        let rows = rows.filter(|(key, value)| !garbage(key, value.unwrap_or_default()));
        let rows = rows.map(|(key, value)| (key.to_vec(), value.map(<[u8]>::to_vec)));
        replace(self.stores.cached(files.write(rows.chain(row.map(|(key, value)| (key, Some(value)))))?));
        self.flush_at.store(flush_at, Ordering::Relaxed);
        self.stores.usage.0.store(files.bytes(), Ordering::Relaxed);
        self.start_compaction(files, Arc::clone(is_garbage.insert(garbage)));
        *sealed = None;
        Ok(())
    }

    /// Rewrites all files without the removed rows. Blocks.
    pub(crate) fn compact_all(&self) -> io::Result<()> {
        let is_garbage = self.writes().is_garbage.clone();
        self.files().zip(is_garbage).map_or(Ok(()), |(files, is_garbage)| files.compact_all(&is_garbage))
    }

    /// Reads all files. Damage is an error.
    pub(crate) fn verify(&self) -> io::Result<()> {
        self.files().map_or(Ok(()), |files| files.files()?.verify(|| !files.is_closed()))
    }

    /// Does that on another thread, unless one is at it. Damage ends the run, before a query finds it.
    pub(crate) fn start_verification(self: &Arc<Self>) {
        if self.files().is_none() || self.is_verifying.send_replace(true) {
            return;
        }
        let store = Arc::clone(self);
        let verify = move || {
            store.verify().unwrap_or_else(|error| report(&store.stores.fault, "verify", &error));
            store.is_verifying.send_replace(false);
        };
        self.stores.platform.spawner.spawn_blocking("fleet store verification", Box::new(verify));
    }

    /// Verifies the files, and waits for the result.
    pub(crate) async fn is_damaged(self: &Arc<Self>) -> bool {
        self.start_verification();
        drop(self.is_verifying.subscribe().wait_for(|is_verifying| !is_verifying).await);
        self.stores.fault.is_raised()
    }

    /// Ends all writes, so that a later run can open the files.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::SeqCst);
        self.files().inspect(|files| files.close());
    }

    /// Closes it, and deletes its files once nobody reads them.
    pub(crate) fn discard(&self) {
        self.close();
        self.files().inspect(|files| files.discard());
    }

    fn create(&self) -> io::Result<&Arc<SortedStore>> {
        let FleetStores { platform, cache_bytes, .. } = &self.stores;
        let created = SortedStore::create(Arc::clone(&platform.vfs), &self.path, cache_bytes / FLEET_BLOCK_CACHE_PART)?;
        let files = self.files.get_or_init(|| created);
        if self.is_closed.load(Ordering::SeqCst) {
            files.discard();
        }
        Ok(files)
    }

    /// Compacts in the background until nothing is due, or the store is closed.
    fn start_compaction(&self, files: &Arc<SortedStore>, is_garbage: IsGarbage) {
        if self.is_compacting.swap(true, Ordering::AcqRel) {
            return;
        }
        let (files, is_compacting) = (Arc::downgrade(files), Arc::clone(&self.is_compacting));
        let step = move || {
            let Some(files) = files.upgrade().filter(|files| !files.is_closed()) else { return Ok(false) };
            io::Result::Ok(files.compact(&is_garbage)? || files.refresh_key_filter()?)
        };
        let fault = Arc::clone(&self.stores.fault);
        let run = move || {
            while step().inspect_err(|error| report(&fault, "compact", error)).unwrap_or(false) {}
            is_compacting.store(false, Ordering::Release);
        };
        self.stores.platform.spawner.spawn_blocking("fleet store compaction", Box::new(run));
    }

    fn writes(&self) -> MutexGuard<'_, Writes> {
        self.writes.lock().expect("no panic happens under this lock")
    }
}

/// Damage ends the run. Other errors, such as a full disk, pass.
fn report(fault: &RunFault, action: &str, error: &io::Error) {
    if matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof) {
        fault.raise(format!("cannot {action} the fleet store: {error}"));
    } else {
        tracing::warn!(%error, "cannot {action} the fleet store");
    }
}

fn garbage_of(fleet_state: &FleetState) -> IsGarbage {
    let garbage = fleet_state.garbage();
    Arc::new(move |key, value| row_format::is_garbage(&garbage, key, value))
}
