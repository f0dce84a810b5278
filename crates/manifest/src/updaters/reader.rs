//! State and field accessors shared by the importers.

use tidegate_model::{Artifact, Digests, Invalid};

use super::found::{Found, FoundVersion};
use crate::appcast::{address, cohorts::stand_in};
use crate::tree::{Data, Node};

/// Reads nodes, and gathers what it finds.
pub(super) struct Reader<'a> {
    pub(super) name: &'a str,
    pub(super) base_url: Option<&'a str>,
    pub(super) found: Found,
}

/// A file as it is described.
#[derive(Default)]
pub(super) struct File<'n> {
    pub(super) url: &'n str,
    pub(super) size: u64,
    pub(super) sha256: Option<String>,
    pub(super) digests: Digests,
    pub(super) signature: Option<String>,
    pub(super) platform: Option<String>,
}

impl Reader<'_> {
    pub(super) fn warn(&mut self, node: &Node, text: impl std::fmt::Display) {
        self.found.warnings.push(format!("{}:{}: {text}", self.name, node.mark.line));
    }

    /// Adds artifacts to a version, which is created with `notes` if it is new.
    pub(super) fn extend_version(&mut self, version: &str, notes: Option<&str>, artifacts: Vec<Artifact>) {
        match self.found.versions.iter_mut().find(|known| known.version == version) {
            Some(known) => known.artifacts.extend(artifacts),
            None => {
                self.found.versions.push(FoundVersion { version: version.into(), notes: notes.unwrap_or("").into(), artifacts })
            }
        }
    }

    /// Adds a file; one without a usable address is left out.
    pub(super) fn file(&mut self, node: &Node, artifacts: &mut Vec<Artifact>, file: File<'_>) {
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
pub(super) fn text<'n>(node: &'n Node, field: &str) -> Option<&'n str> {
    Some(node.get(field)?.scalar()?.text.trim()).filter(|text| !text.is_empty() && *text != "null")
}

pub(super) fn list<'n>(node: &'n Node, field: &str) -> &'n [Node] {
    match node.get(field).map(|node| &node.data) {
        Some(Data::List(items)) => items,
        _ => &[],
    }
}

pub(super) fn whole_number(node: &Node, field: &str) -> u64 {
    text(node, field).and_then(|text| text.parse().ok()).unwrap_or_default()
}

/// What is missing that every file of the updater has.
pub(super) fn no_field(field: &str, whose: &str) -> Invalid {
    Invalid::new(field, "", format!("must be there: this is no {whose}"))
}
