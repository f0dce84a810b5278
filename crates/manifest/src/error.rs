//! Manifest errors and their locations.

use std::fmt;

use thiserror::Error;
use tidegate_model::Invalid;

use crate::limits::MANIFEST_BYTES_MAX;
use crate::tree::Mark;

/// Message prefix for unknown fields.
pub(crate) const UNKNOWN_FIELD: &str = "is not a field";

/// A validation error with its location. Prints as one line:
/// `rollout.yaml:12:5: release r5: urgency: "urgent" must be one of normal, critical, {critical_below: VERSION}`.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub struct ManifestError {
    /// Name of the source, as given by the caller: a file name, `-`, `body`.
    pub source_name: String,
    /// Line, from 1; 0 if the value was not parsed from text.
    pub line: usize,
    /// Column in characters, from 1; 0 if the source has no lines.
    pub column: usize,
    /// The document, such as `release r5`; empty if unknown.
    pub document: String,
    /// Path of the field within its document, such as `stages[1].exposure.percent`; empty for the document as a whole.
    pub field: String,
    /// The offending value, shortened; empty if there is none (a missing field, say).
    pub value: String,
    /// The rule that it breaks.
    pub rule: String,
}

impl ManifestError {
    /// True for an unknown field name, as opposed to an invalid value.
    #[must_use]
    pub fn is_unknown_field(&self) -> bool {
        self.rule.starts_with(UNKNOWN_FIELD)
    }

    /// An error about the source as a whole.
    pub(crate) fn of_source(source_name: &str, rule: impl Into<String>) -> Self {
        Self::at(source_name, Mark::default(), Invalid::new("", "", rule))
    }

    /// Rejects a source above the size limit.
    pub(crate) fn check_size(source_name: &str, text: &str) -> Result<(), Vec<Self>> {
        let (bytes, max) = (text.len(), MANIFEST_BYTES_MAX);
        if bytes > max { Err(vec![Self::of_source(source_name, format!("{bytes} bytes must be at most {max}"))]) } else { Ok(()) }
    }

    pub(crate) fn at(source_name: &str, mark: Mark, invalid: Invalid) -> Self {
        Self {
            source_name: source_name.to_owned(),
            line: mark.line,
            column: mark.column,
            document: String::new(),
            field: invalid.field,
            value: invalid.value,
            rule: invalid.rule,
        }
    }
}

impl fmt::Display for ManifestError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.source_name)?;
        if self.line > 0 {
            write!(f, ":{}:{}", self.line, self.column)?;
        }
        for part in [&self.document, &self.field] {
            if !part.is_empty() {
                write!(f, ": {part}")?;
            }
        }
        if self.value.is_empty() { write!(f, ": {}", self.rule) } else { write!(f, ": {:?} {}", self.value, self.rule) }
    }
}
