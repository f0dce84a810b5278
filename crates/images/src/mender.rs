//! Mender artifacts: a tar file whose compressed `header.tar` has JSON files.

use std::io::{Read, Seek};

use serde_json::Value;

use crate::{Error, Format, Image, input, strings};

/// The header follows the version, the manifest, its signature and its augmentation.
const HEADER_POSITION_MAX: usize = 5;
const END_OF_TAR: [u8; 1024] = [0; 1024];

pub(crate) fn read(mut file: impl Read + Seek) -> Result<Image, Error> {
    input::require_end(&mut file, |end| end.ends_with(&END_OF_TAR))?;
    for entry in tar::Archive::new(file).entries()?.take(HEADER_POSITION_MAX) {
        let entry = entry?;
        if entry.path_bytes().starts_with(b"header.tar") {
            let (is_plain, bytes) = (*entry.path_bytes() == *b"header.tar", input::part(entry)?);
            let plain = if is_plain { bytes } else { input::decompress(&bytes).ok_or(Error::Unsupported("compression"))?? };
            return header(&plain);
        }
    }
    Err(Error::Malformed("header"))
}

fn header(tar: &[u8]) -> Result<Image, Error> {
    let mut image = Image::new(Format::Mender);
    for entry in tar::Archive::new(tar).entries()? {
        let entry = entry?;
        let is_main = *entry.path_bytes() == *b"header-info";
        if !is_main && !entry.path_bytes().ends_with(b"/type-info") {
            continue;
        }
        let info: Value = serde_json::from_str(&input::text(&input::part(entry)?)).map_err(|_| Error::Malformed("header"))?;
        if is_main {
            // The second names are those of format 2.
            image.version = [&info["artifact_provides"], &info].iter().find_map(|it| strings(&it["artifact_name"]).pop());
            image.boards = strings(&info["device_types_compatible"]);
        }
        for (name, values) in info["artifact_depends"].as_object().into_iter().flatten().map(|(name, it)| (name, strings(it))) {
            match name.as_str() {
                _ if values.is_empty() => {}
                "device_type" => image.boards = values,
                "artifact_name" => image.from = values,
                _ => image.needs.push((name.clone(), values)),
            }
        }
    }
    if image.version.is_none() || image.boards.is_empty() { Err(Error::Malformed("header")) } else { Ok(image) }
}
