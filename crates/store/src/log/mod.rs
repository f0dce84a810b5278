//! The write-ahead log of a Raft group. Entries, vote and committed index share one sequence, because Raft relies on their order.
//!
//! Start with [`open`], which returns the handle [`Log`] and the [`LogWriter`] that has to be driven. `segment` and `frame`
//! define the format, `recovery` reads it back, `view` is what readers see, `pool` keeps space in reserve.
//!
//! - A truncation is a record, so it is atomic and removes nothing from a file.
//! - A purge is a record too. Once it is durable, segments are recycled oldest first; recovery finishes an interrupted purge.
//! - A directory without segments is corrupt, never an empty log: a node that forgot its vote may vote twice.

mod active;
#[cfg(any(test, feature = "testing"))]
pub(crate) mod forge;
pub(crate) mod frame;
#[cfg(any(test, feature = "testing"))]
mod memory;
mod op;
mod pool;
mod recovery;
pub(crate) mod segment;
mod shared;
mod view;
mod writer;

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use tidegate_platform::Vfs;

use self::frame::{Head, Kind};
use self::pool::Pool;
use self::recovery::Recovered;
use self::segment::{Header, StateRecord};
use self::shared::Shared;
use self::view::{Hit, RecordLocation};
use crate::fault::{Damage, Fault};
use crate::files::Files;
use crate::identity::Identity;
use crate::limits;
#[cfg(any(test, feature = "testing"))]
use crate::sabotage::Sabotage;

#[cfg(any(test, feature = "testing"))]
pub use memory::MemLog;
pub use op::{Done, LogId, LogRecord, LogState, LogStore, Op, OpError, Space};
pub use writer::LogWriter;

/// How a log uses its disk and memory.
#[derive(Clone, Debug)]
pub struct LogOptions {
    /// Size of the segments that it begins, in bytes; kept between `limits::SEGMENT_BYTES_MIN` and
    /// `limits::SEGMENT_BYTES_MAX`. The largest entry is about 5 KiB smaller.
    pub segment_bytes: u32,
    /// Segments kept ready.
    pub spare_segments: u32,
    /// With fewer ready than this and a full disk, [`Space::below_low_mark`] is set.
    pub low_mark_segments: u32,
    /// Bytes of recent entries kept in memory.
    pub cache_bytes: usize,
    pub(crate) build: crate::sabotage::Build,
}

impl LogOptions {
    /// What a production node uses.
    #[must_use]
    pub fn production() -> Self {
        Self {
            segment_bytes: limits::SEGMENT_BYTES,
            spare_segments: limits::SPARE_SEGMENTS,
            low_mark_segments: limits::LOW_MARK_SEGMENTS,
            cache_bytes: limits::CACHE_BYTES,
            build: crate::sabotage::Build::default(),
        }
    }

    /// Small segments and little memory, so that a short test exercises rotation, recycling and reads from disk.
    #[cfg(any(test, feature = "testing"))]
    #[must_use]
    pub fn small() -> Self {
        Self {
            segment_bytes: limits::SEGMENT_BYTES_MIN,
            spare_segments: 2,
            low_mark_segments: 2,
            cache_bytes: 8 * 1024,
            build: crate::sabotage::Build::default(),
        }
    }

    /// The same, with one durability step skipped.
    #[cfg(any(test, feature = "testing"))]
    #[must_use]
    pub fn broken(mut self, step: Sabotage) -> Self {
        self.build = crate::sabotage::Build::broken(step);
        self
    }

    fn segment_bytes(&self) -> u32 {
        // Multiples of eight, so that scans over records end where the file ends.
        self.segment_bytes.clamp(limits::SEGMENT_BYTES_MIN, limits::SEGMENT_BYTES_MAX) & !7
    }
}

/// The handle of a log on disk: cheap to clone, used by any number of readers and writers. When the last clone is dropped
/// the driver finishes the queue and ends.
#[derive(Clone, Debug)]
pub struct Log {
    guard: Arc<Guard>,
}

#[derive(Debug)]
struct Guard {
    shared: Arc<Shared>,
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.shared.close();
    }
}

/// Creates an empty log in the existing, empty directory `dir`. Durable when it returns.
pub fn create(vfs: Arc<dyn Vfs>, dir: &Path, identity: &Identity, group: u64, options: &LogOptions) -> Result<(), Fault> {
    let files = Files::new(vfs, options.build);
    let segment_bytes = options.segment_bytes();
    let mut pool = Pool::open(files.clone(), dir, &[], segment_bytes, 1)?;
    let header = Header { identity: *identity, group, segment_bytes, sequence: 1 };
    let spare = pool.take()?;
    spare.write_and_sync(&segment::begin(&header, &StateRecord::default()).0)?;
    files.rename(&spare.path, &segment::path_of(dir, header.sequence))?;
    files.sync_dir(dir)
}

/// Opens the log, discards a torn tail and finishes an interrupted purge. Spare segments are created later, so startup is fast.
/// It works on a full disk as long as preallocated space remains.
///
/// Fails without changes with `Damaged` (durable data is lost), `Foreign` (another identity) or `Format` (a newer build).
pub fn open(
    vfs: Arc<dyn Vfs>,
    dir: &Path,
    identity: &Identity,
    group: u64,
    options: &LogOptions,
) -> Result<(Log, LogWriter), Fault> {
    let files = Files::new(vfs, options.build);
    // A process that was killed between renaming and syncing leaves names that look durable and are not.
    files.sync_dir(dir)?;
    let names = files.read_dir(dir)?;
    let segment_bytes = options.segment_bytes();
    let header = Header { identity: *identity, group, segment_bytes, sequence: 0 };
    let recovered = recovery::recover(&files, dir, &names, &header, options.cache_bytes)?;
    let pool = Pool::open(files.clone(), dir, &names, segment_bytes, options.spare_segments)?;
    let mut writer = assemble(files, dir, header, recovered, pool, options);
    writer.record_open()?;
    writer.recycle()?;
    writer.publish_space();
    let log = Log { guard: Arc::new(Guard { shared: Arc::clone(&writer.shared) }) };
    Ok((log, writer))
}

fn assemble(files: Files, dir: &Path, header: Header, recovered: Recovered, pool: Pool, options: &LogOptions) -> LogWriter {
    let Recovered { view, sealed, active, leftovers, opens } = recovered;
    let open = sealed.iter().chain([&active.segment]).map(|segment| (segment.sequence, segment.file.clone())).collect();
    let state = view.state();
    let written = StateRecord {
        purged: state.purged,
        last_index: (!view.is_empty()).then_some(state.last).flatten().map(|last| last.index),
        vote: state.vote.map(|vote| vote.to_vec()),
        committed: state.committed,
        opens,
        ..StateRecord::default()
    };
    let entry_bytes_max = active::entry_bytes_max(header.segment_bytes);
    let shared = Arc::new(Shared::new(view, open, header.identity.store.0, entry_bytes_max));
    LogWriter {
        shared,
        files,
        dir: dir.to_owned(),
        header,
        active,
        sealed,
        recyclable: leftovers,
        scrubbed_below: 0,
        pool,
        low_mark: options.low_mark_segments,
        written,
        locations: Vec::new(),
        when_full: writer::WhenFull::Fail,
    }
}

impl LogWriter {
    /// Syncs the recovered data and writes an `Opened` record, so that nothing beyond a torn tail can continue the chain.
    ///
    /// Recovered data may exist only in the page cache. After a failed fsync those pages are marked clean, so they are rewritten.
    fn record_open(&mut self) -> Result<(), Fault> {
        self.sync()?;
        self.written.opens += 1;
        self.put(Kind::Opened, &[&self.written.opens.to_le_bytes()])?;
        self.sync()
    }
}

impl Log {
    /// Like [`LogStore::submit`], but waits for queue capacity.
    pub async fn submit_when_ready(&self, op: Op, done: Done) -> Result<(), OpError> {
        let permit = self.shared().permit(&op).await;
        self.shared().submit(op, done, permit)
    }

    /// Wakes the driver. Otherwise a queued committed index waits for the next operation and is lost in a crash.
    pub fn flush_queued(&self) {
        if self.shared().has_queued() {
            self.shared().wake();
        }
    }

    /// What stopped the log, if it has stopped.
    #[must_use]
    pub fn stopped(&self) -> Option<Fault> {
        self.shared().fault()
    }

    /// After an [`Op::Scrub`]: the index up to which the log must be purged. `None` once no file has an entry from before it.
    #[must_use]
    pub fn unscrubbed_index(&self) -> Option<u64> {
        self.shared().lock().unscrubbed_index
    }

    /// The index of the newest entry that does not fit into `bytes` of payloads, counting back from `upto`; `None` if all fit.
    #[must_use]
    pub fn last_beyond(&self, upto: u64, bytes: u64) -> Option<u64> {
        self.shared().lock().view.last_beyond(upto, bytes)
    }

    fn shared(&self) -> &Shared {
        &self.guard.shared
    }

    /// Reads an entry from disk; `None` if its segment was recycled meanwhile.
    fn read(&self, id: LogId, location: RecordLocation) -> Result<Option<LogRecord>, Fault> {
        let shared = self.shared();
        let Some(segment) = shared.lock().segments.get(&location.segment).cloned() else {
            return Ok(None);
        };
        let mut bytes = vec![0; frame::HEADER + segment::ENTRY_HEAD + location.payload_len as usize];
        let read = segment.read_at(u64::from(location.offset), &mut bytes);
        if let Some(record) = read.is_ok().then(|| Self::decode(&shared.store, location.segment, id, &bytes)).flatten() {
            return Ok(Some(record));
        }
        if !shared.lock().view.is_at(id, location) {
            return Ok(None);
        }
        read?;
        Err(Fault::damaged(&segment.path, u64::from(location.offset), Damage::Entry { index: id.index }))
    }

    fn decode(store: &[u8; 16], sequence: u64, id: LogId, bytes: &[u8]) -> Option<LogRecord> {
        let seed = frame::seed(store, sequence);
        let head = Head::parse(bytes, seed).filter(|head| head.kind == Kind::Entry as u8)?;
        let (found, payload) = segment::entry_parts(head.body(bytes, seed)?)?;
        (found == id).then(|| LogRecord { id, payload: Bytes::copy_from_slice(payload) })
    }

    /// All of `hits`; `None` if one of them was purged meanwhile.
    fn resolve(&self, hits: Vec<Hit>) -> Result<Option<Vec<LogRecord>>, Fault> {
        let record = |hit| match hit {
            Hit::Memory(record) => Ok(Some(record)),
            Hit::Disk(id, location) => self.read(id, location),
        };
        hits.into_iter().map(record).collect()
    }
}

impl LogStore for Log {
    fn submit(&self, op: Op, done: Done) -> Result<(), OpError> {
        let permit = self.shared().try_permit(&op)?;
        self.shared().submit(op, done, permit)
    }

    fn get(&self, range: Range<u64>, bytes_max: u64) -> Result<Vec<LogRecord>, Fault> {
        for _ in 0..limits::READ_ATTEMPTS_MAX {
            let hits = self.shared().lock().view.find(range.clone(), bytes_max);
            if let Some(records) = self.resolve(hits)? {
                return Ok(records);
            }
        }
        Ok(Vec::new())
    }

    fn state(&self) -> LogState {
        self.shared().lock().view.state()
    }

    fn space(&self) -> Space {
        let space = self.shared().lock().space;
        if space.below_low_mark {
            self.shared().request_space_check();
        }
        space
    }
}
