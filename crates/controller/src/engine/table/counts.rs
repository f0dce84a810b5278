//! The tests that read the totals of a stage or cell.

use tidegate_model::{Gate, Ppm};

use crate::engine::TestVerdict::{Brake, Stop, Wait};
use crate::engine::{Limit, Reading};
use crate::gate_counts::{Counts, GateCounts, Tally};
use crate::metrics::MetricVerdict;
use crate::queries::QueryState;
use crate::sequential::Weights;

pub(super) fn new_problem(gate: &Gate, counts: &GateCounts) -> Option<Reading> {
    gate.fail_on_new_problem.then(|| Reading::uncounted(Limit::FewerThan(1)).when(Stop, counts.new_problems > 0))
}

pub(super) fn query(gate: &Gate, counts: &GateCounts) -> Option<Reading> {
    gate.prometheus.as_ref()?;
    let reading = Reading::uncounted(Limit::Bounds)
        .when(Wait, counts.query != Some(QueryState::Holds))
        .when(Brake, counts.awaits_query())
        .when(Stop, counts.query == Some(QueryState::Failed));
    Some(reading)
}

pub(super) fn metrics(gate: &Gate, counts: &GateCounts) -> Option<Reading> {
    gate.sequential_test?;
    let reading = Reading::uncounted(Limit::Bounds)
        .when(Brake, counts.metrics == MetricVerdict::InDoubt || counts.awaits_metric())
        .when(Stop, counts.metrics == MetricVerdict::Failed);
    Some(reading)
}

pub(super) fn crash_rate(gate: &Gate, counts: &GateCounts) -> Option<Reading> {
    gate.sequential_test?;
    Some(
        Reading::of(counts.crashed, counts.all.attempted.max(counts.crashed), Limit::ControlGroup)
            .when(Stop, counts.crashes_more),
    )
}

pub(super) fn long_silence(gate: &Gate, counts: &GateCounts) -> Option<Reading> {
    gate.sequential_test?;
    Some(Reading::uncounted(Limit::ControlGroup).when(Stop, counts.is_silent))
}

pub(super) fn max_failure_percent(gate: &Gate, counts: &GateCounts) -> Option<Reading> {
    let share = gate.max_failure_share?;
    let is_sample = counts.all.attempted >= u64::from(gate.min_sample);
    Some(fixed_limit(counts, Limit::AtMost(share), is_sample, |failed, tried| parts(failed) > share_of(share, tried)))
}

pub(super) fn max_failures(gate: &Gate, counts: &GateCounts) -> Option<Reading> {
    let cap = u64::from(gate.max_failures?);
    Some(fixed_limit(counts, Limit::FewerThan(cap), true, |failed, _| failed >= cap))
}

/// After an acknowledgement, it takes a new failure. Growth waits if the pending retries may exceed the limit.
fn fixed_limit(counts: &GateCounts, limit: Limit, is_sample: bool, exceeds: impl Fn(u64, u64) -> bool) -> Reading {
    let (Counts { attempted, failed, .. }, census) = (counts.all, &counts.census);
    Reading::of(failed, attempted, limit)
        .when(Brake, census.retrying > 0 && exceeds(census.failed + census.retrying, census.started() - census.deferred))
        .when(Stop, is_sample && failed > counts.acknowledged && exceeds(failed, attempted))
}

pub(super) fn late_failures(gate: &Gate, counts: &GateCounts) -> Option<Reading> {
    Some(of_tally(counts.failing_age, Weights::for_parts(gate)?.limit()))
}

pub(super) fn passed_stages(_: &Gate, counts: &GateCounts) -> Option<Reading> {
    counts.failing_stage.map(|(tally, limit)| of_tally(Some(tally), limit))
}

fn of_tally(failing: Option<Tally>, limit: Limit) -> Reading {
    let stop = |it: Tally| Reading::of(it.failed, it.failed + it.healthy, limit).when(Stop, true);
    failing.map_or(Reading::uncounted(limit), stop)
}

pub(super) fn min_sample(gate: &Gate, counts: &GateCounts) -> Option<Reading> {
    let (needed, tried) = (Some(u64::from(gate.min_sample)).filter(|needed| *needed > 0)?, counts.own.attempted);
    Some(Reading::of(tried, counts.known.max(tried), Limit::Needs(needed)).when(Wait, !counts.is_vacuous(gate) && tried < needed))
}

pub(super) fn min_success(gate: &Gate, counts: &GateCounts) -> Option<Reading> {
    let (share, Counts { attempted, succeeded, .. }) = (gate.min_success_share?, counts.own);
    // Zero attempts satisfy no success rate.
    let is_reached = attempted > 0 && parts(succeeded) >= share_of(share, attempted);
    Some(Reading::of(succeeded, attempted, Limit::AtLeast(share)).when(Wait, !counts.is_vacuous(gate) && !is_reached))
}

fn parts(devices: u64) -> u128 {
    u128::from(devices) * 1_000_000
}

fn share_of(share: Ppm, devices: u64) -> u128 {
    u128::from(share.get()) * u128::from(devices)
}
