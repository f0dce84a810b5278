//! The counters of each product on this node.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use tidegate_fleet::census::Census;
use tidegate_fleet::status::FleetStatus;
use tidegate_model::ProductId;

/// The counters of each product, and the status that they last gave.
#[derive(Default)]
pub(crate) struct Censuses(Mutex<BTreeMap<ProductId, Counted>>);

type Counted = (Census, Option<Arc<FleetStatus>>);

impl Censuses {
    pub(crate) fn lock(&self) -> MutexGuard<'_, BTreeMap<ProductId, Counted>> {
        self.0.lock().expect("no panic happens under this lock")
    }

    pub(crate) fn get(&self, product: &ProductId) -> Census {
        self.lock().get(product).map_or_else(|| Census::new(product.clone()), |(census, _)| census.clone())
    }
}
