//! State and field accessors shared by the importers.

use tidegate_model::{Artifact, Digests, Invalid};

use super::found::{Found, FoundVersion};
use crate::appcast::{address, cohorts::placeholder_sha256};
use crate::tree::{Data, Node};

pub(super) struct Reader<'a> {
    pub(super) name: &'a str,
    pub(super) base_url: Option<&'a str>,
    pub(super) found: Found,
}

/// An artifact as described by the source.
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

    /// Adds an artifact, or skips it if its URL is invalid.
    pub(super) fn file(&mut self, node: &Node, artifacts: &mut Vec<Artifact>, file: File<'_>) {
        let url = match address::resolve(file.url, self.base_url) {
            Ok(url) => url,
            Err(why) => return self.warn(node, format_args!("{:?} {}: the file is left out", file.url, why.rule())),
        };
        let path = url.split(['?', '#']).next().unwrap_or_default();
        let name = path.rsplit('/').next().filter(|name| !name.is_empty()).unwrap_or("update").to_owned();
        let File { size, sha256, digests, signature, platform, .. } = file;
        let sha256 = sha256.unwrap_or_else(|| {
            self.warn(node, format_args!("{name} has no SHA-256: a hash of its metadata is used as a placeholder"));
            placeholder_sha256(&url, size, digests.sha512.as_deref().or(signature.as_deref()))
        });
        artifacts.push(Artifact { name, size, sha256, base_sha256: None, url: Some(url), digests, signature, platform });
    }
}

/// A field's text; `None` if it is missing, empty or not a scalar.
pub(super) fn text<'n>(node: &'n Node, field: &str) -> Option<&'n str> {
    Some(node.get(field)?.scalar()?.text.trim()).filter(|text| !text.is_empty() && *text != "null")
}

pub(super) fn list<'n>(node: &'n Node, field: &str) -> &'n [Node] {
    match node.get(field).map(|node| &node.data) {
        Some(Data::List(items)) => items,
        _ => &[],
    }
}

pub(super) fn integer(node: &Node, field: &str) -> u64 {
    text(node, field).and_then(|text| text.parse().ok()).unwrap_or_default()
}

pub(super) fn missing_field(field: &str, expected: &str) -> Invalid {
    Invalid::new(field, "", format!("is missing: expected {expected}"))
}
