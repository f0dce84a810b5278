//! Error collection.

use tidegate_model::Invalid;

use crate::error::ManifestError;
use crate::limits;
use crate::tree::Node;

/// All errors of one call, bounded.
#[derive(Debug, Default)]
pub struct Errors {
    list: Vec<ManifestError>,
    skipped: usize,
}

impl Errors {
    /// Records an error, or only counts it beyond the limit.
    pub fn push(&mut self, error: ManifestError) {
        if self.list.len() < limits::ERRORS_MAX { self.list.push(error) } else { self.skipped += 1 }
    }

    /// Number of errors so far.
    pub fn count(&self) -> usize {
        self.list.len() + self.skipped
    }

    /// The value, if there was no error; else all errors, those of one source in the order of its lines.
    pub fn into_result<T>(mut self, value: T) -> Result<T, Vec<ManifestError>> {
        for of_one_source in self.list.chunk_by_mut(|a, b| a.source_name == b.source_name) {
            of_one_source.sort_by_key(|error| (error.line, error.column));
        }
        if self.skipped > 0
            && let Some(last) = self.list.last().cloned()
        {
            let rule = format!("is followed by {} more errors, which are not listed", self.skipped);
            self.list.push(ManifestError { field: String::new(), value: String::new(), rule, ..last });
        }
        if self.list.is_empty() { Ok(value) } else { Err(self.list) }
    }
}

/// The document that is being read.
pub struct Context<'a> {
    source_name: &'a str,
    errors: &'a mut Errors,
    /// Such as `release r5`; empty until kind and id are known.
    pub document: String,
}

impl<'a> Context<'a> {
    /// For the next document of a source.
    pub fn new(source_name: &'a str, errors: &'a mut Errors) -> Self {
        Self { source_name, errors, document: String::new() }
    }

    /// Number of errors of the call so far.
    pub fn error_count(&self) -> usize {
        self.errors.count()
    }

    /// Records an error that already has a location.
    pub fn push(&mut self, error: ManifestError) {
        self.errors.push(error);
    }

    /// Reports that the value of `field` breaks a rule.
    pub fn refuse(&mut self, node: &Node, field: &str, rule: impl Into<String>) {
        self.report(node, node.refuse(field, rule));
    }

    /// Records `invalid` at the location of `node`.
    pub fn report(&mut self, node: &Node, mut invalid: Invalid) {
        if let Some(inner) = node.in_typographic_quotes() {
            invalid.rule = format!("is in typographic quotes, which are a part of the text: write {inner:?}");
        }
        let error = ManifestError::at(self.source_name, node.mark, invalid);
        self.errors.push(ManifestError { document: self.document.clone(), ..error });
    }
}
