//! The attributes and tags that a device reported, packed into one allocation.
//!
//! Every event of a device reads and writes its row. With a string for each name and value, copying them would dominate that.

use std::sync::Arc;

use tidegate_model::identity::{BATCH_ATTRIBUTE, ISSUER_ATTRIBUTE};
use tidegate_model::metrics;
use tidegate_model::update_slots::QUEUED_ATTRIBUTE;

use crate::event::Sighting;
use crate::limits::SIGHTED_FACTS_MAX;

/// The attribute in which a sighting carries a version that has no release. It is not listed with a device's own.
pub const VERSION_ATTRIBUTE: &str = "tidegate.version";

/// The attributes that the server adds. They come on top of those that a check may have.
pub const SERVER_ATTRIBUTES: [&str; 3] = [QUEUED_ATTRIBUTE, ISSUER_ATTRIBUTE, BATCH_ATTRIBUTE];

/// The number of attributes, then each name and value, then each tag. Numbers are 32 bits, and each text follows its length.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeenFacts(Arc<[u8]>);

impl SeenFacts {
    /// Packs attributes and tags in the given order.
    pub fn new<'a>(
        attributes: impl ExactSizeIterator<Item = (&'a str, &'a str)>,
        tags: impl IntoIterator<Item = &'a str>,
    ) -> Self {
        let number = |value: usize| u32::try_from(value).expect("requests are bounded").to_le_bytes();
        let mut bytes = number(attributes.len()).to_vec();
        for text in attributes.flat_map(<[&str; 2]>::from).chain(tags) {
            bytes.extend(number(text.len()));
            bytes.extend(text.as_bytes());
        }
        Self(bytes.into())
    }

    /// The facts of a sighting, without its metrics.
    pub fn of(sighting: &Sighting) -> Self {
        let attributes = sighting.attributes.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let mut reported = 0;
        let is_kept = |(name, _): &(&str, &str)| {
            let is_reported = !SERVER_ATTRIBUTES.contains(name);
            reported += usize::from(is_reported);
            !is_reported || reported <= SIGHTED_FACTS_MAX
        };
        let attributes: Vec<_> = attributes.filter(|(name, _)| !metrics::is_metric(name)).filter(is_kept).collect();
        Self::new(attributes.into_iter(), sighting.tags.iter().take(SIGHTED_FACTS_MAX).map(String::as_str))
    }

    /// The inverse of [`Self::as_bytes`]. Other bytes yield arbitrary facts.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Self {
        Self(bytes.into())
    }

    /// The packed form, which is stored.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// The value of an attribute.
    pub fn attribute(&self, name: &str) -> Option<&str> {
        self.pairs().find(|(of, _)| *of == name.as_bytes()).map(|(_, value)| text(value))
    }

    /// The names and values of the attributes.
    pub fn attributes(&self) -> impl Iterator<Item = (&str, &str)> {
        self.pairs().map(|(name, value)| (text(name), text(value)))
    }

    /// The tags.
    pub fn tags(&self) -> impl Iterator<Item = &str> {
        let (attributes, texts) = self.split();
        texts.skip(2 * attributes).map(text)
    }

    fn pairs(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let (attributes, mut texts) = self.split();
        std::iter::from_fn(move || texts.next().zip(texts.next())).take(attributes)
    }

    /// The number of attributes, and all texts.
    fn split(&self) -> (usize, impl Iterator<Item = &[u8]>) {
        let (attributes, mut rest) = split_number(&self.0).unwrap_or_default();
        let texts = std::iter::from_fn(move || {
            let (text, after) = split_number(rest).and_then(|(length, after)| after.split_at_checked(length))?;
            rest = after;
            Some(text)
        });
        (attributes, texts)
    }
}

impl Default for SeenFacts {
    fn default() -> Self {
        Self::new(std::iter::empty(), [])
    }
}

fn split_number(bytes: &[u8]) -> Option<(usize, &[u8])> {
    bytes.split_first_chunk().map(|(number, rest)| (u32::from_le_bytes(*number) as usize, rest))
}

fn text(bytes: &[u8]) -> &str {
    str::from_utf8(bytes).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_text_is_kept_and_tags_are_not_attributes() {
        let long = "ü".repeat(40_000);
        let (attributes, tags) = ([("", "\0"), ("model", ""), ("note", &long)], ["site", "eu", ""]);
        let facts = SeenFacts::from_bytes(SeenFacts::new(attributes.into_iter(), tags).as_bytes());
        assert_eq!((Vec::from_iter(facts.attributes()), Vec::from_iter(facts.tags())), (attributes.to_vec(), tags.to_vec()));
        assert_eq!(["model", "site"].map(|name| facts.attribute(name)), [Some(""), None]);
    }
}
