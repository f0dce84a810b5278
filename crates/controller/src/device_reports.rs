//! The controller's source of device reports: a cluster's evidence, or a simulated fleet.

use tidegate_model::{Catalog, Exposure, StepAction, Timestamp};

use crate::fleet::Fleets;
use crate::gate_counts::StageCounts;
use crate::health::Health;
use crate::rollout_view::RolloutView;
use crate::silence::Silence;
use crate::{counting, proven, roster};

/// Device reports at one instant.
pub trait DeviceReports {
    /// The counts for the current stage.
    fn counted(&self, rollout: &RolloutView<'_>) -> StageCounts;

    /// Devices that join its roster now, if there are any.
    fn joining(&self, rollout: &RolloutView<'_>) -> Option<StepAction>;

    /// When counts or roster next change without a new report.
    fn next_at(&self, rollout: &RolloutView<'_>) -> Option<Timestamp>;
}

/// The evidence of a cluster.
pub(crate) struct ClusterReports<'a> {
    catalog: &'a Catalog,
    health: &'a Health,
    fleets: Fleets<'a>,
    now: Timestamp,
}

impl<'a> ClusterReports<'a> {
    pub(crate) fn new(catalog: &'a Catalog, health: &'a Health, now: Timestamp) -> Self {
        Self { catalog, health, fleets: Fleets::new(catalog, health), now }
    }
}

impl DeviceReports for ClusterReports<'_> {
    fn counted(&self, rollout: &RolloutView<'_>) -> StageCounts {
        counting::current(self.catalog, self.health, &self.fleets, rollout, self.now)
    }

    fn joining(&self, rollout: &RolloutView<'_>) -> Option<StepAction> {
        let release = rollout.release();
        let window = self.catalog.products().get(&release.product)?.body.active_window;
        let fleets = self.fleets.of(&release.product);
        roster::growth(rollout, fleets.get(&release.cohort)?, self.health, window, self.now)
    }

    fn next_at(&self, rollout: &RolloutView<'_>) -> Option<Timestamp> {
        let (release, stage) = (rollout.release(), rollout.stage()?);
        let healthy_at = match stage.exposure {
            Exposure::Proven(proven) => proven::next_at(self.health, release, proven, self.now),
            Exposure::All | Exposure::Percent { .. } | Exposure::Count(_) | Exposure::Tags(_) | Exposure::Ramp(_) => None,
        };
        let overdue_at = stage.gate.as_ref().and_then(|gate| {
            let deadline = gate.deadline?;
            let trials = self.health.trials(&release.id)?.devices.values();
            trials.filter_map(|trial| trial.overdue_at(self.catalog, release, deadline)).filter(|at| *at > self.now).min()
        });
        let silent_at = Silence::of(self.catalog, rollout).and_then(|silence| silence.next_at(self.health, self.now));
        healthy_at.into_iter().chain(overdue_at).chain(silent_at).min()
    }
}
