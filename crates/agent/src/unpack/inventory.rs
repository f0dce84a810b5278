//! What an archive has put into its directory, so that the agent can tell its own files from those of the service.
//!
//! The file beside the directory, format 1, has a header line, and then one fingerprint per entry and line.

use std::collections::BTreeSet;
// past the seam: `Vfs` has neither links nor modification times
use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};

const HEADER: &str = "tidegate unpacked 1\n";

/// The fingerprints of the entries of an unpacked archive.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Inventory(BTreeSet<String>);

impl Inventory {
    /// Of everything that is in `root` now.
    pub(super) fn of(root: &Path) -> io::Result<Self> {
        let entries = walk(root, |_| true)?;
        Ok(Self(entries.into_iter().map(|entry| entry.fingerprint).collect()))
    }

    /// Stores it for the directory `app`. The caller syncs it.
    pub(super) fn write(&self, app: &Path) -> io::Result<()> {
        fs::write(file_of(app), self.0.iter().fold(HEADER.to_owned(), |text, line| text + line + "\n"))
    }

    /// That of the directory `app`. It is empty if the file is missing or unreadable, so that nothing is deleted.
    #[must_use]
    pub fn read(app: &Path) -> Self {
        let text = fs::read_to_string(file_of(app)).unwrap_or_default();
        Self(text.strip_prefix(HEADER).unwrap_or_default().lines().map(str::to_owned).collect())
    }

    /// Deletes that of the directory `app`, if there is one.
    ///
    /// # Errors
    /// An I/O error.
    pub fn delete(app: &Path) -> io::Result<()> {
        fs::remove_file(file_of(app)).or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
    }

    /// Deletes the entries of `root` that are as they were unpacked. Returns whether that was all, so that `root` is gone too.
    ///
    /// # Errors
    /// An I/O error.
    pub fn remove_from(&self, root: &Path) -> io::Result<bool> {
        for entry in walk(root, |fingerprint| self.0.contains(fingerprint))?.iter().rev() {
            if entry.is_dir {
                remove_if_empty(&entry.path)?;
            } else {
                fs::remove_file(&entry.path)?;
            }
        }
        remove_if_empty(root)
    }
}

struct Entry {
    path: PathBuf,
    is_dir: bool,
    fingerprint: String,
}

/// The entries that are wanted, each after its directory. It enters only wanted directories, and follows no link.
fn walk(root: &Path, is_wanted: impl Fn(&str) -> bool) -> io::Result<Vec<Entry>> {
    let (mut entries, mut pending) = (Vec::new(), vec![PathBuf::new()]);
    while let Some(dir) = pending.pop() {
        for found in fs::read_dir(root.join(&dir))? {
            let found = found?;
            let (name, metadata) = (dir.join(found.file_name()), found.metadata()?);
            let entry = Entry { path: found.path(), is_dir: metadata.is_dir(), fingerprint: fingerprint(&name, &metadata) };
            if is_wanted(&entry.fingerprint) {
                pending.extend(entry.is_dir.then_some(name));
                entries.push(entry);
            }
        }
    }
    Ok(entries)
}

/// Covers the name and, unless it is a directory, the size and the modification time: a service may change a file that it was shipped.
fn fingerprint(name: &Path, metadata: &Metadata) -> String {
    let content = (!metadata.is_dir()).then(|| format!("{} {}.{}", metadata.len(), metadata.mtime(), metadata.mtime_nsec()));
    let digest = Sha256::digest([name.as_os_str().as_encoded_bytes(), b"\0", content.unwrap_or_default().as_bytes()].concat());
    hex::encode(&digest[..16])
}

fn remove_if_empty(dir: &Path) -> io::Result<bool> {
    match fs::remove_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => Ok(false),
        removed => removed.map(|()| true),
    }
}

fn file_of(app: &Path) -> PathBuf {
    app.with_extension("unpacked")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_frozen_sample_names_the_same_files() -> io::Result<()> {
        let temp = tempfile::tempdir()?;
        let app = temp.path().join("app");
        fs::create_dir_all(app.join("bin"))?;
        fs::write(app.join("bin/run"), "program")?;
        super::super::times::set_modified(&app.join("bin/run"), jiff::Timestamp::from_second(1_700_000_000).ok())?;
        fs::write(file_of(&app), include_str!("../../../../tests/compat/agent-unpacked-1.txt"))?;
        assert_eq!(Inventory::read(&app), Inventory::of(&app)?);
        Ok(())
    }
}
