//! Streams the device list of a fleet comparison. Start with [`devices`]; CSV input passes through [`rows`], [`columns`] and
//! [`cells`]. [`keys`] reads only the keys of a list. Exceeding a limit below fails the command.

pub mod catalog;
mod cells;
mod columns;
pub mod devices;
pub mod installed;
pub mod keys;
mod rows;

/// Devices per comparison.
pub const DEVICES_MAX: u64 = 10_000_000;
/// Bytes per line.
pub const LINE_BYTES_MAX: usize = 128 * 1024;
/// Cells per row.
const COLUMNS_MAX: usize = 1_024;
/// Bytes searched for the encoding and the header.
const HEAD_BYTES: u64 = 2 * LINE_BYTES_MAX as u64;
/// Devices between progress lines.
pub const PROGRESS_DEVICES: u64 = 250_000;
