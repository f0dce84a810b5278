//! Reads and verifies the body of snapshots and backups: length-delimited records, and a trailer with their count and hash.

use std::path::Path;

use crate::fault::{Damage, Fault};
use crate::files::OpenFile;
use crate::limits::{SNAPSHOT_BUFFER_BYTES, SNAPSHOT_RECORD_BYTES_MAX};
use crate::sha256::Sha256;
use crate::snapshot::format;

/// Buffered reading from an offset on.
#[derive(Debug)]
pub(crate) struct Source {
    file: OpenFile,
    len: u64,
    /// Offset in the file of the first byte of `buffer[at..]`.
    offset: u64,
    buffer: Vec<u8>,
    at: usize,
}

impl Source {
    /// Reads from `offset` up to `len`.
    pub(crate) fn new(file: OpenFile, offset: u64, len: u64) -> Self {
        Self { file, len, offset, buffer: Vec::new(), at: 0 }
    }

    fn damaged(&self, damage: Damage) -> Fault {
        Fault::damaged(&self.file.path, self.offset, damage)
    }

    /// The next `len` bytes.
    pub(crate) fn take(&mut self, len: usize) -> Result<&[u8], Fault> {
        if self.buffer.len() - self.at < len {
            self.refill(len)?;
        }
        let bytes = &self.buffer[self.at..self.at + len];
        self.at += len;
        self.offset += len as u64;
        Ok(bytes)
    }

    fn refill(&mut self, len: usize) -> Result<(), Fault> {
        let left = self.len - self.offset;
        if left < len as u64 {
            return Err(self.damaged(Damage::Short));
        }
        let want = left.min(len.max(SNAPSHOT_BUFFER_BYTES) as u64);
        self.buffer.resize(usize::try_from(want).expect("bounded by a record and the buffer"), 0);
        self.at = 0;
        self.file.read_at(self.offset, &mut self.buffer)
    }
}

/// Iterates over the records of a snapshot or backup with the header `H`. Count and hash are verified last, so use the records
/// only after iteration ends without an error.
#[derive(Debug)]
pub struct RecordReader<H> {
    header: H,
    source: Source,
    hash: Sha256,
    count: u64,
    is_ended: bool,
}

impl<H> RecordReader<H> {
    /// Reads a header: `fixed` bytes, and as many more as `rest` computes from those.
    pub(crate) fn after_header(
        file: OpenFile,
        fixed: usize,
        rest: fn(&Path, &[u8]) -> Result<usize, Fault>,
        decode: impl FnOnce(&Path, &[u8]) -> Result<H, Fault>,
    ) -> Result<Self, Fault> {
        let len = file.len()?;
        let mut source = Source::new(file, 0, len);
        let mut bytes = source.take(fixed)?.to_vec();
        let rest = rest(&source.file.path, &bytes)?;
        bytes.extend_from_slice(source.take(rest)?);
        let header = decode(&source.file.path, &bytes)?;
        Ok(Self { header, source, hash: Sha256::of(&bytes), count: 0, is_ended: false })
    }

    /// The file's metadata.
    #[must_use]
    pub fn header(&self) -> &H {
        &self.header
    }

    /// Verifies the remaining records and the trailer.
    pub fn verify(self) -> Result<H, Fault> {
        self.verify_with(&mut |_, _| {})
    }

    /// As [`RecordReader::verify`], with progress as in [`RecordReader::with_progress`].
    pub fn verify_with(mut self, progress: &mut dyn FnMut(u64, u64)) -> Result<H, Fault> {
        self.with_progress(progress).try_for_each(|record| record.map(drop))?;
        Ok(self.header)
    }

    /// The remaining records. `progress` receives the bytes read so far, and the length of the file.
    pub fn with_progress(&mut self, progress: &mut dyn FnMut(u64, u64)) -> impl Iterator<Item = Result<Vec<u8>, Fault>> {
        std::iter::from_fn(move || {
            progress(self.source.offset, self.source.len);
            self.next()
        })
    }

    fn read(&mut self) -> Result<Option<Vec<u8>>, Fault> {
        let record = self.count;
        let mark: [u8; 4] = self.source.take(4)?.try_into().expect("four bytes were requested");
        let len = u32::from_le_bytes(mark);
        if len == format::TRAILER {
            return self.trailer().map(|()| None);
        }
        if len > SNAPSHOT_RECORD_BYTES_MAX {
            return Err(self.source.damaged(Damage::Record { record }));
        }
        let crc: [u8; 4] = self.source.take(format::RECORD_HEAD - 4)?.try_into().expect("four bytes were requested");
        let payload = self.source.take(len as usize)?.to_vec();
        if format::record_crc(len, &payload) != u32::from_le_bytes(crc) {
            let offset = self.source.offset - payload.len() as u64 - format::RECORD_HEAD as u64;
            return Err(Fault::damaged(&self.source.file.path, offset, Damage::Record { record }));
        }
        self.hash.update(&mark);
        self.hash.update(&crc);
        self.hash.update(&payload);
        self.count += 1;
        Ok(Some(payload))
    }

    fn trailer(&mut self) -> Result<(), Fault> {
        let trailer = format::decode_trailer(self.source.take(format::TRAILER_BODY)?);
        let record = self.count;
        let (expected, hash) = trailer.ok_or_else(|| self.source.damaged(Damage::Record { record }))?;
        if expected != self.count {
            return Err(self.source.damaged(Damage::Count { expected, found: self.count }));
        }
        let found: [u8; 32] = self.hash.clone().finish();
        if found != hash || self.source.offset != self.source.len {
            return Err(self.source.damaged(Damage::Hash));
        }
        Ok(())
    }
}

impl<H> Iterator for RecordReader<H> {
    type Item = Result<Vec<u8>, Fault>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.is_ended {
            return None;
        }
        let item = self.read().transpose();
        self.is_ended = !matches!(item, Some(Ok(_)));
        item
    }
}
