//! Finds the content of the new file in the old one.
//!
//! A rolling hash selects anchors by content, so equal content has the same anchors wherever it lies. Only the anchors of the old
//! file are held in memory.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::io::{self, SeekFrom};

use crate::{Base, read_range};

/// The unit in which the old file enters a dictionary.
pub(crate) const PAGE_BYTES: usize = 16 * 1024;
/// Pages in one dictionary.
pub(crate) const PAGES_MAX: usize = 1024;

/// Shorter matches are left to the compressor, which encodes them in fewer bytes.
const COPY_BYTES_MIN: usize = 512;
/// Log2 of the average distance between anchors, in files that have at most [`ANCHORS_MAX`] of them.
const SPACING_LOG_MIN: u32 = 7;
const ANCHORS_MAX: u64 = 3_000_000;
/// An anchor is a better sign of similar content than a position.
const ANCHOR_VOTES: u32 = 4;
const READ_BYTES_MAX: usize = 1024 * 1024;

/// A random number for each byte (SplitMix64). With a shift per byte, a hash depends on the last 64 bytes.
const GEAR: [u64; 256] = {
    let (mut table, mut byte) = ([0; 256], 0);
    while byte < 256 {
        let mut z = (byte as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        table[byte] = z ^ (z >> 31);
        byte += 1;
    }
    table
};

/// Bytes of a segment that equal bytes of the old file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Match {
    /// Offset in the segment.
    pub(crate) start: usize,
    /// Offset in the old file.
    pub(crate) from: u64,
    pub(crate) length: usize,
}

/// Matches the segments of one new file, in order.
pub(crate) struct Matcher {
    /// The offset after the first occurrence of each anchor.
    anchors: HashMap<u64, u64>,
    /// A hash up to this is an anchor.
    threshold: u64,
    old_bytes: u64,
    /// Where the old file continues if nothing has moved since the last copy.
    expected: u64,
    buffer: Vec<u8>,
}

impl Matcher {
    pub(crate) fn new(old: &mut dyn Base) -> io::Result<Self> {
        let old_bytes = old.seek(SeekFrom::End(0))?;
        let threshold = u64::MAX >> SPACING_LOG_MIN.max((old_bytes / ANCHORS_MAX).next_power_of_two().ilog2());
        let (mut anchors, mut buffer, mut hash) = (HashMap::new(), Vec::new(), 0);
        for start in (0..old_bytes).step_by(READ_BYTES_MAX) {
            buffer.clear();
            read_range(old, start, READ_BYTES_MAX, &mut buffer)?;
            for (end, byte) in (start + 1..).zip(&buffer) {
                hash = roll(hash, *byte);
                if hash <= threshold {
                    anchors.entry(hash).or_insert(end);
                }
            }
        }
        Ok(Self { anchors, threshold, old_bytes, expected: 0, buffer })
    }

    /// The long matches of the next segment in order, and the sorted pages of the old file that resemble the rest of it.
    pub(crate) fn find(&mut self, old: &mut dyn Base, segment: &[u8]) -> io::Result<(Vec<Match>, Vec<u64>)> {
        let (mut copies, mut votes) = (Vec::new(), BTreeMap::<u64, u32>::new());
        // `done` is the end of the last copy, and `compared` that of the last match of any length.
        let (mut done, mut compared, mut hash, mut at) = (0, 0, 0, 0);
        while at < segment.len() {
            hash = roll(hash, segment[at]);
            at += 1;
            if hash > self.threshold || at <= compared {
                continue;
            }
            let Some(anchor) = self.anchors.get(&hash).copied() else { continue };
            // Content that occurs several times most likely continues the last copy.
            let in_place = self.expected + (at - done) as u64;
            let mut found = self.extend(old, segment, done, at, in_place)?;
            if found.length < COPY_BYTES_MIN && anchor != in_place {
                found = self.extend(old, segment, done, at, anchor)?;
            }
            compared = found.start + found.length;
            if found.length < COPY_BYTES_MIN {
                let page = anchor / PAGE_BYTES as u64;
                for (page, count) in [(page.saturating_sub(1), 1), (page, ANCHOR_VOTES), (page + 1, 1)] {
                    *votes.entry(page).or_default() += count;
                }
                continue;
            }
            self.vote_for_replaced(found.start - done, &mut votes);
            (done, at, self.expected) = (compared, compared, found.from + found.length as u64);
            copies.push(found);
        }
        self.vote_for_replaced(segment.len() - done, &mut votes);
        self.expected += (segment.len() - done) as u64;
        let mut pages: Vec<u64> = votes.keys().copied().collect();
        pages.sort_by_key(|page| Reverse(votes[page]));
        pages.truncate(PAGES_MAX);
        pages.sort_unstable();
        Ok((copies, pages))
    }

    /// Votes for the pages that lay where `length` literal bytes lie now.
    fn vote_for_replaced(&self, length: usize, votes: &mut BTreeMap<u64, u32>) {
        let end = (self.expected + length as u64).min(self.old_bytes);
        if self.expected < end {
            for page in self.expected / PAGE_BYTES as u64..end.div_ceil(PAGE_BYTES as u64) {
                *votes.entry(page).or_default() += 1;
            }
        }
    }

    /// The match in `segment[floor..]` that aligns offset `at` with the offset `from` of the old file.
    fn extend(&mut self, old: &mut dyn Base, segment: &[u8], floor: usize, at: usize, from: u64) -> io::Result<Match> {
        let mut found = Match { start: at, from, length: 0 };
        if from > self.old_bytes {
            return Ok(found);
        }
        // Most matches are short, so reads start small.
        let sizes = || std::iter::successors(Some(COPY_BYTES_MIN), |size| Some((size * 4).min(READ_BYTES_MAX)));
        for size in sizes() {
            let wanted = size.min(found.start - floor).min(usize::try_from(found.from).unwrap_or(usize::MAX));
            let before = self.read(old, found.from - wanted as u64, wanted)?;
            let equal = before.iter().rev().zip(segment[..found.start].iter().rev()).take_while(|(a, b)| a == b).count();
            found = Match { start: found.start - equal, from: found.from - equal as u64, length: found.length + equal };
            if equal < size {
                break;
            }
        }
        for size in sizes() {
            let after = self.read(old, found.from + found.length as u64, size)?;
            let equal = after.iter().zip(&segment[found.start + found.length..]).take_while(|(a, b)| a == b).count();
            found.length += equal;
            if equal < size {
                break;
            }
        }
        Ok(found)
    }

    fn read(&mut self, old: &mut dyn Base, start: u64, length: usize) -> io::Result<&[u8]> {
        self.buffer.clear();
        read_range(old, start, length, &mut self.buffer)?;
        Ok(&self.buffer)
    }
}

fn roll(hash: u64, byte: u8) -> u64 {
    (hash << 1).wrapping_add(GEAR[usize::from(byte)])
}
