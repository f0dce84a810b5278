//! Every limit of this crate, with what happens when it is reached.

/// Largest piece, in bytes. A longer one is not fetched.
pub const PIECE_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// Pieces that are fetched at once, each in memory until it is on the disk. The next one waits.
pub const FETCHES_MAX: usize = 8;
/// Reads from the disk at once, each on a thread. The next one waits.
pub const READS_MAX: usize = 8;
/// How often a piece is asked for that comes with other bytes than it should have. Then whoever reads it is told.
pub const ATTEMPTS_MAX: u32 = 3;
/// Lists of files that are kept in memory. One more, and one of the others is read from the disk again.
pub const LISTS_MAX: usize = 64;
