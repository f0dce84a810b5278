//! XML parsing with limits and error locations. DTDs are rejected, which rules out entity expansion and external entities.

use roxmltree::{Document, Node, ParsingOptions};
use tidegate_model::Invalid;

use crate::error::ManifestError;
use crate::limits;
use crate::tree::Mark;

/// Namespace of Sparkle's elements and attributes.
pub const SPARKLE: &str = "http://www.andymatuschak.org/xml-namespaces/sparkle";
/// Namespace of Tidegate's extensions.
pub const TIDEGATE: &str = "urn:tidegate:appcast";

/// Namespace of `xml:lang`.
pub const XML: &str = "http://www.w3.org/XML/1998/namespace";

/// Errors and warnings of one feed, each with its line.
pub struct Report<'a> {
    source_name: &'a str,
    text: &'a str,
    // Byte offset of each line.
    lines: Vec<usize>,

    /// Errors that skipped an item. Both lists are bounded.
    pub skipped: Vec<ManifestError>,
    pub warnings: Vec<String>,
}

impl<'a> Report<'a> {
    pub fn new(source_name: &'a str, text: &'a str) -> Self {
        let newlines = text.bytes().enumerate().filter(|(_, byte)| *byte == b'\n').map(|(at, _)| at + 1);
        let lines = std::iter::once(0).chain(newlines).collect();
        Self { source_name, text, lines, skipped: Vec::new(), warnings: Vec::new() }
    }

    /// Records a skipped item.
    pub fn skip(&mut self, at: usize, document: &str, invalid: Invalid) {
        if self.skipped.len() < limits::ERRORS_MAX {
            let error = self.error(at, document, invalid);
            let ManifestError { field, value, rule, .. } = &error;
            let value = if value.is_empty() { String::new() } else { format!("{value:?} ") };
            self.warn(at, &format!("{document} is left out: {field}: {value}{rule}"));
            self.skipped.push(error);
        } else {
            self.warn(at, &format!("{document} is left out"));
        }
    }

    /// An error at byte offset `at`. `document` names the item.
    pub fn error(&self, at: usize, document: &str, invalid: Invalid) -> ManifestError {
        ManifestError { document: document.to_owned(), ..ManifestError::at(self.source_name, self.mark(at), invalid) }
    }

    pub fn warn(&mut self, at: usize, text: &str) {
        match self.warnings.len() {
            count if count < limits::ERRORS_MAX => self.warnings.push(format!("line {}: {text}", self.mark(at).line)),
            limits::ERRORS_MAX => self.warnings.push(format!("more than {} warnings: the rest is left out", limits::ERRORS_MAX)),
            _ => {}
        }
    }

    fn mark(&self, at: usize) -> Mark {
        let line = self.lines.partition_point(|start| *start <= at).max(1);
        let before = self.text.get(self.lines[line - 1]..at).unwrap_or_default();
        Mark { line, column: before.chars().count() + 1 }
    }
}

/// Parses within the size and node limits.
///
/// # Errors
/// The first error, with its location.
pub fn parse<'t>(source_name: &str, text: &'t str) -> Result<Document<'t>, Vec<ManifestError>> {
    let refuse = |mark, rule: String| vec![ManifestError::at(source_name, mark, Invalid::new("", "", rule))];
    ManifestError::check_size(source_name, text)?;
    let nodes_limit = u32::try_from(limits::NODES_MAX).unwrap_or(u32::MAX);
    let options = ParsingOptions { allow_dtd: false, nodes_limit, entity_resolver: None };
    Document::parse_with_options(text, options).map_err(|error| {
        let at = error.pos();
        let mark = Mark { line: at.row as usize, column: at.col as usize };
        match error {
            roxmltree::Error::DtdDetected => refuse(mark, "must have no document type: it could define entities".to_owned()),
            roxmltree::Error::NodesLimitReached => refuse(mark, format!("must have at most {nodes_limit} nodes")),
            other => refuse(mark, format!("must be XML: {other}")),
        }
    })
}

/// True for an element of this name without namespace.
pub fn is_plain(node: Node<'_, '_>, name: &str) -> bool {
    node.is_element() && node.tag_name().namespace().is_none() && node.tag_name().name() == name
}

/// True for an element of this name in Sparkle's namespace.
pub fn is_sparkle(node: Node<'_, '_>, name: &str) -> bool {
    node.has_tag_name((SPARKLE, name))
}

/// An element's trimmed text, excluding child elements.
pub fn text(node: Node<'_, '_>) -> String {
    let parts: String = node.children().filter(Node::is_text).filter_map(|part| part.text()).collect();
    parts.trim().to_owned()
}

pub fn language<'n>(node: Node<'n, '_>) -> Option<&'n str> {
    node.attribute((XML, "lang")).map(str::trim)
}

/// An element's byte offset.
pub fn offset(node: Node<'_, '_>) -> usize {
    node.range().start
}
