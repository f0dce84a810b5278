//! Detects the format of an archive, and reads tar and zip.

// past the seam: the decoders need streams
use std::fs::File;
use std::io::{self, BufReader, Read, Seek};
use std::path::{Path, PathBuf};

use bzip2::bufread::MultiBzDecoder;
use flate2::bufread::MultiGzDecoder;
use lzma_rust2::XzReader;
use tar::{Archive, EntryType};
use zip::ZipArchive;

use super::{Error, Kind, Unpacker};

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
        let kind = match entry.header().entry_type() {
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
        unpacker.add(&name, kind, &mut entry)?;
    }
    Ok(())
}

/// Unpacks a zip archive.
fn zip(from: impl Read + Seek, unpacker: &mut Unpacker<'_>) -> Result<(), Error> {
    let unreadable = |error: zip::result::ZipError| Error::Unreadable(error.into());
    let mut archive = ZipArchive::new(from).map_err(unreadable)?;
    for number in 0..archive.len() {
        let mut file = archive.by_index(number).map_err(unreadable)?;
        // PowerShell and .NET write backslashes.
        let name = file.name().map_err(unreadable)?.replace('\\', "/");
        let kind = if name.ends_with('/') {
            // Archives from Windows may give a directory the mode of a file.
            Kind::Directory { mode: mode_or(file.unix_mode().filter(|mode| mode & 0o100 != 0), 0o755) }
        } else if file.is_symlink() {
            let mut target = String::new();
            (&mut file).take(LINK_BYTES_MAX).read_to_string(&mut target).map_err(Error::Unreadable)?;
            Kind::Link { target: PathBuf::from(target), is_hard: false }
        } else {
            Kind::File { mode: mode_or(file.unix_mode(), 0o644) }
        };
        unpacker.add(Path::new(&name), kind, &mut file)?;
    }
    Ok(())
}

/// The stored permission bits, or the default if there are none.
fn mode_or(stored: Option<u32>, default: u32) -> u32 {
    stored.filter(|mode| mode & 0o777 != 0).unwrap_or(default)
}
