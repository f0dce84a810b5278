//! Parses an item's enclosures: the full files and their deltas.

use roxmltree::Node;
use tidegate_model::{Invalid, VersionText, limits::ARTIFACTS_MAX};

use super::super::xml::{self, SPARKLE, TIDEGATE};
use super::super::{address, platform};
use super::File;
use super::reader::{Reader, shorten};
use crate::{input, scalar, served};

/// Leaves room for the other parameters of the platform.
const ARGUMENTS_BYTES_MAX: usize = 160;

impl<'n> Reader<'_, '_, 'n> {
    /// The files, the full ones first. An invalid one is skipped, unless no full file would remain.
    pub(super) fn files(&mut self, enclosures: &[Node<'n, 'n>]) -> Vec<File> {
        let mut files: Vec<File> = Vec::new();
        for node in enclosures.iter().copied() {
            match self.file(node, &files, None) {
                Ok(file) if files.len() == ARTIFACTS_MAX || files.iter().any(|known| known.platform == file.platform) => {
                    self.warn(node, &format!("{} is left out: only the first enclosure for a platform is used", file.name));
                }
                Ok(file) => files.push(file),
                Err(invalid) if files.is_empty() && enclosures.last() == Some(&node) => {
                    self.refuse(node, &invalid.field, &invalid.value, invalid.rule);
                }
                Err(invalid) => self.warn(node, &format!("{invalid}: the enclosure is left out")),
            }
        }
        let deltas = self.sparkle("deltas").into_iter().flat_map(|node| node.children());
        for node in deltas.filter(|node| xml::is_plain(*node, "enclosure")) {
            if files.len() == ARTIFACTS_MAX {
                self.warn(node, &format!("has more than {ARTIFACTS_MAX} enclosures: the rest is left out"));
                break;
            }
            let from = node.attribute((SPARKLE, "deltaFrom")).map(str::trim).unwrap_or_default();
            let from = VersionText::new(from).map_err(|invalid| invalid.at("sparkle:deltaFrom"));
            match from.and_then(|from| self.file(node, &files, Some(from))) {
                Ok(file) => files.push(file),
                Err(Invalid { field, value, rule }) => {
                    self.warn(node, &format!("{field}: {value:?} {rule}: the delta is left out"));
                }
            }
        }
        files
    }

    fn file(&mut self, node: Node<'n, 'n>, others: &[File], delta_from: Option<VersionText>) -> Result<File, Invalid> {
        let written = node.attribute("url").unwrap_or_default();
        let url = address::resolve(written, self.feed_url).map_err(|why| Invalid::new("enclosure.url", written, why.rule()))?;
        let length = node.attribute("length").map(str::trim).unwrap_or_default();
        let length = scalar::number(length).or_else(|| input::byte_count(length)).unwrap_or_else(|| {
            let text = if length.is_empty() {
                "enclosure.length is missing and is treated as 0".to_owned()
            } else {
                format!("enclosure.length: {:?} is not an integer and is treated as 0", shorten(length))
            };
            self.warn(node, &text);
            0
        });
        let sha256 = node.attribute((TIDEGATE, "sha256")).map(|text| text.trim().to_ascii_lowercase());
        if let Some(text) = sha256.as_ref().filter(|text| !is_sha256(text)) {
            return Err(Invalid::new("enclosure.tidegate:sha256", text, "must be 64 hexadecimal digits"));
        }
        let signature =
            node.attribute((SPARKLE, "edSignature")).map(|text| text.trim().to_owned()).filter(|text| !text.is_empty());
        if let Some(text) = signature.as_ref().filter(|text| !is_base64(text)) {
            return Err(Invalid::new("enclosure.sparkle:edSignature", text, "must be at most 256 characters of base64"));
        }
        let name = file_name(&url, others);
        let platform = match others.first().filter(|_| delta_from.is_some()) {
            Some(full) => full.platform.clone(),
            None => node.attribute((SPARKLE, "os")).and_then(platform::of_marker).unwrap_or_default().to_string(),
        };
        let (dsa_signature, parameters) = (self.dsa_signature(node), parameters(node)?);
        Ok(File { url, name, length, signature, dsa_signature, platform, parameters, sha256, delta_from })
    }

    /// Older WinSparkle feeds have it as an element beside the enclosure.
    fn dsa_signature(&mut self, node: Node<'n, 'n>) -> Option<String> {
        let beside = || self.sparkle("dsaSignature").filter(|element| element.parent() == node.parent()).map(xml::text);
        let text: String =
            node.attribute((SPARKLE, "dsaSignature")).map(str::to_owned).or_else(beside)?.split_whitespace().collect();
        if !is_base64(&text) {
            self.warn(node, &format!("sparkle:dsaSignature: {:?} is not base64 and is left out", shorten(&text)));
            return None;
        }
        Some(text).filter(|text| !text.is_empty())
    }
}

fn parameters(node: Node<'_, '_>) -> Result<Vec<(&'static str, String)>, Invalid> {
    let Some(text) = node.attribute((SPARKLE, "installerArguments")).filter(|text| !text.is_empty()) else {
        return Ok(Vec::new());
    };
    if text.len() > ARGUMENTS_BYTES_MAX || text.contains(|c: char| c == ';' || c.is_control()) {
        let rule = format!("must be one line of at most {ARGUMENTS_BYTES_MAX} bytes without a semicolon");
        return Err(Invalid::new("enclosure.sparkle:installerArguments", text, rule));
    }
    Ok(vec![(platform::ARGUMENTS, text.to_owned())])
}

/// The last path segment, with a suffix if needed to make it unique.
fn file_name(url: &str, others: &[File]) -> String {
    let last = served::file_name(url);
    let is_free = |name: &str| others.iter().all(|other| other.name != name);
    // The number of files is bounded, so an unused suffix exists.
    let numbered = || (2..).map(|number| format!("{last}~{number}")).find(|name| is_free(name)).unwrap_or_default();
    if is_free(last) { last.to_owned() } else { numbered() }
}

fn is_sha256(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn is_base64(text: &str) -> bool {
    text.len() <= 256 && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte))
}
