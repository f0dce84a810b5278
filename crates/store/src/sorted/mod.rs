//! A sorted key-value store for rows that do not fit in memory, on `lsm-tree`.
//!
//! Each write is atomic and durable. There is no journal: the owner collects rows in memory, and has a log of its own.

mod files;
mod key_filter;

use std::collections::BTreeSet;
use std::io;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, RwLock, Weak};

use lsm_tree::compaction::Leveled;
use lsm_tree::compaction::filter::{CompactionFilter, Context, Factory, ItemAccessor, Verdict};
use lsm_tree::config::{BloomConstructionPolicy, FilterPolicy, FilterPolicyEntry, PinningPolicy, RestartIntervalPolicy};
use lsm_tree::{AbstractTree as _, AnyTree, Cache, Config, DescriptorTable, Guard as _, SeqNo, SequenceNumberCounter};
use tidegate_platform::{OpenMode, Vfs, VfsFile};

use self::files::TABLES;
pub use self::files::{IncomingStore, Manifest, SortedFiles};
use self::key_filter::KeyFilter;
use crate::limits::{
    SORTED_FILTER_BITS, SORTED_KEY_FILTER_PART, SORTED_OPEN_FILES_MAX, SORTED_RESTART_ROWS, SORTED_RUNS_MAX, SORTED_RUNS_MERGED,
    SORTED_TABLE_BYTES,
};

/// Tells by key and value whether a row may be deleted. If so, older values of the key must be garbage too.
pub type IsGarbage = Arc<dyn Fn(&[u8], &[u8]) -> bool + Send + Sync>;

/// The store.
pub struct SortedStore {
    tree: AnyTree,
    visible: SequenceNumberCounter,
    views: Mutex<Vec<Weak<SeqNo>>>,
    filter: Arc<Mutex<Option<IsGarbage>>>,
    /// Has all keys of the views that get it.
    key_filter: Mutex<Option<Arc<KeyFilter>>>,
    /// The one that is being built. Locked during a write, so that each key is either added by the write or found by the scan.
    next_key_filter: Mutex<Option<Arc<KeyFilter>>>,
    key_filter_bytes_max: usize,
    /// Lookups of absent keys since a key filter was last built.
    misses: AtomicUsize,
    compacting: Mutex<()>,
    /// Shared while files are created, and exclusive while those of a failed operation are deleted.
    files: RwLock<()>,
    /// Excludes other writers of the directory. `None` once the store is closed.
    writer_lock: Mutex<Option<Arc<dyn VfsFile>>>,
    // Last, so that the tree is closed first.
    directory: Directory,
}

/// The rows as of one write.
pub struct SortedView {
    store: Arc<SortedStore>,
    seqno: Arc<SeqNo>,
    key_filter: Option<Arc<KeyFilter>>,
}

struct Directory {
    vfs: Arc<dyn Vfs>,
    path: PathBuf,
    is_discarded: AtomicBool,
}

impl SortedStore {
    /// Creates an empty store in a directory that does not exist yet. It caches up to `cache_bytes` of blocks, and may use half as much
    /// again for its [key filter](Self::refresh_key_filter).
    pub fn create(vfs: Arc<dyn Vfs>, path: &Path, cache_bytes: u64) -> io::Result<Arc<Self>> {
        let created = vfs.create_dir_all(path).and_then(|()| Self::load(Arc::clone(&vfs), path, cache_bytes));
        created.inspect_err(|_| remove(&*vfs, path))
    }

    /// Opens a store with the rows of its last write. Fails with `WouldBlock` while another writer has it.
    pub fn open(vfs: Arc<dyn Vfs>, path: &Path, cache_bytes: u64) -> io::Result<Arc<Self>> {
        Manifest::read(&*vfs, path)?;
        Self::load(vfs, path, cache_bytes)
    }

    fn load(vfs: Arc<dyn Vfs>, path: &Path, cache_bytes: u64) -> io::Result<Arc<Self>> {
        let lock_path = path.join("lock");
        let writer_lock = vfs.open(&lock_path, if vfs.exists(&lock_path)? { OpenMode::Write } else { OpenMode::CreateNew })?;
        if !writer_lock.try_lock()? {
            return Err(io::Error::new(io::ErrorKind::WouldBlock, format!("{} is still in use", path.display())));
        }
        let (next, visible, filter) = (SequenceNumberCounter::default(), SequenceNumberCounter::default(), Arc::default());
        let bloom = |bits| FilterPolicyEntry::Bloom(BloomConstructionPolicy::BitsPerKey(bits));
        let tree = Config::new(path, next.clone(), visible.clone())
            .use_cache(Arc::new(Cache::with_capacity_bytes(cache_bytes)))
            .use_descriptor_table(Some(Arc::new(DescriptorTable::new(SORTED_OPEN_FILES_MAX))))
            // Otherwise one cache miss reads the filter or index of a whole file.
            .filter_block_partitioning_policy(PinningPolicy::all(true))
            .index_block_partitioning_policy(PinningPolicy::all(true))
            .filter_policy(FilterPolicy::new(SORTED_FILTER_BITS.map(bloom)))
            .data_block_restart_interval_policy(RestartIntervalPolicy::all(SORTED_RESTART_ROWS))
            .with_compaction_filter_factory(Some(Arc::new(Filters(Arc::clone(&filter)))))
            .open()
            .map_err(io_error)?;
        if let Some(highest) = tree.get_highest_persisted_seqno() {
            next.set(highest + 1);
            visible.set(highest + 1);
        }
        path.ancestors().skip(1).take(2).try_for_each(|parent| vfs.sync_dir(parent))?;
        Ok(Arc::new(Self {
            tree,
            visible,
            filter,
            writer_lock: Mutex::new(Some(writer_lock)),
            directory: Directory { vfs, path: path.to_owned(), is_discarded: AtomicBool::new(false) },
            views: Mutex::default(),
            key_filter: Mutex::default(),
            next_key_filter: Mutex::default(),
            key_filter_bytes_max: usize::try_from(cache_bytes / SORTED_KEY_FILTER_PART).unwrap_or(usize::MAX),
            misses: AtomicUsize::default(),
            compacting: Mutex::default(),
            files: RwLock::default(),
        }))
    }

    /// Writes rows in strictly ascending key order, all or none. A row without a value is deleted. Only one thread may write. It may retry after an error.
    pub fn write(self: &Arc<Self>, rows: impl IntoIterator<Item = (Vec<u8>, Option<Vec<u8>>)>) -> io::Result<SortedView> {
        let next = lock(&self.next_key_filter);
        let current = lock(&self.key_filter).clone();
        self.creating_files(|| {
            let mut filters = Vec::from_iter(current.iter().chain(&*next).map(|filter| filter.inserter()));
            let mut run = self.tree.ingestion()?;
            for (key, value) in rows {
                filters.iter_mut().for_each(|filter| filter.insert(&key));
                match value {
                    Some(value) => run.write(key, value)?,
                    None => run.write_tombstone(key)?,
                }
            }
            // The filters must have the keys before a view can.
            drop(filters);
            run.finish()
        })?;
        Ok(self.view())
    }

    /// The rows as of the last write.
    #[must_use]
    pub fn view(self: &Arc<Self>) -> SortedView {
        let (key_filter, mut views) = (lock(&self.key_filter), lock(&self.views));
        let seqno = Arc::new(self.visible.get());
        views.push(Arc::downgrade(&seqno));
        SortedView { store: Arc::clone(self), seqno, key_filter: key_filter.clone() }
    }

    /// Scans all keys into a new filter, if that is due, and returns whether it was. Later views use it to skip the files for absent
    /// keys. Reads and writes continue meanwhile.
    pub fn refresh_key_filter(&self) -> io::Result<bool> {
        let _compacting = lock(&self.compacting);
        let (current, misses) = (lock(&self.key_filter).clone(), self.misses.load(Ordering::Relaxed));
        let new = KeyFilter::replacing(current.as_deref(), self.tree.approximate_len(), misses, self.key_filter_bytes_max);
        let Some(new) = new.map(Arc::new) else { return Ok(false) };
        self.misses.store(0, Ordering::Relaxed);
        *lock(&self.next_key_filter) = Some(Arc::clone(&new));
        let (version, mut filter) = (self.tree.current_version(), new.inserter());
        // Unlike a range, this neither merges the runs nor fills the cache.
        let mut tables = version.iter_tables().take_while(|_| !self.is_closed());
        let scanned =
            tables.try_for_each(|table| table.scan()?.try_for_each(|row| row.map(|row| filter.insert(&row.key.user_key))));
        drop(filter);
        let mut next = lock(&self.next_key_filter);
        let complete = next.take().filter(|_| scanned.is_ok() && !self.is_closed());
        *lock(&self.key_filter) = complete.or(current);
        scanned.map(|()| true).map_err(io_error)
    }

    /// The current files.
    pub fn files(&self) -> io::Result<SortedFiles> {
        let Directory { vfs, path, .. } = &self.directory;
        loop {
            let version = self.tree.current_version();
            let manifest = Manifest::read(&**vfs, path);
            // A write or compaction may have replaced it meanwhile.
            if self.tree.current_version().id() == version.id() {
                let manifest = Some(manifest?).filter(|manifest| manifest.number() == Some(version.id()));
                let manifest = manifest.ok_or_else(|| io::Error::other("the last write to the store has failed"))?;
                return Ok(SortedFiles { vfs: Arc::clone(vfs), manifest, tables: version.iter_tables().cloned().collect() });
            }
        }
    }

    /// Refuses further writes and compactions. The directory can be opened again when those in progress have ended. Views remain.
    pub fn close(&self) {
        lock(&self.writer_lock).take();
    }

    /// Closes the store, and deletes its directory when it and all of its views are dropped.
    pub fn discard(&self) {
        self.close();
        self.directory.is_discarded.store(true, Ordering::Relaxed);
    }

    /// Whether [`Self::close`] was called.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        lock(&self.writer_lock).is_none()
    }

    fn as_writer(&self) -> io::Result<Arc<dyn VfsFile>> {
        lock(&self.writer_lock).clone().ok_or_else(|| io::Error::other("the store is closed"))
    }

    /// Whether writes are so far ahead of [`Self::compact`] that reads suffer.
    #[must_use]
    pub fn is_backlogged(&self) -> bool {
        self.tree.l0_run_count() >= SORTED_RUNS_MAX
    }

    /// Merges files, once, if that is due, and returns whether it was. The garbage in them is deleted, but remains in existing views.
    /// Reads and writes continue meanwhile.
    pub fn compact(&self, is_garbage: &IsGarbage) -> io::Result<bool> {
        let _compacting = lock(&self.compacting);
        // The tree does that only after its next merge, so it would always keep the input of the last one.
        self.delete_replaced_files()?;
        *lock(&self.filter) = Some(Arc::clone(is_garbage));
        let strategy = Leveled::default().with_l0_threshold(SORTED_RUNS_MERGED).with_table_target_size(SORTED_TABLE_BYTES);
        let before = self.visible.get();
        self.creating_files(|| self.tree.compact(Arc::new(strategy), self.oldest_view()))?;
        Ok(self.visible.get() != before)
    }

    /// The position of the last write's view in the history of the store; 0 if it was dropped.
    #[must_use]
    pub fn newest_view(&self) -> u64 {
        lock(&self.views).last().and_then(Weak::upgrade).map_or(0, |seqno| *seqno)
    }

    /// Merges all files. This drops the garbage, and the rows that were deleted or replaced before the oldest view.
    pub fn compact_all(&self, is_garbage: &IsGarbage) -> io::Result<()> {
        let _compacting = lock(&self.compacting);
        *lock(&self.filter) = Some(Arc::clone(is_garbage));
        self.creating_files(|| self.tree.major_compact(SORTED_TABLE_BYTES, self.oldest_view()))
    }

    /// Deletes the replaced files that no view needs.
    pub fn delete_replaced_files(&self) -> io::Result<()> {
        let (_writer, oldest) = (self.as_writer()?, self.oldest_view());
        self.tree.get_version_history_lock().maintenance(&self.directory.path, oldest).map_err(io_error)
    }

    /// The size of the current files. Views can keep replaced ones alive.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.tree.disk_space()
    }

    /// The position of the oldest view that still exists.
    #[must_use]
    pub fn oldest_view(&self) -> u64 {
        let mut views = lock(&self.views);
        views.retain(|view| view.strong_count() > 0);
        views.iter().find_map(Weak::upgrade).map_or_else(|| self.visible.get(), |seqno| *seqno)
    }

    /// The tree leaves the files of a failed operation behind, and retries would keep a full disk full.
    fn creating_files(&self, operation: impl FnOnce() -> lsm_tree::Result<()>) -> io::Result<()> {
        let (_writer, vfs, tables) = (self.as_writer()?, &self.directory.vfs, self.directory.path.join(TABLES));
        let shared = self.files.read().expect("no panic happens under this lock");
        let mut kept: BTreeSet<String> = vfs.read_dir(&tables)?.into_iter().collect();
        let Err(error) = operation() else { return Ok(()) };
        drop(shared);
        let _exclusive = self.files.write().expect("no panic happens under this lock");
        // If only the last sync has failed, the manifest on disk lists the new files.
        if self.files().is_err() {
            return Err(io_error(error));
        }
        // No view needs a newer file that is not current: that takes both a write and a compaction, and one of them has failed.
        kept.extend(self.tree.current_version().iter_tables().map(|table| table.id().to_string()));
        for name in vfs.read_dir(&tables)?.iter().filter(|name| !kept.contains(*name)) {
            vfs.remove_file(&tables.join(name))?;
        }
        Err(io_error(error))
    }
}

impl SortedView {
    /// The value of a key.
    pub fn get(&self, key: &[u8]) -> io::Result<Option<impl AsRef<[u8]> + use<>>> {
        let may_exist = self.key_filter.as_ref().is_none_or(|filter| filter.may_contain(key));
        let value = if may_exist { self.store.tree.get(key, *self.seqno).map_err(io_error)? } else { None };
        if value.is_none() {
            self.store.misses.fetch_add(1, Ordering::Relaxed);
        }
        Ok(value)
    }

    /// The keys and values from `first` up to, but excluding, `end`.
    pub fn range(&self, first: Vec<u8>, end: Vec<u8>) -> impl Iterator<Item = io::Result<[impl AsRef<[u8]> + use<>; 2]>> + '_ {
        let rows = self.store.tree.range((Bound::Included(first), Bound::Excluded(end)), *self.seqno, None);
        rows.map(|row| row.into_inner().map(Into::into).map_err(io_error))
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        if *self.is_discarded.get_mut() {
            remove(&*self.vfs, &self.path);
        }
    }
}

fn remove(vfs: &dyn Vfs, path: &Path) {
    if let Err(error) = vfs.remove_dir_all(path) {
        tracing::debug!(%error, path = %path.display(), "cannot delete a store");
    }
}

struct Filters(Arc<Mutex<Option<IsGarbage>>>);

struct Filter(Option<IsGarbage>);

impl Factory for Filters {
    fn name(&self) -> &str {
        "garbage"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        Box::new(Filter(lock(&self.0).clone()))
    }
}

impl CompactionFilter for Filter {
    fn filter_item(&mut self, item: ItemAccessor<'_>, _: &Context) -> lsm_tree::Result<Verdict> {
        let value = item.value()?;
        Ok(if self.0.as_ref().is_some_and(|is_garbage| is_garbage(item.key(), &value)) {
            Verdict::Destroy
        } else {
            Verdict::Keep
        })
    }
}

fn io_error(error: lsm_tree::Error) -> io::Error {
    match error {
        lsm_tree::Error::Io(error) => error,
        other => io::Error::new(io::ErrorKind::InvalidData, other.to_string()),
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no panic happens under this lock")
}
