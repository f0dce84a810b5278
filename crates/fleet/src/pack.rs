//! The byte layout of the evidence's [counters](crate::counters).
//!
//! A number is eight bytes, little endian. A text or collection follows its length, an optional value is a collection of at most one,
//! and the fields of a struct or tuple follow one another.

use std::collections::BTreeMap;

use imbl::{OrdMap, OrdSet};
use tidegate_model::{BundleId, DeviceKey, ProductId, ReleaseId, Span, Timestamp};

/// A value with a stored layout.
pub(crate) trait Pack: Sized {
    fn pack(&self, out: &mut Vec<u8>);

    /// Reads one value from the start of `bytes`, and advances them.
    fn unpack(bytes: &mut &[u8]) -> Option<Self>;
}

/// Packs these fields of a struct in this order. Those after the semicolon are left out, and get their default.
macro_rules! pack_fields {
    ($type:ty { $($field:tt),+ $(; $($skipped:ident),+)? }) => {
        impl Pack for $type {
            fn pack(&self, out: &mut Vec<u8>) {
                $(self.$field.pack(out);)+
            }

            #[allow(clippy::init_numbered_fields, reason = "it also serves tuple structs")]
            fn unpack(bytes: &mut &[u8]) -> Option<Self> {
                Some(Self { $($field: Pack::unpack(bytes)?,)+ $($($skipped: Default::default(),)+)? })
            }
        }
    };
}

/// Packs a value as another type.
macro_rules! pack_as {
    ($type:ty => $packed:ty, $to:expr, $from:expr) => {
        impl Pack for $type {
            fn pack(&self, out: &mut Vec<u8>) {
                let to: fn(&Self) -> $packed = $to;
                to(self).pack(out);
            }

            fn unpack(bytes: &mut &[u8]) -> Option<Self> {
                <$packed>::unpack(bytes).and_then($from)
            }
        }
    };
}

pub(crate) use {pack_as, pack_fields};

impl Pack for u64 {
    fn pack(&self, out: &mut Vec<u8>) {
        out.extend(self.to_le_bytes());
    }

    fn unpack(bytes: &mut &[u8]) -> Option<Self> {
        bytes.split_off(..size_of::<Self>())?.try_into().ok().map(Self::from_le_bytes)
    }
}

impl Pack for String {
    fn pack(&self, out: &mut Vec<u8>) {
        self.len().pack(out);
        out.extend(self.as_bytes());
    }

    fn unpack(bytes: &mut &[u8]) -> Option<Self> {
        let length = usize::unpack(bytes)?;
        Self::from_utf8(bytes.split_off(..length)?.to_vec()).ok()
    }
}

pack_as!(u16 => u64, |it| (*it).into(), |it| it.try_into().ok());
pack_as!(u32 => u64, |it| (*it).into(), |it| it.try_into().ok());
pack_as!(usize => u64, |it| *it as u64, |it| it.try_into().ok());
pack_as!(i64 => u64, |it| it.cast_unsigned(), |it| Some(it.cast_signed()));
pack_as!(Timestamp => i64, |it| it.as_millis(), |it| Some(Self::from_millis(it)));
pack_as!(Span => u64, |it| it.as_millis(), |it| Some(Self::from_millis(it)));
pack_as!(ProductId => String, Self::to_string, |it| Self::new(&it).ok());
pack_as!(ReleaseId => String, Self::to_string, |it| Self::new(&it).ok());
pack_as!(BundleId => String, Self::to_string, |it| Self::new(&it).ok());
pack_as!(DeviceKey => String, Self::to_string, |it| Self::new(&it).ok());
pack_as!([String; 2] => (String, String), |it| it.clone().into(), |it| Some(it.into()));

macro_rules! pack_tuple {
    ($($index:tt: $type:ident),+) => {
        impl<$($type: Pack),+> Pack for ($($type),+) {
            fn pack(&self, out: &mut Vec<u8>) {
                $(self.$index.pack(out);)+
            }

            fn unpack(bytes: &mut &[u8]) -> Option<Self> {
                Some(($($type::unpack(bytes)?),+))
            }
        }
    };
}

pack_tuple!(0: A, 1: B);
pack_tuple!(0: A, 1: B, 2: C);

impl<T: Pack> Pack for Option<T> {
    fn pack(&self, out: &mut Vec<u8>) {
        usize::from(self.is_some()).pack(out);
        self.iter().for_each(|item| item.pack(out));
    }

    fn unpack(bytes: &mut &[u8]) -> Option<Self> {
        if u64::unpack(bytes)? == 0 { Some(None) } else { T::unpack(bytes).map(Some) }
    }
}

/// Packs a collection with items of this type, each as the parts that the pattern binds.
macro_rules! pack_collection {
    ($collection:ident<$($type:ident $(: $bound:ident)?),+>, $item:ty, $parts:pat => $($part:ident),+) => {
        impl<$($type: Pack + Clone $(+ $bound)?),+> Pack for $collection<$($type),+> {
            fn pack(&self, out: &mut Vec<u8>) {
                self.len().pack(out);
                for $parts in self {
                    $($part.pack(out);)+
                }
            }

            fn unpack(bytes: &mut &[u8]) -> Option<Self> {
                (0..u64::unpack(bytes)?).map(|_| <$item>::unpack(bytes)).collect()
            }
        }
    };
}

pack_collection!(Vec<T>, T, item => item);
pack_collection!(OrdSet<T: Ord>, T, item => item);
pack_collection!(OrdMap<K: Ord, V>, (K, V), (key, value) => key, value);
pack_collection!(BTreeMap<K: Ord, V>, (K, V), (key, value) => key, value);
