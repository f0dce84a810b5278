//! The controller's source of device reports: a cluster's evidence, or a simulated fleet.

use tidegate_model::{Catalog, StepAction, Timestamp};

use crate::fleet::Known;
use crate::gate_counts::StageCounts;
use crate::health::Health;
use crate::ledger::Rules;
use crate::ledgers::Ledgers;
use crate::rollout_view::RolloutView;
use crate::roster;

/// Device reports at one instant.
pub trait DeviceReports {
    /// The counts for the current stage.
    fn counted(&self, rollout: &RolloutView<'_>) -> StageCounts;

    /// Devices that join its roster now, if there are any.
    fn joining(&self, rollout: &RolloutView<'_>) -> Option<StepAction>;

    /// When counts or roster next change without a new report.
    fn next_at(&self, rollout: &RolloutView<'_>) -> Option<Timestamp>;
}

/// The evidence of a cluster. `ledgers` must be up to date with the other fields.
pub(crate) struct ClusterReports<'a> {
    pub(crate) catalog: &'a Catalog,
    pub(crate) health: &'a Health,
    pub(crate) ledgers: &'a Ledgers,
    pub(crate) now: Timestamp,
}

impl DeviceReports for ClusterReports<'_> {
    fn counted(&self, rollout: &RolloutView<'_>) -> StageCounts {
        let Some(ledger) = self.ledgers.get(rollout.release()) else { return StageCounts::default() };
        let mut counted = ledger.summary().counts.clone();
        self.count_new_problems(rollout, ledger.rules(), &mut counted);
        counted.stage.is_worse = self.health.is_worse(&rollout.release().id, rollout.rollout().acknowledged_at);
        ledger.ages().count(rollout, self.now, &mut counted);
        counted
    }

    fn joining(&self, rollout: &RolloutView<'_>) -> Option<StepAction> {
        roster::growth(rollout, self.ledgers.get(rollout.release())?)
    }

    fn next_at(&self, rollout: &RolloutView<'_>) -> Option<Timestamp> {
        self.ledgers.get(rollout.release())?.next_at()
    }
}

impl ClusterReports<'_> {
    /// Counts the new problems, if the gate fails on them. Codes and their stored reporters are bounded, so this needs no ledger.
    fn count_new_problems(&self, rollout: &RolloutView<'_>, rules: &Rules, counted: &mut StageCounts) {
        if !rollout.stage().and_then(|stage| stage.gate.as_ref()).is_some_and(|gate| gate.fail_on_new_problem) {
            return;
        }
        let release = rollout.release();
        for (_, reported) in self.health.new_codes(&release.id).filter(|(_, code)| !code.is_acknowledged(rules.baseline())) {
            let reporters = reported.reporters_in(release.rollout.stage_index);
            let reporters = reporters.map(|key| Known::find(self.catalog, self.health, &release.product, key));
            counted.record_problem(reporters.filter(|known| !rules.is_isolated(known)).map(|known| rules.cell_of(&known)));
        }
    }
}
