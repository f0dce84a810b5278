//! Reads one small file from the root directory of a SquashFS 4 image.

use std::io::{Read, Seek};

use crate::limits::PART_BYTES_MAX;
use crate::{Error, input};

const MALFORMED: Error = Error::Malformed("file system");
const METADATA_BLOCK_BYTES: u64 = 8192;
/// Marks the size of a block that is stored without compression.
const PLAIN_METADATA: u64 = 1 << 15;
const PLAIN_DATA: u64 = 1 << 24;
const NO_FRAGMENT: u64 = 0xffff_ffff;
const INODE_HEADER_BYTES: usize = 16;

/// A little-endian number.
fn number(bytes: &[u8], at: usize, length: usize) -> Result<u64, Error> {
    Ok(bytes.get(at..at + length).ok_or(MALFORMED)?.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte)))
}

pub(super) fn file_in_root(file: &mut (impl Read + Seek), name: &[u8]) -> Result<Vec<u8>, Error> {
    let head = input::at(file, 0, 96)?;
    let [root, inodes, directories, fragments] = [32, 64, 72, 80].map(|at| number(&head, at, 8).unwrap_or_default());
    let mut image = Image { file, block_bytes: number(&head, 12, 4)?.max(1), fragments };
    let root = (inodes.saturating_add(root >> 16), root & 0xffff);
    let (block, size, offset) = match image.inode_kind(root)? {
        1 => image.fields(root, [(0, 4), (8, 2), (10, 2)])?,
        8 => image.fields(root, [(8, 4), (4, 4), (18, 2)])?,
        _ => return Err(MALFORMED),
    }
    .into();
    // The size counts three bytes for the entries `.` and `..`, which are not stored.
    let listing = image.metadata((directories.saturating_add(block), offset), size.saturating_sub(3))?;
    let (block, offset) = find(&listing, name)?;
    image.content((inodes.saturating_add(block), offset))
}

/// The position of an entry's inode within the inode table.
fn find(listing: &[u8], name: &[u8]) -> Result<(u64, u64), Error> {
    let mut at = 0;
    while at < listing.len() {
        let (count, block) = (number(listing, at, 4)? + 1, number(listing, at + 4, 4)?);
        at += 12;
        for _ in 0..count {
            let end = at + 8 + number(listing, at + 6, 2)? as usize + 1;
            if listing.get(at + 8..end) == Some(name) {
                return Ok((block, number(listing, at, 2)?));
            }
            at = end;
        }
    }
    Err(Error::Malformed("manifest"))
}

struct Image<'f, F> {
    file: &'f mut F,
    block_bytes: u64,
    /// The position of the fragment table.
    fragments: u64,
}

impl<F: Read + Seek> Image<'_, F> {
    fn block(&mut self, at: u64, size: u64, plain: u64) -> Result<Vec<u8>, Error> {
        let stored = input::at(self.file, at, size & (plain - 1))?;
        if size & plain != 0 { Ok(stored) } else { input::decompress(&stored).ok_or(Error::Unsupported("compression"))? }
    }

    /// Bytes of a table, from an offset in the uncompressed block that begins at `at`.
    fn metadata(&mut self, (mut at, offset): (u64, u64), length: u64) -> Result<Vec<u8>, Error> {
        let end = Some(offset + length).filter(|end| *end <= PART_BYTES_MAX).ok_or(Error::TooLarge)?;
        let mut bytes = Vec::new();
        for _ in 0..end.div_ceil(METADATA_BLOCK_BYTES) {
            let size = number(&input::at(self.file, at, 2)?, 0, 2)?;
            let block = self.block(at.saturating_add(2), size, PLAIN_METADATA)?;
            bytes.extend(Some(block).filter(|block| block.len() as u64 <= METADATA_BLOCK_BYTES).ok_or(MALFORMED)?);
            at = at.saturating_add(2 + (size & (PLAIN_METADATA - 1)));
        }
        Ok(bytes.get(offset as usize..end as usize).ok_or(MALFORMED)?.to_vec())
    }

    fn inode_kind(&mut self, inode: (u64, u64)) -> Result<u64, Error> {
        number(&self.metadata(inode, 2)?, 0, 2)
    }

    /// The numbers at these offsets and of these lengths, after the header of an inode.
    fn fields<const N: usize>(&mut self, inode: (u64, u64), places: [(usize, usize); N]) -> Result<[u64; N], Error> {
        let end = INODE_HEADER_BYTES + places.iter().map(|(at, length)| at + length).max().unwrap_or(0);
        let bytes = self.metadata(inode, end as u64)?;
        Ok(places.map(|(at, length)| number(&bytes, INODE_HEADER_BYTES + at, length).unwrap_or_default()))
    }

    /// A manifest is smaller than a block, so it is either one block or part of a fragment.
    fn content(&mut self, inode: (u64, u64)) -> Result<Vec<u8>, Error> {
        let ([start, fragment, offset, size], sizes_at) = match self.inode_kind(inode)? {
            2 => (self.fields(inode, [(0, 4), (4, 4), (8, 4), (12, 4)])?, 16),
            9 => (self.fields(inode, [(0, 8), (28, 4), (32, 4), (8, 8)])?, 40),
            _ => return Err(MALFORMED),
        };
        if size >= self.block_bytes {
            return Err(Error::Unsupported("manifest of several blocks"));
        }
        let (start, stored, offset) = if fragment == NO_FRAGMENT {
            (start, self.fields(inode, [(sizes_at, 4)])?[0], 0)
        } else {
            let table = number(&input::at(self.file, self.fragments.saturating_add(fragment / 512 * 8), 8)?, 0, 8)?;
            let entry = self.metadata((table, fragment % 512 * 16), 16)?;
            (number(&entry, 0, 8)?, number(&entry, 8, 4)?, offset)
        };
        Ok(self.block(start, stored, PLAIN_DATA)?.get(offset as usize..(offset + size) as usize).ok_or(MALFORMED)?.to_vec())
    }
}
