//! The counts behind a gate's verdict, stored with the rollout.

use std::collections::BTreeMap;

use crate::gate::FailedTest;

/// The counts at the time of a verdict. Empty if none were recorded or no device attempted the update.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Evidence {
    /// Totals of the stage.
    pub stage: Outcomes,
    /// Counts by domain value, omitting empty cells.
    pub cells: BTreeMap<String, Outcomes>,
    /// The test that the gate has failed. It is stored from cluster version 9 on.
    pub failed_test: Option<FailedTest>,
}

/// Device counts by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Outcomes {
    /// Devices that attempted the update.
    pub attempted: u64,
    /// Of these, devices that run the release.
    pub succeeded: u64,
    /// Of these, devices that failed, local roll-backs included.
    pub failed: u64,
    /// Failed devices that rolled back locally.
    pub rolled_back: u64,
    /// Devices whose attempt has no outcome yet.
    pub running: u64,
    /// Known devices that are admitted and have not tried.
    pub silent: u64,
}

impl Evidence {
    /// True if nothing was counted.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The counts of the stage, or of one cell.
    #[must_use]
    pub fn of(&self, domain: Option<&str>) -> Outcomes {
        match domain {
            None => self.stage,
            Some(domain) => self.cells.get(domain).copied().unwrap_or_default(),
        }
    }
}
