//! State shared by the importers.

use std::fmt::Display;

use tidegate_model::limits::TEXT_BYTES_MAX;
use tidegate_model::platform::Platform;
use tidegate_model::{Artifact, Digests, Protocol};

use super::files;
use super::found::{Found, FoundVersion};
use crate::appcast::address::{self, UrlError};
use crate::appcast::cohorts::placeholder_sha256;
use crate::input::{Input, byte_count};
use crate::served::file_name;

pub(super) struct Reader<'a> {
    pub(super) protocol: Protocol,
    pub(super) base_url: Option<&'a str>,
    pub(super) found: Found,
    /// The names of files without a SHA-256.
    pub(super) unhashed: Vec<String>,
}

/// A position in [`Found::versions`].
#[derive(Clone, Copy)]
pub(super) struct VersionIndex(pub(super) usize);

/// An artifact as described by the source.
#[derive(Default)]
pub(super) struct File<'n> {
    pub(super) url: &'n str,
    /// By default, the end of the URL.
    pub(super) name: Option<&'n str>,
    pub(super) sha256: Option<String>,
    pub(super) digests: Digests,
    pub(super) signature: Option<&'n str>,
    pub(super) platform: Platform<'n>,
    pub(super) parameters: Vec<(&'static str, String)>,
}

impl Reader<'_> {
    pub(super) fn warn(&mut self, input: Input<'_>, text: impl Display) {
        self.found.warnings.push(input.locate(text));
    }

    /// Warns that an item is left out, with all its fields.
    pub(super) fn skip(&mut self, input: Input<'_>, item: impl Display, why: impl Display) {
        input.consume();
        self.warn(input, format_args!("{item} is left out: {why}"));
    }

    /// Finds or adds a version. Its first notes are kept.
    pub(super) fn version(&mut self, channel: Option<&str>, version: &str, notes: Option<&str>) -> VersionIndex {
        let Found { versions, warnings, .. } = &mut self.found;
        let version = version.strip_prefix(['v', 'V']).filter(|rest| rest.starts_with(char::is_numeric)).unwrap_or(version);
        let known = versions.iter().position(|known| known.version == version && known.channel.as_deref() == channel);
        let index = known.unwrap_or_else(|| {
            versions.push(FoundVersion { version: version.into(), channel: channel.map(Into::into), ..FoundVersion::default() });
            versions.len() - 1
        });
        let Some(notes) = notes else { return VersionIndex(index) };
        let end = notes.floor_char_boundary(TEXT_BYTES_MAX);
        if versions[index].notes.is_empty() {
            notes[..end].clone_into(&mut versions[index].notes);
            if end < notes.len() {
                warnings.push(format!("the notes of {version} are truncated from {} to {end} bytes", notes.len()));
            }
        } else if versions[index].notes != notes[..end] {
            warnings.push(format!("{version} has different notes for its platforms: only the first are imported"));
        }
        VersionIndex(index)
    }

    /// Adds a file to a version, unless its clients could not be served. Returns whether it was added.
    pub(super) fn file(&mut self, version: VersionIndex, input: Input<'_>, file: File<'_>) -> bool {
        let name = file.name.unwrap_or_else(|| file_name(file.url));
        let platform = file.platform.to_string();
        let artifact = self.artifact(input, name, file);
        let version = &mut self.found.versions[version.0];
        version.listed.push((platform.clone(), name.to_owned()));
        let added = artifact.and_then(|artifact| files::add(&mut version.artifacts, artifact));
        added.map_err(|why| self.skip(input, format_args!("file {name} ({platform})"), why)).is_ok()
    }

    fn artifact(&mut self, input: Input<'_>, name: &str, file: File<'_>) -> Result<Artifact, String> {
        let url = address::resolve(file.url, self.base_url).map_err(|why| match why {
            UrlError::Relative => "it needs a base URL (--url)".to_owned(),
            UrlError::Foreign | UrlError::Malformed => format!("{:?} {}", file.url, why.rule()),
        })?;
        let (size, is_unhashed) = (self.size(input), file.sha256.is_none());
        let identity = file.digests.sha512.as_deref().or(file.signature);
        let artifact = Artifact {
            name: name.to_owned(),
            size,
            sha256: file.sha256.unwrap_or_else(|| placeholder_sha256(&url, size, identity)),
            base_sha256: None,
            url: Some(url),
            digests: file.digests,
            signature: file.signature.map(str::to_owned),
            platform: file.platform.with_parameters(&file.parameters),
        };
        if let Some(invalid) = artifact.validate().first() {
            return Err(format!("{} {}", invalid.field, invalid.rule));
        }
        let missing = self.protocol.missing(&artifact).join(", ");
        if !missing.is_empty() {
            // A real SHA-256 still lets the agent verify the file.
            if is_unhashed {
                return Err(format!("it has no valid {missing}"));
            }
            self.warn(input, format_args!("{name} has no valid {missing}, which {} clients need", self.protocol.as_str()));
        }
        self.unhashed.extend(is_unhashed.then(|| name.to_owned()));
        Ok(artifact)
    }

    /// The field `size`; 0 if it is unknown.
    fn size(&mut self, input: Input<'_>) -> u64 {
        let Some(size) = input.text("size") else { return 0 };
        byte_count(size).unwrap_or_else(|| {
            self.warn(input, format_args!("size {size:?} is not a number of bytes and is not imported"));
            0
        })
    }
}
