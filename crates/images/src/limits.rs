//! What reading a file may cost. Beyond a limit, its metadata counts as unreadable.

/// Bytes that are read of one file, including the directory of a zip file.
pub const READ_BYTES_MAX: u64 = 64 << 20;
/// Bytes of one manifest or header, after decompression.
pub const PART_BYTES_MAX: u64 = 4 << 20;
/// The largest window of a decompressor, as a power of two.
pub const WINDOW_LOG_MAX: u32 = 27;
/// Nesting of a description.
pub const DEPTH_MAX: usize = 32;
/// Bytes that are kept of each end of a stream.
pub const END_BYTES: usize = 8 << 20;
/// Bytes at the end of a file in which its trailer is expected, including any padding, comment or signature after it.
pub const TRAILER_BYTES_MAX: u64 = 1 << 20;
