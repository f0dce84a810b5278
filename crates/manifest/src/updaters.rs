//! What people have who come from other updaters: static files of electron-updater and Tauri, and what Nebraska and hawkBit say over
//! their APIs. It becomes versions with their files, and devices; what is made of them is for the caller.
//!
//! These files say little, and every reader takes what it understands: what it does not is named with its line, and costs the file or
//! device that it is about. Nothing is ever guessed that a device would install.

mod digits;
mod electron;
mod hawkbit;
mod nebraska;
mod tauri;
#[cfg(test)]
mod tests;

use tidegate_model::{Artifact, Device, DeviceKey, DeviceState, Digests, Invalid, ProductId};

use crate::appcast::{address, cohorts::stand_in};
use crate::error::ManifestError;
use crate::tree::{self, Data, Node};
use crate::{Source, limits};

/// Whose data it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Updater {
    /// `latest.yml`, `latest-linux.yml` and so on.
    Electron,
    /// The JSON file of Tauri and cargo-packager.
    Tauri,
    /// An application of Nebraska: its channel of this name.
    Nebraska {
        /// The name.
        channel: String,
    },
    /// Targets, distribution sets and artifacts of hawkBit.
    Hawkbit,
}

/// A version with its files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FoundVersion {
    /// As it was written.
    pub version: String,
    /// For people.
    pub notes: String,
    /// What devices fetch.
    pub artifacts: Vec<Artifact>,
}

/// What another updater knows of a device. It is no [`Device`], so that it cannot be written over a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundDevice {
    /// Its key.
    pub key: DeviceKey,
    /// SHA-256 of its token, if the source has one.
    pub token_sha256: Option<String>,
}

impl FoundDevice {
    /// The record after the import: `stored`, or a new record, with only the imported fields changed.
    #[must_use]
    pub fn merged(self, product: &ProductId, stored: Option<&Device>) -> Device {
        let mut device = stored.cloned().unwrap_or_else(|| Device {
            key: self.key,
            product: product.clone(),
            cohort: None,
            attributes: Default::default(),
            tags: Default::default(),
            state: DeviceState::Active,
            security_epoch: 0,
            token_sha256: None,
        });
        device.token_sha256 = self.token_sha256.or(device.token_sha256);
        device
    }
}

/// Everything that was understood.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Found {
    /// In the order of the files.
    pub versions: Vec<FoundVersion>,
    /// In the order of the files; overlapping pages repeat a device.
    pub devices: Vec<FoundDevice>,
    /// What was left out, and why.
    pub warnings: Vec<String>,
}

/// Reads the files of one updater. Relative addresses are joined to `base_url`.
///
/// # Errors
/// A file is not one of this updater, or nothing in it is understood.
pub fn read(updater: &Updater, sources: &[Source], base_url: Option<&str>) -> Result<Found, Vec<ManifestError>> {
    let mut reader = Reader { name: "", base_url, found: Found::default() };
    let mut hawkbit = hawkbit::Parts::default();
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

fn document(source: &Source) -> Result<Node, Vec<ManifestError>> {
    let refuse = |rule: String| vec![ManifestError::at(&source.name, tree::Mark::default(), Invalid::new("", "", rule))];
    if source.text.len() > limits::MANIFEST_BYTES_MAX {
        return Err(refuse(format!("{} bytes must be at most {}", source.text.len(), limits::MANIFEST_BYTES_MAX)));
    }
    let (mut nodes, errors) = tree::read(&source.name, &source.text, &mut tree::Budget::default());
    if !errors.is_empty() {
        return Err(errors);
    }
    match (nodes.pop(), nodes.is_empty()) {
        (Some(node), true) => Ok(node),
        (None, _) => Err(refuse("is empty".to_owned())),
        (Some(_), false) => Err(refuse("must be one document".to_owned())),
    }
}

/// Reads nodes, and gathers what it finds.
struct Reader<'a> {
    name: &'a str,
    base_url: Option<&'a str>,
    found: Found,
}

/// A file as it is described.
#[derive(Default)]
struct File<'n> {
    url: &'n str,
    size: u64,
    sha256: Option<String>,
    digests: Digests,
    signature: Option<String>,
    platform: Option<String>,
}

impl Reader<'_> {
    fn warn(&mut self, node: &Node, text: impl std::fmt::Display) {
        self.found.warnings.push(format!("{}:{}: {text}", self.name, node.mark.line));
    }

    /// Adds a file; one without a usable address is left out.
    fn file(&mut self, node: &Node, artifacts: &mut Vec<Artifact>, file: File<'_>) {
        let url = match address::whole(file.url, self.base_url) {
            Ok(url) => url,
            Err(why) => return self.warn(node, format_args!("{:?} {}: the file is left out", file.url, why.rule())),
        };
        let path = url.split(['?', '#']).next().unwrap_or_default();
        let name = path.rsplit('/').next().filter(|name| !name.is_empty()).unwrap_or("update").to_owned();
        let File { size, sha256, digests, signature, platform, .. } = file;
        let sha256 = sha256.unwrap_or_else(|| {
            self.warn(node, format_args!("{name} has no SHA-256: a hash of what is said of it stands in its place"));
            stand_in(&url, size, digests.sha512.as_deref().or(signature.as_deref()))
        });
        artifacts.push(Artifact { name, size, sha256, base_sha256: None, url: Some(url), digests, signature, platform });
    }
}

/// The text of a field; nothing if it is missing, empty or no scalar.
fn text<'n>(node: &'n Node, field: &str) -> Option<&'n str> {
    match &node.get(field)?.data {
        Data::Scalar(scalar) => Some(scalar.text.trim()).filter(|text| !text.is_empty() && *text != "null"),
        Data::List(_) | Data::Map(_) => None,
    }
}

fn list<'n>(node: &'n Node, field: &str) -> &'n [Node] {
    match node.get(field).map(|node| &node.data) {
        Some(Data::List(items)) => items,
        _ => &[],
    }
}

fn whole_number(node: &Node, field: &str) -> u64 {
    text(node, field).and_then(|text| text.parse().ok()).unwrap_or_default()
}

/// What is missing that every file of the updater has.
fn no_field(field: &str, whose: &str) -> Invalid {
    Invalid::new(field, "", format!("must be there: this is no {whose}"))
}
