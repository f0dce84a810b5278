//! Keeps the two ends of a stream, where all formats have their metadata.

use std::collections::VecDeque;
use std::io::{self, Read, Seek, SeekFrom};

use crate::limits::END_BYTES;

/// A file of which only the first and the last [`END_BYTES`] can be read.
#[derive(Default)]
pub struct Ends {
    head: Vec<u8>,
    tail: VecDeque<u8>,
    size: u64,
    position: u64,
}

impl Ends {
    /// Appends the next part of the file.
    pub fn push(&mut self, part: &[u8]) {
        let (head, rest) = part.split_at(part.len().min(END_BYTES - self.head.len()));
        self.head.extend(head);
        self.tail.extend(rest);
        self.tail.drain(..self.tail.len().saturating_sub(END_BYTES));
        self.size += part.len() as u64;
    }
}

impl Read for Ends {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut known = match self.position.checked_sub(self.size - self.tail.len() as u64) {
            Some(offset) => self.tail.make_contiguous().get(usize::try_from(offset).unwrap_or(usize::MAX)..).unwrap_or_default(),
            None if self.position < self.head.len() as u64 => &self.head[self.position as usize..],
            None => return Err(io::Error::other("its metadata is far from both ends")),
        };
        known.read(buffer).inspect(|count| self.position += *count as u64)
    }
}

impl Seek for Ends {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let position = match to {
            SeekFrom::Start(position) => Some(position),
            SeekFrom::End(offset) => self.size.checked_add_signed(offset),
            SeekFrom::Current(offset) => self.position.checked_add_signed(offset),
        };
        self.position = position.ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.position)
    }
}
