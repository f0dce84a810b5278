//! Reads and decompresses within the limits.

use std::io::{self, Read, Seek, SeekFrom};

use crate::Error;
use crate::limits::{PART_BYTES_MAX, READ_BYTES_MAX, TRAILER_BYTES_MAX, WINDOW_LOG_MAX};

/// A file of which only so much can be read, wherever the reader seeks.
pub(crate) struct Bounded<R>(io::Take<R>);

impl<R: Read> Bounded<R> {
    pub(crate) fn new(file: R) -> Self {
        Self(file.take(READ_BYTES_MAX))
    }
}

impl<R: Read> Read for Bounded<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.0.limit() == 0 {
            Err(io::Error::other("its metadata is not within the bytes that are read"))
        } else {
            self.0.read(buffer)
        }
    }
}

impl<R: Seek> Seek for Bounded<R> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.0.get_mut().seek(to)
    }
}

/// All of a part.
pub(crate) fn part(input: impl Read) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::new();
    input.take(PART_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > PART_BYTES_MAX { Err(Error::TooLarge) } else { Ok(bytes) }
}

/// Exactly so many bytes at an offset.
pub(crate) fn at(file: &mut (impl Read + Seek), offset: u64, length: u64) -> Result<Vec<u8>, Error> {
    file.seek(SeekFrom::Start(offset))?;
    let bytes = part(file.take(length))?;
    if bytes.len() as u64 == length { Ok(bytes) } else { Err(io::Error::from(io::ErrorKind::UnexpectedEof).into()) }
}

/// Checks the last bytes of the file, and rewinds it.
pub(crate) fn require_end(file: &mut (impl Read + Seek), is_complete: impl FnOnce(&[u8]) -> bool) -> Result<(), Error> {
    let size = file.seek(SeekFrom::End(0))?;
    let end = at(file, size.saturating_sub(TRAILER_BYTES_MAX), size.min(TRAILER_BYTES_MAX))?;
    file.rewind()?;
    if is_complete(&end) { Ok(()) } else { Err(Error::Truncated) }
}

/// Whether the bytes have this mark anywhere.
pub(crate) fn contains(bytes: &[u8], mark: &[u8]) -> bool {
    bytes.windows(mark.len()).rev().any(|window| window == mark)
}

/// Decompresses gzip, zlib, xz or zstd, told apart by their first bytes; `None` for anything else.
pub(crate) fn decompress(bytes: &[u8]) -> Option<Result<Vec<u8>, Error>> {
    Some(match bytes {
        [0x1f, 0x8b, ..] => part(flate2::read::GzDecoder::new(bytes)),
        [0xfd, b'7', b'z', b'X', b'Z', ..] => part(lzma_rust2::XzReader::new_mem_limit(bytes, false, 1 << (WINDOW_LOG_MAX - 10))),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => zstd(bytes),
        [method, flags, ..] if method & 0x0f == 8 && u16::from_be_bytes([*method, *flags]).is_multiple_of(31) => {
            part(flate2::read::ZlibDecoder::new(bytes))
        }
        _ => return None,
    })
}

fn zstd(bytes: &[u8]) -> Result<Vec<u8>, Error> {
    let mut decoder = zstd::stream::read::Decoder::with_buffer(bytes)?;
    decoder.window_log_max(WINDOW_LOG_MAX)?;
    part(decoder)
}

/// The text of a manifest, without a byte order mark.
pub(crate) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).trim_start_matches('\u{feff}').to_owned()
}
