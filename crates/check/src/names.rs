//! Request fields and their accepted spellings.

use tidegate_eligibility::spelling::trimmed;
use tidegate_model::named_enum;

use crate::request::BadRequest;

named_enum! {
    /// Fields of a request.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub(crate) enum Field {
        Product = "product",
        Device = "device",
        Release = "release",
        Bundle = "bundle",
        Version = "version",
        Attributes = "attributes",
        Tags = "tags",
        Mode = "mode",
        Group = "group",
        SecurityEpoch = "security_epoch",
        MinConfigVersion = "min_config_version",
        Pending = "pending",
        Nonce = "nonce",
        Explain = "explain",
    }
}

/// A parsed field name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FieldName<'n> {
    Field(Field),
    /// A single attribute: `attributes.model`, `attr.model` or `attributes[model]`.
    Attribute(&'n str),
}

/// Prefixes of single attributes, as in requests and in device lists.
const ATTRIBUTE_PREFIXES: [&str; 2] = ["attributes", "attr"];

impl<'n> FieldName<'n> {
    /// Ignores case and word separators, since clients derive names from their own identifiers. `None` for an unknown name.
    pub(crate) fn parse(name: &'n str) -> Option<Self> {
        if let Some(field) = Field::parse(name) {
            return Some(Self::Field(field));
        }
        let name = trimmed(name);
        let in_brackets = name.strip_suffix(']').and_then(|name| name.split_once('['));
        let Some((list, item)) = in_brackets.or_else(|| name.split_once('.')) else {
            return Field::ALL.into_iter().find(|field| is_same(name, field.as_str())).map(Self::Field);
        };
        if ATTRIBUTE_PREFIXES.iter().any(|known| is_same(list, known)) {
            return Some(item).filter(|item| !item.is_empty()).map(Self::Attribute);
        }
        // `tags[0]` or `tags[]`.
        let is_tag = is_same(list, "tags") && item.bytes().all(|byte| byte.is_ascii_digit());
        is_tag.then_some(Self::Field(Field::Tags))
    }

    /// Also accepts `tag` and `attr`, the names of the CLI flags.
    pub(crate) fn parse_parameter(name: &'n str) -> Option<Self> {
        let is_called = |known| is_same(trimmed(name), known);
        let tag = || is_called("tag").then_some(Self::Field(Field::Tags));
        let attribute = || is_called("attr").then_some(Self::Field(Field::Attributes));
        Self::parse(name).or_else(tag).or_else(attribute)
    }
}

/// Detects duplicate fields, and remembers unusual spellings for the error message.
#[derive(Debug, Default)]
pub(crate) struct SeenFields {
    fields: [bool; Field::ALL.len()],
    names: Vec<(Field, String)>,
}

impl SeenFields {
    /// Records a field, or rejects it as a duplicate.
    pub(crate) fn insert(&mut self, field: Field, name: &str) -> Result<(), BadRequest> {
        if !std::mem::replace(&mut self.fields[field as usize], true) {
            if name != field.as_str() {
                self.names.push((field, name.to_owned()));
            }
            return Ok(());
        }
        let before = self.names.iter().find(|(named, _)| *named == field).map_or(field.as_str(), |(_, name)| name);
        if before == name {
            return Err(BadRequest::of(field.as_str(), "must not appear twice"));
        }
        Err(BadRequest::of(field.as_str(), format!("must not appear twice: {before:?} and {name:?} are the same field")))
    }
}

/// Compares names, ignoring case and word separators.
fn is_same(name: &str, known: &str) -> bool {
    let letters = name.bytes().filter(|byte| !matches!(byte, b'_' | b'-' | b' ')).map(|byte| byte.to_ascii_lowercase());
    letters.eq(known.bytes().filter(|byte| *byte != b'_'))
}

impl Field {
    /// The error message for a value of the wrong type.
    pub(crate) const fn rule(self) -> &'static str {
        match self {
            Self::Product | Self::Device | Self::Release | Self::Bundle | Self::Version | Self::Pending | Self::Nonce => {
                "must be text"
            }
            Self::Attributes => "must be a map of text to text",
            Self::Tags => "must be a list of text",
            Self::Mode => "must be background or interactive",
            Self::Group => "must be 0 to 6",
            Self::SecurityEpoch | Self::MinConfigVersion => "must be a whole number from 0 to 2^64 - 1",
            Self::Explain => "must be true or false",
        }
    }
}
