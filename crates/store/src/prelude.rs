//! Common header parts: an eight-byte magic number, a u32 format version and a trailing checksum.
//!
//! The version is checked before the checksum, because a newer format may have a longer header.

use std::ops::RangeInclusive;
use std::path::Path;

use crate::fault::{Damage, Fault};
use crate::log::frame::BodyReader;

/// Bytes of the prelude.
pub(crate) const PRELUDE_BYTES: usize = 8 + 4;

/// Begins a header.
pub(crate) fn put(bytes: &mut Vec<u8>, magic: &[u8; 8], format: u32) {
    bytes.extend_from_slice(magic);
    bytes.extend_from_slice(&format.to_le_bytes());
}

/// Reads the prelude of `path` and returns its format, one of `formats`.
pub(crate) fn take(
    path: &Path,
    reader: &mut BodyReader<'_>,
    magic: &[u8; 8],
    formats: RangeInclusive<u32>,
) -> Result<u32, Fault> {
    let damaged = || Fault::damaged(path, 0, Damage::Header);
    if reader.bytes(magic.len()) != Some(magic) {
        return Err(damaged());
    }
    let found = reader.u32().ok_or_else(damaged)?;
    if !formats.contains(&found) {
        return Err(Fault::Format { path: path.to_owned(), found, supported: *formats.end() });
    }
    Ok(found)
}

/// Checks the prelude, then the trailing checksum, and returns a reader of the fields between them.
pub(crate) fn fields<'b>(path: &Path, bytes: &'b [u8], magic: &[u8; 8], format: u32) -> Result<BodyReader<'b>, Fault> {
    take(path, &mut BodyReader(bytes), magic, format..=format)?;
    let fields = verified(bytes).and_then(|body| body.get(PRELUDE_BYTES..));
    fields.map(BodyReader).ok_or_else(|| Fault::damaged(path, 0, Damage::Header))
}

/// Appends the CRC32C of `bytes`.
pub(crate) fn with_checksum(mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
    bytes
}

/// Strips a trailing CRC32C; `None` on a mismatch.
pub(crate) fn verified(bytes: &[u8]) -> Option<&[u8]> {
    let (body, crc) = bytes.split_last_chunk::<4>()?;
    (crc32c::crc32c(body) == u32::from_le_bytes(*crc)).then_some(body)
}
