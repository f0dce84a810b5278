//! A sorted key-value store for rows that do not fit in memory, on `lsm-tree`.
//!
//! It is never reopened: its owner rebuilds it from the log after each start. So it needs no recovery and has no stable format.

use std::collections::BTreeSet;
use std::io;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, RwLock, Weak};

use lsm_tree::compaction::Leveled;
use lsm_tree::compaction::filter::{CompactionFilter, Context, Factory, ItemAccessor, Verdict};
use lsm_tree::config::PinningPolicy;
use lsm_tree::{AbstractTree as _, AnyTree, Cache, Config, DescriptorTable, Guard as _, SeqNo, SequenceNumberCounter};
use tidegate_platform::Vfs;

use crate::limits::{SCRATCH_OPEN_FILES_MAX, SCRATCH_RUNS_MAX, SCRATCH_TABLE_BYTES};

/// Tells by key and value whether a row may be deleted. If so, older values of the key must be garbage too.
pub type IsGarbage = Arc<dyn Fn(&[u8], &[u8]) -> bool + Send + Sync>;

/// The store. Its directory is deleted when it and all of its views are dropped.
pub struct Scratch {
    tree: AnyTree,
    visible: SequenceNumberCounter,
    views: Mutex<Vec<Weak<SeqNo>>>,
    filter: Arc<Mutex<Option<IsGarbage>>>,
    compacting: Mutex<()>,
    /// Shared while files are created, and exclusive while those of a failed operation are deleted.
    files: RwLock<()>,
    // Last, so that the tree is closed first.
    directory: Directory,
}

/// The rows as of one write.
pub struct ScratchView {
    scratch: Arc<Scratch>,
    seqno: Arc<SeqNo>,
}

struct Directory {
    vfs: Arc<dyn Vfs>,
    path: PathBuf,
}

impl Scratch {
    /// Creates an empty store in a directory that does not exist yet. It caches up to `cache_bytes`, including indexes and filters.
    pub fn create(vfs: Arc<dyn Vfs>, path: &Path, cache_bytes: u64) -> io::Result<Arc<Self>> {
        let (visible, filter) = (SequenceNumberCounter::default(), Arc::default());
        let directory = Directory { vfs, path: path.to_owned() };
        let tree = Config::new(path, SequenceNumberCounter::default(), visible.clone())
            .use_cache(Arc::new(Cache::with_capacity_bytes(cache_bytes)))
            .use_descriptor_table(Some(Arc::new(DescriptorTable::new(SCRATCH_OPEN_FILES_MAX))))
            // Otherwise one cache miss reads the filter or index of a whole file.
            .filter_block_partitioning_policy(PinningPolicy::all(true))
            .index_block_partitioning_policy(PinningPolicy::all(true))
            .with_compaction_filter_factory(Some(Arc::new(Filters(Arc::clone(&filter)))))
            .open()
            .map_err(io_error)?;
        Ok(Arc::new(Self {
            tree,
            visible,
            filter,
            directory,
            views: Mutex::default(),
            compacting: Mutex::default(),
            files: RwLock::default(),
        }))
    }

    /// Writes rows in strictly ascending key order, all or none. A row without a value is deleted. Only one thread may write. It may retry after an error.
    pub fn write(self: &Arc<Self>, rows: impl IntoIterator<Item = (Vec<u8>, Option<Vec<u8>>)>) -> io::Result<ScratchView> {
        self.creating_files(|| {
            let mut run = self.tree.ingestion()?;
            rows.into_iter().try_for_each(|(key, value)| match value {
                Some(value) => run.write(key, value),
                None => run.write_tombstone(key),
            })?;
            run.finish()
        })?;
        let mut views = lock(&self.views);
        let seqno = Arc::new(self.visible.get());
        views.push(Arc::downgrade(&seqno));
        Ok(ScratchView { scratch: Arc::clone(self), seqno })
    }

    /// Whether writes are so far ahead of [`Self::compact`] that reads suffer.
    #[must_use]
    pub fn is_backlogged(&self) -> bool {
        self.tree.l0_run_count() >= SCRATCH_RUNS_MAX
    }

    /// Merges files, once, if that is due, and returns whether it was. The garbage in them is deleted, but remains in existing views.
    /// Reads and writes continue meanwhile.
    pub fn compact(&self, is_garbage: &IsGarbage) -> io::Result<bool> {
        let _compacting = lock(&self.compacting);
        *lock(&self.filter) = Some(Arc::clone(is_garbage));
        let (strategy, before) = (Leveled::default().with_table_target_size(SCRATCH_TABLE_BYTES), self.visible.get());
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
        self.creating_files(|| self.tree.major_compact(SCRATCH_TABLE_BYTES, self.oldest_view()))
    }

    /// Deletes the replaced files that no view needs.
    pub fn delete_replaced_files(&self) -> io::Result<()> {
        let oldest = self.oldest_view();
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
        let (vfs, tables) = (&self.directory.vfs, self.directory.path.join("tables"));
        let shared = self.files.read().expect("no panic happens under this lock");
        let mut kept: BTreeSet<String> = vfs.read_dir(&tables)?.into_iter().collect();
        let Err(error) = operation() else { return Ok(()) };
        drop(shared);
        let _exclusive = self.files.write().expect("no panic happens under this lock");
        // No view needs a newer file that is not current: that takes both a write and a compaction, and one of them has failed.
        kept.extend(self.tree.current_version().iter_tables().map(|table| table.id().to_string()));
        for name in vfs.read_dir(&tables)?.iter().filter(|name| !kept.contains(*name)) {
            vfs.remove_file(&tables.join(name))?;
        }
        Err(io_error(error))
    }
}

impl ScratchView {
    /// The value of a key.
    pub fn get(&self, key: &[u8]) -> io::Result<Option<impl AsRef<[u8]> + use<>>> {
        self.scratch.tree.get(key, *self.seqno).map_err(io_error)
    }

    /// The keys and values from `first` up to, but excluding, `end`.
    pub fn range(&self, first: Vec<u8>, end: Vec<u8>) -> impl Iterator<Item = io::Result<[impl AsRef<[u8]> + use<>; 2]>> + '_ {
        let rows = self.scratch.tree.range((Bound::Included(first), Bound::Excluded(end)), *self.seqno, None);
        rows.map(|row| row.into_inner().map(Into::into).map_err(io_error))
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        if let Err(error) = self.vfs.remove_dir_all(&self.path) {
            tracing::debug!(%error, path = %self.path.display(), "cannot delete a scratch directory");
        }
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
