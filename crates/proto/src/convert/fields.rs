//! Field converters. Decoders put the field's name into their error; those ending in `_if` take an optional field.

use prost::bytes::Bytes;
use tidegate_model::{Invalid, Ppm};

use crate::error::{Malformed, Problem};

/// Parses a string into a model type.
pub(crate) fn text<T>(field: &str, text: &str, new: impl FnOnce(&str) -> Result<T, Invalid>) -> Result<T, Malformed> {
    new(text).map_err(|invalid| broken(field, invalid))
}

/// A required field.
pub(crate) fn must<T>(field: &str, value: Option<T>) -> Result<T, Malformed> {
    value.ok_or_else(|| Malformed::new(field, Problem::Missing))
}

/// The variant that a oneof is set to.
pub(super) fn alternative<T>(field: &str, value: Option<T>) -> Result<T, Malformed> {
    value.ok_or_else(|| Malformed::new(field, Problem::UnknownAlternative))
}

/// A nested message.
pub(crate) fn inner<W, M: TryFrom<W, Error = Malformed>>(field: &str, value: W) -> Result<M, Malformed> {
    M::try_from(value).map_err(|error| error.within(field))
}

pub(super) fn inners<W, M: TryFrom<W, Error = Malformed>>(field: &str, values: Vec<W>) -> Result<Vec<M>, Malformed> {
    values.into_iter().enumerate().map(|(i, value)| inner(&format!("{field}[{i}]"), value)).collect()
}

pub(super) fn share(field: &str, ppm: u32) -> Result<Ppm, Malformed> {
    Ppm::new(ppm).map_err(|invalid| broken(field, invalid))
}

/// A hash, salt or seed.
pub(crate) fn array<const N: usize>(field: &str, bytes: &Bytes) -> Result<[u8; N], Malformed> {
    bytes.as_ref().try_into().map_err(|_| Malformed::new(field, Problem::Length { actual: bytes.len(), expected: N }))
}

fn broken(field: &str, invalid: Invalid) -> Malformed {
    Malformed::new(field, Problem::Invalid { value: invalid.value, rule: invalid.rule })
}

/// A model type that is stored in a protobuf field of type `W`.
pub(super) trait Field<W>: Sized {
    fn write(&self) -> W;
    fn read(field: &str, value: W) -> Result<Self, Malformed>;
}

/// Maps a model enum to the wire enum of the same name. `unspecified` gives the default, or the error if there is none.
macro_rules! enumeration {
    ($($name:ident { $($model:ident = $wire:ident),* $(,)? } unspecified $default:expr;)*) => {$(
        impl From<tidegate_model::$name> for crate::types::v1::$name {
            fn from(value: tidegate_model::$name) -> Self {
                match value {
                    $(tidegate_model::$name::$model => Self::$wire,)*
                }
            }
        }

        impl crate::convert::fields::Field<i32> for tidegate_model::$name {
            fn write(&self) -> i32 {
                crate::types::v1::$name::from(*self).into()
            }

            fn read(field: &str, value: i32) -> Result<Self, crate::error::Malformed> {
                use tidegate_model::$name as Model;
                let read: Result<Model, crate::error::Problem> = match crate::types::v1::$name::try_from(value) {
                    $(Ok(crate::types::v1::$name::$wire) => Ok(Model::$model),)*
                    Ok(crate::types::v1::$name::Unspecified) => $default,
                    Err(_) => Err(crate::error::Problem::UnknownValue(value)),
                };
                read.map_err(|problem| crate::error::Malformed::new(field, problem))
            }
        }
    )*};
}
pub(super) use enumeration;
