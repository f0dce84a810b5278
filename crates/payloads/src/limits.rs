//! Every limit of this crate, with what happens when it is reached.

use std::time::Duration;

/// Largest hosted file, whose piece list must fit one peer message. Larger files are rejected.
pub const FILE_BYTES_MAX: u64 = 190 * 1024 * 1024 * 1024;
/// Bytes of a piece per response to a peer or edge.
pub const PIECE_PART_BYTES: usize = 1024 * 1024;
/// Timeout of a request for a part of a piece.
pub const PIECE_PART_TIMEOUT: Duration = Duration::from_secs(20);
/// How long an upload waits for peers to fetch a piece. Then it continues, and they fetch the piece later.
pub const PIECE_OFFER_TIMEOUT: Duration = Duration::from_secs(5);
/// Time that one request spends verifying an uploaded file. The client then repeats the request.
pub const VERIFICATION_SLICE: Duration = Duration::from_secs(2);
/// Unfinished verifications. At the limit, the others lose their progress.
pub const VERIFICATIONS_MAX: usize = 16;
/// Shortest interval between scans of the disk for missing files. One piece is scrubbed per interval.
pub const DISK_SCAN_INTERVAL: Duration = Duration::from_secs(5);
/// How long a streamed upload waits for a majority to store the file. Then the client must upload it again.
pub const REPLICATION_TIMEOUT: Duration = Duration::from_secs(60);
/// Concurrent bucket requests for one file. Further ones wait.
pub const BUCKET_CALLS_MAX: usize = 32;
/// Pieces of a file that are looked up in a bucket one by one. For more, the 256 piece folders are listed.
pub const BUCKET_HEADS_MAX: usize = 256;
/// Default time limit of a bucket request, including its response body (`AWS_TIMEOUT`). Then it is retried.
pub const BUCKET_REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Default time for which a bucket may send nothing (`AWS_READ_TIMEOUT`). Then the request is retried.
pub const BUCKET_READ_TIMEOUT: Duration = Duration::from_secs(10);
/// Retries of a bucket request. Then the caller gets the error.
pub const BUCKET_RETRIES_MAX: usize = 3;
/// Delays after a 429 or 503 within each of these attempts, so that a request outlasts half a minute of throttling.
pub const BUCKET_THROTTLE_DELAYS: [Duration; 4] =
    [Duration::from_millis(250), Duration::from_secs(1), Duration::from_secs(2), Duration::from_secs(5)];
/// Idle connections to an object store. Further ones are closed after their response.
pub const BUCKET_CONNECTIONS_IDLE_MAX: usize = 32;
/// How often a node checks whether it leads and a scan for missing files is due.
pub const MONITOR_TICK: Duration = Duration::from_millis(500);
/// Shortest interval between scans of a bucket, and the interval between reads of its claims.
pub const BUCKET_SCAN_INTERVAL: Duration = Duration::from_secs(30);
/// Each stored piece extends the scan interval by this much, so the cost of scanning does not grow with the storage.
pub const SCAN_INTERVAL_PER_PIECE: Duration = Duration::from_millis(2);
/// Files that are checked at once. The next ones wait.
pub const CHECKS_MAX: usize = 8;
/// Timeout of a recheck on the leader. Then the caller continues, and the next scan catches up.
pub const RECHECK_TIMEOUT: Duration = Duration::from_secs(5);
/// Longest wait for a bucket in a status call. Then it is reported as unreachable.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(8);
/// Missing files that a status call names. The rest is only counted.
pub const MISSING_LISTED_MAX: usize = 100;
/// Garbage collection passes per grace period.
pub const GC_PASSES_PER_GRACE: u32 = 24;
/// Objects that are deleted at once. Ownership and the catalog are checked again before the next ones.
pub const DELETIONS_MAX: usize = 32;
/// Longest wait of a newly joined node for its connections to the other nodes. After it, the download gets 503.
pub const JOIN_TIMEOUT: Duration = Duration::from_secs(10);
/// Bytes of each piece of an uploaded file but the last one.
pub const PIECE_BYTES: u32 = 4 * 1024 * 1024;
