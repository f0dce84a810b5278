//! RAUC bundles: a SquashFS, a CMS signature, and its length. The manifest is in the signature of a `verity` bundle, and in the file system
//! of a `plain` one.

mod squashfs;

use std::io::{Read, Seek, SeekFrom};

use crate::{Error, Format, Image, input, present};

/// The object identifier of CMS `SignedData`.
const SIGNED_DATA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 7, 2];

pub(crate) fn read(mut file: impl Read + Seek) -> Result<Image, Error> {
    let (end, malformed) = (file.seek(SeekFrom::End(-8))?, || Error::Malformed("signature"));
    let length = input::at(&mut file, end, 8)?.iter().fold(0, |length, byte| length << 8 | u64::from(*byte));
    let cms = input::at(&mut file, end.checked_sub(length).filter(|_| length > 0).ok_or(Error::Truncated)?, length)?;
    let manifest = match signed_content(&cms).ok_or_else(malformed)? {
        Some(manifest) => manifest.to_vec(),
        None => squashfs::file_in_root(&mut file, b"manifest.raucm")?,
    };
    let text = input::text(&manifest);
    let section =
        text.lines().map(str::trim).skip_while(|line| *line != "[update]").skip(1).take_while(|line| !line.starts_with('['));
    let value = |key| {
        section.clone().filter_map(|line| line.split_once('=')).find(|(own, _)| own.trim() == key).and_then(|it| present(it.1))
    };
    let boards = vec![value("compatible").ok_or(Error::Malformed("manifest"))?];
    Ok(Image { version: value("version").or_else(|| value("build")), boards, ..Image::new(Format::Rauc) })
}

/// The content of a signature, which is absent if the signature is detached.
fn signed_content(cms: &[u8]) -> Option<Option<&[u8]>> {
    let info = child(cms, 0)?;
    child(info, 0).filter(|kind| *kind == SIGNED_DATA)?;
    // SignedData has a version, the digest algorithms, and then the type and the optional content.
    let content = child(child(child(info, 1)?, 0)?, 2)?;
    Some(child(content, 1).and_then(|wrapped| child(wrapped, 0)))
}

/// The content of one of the DER elements in a row.
fn child(mut der: &[u8], index: usize) -> Option<&[u8]> {
    let mut content = der;
    for _ in 0..=index {
        let (length, rest) = match der {
            [_, length @ ..=0x7f, rest @ ..] => (usize::from(*length), rest),
            [_, count @ 0x81..=0x83, rest @ ..] => {
                let (digits, rest) = rest.split_at_checked(usize::from(count & 3))?;
                (digits.iter().fold(0, |length, digit| length << 8 | usize::from(*digit)), rest)
            }
            _ => return None,
        };
        (content, der) = rest.split_at_checked(length)?;
    }
    Some(content)
}
