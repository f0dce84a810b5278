//! The disk copy: the last good catalog of an edge, so that a restart pulls changes and not everything.
//!
//! It proves no freshness: after loading it, an edge offers nothing until an upstream confirms it. The file is replaced
//! atomically (write, sync, rename, sync the directory).
//!
//! Format `copy/v1`: 8 magic bytes; `tidegate.edge.v1.FollowResponse` messages (header, records, trailer), each prefixed with a
//! 4-byte little-endian length; a zero length; the SHA-256 of all that. A file that fails its checksum or root hashes is renamed,
//! and the catalog is fetched again.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use prost::Message as _;
use sha2::{Digest as _, Sha256};
use tidegate_distribution::replica::{self, Replica, Step};
use tidegate_distribution::{FullSnapshot, Scope, VerifiedCatalog};
use tidegate_platform::{OpenMode, Vfs, VfsFile};
use tidegate_proto::edge::v1 as edge;

use crate::limits::{COPY_BYTES_MAX, COPY_RECORD_BYTES_MAX, COPY_WRITE_BYTES};

const MAGIC: &[u8; 8] = b"TGCOPY1\n";
pub(crate) const NAME: &str = "catalog.copy";
const TEMPORARY: &str = "catalog.copy.new";
const DAMAGED: &str = "catalog.copy.damaged";

/// Reads and writes the disk copy.
#[derive(Clone)]
pub struct DiskCopy {
    vfs: Arc<dyn Vfs>,
    directory: PathBuf,
}

/// Why a copy cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum CopyError {
    /// An I/O error.
    #[error("{} cannot be read or written", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The file is corrupt.
    #[error("{} is damaged: {what}", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        what: String,
    },
    /// The catalog failed verification.
    #[error("{} holds no catalog for this edge", path.display())]
    ReplicaError {
        /// The file.
        path: PathBuf,
        /// Why.
        source: replica::ReplicaError,
    },
}

impl DiskCopy {
    /// Creates `directory` if needed.
    ///
    /// # Errors
    /// The directory cannot be created.
    pub fn open(vfs: Arc<dyn Vfs>, directory: &Path) -> Result<Self, CopyError> {
        vfs.create_dir_all(directory).map_err(|source| CopyError::Io { path: directory.to_owned(), source })?;
        vfs.make_private(directory, &|name| name.starts_with(NAME) || name == "edge.lock");
        Ok(Self { vfs, directory: directory.to_owned() })
    }

    /// Loads the copy. The replica is empty if the file is missing or unusable; the second value then says why it is unusable. A
    /// corrupt file is renamed, an unreadable one stays.
    ///
    /// # Errors
    /// A corrupt file cannot be renamed.
    pub fn load(&self, scope: &Scope) -> Result<(Replica, Option<CopyError>), CopyError> {
        let path = self.directory.join(NAME);
        let failed = |source| CopyError::Io { path: path.clone(), source };
        if !self.vfs.exists(&path).map_err(failed)? {
            return Ok((Replica::new(scope.clone(), None), None));
        }
        match self.read(&path, scope) {
            Ok(replica) => Ok((replica, None)),
            Err(error @ CopyError::Io { .. }) => Ok((Replica::new(scope.clone(), None), Some(error))),
            Err(error) => {
                self.vfs.rename(&path, &self.directory.join(DAMAGED)).map_err(failed)?;
                self.vfs.sync_dir(&self.directory).map_err(failed)?;
                Ok((Replica::new(scope.clone(), None), Some(error)))
            }
        }
    }

    fn read(&self, path: &Path, scope: &Scope) -> Result<Replica, CopyError> {
        let failed = |source| CopyError::Io { path: path.to_owned(), source };
        let damaged = |what: String| CopyError::Damaged { path: path.to_owned(), what };
        let file = self.vfs.open(path, OpenMode::Read).map_err(failed)?;
        let len = file.len().map_err(failed)?;
        if len > COPY_BYTES_MAX {
            return Err(damaged(format!("{len} bytes must be <= {COPY_BYTES_MAX}")));
        }
        let mut reader = Reader { path, file: file.as_ref(), offset: 0, hash: Sha256::new() };
        if reader.take("its header", MAGIC.len())? != MAGIC {
            return Err(damaged("it lacks the header of format version 1".to_owned()));
        }
        let mut replica = Replica::new(scope.clone(), None);
        let mut is_complete = false;
        while let Some(record) = reader.record()? {
            let message = edge::FollowResponse::decode(&record[..]).map_err(|error| damaged(error.to_string()))?;
            let message = message.message.ok_or_else(|| damaged("a record has an unknown type".to_owned()))?;
            let step = replica.apply(message).map_err(|source| CopyError::ReplicaError { path: path.to_owned(), source })?;
            is_complete |= matches!(step, Step::Replaced);
        }
        reader.end(len)?;
        if is_complete { Ok(replica) } else { Err(damaged("it ends before the trailer".to_owned())) }
    }

    /// Replaces the copy durably.
    ///
    /// # Errors
    /// An I/O error. The previous copy remains.
    pub fn write(&self, verified: &VerifiedCatalog, scope: &Scope) -> Result<(), CopyError> {
        let (path, temporary) = (self.directory.join(NAME), self.directory.join(TEMPORARY));
        let failed = |source| CopyError::Io { path: path.clone(), source };
        self.fill(&temporary, verified, scope).map_err(|source| {
            // Free the disk space. If that fails, the next write removes the file.
            let _is_removed = self.vfs.remove_file(&temporary).is_ok();
            failed(source)
        })?;
        self.vfs.rename(&temporary, &path).map_err(failed)?;
        self.vfs.sync_dir(&self.directory).map_err(failed)
    }

    fn fill(&self, path: &Path, verified: &VerifiedCatalog, scope: &Scope) -> io::Result<()> {
        // Left over from a crash.
        if self.vfs.exists(path)? {
            self.vfs.remove_file(path)?;
        }
        let file = self.vfs.open(path, OpenMode::CreateNew)?;
        let mut writer = Writer { file: file.as_ref(), offset: 0, buffer: Vec::new(), hash: Sha256::new() };
        writer.put(MAGIC)?;
        for message in FullSnapshot::of(verified.cluster_id, verified.stamped(), scope) {
            let record = edge::FollowResponse { message: Some(message) }.encode_to_vec();
            let length = u32::try_from(record.len()).map_err(io::Error::other)?;
            writer.put(&length.to_le_bytes())?;
            writer.put(&record)?;
        }
        writer.put(&0_u32.to_le_bytes())?;
        writer.end()?;
        file.sync_data()
    }
}

struct Writer<'f> {
    file: &'f dyn VfsFile,
    offset: u64,
    buffer: Vec<u8>,
    hash: Sha256,
}

impl Writer<'_> {
    fn put(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.hash.update(bytes);
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= COPY_WRITE_BYTES { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.write_at(self.offset, &self.buffer)?;
        self.offset += self.buffer.len() as u64;
        self.buffer.clear();
        Ok(())
    }

    fn end(mut self) -> io::Result<()> {
        let hash = std::mem::take(&mut self.hash).finalize();
        self.buffer.extend_from_slice(&hash);
        self.flush()
    }
}

struct Reader<'f> {
    path: &'f Path,
    file: &'f dyn VfsFile,
    offset: u64,
    hash: Sha256,
}

impl Reader<'_> {
    fn damaged(&self, what: String) -> CopyError {
        CopyError::Damaged { path: self.path.to_owned(), what }
    }

    /// The next `len` bytes, which errors call `what`. Truncation counts as corruption, anything else as an I/O error.
    fn take(&mut self, what: &str, len: usize) -> Result<Vec<u8>, CopyError> {
        let mut bytes = vec![0; len];
        self.file.read_at(self.offset, &mut bytes).map_err(|source| match source.kind() {
            io::ErrorKind::UnexpectedEof => self.damaged(format!("{what} cannot be read: {source}")),
            _ => CopyError::Io { path: self.path.to_owned(), source },
        })?;
        self.offset += len as u64;
        self.hash.update(&bytes);
        Ok(bytes)
    }

    /// The next record; `None` at the end marker.
    fn record(&mut self) -> Result<Option<Vec<u8>>, CopyError> {
        let what = format!("the record at byte {}", self.offset);
        let length = self.take(&what, 4)?;
        let length = u32::from_le_bytes([length[0], length[1], length[2], length[3]]) as usize;
        if length > COPY_RECORD_BYTES_MAX {
            return Err(self.damaged(format!("{what} says {length} bytes, must be <= {COPY_RECORD_BYTES_MAX}")));
        }
        if length == 0 { Ok(None) } else { self.take(&what, length).map(Some) }
    }

    /// Verifies the checksum, which must end the file of `len` bytes.
    fn end(mut self, len: u64) -> Result<(), CopyError> {
        let hash = std::mem::take(&mut self.hash).finalize();
        let written = self.take("its hash", hash.len())?;
        if len != self.offset {
            return Err(self.damaged(format!("it has {len} bytes, must have {}", self.offset)));
        }
        if hash[..] == written[..] { Ok(()) } else { Err(self.damaged("its SHA-256 checksum does not match".to_owned())) }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests;
