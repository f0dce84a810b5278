//! The key file of a sealed archive file: which of its blocks have records with a key. It is derived data.
//!
//! ```text
//! header    magic "TGARCKEY", format u32; of the archive file: first record u64, end u64, length u64;
//!           for each of 256 buckets: entries up to its end u32, CRC32C u32 of its entries; CRC32C u32 of all that
//! entries   ascending u64: CRC32C of the name (32 bits), low byte of the CRC32C of the group (8), offset of the block (24)
//! ```
//!
//! Numbers are little endian. An entry's top byte is its bucket, so a lookup takes two small reads and no resident memory.

use bytes::Bytes;

use crate::fault::{Damage, Fault};
use crate::files::OpenFile;
use crate::limits::ARCHIVE_FILE_BYTES_MAX;
use crate::prelude::{self, PRELUDE_BYTES};

const MAGIC: [u8; 8] = *b"TGARCKEY";
const FORMAT: u32 = 1;
const BUCKETS: usize = 256;
const HEADER: usize = PRELUDE_BYTES + 3 * 8 + BUCKETS * 8 + 4;
const ENTRY_BYTES: usize = 8;
const OFFSET_BITS: u32 = 24;
const OFFSET_MASK: u64 = (1 << OFFSET_BITS) - 1;
const _: () = assert!(ARCHIVE_FILE_BYTES_MAX <= 1 << OFFSET_BITS, "every block begins at an offset that fits an entry");

/// The hashed key of a record: a name within a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Key(u64);

/// Returns the keys of the records in a block's body.
pub type KeysOf = fn(&Bytes) -> Vec<Key>;

/// The keys to search for. Hashes collide, so it can match other keys too.
#[derive(Clone, Copy, Debug)]
pub struct KeyQuery {
    key: Key,
    mask: u64,
}

/// First record, end and length of an archive file. They tell its versions apart, because a rewrite shortens it.
pub(super) type Extent = [u64; 3];

/// A key, and the offset of a block that contains it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Entry(u64);

impl Key {
    /// Hashes a key.
    #[must_use]
    pub fn new(name: &[u8], group: &[u8]) -> Self {
        Self((u64::from(crc32c::crc32c(name)) << 32) | (u64::from(crc32c::crc32c(group) & 0xff) << OFFSET_BITS))
    }
}

impl KeyQuery {
    /// Matches a name in one group, or in all groups.
    #[must_use]
    pub fn new(name: &[u8], group: Option<&[u8]>) -> Self {
        let mask = if group.is_some() { !OFFSET_MASK } else { u64::MAX << 32 };
        Self { key: Key::new(name, group.unwrap_or_default()), mask }
    }

    /// The offsets of the matching entries, ascending and distinct.
    pub(super) fn offsets(self, entries: impl Iterator<Item = Entry>) -> Vec<u64> {
        let matching = entries.filter(|entry| (entry.0 ^ self.key.0) & self.mask == 0);
        let mut offsets: Vec<u64> = matching.map(|entry| entry.0 & OFFSET_MASK).collect();
        offsets.sort_unstable();
        offsets.dedup();
        offsets
    }
}

impl Entry {
    /// The entries of the block at `offset`.
    pub(super) fn of_block(keys: Vec<Key>, offset: u64) -> impl Iterator<Item = Self> {
        keys.into_iter().map(move |key| Self(key.0 | (offset & OFFSET_MASK)))
    }
}

fn bucket_of(bits: u64) -> usize {
    bits.to_be_bytes()[0].into()
}

pub(super) fn encode(extent: Extent, mut entries: Vec<Entry>) -> Vec<u8> {
    entries.sort_unstable();
    entries.dedup();
    let body: Vec<u8> = entries.iter().flat_map(|entry| entry.0.to_le_bytes()).collect();
    let mut bytes = Vec::with_capacity(HEADER + body.len());
    prelude::put(&mut bytes, &MAGIC, FORMAT);
    bytes.extend(extent.into_iter().flat_map(u64::to_le_bytes));
    let mut begin = 0;
    for bucket in 0..BUCKETS {
        let end = entries.partition_point(|entry| bucket_of(entry.0) <= bucket);
        bytes.extend(u32::try_from(end).expect("a file has fewer keys than bytes").to_le_bytes());
        bytes.extend(crc32c::crc32c(&body[begin * ENTRY_BYTES..end * ENTRY_BYTES]).to_le_bytes());
        begin = end;
    }
    let mut bytes = prelude::with_checksum(bytes);
    bytes.extend(body);
    bytes
}

/// The offsets of the blocks that match. Fails if the key file is corrupt, or describes another version of the archive file.
pub(super) fn lookup(file: &OpenFile, extent @ [_, _, len]: Extent, query: KeyQuery) -> Result<Vec<u64>, Fault> {
    let damaged = |damage| Fault::damaged(&file.path, 0, damage);
    let mut header = [0; HEADER];
    file.read_at(0, &mut header)?;
    let mut fields = prelude::fields(&file.path, &header, &MAGIC, FORMAT)?;
    if [fields.u64(), fields.u64(), fields.u64()] != extent.map(Some) {
        return Err(damaged(Damage::Header));
    }
    let (mut begin, mut end, mut crc) = (0, 0, 0);
    for _ in 0..=bucket_of(query.key.0) {
        begin = end;
        (end, crc) = fields.u32().zip(fields.u32()).ok_or_else(|| damaged(Damage::Header))?;
    }
    if begin > end || u64::from(end) > len {
        return Err(damaged(Damage::Header));
    }
    let mut bucket = vec![0; (end - begin) as usize * ENTRY_BYTES];
    file.read_at(HEADER as u64 + u64::from(begin) * ENTRY_BYTES as u64, &mut bucket)?;
    if crc32c::crc32c(&bucket) != crc {
        return Err(damaged(Damage::Hash));
    }
    Ok(query.offsets(bucket.as_chunks::<ENTRY_BYTES>().0.iter().map(|entry| Entry(u64::from_le_bytes(*entry)))))
}
