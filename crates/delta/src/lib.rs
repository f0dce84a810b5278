//! Binary deltas: a device builds the new version of a file from the old one.
//!
//! ```text
//! magic "TGDELTA\0", format u32
//! for each 8 MiB of the new file: length u32, and so many bytes: a Zstandard frame
//! ```
//!
//! Numbers are little endian. A frame's dictionary is the old file from 8 MiB before to 16 MiB after the frame's offset, so
//! memory use does not depend on file size. This crate does not verify the result: the caller checks its SHA-256.

use std::io::{self, Read, Seek, SeekFrom, Write};

use zstd::stream::{read, write};

const MAGIC: [u8; 8] = *b"TGDELTA\0";
/// The format that this build writes, and the only one that it reads.
const FORMAT: u32 = 1;
/// Bytes of the new file in one frame.
const SEGMENT_BYTES: u64 = 8 * 1024 * 1024;
/// How far the dictionary extends before and after the segment.
const REACH_BYTES: u64 = 8 * 1024 * 1024;
/// Log2 of the window size, which covers the entire dictionary.
const WINDOW_LOG: u32 = 25;
/// Largest frame: incompressible data grows slightly.
const FRAME_BYTES_MAX: u32 = 9 * 1024 * 1024;
/// Higher levels make uploads many times slower to save a few percent.
const LEVEL: i32 = 3;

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

/// The part of the old file that belongs to a segment of the new one.
fn dictionary(old: &mut (impl Read + Seek), segment: u64) -> io::Result<Vec<u8>> {
    let start = segment.saturating_mul(SEGMENT_BYTES);
    old.seek(SeekFrom::Start(start.saturating_sub(REACH_BYTES)))?;
    let mut bytes = Vec::new();
    old.take(start.min(REACH_BYTES) + SEGMENT_BYTES + REACH_BYTES).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Writes the delta from `old` to `new`. Calls `progress` after each segment with the bytes of `new` processed so far.
///
/// # Errors
/// A file cannot be read or written.
pub fn make(
    old: &mut (impl Read + Seek),
    new: &mut impl Read,
    out: &mut impl Write,
    mut progress: impl FnMut(u64),
) -> io::Result<()> {
    out.write_all(&MAGIC)?;
    out.write_all(&FORMAT.to_le_bytes())?;
    let (mut content, mut done) = (Vec::new(), 0);
    for segment in 0.. {
        content.clear();
        new.take(SEGMENT_BYTES).read_to_end(&mut content)?;
        if content.is_empty() {
            break;
        }
        let dictionary = dictionary(old, segment)?;
        let mut frame = write::Encoder::with_ref_prefix(Vec::new(), LEVEL, &dictionary)?;
        frame.window_log(WINDOW_LOG)?;
        frame.long_distance_matching(true)?;
        frame.set_pledged_src_size(Some(content.len() as u64))?;
        frame.write_all(&content)?;
        let frame = frame.finish()?;
        let length = u32::try_from(frame.len()).map_err(io::Error::other)?;
        out.write_all(&length.to_le_bytes())?;
        out.write_all(&frame)?;
        done += content.len() as u64;
        progress(done);
    }
    Ok(())
}

/// Writes the new file, of at most `bytes_max` bytes.
///
/// # Errors
/// The delta is invalid or I/O failed; discard the output.
pub fn apply(old: &mut (impl Read + Seek), delta: &mut impl Read, out: &mut impl Write, bytes_max: u64) -> Result<(), Error> {
    let mut head = [0; 12];
    delta.read_exact(&mut head).map_err(truncated)?;
    if head[..8] != MAGIC {
        return Err(Error::Invalid("not a delta file"));
    }
    if head[8..] != FORMAT.to_le_bytes() {
        return Err(Error::Invalid("unsupported delta format version"));
    }
    let mut left = bytes_max;
    for segment in 0.. {
        let mut length = Vec::with_capacity(4);
        delta.take(4).read_to_end(&mut length)?;
        let length = match <[u8; 4]>::try_from(length.as_slice()) {
            Ok(length) => u32::from_le_bytes(length),
            Err(_) if length.is_empty() => break,
            Err(_) => return Err(truncated(io::ErrorKind::UnexpectedEof.into())),
        };
        if length > FRAME_BYTES_MAX {
            return Err(Error::Invalid("a delta frame is too large"));
        }
        let mut frame = vec![0; length as usize];
        delta.read_exact(&mut frame).map_err(truncated)?;
        let dictionary = dictionary(old, segment)?;
        let mut decoder = read::Decoder::with_ref_prefix(frame.as_slice(), &dictionary)?;
        decoder.window_log_max(WINDOW_LOG)?;
        // Read one extra byte to detect an overrun.
        let mut content = Vec::new();
        let read = decoder.take(left.min(SEGMENT_BYTES) + 1).read_to_end(&mut content);
        read.map_err(|_| Error::Invalid("the delta is corrupt or has another base"))?;
        left = left.checked_sub(content.len() as u64).ok_or(Error::Invalid("the delta's output exceeds the expected size"))?;
        out.write_all(&content)?;
    }
    Ok(())
}

fn truncated(error: io::Error) -> Error {
    if error.kind() == io::ErrorKind::UnexpectedEof { Error::Invalid("the delta is truncated") } else { error.into() }
}
