//! Reads what an OS update says about itself: Android OTA packages, and the files of SWUpdate, RAUC and Mender.
//!
//! It reads only headers and manifests, at most [`limits::READ_BYTES_MAX`] of any file, and verifies no signature: devices do that. Start
//! with [`read`]; each format has a file.

mod android;
mod ends;
mod input;
pub mod limits;
mod mender;
mod rauc;
mod swupdate;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests;

use std::io::{self, Read, Seek};

pub use self::ends::Ends;
use self::input::Bounded;

/// The format of an update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// An OTA package.
    Android,
    /// `.swu`
    SwUpdate,
    /// `.raucb`
    Rauc,
    /// `.mender`
    Mender,
}

/// The metadata of an update. An empty list restricts nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Image {
    /// Its format.
    pub format: Format,
    /// Its version, build ID or artifact name.
    pub version: Option<String>,
    /// The models, boards or device types that it is for.
    pub boards: Vec<String>,
    /// Their hardware revisions.
    pub revisions: Vec<String>,
    /// The builds that it applies to, if it is incremental.
    pub from: Vec<String>,
    /// Other attributes of a device, each with the values that it accepts.
    pub needs: Vec<(String, Vec<String>)>,
    /// What only an OTA package states.
    pub android: Android,
}

/// What the updaters of phones read besides.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Android {
    /// The time of the build, in Unix seconds.
    pub built_at: Option<String>,
    /// The API level.
    pub sdk: Option<String>,
    /// The security patch level.
    pub patch_level: Option<String>,
    /// The offsets of its entries, for streaming.
    pub property_files: Option<String>,
    /// Whether installing it erases the user's data.
    pub wipes_data: bool,
}

/// Why the metadata of an update cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Only a device has the key.
    #[error("it is encrypted, or in an unknown format")]
    Opaque,
    /// A part is missing or breaks its format.
    #[error("its {0} is malformed")]
    Malformed(&'static str),
    /// It uses a feature that is not implemented.
    #[error("its {0} is not supported")]
    Unsupported(&'static str),
    /// A part exceeds one of the [`limits`].
    #[error("its metadata is larger than {} MiB", limits::PART_BYTES_MAX >> 20)]
    TooLarge,
    /// It lacks the end that its format requires, so no device can install it.
    #[error("it is truncated")]
    Truncated,
    /// It is damaged or unreadable.
    #[error("it is damaged or unreadable ({0})")]
    Io(#[from] io::Error),
}

impl Image {
    fn new(format: Format) -> Self {
        let (boards, revisions, from, needs) = Default::default();
        Self { format, version: None, boards, revisions, from, needs, android: Android::default() }
    }
}

/// The metadata of a file; `None` if it is no such update. Its content decides the format, and its `name` only whether an unknown one is
/// an error.
///
/// # Errors
/// It seems to be an update, but its metadata cannot be read.
pub fn read(name: &str, file: impl Read + Seek) -> Result<Option<Image>, Error> {
    let (mut file, mut start) = (Bounded::new(file), Vec::new());
    file.by_ref().take(8).read_to_end(&mut start)?;
    file.rewind()?;
    let extension = name.rsplit_once('.').map(|(_, extension)| extension.to_ascii_lowercase());
    let is_named = matches!(extension.as_deref(), Some("swu" | "raucb" | "mender"));
    let found = match &start[..] {
        [b'P', b'K', 3, 4, ..] => return android::read(file),
        [b'0', b'7', b'0', b'7', b'0', b'1' | b'2', ..] => swupdate::read(file),
        b"version\0" => mender::read(file),
        [b'h', b's', b'q', b's', ..] => rauc::read(file),
        _ => Err(Error::Opaque),
    };
    // Other cpio, tar and SquashFS files are ordinary payloads.
    if is_named { found.map(Some) } else { Ok(found.ok()) }
}

/// The trimmed text, unless it is empty.
fn present(text: &str) -> Option<String> {
    Some(text.trim().to_owned()).filter(|text| !text.is_empty())
}

/// The strings of a JSON value that is one or a list of them.
fn strings(value: &serde_json::Value) -> Vec<String> {
    let items = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    items.iter().filter_map(|item| present(item.as_str()?)).collect()
}
