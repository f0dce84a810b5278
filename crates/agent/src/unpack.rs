//! Unpacks archives, rejecting path traversal.
//!
//! Links are created last, so that no file is ever written through a link.

mod formats;

// past the seam: `Vfs` has neither links nor permissions
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufReader, Read, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _, symlink};
use std::path::{Component, Path, PathBuf};

use flate2::read::MultiGzDecoder;
use zstd::stream::read::Decoder;

use crate::limits::{ARCHIVE_BYTES_MAX, ARCHIVE_ENTRIES_MAX};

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
    #[error("must be a zip archive, or a tar archive, plain or compressed with gzip or Zstandard")]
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

/// A link to create after all files.
struct Link {
    at: PathBuf,
    target: PathBuf,
    is_hard: bool,
}

/// Unpacks `archive` atomically to the directory `into`, in which `entry` must be a file.
///
/// # Errors
/// Nothing is left behind.
pub fn unpack(archive: &Path, into: &Path, entry: &Path) -> Result<(), Error> {
    let staging = into.with_extension("new");
    if fs::symlink_metadata(&staging).is_ok() {
        fs::remove_dir_all(&staging)?;
    }
    fs::create_dir(&staging)?;
    let unpacked = extract(archive, &staging).map_err(classify_error).and_then(|()| {
        let program = staging.join(entry);
        if !program.is_file() {
            return Err(Error::NoEntry(entry.to_owned()));
        }
        make_executable(&program)?;
        // One sync covers all files and directories.
        rustix::fs::sync();
        fs::rename(&staging, into)?;
        into.parent().map_or(Ok(()), |dir| File::open(dir)?.sync_all()).map_err(Error::from)
    });
    if unpacked.is_err() {
        drop(fs::remove_dir_all(&staging));
    }
    unpacked
}

/// Lets the owner run a file.
///
/// # Errors
/// An I/O error.
pub fn make_executable(path: &Path) -> io::Result<()> {
    let mode = fs::metadata(path)?.permissions().mode();
    fs::set_permissions(path, fs::Permissions::from_mode(mode | 0o500))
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
    let mut start = Vec::new();
    File::open(archive)?.take(262).read_to_end(&mut start)?;
    let file = BufReader::new(File::open(archive)?);
    let mut unpacker = Unpacker { root, links: Vec::new(), entries: 0, bytes_left: ARCHIVE_BYTES_MAX };
    match start.as_slice() {
        [0x1f, 0x8b, ..] => formats::tar(MultiGzDecoder::new(file), &mut unpacker)?,
        [0x28, 0xb5, 0x2f, 0xfd, ..] => formats::tar(Decoder::with_buffer(file)?, &mut unpacker)?,
        [b'P', b'K', 3, 4, ..] => formats::zip(file, &mut unpacker)?,
        tar if tar.get(257..262) == Some(b"ustar") => formats::tar(file, &mut unpacker)?,
        _ => return Err(Error::UnknownFormat), // Another file type, or garbage.
    }
    unpacker.finish()
}

/// The type of an archive entry.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Kind {
    Directory,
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
    links: Vec<Link>,
    entries: u64,
    /// Bytes that may still be written.
    bytes_left: u64,
}

impl Unpacker<'_> {
    fn add(&mut self, name: &Path, kind: Kind, content: &mut dyn Read) -> Result<(), Error> {
        self.entries += 1;
        if self.entries > ARCHIVE_ENTRIES_MAX {
            return Err(Error::TooLarge);
        }
        let inside = inside(name)?;
        let at = self.root.join(&inside);
        match kind {
            Kind::Directory => Ok(fs::create_dir_all(&at)?),
            Kind::File { mode } => {
                at.parent().map_or(Ok(()), fs::create_dir_all)?;
                // For duplicate names the last entry wins, as with `tar`.
                drop(fs::remove_file(&at));
                let mode = 0o600 | mode & 0o111;
                let file = OpenOptions::new().write(true).create_new(true).mode(mode).open(&at)?;
                self.copy(content, file)
            }
            Kind::Link { target, is_hard } => {
                self.links.push(Link { at: inside, target, is_hard });
                Ok(())
            }
            Kind::Other => {
                Err(Error::Refused { name: name.display().to_string(), rule: "must be a file, a directory or a link" })
            }
        }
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

    /// Creates the links.
    fn finish(self) -> Result<(), Error> {
        self.links.iter().try_for_each(|link| create_link(link, self.root))?;
        let root = self.root.canonicalize()?;
        // A link may escape through other links.
        let is_outside = |link: &&Link| root.join(&link.at).canonicalize().is_ok_and(|target| !target.starts_with(&root));
        match self.links.iter().find(is_outside) {
            Some(link) => Err(outside(&link.at)),
            None => Ok(()),
        }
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

fn create_link(link: &Link, root: &Path) -> Result<(), Error> {
    let at = root.join(&link.at);
    let dir = link.at.parent().unwrap_or(Path::new(""));
    // A link may not be made through another one.
    let is_through_link = dir.ancestors().any(|above| root.join(above) != *root && root.join(above).is_symlink());
    if is_through_link {
        return Err(outside(&link.at));
    }
    fs::create_dir_all(root.join(dir))?;
    drop(fs::remove_file(&at));
    if link.is_hard {
        let target = root.join(inside(&link.target)?);
        if target.symlink_metadata()?.is_symlink() || !target.canonicalize()?.starts_with(root.canonicalize()?) {
            return Err(outside(&link.at));
        }
        return Ok(fs::hard_link(target, at)?);
    }
    let mut depth = dir.components().count();
    for part in link.target.components() {
        match part {
            Component::Normal(_) => depth += 1,
            Component::CurDir => {}
            Component::ParentDir if depth > 0 => depth -= 1,
            Component::ParentDir | Component::RootDir | Component::Prefix(_) => return Err(outside(&link.at)),
        }
    }
    Ok(symlink(&link.target, at)?)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use flate2::Compression;
    use flate2::write::GzEncoder;
    use tar::{Builder, EntryType, Header};

    use super::*;

    /// Unpacks entries (type, name, content or link target), and lists `bin`.
    fn check(entries: &[(EntryType, &str, &str)]) -> Result<Vec<String>, String> {
        let dir = tempfile::tempdir().unwrap();
        let mut builder = Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
        for (kind, name, content) in entries {
            let mut header = Header::new_ustar();
            // Not with `set_path`, which refuses what is tested here.
            header.as_mut_bytes()[..name.len()].copy_from_slice(name.as_bytes());
            header.set_entry_type(*kind);
            header.set_mode(0o644);
            let data = if matches!(kind, EntryType::Regular) { content.as_bytes() } else { b"" };
            if data.is_empty() {
                header.as_mut_bytes()[157..157 + content.len()].copy_from_slice(content.as_bytes());
            }
            header.set_size(data.len() as u64);
            header.set_cksum();
            builder.append(&header, data).unwrap();
        }
        let bytes = builder.into_inner().unwrap().finish().unwrap();
        let archive = dir.path().join("archive");
        File::create(&archive).unwrap().write_all(&bytes).unwrap();
        let into = dir.path().join("deep/app");
        fs::create_dir(dir.path().join("deep")).unwrap();
        let unpacked = unpack(&archive, &into, Path::new("bin/app"));
        assert!(!dir.path().join("evil").exists() && !dir.path().join("deep/evil").exists(), "written outside");
        assert_eq!(into.exists(), unpacked.is_ok(), "half of it is there");
        unpacked.map_err(|error| error.to_string())?;
        let mut names: Vec<String> =
            fs::read_dir(into.join("bin")).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        Ok(names)
    }

    const APP: (EntryType, &str, &str) = (EntryType::Regular, "bin/app", "#!/bin/sh");

    #[test]
    fn entries_within_the_root_are_unpacked() {
        let entries = [APP, (EntryType::Symlink, "bin/same", "../bin/app"), (EntryType::Link, "./bin/twin", "bin/app")];
        assert_eq!(check(&entries).unwrap(), ["app", "same", "twin"]);
    }

    #[test]
    fn path_traversal_is_rejected() {
        let link = EntryType::Symlink;
        for (entries, rule) in [
            (vec![APP, (EntryType::Regular, "../evil", "x")], "../evil must not point outside the archive"),
            (vec![APP, (EntryType::Regular, "/evil", "x")], "/evil must not point outside the archive"),
            (vec![APP, (EntryType::Regular, "a/../../evil", "x")], "a/../../evil must not point outside the archive"),
            (vec![APP, (link, "out", "..")], "out must not point outside the archive"),
            (vec![APP, (link, "out", "/etc/passwd")], "out must not point outside the archive"),
            (vec![APP, (link, "a", "bin"), (link, "a/evil", "app")], "a/evil must not point outside the archive"),
            (
                vec![APP, (EntryType::Directory, "t", ""), (link, "p/q/r/l", "../../../t"), (link, "m", "p/q/r/l/../../..")],
                "m must not point outside the archive",
            ),
            (vec![APP, (EntryType::Link, "out", "../archive")], "../archive must not point outside the archive"),
            (vec![APP, (EntryType::Fifo, "pipe", "")], "pipe must be a file, a directory or a link"),
            (vec![APP, (EntryType::Block, "disk", "")], "disk must be a file, a directory or a link"),
            (vec![(EntryType::Regular, "other", "x")], "has no file bin/app"),
        ] {
            assert_eq!(check(&entries).unwrap_err(), rule);
        }
    }

    /// Unpacks an archive, and returns the content of its entry point.
    fn program(bytes: &[u8]) -> Result<String, String> {
        let dir = tempfile::tempdir().unwrap();
        let (archive, into) = (dir.path().join("archive"), dir.path().join("app"));
        fs::write(&archive, bytes).unwrap();
        unpack(&archive, &into, Path::new("bin/app")).map_err(|error| tidegate_platform::causes(&error))?;
        assert!(fs::metadata(into.join("bin/app")).unwrap().permissions().mode() & 0o100 != 0, "it can be run");
        Ok(fs::read_to_string(into.join("bin/app")).unwrap())
    }

    #[test]
    fn zip_archives_are_unpacked_by_the_same_rules() {
        let zipped = |name: &str| {
            let mut writer = zip::ZipWriter::new(io::Cursor::new(Vec::new()));
            let options = zip::write::SimpleFileOptions::default();
            for (name, content) in [("bin/app", "hello".repeat(99)), (name, "other".to_owned())] {
                writer.start_file(name, options).unwrap();
                writer.write_all(content.as_bytes()).unwrap();
            }
            writer.finish().unwrap().into_inner()
        };
        assert_eq!(program(&zipped("other")).unwrap(), "hello".repeat(99));
        assert_eq!(program(&zipped("../evil")).unwrap_err(), "../evil must not point outside the archive");
        assert!(program(&zipped("other")[..150]).unwrap_err().starts_with("the archive cannot be read"));
    }

    #[test]
    fn zstandard_may_come_in_several_frames() {
        let mut builder = Builder::new(Vec::new());
        let mut header = Header::new_gnu();
        header.set_size(5);
        header.set_mode(0o644);
        builder.append_data(&mut header, "bin/app", b"hello".as_slice()).unwrap();
        let tar = builder.into_inner().unwrap();
        assert_eq!(program(&tar).unwrap(), "hello");
        let frame = |part: &[u8]| zstd::encode_all(part, 1).unwrap();
        assert_eq!(program(&[frame(&tar[..512]), frame(&tar[512..])].concat()).unwrap(), "hello");
        assert!(program(&frame(&tar[..514])).is_err());
        assert!(program(b"nonsense").unwrap_err().starts_with("must be a zip archive"));
    }

    #[test]
    fn a_link_in_the_way_of_a_file_is_not_followed() {
        let entries = [(EntryType::Symlink, "bin", "elsewhere"), APP];
        // The file creates the directory, and the link does not replace it.
        assert!(check(&entries).is_err());
    }
}
