//! Format 1: each block is one frame, whose dictionary is the old file from 8 MiB before to 16 MiB after the block's offset.

use std::io::{self, Read, Write};

use crate::{Base, Error, Output, SEGMENT_BYTES, frame, read_range};

/// How far the dictionary extends before and after the segment.
const REACH_BYTES: usize = 8 * 1024 * 1024;
/// Higher levels make uploads many times slower to save a few percent.
const LEVEL: i32 = 3;

pub(crate) fn write_block(old: &mut dyn Base, offset: u64, segment: &[u8], out: &mut dyn Write) -> io::Result<()> {
    let mut dictionary = Vec::new();
    read_dictionary(old, offset, &mut dictionary)?;
    frame::write(segment, &dictionary, LEVEL, out)
}

pub(crate) fn apply(old: &mut dyn Base, delta: &mut dyn Read, out: &mut Output<'_>) -> Result<(), Error> {
    let (mut frames, mut offset) = (frame::Reader::new(), 0);
    let mut dictionary = Vec::with_capacity(SEGMENT_BYTES + 2 * REACH_BYTES);
    while frames.advance(delta)? {
        read_dictionary(old, offset, &mut dictionary)?;
        out.write(frames.content(&dictionary)?)?;
        offset += SEGMENT_BYTES as u64;
    }
    Ok(())
}

fn read_dictionary(old: &mut dyn Base, offset: u64, dictionary: &mut Vec<u8>) -> io::Result<()> {
    let start = offset.saturating_sub(REACH_BYTES as u64);
    dictionary.clear();
    read_range(old, start, (offset - start) as usize + SEGMENT_BYTES + REACH_BYTES, dictionary)
}
