//! State and field accessors shared by the importers.

use tidegate_model::limits::TEXT_BYTES_MAX;
use tidegate_model::{Artifact, Digests, Invalid};

use super::found::{Found, FoundVersion};
use crate::appcast::address::{self, UrlError};
use crate::appcast::cohorts::placeholder_sha256;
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
    pub(super) fn extend_version(&mut self, version: &str, notes: Option<&str>, artifacts: Vec<Artifact>) -> &mut FoundVersion {
        let index = self.found.versions.iter().position(|known| known.version == version).unwrap_or_else(|| {
            let notes = self.notes(version, notes.unwrap_or_default());
            self.found.versions.push(FoundVersion { version: version.into(), notes, ..FoundVersion::default() });
            self.found.versions.len() - 1
        });
        let known = &mut self.found.versions[index];
        artifacts.into_iter().for_each(|artifact| add_artifact(&mut known.artifacts, artifact));
        known
    }

    fn notes(&mut self, version: &str, notes: &str) -> String {
        let end = (0..=TEXT_BYTES_MAX.min(notes.len())).rfind(|end| notes.is_char_boundary(*end)).unwrap_or_default();
        if end < notes.len() {
            self.found.warnings.push(format!("the notes of {version} are truncated from {} to {end} bytes", notes.len()));
        }
        notes[..end].to_owned()
    }

    /// The field `size`, which tools write as `1002`, `"1002"` or `1002.0`; 0 if it is unknown.
    pub(super) fn size(&mut self, node: &Node) -> u64 {
        let Some(size) = text(node, "size") else { return 0 };
        let whole = size.split_once('.').filter(|(_, fraction)| *fraction == "0").map_or(size, |(whole, _)| whole);
        whole.parse().unwrap_or_else(|_| {
            self.warn(node, format_args!("size {size:?} is not a number of bytes and is not imported"));
            0
        })
    }

    /// Adds an artifact, or skips it if its URL is invalid.
    pub(super) fn file(&mut self, node: &Node, artifacts: &mut Vec<Artifact>, file: File<'_>) {
        let url = match address::resolve(file.url, self.base_url) {
            Ok(url) => url,
            Err(UrlError::Relative) => {
                return self.warn(node, format_args!("{:?} needs a base URL (--url): the file is left out", file.url));
            }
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

/// Adds an artifact unless it is there already. Names are unique in a bundle, so a repeated one gets a prefix.
fn add_artifact(artifacts: &mut Vec<Artifact>, artifact: Artifact) {
    if artifacts.iter().any(|known| Artifact { name: artifact.name.clone(), ..known.clone() } == artifact) {
        return;
    }
    let prefixes = artifact.platform.iter().cloned().chain((2..artifacts.len() + 2).map(|number| number.to_string()));
    let name = std::iter::once(artifact.name.clone())
        .chain(prefixes.map(|prefix| format!("{prefix}-{}", artifact.name)))
        .find(|name| artifacts.iter().all(|known| known.name != *name))
        .expect("there are more candidates than artifacts");
    artifacts.push(Artifact { name, ..artifact });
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

pub(super) fn missing_field(field: &str, expected: &str) -> Invalid {
    Invalid::new(field, "", format!("is missing: expected {expected}"))
}
