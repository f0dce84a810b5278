//! The result of a search without conditions, from the running counters. It reads only the first devices, and the few whose status the
//! counters do not have.

use std::collections::{BTreeSet, VecDeque};

use tidegate_fleet::census::Signs;
use tidegate_fleet::known::{Loaded, records};
use tidegate_fleet::status::FleetStatus;
use tidegate_model::{DeviceKey, DeviceState, Product, ProductId};

use super::status::Exceptions;
use super::{DeviceStatus, Found, Hit, Inputs, Scan};
use crate::limits::{QUERY_STEP_ROWS, SEARCH_HITS_MAX};

/// Counts all devices of some products, and lists the first by key.
pub struct Listing {
    products: VecDeque<ProductId>,
    /// The exceptions of the first product, and those of them that are not counted yet.
    pending: Option<(Exceptions, BTreeSet<DeviceKey>)>,
    found: Found,
}

impl Listing {
    /// For products with these counters.
    #[must_use]
    pub fn new(counted: &[(ProductId, FleetStatus)]) -> Self {
        let mut found = Found::default();
        for place in counted.iter().flat_map(|(_, status)| status.places.values()) {
            for (status, devices) in [
                (DeviceStatus::Healthy, place.running + place.behind),
                (DeviceStatus::Updating, place.updating),
                (DeviceStatus::Unhealthy, place.unhealthy),
                (DeviceStatus::Silent, place.silent + place.departed),
            ] {
                *found.by_status.entry(status).or_default() += devices;
            }
        }
        Self { products: counted.iter().map(|(product, _)| product.clone()).collect(), pending: None, found }
    }

    /// Lists the first devices of a product, and returns its exceptions.
    fn begin(&mut self, inputs: Inputs<'_>, product: &Product) -> (Exceptions, BTreeSet<DeviceKey>) {
        let (Inputs { catalog, fleet_state, .. }, exceptions) = (inputs, Exceptions::of(inputs, &product.id));
        for device in Loaded::scan(catalog, fleet_state, &product.id, None).take(SEARCH_HITS_MAX) {
            let status = exceptions.status(inputs, product, &device.known());
            let failure = exceptions.unresolved(fleet_state, &device.known());
            let error = failure.and_then(|it| it.error_code.as_deref().map(str::to_owned)).unwrap_or_default();
            self.found.hits.push(Hit { key: device.key, product: product.id.clone(), status, error });
        }
        self.found.hits.sort();
        self.found.hits.truncate(SEARCH_HITS_MAX);
        let decommissioned = records(catalog, &product.id, None).filter(|record| record.state() == DeviceState::Decommissioned);
        let keys = exceptions.devices().cloned().chain(decommissioned.map(|record| record.device_key())).collect();
        (exceptions, keys)
    }
}

impl Scan for Listing {
    type Output = Found;

    fn step(&mut self, inputs: Inputs<'_>) -> Option<u64> {
        let id = self.products.pop_front()?;
        let pending = self.pending.take();
        let Some(product) = inputs.catalog.products().get(&id).map(|stored| &stored.body) else { return Some(0) };
        let (exceptions, mut keys) = pending.unwrap_or_else(|| self.begin(inputs, product));
        let mut rows = 0;
        for key in std::iter::from_fn(|| keys.pop_first()).take(QUERY_STEP_ROWS) {
            let device = Loaded::find(inputs.catalog, inputs.fleet_state, &id, &key);
            let known = device.known();
            rows += 1;
            // A hold can name a device that is not known.
            if known.record.is_none() && known.seen.is_none() {
                continue;
            }
            let status = exceptions.status(inputs, product, &known);
            *self.found.by_status.entry(status).or_default() += 1;
            if status != DeviceStatus::Decommissioned {
                let counted_as = Signs::of(product, known.seen).condition(product, inputs.now).into();
                self.found.by_status.entry(counted_as).and_modify(|devices| *devices = devices.saturating_sub(1));
            }
        }
        if !keys.is_empty() {
            self.products.push_front(id);
            self.pending = Some((exceptions, keys));
        }
        Some(rows)
    }

    fn output(&self) -> Found {
        let mut found = self.found.clone();
        found.by_status.retain(|_, devices| *devices > 0);
        found
    }
}
