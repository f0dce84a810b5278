//! The piece list of a file.
//!
//! ```text
//! magic "TGPIECES", format u32, SHA-256 of the file 32 bytes, its size u64, bytes of a piece u32, SHA-256 of each piece 32 bytes,
//! CRC32C u32 of all that
//! ```
//!
//! Numbers are little endian. All pieces have the same length but for the last one.

use std::path::Path;

use super::ContentId;
use crate::fault::{Damage, Fault};
use crate::prelude::{self, PRELUDE_BYTES};

const MAGIC: [u8; 8] = *b"TGPIECES";
/// The format that this build writes, and the highest that it reads.
const FORMAT: u32 = 1;
const HEAD_BYTES: usize = PRELUDE_BYTES + 32 + 8 + 4;

/// The pieces of one file, in their order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PieceList {
    file: ContentId,
    size: u64,
    /// Invariant: non-zero, and `pieces.len()` is `size.div_ceil(piece_bytes)`.
    piece_bytes: u32,
    pieces: Vec<ContentId>,
}

impl PieceList {
    /// `None` unless the number of pieces matches the size.
    #[must_use]
    pub fn new(file: ContentId, size: u64, piece_bytes: u32, pieces: Vec<ContentId>) -> Option<Self> {
        let is_complete = piece_bytes > 0 && size > 0 && size.div_ceil(piece_bytes.into()) == pieces.len() as u64;
        is_complete.then_some(Self { file, size, piece_bytes, pieces })
    }

    /// Like [`PieceList::new`], from concatenated piece ids.
    #[must_use]
    pub fn from_ids(file: ContentId, size: u64, piece_bytes: u32, ids: &[u8]) -> Option<Self> {
        let (pieces, rest) = ids.as_chunks::<32>();
        if rest.is_empty() { Self::new(file, size, piece_bytes, pieces.iter().copied().map(ContentId).collect()) } else { None }
    }

    /// The concatenated piece ids.
    #[must_use]
    pub fn ids(&self) -> Vec<u8> {
        self.pieces.iter().flat_map(|piece| piece.0).collect()
    }

    /// The file.
    #[must_use]
    pub fn file(&self) -> ContentId {
        self.file
    }

    /// Its size in bytes, never 0.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Bytes of each piece but the last one.
    #[must_use]
    pub fn piece_bytes(&self) -> u32 {
        self.piece_bytes
    }

    /// The pieces.
    #[must_use]
    pub fn pieces(&self) -> &[ContentId] {
        &self.pieces
    }

    /// Bytes of a piece, by its number.
    #[must_use]
    pub fn piece_len(&self, number: u32) -> u64 {
        let begin = u64::from(number) * u64::from(self.piece_bytes);
        self.size.saturating_sub(begin).min(self.piece_bytes.into())
    }

    /// Maps a file offset to a piece number and an offset within it.
    #[must_use]
    pub fn locate(&self, position: u64) -> (u32, u64) {
        let bytes = u64::from(self.piece_bytes);
        (u32::try_from(position / bytes).unwrap_or(u32::MAX), position % bytes)
    }

    /// The disk and wire encoding.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(HEAD_BYTES + self.pieces.len() * 32 + 4);
        prelude::put(&mut bytes, &MAGIC, FORMAT);
        bytes.extend_from_slice(&self.file.0);
        bytes.extend_from_slice(&self.size.to_le_bytes());
        bytes.extend_from_slice(&self.piece_bytes.to_le_bytes());
        bytes.extend(self.ids());
        prelude::with_checksum(bytes)
    }

    /// Decodes a list; `path` is for error messages.
    ///
    /// # Errors
    /// The format is newer, or the data is corrupt.
    pub fn decode(path: &Path, bytes: &[u8]) -> Result<Self, Fault> {
        let mut reader = prelude::fields(path, bytes, &MAGIC, FORMAT)?;
        let mut list = || Self::from_ids(ContentId(reader.array()?), reader.u64()?, reader.u32()?, reader.0);
        list().ok_or_else(|| Fault::damaged(path, 0, Damage::Header))
    }
}
