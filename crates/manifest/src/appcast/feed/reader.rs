//! Element lookup and diagnostics for one item.

use roxmltree::Node;
use tidegate_model::{Invalid, VersionText};

use super::super::xml::{self, Report};

pub struct Reader<'r, 'a, 'n> {
    pub(super) report: &'r mut Report<'a>,
    pub(super) node: Node<'n, 'n>,
    pub(super) feed_url: Option<&'r str>,
    // Its name in warnings: the index until the version is known.
    pub(super) name: String,
    // Errors that cause the item to be skipped.
    pub(super) errors: Vec<(usize, Invalid)>,
}

impl<'r, 'a, 'n> Reader<'r, 'a, 'n> {
    pub fn new(report: &'r mut Report<'a>, node: Node<'n, 'n>, feed_url: Option<&'r str>, index: usize) -> Self {
        Self { report, node, feed_url, name: format!("item[{index}]"), errors: Vec::new() }
    }

    pub(super) fn plain(&self, name: &str) -> Option<Node<'n, 'n>> {
        self.node.children().find(|node| xml::is_plain(*node, name))
    }

    pub(super) fn sparkle(&self, name: &str) -> Option<Node<'n, 'n>> {
        self.node.children().find(|node| xml::is_sparkle(*node, name))
    }

    /// Records an error; the item will be skipped.
    pub(super) fn refuse(&mut self, node: Node<'_, '_>, field: &str, value: &str, rule: impl Into<String>) {
        self.errors.push((xml::offset(node), Invalid::new(field, value, rule)));
    }

    pub(super) fn warn(&mut self, node: Node<'_, '_>, text: &str) {
        let text = format!("{}: {text}", self.name);
        self.report.warn(xml::offset(node), &text);
    }

    pub(super) fn version(&mut self, node: Node<'_, '_>, field: &str, text: &str) -> Option<VersionText> {
        VersionText::new(text).map_err(|invalid| self.refuse(node, field, text, invalid.rule)).ok()
    }
}

pub(super) fn shorten(text: &str) -> String {
    text.chars().take(64).collect()
}
