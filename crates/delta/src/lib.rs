//! Binary deltas: a device builds the new version of a file from the old one.
//!
//! A delta is the magic `TGDELTA\0`, a little-endian `u32` with its [`Format`], and one block for each 8 MiB of the new file. Applying
//! one needs at most 41 MiB of buffers, whatever the size of the files. This crate does not verify the result: the caller checks
//! its SHA-256.

mod aligned;
mod copies;
mod frame;
mod matcher;

use std::io::{self, Read, Seek, Write};

const MAGIC: [u8; 8] = *b"TGDELTA\0";
/// Bytes of the new file in one block.
const SEGMENT_BYTES: usize = 8 * 1024 * 1024;

/// The formats. This build reads and writes both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Format 1 finds content that has moved by at most 8 MiB. Every agent reads it.
    Aligned = 1,
    /// Format 2 finds content anywhere in the old file.
    Copies = 2,
}

impl Format {
    /// The name of a delta of the file `full`. Agents that read only format 1 ignore deltas whose name does not begin with `full`.
    #[must_use]
    pub fn name(self, full: &str, base_sha256: &str) -> String {
        format!("{}{full}.from-{}", self.prefix(), base_sha256.get(..12).unwrap_or(base_sha256))
    }

    /// The format of the delta `name`, if it is one of the file `full`.
    #[must_use]
    pub fn of_name(name: &str, full: &str) -> Option<Self> {
        let has_name = |format: &Self| name.strip_prefix(format.prefix()).is_some_and(|name| name.starts_with(full));
        [Self::Copies, Self::Aligned].into_iter().find(has_name)
    }

    fn prefix(self) -> &'static str {
        match self {
            Self::Aligned => "",
            Self::Copies => "_2.",
        }
    }
}

/// Why a delta cannot be applied.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file cannot be read or written.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// It is malformed, truncated, of a newer format, or for another base.
    #[error("{0}")]
    Invalid(&'static str),
}

const CORRUPT: Error = Error::Invalid("the delta is corrupt or has another base");

/// The old file.
pub trait Base: Read + Seek {}

impl<T: Read + Seek> Base for T {}

/// Writes the delta from `old` to `new`. Calls `progress` after each block with the bytes of `new` processed so far.
///
/// # Errors
/// A file cannot be read or written.
pub fn make(
    format: Format,
    old: &mut dyn Base,
    new: &mut dyn Read,
    out: &mut dyn Write,
    progress: &mut dyn FnMut(u64),
) -> io::Result<()> {
    out.write_all(&MAGIC)?;
    out.write_all(&(format as u32).to_le_bytes())?;
    let mut encoder = if format == Format::Copies { Some(copies::Encoder::new(old)?) } else { None };
    let (mut segment, mut done) = (Vec::new(), 0);
    loop {
        segment.clear();
        if new.take(SEGMENT_BYTES as u64).read_to_end(&mut segment)? == 0 {
            return Ok(());
        }
        match &mut encoder {
            Some(encoder) => encoder.write_block(old, &segment, out)?,
            None => aligned::write_block(old, done, &segment, out)?,
        }
        done += segment.len() as u64;
        progress(done);
    }
}

/// Writes the new file, of at most `bytes_max` bytes.
///
/// # Errors
/// The delta is invalid or I/O failed; discard the output.
pub fn apply(old: &mut dyn Base, delta: &mut dyn Read, out: &mut dyn Write, bytes_max: u64) -> Result<(), Error> {
    let mut head = [0; 12];
    delta.read_exact(&mut head).map_err(frame::truncated)?;
    let out = &mut Output { out, bytes_left: bytes_max };
    match head.strip_prefix(&MAGIC).ok_or(Error::Invalid("not a delta file"))? {
        [1, 0, 0, 0] => aligned::apply(old, delta, out),
        [2, 0, 0, 0] => copies::apply(old, delta, out),
        _ => Err(Error::Invalid("unsupported delta format version")),
    }
}

/// The new file, limited to its expected size.
struct Output<'a> {
    out: &'a mut dyn Write,
    bytes_left: u64,
}

impl Output<'_> {
    fn write(&mut self, bytes: &[u8]) -> Result<(), Error> {
        let left = self.bytes_left.checked_sub(bytes.len() as u64);
        self.bytes_left = left.ok_or(Error::Invalid("the delta's output exceeds the expected size"))?;
        Ok(self.out.write_all(bytes)?)
    }
}

/// Appends up to `length` bytes of the old file, from `start` on.
fn read_range(old: &mut dyn Base, start: u64, length: usize, into: &mut Vec<u8>) -> io::Result<()> {
    old.seek(io::SeekFrom::Start(start))?;
    into.reserve_exact(length);
    old.take(length as u64).read_to_end(into).map(drop)
}
