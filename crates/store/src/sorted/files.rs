//! The files of a [`SortedStore`] at one instant. They are immutable, so they can be verified and copied while the store changes.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use lsm_tree::Table;
use lsm_tree::checksum::ChecksummedWriter;
use tidegate_platform::{OpenMode, Vfs, VfsFile};

use crate::limits::{SORTED_CHUNK_BYTES, SORTED_MANIFEST_BYTES_MAX};

const CURRENT: &str = "current";
pub(super) const TABLES: &str = "tables";

/// The engine's list of the tables that make up a store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Manifest {
    /// The number and checksum of `content`.
    pub pointer: Vec<u8>,
    /// The list.
    pub content: Vec<u8>,
}

/// A manifest and its tables, which stay on disk while this lives.
pub struct SortedFiles {
    pub(super) vfs: Arc<dyn Vfs>,
    pub(super) manifest: Manifest,
    pub(super) tables: Vec<Table>,
}

/// A copy of a store that is being received. It can be opened after [`Self::finish`]; dropped before, it leaves nothing.
pub struct IncomingStore {
    vfs: Arc<dyn Vfs>,
    path: PathBuf,
    table: Option<Arc<dyn VfsFile>>,
    is_finished: bool,
}

fn damaged(path: &Path) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("{} is damaged", path.display()))
}

impl Manifest {
    /// Reads and verifies the manifest of the store in `path`. The engine does not verify it.
    pub(super) fn read(vfs: &dyn Vfs, path: &Path) -> io::Result<Self> {
        let pointer = vfs.read_bounded(&path.join(CURRENT), SORTED_MANIFEST_BYTES_MAX)?;
        let (number, checksum) = parse_pointer(&pointer).ok_or_else(|| damaged(&path.join(CURRENT)))?;
        let path = path.join(format!("v{number}"));
        let (content, mut hasher) = (vfs.read_bounded(&path, SORTED_MANIFEST_BYTES_MAX)?, ChecksummedWriter::new(io::sink()));
        hasher.write_all(&content)?;
        if hasher.checksum().into_u128() == checksum { Ok(Self { pointer, content }) } else { Err(damaged(&path)) }
    }

    pub(super) fn number(&self) -> Option<u64> {
        parse_pointer(&self.pointer).map(|(number, _)| number)
    }
}

fn parse_pointer(pointer: &[u8]) -> Option<(u64, u128)> {
    let (number, rest) = pointer.split_first_chunk()?;
    Some((u64::from_le_bytes(*number), u128::from_le_bytes(*rest.first_chunk()?)))
}

impl SortedFiles {
    /// The list of the tables.
    #[must_use]
    pub fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// The id and size of each table.
    pub fn tables(&self) -> io::Result<Vec<(u64, u64)>> {
        self.tables.iter().map(|table| Ok((table.id(), self.vfs.len(&table.path)?))).collect()
    }

    /// Up to [`SORTED_CHUNK_BYTES`] of a table; nothing past its end.
    pub fn chunk(&self, table: u64, offset: u64) -> io::Result<Vec<u8>> {
        let table = self.tables.iter().find(|it| it.id() == table).ok_or(io::ErrorKind::NotFound)?;
        let file = self.vfs.open(&table.path, OpenMode::Read)?;
        let rest = usize::try_from(file.len()?.saturating_sub(offset)).unwrap_or(usize::MAX);
        let mut bytes = vec![0; rest.min(SORTED_CHUNK_BYTES)];
        file.read_at(offset, &mut bytes).map(|()| bytes)
    }

    /// Compares the tables with their checksums, for as long as `is_wanted`. Damage is `InvalidData`.
    pub fn verify(&self, is_wanted: impl Fn() -> bool) -> io::Result<()> {
        self.tables.iter().take_while(|_| is_wanted()).try_for_each(|table| self.read_table(table, &mut |_, _| Ok(())))
    }

    /// Passes the tables to `sink` in chunks, each with its table and offset. Fails with `InvalidData` at the end of a damaged table.
    pub fn read(&self, mut sink: impl FnMut(u64, u64, &[u8]) -> io::Result<()>) -> io::Result<()> {
        self.tables.iter().try_for_each(|table| self.read_table(table, &mut |offset, chunk| sink(table.id(), offset, chunk)))
    }

    fn read_table(&self, table: &Table, sink: &mut impl FnMut(u64, &[u8]) -> io::Result<()>) -> io::Result<()> {
        let mut hasher = ChecksummedWriter::new(io::sink());
        for offset in (0..self.vfs.len(&table.path)?).step_by(SORTED_CHUNK_BYTES) {
            let chunk = self.chunk(table.id(), offset)?;
            hasher.write_all(&chunk)?;
            sink(offset, &chunk)?;
        }
        if hasher.checksum() == table.checksum() { Ok(()) } else { Err(damaged(&table.path)) }
    }
}

impl IncomingStore {
    /// Creates the directory, which must not exist.
    pub fn create(vfs: Arc<dyn Vfs>, path: &Path) -> io::Result<Self> {
        let incoming = Self { vfs, path: path.to_owned(), table: None, is_finished: false };
        incoming.vfs.create_dir_all(&path.join(TABLES)).map(|()| incoming)
    }

    /// Adds bytes to a table. Offset 0 begins the next one.
    pub fn write(&mut self, table: u64, offset: u64, bytes: &[u8]) -> io::Result<()> {
        if offset == 0 {
            self.sync_table()?;
            self.table = Some(self.vfs.open(&self.path.join(TABLES).join(table.to_string()), OpenMode::CreateNew)?);
        }
        self.table.as_ref().ok_or(io::ErrorKind::InvalidInput)?.write_at(offset, bytes)
    }

    /// Makes the tables durable, and then adds their manifest.
    pub fn finish(mut self, manifest: &Manifest) -> io::Result<()> {
        self.sync_table()?;
        self.vfs.sync_dir(&self.path.join(TABLES))?;
        let number = manifest.number().ok_or_else(|| damaged(&self.path.join(CURRENT)))?;
        self.vfs.replace(&self.path.join(format!("v{number}")), &manifest.content)?;
        self.vfs.replace(&self.path.join(CURRENT), &manifest.pointer)?;
        self.is_finished = true;
        Ok(())
    }

    fn sync_table(&mut self) -> io::Result<()> {
        self.table.take().map_or(Ok(()), |table| table.sync_data())
    }
}

impl Drop for IncomingStore {
    fn drop(&mut self) {
        if !self.is_finished {
            super::remove(&*self.vfs, &self.path);
        }
    }
}
