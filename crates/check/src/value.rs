//! Converts scalar values to request fields. Unambiguous values are accepted with or without quotes.

use std::fmt;

use serde::de::{Deserialize, Deserializer, Visitor};
use tidegate_eligibility::Mode;
use tidegate_eligibility::spelling::trimmed;

use crate::names::Field;
use crate::request::{BadRequest, CheckRequest};

/// A JSON scalar or a query value.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Written {
    Nothing,
    Flag(bool),
    Whole(u64),
    Negative,
    Fraction(f64),
    Text(String),
}

/// 2^53: an `f64` represents all smaller integers exactly.
const COUNTED_MAX: f64 = 9_007_199_254_740_992.0;

impl Written {
    /// Rejects numbers: 1.10 and 1.1 are the same number, but different versions.
    pub(crate) fn text(self) -> Result<Option<String>, &'static str> {
        match self {
            Self::Nothing => Ok(None),
            Self::Text(text) => Ok(Some(text)),
            Self::Whole(_) | Self::Negative | Self::Fraction(_) => Err("is a number but must be text: write it in quotes"),
            Self::Flag(_) => Err("is true or false but must be text: write it in quotes"),
        }
    }

    /// Accepts `3`, `"3"` and `3.0`.
    fn whole(&self) -> Option<u64> {
        match self {
            Self::Whole(number) => Some(*number),
            // `str::parse` would also take a sign.
            Self::Text(text) if trimmed(text).bytes().all(|byte| byte.is_ascii_digit()) => trimmed(text).parse().ok(),
            Self::Fraction(number) if number.fract() == 0.0 && (0.0..COUNTED_MAX).contains(number) => Some(*number as u64),
            Self::Nothing | Self::Flag(_) | Self::Negative | Self::Fraction(_) | Self::Text(_) => None,
        }
    }

    fn flag(&self) -> Option<bool> {
        match self {
            Self::Flag(flag) => Some(*flag),
            Self::Text(text) => trimmed(text).to_ascii_lowercase().parse().ok(),
            Self::Nothing | Self::Whole(_) | Self::Negative | Self::Fraction(_) => None,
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
    pub(crate) fn set(&mut self, field: Field, value: Written) -> Result<(), BadRequest> {
        if value == Written::Nothing {
            return Ok(());
        }
        let refuse = |rule: &'static str| BadRequest::of(field.name(), rule);
        let misfit = || refuse(field.rule());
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
                let Written::Text(pair) = value else { return Err(misfit()) };
                let (name, value) = pair.split_once('=').ok_or_else(misfit)?;
                self.attributes.push((name.to_owned(), value.to_owned()));
            }
            Field::Mode => self.mode = value.mode().ok_or_else(misfit)?,
            Field::Group => self.group = Some(value.whole().and_then(|group| group.try_into().ok()).ok_or_else(misfit)?),
            Field::SecurityEpoch => self.security_epoch = Some(value.whole().ok_or_else(misfit)?),
            Field::MinConfigVersion => self.min_config_version = Some(value.whole().ok_or_else(misfit)?),
            Field::Explain => self.explain = value.flag().ok_or_else(misfit)?,
        }
        Ok(())
    }
}

impl<'de> Deserialize<'de> for Written {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Reader)
    }
}

struct Reader;

impl Visitor<'_> for Reader {
    type Value = Written;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a single value")
    }

    fn visit_unit<E>(self) -> Result<Written, E> {
        Ok(Written::Nothing)
    }

    fn visit_bool<E>(self, flag: bool) -> Result<Written, E> {
        Ok(Written::Flag(flag))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Written, E> {
        Ok(Written::Whole(number))
    }

    fn visit_i64<E>(self, _: i64) -> Result<Written, E> {
        Ok(Written::Negative)
    }

    fn visit_f64<E>(self, number: f64) -> Result<Written, E> {
        Ok(Written::Fraction(number))
    }

    fn visit_str<E>(self, text: &str) -> Result<Written, E> {
        Ok(Written::Text(text.to_owned()))
    }

    fn visit_string<E>(self, text: String) -> Result<Written, E> {
        Ok(Written::Text(text))
    }
}
