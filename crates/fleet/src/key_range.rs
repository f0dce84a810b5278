//! Splits the devices of a product into ranges of keys, which several threads can read at once.

use std::iter::successors;

use tidegate_model::{DeviceKey, ProductId};

use crate::FleetState;
use crate::limits::{KEY_PREFIX_CHARS_MAX, KEY_RANGES_MAX, KEY_RANGES_MIN};

/// The default has all keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyRange {
    /// The first key in it.
    pub first: Option<DeviceKey>,
    /// The first key after it.
    pub end: Option<DeviceKey>,
}

impl FleetState {
    /// Ranges that have each possible key once. The store does not know the rank of a key, so they follow the prefixes that seen devices
    /// have, and their sizes differ.
    pub fn key_ranges(&self, product: &ProductId) -> Vec<KeyRange> {
        let seek = |first| self.devices(product, first).next().map(|(key, _)| key);
        let mut starts = Vec::new();
        for length in 1..=KEY_PREFIX_CHARS_MAX {
            let next_prefix = |key: &DeviceKey| {
                let after = String::from_iter(key.as_str().chars().take(length).chain([char::MAX]));
                seek(Some(DeviceKey::new(&after).ok()?)).filter(|next| next > key)
            };
            starts = Vec::from_iter(successors(seek(None), next_prefix).take(KEY_RANGES_MAX));
            if starts.len() as u64 >= self.usage(product).devices.min(KEY_RANGES_MIN) {
                break;
            }
        }
        let bounds = Vec::from_iter([None].into_iter().chain(starts.into_iter().skip(1).map(Some)).chain([None]));
        bounds.windows(2).map(|pair| KeyRange { first: pair[0].clone(), end: pair[1].clone() }).collect()
    }
}
