//! The file format and file names of an archive.
//!
//! ```text
//! header   magic "TGARCHIV", format u32, cluster id 16 bytes, number of the first record u64, CRC32C u32 of all that
//! blocks   length of the body u32, CRC32C u32 of length and all that follows, number of the first record u64, records u32,
//!          time i64, body
//! ```
//!
//! Numbers are little endian. An open file is named `FIRST.open` and a sealed one `FIRST-END-TIME.sealed` (first record,
//! exclusive end, time of the last block), so the index can be built from the names. Beside them lie `FIRST.keys` (`keys`),
//! `FIRST.rewrite` during a rewrite, and `scrub` (`scrub_state`). Every build ignores names that it does not know.

use std::path::Path;

use bytes::Bytes;

use crate::fault::{Damage, Fault};
use crate::identity::ClusterId;
use crate::log::frame::BodyReader;
use crate::prelude::{self, PRELUDE_BYTES};

/// Consecutive records with one timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Block<B = Bytes> {
    /// Number of the first one.
    pub first: u64,
    /// How many.
    pub count: u32,
    /// Their time, in milliseconds since 1970.
    pub at_ms: i64,
    /// The records, opaque here.
    pub body: B,
}

impl<B> Block<B> {
    pub(super) fn with_body<T>(&self, body: T) -> Block<T> {
        Block { first: self.first, count: self.count, at_ms: self.at_ms, body }
    }
    /// Number after the last record.
    pub fn end(&self) -> u64 {
        self.first.saturating_add(self.count.into())
    }
}

const MAGIC: [u8; 8] = *b"TGARCHIV";
/// The format that this build writes, and the highest that it reads.
const FORMAT: u32 = 1;
/// Bytes of the header.
pub(super) const HEADER: usize = PRELUDE_BYTES + 16 + 8 + 4;
/// Bytes of a block before its body.
pub(super) const BLOCK_HEAD: usize = 4 + 4 + 8 + 4 + 8;

pub(super) fn encode_header(cluster: &ClusterId, first: u64) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(HEADER);
    prelude::put(&mut bytes, &MAGIC, FORMAT);
    bytes.extend_from_slice(&cluster.0);
    bytes.extend_from_slice(&first.to_le_bytes());
    prelude::with_checksum(bytes)
}

pub(super) fn check_header(path: &Path, bytes: &[u8], cluster: &ClusterId, first: u64) -> Result<(), Fault> {
    let mut reader = prelude::fields(path, bytes, &MAGIC, FORMAT)?;
    match (reader.array(), reader.u64()) {
        (Some(found), Some(found_first)) if found_first == first => {
            Fault::check_owner(path, "cluster", ClusterId(found), *cluster)
        }
        _ => Err(Fault::damaged(path, 0, Damage::Header)),
    }
}

/// Parses a block header: the block with the length of its body in place of the body, and its checksum.
pub(super) fn parse_head(bytes: &[u8]) -> Option<(Block<usize>, u32)> {
    let mut reader = BodyReader(bytes);
    let (body, crc) = (usize::try_from(reader.u32()?).ok()?, reader.u32()?);
    Some((Block { first: reader.u64()?, count: reader.u32()?, at_ms: reader.u64()?.cast_signed(), body }, crc))
}

/// The checksum over header and body.
pub(super) fn crc_of(block: &Block<&[u8]>) -> u32 {
    let len = u32::try_from(block.body.len()).unwrap_or(u32::MAX);
    let mut crc = crc32c::crc32c(&len.to_le_bytes());
    for part in [&block.first.to_le_bytes()[..], &block.count.to_le_bytes(), &block.at_ms.to_le_bytes(), block.body] {
        crc = crc32c::crc32c_append(crc, part);
    }
    crc
}

pub(super) fn encode_block(block: &Block<&[u8]>) -> Vec<u8> {
    let len = u32::try_from(block.body.len()).expect("bounded by ARCHIVE_BLOCK_BYTES_MAX");
    let mut bytes = Vec::with_capacity(BLOCK_HEAD + block.body.len());
    bytes.extend_from_slice(&len.to_le_bytes());
    bytes.extend_from_slice(&crc_of(block).to_le_bytes());
    bytes.extend_from_slice(&block.first.to_le_bytes());
    bytes.extend_from_slice(&block.count.to_le_bytes());
    bytes.extend_from_slice(&block.at_ms.to_le_bytes());
    bytes.extend_from_slice(block.body);
    bytes
}

pub(super) const KEYS_EXTENSION: &str = "keys";
pub(super) const TEMPORARY_EXTENSION: &str = "rewrite";
pub(super) const QUARANTINED_EXTENSION: &str = "damaged";

/// The first record of the file that a key file describes; `None` for other names.
pub(super) fn key_file_of(name: &str) -> Option<u64> {
    name.strip_suffix(KEYS_EXTENSION)?.strip_suffix('.')?.parse().ok()
}

/// Whether this names a quarantined file, or the copy of an interrupted rewrite.
pub(super) fn is_leftover(name: &str) -> bool {
    name.rsplit_once('.').is_some_and(|(_, extension)| [TEMPORARY_EXTENSION, QUARANTINED_EXTENSION].contains(&extension))
}

/// A parsed file name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Name {
    Open { first: u64 },
    Sealed { first: u64, end: u64, at_ms: i64 },
}

impl Name {
    /// `None` for unrelated files.
    pub(super) fn parse(name: &str) -> Option<Self> {
        if let Some(first) = name.strip_suffix(".open") {
            return Some(Self::Open { first: first.parse().ok()? });
        }
        let mut parts = name.strip_suffix(".sealed")?.split('-');
        let (first, end, at_ms) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
        (first < end && parts.next().is_none()).then_some(Self::Sealed { first, end, at_ms })
    }

    pub(super) fn first(self) -> u64 {
        match self {
            Self::Open { first } | Self::Sealed { first, .. } => first,
        }
    }
}

impl std::fmt::Display for Name {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Open { first } => write!(f, "{first:020}.open"),
            // Clamp a clock before 1970.
            Self::Sealed { first, end, at_ms } => write!(f, "{first:020}-{end:020}-{:015}.sealed", (*at_ms).max(0)),
        }
    }
}
