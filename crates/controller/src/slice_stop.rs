//! Stops a release for one slice, if that explains its failures and is small. The rollout goes on for the other devices.

use std::cmp::Reverse;

use tidegate_machine::stopped_slices;
use tidegate_model::{Command, GateTest, HoldSpec, OnGateFail};

use crate::batch;
use crate::device_reports::DeviceReports;
use crate::engine::control::{Arms, Share};
use crate::engine::{Census, Observed, Slice};
use crate::gate_counts::StageCounts;
use crate::ledger::{Candidate, Ledger};
use crate::limits::{MODEL_ATTRIBUTE, SLICE_STOP_FALSE_ALARMS, STOPPED_SLICE_PART, STOPPED_SLICES_MAX};
use crate::rollout_view::RolloutView;

/// The hold that takes the place of a failure of the gate, if there is one.
pub(crate) fn due(reports: &DeviceReports<'_>, view: &RolloutView<'_>, counted: &StageCounts) -> Option<Command> {
    let (release, gate) = (view.release(), view.stage()?.gate.as_ref()?);
    let stopped = stopped_slices::of(reports.catalog, &release.id);
    // Only a failure of the whole release takes the failed devices back.
    let asks_for_more = gate.auto_rollback || view.policy.on_gate_fail == OnGateFail::Withdraw;
    let mut tests = std::iter::once(&counted.stage).chain(counted.cells.values()).flat_map(|it| it.stops()).map(|it| it.test);
    if asks_for_more || stopped.len() >= STOPPED_SLICES_MAX || !tests.all(counts_failed_devices) {
        return None;
    }
    let (ledger, slots) = (reports.ledgers.get(release)?, reports.slots(view)?);
    let causes = slots.observed.population.slices().filter(|(_, census)| explains_failures(&slots.observed, census));
    let causes = causes.filter_map(|(slice, census)| Some((selector_of(ledger, slice)?, slice, census)));
    let ((attribute, value), slice, census) = causes.min_by_key(|(.., it)| (Reverse(it.strikes()), it.healthy()))?;
    // If the update changes that attribute, the hold misses the failed devices.
    let is_new = !stopped.iter().any(|it| (it.0.as_str(), it.1.as_str()) == (attribute, value));
    (is_new && is_small(ledger, slice, census)).then(|| {
        let (failed, tried) = (census.strikes(), census.strikes() + census.healthy());
        let reason = format!("{failed} of {tried} devices with {attribute} {value} failed, and hardly any other one did");
        batch::apply_hold(HoldSpec { from: Some(reports.now), reason, ..stopped_slices::hold(release, attribute, value) })
    })
}

/// The limits that a policy states outright apply to the whole release.
fn counts_failed_devices(test: GateTest) -> bool {
    matches!(
        test,
        GateTest::Failures | GateTest::Strikes | GateTest::SmallSample | GateTest::LateFailures | GateTest::PassedStages
    )
}

/// The attribute and the value that select the slice. No hold can select a previous release or a maintenance window.
fn selector_of<'a>(ledger: &'a Ledger, slice: Slice<'a>) -> Option<(&'a str, &'a str)> {
    match slice {
        Slice::Model("") | Slice::Windowed | Slice::Carried => None,
        Slice::Model(model) => Some((MODEL_ATTRIBUTE, model)),
        Slice::Trait(name) => ledger.summary().attribute_values.get(name).map(|(name, value)| (name.as_str(), value.as_str())),
    }
}

/// Whether the slice does clearly worse than the other devices, and those look healthy.
fn explains_failures(Observed { tests, population, .. }: &Observed<'_>, slice: &Census) -> bool {
    let (all, outside) = (&population.admitted, &population.outside);
    let others = |count: fn(&Census) -> u64| (count(all) + count(outside)).saturating_sub(count(slice));
    let rest = Census {
        failed: others(|it| it.failed),
        crashed: others(|it| it.crashed),
        retrying: others(|it| it.retrying),
        proven: others(Census::healthy),
        ..Census::default()
    };
    let share = |it: &Census| Share { devices: it.strikes() + it.healthy(), affected: it.strikes() };
    Arms { updated: share(slice), control: share(&rest) }.is_worse(0.0, SLICE_STOP_FALSE_ALARMS)
        && !tests.looks_worse(&rest)
        && !tests.is_doubtful(&rest, others(|it| it.missing))
}

/// The queue for the roster is a random sample of the targets that are not admitted.
fn is_small(ledger: &Ledger, slice: Slice<'_>, admitted: &Census) -> bool {
    let contains = |device: &Candidate<'_>| match slice {
        Slice::Model(model) => device.slices.model == model,
        Slice::Trait(name) => device.traits.contains(&Some(name)),
        Slice::Windowed | Slice::Carried => false,
    };
    let waiting = ledger.candidates().filter(|it| it.is_new).chain(ledger.dismissed(false));
    let admitted = (admitted.total(), ledger.summary().population.admitted.total());
    let (own, all) = waiting.fold(admitted, |(own, all), device| (own + u64::from(contains(&device)), all + 1));
    own * STOPPED_SLICE_PART <= all
}
