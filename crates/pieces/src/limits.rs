//! Every limit of this crate, with what happens when it is reached.

/// Largest piece, in bytes. A longer one is not fetched.
pub const PIECE_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// Concurrent piece downloads, each buffered in memory until it is stored. Further ones wait.
pub const FETCHES_MAX: usize = 8;
/// Concurrent disk reads, each on a thread. Further ones wait.
pub const READS_MAX: usize = 8;
/// Downloads of a piece that fails verification. Then the reader gets an error.
pub const ATTEMPTS_MAX: u32 = 3;
/// Piece lists cached in memory. At the limit, an arbitrary one is evicted.
pub const LISTS_MAX: usize = 64;
