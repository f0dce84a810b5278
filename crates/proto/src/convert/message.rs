//! Converts a struct to and from its message, field by field: the [`message!`] macro, and the field types that it supports.

use std::collections::{BTreeMap, BTreeSet};

use prost::bytes::Bytes;
use tidegate_model::{self as model, Ppm, Salt, Span, Timestamp};

use super::fields::{Field, array, inner, share, text};
use crate::error::{Malformed, Problem};
use crate::types::v1 as wire;

/// Implements `From`, `TryFrom` and [`Field`] between a model struct and the message of the same name. Omitting a field of
/// either is a compile error.
///
/// Write `field as wire_field` if the names differ. If only the wire field is optional, add `= Ok(default)` or `= required()`.
macro_rules! message {
    ($($name:ident { $($field:ident $(as $wire:ident)? $(= $absent:expr)?),* $(,)? })*) => {$(
        // The second name in brackets is that of the wire field.
        message!(@impl $name $([$field $($wire)? $field] ($($absent)?))*);
    )*};
    (@impl $name:ident $([$field:ident $wire:ident $($unused:ident)?] ($($absent:expr)?))*) => {
        impl From<&tidegate_model::$name> for crate::types::v1::$name {
            fn from(value: &tidegate_model::$name) -> Self {
                Self { $($wire: message!(@write &value.$field $(, $absent)?)),* }
            }
        }

        impl TryFrom<crate::types::v1::$name> for tidegate_model::$name {
            type Error = crate::Malformed;

            fn try_from(value: crate::types::v1::$name) -> Result<Self, Self::Error> {
                Ok(Self { $($field: message!(@read stringify!($wire), value.$wire $(, $absent)?)),* })
            }
        }

        message!(@field $name crate::types::v1::$name);
    };
    (@field $name:ident $message:ty) => {
        impl crate::convert::fields::Field<$message> for tidegate_model::$name {
            fn write(&self) -> $message {
                self.into()
            }

            fn read(field: &str, value: $message) -> Result<Self, crate::Malformed> {
                crate::convert::fields::inner(field, value)
            }
        }
    };
    (@write $value:expr) => { crate::convert::fields::Field::write($value) };
    (@write $value:expr, $absent:expr) => { Some(message!(@write $value)) };
    (@read $field:expr, $value:expr) => { crate::convert::fields::Field::read($field, $value)? };
    (@read $field:expr, $value:expr, $absent:expr) => {
        match $value {
            Some(value) => message!(@read $field, value),
            None => $absent.map_err(|problem| crate::Malformed::new($field, problem))?,
        }
    };
}
pub(super) use message;

/// Marks a field of [`message!`] that has no default.
pub(super) fn required<T>() -> Result<T, Problem> {
    Err(Problem::Missing)
}

/// Implements [`Field`] for each `Model: Wire` pair, from an encoder and a decoder.
macro_rules! field {
    ($($model:ty: $wire:ty),* => |$this:ident| $write:expr, |$field:pat_param, $value:ident| $read:expr) => {$(
        impl Field<$wire> for $model {
            fn write(&self) -> $wire {
                let $this = self;
                $write
            }

            fn read($field: &str, $value: $wire) -> Result<Self, Malformed> {
                $read
            }
        }
    )*};
}
pub(super) use field;

field! { bool: bool, u32: u32, u64: u64 => |value| *value, |_, value| Ok(value) }
field! { String: String => |value| value.clone(), |_, value| Ok(value) }
field! { Timestamp: i64, Span: u64 => |time| time.as_millis(), |_, ms| Ok(Self::from_millis(ms)) }
field! { Ppm: u32 => |ppm| ppm.get(), |field, ppm| share(field, ppm) }
field! { Salt: Bytes => |salt| Bytes::copy_from_slice(&salt.0), |field, bytes| array(field, &bytes).map(Self) }
field! { model::DottedVersion: String => |version| version.to_string(), |field, value| text(field, &value, Self::parse) }
field! {
    model::ProductId: String, model::CohortId: String, model::BundleId: String, model::ReleaseId: String, model::HoldId: String,
    model::OverrideId: String, model::ExclusionId: String, model::AttestationKind: String, model::Principal: String,
    model::DeviceKey: String, model::VersionText: String
    => |id| id.as_str().to_owned(), |field, value| text(field, &value, Self::new)
}
// Messages whose conversions are written by hand.
field! {
    model::Gate: wire::Gate, model::Object: wire::Object, model::ObjectRef: wire::ObjectRef,
    model::FleetLimitsChange: wire::FleetLimitsChange
    => |value| value.into(), |field, value| inner(field, value)
}
field! {
    model::Artifact: wire::Artifact, model::Signature: wire::Signature, model::Window: wire::Window
    => |value| value.into(), |_, value| Ok(value.into())
}

impl<T: Field<W>, W> Field<Option<W>> for Option<T> {
    fn write(&self) -> Option<W> {
        self.as_ref().map(T::write)
    }

    fn read(field: &str, value: Option<W>) -> Result<Self, Malformed> {
        value.map(|value| T::read(field, value)).transpose()
    }
}

impl<T: Field<W>, W> Field<BTreeMap<String, W>> for BTreeMap<String, T> {
    fn write(&self) -> BTreeMap<String, W> {
        self.iter().map(|(key, value)| (key.clone(), value.write())).collect()
    }

    fn read(field: &str, values: BTreeMap<String, W>) -> Result<Self, Malformed> {
        values.into_iter().map(|(key, value)| Ok((key, T::read(field, value)?))).collect()
    }
}

impl<T: Field<String> + Ord> Field<wire::StringSet> for BTreeSet<T> {
    fn write(&self) -> wire::StringSet {
        wire::StringSet { values: self.iter().map(T::write).collect() }
    }

    fn read(field: &str, set: wire::StringSet) -> Result<Self, Malformed> {
        <Self as Field<Vec<String>>>::read(field, set.values)
    }
}

macro_rules! repeated {
    ($collection:ty $(, $bound:ident)*) => {
        impl<T: Field<W> $(+ $bound)*, W> Field<Vec<W>> for $collection {
            fn write(&self) -> Vec<W> {
                self.iter().map(T::write).collect()
            }

            fn read(field: &str, values: Vec<W>) -> Result<Self, Malformed> {
                // An item's path is only built for an error.
                let at = |index, error: Malformed| Malformed::new(format!("{field}[{index}]{}", error.field), error.problem);
                values.into_iter().enumerate().map(|(index, value)| T::read("", value).map_err(|error| at(index, error))).collect()
            }
        }
    };
}
repeated!(Vec<T>);
repeated!(BTreeSet<T>, Ord);
repeated!(imbl::OrdSet<T>, Ord, Clone);
