//! The file seam: all stored data goes through [`Vfs`] and [`VfsFile`].
//!
//! Synchronous on purpose: callers run on a dedicated thread in production, and inline in the simulation.
//! Nothing here knows what is stored. The contract is the weakest one that real file systems keep across a power loss,
//! so that code that is correct under it is correct on all of them:
//! - bytes written with [`VfsFile::write_at`] survive only after [`VfsFile::sync_data`] returned `Ok`;
//! - a creation, rename or removal is durable only after [`Vfs::sync_dir`] on its directory;
//! - after a failed sync nothing is known about the bytes it covered, and calling it again proves nothing.
//!
//! Stored data includes salts and token hashes, so files and directories are owner-only, whatever the `umask`.
//!
//! Start with [`Vfs`]; [`StdVfs`] is the real file system. The store's test support has one that simulates power loss.

mod private;
mod std_vfs;

use std::fmt::Debug;
use std::io;
use std::path::Path;
use std::sync::Arc;

pub use std_vfs::StdVfs;

/// Whether [`Vfs::open`] requires or creates the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// Must exist; only read.
    Read,
    /// Must exist; read and written.
    Write,
    /// Must not exist; read and written. The name is durable after [`Vfs::sync_dir`] on its directory.
    CreateNew,
}

/// A file system.
///
/// Errors are those of the operating system: `NotFound` for a missing path, `AlreadyExists` for
/// [`OpenMode::CreateNew`] on an existing file, `StorageFull` when no space is left.
pub trait Vfs: Send + Sync + Debug + 'static {
    /// Creates `path` and its missing ancestors. Each new directory is durable only after [`Vfs::sync_dir`] on its parent.
    fn create_dir_all(&self, path: &Path) -> io::Result<()>;
    /// The names (not paths) of all entries, sorted bytewise. Non-UTF-8 names, which are never ours, are converted lossily.
    fn read_dir(&self, path: &Path) -> io::Result<Vec<String>>;
    /// Opens a file.
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn VfsFile>>;
    /// Reads an entire file. `FileTooLarge` if it exceeds `bytes_max`.
    fn read_bounded(&self, path: &Path, bytes_max: u64) -> io::Result<Vec<u8>> {
        let file = self.open(path, OpenMode::Read)?;
        let len = file.len()?;
        if len > bytes_max {
            return Err(io::Error::new(
                io::ErrorKind::FileTooLarge,
                format!("the file has {len} bytes, must have <= {bytes_max}"),
            ));
        }
        let mut content = vec![0; usize::try_from(len).map_err(io::Error::other)?];
        file.read_at(0, &mut content)?;
        Ok(content)
    }
    /// Whether a file or directory exists.
    fn exists(&self, path: &Path) -> io::Result<bool>;
    /// Length of a file, in bytes.
    fn len(&self, path: &Path) -> io::Result<u64>;
    /// Renames a file or directory, atomically replacing an existing file.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Removes a file. Open handles stay valid.
    fn remove_file(&self, path: &Path) -> io::Result<()>;
    /// Removes a directory recursively.
    fn remove_dir_all(&self, path: &Path) -> io::Result<()>;
    /// Makes the entries of a directory durable.
    fn sync_dir(&self, path: &Path) -> io::Result<()>;

    /// Creates or replaces a file, atomically and durably.
    fn replace(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        let temporary = path.with_added_extension("new");
        if self.exists(&temporary)? {
            self.remove_file(&temporary)?;
        }
        let file = self.open(&temporary, OpenMode::CreateNew)?;
        file.write_at(0, content)?;
        file.sync_data()?;
        self.rename(&temporary, path)?;
        self.sync_dir(path.parent().filter(|parent| *parent != Path::new("")).unwrap_or(Path::new(".")))
    }

    /// Reads a text file of at most `bytes_max` bytes, in UTF-8 or UTF-16.
    fn read_text(&self, path: &Path, bytes_max: u64) -> io::Result<String> {
        crate::text::decode(&self.read_bounded(path, bytes_max)?)
            .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "not UTF-8 text"))
    }

    /// Removes group and other permissions, recursively, from the entries for which `is_ours`, and from `dir` itself if it has no
    /// others. Best effort; skips files of other users.
    fn make_private(&self, dir: &Path, is_ours: &dyn Fn(&str) -> bool) {
        let _ = (dir, is_ours);
    }
}

/// One open file. Reads and writes name their offset, so that a handle can be shared.
pub trait VfsFile: Send + Sync + Debug + 'static {
    /// Fills `out` from `offset`; `UnexpectedEof` if the file ends before.
    fn read_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()>;
    /// Writes all of `data` at `offset`, growing the file if needed. Durable only after [`VfsFile::sync_data`].
    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()>;
    /// Truncates the file, or extends it with zeros.
    fn set_len(&self, len: u64) -> io::Result<()>;
    /// Reserves blocks for the first `len` bytes, so that writing them cannot run out of space later, and grows the file
    /// to at least that length. `StorageFull` if there are not enough. On a copy-on-write file system this holds only for an
    /// empty file, and only if copy-on-write can be disabled for it.
    fn allocate(&self, len: u64) -> io::Result<()>;
    /// Makes written bytes and the length durable.
    fn sync_data(&self) -> io::Result<()>;
    /// Length, in bytes.
    fn len(&self) -> io::Result<u64>;
    /// Whether the file has no bytes.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
    /// Takes the exclusive advisory lock of this file, held until the last handle is dropped or the process ends.
    /// `false` if another handle holds it.
    fn try_lock(&self) -> io::Result<bool>;
}
