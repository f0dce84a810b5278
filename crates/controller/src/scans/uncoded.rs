//! Finds the failures that a build before cluster version 9 stored, without their codes.

use std::collections::VecDeque;

use tidegate_model::{DeviceKey, ProductId};

use super::{Inputs, failed_devices, failed_releases};
use crate::limits::QUERY_STEP_ROWS;

/// A position among the failed devices of several products.
pub struct UncodedFailures {
    products: VecDeque<ProductId>,
    first: Option<DeviceKey>,
}

impl UncodedFailures {
    /// Starts before the first device of these products.
    #[must_use]
    pub fn new(products: Vec<ProductId>) -> Self {
        Self { products: products.into(), first: None }
    }

    /// Reads the next failed devices, and returns those with such a failure; `None` once all are read.
    pub fn step(&mut self, Inputs { catalog, fleet_state, .. }: Inputs<'_>) -> Option<Vec<(ProductId, DeviceKey)>> {
        let product = self.products.front()?.clone();
        let mut keys = failed_devices(catalog, fleet_state, &product, (self.first.as_ref(), QUERY_STEP_ROWS + 1));
        self.first = if keys.len() > QUERY_STEP_ROWS { keys.pop() } else { None };
        if self.first.is_none() {
            self.products.pop_front();
        }
        keys.retain(|key| {
            let releases = failed_releases(catalog, fleet_state, &product, key);
            releases.iter().filter_map(|release| fleet_state.attempt(release, key)).any(|attempt| attempt.error_code.is_none())
        });
        Some(keys.into_iter().map(|key| (product.clone(), key)).collect())
    }
}
