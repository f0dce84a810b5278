//! Imports versions and devices from electron-updater and Tauri files, and from Nebraska and hawkBit API responses.
//!
//! An invalid artifact or device is skipped with a warning. Nothing that a device would install is guessed.

#![expect(clippy::result_large_err, reason = "returned once per input, and then moved into a list")]

mod digest;
mod electron;
mod files;
mod found;
mod hawkbit;
mod nebraska;
mod reader;
mod tauri;
#[cfg(test)]
mod tests;

use tidegate_model::Protocol;

pub use self::files::merge;
pub use self::found::{Found, FoundDevice, FoundVersion, INSTALLED_VERSION};
use self::reader::Reader;
use crate::Source;
use crate::error::ManifestError;
use crate::input;

/// The source format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Updater {
    /// `latest.yml`, `latest-linux.yml` and so on.
    Electron,
    /// The JSON file of Tauri and cargo-packager.
    Tauri,
    /// Channels of a Nebraska application.
    Nebraska {
        /// Their names.
        channels: Vec<String>,
    },
    /// Targets, distribution sets and artifacts of hawkBit.
    Hawkbit,
}

impl Updater {
    /// The protocol that its clients use.
    #[must_use]
    pub fn protocol(&self) -> Protocol {
        match self {
            Self::Electron => Protocol::Electron,
            Self::Tauri => Protocol::Tauri,
            Self::Nebraska { .. } => Protocol::Omaha,
            Self::Hawkbit => Protocol::Ddi,
        }
    }
}

/// Parses the files of one updater. Relative URLs are resolved against `base_url`.
///
/// # Errors
/// Every file is malformed or has another format.
pub fn read(updater: &Updater, sources: &[Source], base_url: Option<&str>) -> Result<Found, Vec<ManifestError>> {
    let (mut pages, mut errors) = (Vec::new(), Vec::new());
    for (parsed, failures) in sources.iter().map(input::pages) {
        pages.extend(parsed);
        errors.extend(failures);
    }
    let base_url = base_url.map(folder_url);
    let mut reader =
        Reader { protocol: updater.protocol(), base_url: base_url.as_deref(), found: Found::default(), unhashed: Vec::new() };
    let (mut hawkbit, mut is_any_read) = (hawkbit::Parts::default(), false);
    for root in pages.iter().map(input::Page::root) {
        let read = match updater {
            Updater::Electron => electron::read(&mut reader, root),
            Updater::Tauri => tauri::read(&mut reader, root),
            Updater::Nebraska { channels } => nebraska::read(&mut reader, root, channels),
            Updater::Hawkbit => hawkbit.read(&mut reader, root),
        };
        is_any_read |= read.is_ok();
        errors.extend(read.err());
    }
    if !is_any_read {
        return Err(errors);
    }
    hawkbit.join(&mut reader);
    let Reader { mut found, unhashed, .. } = reader;
    found.warnings.extend(errors.iter().map(|error| format!("{error}: the document is left out")));
    found.warnings.extend(unhashed.first().map(|first| {
        format!("files without a SHA-256: {} (first: {first}); they get a placeholder, so the agent refuses them", unhashed.len())
    }));
    found.warnings.extend(input::unread(&pages));
    Ok(found)
}

/// A base URL names a folder, with or without a final slash, unless it is the URL of the update file.
fn folder_url(url: &str) -> String {
    let url = url.trim().split(['?', '#']).next().unwrap_or_default();
    if ["/", ".yml", ".yaml", ".json"].iter().any(|end| url.ends_with(end)) { url.to_owned() } else { format!("{url}/") }
}
