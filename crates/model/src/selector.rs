//! Selectors match devices by attributes, tags and keys. All conditions must hold.

use std::collections::{BTreeMap, BTreeSet};

use crate::canonical::encode_fields;
use crate::ids::DeviceKey;
use crate::invalid::Invalid;
use crate::limits;
use crate::validate::FieldErrors;

/// The facts that selectors match, from a request or a device record.
pub trait DeviceFacts {
    /// The device key, if there is one.
    fn key(&self) -> Option<&str>;
    /// The value of an attribute.
    fn attribute(&self, name: &str) -> Option<&str>;
    /// True if the device has the tag.
    fn has_tag(&self, tag: &str) -> bool;
}

/// A condition on devices; the empty one is everybody.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Selector {
    /// For each key, the value must be one of these.
    pub attributes: BTreeMap<String, BTreeSet<String>>,
    /// At least one of these tags, if any is listed.
    pub tags_any_of: BTreeSet<String>,
    /// All of these tags.
    pub tags_all_of: BTreeSet<String>,
    /// None of these tags.
    pub tags_none_of: BTreeSet<String>,
    /// One of these keys, if any is listed.
    pub devices: BTreeSet<DeviceKey>,
}

impl Selector {
    /// True if it has no conditions.
    #[must_use]
    pub fn is_everybody(&self) -> bool {
        *self == Self::default()
    }

    /// True if it matches every device that `other` matches, judged by their conditions alone.
    #[must_use]
    pub fn covers(&self, other: &Self) -> bool {
        let covers_attribute = |(name, values)| other.attributes.get::<String>(name).is_some_and(|own| own.is_subset(values));
        self.attributes.iter().all(covers_attribute)
            && (self.tags_any_of.is_empty() || (!other.tags_any_of.is_empty() && other.tags_any_of.is_subset(&self.tags_any_of)))
            && self.tags_all_of.is_subset(&other.tags_all_of)
            && self.tags_none_of.is_subset(&other.tags_none_of)
            && (self.devices.is_empty() || (!other.devices.is_empty() && other.devices.is_subset(&self.devices)))
    }

    /// True if the device meets all conditions. Allocates nothing.
    pub fn matches(&self, facts: &impl DeviceFacts) -> bool {
        self.attributes.iter().all(|(name, values)| facts.attribute(name).is_some_and(|value| values.contains(value)))
            && (self.tags_any_of.is_empty() || self.tags_any_of.iter().any(|tag| facts.has_tag(tag)))
            && self.tags_all_of.iter().all(|tag| facts.has_tag(tag))
            && !self.tags_none_of.iter().any(|tag| facts.has_tag(tag))
            && (self.devices.is_empty() || facts.key().is_some_and(|key| self.devices.contains(key)))
    }
}

impl Selector {
    /// Returns all field errors. A selector that cannot match any device is an error.
    #[must_use]
    pub fn validate(&self) -> Vec<Invalid> {
        let mut errors = FieldErrors::default();
        errors.attribute_values(&self.attributes);
        for (field, tags) in
            [("tags.any_of", &self.tags_any_of), ("tags.all_of", &self.tags_all_of), ("tags.none_of", &self.tags_none_of)]
        {
            errors.count(field, tags.len(), 0, limits::TAGS_MAX);
            tags.iter().for_each(|tag| errors.name(field, tag));
        }
        for tag in self.tags_all_of.intersection(&self.tags_none_of) {
            errors.rule(false, "tags.none_of", tag, "must not forbid a tag that all_of asks for: no device can match");
        }
        let any_is_possible = self.tags_any_of.is_empty() || self.tags_any_of.iter().any(|tag| !self.tags_none_of.contains(tag));
        errors.rule(any_is_possible, "tags.none_of", "", "must not forbid every tag of any_of: no device can match");
        errors.count("devices", self.devices.len(), 0, limits::DEVICE_KEYS_MAX);
        errors.into_vec()
    }
}

encode_fields! { Selector { attributes, tags_any_of, tags_all_of, tags_none_of, devices } }

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    struct Phone;

    impl DeviceFacts for Phone {
        fn key(&self) -> Option<&str> {
            Some("dev-1")
        }
        fn attribute(&self, name: &str) -> Option<&str> {
            (name == "region").then_some("eu")
        }
        fn has_tag(&self, tag: &str) -> bool {
            ["canary", "beta"].contains(&tag)
        }
    }

    fn set(values: &[&str]) -> BTreeSet<String> {
        values.iter().map(|v| (*v).to_owned()).collect()
    }

    #[test]
    fn all_that_is_named_must_hold() {
        let everybody = Selector::default();
        let attribute = |name: &str, values: &[&str]| Selector {
            attributes: BTreeMap::from([(name.to_owned(), set(values))]),
            ..Selector::default()
        };
        let devices = |key| Selector { devices: BTreeSet::from([DeviceKey::new(key).unwrap()]), ..Selector::default() };
        let cases = [
            (everybody.clone(), true),
            (attribute("region", &["eu", "us"]), true),
            (attribute("region", &["us"]), false),
            (attribute("model", &["akita"]), false),
            (Selector { tags_any_of: set(&["canary", "x"]), ..everybody.clone() }, true),
            (Selector { tags_all_of: set(&["canary", "x"]), ..everybody.clone() }, false),
            (Selector { tags_none_of: set(&["beta"]), ..everybody.clone() }, false),
            (devices("dev-1"), true),
            (devices("dev-2"), false),
            (Selector { tags_none_of: set(&["beta"]), ..attribute("region", &["eu"]) }, false),
        ];
        for (selector, expected) in cases.clone() {
            assert_eq!(selector.matches(&Phone), expected, "{selector:?}");
        }
        for ((wide, _), (narrow, is_match)) in cases.iter().flat_map(|wide| cases.iter().map(move |narrow| (wide, narrow))) {
            assert!(!(wide.covers(narrow) && *is_match) || wide.matches(&Phone), "{wide:?} covers {narrow:?}");
            assert!(wide.covers(wide) && everybody.covers(narrow));
        }
        assert!(attribute("region", &["eu", "us"]).covers(&attribute("region", &["us"])));
    }
}
