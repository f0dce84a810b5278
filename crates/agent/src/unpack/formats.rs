//! Detects the format of an archive, and reads tar and zip.

use std::collections::BTreeMap;
use std::ffi::OsString;
// past the seam: the decoders need streams
use std::fs::File;
use std::io::{self, BufReader, Read, Seek};
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};

use bzip2::bufread::MultiBzDecoder;
use flate2::bufread::MultiGzDecoder;
use jiff::Timestamp;
use lzma_rust2::XzReader;
use tar::{Archive, Entry, EntryType};
use zip::ZipArchive;

use super::sparse::Sparse;
use super::{Error, Kind, Unpacker, times};

/// Longest target of a link in a zip archive, where it is the content of a file.
const LINK_BYTES_MAX: u64 = 4_096;
/// Log2 of the memory that a decoder may ask for. `xz -9` needs 64 MiB, and `zstd --long` 128 MiB.
const WINDOW_LOG_MAX: u32 = 30;

/// The kinds of archives.
#[derive(Clone, Copy, Debug)]
pub(super) enum Format {
    Tar,
    TarGzip,
    TarZstd,
    TarXz,
    TarBzip2,
    Zip,
}

impl Format {
    /// Detects the format by the first bytes of a file.
    pub(super) fn of(path: &Path) -> io::Result<Option<Self>> {
        let mut start = Vec::new();
        File::open(path)?.take(262).read_to_end(&mut start)?;
        Ok(Some(match start.as_slice() {
            tar if tar.get(257..262) == Some(b"ustar") => Self::Tar,
            [0x1f, 0x8b, ..] => Self::TarGzip,
            // A frame, or a skippable frame.
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Self::TarZstd,
            [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => Self::TarXz,
            [b'B', b'Z', b'h', ..] => Self::TarBzip2,
            [b'P', b'K', 3, 4, ..] => Self::Zip,
            _ => return Ok(None),
        }))
    }

    /// Reads all entries. Parallel compressors write several streams.
    pub(super) fn read(self, file: BufReader<File>, unpacker: &mut Unpacker<'_>) -> Result<(), Error> {
        match self {
            Self::Tar => tar(&mut { file }, unpacker),
            Self::TarGzip => tar(&mut MultiGzDecoder::new(file), unpacker),
            Self::TarZstd => {
                let mut decoder = zstd::stream::read::Decoder::with_buffer(file)?;
                decoder.window_log_max(WINDOW_LOG_MAX)?;
                tar(&mut decoder, unpacker)
            }
            Self::TarXz => tar(&mut XzReader::new_mem_limit(file, true, 1 << (WINDOW_LOG_MAX - 10)), unpacker),
            Self::TarBzip2 => tar(&mut MultiBzDecoder::new(file), unpacker),
            Self::Zip => zip(file, unpacker),
        }
    }
}

/// Unpacks a tar archive.
fn tar(from: &mut dyn Read, unpacker: &mut Unpacker<'_>) -> Result<(), Error> {
    for entry in Archive::new(from).entries().map_err(Error::Unreadable)? {
        let mut entry = entry.map_err(Error::Unreadable)?;
        let name = entry.path().map_err(Error::Unreadable)?.into_owned();
        let mut pax = pax_records(&mut entry).map_err(Error::Unreadable)?;
        let seconds = entry.header().mtime().ok().and_then(|seconds| Timestamp::from_second(seconds.cast_signed()).ok());
        let modified = pax.get("mtime").and_then(|text| times::of_pax(text)).or(seconds);
        let kind = match entry.header().entry_type() {
            // Old archives mark a directory by its name only.
            EntryType::Regular if entry.path_bytes().ends_with(b"/") => {
                Kind::Directory { mode: mode_or(entry.header().mode().ok(), 0o755) }
            }
            EntryType::Directory => Kind::Directory { mode: mode_or(entry.header().mode().ok(), 0o755) },
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                Kind::File { mode: mode_or(entry.header().mode().ok(), 0o644) }
            }
            kind @ (EntryType::Symlink | EntryType::Link) => {
                let target = entry.link_name().map_err(Error::Unreadable)?.unwrap_or_default().into_owned();
                Kind::Link { target, is_hard: kind == EntryType::Link }
            }
            // Metadata, such as the commit id of `git archive`.
            EntryType::XGlobalHeader => continue,
            _ => Kind::Other,
        };
        if pax.keys().any(|key| key.starts_with("GNU.sparse.")) {
            let name = pax.remove("GNU.sparse.name").map_or(name, |name| OsString::from_vec(name).into());
            unpacker.add(&name, kind, modified, &mut Sparse::new(&name, &pax, entry)?)?;
        } else {
            unpacker.add(&name, kind, modified, &mut entry)?;
        }
    }
    Ok(())
}

/// The records of an entry's pax header. The library cannot parse a binary value, such as an extended attribute; it is skipped.
fn pax_records(entry: &mut Entry<'_, impl Read>) -> io::Result<BTreeMap<String, Vec<u8>>> {
    let records = entry.pax_extensions()?.into_iter().flatten().flatten();
    Ok(records.filter_map(|record| Some((record.key().ok()?.to_owned(), record.value_bytes().to_vec()))).collect())
}

/// Unpacks a zip archive.
fn zip(from: impl Read + Seek, unpacker: &mut Unpacker<'_>) -> Result<(), Error> {
    let unreadable = |error: zip::result::ZipError| Error::Unreadable(error.into());
    let mut archive = ZipArchive::new(from).map_err(unreadable)?;
    let zone = times::local_zone();
    for number in 0..archive.len() {
        let mut file = archive.by_index(number).map_err(unreadable)?;
        // PowerShell and .NET write backslashes.
        let name = file.name().map_err(unreadable)?.replace('\\', "/");
        let kind = if name.ends_with('/') {
            // Archives from Windows may give a directory the mode of a file.
            Kind::Directory { mode: mode_or(file.unix_mode().filter(|mode| mode & 0o100 != 0), 0o755) }
        } else if file.is_symlink() {
            let mut target = Vec::new();
            (&mut file).take(LINK_BYTES_MAX).read_to_end(&mut target).map_err(Error::Unreadable)?;
            Kind::Link { target: PathBuf::from(OsString::from_vec(target)), is_hard: false }
        } else {
            Kind::File { mode: mode_or(file.unix_mode(), 0o644) }
        };
        let modified = times::of_zip(file.extra_data_fields(), file.last_modified(), &zone);
        unpacker.add(Path::new(&name), kind, modified, &mut file)?;
    }
    Ok(())
}

/// The stored permission bits, or the default if there are none.
fn mode_or(stored: Option<u32>, default: u32) -> u32 {
    stored.filter(|mode| mode & 0o777 != 0).unwrap_or(default)
}
