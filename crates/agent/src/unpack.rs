//! Unpacks archives, rejecting path traversal.
//!
//! Entries take effect in their order, as with `tar`. Only symbolic links are created last, so that no file is ever written through
//! one. A symbolic link may therefore point anywhere, as that of a Python virtual environment does.

mod formats;
mod inventory;
mod sparse;
mod times;

use std::collections::BTreeMap;
// past the seam: `Vfs` has neither links nor permissions
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufReader, Read, Write as _};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Component, Path, PathBuf};

use jiff::Timestamp;

use self::formats::Format;
pub use self::inventory::Inventory;
use crate::limits::{ARCHIVE_BYTES_MAX, ARCHIVE_ENTRIES_MAX};

/// The permission bits that are kept: no set-user-ID bit, and nothing that lets other users change what the agent runs.
const KEPT_BITS: u32 = 0o755;
/// Metadata that macOS adds to a zip archive.
const MACOS_FOLDER: &str = "__MACOSX";

/// Why an archive is not unpacked.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A write failed.
    #[error("cannot unpack")]
    Io(#[from] io::Error),
    /// The archive is corrupt.
    #[error("the archive cannot be read")]
    Unreadable(#[source] io::Error),
    /// The magic bytes are unknown.
    #[error("must be a zip archive, or a tar archive, plain or compressed with gzip, Zstandard, xz or bzip2")]
    UnknownFormat,
    /// An entry is forbidden.
    #[error("{} {rule}", crate::text::sanitize(.name))]
    Refused {
        /// Name of the entry.
        name: String,
        /// The rule that it breaks.
        rule: &'static str,
    },
    /// The archive exceeds the limits.
    #[error("has more than {ARCHIVE_ENTRIES_MAX} entries or {ARCHIVE_BYTES_MAX} bytes")]
    TooLarge,
    /// The entry point is missing.
    #[error("has no file {}", .0.display())]
    NoEntry(PathBuf),
}

/// A symbolic link to create after all files.
#[derive(Clone)]
struct Link {
    /// The number of its entry. Hard links to it have the same.
    entry: u64,
    target: PathBuf,
    modified: Option<Timestamp>,
}

/// Unpacks `archive` atomically to the directory `into`, in which `entry` must be a file. If only a single top directory has
/// that entry, such as `app-1.2.0/`, that directory is unpacked. Its [`Inventory`] is stored beside `into`.
///
/// # Errors
/// Nothing is left behind.
pub fn unpack(archive: &Path, into: &Path, entry: &Path) -> Result<(), Error> {
    let staging = into.with_extension("new");
    if fs::symlink_metadata(&staging).is_ok() {
        fs::remove_dir_all(&staging)?;
    }
    create_dirs(&staging)?;
    let unpacked = extract(archive, &staging).map_err(classify_error).and_then(|()| {
        let root = [Some(staging.clone()), top_directory(&staging)].into_iter().flatten().find(|root| root.join(entry).is_file());
        let root = root.ok_or_else(|| Error::NoEntry(entry.to_owned()))?;
        let program = root.join(entry).canonicalize()?;
        if program.starts_with(root.canonicalize()?) {
            make_executable(&program)?;
        }
        Inventory::of(&root)?.write(into)?;
        // One sync covers all files and directories.
        rustix::fs::sync();
        fs::rename(&root, into)?;
        into.parent().map_or(Ok(()), |dir| File::open(dir)?.sync_all()).map_err(Error::from)
    });
    drop(fs::remove_dir_all(&staging));
    unpacked
}

/// Whether a file has one of the formats that [`unpack`] reads.
pub fn is_archive(path: &Path) -> bool {
    Format::of(path).is_ok_and(|format| format.is_some())
}

/// Lets other users reach what is in a directory, without listing it: a server may drop its privileges.
///
/// # Errors
/// An I/O error.
pub fn allow_traversal(dir: &Path) -> io::Result<()> {
    add_mode(dir, 0o011)
}

/// Lets other users run a program.
///
/// # Errors
/// An I/O error.
pub fn allow_execution(path: &Path) -> io::Result<()> {
    add_mode(path, 0o555)
}

/// The only directory in `dir`, if there is no other visible entry.
fn top_directory(dir: &Path) -> Option<PathBuf> {
    let is_visible =
        |entry: &fs::DirEntry| entry.file_name() != MACOS_FOLDER && !entry.file_name().as_encoded_bytes().starts_with(b".");
    let mut entries = fs::read_dir(dir).ok()?.flatten().filter(is_visible);
    let only = entries.next().filter(|_| entries.next().is_none())?;
    only.file_type().ok()?.is_dir().then(|| only.path())
}

/// Creates a directory and its parents, whatever the umask.
fn create_dirs(dir: &Path) -> io::Result<()> {
    let missing: Vec<&Path> = dir.ancestors().take_while(|above| !above.is_dir()).collect();
    missing.into_iter().rev().try_for_each(|dir| fs::create_dir(dir).and_then(|()| set_mode(dir, KEPT_BITS)))
}

fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    fs::set_permissions(path, fs::Permissions::from_mode(mode))
}

fn add_mode(path: &Path, bits: u32) -> io::Result<()> {
    set_mode(path, fs::metadata(path)?.permissions().mode() | bits)
}

/// Lets the owner run a file.
///
/// # Errors
/// An I/O error.
pub fn make_executable(path: &Path) -> io::Result<()> {
    add_mode(path, 0o500)
}

/// Attributes conflicts between entries to the archive, not to the disk.
fn classify_error(error: Error) -> Error {
    use io::ErrorKind::{AlreadyExists, InvalidFilename, IsADirectory, NotADirectory, NotFound};
    match error {
        Error::Io(error) if matches!(error.kind(), AlreadyExists | InvalidFilename | IsADirectory | NotADirectory | NotFound) => {
            Error::Unreadable(error)
        }
        other => other,
    }
}

fn extract(archive: &Path, root: &Path) -> Result<(), Error> {
    let format = Format::of(archive)?.ok_or(Error::UnknownFormat)?;
    let mut unpacker = Unpacker {
        root,
        links: BTreeMap::new(),
        directories: BTreeMap::new(),
        entries: 0,
        bytes_left: ARCHIVE_BYTES_MAX,
        programs: Some(Vec::new()),
    };
    format.read(BufReader::new(File::open(archive)?), &mut unpacker)?;
    unpacker.finish()
}

/// The type of an archive entry.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Kind {
    Directory {
        mode: u32,
    },
    File {
        mode: u32,
    },
    Link {
        target: PathBuf,
        is_hard: bool,
    },
    /// A device, a FIFO or an unknown type.
    Other,
}

/// Writes entries, of whatever format, below `root`.
struct Unpacker<'a> {
    root: &'a Path,
    /// By their path below `root`.
    links: BTreeMap<PathBuf, Link>,
    /// Modification times to set when nothing is added any more.
    directories: BTreeMap<PathBuf, Option<Timestamp>>,
    entries: u64,
    /// Bytes that may still be written.
    bytes_left: u64,
    /// Scripts and binaries, as long as no file has an execute bit: Windows stores none.
    programs: Option<Vec<PathBuf>>,
}

impl Unpacker<'_> {
    fn add(&mut self, name: &Path, kind: Kind, modified: Option<Timestamp>, content: &mut dyn Read) -> Result<(), Error> {
        self.entries += 1;
        if self.entries > ARCHIVE_ENTRIES_MAX {
            return Err(Error::TooLarge);
        }
        let inside = inside(name)?;
        let at = self.root.join(&inside);
        match kind {
            Kind::Directory { mode } => {
                if !at.is_dir() {
                    self.make_way(&inside);
                }
                self.links.remove(&inside);
                create_dirs(&at)?;
                self.directories.insert(at.clone(), modified);
                // The mode of `./` is that of the build directory, which is often private.
                Ok(set_mode(&at, if at == self.root { KEPT_BITS } else { mode & KEPT_BITS | 0o700 })?)
            }
            Kind::File { mode } => {
                self.make_way(&inside);
                at.parent().map_or(Ok(()), create_dirs)?;
                let file = OpenOptions::new().write(true).create_new(true).open(&at)?;
                set_mode(&at, mode & KEPT_BITS | 0o400)?;
                let mut magic = Vec::new();
                content.take(4).read_to_end(&mut magic).map_err(Error::Unreadable)?;
                self.programs = self.programs.take().filter(|_| mode & 0o111 == 0);
                if let (Some(programs), [b'#', b'!', ..] | b"\x7fELF") = (&mut self.programs, magic.as_slice()) {
                    programs.push(at.clone());
                }
                self.copy(&mut magic.as_slice().chain(content), file)?;
                Ok(times::set_modified(&at, modified)?)
            }
            Kind::Link { target, is_hard: true } => self.add_hard_link(inside, &self::inside(&target)?),
            Kind::Link { target, is_hard: false } => {
                self.make_way(&inside);
                self.links.insert(inside, Link { entry: self.entries, target, modified });
                Ok(())
            }
            Kind::Other => {
                Err(Error::Refused { name: name.display().to_string(), rule: "must be a file, a directory or a link" })
            }
        }
    }

    /// Removes an earlier entry of this name: the last one wins. A directory must be empty.
    fn make_way(&mut self, name: &Path) {
        let at = self.root.join(name);
        self.links.remove(name);
        if at != self.root && fs::remove_file(&at).is_err() && fs::remove_dir(&at).is_ok() {
            self.directories.remove(&at);
        }
    }

    /// Links to what `target` is now. No symbolic link exists yet, so neither path can lead outside.
    fn add_hard_link(&mut self, name: PathBuf, target: &Path) -> Result<(), Error> {
        // `tar` stores a file that is named twice as a link to itself.
        if name == target {
            return Ok(());
        }
        self.make_way(&name);
        if let Some(link) = self.links.get(target).cloned() {
            self.links.insert(name, link);
            return Ok(());
        }
        if target.ancestors().any(|above| self.links.contains_key(above)) {
            return Err(outside(&name));
        }
        let (at, target) = (self.root.join(name), self.root.join(target));
        if target.is_dir() {
            return Err(Error::Unreadable(io::ErrorKind::IsADirectory.into()));
        }
        at.parent().map_or(Ok(()), create_dirs)?;
        Ok(fs::hard_link(target, at)?)
    }

    /// Distinguishes read errors from write errors, and counts actual bytes: declared sizes are untrusted.
    fn copy(&mut self, from: &mut dyn Read, mut to: File) -> Result<(), Error> {
        let mut buffer = vec![0; 64 * 1024];
        loop {
            let count = from.read(&mut buffer).map_err(Error::Unreadable)?;
            if count == 0 {
                return Ok(());
            }
            self.bytes_left = self.bytes_left.checked_sub(count as u64).ok_or(Error::TooLarge)?;
            to.write_all(&buffer[..count])?;
        }
    }

    /// Makes programs executable if necessary, creates the symbolic links, and dates the directories.
    fn finish(self) -> Result<(), Error> {
        self.programs.iter().flatten().filter(|program| program.is_file()).try_for_each(|program| add_mode(program, 0o111))?;
        let mut created = BTreeMap::new();
        for (name, link) in &self.links {
            // A link may not be made through another one.
            if name.ancestors().skip(1).any(|above| self.root.join(above).is_symlink()) {
                return Err(outside(name));
            }
            let at = self.root.join(name);
            at.parent().map_or(Ok(()), create_dirs)?;
            match created.get(&link.entry) {
                Some(first) => fs::hard_link(first, &at)?,
                None => symlink(&link.target, &at)?,
            }
            times::set_modified(&at, link.modified)?;
            created.insert(link.entry, at);
        }
        Ok(self.directories.iter().try_for_each(|(at, modified)| times::set_modified(at, *modified))?)
    }
}

fn outside(name: &Path) -> Error {
    Error::Refused { name: name.display().to_string(), rule: "must not point outside the archive" }
}

/// Normalizes a name; rejects absolute paths and `..`.
fn inside(name: &Path) -> Result<PathBuf, Error> {
    let mut inside = PathBuf::new();
    for part in name.components() {
        match part {
            Component::Normal(part) => inside.push(part),
            Component::CurDir => {}
            Component::ParentDir | Component::RootDir | Component::Prefix(_) => return Err(outside(name)),
        }
    }
    Ok(inside)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests;
