//! The real file system, over `std` and, for what `std` lacks, `rustix`.

use std::fs::{DirBuilder, File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, FileExt, OpenOptionsExt as _};
use std::path::Path;
use std::sync::Arc;

use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;

use super::private::{DIR_MODE, FILE_MODE, make_private};
use super::{OpenMode, Vfs, VfsFile};

/// The machine's file system.
#[derive(Clone, Copy, Debug, Default)]
pub struct StdVfs;

#[derive(Debug)]
struct StdFile(File);

impl StdVfs {
    /// Disables copy-on-write for an empty file, so that overwriting needs no new disk space.
    pub fn write_in_place(&self, file: &File) {
        #[cfg(target_os = "linux")]
        if let Ok(flags) = rustix::fs::ioctl_getflags(file) {
            // Most file systems have no such flag.
            let _is_taken = rustix::fs::ioctl_setflags(file, flags | rustix::fs::IFlags::NOCOW).is_ok();
        }
        #[cfg(not(target_os = "linux"))]
        let _ = file;
    }

    /// Reserves disk space without growing the file. Does nothing where that is unsupported.
    ///
    /// # Errors
    /// `StorageFull`, or another I/O error.
    pub fn reserve(&self, file: &File, offset: u64, bytes: u64) -> io::Result<()> {
        match fallocate(file, FallocateFlags::KEEP_SIZE, offset, bytes) {
            Ok(()) | Err(Errno::OPNOTSUPP) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}

impl Vfs for StdVfs {
    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(DIR_MODE).create(path)
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in std::fs::read_dir(path)? {
            names.push(entry?.file_name().to_string_lossy().into_owned());
        }
        names.sort_unstable();
        Ok(names)
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn VfsFile>> {
        let mut options = OpenOptions::new();
        options.read(true).write(mode != OpenMode::Read).create_new(mode == OpenMode::CreateNew).mode(FILE_MODE);
        Ok(Arc::new(StdFile(options.open(path)?)))
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        path.try_exists()
    }

    fn len(&self, path: &Path) -> io::Result<u64> {
        Ok(std::fs::metadata(path)?.len())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        std::fs::rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        std::fs::remove_file(path)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        std::fs::remove_dir_all(path)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        File::open(path)?.sync_all()
    }

    fn make_private(&self, dir: &Path, is_ours: &dyn Fn(&str) -> bool) {
        make_private(dir, is_ours);
    }
}

impl VfsFile for StdFile {
    fn read_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.0.read_exact_at(out, offset)
    }

    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.0.write_all_at(data, offset)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        if self.0.metadata()?.len() == 0 {
            StdVfs.write_in_place(&self.0);
        }
        match fallocate(&self.0, FallocateFlags::empty(), 0, len) {
            Ok(()) => Ok(()),
            // NFS and older overlayfs cannot reserve. The caller then sees a full disk when it writes.
            Err(Errno::OPNOTSUPP) => {
                if self.0.metadata()?.len() < len {
                    self.0.set_len(len)?;
                }
                Ok(())
            }
            Err(error) => Err(error.into()),
        }
    }

    fn sync_data(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn try_lock(&self) -> io::Result<bool> {
        match self.0.try_lock() {
            Ok(()) => Ok(true),
            Err(TryLockError::WouldBlock) => Ok(false),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn files_keep_what_was_written_and_names_come_sorted() {
        let temp = tempfile::tempdir().unwrap();
        let vfs = StdVfs;
        let dir = temp.path().join("a/b");
        vfs.create_dir_all(&dir).unwrap();
        for name in ["z", "m", "a"] {
            let file = vfs.open(&dir.join(name), OpenMode::CreateNew).unwrap();
            file.write_at(3, name.as_bytes()).unwrap();
            file.sync_data().unwrap();
            assert_eq!(file.len().unwrap(), 4);
        }
        vfs.sync_dir(&dir).unwrap();
        assert_eq!(vfs.read_dir(&dir).unwrap(), ["a", "m", "z"]);

        let mut bytes = [9; 4];
        vfs.open(&dir.join("m"), OpenMode::Read).unwrap().read_at(0, &mut bytes).unwrap();
        assert_eq!(&bytes, b"\0\0\0m");

        vfs.rename(&dir.join("m"), &dir.join("a")).unwrap();
        assert_eq!(vfs.read_dir(&dir).unwrap(), ["a", "z"]);
        assert_eq!(vfs.len(&dir.join("a")).unwrap(), 4);
        assert_eq!(vfs.read_bounded(&dir.join("a"), 4).unwrap(), bytes);
        assert_eq!(vfs.read_bounded(&dir.join("a"), 3).unwrap_err().kind(), io::ErrorKind::FileTooLarge);
        vfs.remove_file(&dir.join("z")).unwrap();
        assert!(!vfs.exists(&dir.join("z")).unwrap());
        vfs.remove_dir_all(&temp.path().join("a")).unwrap();
        assert!(!vfs.exists(&dir).unwrap());
    }

    #[test]
    fn reserving_space_does_not_grow_the_file() {
        let temp = tempfile::tempdir().unwrap();
        let file = File::create(temp.path().join("f")).unwrap();
        StdVfs.write_in_place(&file);
        StdVfs.reserve(&file, 0, 8_192).unwrap();
        assert_eq!(file.metadata().unwrap().len(), 0);
    }

    #[test]
    fn open_returns_the_specific_error_kind() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("f");
        assert_eq!(StdVfs.open(&path, OpenMode::Write).unwrap_err().kind(), io::ErrorKind::NotFound);
        let file = StdVfs.open(&path, OpenMode::CreateNew).unwrap();
        assert_eq!(StdVfs.open(&path, OpenMode::CreateNew).unwrap_err().kind(), io::ErrorKind::AlreadyExists);
        assert_eq!(file.read_at(0, &mut [0; 1]).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        let reader = StdVfs.open(&path, OpenMode::Read).unwrap();
        assert!(reader.write_at(0, b"x").is_err(), "a file opened for reading is not written");
    }

    #[test]
    fn allocation_grows_the_file_with_zeros() {
        let temp = tempfile::tempdir().unwrap();
        let file = StdVfs.open(&temp.path().join("f"), OpenMode::CreateNew).unwrap();
        file.write_at(0, b"head").unwrap();
        file.allocate(8_192).unwrap();
        assert_eq!(file.len().unwrap(), 8_192);
        let mut bytes = [1; 8];
        file.read_at(0, &mut bytes).unwrap();
        assert_eq!(&bytes, b"head\0\0\0\0");
        file.set_len(2).unwrap();
        assert_eq!(file.len().unwrap(), 2);
        assert!(!file.is_empty().unwrap());
    }

    #[test]
    fn a_lock_is_held_by_one_handle_until_it_is_dropped() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("lock");
        let first = StdVfs.open(&path, OpenMode::CreateNew).unwrap();
        assert!(first.try_lock().unwrap());
        let second = StdVfs.open(&path, OpenMode::Write).unwrap();
        assert!(!second.try_lock().unwrap());
        drop(first);
        assert!(second.try_lock().unwrap());
    }
}
