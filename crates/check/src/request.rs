//! The check request and its validation, shared by all transports.

use std::borrow::Cow;

use thiserror::Error;
use tidegate_eligibility::spelling::{attribute_name, is_plain, plain, same_attribute, tags_in};
use tidegate_eligibility::{Mode, Request};
use tidegate_model::limits::{ATTRIBUTE_BYTES_MAX, DEVICE_KEY_BYTES_MAX, ID_BYTES_MAX, VERSION_BYTES_MAX};

use crate::limits;

/// A validated check request. Ids are not resolved here, and the decision ignores a malformed release, bundle or version.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct CheckRequest {
    /// Product id, the only required field.
    pub product: String,
    /// Device key. The empty key is no key.
    pub device: Option<String>,
    /// Release that the device runs.
    pub release: Option<String>,
    /// Bundle that it runs.
    pub bundle: Option<String>,
    /// Version that it runs.
    pub version: Option<String>,
    /// Attributes, sorted by name, names unique.
    pub attributes: Vec<(String, String)>,
    /// Tags, sorted, unique.
    pub tags: Vec<String>,
    /// Whether a user started the check.
    pub mode: Mode,
    /// Group 0 to 6; only used by client-phased products.
    pub group: Option<u8>,
    /// Highest security epoch that the device has seen.
    pub security_epoch: Option<u64>,
    /// Lowest acceptable config version.
    pub min_config_version: Option<u64>,
    /// Release that was offered earlier and is about to be installed.
    pub pending: Option<String>,
    /// Echoed.
    pub nonce: Option<String>,
    /// Whether to include a trace in the response.
    pub explain: bool,
}

/// Why a request is refused before anything is decided.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum BadRequest {
    /// The request exceeds the size limit.
    #[error("request of {bytes} bytes must have at most {max}")]
    TooLarge {
        /// Its size.
        bytes: usize,
        /// The bound.
        max: usize,
    },
    /// Not JSON, or not a query.
    #[error("{rule}")]
    Malformed {
        /// The syntax error and its position.
        rule: String,
    },
    /// A field is invalid.
    #[error("{field}: {rule}")]
    Field {
        /// Name of the field.
        field: String,
        /// The rule.
        rule: Cow<'static, str>,
    },
}

impl BadRequest {
    /// The stable code: `BODY_TOO_LARGE` or `INVALID_REQUEST`.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            Self::TooLarge { .. } => "BODY_TOO_LARGE",
            Self::Malformed { .. } | Self::Field { .. } => "INVALID_REQUEST",
        }
    }

    /// The invalid field, if any.
    #[must_use]
    pub fn field(&self) -> Option<&str> {
        match self {
            Self::Field { field, .. } => Some(field),
            Self::TooLarge { .. } | Self::Malformed { .. } => None,
        }
    }

    /// An error about one field.
    #[must_use]
    pub fn of(field: impl Into<String>, rule: impl Into<Cow<'static, str>>) -> Self {
        Self::Field { field: field.into(), rule: rule.into() }
    }
}

pub(crate) fn check_size(bytes: usize) -> Result<(), BadRequest> {
    let max = limits::CHECK_BYTES_MAX;
    if bytes > max { Err(BadRequest::TooLarge { bytes, max }) } else { Ok(()) }
}

impl CheckRequest {
    /// The value of an attribute.
    #[must_use]
    pub fn attribute(&self, name: &str) -> Option<&str> {
        let found = self.attributes.binary_search_by(|(key, _)| key.as_str().cmp(name)).ok()?;
        Some(&self.attributes[found].1)
    }

    /// Normalizes and validates the request. Every parser calls this, and so must code that sets the fields directly.
    ///
    /// # Errors
    /// The first invalid field.
    pub fn finish(mut self) -> Result<Self, BadRequest> {
        normalize(&mut self.product);
        for text in [&mut self.release, &mut self.bundle, &mut self.version, &mut self.pending] {
            text.iter_mut().for_each(normalize);
        }
        if self.product.is_empty() {
            return Err(BadRequest::of("product", "must be given"));
        }
        self.device = self.device.filter(|key| !key.is_empty());
        check_length("product", Some(&self.product), ID_BYTES_MAX)?;
        check_length("device", self.device.as_ref(), DEVICE_KEY_BYTES_MAX)?;
        if self.device.as_ref().is_some_and(|key| key.chars().any(char::is_control)) {
            return Err(BadRequest::of("device", "must have no control characters"));
        }
        for (field, value) in [("release", &self.release), ("bundle", &self.bundle), ("pending", &self.pending)] {
            check_length(field, value.as_ref(), ID_BYTES_MAX)?;
        }
        check_length("version", self.version.as_ref(), VERSION_BYTES_MAX)?;
        check_length("nonce", self.nonce.as_ref(), limits::NONCE_BYTES_MAX)?;
        if self.group.is_some_and(|group| group > 6) {
            return Err(BadRequest::of("group", "must be 0 to 6"));
        }
        self.finish_attributes()?;
        self.finish_tags()?;
        Ok(self)
    }

    fn finish_attributes(&mut self) -> Result<(), BadRequest> {
        if self.attributes.len() > limits::CHECK_ATTRIBUTES_MAX {
            return Err(BadRequest::of("attributes", "must be at most 64"));
        }
        let is_known = |(name, _): &(String, String)| attribute_name(name) == name;
        if !self.attributes.iter().all(is_known) {
            let names: Vec<_> = self.attributes.iter().map(|(name, _)| name.as_str()).collect();
            if let Some((one, other)) = same_attribute(&names) {
                let rule = format!("must not contain duplicates: {one:?} and {other:?} are the same");
                return Err(BadRequest::of("attributes", rule));
            }
        }
        for (name, value) in &mut self.attributes {
            if attribute_name(name) != name.as_str() {
                *name = attribute_name(name).to_owned();
            }
            normalize(name);
            normalize(value);
            if name.is_empty() || name.len() > ATTRIBUTE_BYTES_MAX || value.len() > ATTRIBUTE_BYTES_MAX {
                return Err(BadRequest::of("attributes", "must have names of 1 to 256 bytes and values of at most 256"));
            }
        }
        self.attributes.sort();
        if let Some(pair) = self.attributes.windows(2).find(|pair| pair[0].0 == pair[1].0) {
            return Err(BadRequest::of("attributes", format!("must not contain duplicates: {:?}", pair[0].0)));
        }
        Ok(())
    }

    /// A list of tags in one string counts as each item and as the full string, which may itself be a tag.
    fn finish_tags(&mut self) -> Result<(), BadRequest> {
        if self.tags.iter().any(|tag| tag.is_empty() || tag.len() > ATTRIBUTE_BYTES_MAX) {
            return Err(BadRequest::of("tags", "must be of 1 to 256 bytes each"));
        }
        self.tags.iter_mut().for_each(normalize);
        let is_one = |tag: &String| tags_in(tag).eq([tag.as_str()]);
        if !self.tags.iter().all(is_one) {
            self.tags = self.tags.iter().flat_map(|tag| tags_in(tag)).map(str::to_owned).collect();
        }
        if self.tags.len() > limits::CHECK_TAGS_MAX {
            return Err(BadRequest::of("tags", "must be at most 256"));
        }
        self.tags.sort();
        self.tags.dedup();
        Ok(())
    }
}

fn normalize(text: &mut String) {
    if !is_plain(text) {
        *text = plain(text);
    }
}

fn check_length(field: &str, value: Option<&String>, max: usize) -> Result<(), BadRequest> {
    let is_too_long = value.is_some_and(|value| value.len() > max);
    if is_too_long { Err(BadRequest::of(field, format!("must be at most {max} bytes"))) } else { Ok(()) }
}

/// Adapts a [`CheckRequest`] to the borrowed [`Request`].
pub struct BorrowedRequest<'r> {
    request: &'r CheckRequest,
    attributes: Vec<(&'r str, &'r str)>,
    tags: Vec<&'r str>,
}

impl<'r> From<&'r CheckRequest> for BorrowedRequest<'r> {
    fn from(request: &'r CheckRequest) -> Self {
        Self {
            request,
            attributes: request.attributes.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect(),
            tags: request.tags.iter().map(String::as_str).collect(),
        }
    }
}

impl BorrowedRequest<'_> {
    /// The input of a decision.
    #[must_use]
    pub fn as_request(&self) -> Request<'_> {
        let request = self.request;
        Request {
            product: &request.product,
            device: request.device.as_deref(),
            release: request.release.as_deref(),
            bundle: request.bundle.as_deref(),
            version: request.version.as_deref(),
            attributes: &self.attributes,
            tags: &self.tags,
            mode: request.mode,
            security_epoch: request.security_epoch,
            min_config_version: request.min_config_version,
            group: request.group,
            pending: request.pending.as_deref(),
        }
    }
}
