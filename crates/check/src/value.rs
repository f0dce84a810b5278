//! Converts scalar values to request fields. Unambiguous values are accepted with or without quotes.

use std::fmt;

use serde::de::{Deserialize, Deserializer, Visitor};
use tidegate_eligibility::Mode;
use tidegate_eligibility::spelling::trimmed;

use crate::names::Field;
use crate::request::{BadRequest, CheckRequest};

/// A JSON scalar or a query value.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Scalar {
    Null,
    Bool(bool),
    Unsigned(u64),
    Negative,
    Float(f64),
    Text(String),
}

/// 2^53: an `f64` represents all smaller integers exactly.
const EXACT_INTEGER_MAX: f64 = 9_007_199_254_740_992.0;

impl Scalar {
    /// Rejects numbers: 1.10 and 1.1 are the same number, but different versions.
    pub(crate) fn text(self) -> Result<Option<String>, &'static str> {
        match self {
            Self::Null => Ok(None),
            Self::Text(text) => Ok(Some(text)),
            Self::Unsigned(_) | Self::Negative | Self::Float(_) => Err("is a number but must be text: write it in quotes"),
            Self::Bool(_) => Err("is true or false but must be text: write it in quotes"),
        }
    }

    /// Accepts `3`, `"3"` and `3.0`.
    fn unsigned(&self) -> Option<u64> {
        match self {
            Self::Unsigned(number) => Some(*number),
            // `str::parse` would also take a sign.
            Self::Text(text) if trimmed(text).bytes().all(|byte| byte.is_ascii_digit()) => trimmed(text).parse().ok(),
            Self::Float(number) if number.fract() == 0.0 && (0.0..EXACT_INTEGER_MAX).contains(number) => Some(*number as u64),
            Self::Null | Self::Bool(_) | Self::Negative | Self::Float(_) | Self::Text(_) => None,
        }
    }

    fn flag(&self) -> Option<bool> {
        match self {
            Self::Bool(flag) => Some(*flag),
            Self::Text(text) => trimmed(text).to_ascii_lowercase().parse().ok(),
            Self::Null | Self::Unsigned(_) | Self::Negative | Self::Float(_) => None,
        }
    }

    fn mode(&self) -> Option<Mode> {
        let Self::Text(text) = self else { return None };
        let text = trimmed(text).to_ascii_lowercase();
        // Also accept the protobuf JSON name.
        match text.strip_prefix("mode_").unwrap_or(&text) {
            "background" => Some(Mode::Background),
            "interactive" => Some(Mode::Interactive),
            _ => None,
        }
    }
}

impl CheckRequest {
    /// Sets a field. `null` means omitted.
    pub(crate) fn set(&mut self, field: Field, value: Scalar) -> Result<(), BadRequest> {
        if value == Scalar::Null {
            return Ok(());
        }
        let refuse = |rule: &'static str| BadRequest::of(field.as_str(), rule);
        let type_error = || refuse(field.rule());
        match field {
            Field::Product => self.product = value.text().map_err(refuse)?.unwrap_or_default(),
            Field::Device => self.device = value.text().map_err(refuse)?,
            Field::Release => self.release = value.text().map_err(refuse)?,
            Field::Bundle => self.bundle = value.text().map_err(refuse)?,
            Field::Version => self.version = value.text().map_err(refuse)?,
            Field::Pending => self.pending = value.text().map_err(refuse)?,
            Field::Nonce => self.nonce = value.text().map_err(refuse)?,
            Field::Tags => self.tags.extend(value.text().map_err(refuse)?),
            Field::Attributes => {
                let Scalar::Text(pair) = value else { return Err(type_error()) };
                let (name, value) = pair.split_once('=').ok_or_else(type_error)?;
                self.attributes.push((name.to_owned(), value.to_owned()));
            }
            Field::Mode => self.mode = value.mode().ok_or_else(type_error)?,
            Field::Group => self.group = Some(value.unsigned().and_then(|group| group.try_into().ok()).ok_or_else(type_error)?),
            Field::SecurityEpoch => self.security_epoch = Some(value.unsigned().ok_or_else(type_error)?),
            Field::MinConfigVersion => self.min_config_version = Some(value.unsigned().ok_or_else(type_error)?),
            Field::Explain => self.explain = value.flag().ok_or_else(type_error)?,
        }
        Ok(())
    }
}

impl<'de> Deserialize<'de> for Scalar {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ScalarVisitor)
    }
}

struct ScalarVisitor;

impl Visitor<'_> for ScalarVisitor {
    type Value = Scalar;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a single value")
    }

    fn visit_unit<E>(self) -> Result<Scalar, E> {
        Ok(Scalar::Null)
    }

    fn visit_bool<E>(self, flag: bool) -> Result<Scalar, E> {
        Ok(Scalar::Bool(flag))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Scalar, E> {
        Ok(Scalar::Unsigned(number))
    }

    fn visit_i64<E>(self, _: i64) -> Result<Scalar, E> {
        Ok(Scalar::Negative)
    }

    fn visit_f64<E>(self, number: f64) -> Result<Scalar, E> {
        Ok(Scalar::Float(number))
    }

    fn visit_str<E>(self, text: &str) -> Result<Scalar, E> {
        Ok(Scalar::Text(text.to_owned()))
    }
}
