//! Late failures: the sequential test of a passed stage keeps running, so canaries that fail days later stop the rollout.

use std::collections::BTreeMap;

use tidegate_fleet::FleetState;
use tidegate_fleet::index::min_key;
use tidegate_machine::ReasonCode;
use tidegate_model::{Catalog, GateTest, Outcomes, Release, RolloutState, SequentialTest, StageState, StepAction, continuous};

use crate::engine::{Limit, table};
use crate::gate_counts::{StageCounts, Tally};
use crate::limits::{FALSE_ALARMS, LATE_FALSE_ALARMS};
use crate::rollout_view::RolloutView;
use crate::sequential::Weights;
use crate::{ages, judge};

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

/// The devices of a passed stage, or of one age, that fail its test. The threshold rises with the number of devices, to correct for
/// repeated tests.
pub(crate) fn failing_stage(view: &RolloutView<'_>, earlier: &BTreeMap<u32, Tally>, by_age: &[Tally]) -> Option<(Tally, Limit)> {
    let devices: u64 = earlier.values().map(|tally| tally.healthy + tally.failed).sum();
    let false_alarms = LATE_FALSE_ALARMS / devices.max(1) as f64;
    let tests = || tests(view).map(|(index, test)| (index, Weights::of(test)));
    let mut of_stages = tests().filter_map(|(index, test)| Some((*earlier.get(&index)?, test)));
    let of_stage = of_stages.find(|(tally, test)| test.stop(tally.failed, tally.healthy, false_alarms));
    let by_age = || tests().find_map(|(_, test)| Some((ages::failing(by_age, test)?, test)));
    of_stage.or_else(by_age).map(|(tally, test)| (tally, test.limit()))
}

/// The failure step that is due although no open stage has failed.
pub(crate) fn failure(catalog: &Catalog, view: &RolloutView<'_>, counted: &StageCounts) -> Option<StepAction> {
    let is_over = view.rollout().is_past_stages();
    let stops = counted.stage.stops().filter(|it| it.test == GateTest::PassedStages || is_over && table::outlasts_stage(it.test));
    let reason = |test| match test {
        // This reason starts no automatic rollback.
        GateTest::LostContact if view.has_continuous_gate() => ReasonCode::MoreSilent,
        GateTest::Metrics if continuous::is_on(catalog, view.release()) => ReasonCode::MetricFailed,
        _ => ReasonCode::LateTrouble, // The other tests have no code of their own.
    };
    let finding = stops.min_by_key(|finding| reason(finding.test) != ReasonCode::LateTrouble)?;
    let mut step = judge::fail_because(None, reason(finding.test), finding);
    // Once the stages are over, the evidence is that of all devices: the test may have been of a few only.
    let own = finding.reading.counted.filter(|_| finding.test == GateTest::PassedStages && !(is_over && view.has_test()));
    if let (StepAction::Fail { evidence, .. }, Some((failed, attempted))) = (&mut step, own) {
        evidence.stage = Outcomes { attempted, succeeded: attempted - failed, failed, ..Outcomes::default() };
    }
    Some(step)
}
