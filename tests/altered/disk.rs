//! The real file system with fault injection: tests can make it hang, slow down or fail.

use std::io;
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use tidegate_platform::{OpenMode, StdVfs, Vfs, VfsFile};

/// The disk's behaviour.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// No fault.
    #[default]
    Normal,
    /// Every mutating call blocks until the mode changes.
    Stalls,
    /// Every sync is delayed by this long.
    Slow(Duration),
    /// Every sync fails.
    Fails,
}

/// Shared by all files.
#[derive(Debug, Default)]
struct Gate {
    mode: Mutex<Mode>,
    changed: Condvar,
}

impl Gate {
    /// Blocks while the disk is stalled.
    fn pass(&self) -> Mode {
        let mode = self.mode.lock().expect("no panic under this lock");
        *self.changed.wait_while(mode, |mode| *mode == Mode::Stalls).expect("no panic under this lock")
    }

    /// Like `pass`, and also applies the delay or failure of a sync.
    fn pass_sync(&self) -> io::Result<()> {
        if let Mode::Slow(longer) = self.pass() {
            let mode = self.mode.lock().expect("no panic under this lock");
            let is_slow = |mode: &mut Mode| matches!(mode, Mode::Slow(_));
            drop(self.changed.wait_timeout_while(mode, longer, is_slow).expect("no panic under this lock"));
        }
        if self.pass() == Mode::Fails { Err(rustix::io::Errno::IO.into()) } else { Ok(()) }
    }
}

/// `StdVfs` with injectable faults.
#[derive(Clone, Debug, Default)]
pub struct CommandedVfs {
    gate: Arc<Gate>,
}

impl CommandedVfs {
    /// Sets the mode for all files.
    pub fn set(&self, mode: Mode) {
        *self.gate.mode.lock().expect("no panic under this lock") = mode;
        self.gate.changed.notify_all();
    }

    fn passed(&self) -> StdVfs {
        self.gate.pass();
        StdVfs
    }
}

impl Vfs for CommandedVfs {
    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.passed().create_dir_all(path)
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<String>> {
        StdVfs.read_dir(path)
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn VfsFile>> {
        let file = self.passed().open(path, mode)?;
        Ok(Arc::new(CommandedFile { file, gate: Arc::clone(&self.gate) }))
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        StdVfs.exists(path)
    }

    fn len(&self, path: &Path) -> io::Result<u64> {
        StdVfs.len(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.passed().rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.passed().remove_file(path)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.passed().remove_dir_all(path)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.gate.pass_sync()?;
        StdVfs.sync_dir(path)
    }
}

#[derive(Debug)]
struct CommandedFile {
    file: Arc<dyn VfsFile>,
    gate: Arc<Gate>,
}

impl CommandedFile {
    fn passed(&self) -> &dyn VfsFile {
        self.gate.pass();
        &*self.file
    }
}

impl VfsFile for CommandedFile {
    fn read_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.file.read_at(offset, out)
    }

    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.passed().write_at(offset, data)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.passed().set_len(len)
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        self.passed().allocate(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.gate.pass_sync()?;
        self.file.sync_data()
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn try_lock(&self) -> io::Result<bool> {
        self.file.try_lock()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::time::Instant;

    use super::*;

    #[test]
    fn syncs_fail_or_take_longer_until_the_disk_goes_on() {
        let folder = tempfile::tempdir().unwrap();
        let disk = CommandedVfs::default();
        let early = disk.open(&folder.path().join("early"), OpenMode::CreateNew).unwrap();
        disk.set(Mode::Fails);
        let late = disk.open(&folder.path().join("late"), OpenMode::CreateNew).unwrap();
        late.write_at(0, b"written").unwrap();
        for failed in [early.sync_data(), late.sync_data(), disk.sync_dir(folder.path())] {
            assert_eq!(failed.unwrap_err().raw_os_error(), Some(rustix::io::Errno::IO.raw_os_error()));
        }

        let longer = Duration::from_millis(20);
        disk.set(Mode::Slow(longer));
        let begun = Instant::now();
        early.sync_data().unwrap();
        disk.sync_dir(folder.path()).unwrap();
        assert!(begun.elapsed() >= 2 * longer);

        disk.set(Mode::Slow(Duration::from_secs(3_600)));
        std::thread::scope(|scope| {
            let syncing = scope.spawn(|| early.sync_data());
            disk.set(Mode::Normal);
            syncing.join().unwrap().unwrap();
        });
    }
}
