//! A Zstandard frame with a dictionary, after its length as a little-endian `u32`.

use std::io::{self, Read, Write};

use zstd::stream::write::Encoder;
use zstd::zstd_safe::DCtx;

use crate::{CORRUPT, Error, SEGMENT_BYTES};

/// Log2 of the window size, which covers the dictionary and the content.
const WINDOW_LOG: u32 = 25;
/// Largest frame: incompressible data grows slightly.
const FRAME_BYTES_MAX: usize = 9 * 1024 * 1024;

pub(crate) fn write(content: &[u8], dictionary: &[u8], level: i32, out: &mut dyn Write) -> io::Result<()> {
    let mut frame = Encoder::with_ref_prefix(Vec::new(), level, dictionary)?;
    frame.window_log(WINDOW_LOG)?;
    frame.long_distance_matching(true)?;
    frame.set_pledged_src_size(Some(content.len() as u64))?;
    frame.write_all(content)?;
    let frame = frame.finish()?;
    out.write_all(&u32::try_from(frame.len()).map_err(io::Error::other)?.to_le_bytes())?;
    out.write_all(&frame)
}

/// Reads frames. It reuses its buffers and decompresses in one step, which needs no window besides them.
pub(crate) struct Reader {
    frame: Vec<u8>,
    content: Vec<u8>,
}

impl Reader {
    pub(crate) fn new() -> Self {
        Self { frame: Vec::with_capacity(FRAME_BYTES_MAX), content: Vec::with_capacity(SEGMENT_BYTES) }
    }

    /// Reads the next frame; `false` at the end of the delta.
    pub(crate) fn advance(&mut self, delta: &mut dyn Read) -> Result<bool, Error> {
        let mut length = [0; 4];
        if delta.read(&mut length[..1])? == 0 {
            return Ok(false);
        }
        delta.read_exact(&mut length[1..]).map_err(truncated)?;
        let length = u32::from_le_bytes(length) as usize;
        if length > FRAME_BYTES_MAX {
            return Err(Error::Invalid("a delta frame is too large"));
        }
        self.frame.resize(length, 0);
        delta.read_exact(&mut self.frame).map_err(truncated)?;
        Ok(true)
    }

    /// Decompresses the current frame.
    pub(crate) fn content(&mut self, dictionary: &[u8]) -> Result<&[u8], Error> {
        let mut context = DCtx::create();
        context.ref_prefix(dictionary).map_err(|_| CORRUPT)?;
        self.content.clear();
        context.decompress(&mut self.content, &self.frame).map_err(|_| CORRUPT)?;
        Ok(&self.content)
    }
}

pub(crate) fn truncated(error: io::Error) -> Error {
    if error.kind() == io::ErrorKind::UnexpectedEof { Error::Invalid("the delta is truncated") } else { error.into() }
}
