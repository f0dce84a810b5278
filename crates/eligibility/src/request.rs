//! The request of an update check.

use crate::ascii::is_printable;
use crate::limits;
use crate::spelling::{attribute_name, is_known_name, is_one_tag, is_plain, plain, same_attribute, tags_in};

/// Whether a user started the check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Mode {
    /// The device checks by itself.
    #[default]
    Background,
    /// A user asked for it.
    Interactive,
}

/// A borrowed update check. Empty strings count as absent. All strings but the device key are trimmed, and the names in
/// [`crate::spelling::KNOWN_ATTRIBUTES`] are case-insensitive.
#[derive(Clone, Copy, Debug, Default)]
pub struct Request<'r> {
    /// Product; the only mandatory field.
    pub product: &'r str,
    /// Device key.
    pub device: Option<&'r str>,
    /// Reported release id.
    pub release: Option<&'r str>,
    /// Reported bundle id.
    pub bundle: Option<&'r str>,
    /// Reported software version.
    pub version: Option<&'r str>,
    /// Reported attributes, in any order; of two with one name the first counts. One attribute under two names (`model`, `Model`)
    /// is `INVALID_REQUEST`.
    pub attributes: &'r [(&'r str, &'r str)],
    /// Reported tags; ignored for registered devices. An entry may be a comma-separated list.
    pub tags: &'r [&'r str],
    /// Whether a user started the check.
    pub mode: Mode,
    /// Security epoch that the device runs.
    pub security_epoch: Option<u64>,
    /// The oldest config version that the client accepts, for monotonic reads.
    pub min_config_version: Option<u64>,
    /// Ramp group (0 to 6); only used for `client_phased` products.
    pub group: Option<u8>,
    /// The offer that the device is about to install. It does not affect the decision.
    pub pending: Option<&'r str>,
}

impl<'r> Request<'r> {
    /// True if every field is within its limits. Costs one pass over the request.
    pub(crate) fn is_well_formed(&self) -> bool {
        let short = |text: Option<&str>| text.is_none_or(|text| text.len() <= limits::REPORTED_BYTES_MAX);
        let named = |text: &str| text.len() <= limits::ATTRIBUTE_BYTES_MAX;
        // Fast path for ASCII keys.
        let key_is_plain = |key: &str| {
            key.len() <= limits::DEVICE_KEY_BYTES_MAX && (is_printable(key.as_bytes()) || !key.chars().any(char::is_control))
        };
        !self.product.is_empty()
            && short(Some(self.product))
            && short(self.release)
            && short(self.bundle)
            && short(self.version)
            && short(self.pending)
            && self.device.is_none_or(key_is_plain)
            && self.group.is_none_or(|group| group <= limits::GROUP_MAX)
            && self.attributes.len() <= limits::ATTRIBUTES_MAX
            && self.tags.len() <= limits::TAGS_MAX
            && self.attributes.iter().all(|(name, value)| named(name) && named(value))
            && self.tags.iter().all(|tag| named(tag))
    }

    /// True if all strings are already normalized, as they usually are.
    pub(crate) fn is_tidy(&self) -> bool {
        self.has_plain_texts() && self.tags.iter().all(|tag| is_one_tag(tag))
    }

    /// The same, but allows tag lists whose items are also present.
    pub(crate) fn is_expanded(&self) -> bool {
        let mut expanded = self.tags.iter().flat_map(|tag| tags_in(tag));
        self.has_plain_texts() && self.tags.iter().all(|tag| is_plain(tag)) && expanded.all(|tag| self.tags.contains(&tag))
    }

    fn has_plain_texts(&self) -> bool {
        let texts = [Some(self.product), self.release, self.bundle, self.version, self.pending];
        texts.into_iter().flatten().all(is_plain)
            && self.attributes.iter().all(|(name, value)| is_known_name(name) && is_plain(value))
    }

    /// Normalizes all strings except the device key, whose exact bytes determine its position.
    pub(crate) fn tidied(&self) -> NormalizedTexts {
        let names: Vec<_> = self.attributes.iter().map(|(name, _)| *name).collect();
        NormalizedTexts {
            product: plain(self.product),
            release: self.release.map(plain),
            bundle: self.bundle.map(plain),
            version: self.version.map(plain),
            pending: self.pending.map(plain),
            attributes: self.attributes.iter().map(|(name, value)| (plain(attribute_name(name)), plain(value))).collect(),
            tags: self.tags.iter().flat_map(|tag| tags_in(tag)).map(plain).collect(),
            has_ambiguous_attribute: same_attribute(&names).is_some(),
        }
    }

    /// The device key, if there is one.
    pub(crate) fn key(&self) -> Option<&'r str> {
        present(self.device)
    }

    /// The value of a reported attribute.
    pub(crate) fn attribute(&self, name: &str) -> Option<&'r str> {
        self.attributes.iter().find(|(key, _)| *key == name).map(|(_, value)| *value)
    }
}

/// Owned, normalized strings of a request.
pub(crate) struct NormalizedTexts {
    product: String,
    release: Option<String>,
    bundle: Option<String>,
    version: Option<String>,
    pending: Option<String>,
    attributes: Vec<(String, String)>,
    tags: Vec<String>,
    /// One attribute was reported in two spellings.
    has_ambiguous_attribute: bool,
}

impl NormalizedTexts {
    /// Calls `use_it` with the normalized request.
    pub(crate) fn with<T>(&self, request: &Request<'_>, use_it: impl FnOnce(&Request<'_>) -> T) -> T {
        let attributes: Vec<_> = self.attributes.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        let tags: Vec<_> = self.tags.iter().map(String::as_str).collect();
        use_it(&Request {
            product: &self.product,
            release: self.release.as_deref(),
            bundle: self.bundle.as_deref(),
            version: self.version.as_deref(),
            pending: self.pending.as_deref(),
            attributes: &attributes,
            tags: &tags,
            ..*request
        })
    }

    /// False if an attribute is ambiguous or the expanded tags exceed the limit.
    pub(crate) fn is_valid(&self) -> bool {
        !self.has_ambiguous_attribute && self.tags.len() <= limits::TAGS_MAX
    }
}

/// An empty text is the same as an absent one.
pub(crate) fn present(text: Option<&str>) -> Option<&str> {
    text.filter(|text| !text.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_over_a_limit_are_not_well_formed() {
        let base = Request { product: "os", ..Request::default() };
        let long = "x".repeat(65_536);
        let attributes = vec![("a", "b"); 65];
        let tags = vec!["t"; 257];
        assert!(base.is_well_formed());
        let bad = [
            Request { product: "", ..base },
            Request { product: &long, ..base },
            Request { device: Some(&long), ..base },
            Request { device: Some("a\u{0}"), ..base },
            Request { release: Some(&long), ..base },
            Request { bundle: Some(&long), ..base },
            Request { version: Some(&long), ..base },
            Request { pending: Some(&long), ..base },
            Request { group: Some(7), ..base },
            Request { attributes: &attributes, ..base },
            Request { attributes: &[("a", long.as_str())], ..base },
            Request { tags: &tags, ..base },
            Request { tags: &[long.as_str()], ..base },
        ];
        for (i, request) in bad.iter().enumerate() {
            assert!(!request.is_well_formed(), "case {i}");
        }
    }

    #[test]
    fn of_two_attributes_with_one_name_the_first_counts() {
        let request = Request { product: "os", attributes: &[("b", "1"), ("a", "2"), ("b", "3")], ..Request::default() };
        assert_eq!(request.attribute("b"), Some("1"));
        assert_eq!(request.attribute("c"), None);
    }
}
