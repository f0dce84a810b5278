//! `Eq` and `Hash` of released messages for which prost no longer derives them, because they now contain a map.
//!
//! Their maps are ordered and they have no floats, so equal messages have equal encodings.

use std::hash::{Hash, Hasher};

use prost::Message as _;

macro_rules! eq_and_hash {
    ($($message:ty),*) => {$(
        impl Eq for $message {}

        impl Hash for $message {
            fn hash<H: Hasher>(&self, state: &mut H) {
                self.encode_to_vec().hash(state);
            }
        }
    )*};
}

eq_and_hash! { crate::types::v1::SettingsChange, crate::admin::v1::UpdateSettingsRequest }
