//! Failure codes of a release.
//!
//! A problem is new if its code was reported for this release before any other release of the product. It stays new if another
//! release reports it later, so the result does not depend on the time of the query.

use std::collections::BTreeSet;

use imbl::{OrdMap, OrdSet};
use tidegate_model::DeviceKey;

use crate::attempt::{Baseline, Moment};
use crate::limits;

/// The reports of one code for one release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reports {
    /// Number of reports.
    pub count: u64,
    /// The first ingestion, whether or not a stage was open.
    pub first: Moment,
    /// The devices that failed to install with it, by open stage.
    pub reporters: OrdMap<u32, OrdSet<DeviceKey>>,
}

impl Reports {
    pub(crate) fn new(first: Moment) -> Self {
        Self { count: 0, first, reporters: OrdMap::new() }
    }

    pub(crate) fn ingest(&mut self, device: &DeviceKey, stage: Option<u32>) {
        self.count += 1;
        let Some(stage) = stage else { return };
        let reporters = self.reporters.entry(stage).or_default();
        if reporters.len() < limits::REPORTERS_MAX {
            reporters.insert(device.clone());
        }
    }

    /// The same count, without the names of these devices.
    pub(crate) fn without(&self, devices: &BTreeSet<&DeviceKey>) -> Self {
        let others = |reporters: &OrdSet<DeviceKey>| reporters.iter().filter(|key| !devices.contains(key)).cloned().collect();
        let reporters =
            self.reporters.iter().map(|(stage, reporters)| -> (u32, OrdSet<DeviceKey>) { (*stage, others(reporters)) });
        Self { reporters: reporters.collect(), ..*self }
    }

    /// Empty if no device that is still known reported the code while this stage was open.
    pub fn reporters_in(&self, stage: u32) -> impl Iterator<Item = &DeviceKey> {
        self.reporters.get(&stage).into_iter().flatten()
    }

    /// True if the acknowledgement of a failed gate made it a false positive.
    pub fn is_acknowledged(&self, baseline: Option<Baseline>) -> bool {
        baseline.is_some_and(|baseline| baseline.covers(self.first))
    }
}
