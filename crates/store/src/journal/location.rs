//! The journal's directory: preparation before opening, and quarantine after corruption.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidegate_platform::{OpenMode, StdVfs, Vfs as _};

use super::sled_table::{SledTable, wait_until_free};
use super::table::{MemTable, Table, TableError};
use crate::limits::{JOURNAL_LOCK_INTERVAL, JOURNAL_RESERVE_BYTES, JOURNALS_QUARANTINED_MAX};

/// sled's data file.
pub(super) const DATABASE_FILE: &str = "db";

/// A table, and whether it is new.
pub(super) type Found = (Arc<dyn Table>, bool);

/// Where a journal's table is stored.
pub(super) trait JournalLocation: Send + Sync + std::fmt::Debug {
    /// Its name, for messages.
    fn path(&self) -> &Path;
    /// Opens the table, or makes a new one.
    fn open(&self) -> Result<Found, TableError>;
    /// Tests that the disk is writable. If it is not, a read error does not imply corruption.
    fn probe_disk(&self) -> io::Result<()>;
    /// Removes a new table whose initialization failed.
    fn remove_new(&self) -> io::Result<()>;
    /// Renames the table, retaining it for inspection.
    fn quarantine(&self) -> io::Result<()>;
    fn remove_quarantined(&self) -> io::Result<()>;
}

/// Memory, for tests and the simulation.
#[derive(Debug)]
pub(super) struct Memory;

impl JournalLocation for Memory {
    fn path(&self) -> &Path {
        Path::new("memory")
    }

    fn open(&self) -> Result<Found, TableError> {
        Ok((Arc::new(MemTable::default()), true))
    }

    fn probe_disk(&self) -> io::Result<()> {
        Ok(())
    }

    fn remove_new(&self) -> io::Result<()> {
        Ok(())
    }

    fn quarantine(&self) -> io::Result<()> {
        Ok(())
    }

    fn remove_quarantined(&self) -> io::Result<()> {
        Ok(())
    }
}

/// A directory on disk. Like sled, it bypasses the `Vfs` seam.
#[derive(Debug)]
pub(super) struct Directory {
    pub(super) dir: PathBuf,
}

impl Directory {
    fn quarantine_paths(&self) -> impl Iterator<Item = PathBuf> {
        let name = |number| match number {
            1 => "damaged".to_owned(),
            _ => format!("damaged-{number}"),
        };
        (1..=JOURNALS_QUARANTINED_MAX).map(move |number| self.dir.with_extension(name(number)))
    }

    /// Whether nothing was ever stored. Checked here because sled silently starts empty when it cannot read its files.
    fn is_new(&self) -> io::Result<bool> {
        match fs::metadata(self.dir.join(DATABASE_FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(true),
            found => Ok(found?.len() == 0),
        }
    }

    fn prepare(&self) -> io::Result<bool> {
        let database = self.dir.join(DATABASE_FILE);
        wait_until_free(&database, || std::thread::sleep(JOURNAL_LOCK_INTERVAL))?;
        let is_new = self.is_new()?;
        if is_new {
            self.probe_disk()?;
            if !database.try_exists()? {
                StdVfs.open(&database, OpenMode::CreateNew)?;
            }
            StdVfs.write_in_place(&File::options().write(true).open(&database)?);
        }
        self.remove_unfinished()?;
        Ok(is_new)
    }

    /// Removes partial sled snapshots left by a full disk, which sled would load as the newest.
    fn remove_unfinished(&self) -> io::Result<()> {
        let names = StdVfs.read_dir(&self.dir)?;
        names.iter().filter(|name| name.ends_with(".generating")).try_for_each(|name| fs::remove_file(self.dir.join(name)))
    }

    /// Frees the space reserved past the end of the file, so that sled can write its snapshot.
    fn release_reserve(&self) -> io::Result<()> {
        let file = File::options().write(true).open(self.dir.join(DATABASE_FILE))?;
        let len = file.metadata()?.len();
        // Some file systems do nothing for a length that does not change.
        file.set_len(len + 1)?;
        file.set_len(len)?;
        file.sync_all()
    }
}

impl JournalLocation for Directory {
    fn path(&self) -> &Path {
        &self.dir
    }

    fn open(&self) -> Result<Found, TableError> {
        let failed = |error| TableError::Disk(Arc::new(error));
        let is_new = self.prepare().map_err(failed)?;
        let open = || SledTable::open(&self.dir, &self.dir.join(DATABASE_FILE));
        let table = match open() {
            // A full disk should still allow reads.
            Err(TableError::Disk(error)) if error.kind() == io::ErrorKind::StorageFull => {
                self.release_reserve().and_then(|()| self.remove_unfinished()).map_err(failed)?;
                open()?
            }
            opened => opened?,
        };
        // sled creates files according to the umask.
        StdVfs.make_private(&self.dir, &|_| true);
        Ok((Arc::new(table), is_new))
    }

    fn probe_disk(&self) -> io::Result<()> {
        StdVfs.create_dir_all(&self.dir)?;
        let path = self.dir.join("room");
        let tried = File::create(&path).and_then(|mut file| {
            StdVfs.reserve(&file, 0, JOURNAL_RESERVE_BYTES)?;
            file.write_all(&[0xa5; 4096])?;
            file.sync_all()
        });
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => tried.and(Err(error)),
            _ => tried,
        }
    }

    fn remove_new(&self) -> io::Result<()> {
        fs::remove_dir_all(&self.dir)
    }

    fn quarantine(&self) -> io::Result<()> {
        for aside in self.quarantine_paths() {
            if !aside.try_exists()? {
                return fs::rename(&self.dir, &aside);
            }
        }
        let quarantine_paths: Vec<String> = self.quarantine_paths().map(|aside| aside.display().to_string()).collect();
        Err(io::Error::other(format!(
            "it is damaged, and so are {}: remove those that are no longer needed",
            quarantine_paths.join(", ")
        )))
    }

    fn remove_quarantined(&self) -> io::Result<()> {
        for aside in self.quarantine_paths() {
            match fs::remove_dir_all(&aside) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }
}
