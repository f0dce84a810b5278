//! The sequential tests of a stage, and the questions that they answer about one group of devices.

use tidegate_model::{Exposure, Stage};

use super::control::{Comparison, ContactBaseline};
use super::pace::Pace;
use super::{Census, Timing, Unsettled};
use crate::limits::{
    FALSE_ALARMS, LOST_CONTACT_FACTOR, SLICE_STALL_RATE, STALL_FALSE_ALARMS, STALL_RATES, STRIKE_RATES, UNCLEAR_LOSS_DEVICES,
    UNCLEAR_LOSS_FACTOR,
};
use crate::sequential::{Weights, fraction};

/// One sequential test for each thing that can go wrong. A test of a slice shares its false alarms with `slices - 1` others.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tests {
    pub(super) failures: Weights,
    pub(super) strikes: Weights,
    pub(super) stalls: Weights,
    slice_stalls: Weights,
    /// For silent and missing devices.
    pub(super) lost_contact: Weights,
    pub(super) contact: ContactBaseline,
    pub(super) unsettled: Unsettled,
    /// Whether the stage must neither grow nor pass until it is clear whether crashes recur.
    pub(super) awaits_crashes: bool,
    /// See [`Comparison::lacks_control`].
    pub(super) lacks_control: bool,
    /// On a roster, devices that have not checked yet count as healthy too, since their offer may not be recorded yet.
    has_roster: bool,
    /// Whether passing the stage may admit many devices at once. Otherwise only proof admits them.
    pub(super) is_step: bool,
    pub(super) pace: Pace,
    /// See [`Timing::can_close`].
    pub(super) can_close: bool,
}

impl Tests {
    /// `None` unless the stage's gate has a sequential test.
    pub(crate) fn of(
        stage: &Stage,
        timing: Option<Timing>,
        contact: ContactBaseline,
        admitted: &Census,
        crashes: &Comparison,
        unsettled: Unsettled,
    ) -> Option<Self> {
        let (test, timing) = (stage.gate.as_ref()?.sequential_test?, timing?);
        let failures = Weights::above_usual(test, timing.learned.failure_rate);
        let usual = fraction(test.tolerate).max(contact.gone.at_least());
        Some(Self {
            failures,
            strikes: Weights::at_least(test, STRIKE_RATES),
            stalls: Weights::at_least(test, STALL_RATES),
            slice_stalls: Weights::at_least(test, (STALL_RATES.0, SLICE_STALL_RATE)),
            lost_contact: Weights::between(usual, (usual * LOST_CONTACT_FACTOR).min(usual.midpoint(1.0))),
            contact,
            unsettled,
            awaits_crashes: unsettled.is_in_doubt(admitted, failures),
            lacks_control: crashes.lacks_control,
            has_roster: stage.exposure.needs_roster(),
            is_step: !matches!(stage.exposure, Exposure::Proven(_)),
            pace: timing.pace,
            can_close: timing.can_close,
        })
    }

    /// Those of the built-in policy.
    #[cfg(test)]
    pub(super) fn example() -> Self {
        Self {
            failures: Weights::between(0.01, 0.1),
            strikes: Weights::between(STRIKE_RATES.0, STRIKE_RATES.1),
            stalls: Weights::between(STALL_RATES.0, STALL_RATES.1),
            slice_stalls: Weights::between(STALL_RATES.0, SLICE_STALL_RATE),
            lost_contact: Weights::between(0.01, 0.03),
            contact: ContactBaseline::default(),
            unsettled: Unsettled::default(),
            awaits_crashes: false,
            lacks_control: false,
            has_roster: true,
            is_step: false,
            pace: Pace::Stage,
            can_close: true,
        }
    }

    pub(super) fn stops(&self, census: &Census, slices: usize) -> bool {
        self.stops_for_failures(census, slices) || self.stops_for_strikes(census, slices)
    }

    pub(super) fn stops_for_failures(&self, census: &Census, slices: usize) -> bool {
        self.failures.stop(census.failed, census.tried() - census.failed, FALSE_ALARMS / slices as f64)
    }

    pub(super) fn stops_for_strikes(&self, census: &Census, slices: usize) -> bool {
        // When a window opens, the first reports of the deferred devices are their transient failures. Crashes follow a success.
        let stops = |strikes: u64, of: u64| self.strikes.stop(strikes, of - strikes, FALSE_ALARMS / slices as f64);
        let (strikes, trying) = (census.strikes(), self.trying(census));
        stops(strikes, trying + census.postponed()) || stops(strikes - census.retrying, trying)
    }

    /// Devices that have an outcome, or may soon have one.
    pub(super) fn trying(&self, census: &Census) -> u64 {
        census.tried() + if self.has_roster { census.waiting } else { 0 }
    }

    /// Whether the `proof` of a slice passes the test by itself, even if its missing and crashed devices have failed.
    pub(super) fn passes_alone(&self, census: &Census, proof: u64) -> bool {
        self.failures.pass(census.failed + census.missing + census.crashed, proof) && !self.is_suspect(census)
    }

    pub(super) fn fails_often(&self, census: &Census) -> bool {
        self.failures.sum(census.failed, census.healthy()) > 0.0
    }

    pub(super) fn strikes_often(&self, census: &Census) -> bool {
        self.strikes.sum(census.strikes(), census.healthy()) > 0.0
    }

    /// Whether the outcomes so far are likelier for a bad release than for a good one.
    pub(crate) fn looks_worse(&self, census: &Census) -> bool {
        self.fails_often(census) || self.strikes_often(census)
    }

    /// Whether the failures look bad, and outcomes that will tell more are pending. The retry of a late failure may take as long again,
    /// so prompt successes must not outvote it.
    pub(super) fn may_fail_often(&self, census: &Census) -> bool {
        census.pending() > 0 && (self.fails_often(census) || self.is_doubtful(census, census.missing + census.failed_late))
    }

    /// The same for failures or strikes.
    pub(super) fn is_suspect(&self, census: &Census) -> bool {
        self.may_fail_often(census) || census.pending() > 0 && self.strikes_often(census)
    }

    /// Whether the release would look bad if these devices, whose fate is unknown, had failed.
    pub(crate) fn is_doubtful(&self, census: &Census, unknown: u64) -> bool {
        unknown > 0 && self.failures.sum(census.failed + unknown, census.healthy()) > 0.0
    }

    /// Whether the devices would fail if the missing ones had, or clearly more of them lose contact than is usual.
    pub(super) fn misses_many(&self, census: &Census, slices: usize) -> bool {
        let (others, false_alarms) = (census.healthy() + census.pending(), FALSE_ALARMS / slices as f64);
        census.missing > 0 && self.failures.stop(census.failed + census.missing, others, false_alarms)
            || self.lost_contact.stop(census.silent + census.missing, others, false_alarms)
    }

    /// Whether too many devices are overdue, and no outcome is pending.
    pub(super) fn is_overdue(&self, census: &Census) -> bool {
        census.pending() == 0 && self.stalls.stop(census.overdue(), census.healthy(), STALL_FALSE_ALARMS)
    }

    pub(super) fn is_mostly_overdue(&self, slice: &Census, slices: usize) -> bool {
        slice.overdue() > slice.healthy()
            && slice.pending() == 0
            && self.slice_stalls.stop(slice.overdue(), slice.healthy(), STALL_FALSE_ALARMS / slices as f64)
    }

    /// Whether devices lose contact more often than usual so far, and outcomes that will tell more are pending.
    pub(super) fn may_lose_contact(&self, census: &Census) -> bool {
        census.pending() + self.contact.just_updated > 0
            && self.lost_contact.sum(census.silent + census.missing, self.long_healthy(census)) > 0.0
    }

    /// The devices that may join while some have lost contact, and too few others rule out that this is common. Proof can come
    /// several generations sooner than a loss shows.
    pub(super) fn unclear_loss_limit(&self, census: &Census) -> Option<u64> {
        let (lost, healthy) = (census.silent + census.missing, self.long_healthy(census));
        let is_unclear = lost > 0 && self.contact.just_updated > 0 && !self.lost_contact.pass(lost, healthy);
        is_unclear.then(|| (healthy * UNCLEAR_LOSS_FACTOR).max(UNCLEAR_LOSS_DEVICES).saturating_sub(census.total()))
    }

    /// The healthy devices that have had the release for as long as it takes to miss one. Newer ones must not outvote the missed ones.
    fn long_healthy(&self, census: &Census) -> u64 {
        census.healthy().saturating_sub(self.contact.just_updated)
    }

    /// Whether some devices have not finished, and too few others have to rule out that this is common.
    pub(super) fn may_stall_often(&self, census: &Census) -> bool {
        let slow = census.unfinished() + census.failed_late;
        slow > 0 && !self.stalls.pass(slow, self.long_healthy(census))
    }

    /// Whether too many devices do not finish.
    pub(super) fn stalls_often(&self, census: &Census, slices: usize) -> bool {
        self.stalls.stop(census.unfinished(), census.healthy(), STALL_FALSE_ALARMS / slices as f64)
    }
}
