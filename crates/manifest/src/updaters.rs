//! Imports versions and devices from electron-updater and Tauri files, and from Nebraska and hawkBit API responses.
//!
//! An invalid artifact or device is skipped with a warning. Nothing that a device would install is guessed.

mod digest;
mod electron;
mod found;
mod hawkbit;
mod nebraska;
mod reader;
mod tauri;
#[cfg(test)]
mod tests;

use tidegate_model::Protocol;

pub use self::found::{Found, FoundDevice, FoundVersion};
use self::reader::Reader;
use crate::Source;
use crate::error::ManifestError;
use crate::tree::{self, Node};

/// The source format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Updater {
    /// `latest.yml`, `latest-linux.yml` and so on.
    Electron,
    /// The JSON file of Tauri and cargo-packager.
    Tauri,
    /// One channel of a Nebraska application.
    Nebraska {
        /// The name.
        channel: String,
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
/// A file is malformed or has another format.
pub fn read(updater: &Updater, sources: &[Source], base_url: Option<&str>) -> Result<Found, Vec<ManifestError>> {
    let base_url = base_url.map(folder_url);
    let mut hawkbit = hawkbit::Parts::default();
    let mut reader = Reader { name: "", base_url: base_url.as_deref(), found: Found::default() };
    for source in sources {
        let node = document(source)?;
        reader.name = &source.name;
        let read = match updater {
            Updater::Electron => electron::read(&mut reader, &node),
            Updater::Tauri => tauri::read(&mut reader, &node),
            Updater::Nebraska { channel } => nebraska::read(&mut reader, &node, channel),
            Updater::Hawkbit => hawkbit::read(&mut reader, &node, &mut hawkbit),
        };
        read.map_err(|invalid| vec![ManifestError::at(&source.name, node.mark, invalid)])?;
    }
    hawkbit.join(&mut reader);
    Ok(reader.found)
}

/// A base URL names a folder, with or without a final slash, unless it is the URL of the update file.
fn folder_url(url: &str) -> String {
    let url = url.trim().split(['?', '#']).next().unwrap_or_default();
    if ["/", ".yml", ".yaml", ".json"].iter().any(|end| url.ends_with(end)) { url.to_owned() } else { format!("{url}/") }
}

fn document(source: &Source) -> Result<Node, Vec<ManifestError>> {
    let refuse = |rule: &str| vec![ManifestError::of_source(&source.name, rule)];
    ManifestError::check_size(&source.name, &source.text)?;
    let (mut nodes, errors) = tree::read(&source.name, &source.text, &mut tree::Budget::default());
    if !errors.is_empty() {
        return Err(errors);
    }
    match (nodes.pop(), nodes.is_empty()) {
        (Some(node), true) => Ok(node),
        (None, _) => Err(refuse("is empty")),
        (Some(_), false) => Err(refuse("must be one document")),
    }
}
