//! Every limit of this crate, with what happens when it is reached.

use std::time::Duration;

/// Size of a log segment, the unit in which disk space is reserved and freed.
pub const SEGMENT_BYTES: u32 = 16 * 1024 * 1024;

/// Lower clamp for the segment size: enough for the header, the state record and a few entries.
pub const SEGMENT_BYTES_MIN: u32 = 16 * 1024;

/// Upper clamp for the segment size, because recovery loads a segment into memory.
pub const SEGMENT_BYTES_MAX: u32 = 256 * 1024 * 1024;

/// Preallocated segments: the reserve for pause, withdraw, delete and membership commands on a full disk.
pub const SPARE_SEGMENTS: u32 = 3;

/// With fewer ready segments than this, and no way to make another, the log reports the low mark and the layers above
/// accept emergency commands only.
pub const LOW_MARK_SEGMENTS: u32 = 3;

/// Bytes at the end of a segment that entries may not use, so that a log that is full can still be opened and sealed.
pub const SEGMENT_TAIL_RESERVE: u32 = 4096;

/// Retry interval of a log that waits for disk space.
pub const SPACE_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Zeros written per step while a spare segment is made, in bytes. Larger steps delay the next group commit.
pub const ZERO_STEP_BYTES: u32 = 256 * 1024;

/// Zeros written with one call, in bytes: a page of memory.
pub const ZERO_WRITE_BYTES: u32 = 4096;

/// Operations that may wait for the log's driver. At the bound `submit` refuses with `Busy` and `submit_when_ready` waits.
pub const QUEUE_OPS_MAX: usize = 4096;

/// Queue length from which a committed index wakes the driver like any other operation.
pub const COMMITTED_QUEUED_MAX: usize = 64;

/// Bytes that may wait for the log's driver, in units of [`QUEUE_BYTES_UNIT`]: 64 MiB. At the bound as above. A single
/// larger operation is counted as this many, so that it passes alone.
pub const QUEUE_BYTES_UNITS_MAX: usize = 64 * 1024;

/// Granularity of the byte bound of the queue.
pub const QUEUE_BYTES_UNIT: usize = 1024;

/// Operations written before one sync. More wait for the next.
pub const DRIVE_OPS_MAX: usize = 1024;

/// Bytes written before one sync. The operation that crosses it is the last of its batch.
pub const DRIVE_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Bytes of recent entries served from memory: a few seconds of the peak load. A follower that lags further is served from disk.
pub const CACHE_BYTES: usize = 8 * 1024 * 1024;

/// Bytes of an encoded vote. A larger one is refused as too large.
pub const VOTE_BYTES_MAX: usize = 256;

/// Entries that one read returns at most, whatever the byte limit says.
pub const READ_ENTRIES_MAX: usize = 65_536;

/// Attempts of a read that races with a purge. After that it returns no entries.
pub const READ_ATTEMPTS_MAX: usize = 16;

/// Bytes of a snapshot record. The writer rejects a larger one; the reader treats it as corruption.
pub const SNAPSHOT_RECORD_BYTES_MAX: u32 = 16 * 1024 * 1024;

/// Bytes of the membership in a snapshot header. As above.
pub const SNAPSHOT_MEMBERSHIP_BYTES_MAX: u32 = 1024 * 1024;

/// Bytes of the build name in a backup header. As above.
pub const BACKUP_BUILD_BYTES_MAX: usize = 256;

/// Bytes buffered while a snapshot is written or read; one system call each.
pub const SNAPSHOT_BUFFER_BYTES: usize = 256 * 1024;

/// Bytes of a snapshot after which it is synced while it is written. One sync of gigabytes could stall the logs on the same disk.
pub const SNAPSHOT_SYNC_BYTES: u64 = 32 * 1024 * 1024;

/// The newest verified snapshot and its predecessor. Older ones are removed.
pub const SNAPSHOTS_RETAINED: usize = 2;

/// Bytes of one snapshot received from a peer, 64 GiB. A longer one is refused and its bytes are dropped.
pub const SNAPSHOT_INCOMING_BYTES_MAX: u64 = 64 * 1024 * 1024 * 1024;

/// A longer row of the journal is stored in parts of this size. The embedded database keeps a page of up to 16 values in each of
/// the 256 shards of its cache, whatever [`JOURNAL_CACHE_BYTES`] says, so this bounds its memory.
pub const ROW_PART_BYTES: usize = 8 * 1024;

/// Bytes of a part that can be read. Released builds write parts of this size. A longer one counts as damaged.
pub const ROW_PART_BYTES_MAX: usize = 48 * 1024;

/// Bytes of a journal row that may share a stored value with others. A longer one has its own.
pub const PACKED_ROW_BYTES_MAX: usize = 1024;

/// Bytes of a pack, including row headers. Further rows start a new pack.
pub const PACK_BYTES_MAX: usize = 8 * 1024;

/// Bytes of one journal row, all parts together. A larger one is refused.
pub const ROW_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Bytes of a text field in a journal key. A longer one is refused.
pub const ROW_TEXT_BYTES_MAX: usize = 1024;

/// Rows that one call may append. More are refused.
pub const ROWS_PER_APPEND_MAX: usize = 65_536;

/// Rows per sled batch, unless one entry has more. Larger batches cost more per row, since their buffers are not reused.
pub const ROWS_PER_BATCH_MAX: usize = 1024;

/// Rows per query, regardless of its limit.
pub const SCAN_ROWS_MAX: usize = 10_000;

/// Rows that the check at opening reads from each end of the journal. Damage further in is found when it is read.
pub const CHECK_ROWS_MAX: usize = 10_000;

/// Versions of one object in the history. The oldest is removed with the append that exceeds it.
pub const HISTORY_VERSIONS_MAX: usize = 100;

/// Records that one purge step removes. More wait for the next step.
pub const PURGE_SLICE_MAX: usize = 4096;

/// Objects in the history cache. At the limit the cache is cleared.
pub const OBJECTS_CACHED_MAX: usize = 1024;

/// Oldest revisions per object whose keys are cached at a time.
pub const OLDEST_CACHED_MAX: u64 = 32;

/// Memory that the embedded database may use for its cache, in bytes (its default would be 1 GiB).
pub const JOURNAL_CACHE_BYTES: u64 = 8 * 1024 * 1024;

/// Disk space reserved past the end of sled's file. Appends wait until it is available.
pub const JOURNAL_RESERVE_BYTES: u64 = 4 * 1024 * 1024;

/// Quarantined journals. At the limit, history and audit stop until an operator removes one.
pub const JOURNALS_QUARANTINED_MAX: u32 = 3;

/// How often the lock of the embedded database is tried, [`JOURNAL_LOCK_INTERVAL`] apart, before its directory counts as unusable.
pub const JOURNAL_LOCK_TRIES: u32 = 500;

/// Delay between lock attempts.
pub const JOURNAL_LOCK_INTERVAL: Duration = Duration::from_millis(10);

/// Block size for reading an entire file.
pub const READ_BLOCK_BYTES: usize = 64 * 1024;

/// Approximate number of files in an archive at its size limit: the granularity of retention.
pub const ARCHIVE_FILES_TARGET: u64 = 64;

/// Minimum size at which an archive file is sealed.
pub const ARCHIVE_FILE_BYTES_MIN: u64 = 256 * 1024;

/// Maximum size at which it is sealed. This bounds recovery at startup and the scan for a record.
pub const ARCHIVE_FILE_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// Time span of an archive file, after which it is sealed so that it can expire.
pub const ARCHIVE_FILE_SPAN_MS: i64 = 24 * 60 * 60 * 1_000;

/// Bytes of one block of an archive. A larger one is refused.
pub const ARCHIVE_BLOCK_BYTES_MAX: usize = 1024 * 1024;

/// Open archive files. Beyond it, the least recently written one is sealed.
pub const ARCHIVE_WRITERS_MAX: usize = 2;

/// Cached read positions. On a miss, the reader scans the file from its start.
pub const ARCHIVE_CURSORS_MAX: usize = 256;

/// Files that one search consults. The caller continues with another search.
pub const ARCHIVE_SEARCH_FILES_MAX: usize = 256;

/// Bytes buffered while an archive file is rewritten; one system call each.
pub const ARCHIVE_REWRITE_BUFFER_BYTES: usize = 256 * 1024;

/// Size of a file's piece list, which must fit in one peer message. A larger one is rejected.
pub const PIECE_LIST_BYTES_MAX: u64 = 1536 * 1024;

/// Target size of a file of a sorted store. A compaction rewrites a few of them.
pub const SORTED_TABLE_BYTES: u64 = 8 * 1024 * 1024;
/// Writes to a sorted store that one compaction merges. Each covers all keys, so fewer would rewrite the next level more often.
pub const SORTED_RUNS_MERGED: u8 = 6;
/// Rows of a block that a lookup decodes at most. Only the first of them stores its whole key.
pub const SORTED_RESTART_ROWS: u8 = 4;
/// Bits per key in the Bloom filters of the first two levels, and of the others. A key may be looked up in each run, and a
/// false positive reads a block into the cache. The first levels have most of the runs, and few of the keys.
pub const SORTED_FILTER_BITS: [f32; 3] = [16.0, 16.0, 10.0];
/// Keys for each 64 bits of the filter of a whole sorted store. With more, it doubles.
pub const SORTED_KEYS_PER_WORD: usize = 8;
/// That filter takes at most the size of the block cache, divided by this. It then lets more and more lookups pass.
pub const SORTED_KEY_FILTER_PART: u64 = 2;
/// Without it, the lookup of an absent key costs about as much as scanning this many rows.
pub const SORTED_MISS_COST_ROWS: usize = 16;
/// Writes to a sorted store that are not compacted yet. Every read may consult each of them, so the writer then waits.
pub const SORTED_RUNS_MAX: usize = 16;
/// Files that a sorted store keeps open. It reopens others as needed.
pub const SORTED_OPEN_FILES_MAX: usize = 256;
/// Bytes of a sorted store that are read at once to verify or copy it. They must fit into a peer's response.
pub const SORTED_CHUNK_BYTES: usize = 1024 * 1024;
/// Bytes of a sorted store's manifest, which takes 33 for each table. A larger one counts as damaged.
pub const SORTED_MANIFEST_BYTES_MAX: u64 = 16 * 1024 * 1024;
