//! A position among the known devices of several products.

use std::collections::VecDeque;

use tidegate_eligibility::Membership;
use tidegate_fleet::census::Signs;
use tidegate_fleet::known::{Known, Loaded};
use tidegate_fleet::known_devices::DeviceFilter;
use tidegate_model::{CohortId, DeviceKey, Product, ProductId};

use super::{Inputs, failed_devices};
use crate::limits::QUERY_STEP_ROWS;

/// Visits devices by product and key.
pub struct Cursor {
    products: VecDeque<ProductId>,
    last: Option<DeviceKey>,
    /// Whether it skips the devices that have reported no failure.
    is_for_failures: bool,
}

impl Cursor {
    /// Starts before the first device of these products.
    pub fn new(products: impl IntoIterator<Item = ProductId>) -> Self {
        Self { products: products.into_iter().collect(), last: None, is_for_failures: false }
    }

    /// The same for the devices that have reported a failure.
    pub(super) fn of_failures(products: impl IntoIterator<Item = ProductId>) -> Self {
        Self { is_for_failures: true, ..Self::new(products) }
    }

    /// Visits the next devices with their cohorts, like [`Scan::step`](super::Scan::step).
    pub fn next_devices(
        &mut self,
        inputs: Inputs<'_>,
        visit: impl FnMut(&Product, &Known<'_>, Option<&CohortId>),
    ) -> Option<u64> {
        self.advance(inputs, &DeviceFilter::default(), visit)
    }

    pub(super) fn advance(
        &mut self,
        Inputs { catalog, fleet_state, now }: Inputs<'_>,
        filter: &DeviceFilter,
        mut visit: impl FnMut(&Product, &Known<'_>, Option<&CohortId>),
    ) -> Option<u64> {
        let mut rows = 0;
        loop {
            let (id, last) = (self.products.pop_front()?, self.last.take());
            let Some(product) = catalog.products().get(&id).map(|stored| &stored.body) else { continue };
            let membership = Membership::of(catalog, product);
            let devices = if self.is_for_failures {
                // One more than a step, because the first may be the last of the previous step.
                let keys = failed_devices(catalog, fleet_state, &id, (last.as_ref(), QUERY_STEP_ROWS + 1));
                Box::new(keys.into_iter().map(|key| Loaded::find(catalog, fleet_state, &product.id, &key)))
            } else {
                Loaded::search(catalog, fleet_state, &product.id, filter.terms(), last.clone())
            };
            for device in devices.skip_while(|device| Some(&device.key) == last.as_ref()) {
                let known = device.known();
                let cohort = membership.cohort_of(known.record, &known);
                if filter.admits((catalog, product), &known, cohort, || Signs::of(product, known.seen).condition(product, now)) {
                    visit(product, &known, cohort);
                }
                rows += 1;
                if rows == QUERY_STEP_ROWS {
                    self.products.push_front(id);
                    self.last = Some(device.key);
                    return Some(rows as u64);
                }
            }
        }
    }
}
