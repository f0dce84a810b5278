//! Every limit of this crate, with what happens when it is reached.

use std::time::Duration;

/// Largest file that the cluster keeps: its list of pieces has to fit a message between nodes. A larger one is refused.
pub const PAYLOAD_BYTES_MAX: u64 = 190 * 1024 * 1024 * 1024;
/// Bytes of a piece that nodes give each other at a time.
pub const PIECE_PART_BYTES: usize = 1024 * 1024;
/// Longest wait for such a part.
pub const PIECE_PART_WAIT_MAX: Duration = Duration::from_secs(20);
/// Longest wait for another node to have a piece that it was offered; then the upload goes on, and the node gets it later.
pub const PIECE_OFFER_WAIT_MAX: Duration = Duration::from_secs(5);
/// How long an uploaded file is compared with its SHA-256 in one call. The caller asks again.
pub const PAYLOAD_COMPARED_FOR: Duration = Duration::from_secs(2);
/// Uploaded files of which it is remembered how far they were compared. One more, and another begins anew.
pub const PAYLOADS_COMPARED_MAX: usize = 16;
/// Pause between two looks for files that are missing here. One piece is compared with its SHA-256 each time.
pub const PAYLOAD_LOOK: Duration = Duration::from_secs(5);
/// Longest wait for a majority to have a file that came in one call. Then the caller hears that it is to be sent again.
pub const PAYLOAD_SPREAD_MAX: Duration = Duration::from_secs(60);
/// Calls of an object store that are under way at once for one file. The next one waits.
pub const BUCKET_CALLS_MAX: usize = 32;
/// Pieces of a file that are looked up in a bucket one by one. For more, the 256 piece folders are listed.
pub const BUCKET_HEADS_MAX: usize = 256;
/// Default time limit of a bucket request, including its response body (`AWS_TIMEOUT`). Then it is retried.
pub const BUCKET_REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Default time for which a bucket may send nothing (`AWS_READ_TIMEOUT`). Then the request is retried.
pub const BUCKET_READ_TIMEOUT: Duration = Duration::from_secs(10);
/// Retries of a bucket request. Then the caller gets the error.
pub const BUCKET_RETRIES_MAX: usize = 3;
/// Connections to an object store that are kept for later. More are closed after their answer.
pub const BUCKET_CONNECTIONS_IDLE_MAX: usize = 32;
/// How often a node checks whether it leads and a scan for missing files is due.
pub const MONITOR_TICK: Duration = Duration::from_millis(500);
/// Shortest pause between two scans of a bucket, and the pause between two reads of its claims.
pub const BUCKET_SCAN_PAUSE: Duration = Duration::from_secs(30);
/// Each stored piece extends the pause between two scans by this much, so the cost of scanning does not grow with the storage.
pub const SCAN_PAUSE_PER_PIECE: Duration = Duration::from_millis(2);
/// Files that are checked at once. The next ones wait.
pub const CHECKS_MAX: usize = 8;
/// Longest wait for the leader to recheck files. Then the caller goes on, and the next scan catches up.
pub const RECHECK_WAIT_MAX: Duration = Duration::from_secs(5);
/// Longest wait for a bucket in a status call. Then it is reported as unreachable.
pub const PROBE_WAIT_MAX: Duration = Duration::from_secs(8);
/// Missing files that a status call names. The rest is only counted.
pub const MISSING_LISTED_MAX: usize = 100;
/// Garbage collection passes per grace period.
pub const GC_PASSES_PER_GRACE: u32 = 24;
/// Objects that are deleted at once. Ownership and the catalog are checked again before the next ones.
pub const DELETIONS_MAX: usize = 32;
/// Longest wait of a newly joined node for its connections to the other nodes. After it, the download gets 503.
pub const JOIN_WAIT_MAX: Duration = Duration::from_secs(10);
/// Bytes of each piece of an uploaded file but the last one.
pub const PIECE_BYTES: u32 = 4 * 1024 * 1024;
