//! Every limit of this crate, with what happens when it is reached.

use std::time::Duration;

/// Digests of past config versions that a node remembers for comparison. An older one cannot be compared.
pub const RECENT_DIGESTS_MAX: usize = 1_024;
/// Times that a write which was certainly not executed is offered again after a change of leader. Then `NO_LEADER`.
pub const WRITE_ATTEMPTS_MAX: usize = 16;
/// Pause before such another offer when no change of leadership is announced.
pub const WRITE_RETRY_PAUSE: Duration = Duration::from_millis(50);
/// Longest wait for a leader before a write is refused with `NO_LEADER`; the write timeout holds as well.
pub const LEADER_WAIT_MAX: Duration = Duration::from_secs(5);
/// Longest wait until a node that forwarded a write shows its effect. Then it answers all the same.
pub const OWN_WRITE_WAIT_MAX: Duration = Duration::from_millis(500);
/// Longest wait for another node's answer about itself.
pub const PEER_QUESTION_MAX: Duration = Duration::from_secs(2);
/// Bytes of objects in one page of a list; the rest follows in the next page.
pub const PAGE_BYTES_MAX: usize = 2 * 1024 * 1024;
/// Consensus group of the configuration.
pub const GROUP: u32 = 0;
/// Watchers and followers at once on one node; one more is refused as `BUSY`.
pub const WATCHERS_MAX: usize = 2_048;
/// Entries whose rows wait to be written to the journal. Beyond it the oldest are dropped and fetched from another node later.
pub const JOURNAL_QUEUE_MAX: usize = 16_384;
/// Entries whose rows are written to the journal together.
pub const JOURNAL_BATCH_MAX: usize = 512;
/// How long rows wait for others to be written with. Whoever waits for them ends that wait.
pub const JOURNAL_LINGER: Duration = Duration::from_millis(50);
/// Entries whose rows are held back behind a gap. Beyond it the gap grows over them.
pub const JOURNAL_HELD_MAX: usize = 16_384;
/// Audit records that a tail may lag behind; then it hears `COMPACTED`.
pub const AUDIT_TAIL_MAX: usize = 1_024;
/// Entries in one page of rows between nodes.
pub const ROWS_PER_PAGE_MAX: usize = 500;
/// Pause before other nodes are asked again for missing rows.
pub const REFILL_PAUSE: Duration = Duration::from_millis(500);
/// Pause before a journal that the disk does not let be used is tried again.
pub const JOURNAL_PAUSE: Duration = Duration::from_secs(1);
/// Entries whose rows are kept in memory after they were stored, until the journal is written out.
pub const JOURNAL_RECENT_MAX: usize = 1_024;
/// Bytes of such rows; more are written out at once.
pub const JOURNAL_RECENT_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Times that a snapshot waits for its rows to be on disk, a second each. Then it is written without them: a log that grows for
/// ever does more harm.
pub const SNAPSHOT_REFUSALS_MAX: u32 = 600;
/// Times that all other nodes are asked for rows that none of them has, before the node goes on without them.
pub const REFILL_ROUNDS_MAX: usize = 20;
/// Versions of one object that are looked at; the journal keeps fewer.
pub const HISTORY_SCAN_MAX: usize = 10_000;
/// Bytes of a backup in one message.
pub const BACKUP_CHUNK_BYTES: usize = 256 * 1024;
/// Messages of a backup made ahead of the reader. A reader that takes none of them for [`WATCH_STALL_MAX`] is cut off.
pub const BACKUP_CHUNKS_AHEAD: usize = 4;
/// Config versions that a watcher is given from the journal at a time.
pub const WATCH_CATCH_UP_MAX: usize = 100;
/// Interval at which a follower compares its digest with the leader's.
pub const VERIFY_INTERVAL: Duration = Duration::from_secs(5);
/// How long the first write to a new cluster waits to hear what every member knows; then the cluster begins at version 1.
pub const BEGINNING_WAIT_MAX: Duration = Duration::from_secs(2);
/// Between two looks at what members have told meanwhile.
pub const BEGINNING_PAUSE: Duration = Duration::from_millis(20);
/// Changes of the catalog that are compiled on the thread of consensus: some 20 ms of work. More, and a change of a product, are
/// compiled on a thread of their own.
pub const PUBLISHED_AT_ONCE_MAX: usize = 2_048;
