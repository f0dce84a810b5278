//! Counts the devices of a product by the cohort that they are in and the release that they run.

use std::collections::BTreeMap;

use tidegate_model::{CohortId, ProductId, ReleaseId};

use super::{Cursor, Inputs, Scan};
use tidegate_fleet::known_devices::DeviceFilter;

/// Devices that have checked in, by their cohort and their release. Either may be unknown.
pub type Census = BTreeMap<(Option<CohortId>, Option<ReleaseId>), u64>;

/// Builds a [`Census`].
pub struct CensusScan {
    cursor: Cursor,
    census: Census,
}

impl CensusScan {
    /// A scan that has read nothing yet.
    #[must_use]
    pub fn new(product: ProductId) -> Self {
        Self { cursor: Cursor::new([product]), census: Census::new() }
    }
}

impl Scan for CensusScan {
    type Output = Census;

    fn step(&mut self, inputs: Inputs<'_>) -> Option<u64> {
        self.cursor.advance(inputs, &DeviceFilter::default(), |_, known, cohort| {
            if let Some(seen) = known.seen {
                *self.census.entry((cohort.cloned(), seen.runs.clone())).or_default() += 1;
            }
        })
    }

    fn output(&self) -> Census {
        self.census.clone()
    }
}
