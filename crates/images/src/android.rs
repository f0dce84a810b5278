//! Android OTA packages: a zip file with `key=value` lines in one entry.

use std::io::{Read, Seek};

use zip::ZipArchive;
use zip::result::ZipError;

use crate::{Android, Error, Format, Image, input, present};

const METADATA: &str = "META-INF/com/android/metadata";
const END_OF_DIRECTORY: &[u8] = b"PK\x05\x06";
/// Of that record, without its comment. The last two are the comment's length.
const END_OF_DIRECTORY_BYTES: usize = 22;

/// Whether the end of a zip file has its last record and that record's comment, which holds the signature of an OTA package.
fn has_trailer(end: &[u8]) -> bool {
    end.windows(END_OF_DIRECTORY_BYTES).enumerate().any(|(at, record)| {
        let comment_bytes = usize::from(u16::from_le_bytes([record[record.len() - 2], record[record.len() - 1]]));
        record.starts_with(END_OF_DIRECTORY) && at + record.len() + comment_bytes <= end.len()
    })
}

pub(crate) fn read(mut file: impl Read + Seek) -> Result<Option<Image>, Error> {
    input::require_end(&mut file, has_trailer)?;
    let mut archive = ZipArchive::new(file).map_err(std::io::Error::from)?;
    let text = match archive.by_name(METADATA) {
        Err(ZipError::FileNotFound) => return Ok(None),
        entry => input::text(&input::part(entry.map_err(std::io::Error::from)?)?),
    };
    let value =
        |key: &str| text.lines().filter_map(|line| line.split_once('=')).find(|(own, _)| own.trim() == key).map(|it| it.1);
    let list = |key| value(key).into_iter().flat_map(|list| list.split('|')).filter_map(present);
    let one = |key| value(key).and_then(present);
    let boards = Vec::from_iter(list("pre-device"));
    if boards.is_empty() {
        return Err(Error::Malformed("metadata, which lacks pre-device,"));
    }
    let android = Android {
        built_at: one("post-timestamp"),
        sdk: one("post-sdk-level"),
        patch_level: one("post-security-patch-level"),
        property_files: one("ota-property-files"),
        wipes_data: one("ota-wipe").is_some_and(|flag| flag == "yes"),
    };
    let from = list("pre-build-incremental").chain(list("pre-build")).collect();
    Ok(Some(Image { version: one("post-build-incremental"), boards, from, android, ..Image::new(Format::Android) }))
}
