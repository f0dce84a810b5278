//! The size of each fleet, and the active rollouts whose devices fail or fall silent. It reads counters only.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use tidegate_model::{ProductId, ReleaseId, RolloutState};

use super::{Inputs, Scan};
use crate::device_outcomes::estimate_outcomes;

/// All products and active rollouts.
#[derive(Clone, Debug, Default)]
pub struct Overview {
    /// Each product with its number of devices, the largest first.
    pub products: Vec<(ProductId, u64)>,
    /// The rollouts with a failed or silent device.
    pub troubles: BTreeMap<ReleaseId, Trouble>,
}

/// Numbers of devices of one rollout.
#[derive(Clone, Copy, Debug, Default)]
#[allow(missing_docs, reason = "each field counts what it names")]
pub struct Trouble {
    pub succeeded: u64,
    pub failed: u64,
    pub silent: u64,
}

/// Builds an [`Overview`] in one step.
#[derive(Default)]
pub struct OverviewScan(Overview);

impl Scan for OverviewScan {
    type Output = Overview;

    fn step(&mut self, Inputs { catalog, fleet_state, now }: Inputs<'_>) -> Option<u64> {
        self.0.products = catalog.products().keys().map(|id| (id.clone(), fleet_state.usage(id).devices)).collect();
        self.0.products.sort_by_key(|(_, devices)| Reverse(*devices));
        for (id, _) in catalog.releases().iter().filter(|(_, stored)| stored.body.rollout.state == RolloutState::Active) {
            let mut trouble = Trouble::default();
            for counts in estimate_outcomes(catalog, fleet_state, id, now).unwrap_or_default() {
                trouble.succeeded += counts.succeeded;
                trouble.failed += counts.failed + counts.rolled_back;
                trouble.silent += counts.silent;
            }
            if trouble.failed + trouble.silent > 0 {
                self.0.troubles.insert(id.clone(), trouble);
            }
        }
        None
    }

    fn output(&self) -> Overview {
        self.0.clone()
    }
}
