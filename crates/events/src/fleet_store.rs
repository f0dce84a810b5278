//! Keeps the memory of the evidence bounded, by moving its devices, attempts and event ids to disk.
//!
//! The store is local to a node, and only a cache of its snapshot and log: each start and each installed snapshot fills a new one. A
//! fleet that fits the write buffer creates none.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use tidegate_controller::Health;
use tidegate_platform::Platform;
use tidegate_store::{IsGarbage, Scratch};

use crate::availability::RunFault;
use crate::limits::{FLEET_BLOCK_CACHE_PART, FLEET_WRITE_BUFFER_PART};
use crate::stored_rows::{self, StoredRows};

/// The directory of the store, within that of the event log.
pub(crate) const FLEET_DIR: &str = "fleet";

/// The store of one [`Health`] and its later versions.
pub(crate) struct FleetStore {
    directory: PathBuf,
    /// Names the subdirectory. Readers may still use that of an earlier generation.
    generation: u64,
    last_generation: Arc<AtomicU64>,
    cache_bytes: u64,
    /// The size of the unstored rows at which they are written.
    flush_at: usize,
    scratch: Option<Arc<Scratch>>,
    is_compacting: Arc<AtomicBool>,
    usage: DiskUsage,
    platform: Platform,
    fault: Arc<RunFault>,
}

/// The size of a store and its successors, as of the last write.
#[derive(Clone, Default)]
pub(crate) struct DiskUsage(Arc<AtomicU64>);

impl DiskUsage {
    pub(crate) fn bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

impl FleetStore {
    /// An empty store that uses about `cache_bytes` of memory.
    pub(crate) fn new(directory: PathBuf, cache_bytes: u64, platform: Platform) -> Self {
        let flush_at = write_buffer_bytes(cache_bytes);
        Self {
            directory,
            generation: 0,
            last_generation: Arc::default(),
            cache_bytes,
            flush_at,
            scratch: None,
            is_compacting: Arc::default(),
            usage: DiskUsage::default(),
            platform,
            fault: Arc::default(),
        }
    }

    /// An empty store for a new run of the event log. Blocks while it deletes the files of earlier runs and processes.
    pub(crate) fn for_run(&self, fault: Arc<RunFault>) -> Self {
        if self.has_directory()
            && let Err(error) = self.platform.vfs.remove_dir_all(&self.directory)
        {
            tracing::warn!(%error, path = %self.directory.display(), "cannot delete the previous fleet store");
        }
        self.usage.0.store(0, Ordering::Relaxed);
        Self { fault, ..self.successor() }
    }

    /// Whether an earlier run has created files.
    pub(crate) fn has_directory(&self) -> bool {
        self.platform.vfs.exists(&self.directory).unwrap_or(true)
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.fault.is_raised()
    }

    /// An empty store for evidence that will replace the present one.
    pub(crate) fn successor(&self) -> Self {
        Self {
            directory: self.directory.clone(),
            generation: self.last_generation.fetch_add(1, Ordering::Relaxed) + 1,
            last_generation: Arc::clone(&self.last_generation),
            cache_bytes: self.cache_bytes,
            flush_at: write_buffer_bytes(self.cache_bytes),
            scratch: None,
            usage: self.usage(),
            is_compacting: Arc::default(),
            platform: self.platform.clone(),
            fault: Arc::clone(&self.fault),
        }
    }

    pub(crate) fn is_flush_due(&self, health: &Health) -> bool {
        health.unstored_bytes() >= self.flush_at
    }

    /// Moves the unstored rows to disk, if that is due. Blocks. If it fails, they stay in memory until the next attempt.
    pub(crate) fn flush(&mut self, health: &mut Health) {
        if !self.is_flush_due(health) {
            return;
        }
        if let Err(error) = self.write(health) {
            tracing::warn!(%error, bytes = health.unstored_bytes(), "cannot write to the fleet store, keeping its rows in memory");
        }
        self.flush_at = health.unstored_bytes() + write_buffer_bytes(self.cache_bytes);
    }

    pub(crate) fn usage(&self) -> DiskUsage {
        self.usage.clone()
    }

    /// Writes the unstored rows now, and returns the files. `None` if there are none yet: then they have no row to purge.
    pub(crate) fn flush_now(&mut self, health: &mut Health) -> io::Result<Option<Arc<Scratch>>> {
        if self.scratch.is_some() {
            self.write(health)?;
        }
        Ok(self.scratch.clone())
    }

    fn write(&mut self, health: &mut Health) -> io::Result<()> {
        let scratch = self.scratch.clone().map_or_else(|| self.create(), Ok)?;
        let is_garbage = garbage_of(health);
        while scratch.is_backlogged() && scratch.compact(&is_garbage)? {}
        let view = scratch.write(health.unstored().map(stored_rows::encode))?;
        health.set_stored(Arc::new(StoredRows { view, fault: Arc::clone(&self.fault) }));
        self.usage.0.store(scratch.bytes(), Ordering::Relaxed);
        self.start_compaction(&scratch, is_garbage);
        Ok(())
    }

    fn create(&mut self) -> io::Result<Arc<Scratch>> {
        let path = self.directory.join(self.generation.to_string());
        if self.platform.vfs.exists(&path)? {
            self.platform.vfs.remove_dir_all(&path)?;
        }
        let scratch = Scratch::create(Arc::clone(&self.platform.vfs), &path, self.cache_bytes / FLEET_BLOCK_CACHE_PART)?;
        Ok(Arc::clone(self.scratch.insert(scratch)))
    }

    /// Compacts in the background until nothing is due, or the store is dropped.
    fn start_compaction(&self, scratch: &Arc<Scratch>, is_garbage: IsGarbage) {
        if self.is_compacting.swap(true, Ordering::AcqRel) {
            return;
        }
        let (scratch, is_compacting) = (Arc::downgrade(scratch), Arc::clone(&self.is_compacting));
        let step = move || scratch.upgrade().map_or(Ok(false), |scratch| scratch.compact(&is_garbage));
        let run = move || {
            while step().inspect_err(|error| tracing::warn!(%error, "cannot compact the fleet store")).unwrap_or(false) {}
            is_compacting.store(false, Ordering::Release);
        };
        self.platform.spawner.spawn_blocking("fleet store compaction", Box::new(run));
    }
}

pub(crate) fn garbage_of(health: &Health) -> IsGarbage {
    let garbage = health.garbage();
    Arc::new(move |key, value| stored_rows::is_garbage(&garbage, key, value))
}

fn write_buffer_bytes(cache_bytes: u64) -> usize {
    usize::try_from(cache_bytes / FLEET_WRITE_BUFFER_PART).unwrap_or(usize::MAX)
}
