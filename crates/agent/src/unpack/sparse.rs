//! Expands a sparse file of a pax archive, which `bsdtar` writes by default and the tar library does not read.
//!
//! In format 1.0 the content begins with decimal lines, padded to a block: the number of data regions, then each offset and length.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, Read};
use std::ops::Range;
use std::path::Path;

use super::Error;
use crate::limits::SPARSE_REGIONS_MAX;

const BLOCK_BYTES: u64 = 512;
/// The digits of the largest number, and a line feed.
const LINE_BYTES_MAX: usize = 21;

/// Reads the file with its holes as zeros.
pub(super) struct Sparse<R> {
    data: R,
    /// The data regions that are not read completely, in order.
    regions: VecDeque<Range<u64>>,
    position: u64,
    size: u64,
}

impl<R: Read> Sparse<R> {
    /// Reads the map at the start of `data`.
    pub(super) fn new(name: &Path, pax: &BTreeMap<String, Vec<u8>>, mut data: R) -> Result<Self, Error> {
        let refused =
            || Error::Refused { name: name.display().to_string(), rule: "must be a valid sparse file of pax format 1.0" };
        let record = |key: &str| pax.get(key).and_then(|text| parse(text));
        let size = record("GNU.sparse.realsize").filter(|_| record("GNU.sparse.major") == Some(1)).ok_or_else(refused)?;
        let mut map_bytes = 0_u64;
        let mut number = || {
            let (mut line, mut byte) = (Vec::new(), [0]);
            while line.len() < LINE_BYTES_MAX && byte != *b"\n" {
                data.read_exact(&mut byte).map_err(Error::Unreadable)?;
                line.push(byte[0]);
            }
            map_bytes += line.len() as u64;
            line.strip_suffix(b"\n").and_then(parse).ok_or_else(refused)
        };
        let (count, mut regions, mut end) = (number()?, VecDeque::new(), 0);
        if count > SPARSE_REGIONS_MAX {
            return Err(Error::TooLarge);
        }
        for _ in 0..count {
            let start = number()?;
            end = start.checked_add(number()?).filter(|next| end <= start && *next <= size).ok_or_else(refused)?;
            regions.push_back(start..end);
        }
        let padding = map_bytes.next_multiple_of(BLOCK_BYTES) - map_bytes;
        io::copy(&mut (&mut data).take(padding), &mut io::sink()).map_err(Error::Unreadable)?;
        regions.retain(|region| !region.is_empty());
        Ok(Self { data, regions, position: 0, size })
    }
}

impl<R: Read> Read for Sparse<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let region = self.regions.front().cloned().unwrap_or(self.size..self.size);
        let is_hole = self.position < region.start;
        let left = if is_hole { region.start } else { region.end } - self.position;
        let count = usize::try_from(left).unwrap_or(usize::MAX).min(buffer.len());
        if is_hole {
            buffer[..count].fill(0);
        } else {
            self.data.read_exact(&mut buffer[..count])?;
        }
        self.position += count as u64;
        self.regions.pop_front_if(|region| region.end == self.position);
        Ok(count)
    }
}

fn parse(text: &[u8]) -> Option<u64> {
    str::from_utf8(text).ok()?.parse().ok()
}
