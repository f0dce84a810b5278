//! The tests that read the census.
//!
//! Each resolves doubt on its own safe side. To stop a release, devices without an outcome count as healthy, so that the order of reports
//! does not matter. To grow or pass, they count as nothing.

#![allow(clippy::unnecessary_wraps, reason = "the rows of the table share one signature")]

use crate::engine::TestVerdict::{Brake, Hold, Stop, Wait};
use crate::engine::pace::Pace;
use crate::engine::{Census, Limit, Observed, Population, Reading};
use crate::limits::{EARLY_VERDICT_FAILURES_MIN, FALSE_ALARMS, MAJORITY_FAILURES_MIN};

pub(super) fn failures(it: &Observed<'_>) -> Option<Reading> {
    let (tests, Population { admitted, current, .. }) = (&it.tests, it.population);
    let retrying = if tests.is_step { admitted.retrying } else { 0 };
    let reading = Reading::of(admitted.failed, admitted.tried(), tests.failures.limit())
        .when(Wait, tests.fails_often(admitted) || retrying > 0 && tests.is_doubtful(admitted, admitted.missing + retrying))
        .when(Wait, tests.may_fail_often(current))
        .when(Brake, tests.may_fail_often(admitted))
        .when(Stop, it.groups().any(|group| tests.stops_for_failures(&it.reported(group), 1)));
    Some(reading)
}

pub(super) fn failures_in(it: &Observed<'_>, slice: &Census) -> Reading {
    Reading::of(slice.failed, slice.tried(), it.tests.failures.limit())
        .when(Brake, it.tests.may_fail_often(slice))
        .when(Stop, it.tests.stops_for_failures(&it.reported(it.without_outage(slice)), it.slices))
}

pub(super) fn strikes(it: &Observed<'_>) -> Option<Reading> {
    let (tests, Population { admitted, current, .. }) = (&it.tests, it.population);
    let reading = Reading::of(admitted.strikes(), admitted.tried(), tests.strikes.limit())
        .when(Wait, tests.strikes_often(admitted) || current.pending() > 0 && tests.strikes_often(current))
        .when(Brake, admitted.pending() > 0 && tests.strikes_often(admitted))
        .when(Stop, it.groups().any(|group| tests.stops_for_strikes(&it.reported(group), 1)));
    Some(reading)
}

pub(super) fn strikes_in(it: &Observed<'_>, slice: &Census) -> Reading {
    Reading::of(slice.strikes(), slice.tried(), it.tests.strikes.limit())
        .when(Brake, slice.pending() > 0 && it.tests.strikes_often(slice))
        .when(Stop, it.tests.stops_for_strikes(&it.reported(it.without_outage(slice)), it.slices))
}

/// A small fleet never reaches a bound of a sequential test. When no more evidence can come, the likelier rate wins.
pub(super) fn small_sample(it: &Observed<'_>) -> Option<Reading> {
    let admitted = &it.population.admitted;
    let reading = Reading::of(admitted.strikes(), admitted.tried(), Limit::LikelierRate)
        // Deferred devices may still succeed.
        .when(Hold, it.is_exhausted() && it.tests.looks_worse(admitted) && admitted.postponed() > 0)
        .when(Stop, is_decided(it, &it.reported(it.admitted())));
    (reading.verdict > Wait).then_some(reading)
}

fn is_decided(it: &Observed<'_>, census: &Census) -> bool {
    let reported = census.failed - census.silent;
    let is_majority = |devices: u64| reported + census.crashed >= MAJORITY_FAILURES_MIN.max(devices / 2 + 1);
    if it.tests.pace == Pace::Completed {
        return is_majority(census.started());
    }
    let at_best = Census { proven: census.proven + census.postponed(), deferred: 0, ..*census };
    // If the failures would be too many even if all other targets succeeded, another round can only do harm.
    let cannot_pass = |targets: u64| {
        reported >= EARLY_VERDICT_FAILURES_MIN
            && census.pending() == 0
            && it.tests.failures.sum(reported, targets.max(census.total()) - reported) > 0.0
    };
    it.is_exhausted() && it.tests.looks_worse(&at_best)
        || is_majority(census.total())
        || it.outlook.targets.is_some_and(cannot_pass)
}

/// Missing devices may return, as after a power cut, so they only hold the rollout, unless a hold would protect no device.
pub(super) fn lost_contact(it: &Observed<'_>) -> Option<Reading> {
    let (tests, admitted) = (&it.tests, &it.population.admitted);
    let is_doubtful = tests.is_doubtful(admitted, admitted.missing);
    let fails_with_silent = || it.groups().any(|group| tests.stops(&group, 1)) || is_decided(it, &it.admitted());
    let reading = Reading::of(admitted.missing + admitted.silent, admitted.started(), tests.lost_contact.limit())
        .when(Wait, is_doubtful)
        .when(Brake, tests.may_lose_contact(admitted) || it.loses_slice())
        .when(Hold, tests.misses_many(admitted, 1) || it.is_exhausted() && is_doubtful || it.outlook.is_cut_off)
        .when(Hold, it.closes_stage())
        .when(Stop, outruns_hold(it) || !it.is_staged() && it.groups().any(|group| group.silent > 0) && fails_with_silent());
    Some(reading)
}

pub(super) fn lost_contact_in(it: &Observed<'_>, slice: &Census) -> Reading {
    Reading::of(slice.missing + slice.silent, slice.started(), it.tests.lost_contact.limit())
        .when(Wait, it.tests.misses_many(slice, it.slices))
        .when(Hold, it.loses(slice))
        .when(Stop, !it.is_staged() && slice.silent > 0 && it.tests.stops(&it.without_outage(slice), it.slices))
}

/// Whether devices lose contact that a hold would not protect: all of them, or those that need no slot.
fn outruns_hold(it: &Observed<'_>) -> bool {
    let is_lost =
        |group: &&Census| group.missing > 0 && it.tests.strikes.stop(group.missing + group.silent, group.healthy(), FALSE_ALARMS);
    match it.tests.pace {
        Pace::Stage => false,
        Pace::Widened | Pace::Waitlist => [&it.population.outside, &it.population.inherited].iter().any(is_lost),
        Pace::Open | Pace::Completed => !it.tests.can_close && it.loses_most(),
    }
}

pub(super) fn lost_proven(it: &Observed<'_>) -> Option<Reading> {
    let contact = it.tests.contact;
    Some(Reading::of(contact.proven.affected, contact.proven.devices, Limit::ControlGroup).when(Hold, contact.loses_proven))
}

/// A device that does not finish may be one that the release has broken.
pub(super) fn stalls(it: &Observed<'_>) -> Option<Reading> {
    let (tests, admitted) = (&it.tests, it.population.admitted);
    // A slice that has all overdue devices and no success explains them, and has no more slots itself.
    let explains = |slice: &Census| slice.healthy() == 0 && slice.overdue() == admitted.overdue() && it.stalls_alone(slice);
    let stalled_slice = it.population.slices().map(|(_, slice)| slice).find(|slice| explains(slice));
    let census = &stalled_slice.map_or(admitted, |slice| admitted.without_unfinished_of(slice));
    let is_often = tests.stalls.sum(census.unfinished(), census.healthy()) > 0.0;
    // They can decide a bad start without another round.
    let awaits_hanging = census.hanging > 0
        && tests.looks_worse(census)
        && tests.failures.stop(census.failed + census.hanging, census.healthy(), FALSE_ALARMS);
    let grows = !tests.is_step && !it.outlook.is_grown;
    let reading = Reading::of(admitted.unfinished(), admitted.started(), tests.stalls.limit())
        .when(Wait, is_often)
        .when(Brake, grows && tests.is_doubtful(census, census.stalled + census.failed_late) || census.stalled > 0 && is_often)
        .when(Brake, awaits_hanging || tests.stalls_often(census, 1))
        .when(Hold, tests.stalls.stop(census.unfinished(), tests.trying(census) - census.stalled, FALSE_ALARMS));
    Some(reading)
}

pub(super) fn stalls_in(it: &Observed<'_>, slice: &Census) -> Reading {
    Reading::of(slice.unfinished(), slice.started(), it.tests.stalls.limit())
        .when(Wait, it.tests.stalls_often(slice, it.slices))
        .when(Hold, it.stalls_alone(slice))
}

pub(super) fn recent_crashes(it: &Observed<'_>) -> Option<Reading> {
    let (admitted, crashed) = (&it.population.admitted, it.tests.unsettled.crashed);
    let reading = Reading::of(admitted.crashed + crashed, admitted.healthy() + admitted.crashed, it.tests.failures.limit());
    Some(reading.when(Wait, it.outlook.watches_crashes).when(Brake, it.tests.awaits_crashes))
}

/// Enough devices are proven if they pass the test of failures, or if no other outcome is left to wait for.
pub(super) fn proof(it: &Observed<'_>) -> Option<Reading> {
    let Population { admitted, current, .. } = it.population;
    let open = admitted.pending() + admitted.stalled;
    let needed = it.tests.failures.healthy_to_pass(admitted.failed).min(admitted.proven + open).max(1);
    let is_enough = it.is_sampled() && admitted.proven >= needed && (it.outlook.has_baked || current.pending() <= current.proven);
    Some(Reading::of(admitted.proven, admitted.total(), Limit::Needs(needed)).when(Wait, !is_enough))
}

/// A slice needs half of its devices, or only one once the stage has baked: all others have installed the release by then.
pub(super) fn proof_in(it: &Observed<'_>, slice: &Census) -> Reading {
    let half = (slice.proven + slice.pending()).div_ceil(2);
    let needed = if it.outlook.has_baked { half.min(1) } else { half };
    Reading::of(slice.proven, slice.total(), Limit::Needs(needed)).when(Wait, slice.proven < needed)
}
