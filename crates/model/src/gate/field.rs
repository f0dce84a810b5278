//! A gate as a list of fields, so that code which treats all fields alike need not name them.

use std::collections::BTreeMap;

use super::{MaxUnavailable, MetricLimit, PrometheusQuery, SequentialTest};
use crate::canonical::Canonical;
use crate::position::Ppm;
use crate::time::Span;

/// One field of a gate.
#[derive(Debug, PartialEq, Eq)]
pub struct Field<'a> {
    /// Its name in manifests.
    pub name: &'static str,
    /// The cluster version that introduced it, which decides its place in the canonical encoding.
    pub since: u32,
    /// Its value.
    pub slot: Slot<'a>,
}

macro_rules! slots {
    ($($(#[$doc:meta])* $variant:ident($value:ty),)*) => {
        /// The value of a field, by type.
        #[derive(Debug, PartialEq, Eq)]
        pub enum Slot<'a> {
            $($(#[$doc])* $variant(&'a mut $value),)*
        }

        impl Slot<'_> {
            /// Whether it differs from the default.
            #[must_use]
            pub fn is_set(&self) -> bool {
                match self {
                    $(Self::$variant(value) => **value != <$value>::default(),)*
                }
            }
        }

        impl Canonical for Slot<'_> {
            fn encode(&self, out: &mut Vec<u8>) {
                match self {
                    $(Self::$variant(value) => (**value).encode(out),)*
                }
            }
        }
    };
}

slots! {
    /// Off by default.
    Flag(bool),
    /// Zero by default.
    Count(u32),
    /// An optional count.
    Limit(Option<u32>),
    /// An optional share.
    Share(Option<Ppm>),
    /// A duration, zero by default.
    Wait(Span),
    /// An optional duration.
    Timeout(Option<Span>),
    /// An optional name.
    Name(Option<String>),
    /// A list of names.
    Names(Vec<String>),
    /// The two rates of a sequential test.
    Test(Option<SequentialTest>),
    /// A query with its bounds.
    Query(Option<PrometheusQuery>),
    /// Limits by the name of a metric.
    Metrics(BTreeMap<String, MetricLimit>),
    /// An optional number or percentage of devices.
    Devices(Option<MaxUnavailable>),
}

/// Implements `Gate::fields` from rows of `field: Slot, "name", since;`. Omitting a field is a compile error.
macro_rules! gate_fields {
    ($($field:ident: $slot:ident, $name:literal, $since:literal;)*) => {
        impl Gate {
            /// All fields, in the order in which manifests print them.
            pub fn fields(&mut self) -> impl Iterator<Item = field::Field<'_>> {
                let Self { $($field),* } = self;
                [$(field::Field { name: $name, since: $since, slot: field::Slot::$slot($field) }),*].into_iter()
            }
        }
    };
}
pub(super) use gate_fields;

/// Fields up to this cluster version have fixed positions in the canonical encoding.
const POSITIONAL_UNTIL: u32 = 6;

/// Encodes the newer fields that are set, by name. An option must follow: it begins with 0 or 1, so the tag 2 is unambiguous.
pub(super) fn encode_named<'a>(fields: impl Iterator<Item = Field<'a>>, out: &mut Vec<u8>) {
    for field in fields.filter(|field| field.since > POSITIONAL_UNTIL && field.slot.is_set()) {
        (2_u8, (field.name, field.slot)).encode(out);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_field_changes_only_the_encoding_of_gates_that_set_it() {
        let encoded = |mut value, since| {
            let mut out = Vec::new();
            encode_named([Field { name: "x", since, slot: Slot::Flag(&mut value) }].into_iter(), &mut out);
            out
        };
        assert!(encoded(false, 9).is_empty() && encoded(true, 6).is_empty());
        assert_eq!(encoded(true, 9), [2, 0, 0, 0, 0, 0, 0, 0, 1, b'x', 1]);
    }
}
