//! Every bound of this crate, with what happens at it.

use std::time::Duration;

/// Largest piece, in bytes. A longer one is not fetched.
pub const PIECE_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// Pieces that are fetched at once, each in memory until it is on the disk. The next one waits.
pub const FETCHES_MAX: usize = 8;
/// Reads from the disk at once, each on a thread. The next one waits.
pub const READS_MAX: usize = 8;
/// How often a piece is asked for that comes with other bytes than it should have. Then whoever reads it is told.
pub const ATTEMPTS_MAX: u32 = 3;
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
/// Lists of files that are kept in memory. One more, and one of the others is read from the disk again.
pub const LISTS_MAX: usize = 64;
