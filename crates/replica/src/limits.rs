//! Every limit of this crate, with what happens when it is reached.

use std::time::Duration;

/// Digests of past config versions that a node remembers for comparison. An older one cannot be compared.
pub const RECENT_DIGESTS_MAX: usize = 1_024;
/// Attempts of a write that was certainly not executed. Then it fails with `NO_LEADER`.
pub const WRITE_ATTEMPTS_MAX: usize = 16;
/// Delay between those attempts, unless the leader changes first.
pub const WRITE_RETRY_DELAY: Duration = Duration::from_millis(50);
/// How long a write waits for a leader before it fails with `NO_LEADER`. The write timeout applies too.
pub const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a node waits to apply a write that it forwarded. Then it responds anyway.
pub const OWN_WRITE_TIMEOUT: Duration = Duration::from_millis(500);
/// Timeout of a short peer request.
pub const PEER_TIMEOUT: Duration = Duration::from_secs(2);
/// Bytes of objects in one page of a list; the rest follows in the next page.
pub const PAGE_BYTES_MAX: usize = 2 * 1024 * 1024;
/// Consensus group of the configuration.
pub const GROUP: u32 = 0;
/// Watchers and followers at once on one node; one more is refused as `BUSY`.
pub const WATCHERS_MAX: usize = 2_048;
/// Entries queued for the journal. Beyond this the oldest are dropped and backfilled later.
pub const JOURNAL_QUEUE_MAX: usize = 16_384;
/// Entries whose rows are written to the journal together.
pub const JOURNAL_BATCH_MAX: usize = 512;
/// Batching delay of the journal. A waiting reader ends it.
pub const JOURNAL_LINGER: Duration = Duration::from_millis(50);
/// Entries buffered behind a gap. Beyond this the gap is extended over them.
pub const JOURNAL_BUFFERED_MAX: usize = 16_384;
/// Audit records that a tail may lag behind. Then it fails with `COMPACTED`.
pub const AUDIT_TAIL_MAX: usize = 1_024;
/// Entries per backfill page.
pub const ROWS_PER_PAGE_MAX: usize = 500;
/// Delay between backfill rounds that found no rows.
pub const BACKFILL_RETRY_DELAY: Duration = Duration::from_millis(500);
/// Delay before a journal write is retried after a disk error.
pub const JOURNAL_RETRY_DELAY: Duration = Duration::from_secs(1);
/// Stored entries that are not flushed yet. Reaching this triggers a flush.
pub const JOURNAL_UNFLUSHED_MAX: usize = 1_024;
/// The same limit in bytes.
pub const JOURNAL_UNFLUSHED_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Attempts, one per second, to write a snapshot whose journal rows are not durable. Then it is written anyway, because an
/// unbounded log does more harm.
pub const SNAPSHOT_ATTEMPTS_MAX: u32 = 600;
/// Backfill rounds without rows. Then the node continues without them.
pub const BACKFILL_ROUNDS_MAX: usize = 20;
/// Revisions of one object that a read scans. The journal retains fewer.
pub const HISTORY_SCAN_MAX: usize = 10_000;
/// Bytes of a backup in one message.
pub const BACKUP_CHUNK_BYTES: usize = 256 * 1024;
/// Backup messages encoded ahead of the client. Then the encoder waits.
pub const BACKUP_CHUNKS_AHEAD: usize = 4;
/// Config versions that a watcher reads from the journal at a time.
pub const WATCH_CATCH_UP_MAX: usize = 100;
/// Interval at which a follower compares its digest with the leader's.
pub const VERIFY_INTERVAL: Duration = Duration::from_secs(5);
/// Interval at which a node whose build is newer than the cluster version looks whether it can raise that.
pub const RAISE_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Catalog changes compiled on the Raft thread (about 20 ms). Larger batches and product changes use a separate thread.
pub const INLINE_COMPILE_CHANGES_MAX: usize = 2_048;
/// Failing background tasks that a status lists. Further ones are only logged.
pub const TASK_FAILURES_MAX: usize = 100;
