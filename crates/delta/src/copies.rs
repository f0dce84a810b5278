//! Format 2: long matches are copied from the old file, and the rest is compressed against the parts of it that are most similar.
//!
//! ```text
//! block:    a control frame without a dictionary, and a frame with the literal bytes
//! control:  the number of pages, and for each the distance from the previous one;
//!           then for each step: literal bytes, copied bytes, and the shift of the copy
//! ```
//!
//! All numbers are LEB128. A shift is zigzag-encoded, and relative to the end of the block's previous copy plus the literal bytes.
//! The dictionary of the literals is the last 4 MiB of earlier literals, followed by the listed 16 KiB pages of the old file.

use std::io::{self, Read, Write};

use crate::matcher::{Matcher, PAGE_BYTES, PAGES_MAX};
use crate::{Base, CORRUPT, Error, Output, frame, read_range};

/// Earlier literals in the dictionary. Inserted content resembles itself more than the old file.
const HISTORY_BYTES: usize = 4 * 1024 * 1024;
/// Largest control frame. Its at most 16,385 steps need less than half of it.
const CONTROL_BYTES_MAX: usize = 1024 * 1024;
const COPY_BUFFER_BYTES: usize = 256 * 1024;
/// Only changed bytes are compressed, so the level can be higher than in format 1.
const LEVEL: i32 = 9;

/// Writes the blocks of one delta.
pub(crate) struct Encoder {
    matcher: Matcher,
    dictionary: Dictionary,
}

impl Encoder {
    pub(crate) fn new(old: &mut dyn Base) -> io::Result<Self> {
        Ok(Self { matcher: Matcher::new(old)?, dictionary: Dictionary::new() })
    }

    pub(crate) fn write_block(&mut self, old: &mut dyn Base, segment: &[u8], out: &mut dyn Write) -> io::Result<()> {
        let (copies, pages) = self.matcher.find(old, segment)?;
        let (mut control, mut literals) = (Vec::new(), Vec::new());
        put(&mut control, pages.len() as u64);
        for (previous, page) in std::iter::once(&0).chain(&pages).zip(&pages) {
            put(&mut control, page - previous);
        }
        let (mut done, mut old_end) = (0, 0_u64);
        for copy in copies {
            let literal = &segment[done..copy.start];
            let shift = copy.from.wrapping_sub(old_end + literal.len() as u64).cast_signed();
            for number in [literal.len() as u64, copy.length as u64, ((shift << 1) ^ (shift >> 63)).cast_unsigned()] {
                put(&mut control, number);
            }
            literals.extend(literal);
            (done, old_end) = (copy.start + copy.length, copy.from + copy.length as u64);
        }
        for number in [(segment.len() - done) as u64, 0, 0] {
            put(&mut control, number);
        }
        literals.extend(&segment[done..]);
        frame::write(&control, &[], LEVEL, out)?;
        frame::write(&literals, self.dictionary.with_pages(old, &pages)?, LEVEL, out)?;
        self.dictionary.remember(&literals);
        Ok(())
    }
}

pub(crate) fn apply(old: &mut dyn Base, delta: &mut dyn Read, out: &mut Output<'_>) -> Result<(), Error> {
    let (mut frames, mut dictionary, mut buffer) = (frame::Reader::new(), Dictionary::new(), Vec::new());
    while frames.advance(delta)? {
        let control = Some(frames.content(&[])?).filter(|control| control.len() <= CONTROL_BYTES_MAX).ok_or(CORRUPT)?.to_vec();
        let mut control = control.as_slice();
        let pages = take_pages(&mut control)?;
        if !frames.advance(delta)? {
            return Err(frame::truncated(io::ErrorKind::UnexpectedEof.into()));
        }
        let literals = frames.content(dictionary.with_pages(old, &pages)?)?;
        dictionary.remember(literals);
        let (mut literals, mut position) = (literals, 0_u64);
        while !control.is_empty() {
            let (literal, mut left, shift) = (take(&mut control)?, take(&mut control)?, take(&mut control)?);
            out.write(usize::try_from(literal).ok().and_then(|length| literals.split_off(..length)).ok_or(CORRUPT)?)?;
            position = position.wrapping_add(literal).wrapping_add((shift >> 1) ^ (shift & 1).wrapping_neg());
            while left > 0 {
                let length = left.min(COPY_BUFFER_BYTES as u64);
                buffer.clear();
                read_range(old, position, length as usize, &mut buffer)?;
                out.write(Some(&buffer).filter(|buffer| buffer.len() as u64 == length).ok_or(CORRUPT)?)?;
                (position, left) = (position + length, left - length);
            }
        }
    }
    Ok(())
}

/// Earlier literals, followed by the pages of the current block.
struct Dictionary {
    bytes: Vec<u8>,
    history_bytes: usize,
}

impl Dictionary {
    fn new() -> Self {
        Self { bytes: Vec::with_capacity(HISTORY_BYTES + PAGES_MAX * PAGE_BYTES), history_bytes: 0 }
    }

    fn with_pages(&mut self, old: &mut dyn Base, pages: &[u64]) -> io::Result<&[u8]> {
        for page in pages {
            read_range(old, page.saturating_mul(PAGE_BYTES as u64), PAGE_BYTES, &mut self.bytes)?;
        }
        Ok(&self.bytes)
    }

    /// Ends a block.
    fn remember(&mut self, literals: &[u8]) {
        let newest = &literals[literals.len().saturating_sub(HISTORY_BYTES)..];
        self.bytes.truncate(self.history_bytes);
        self.bytes.drain(..(self.history_bytes + newest.len()).saturating_sub(HISTORY_BYTES));
        self.bytes.extend(newest);
        self.history_bytes = self.bytes.len();
    }
}

fn take_pages(control: &mut &[u8]) -> Result<Vec<u64>, Error> {
    let (count, mut page) = (take(control)?, 0_u64);
    if count > PAGES_MAX as u64 {
        return Err(CORRUPT);
    }
    let next = |_| {
        page = page.checked_add(take(control)?).ok_or(CORRUPT)?;
        Ok(page)
    };
    (0..count).map(next).collect()
}

fn put(control: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        control.push(number as u8 | 0x80);
        number >>= 7;
    }
    control.push(number as u8);
}

fn take(control: &mut &[u8]) -> Result<u64, Error> {
    let mut number = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let byte = *control.split_off_first().ok_or(CORRUPT)?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(number);
        }
    }
    Err(CORRUPT)
}
