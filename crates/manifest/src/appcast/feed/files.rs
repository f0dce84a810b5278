//! Parses an item's enclosures: the full file and its deltas.

use roxmltree::Node;
use tidegate_model::{Invalid, VersionText, limits::ARTIFACTS_MAX};

use super::super::address;
use super::super::xml::{self, SPARKLE, TIDEGATE};
use super::File;
use super::reader::{Reader, shorten};
use crate::{limits, scalar};

impl<'n> Reader<'_, '_, 'n> {
    /// The files, the full one first. An invalid delta is skipped, since clients can use the full file.
    pub(super) fn files(&mut self, enclosure: Option<Node<'n, 'n>>) -> Vec<File> {
        let mut files: Vec<File> = Vec::new();
        if let Some(node) = enclosure {
            match self.file(node, &files, None) {
                Ok(file) => files.push(file),
                Err(invalid) => self.refuse(node, &invalid.field, &invalid.value, invalid.rule),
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
        let length = scalar::number(length).unwrap_or_else(|| {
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
        Ok(File { url, name, length, signature, sha256, delta_from })
    }
}

/// The last path segment, with a suffix if needed to make it unique.
fn file_name(url: &str, others: &[File]) -> String {
    let path = url.split(['?', '#']).next().unwrap_or_default();
    let last =
        path.rsplit('/').next().filter(|name| (1..=limits::APPCAST_NAME_BYTES_MAX).contains(&name.len())).unwrap_or("update");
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
