//! Late failures: the sequential test of a passed stage keeps running, so canaries that fail days later stop the rollout.

use tidegate_fleet::FleetState;
use tidegate_fleet::index::min_key;
use tidegate_machine::ReasonCode;
use tidegate_model::{
    Catalog, Evidence, LATE_TROUBLE, Outcomes, Release, RolloutState, SequentialTest, Stage, StageState, StepAction, continuous,
};

use crate::ages;
use crate::failure::Failure;
use crate::gate_counts::{StageCounts, Tally};
use crate::limits::{FALSE_ALARMS, LATE_FALSE_ALARMS};
use crate::metrics::MetricVerdict;
use crate::queries::QueryState;
use crate::rollout_view::RolloutView;
use crate::sequential::Weights;

/// The stages that have passed and had a test.
pub(crate) fn tests<'a>(view: &'a RolloutView<'_>) -> impl Iterator<Item = (u32, SequentialTest)> + 'a {
    let rollout = view.rollout();
    let passed = rollout.stage_index.saturating_add(u32::from(rollout.stage_state == StageState::Passed));
    let stages = (0..passed).zip(&view.policy.stages);
    stages.filter_map(|(index, stage)| Some((index, stage.gate.as_ref()?.sequential_test?)))
}

/// Whether a completed release that is still offered would fail the test of its last gate, although that no longer runs.
pub(crate) fn fails_unmonitored(catalog: &Catalog, fleet_state: &FleetState, release: &Release) -> bool {
    let rollout = &release.rollout;
    if rollout.state != RolloutState::Completed || release.disabled || continuous::is_replaced(catalog, release) {
        return false;
    }
    let stages = catalog.policies().get(&release.id).into_iter().flat_map(|policy| &policy.body.stages);
    let Some(test) = stages.rev().find_map(|stage| stage.gate.as_ref()?.sequential_test) else { return false };
    let total = fleet_state.total_outcomes(&release.id);
    let since = rollout.stage_settled_at.max(rollout.stage_opened_at).max(rollout.acknowledged_at);
    let mut failures =
        fleet_state.failed_attempts.range((release.id.clone(), min_key())..).take_while(|((of, _), _)| *of == release.id);
    Weights::of(test).stop(total.failed, total.succeeded + total.running, FALSE_ALARMS)
        && !continuous::is_monitored(catalog, release)
        && failures.any(|(_, (_, at))| Some(*at) > since)
}

/// The failure step due to passed stages, if any. The threshold rises with the number of devices, to correct for repeated tests.
pub(crate) fn failure(catalog: &Catalog, view: &RolloutView<'_>, counted: &StageCounts) -> Option<StepAction> {
    let devices: u64 = counted.earlier.values().map(|tally| tally.healthy + tally.failed).sum();
    let false_alarms = LATE_FALSE_ALARMS / devices.max(1) as f64;
    let of_stage = tests(view)
        .filter_map(|(index, test)| Some((test, counted.earlier.get(&index)?)))
        .find(|(test, tally)| Weights::of(*test).stop(tally.failed, tally.healthy, false_alarms));
    let by_age = || tests(view).find_map(|(_, test)| ages::failing(&counted.by_age, Weights::of(test)));
    let outcomes = |tally: &Tally| Outcomes {
        attempted: tally.healthy + tally.failed,
        succeeded: tally.healthy,
        failed: tally.failed,
        ..Outcomes::default()
    };
    // An adaptive gate counts the devices of all stages itself, but has no target once the last stage has passed.
    let has_failed = counted.stage.adaptive.failure.is_some()
        || counted.stage.query == Some(QueryState::Failed)
        || counted.stage.metrics == MetricVerdict::Failed;
    let is_over = view.rollout().stage_state == StageState::Passed || view.rollout().was_completed;
    let of_adaptive = (has_failed && is_over).then(|| counted.stage.against());
    let stage = of_stage.map(|(_, tally)| tally).or_else(by_age).map(outcomes).or(of_adaptive)?;
    // The test that failed may have been of a few devices only.
    let stage = if is_over && view.stage().is_some_and(Stage::is_adaptive) { counted.stage.against() } else { stage };
    let evidence = Evidence { stage, ..Evidence::default() };
    // This reason starts no automatic rollback.
    let is_silence = counted.stage.adaptive.failure == Some(Failure::Silence) && of_stage.is_none() && by_age().is_none();
    let is_metric = counted.stage.metrics == MetricVerdict::Failed && counted.stage.adaptive.failure.is_none();
    let reason = match (is_silence, is_metric && continuous::is_on(catalog, view.release())) {
        (true, _) => ReasonCode::MoreSilent.as_str(),
        (false, true) => ReasonCode::MetricFailed.as_str(),
        (false, false) => LATE_TROUBLE,
    };
    Some(StepAction::Fail { domain: None, reason: reason.to_owned(), evidence })
}
