//! JSON and YAML from other systems. It records which fields an importer reads, so that all others can be reported.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use serde::de::IgnoredAny;
use tidegate_model::{Invalid, abridged_with_comma};

use crate::error::ManifestError;
use crate::tree::{self, Data, Mark, Node};
use crate::{Source, limits};

/// One document of a source.
pub struct Page<'s> {
    name: &'s str,
    lines_before: usize,
    root: Node,
    // By the address of the node, because a YAML map has the position of its first key and aliases share theirs.
    uses: RefCell<BTreeMap<*const Node, Use>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Use {
    /// Its children are tracked individually.
    Opened,
    /// It is imported or reported, with all its children.
    Consumed,
}

/// A value in a page. Reading a field marks it as imported.
#[derive(Clone, Copy)]
pub struct Input<'p> {
    page: &'p Page<'p>,
    node: &'p Node,
}

/// The documents of a source, which may be concatenated JSON, and the errors of those that cannot be parsed.
pub fn pages(source: &Source) -> (Vec<Page<'_>>, Vec<ManifestError>) {
    let (name, mut budget) = (source.name.as_str(), tree::Budget::default());
    if let Err(errors) = ManifestError::check_size(name, &source.text) {
        return (Vec::new(), errors);
    }
    let (mut pages, mut errors, mut lines_before) = (Vec::new(), Vec::new(), 0);
    let mut rest = source.text.as_str();
    while !rest.trim().is_empty() && errors.len() < limits::ERRORS_MAX {
        let text;
        (text, rest) = rest.split_at(json_length(rest).unwrap_or(rest.len()));
        let (roots, failures) = tree::read(name, text, &mut budget);
        if failures.is_empty() {
            let roots = roots.into_iter().filter(|root| !root.is_null());
            pages.extend(roots.map(|root| Page { name, lines_before, root, uses: RefCell::default() }));
        }
        errors.extend(failures.into_iter().map(|error| ManifestError { line: error.line + lines_before, ..error }));
        lines_before += text.matches('\n').count();
    }
    if pages.is_empty() && errors.is_empty() {
        errors.push(ManifestError::of_source(name, "is empty"));
    }
    (pages, errors)
}

/// The length of the JSON object or array at the start of `text`.
fn json_length(text: &str) -> Option<usize> {
    let mut values = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
    (text.trim_start().starts_with(['{', '[']) && values.next()?.is_ok()).then(|| values.byte_offset())
}

/// One warning for each source that has values which nobody has read.
pub fn unread(pages: &[Page<'_>]) -> Vec<String> {
    let mut by_source: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for page in pages {
        page.collect_unread(&page.root, "", by_source.entry(page.name).or_default());
    }
    by_source.into_iter().filter_map(|(name, paths)| Some(format!("{name}: {}", not_imported(paths)?))).collect()
}

/// The warning about these fields, if there are any.
pub fn not_imported(paths: BTreeSet<String>) -> Option<String> {
    (!paths.is_empty())
        .then(|| format!("fields that are not imported: {}", abridged_with_comma(paths.iter(), limits::ERRORS_MAX)))
}

/// A number of bytes, which tools write as `1002` or `1002.0`.
pub fn byte_count(text: &str) -> Option<u64> {
    text.strip_suffix(".0").unwrap_or(text).parse().ok()
}

impl Page<'_> {
    pub fn root(&self) -> Input<'_> {
        Input { page: self, node: &self.root }.opened()
    }

    /// The parser bounds the depth.
    fn collect_unread(&self, node: &Node, path: &str, paths: &mut BTreeSet<String>) {
        match (self.uses.borrow().get(&std::ptr::from_ref(node)), &node.data) {
            (Some(Use::Consumed), _) => {}
            (Some(Use::Opened), Data::List(items)) => items.iter().for_each(|item| self.collect_unread(item, path, paths)),
            (Some(Use::Opened), Data::Map(fields)) => {
                let dot = if path.is_empty() { "" } else { "." };
                fields.iter().for_each(|field| self.collect_unread(&field.value, &format!("{path}{dot}{}", field.name), paths));
            }
            (Some(Use::Opened) | None, _) => paths.extend((!is_empty(node)).then(|| path.to_owned())),
        }
    }
}

fn is_empty(node: &Node) -> bool {
    match &node.data {
        Data::Scalar(scalar) => node.is_null() || scalar.text.trim().is_empty(),
        Data::List(items) => items.is_empty(),
        Data::Map(fields) => fields.is_empty(),
    }
}

impl<'p> Input<'p> {
    /// A field, unless it is missing or null. A scalar does not count as imported yet.
    pub fn get(self, field: &str) -> Option<Self> {
        self.node.given(field).map(|node| Self { node, ..self }.opened())
    }

    /// A field's text; `None` if it is missing, empty or not a scalar.
    pub fn text(self, field: &str) -> Option<&'p str> {
        self.parsed(field, Some)
    }

    /// A field's value. It counts as imported only if `parse` accepts it.
    pub fn parsed<T>(self, field: &str, parse: impl FnOnce(&'p str) -> Option<T>) -> Option<T> {
        let node = self.node.get(field).filter(|node| !is_empty(node))?;
        parse(node.scalar()?.text.trim()).inspect(|_| Self { node, ..self }.consume())
    }

    pub fn flag(self, field: &str) -> Option<bool> {
        self.parsed(field, |text| match text.to_ascii_lowercase().as_str() {
            "true" | "yes" | "1" => Some(true),
            "false" | "no" | "0" => Some(false),
            _ => None,
        })
    }

    /// The items of a list, or else the value itself.
    pub fn items(self) -> Vec<Self> {
        let Data::List(items) = &self.node.data else { return vec![self] };
        items.iter().map(|node| Self { node, ..self }.opened()).collect()
    }

    pub fn list(self, field: &str) -> Vec<Self> {
        self.get(field).map(Self::items).unwrap_or_default()
    }

    /// The keys and values of a map.
    pub fn entries(self) -> Vec<(&'p str, Self)> {
        self.node.fields().iter().map(|field| (field.name.as_str(), Self { node: &field.value, ..self }.opened())).collect()
    }

    /// Excludes the value from [`unread`], because it is imported or has a warning of its own.
    pub fn consume(self) {
        self.page.uses.borrow_mut().insert(self.node, Use::Consumed);
    }

    pub fn source_name(self) -> &'p str {
        self.page.name
    }

    /// Prefixes a message with the value's source and line.
    pub fn locate(self, message: impl std::fmt::Display) -> String {
        format!("{}:{}: {message}", self.page.name, self.mark().line)
    }

    /// The error for a value that lacks `field` and so is not of the `expected` format.
    pub fn missing(self, field: &str, expected: &str) -> ManifestError {
        self.refuse(Invalid::new(field, "", format!("is missing: expected {expected}")))
    }

    pub fn refuse(self, invalid: Invalid) -> ManifestError {
        self.consume();
        ManifestError::at(self.page.name, self.mark(), invalid)
    }

    fn mark(self) -> Mark {
        Mark { line: self.node.mark.line + self.page.lines_before, ..self.node.mark }
    }

    fn opened(self) -> Self {
        self.page.uses.borrow_mut().entry(self.node).or_insert(Use::Opened);
        self
    }
}
