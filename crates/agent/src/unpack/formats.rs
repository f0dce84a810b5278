//! Readers for tar and zip.

use std::io::{Read, Seek};
use std::path::{Path, PathBuf};

use tar::{Archive, EntryType};
use zip::ZipArchive;

use super::{Error, Kind, Unpacker};

/// Longest target of a link in a zip archive, where it is the content of a file.
const LINK_BYTES_MAX: u64 = 4_096;

/// Unpacks a tar archive.
pub(super) fn tar(from: impl Read, unpacker: &mut Unpacker<'_>) -> Result<(), Error> {
    for entry in Archive::new(from).entries().map_err(Error::Unreadable)? {
        let mut entry = entry.map_err(Error::Unreadable)?;
        let name = entry.path().map_err(Error::Unreadable)?.into_owned();
        let kind = match entry.header().entry_type() {
            EntryType::Directory => Kind::Directory,
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                Kind::File { mode: entry.header().mode().unwrap_or(0) }
            }
            kind @ (EntryType::Symlink | EntryType::Link) => {
                let target = entry.link_name().map_err(Error::Unreadable)?.unwrap_or_default().into_owned();
                Kind::Link { target, is_hard: kind == EntryType::Link }
            }
            // Metadata, such as the commit id of `git archive`.
            EntryType::XGlobalHeader => continue,
            _ => Kind::Other,
        };
        unpacker.add(&name, kind, &mut entry)?;
    }
    Ok(())
}

/// Unpacks a zip archive.
pub(super) fn zip(from: impl Read + Seek, unpacker: &mut Unpacker<'_>) -> Result<(), Error> {
    let unreadable = |error: zip::result::ZipError| Error::Unreadable(error.into());
    let mut archive = ZipArchive::new(from).map_err(unreadable)?;
    for number in 0..archive.len() {
        let mut file = archive.by_index(number).map_err(unreadable)?;
        let name = file.name().map_err(unreadable)?.into_owned();
        let kind = if file.is_dir() {
            Kind::Directory
        } else if file.is_symlink() {
            let mut target = String::new();
            (&mut file).take(LINK_BYTES_MAX).read_to_string(&mut target).map_err(Error::Unreadable)?;
            Kind::Link { target: PathBuf::from(target), is_hard: false }
        } else {
            Kind::File { mode: file.unix_mode().unwrap_or(0) }
        };
        unpacker.add(Path::new(&name), kind, &mut file)?;
    }
    Ok(())
}
