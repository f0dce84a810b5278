//! Helpers for validating the fields of one spec. Each kind has its rules in its own file.
//!
//! [`Spec::validate`](crate::Spec::validate) returns all errors, with manifest field paths. The manifest reader calls it to fail
//! early; the state machine calls it again, and also checks references and versions. Rule texts become part of replicated
//! rejections.

use std::collections::{BTreeMap, BTreeSet};

use crate::invalid::Invalid;
use crate::limits;
use crate::time::{Span, Timestamp};
use crate::version::{Version, VersionRequirement, VersionScheme, VersionText};

/// Collects field errors.
#[derive(Default)]
pub(crate) struct FieldErrors(Vec<Invalid>);

impl FieldErrors {
    pub(crate) fn into_vec(self) -> Vec<Invalid> {
        self.0
    }

    /// Records an error unless `holds`.
    pub(crate) fn rule(&mut self, holds: bool, field: &str, value: impl AsRef<str>, rule: impl Into<String>) {
        if !holds {
            self.0.push(Invalid::new(field, value, rule));
        }
    }

    /// Adds the errors of a nested field.
    pub(crate) fn part(&mut self, field: &str, errors: Vec<Invalid>) {
        self.0.extend(errors.into_iter().map(|invalid| invalid.within(field)));
    }

    /// An attribute name or value, a tag or a stage name.
    pub(crate) fn name(&mut self, field: &str, text: &str) {
        let fits = (1..=limits::ATTRIBUTE_BYTES_MAX).contains(&text.len()) && !text.chars().any(char::is_control);
        self.rule(fits, field, text, format!("must be 1 to {} bytes without control characters", limits::ATTRIBUTE_BYTES_MAX));
    }

    pub(crate) fn text(&mut self, field: &str, text: &str) {
        let fits = text.len() <= limits::TEXT_BYTES_MAX;
        self.rule(fits, field, text, format!("must be at most {} bytes, has {}", limits::TEXT_BYTES_MAX, text.len()));
    }

    pub(crate) fn sha256(&mut self, field: &str, digest: Option<&str>) {
        if let Some(digest) = digest {
            self.rule(is_hex(digest, 64), field, digest, "must be 64 lower-case hexadecimal digits");
        }
    }

    pub(crate) fn count(&mut self, field: &str, count: usize, min: usize, max: usize) {
        let rule = || format!("must have {min} to {max} items");
        if !(min..=max).contains(&count) {
            self.0.push(Invalid::new(field, count.to_string(), rule()));
        }
    }

    pub(crate) fn attribute_values(&mut self, attributes: &BTreeMap<String, BTreeSet<String>>) {
        self.count("attributes", attributes.len(), 0, limits::ATTRIBUTES_MAX);
        for (key, values) in attributes {
            self.name("attributes", key);
            let field = format!("attributes.{key}");
            self.count(&field, values.len(), 1, limits::SELECTOR_VALUES_MAX);
            values.iter().for_each(|value| self.name(&field, value));
        }
    }

    pub(crate) fn span(&mut self, field: &str, span: Span) {
        let longest = Span::from_millis(limits::SPAN_MS_MAX);
        self.rule(span <= longest, field, span.to_string(), format!("must be at most {longest}"));
    }

    pub(crate) fn positive_span(&mut self, field: &str, span: Span) {
        self.rule(span > Span::ZERO, field, span.to_string(), "must be more than 0s");
        self.span(field, span);
    }

    pub(crate) fn instant(&mut self, field: &str, instant: Option<Timestamp>) {
        if let Some(instant) = instant {
            let fits = (limits::INSTANT_MS_MIN..=limits::INSTANT_MS_MAX).contains(&instant.as_millis());
            self.rule(fits, field, instant.to_string(), "must be in the years 1 to 9999");
        }
    }

    pub(crate) fn distinct<'a>(&mut self, field: &str, items: impl Iterator<Item = &'a str>) {
        let mut seen = std::collections::BTreeSet::new();
        for item in items {
            let is_new = seen.insert(item);
            self.rule(is_new, field, item, "must not occur twice");
        }
    }

    pub(crate) fn version(&mut self, scheme: VersionScheme, field: &str, version: Option<&VersionText>) {
        if let Some(Err(invalid)) = version.map(|text| Version::parse(scheme, text.as_str())) {
            self.0.push(invalid.at(field));
        }
    }

    pub(crate) fn version_requirement(&mut self, scheme: VersionScheme, field: &str, requirement: Option<&str>) {
        if let Some(Err(invalid)) = requirement.map(|text| VersionRequirement::parse(scheme, text)) {
            self.0.push(invalid.at(field));
        }
    }
}

/// Whether `text` is exactly `length` lower-case hex digits.
pub(crate) fn is_hex(text: &str, length: usize) -> bool {
    text.len() == length && text.bytes().all(|b| b.is_ascii_digit() || (b'a'..=b'f').contains(&b))
}

#[cfg(test)]
mod tests;
