//! The verdict of an adaptive gate.
//!
//! Each question resolves doubt on its own safe side. To stop a release, devices without an outcome count as healthy, so that the order
//! of reports does not matter. To grow or pass, they count as nothing.

use tidegate_model::{Exposure, Stage};

use super::control::{Comparison, ContactBaseline};
use super::pace::Pace;
use super::{Census, Population, Timing, Unsettled};
use crate::failure::Failure;
use crate::fixed_limits::FixedLimits;
use crate::limits::{
    EARLY_VERDICT_FAILURES_MIN, FALSE_ALARMS, LOST_CONTACT_FACTOR, MAJORITY_FAILURES_MIN, SLICE_STALL_RATE, STALL_FALSE_ALARMS,
    STALL_RATES, STRIKE_RATES, UNCLEAR_LOSS_DEVICES, UNCLEAR_LOSS_FACTOR,
};
use crate::sequential::{Weights, fraction};

/// What the tests say about a stage or cell.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Assessment {
    pub(crate) failure: Option<Failure>,
    /// Whether an admitted device runs the release, so that the bake may begin.
    pub(crate) has_success: bool,
    /// Whether the evidence is enough to pass.
    pub(crate) is_sufficient: bool,
    /// Whether clearly too many devices do not finish, or are missing.
    pub(crate) is_stalled: bool,
    /// Whether that is because devices have lost contact, overall or in a slice.
    pub(crate) loses_contact: bool,
    /// Whether that is because proven devices have stopped checking.
    pub(crate) loses_proven: bool,
    /// Whether that is because the devices of a slice do not finish.
    pub(crate) stalls_in_slice: bool,
    /// Whether it waits to see if crashes recur, which ends by itself.
    pub(crate) awaits_crashes: bool,
    /// Whether most devices without an outcome are on time or only wait, as for a window, and the others show no trouble.
    pub(crate) is_waiting: bool,
    /// Whether the failures so far are likelier for a bad release than for a good one.
    pub(crate) is_worse: bool,
    /// Whether proof earns no slots for now, because the outcomes so far look bad.
    pub(crate) is_braked: bool,
    /// The admitted devices.
    pub(crate) census: Census,
}

/// Whether more devices may still be offered the release.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Outlook {
    /// The stage will admit more devices, or has just admitted some.
    pub(crate) expects_offers: bool,
    /// The stage has been open for so long that devices that have not checked are absent.
    pub(crate) are_others_absent: bool,
    /// Devices that are down hold all update slots, so no other can get the release.
    pub(crate) is_stuck: bool,
    /// All known targets, present or not, if the gate learns and the population is a whole stage.
    pub(crate) targets: Option<u64>,
}

/// Whether so many of a few devices have reported trouble that the outcomes of the others no longer matter.
const fn is_majority(census: &Census, devices: u64) -> bool {
    let reported = census.failed - census.silent + census.crashed;
    reported >= MAJORITY_FAILURES_MIN && 2 * reported > devices
}

/// Whether too many devices are overdue, and no outcome is pending.
fn is_overdue(test: Weights, census: &Census, slices: usize) -> bool {
    census.pending() == 0 && test.stop(census.overdue(), census.healthy(), STALL_FALSE_ALARMS / slices as f64)
}

/// One sequential test for each thing that can go wrong.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tests {
    failures: Weights,
    strikes: Weights,
    stalls: Weights,
    slice_stalls: Weights,
    limits: FixedLimits,
    /// For silent and missing devices, under a gate that learns.
    lost_contact: Option<Weights>,
    contact: ContactBaseline,
    /// Whether the stage must neither grow nor pass until it is clear whether crashes recur.
    pub(super) awaits_crashes: bool,
    /// See [`Comparison::lacks_control`].
    lacks_control: bool,
    /// On a roster, devices that have not checked yet count as healthy too, since their offer may not be recorded yet.
    has_roster: bool,
    /// Whether passing the stage may admit many devices at once. Otherwise only proof admits them.
    is_step: bool,
    pace: Pace,
}

impl Tests {
    /// `None` unless the stage has an adaptive gate.
    pub(crate) fn of(
        stage: &Stage,
        timing: Option<Timing>,
        contact: ContactBaseline,
        admitted: &Census,
        crashes: &Comparison,
        unsettled: Unsettled,
    ) -> Option<Self> {
        let gate = stage.gate.as_ref().filter(|gate| gate.adaptive)?;
        let (test, limits, timing) = (gate.sequential_test?, FixedLimits::of(gate), timing?);
        let (strikes, stalls) = (Weights::at_least(test, STRIKE_RATES), Weights::at_least(test, STALL_RATES));
        let failures = Weights::above_usual(test, timing.learned.unwrap_or_default().failure_rate);
        let usual = fraction(test.tolerate).max(contact.gone.at_least());
        let lost_contact =
            timing.learned.map(|_| Weights::between(usual, (usual * LOST_CONTACT_FACTOR).min(usual.midpoint(1.0))));
        let has_roster = stage.exposure.needs_roster();
        let is_step = !matches!(stage.exposure, Exposure::Proven(_));
        let awaits_crashes = unsettled.is_in_doubt(admitted, failures);
        let lacks_control = crashes.lacks_control;
        Some(Self {
            failures,
            strikes,
            stalls,
            slice_stalls: Weights::at_least(test, (STALL_RATES.0, SLICE_STALL_RATE)),
            limits,
            lost_contact,
            contact,
            awaits_crashes,
            lacks_control,
            has_roster,
            is_step,
            pace: timing.pace,
        })
    }

    pub(super) const fn loses_proven(&self) -> bool {
        self.contact.loses_proven
    }

    pub(crate) fn assess(&self, population: &Population, outlook: Outlook) -> Assessment {
        let Population { admitted, current, outside, .. } = population;
        let is_sampled = outlook.are_others_absent || admitted.waiting + outside.waiting <= admitted.started();
        // A small fleet never reaches a bound of the test. When no more evidence can come, the likelier hypothesis wins.
        let is_exhausted =
            (outlook.is_stuck || is_sampled && !outlook.expects_offers) && admitted.pending() + admitted.stalled == 0;
        let is_worse = self.looks_worse(admitted);
        let verdict = |population: &Population| self.verdict(population, is_exhausted, outlook.targets);
        let is_staged = matches!(self.pace, Pace::Stage | Pace::Widened);
        let failure = match verdict(population) {
            // Most devices may have the release by now, and only reported failures justify rolling them back.
            Some(_) if !is_staged && verdict(&population.without_silent()).is_none() => Some(Failure::Silence),
            failure => failure.or_else(|| self.outruns_hold(population).then_some(Failure::Silence)),
        };
        let slices = population.slice_count();
        let is_mature = |census: &Census| census.pending() <= census.proven && !self.is_suspect(census);
        let is_conclusive = self.failures.pass(admitted.failed, admitted.proven) || admitted.pending() + admitted.stalled == 0;
        let is_sufficient = is_sampled
            && is_conclusive
            && admitted.proven > 0
            && !is_worse
            && !self.awaits_crashes
            && !self.contact.loses_proven
            && !self.misses_many(admitted, 1)
            && !self.may_lose_contact(admitted)
            && !self.may_exceed_limit(admitted)
            && !self.is_doubtful(admitted, admitted.missing + if self.is_step { admitted.retrying } else { 0 })
            && self.stalls.sum(admitted.unfinished(), admitted.healthy()) <= 0.0
            && is_mature(current)
            && population.slices().all(|(census, _)| is_mature(census) && !self.stalls_often(census, slices));
        let others = self.trying(admitted) - admitted.stalled;
        let loses_proven = self.contact.loses_proven;
        let loses_contact = loses_proven || self.misses_many(admitted, 1) || self.loses_slice(population);
        let stalls_in_slice = population.slices().any(|(it, _)| self.stalls_alone(it, population));
        let is_stalled = loses_contact
            || stalls_in_slice
            || self.stalls.stop(admitted.unfinished(), others, FALSE_ALARMS)
            || is_exhausted && (is_worse && admitted.postponed() > 0 || self.is_doubtful(admitted, admitted.missing));
        let (has_success, awaits_crashes) = (admitted.healthy() > 0, self.awaits_crashes);
        let is_braked = !self.is_step && self.brakes(population);
        let waiting = admitted.in_progress + admitted.not_begun + admitted.deferred + outside.deferred + outside.not_begun;
        let is_waiting = waiting > admitted.unfinished() - admitted.not_begun
            && !(loses_contact || stalls_in_slice || is_worse || self.is_doubtful(admitted, admitted.missing));
        Assessment {
            failure,
            is_waiting,
            has_success,
            is_sufficient,
            is_stalled,
            loses_contact,
            loses_proven,
            stalls_in_slice,
            awaits_crashes,
            is_worse: is_worse || self.is_doubtful(admitted, admitted.failed_late),
            is_braked,
            census: *admitted,
        }
    }

    /// The failure that the failed, crashed and silent devices amount to. If the evidence `is_exhausted`, no more can come.
    fn verdict(&self, population: &Population, is_exhausted: bool, targets: Option<u64>) -> Option<Failure> {
        let Population { admitted, current, outside, .. } = population;
        if self.pace == Pace::Completed && self.lacks_control && admitted.crashed_once > 0 {
            // No device is left that would show an outage.
            let [admitted, current, outside] = [admitted, current, outside].map(Census::without_single_crashes);
            self.failure_after_completion(&Population { admitted, current, outside, ..population.clone() })
        } else if self.pace == Pace::Completed {
            self.failure_after_completion(population)
        } else {
            // Deferred devices may still succeed. Until they do, the rollout is only held.
            let at_best = Census { proven: admitted.proven + admitted.postponed(), deferred: 0, ..*admitted };
            let is_decided = is_exhausted && self.looks_worse(&at_best)
                || is_majority(admitted, admitted.total())
                || targets.is_some_and(|targets| self.cannot_pass(admitted, targets));
            self.significant_failure(population).or(is_decided.then_some(Failure::SmallSample))
        }
    }

    /// Whether the reported failures would be too many even if all other targets succeeded, so that another round can only do harm.
    fn cannot_pass(&self, census: &Census, targets: u64) -> bool {
        let reported = census.without_silent().failed;
        reported >= EARLY_VERDICT_FAILURES_MIN
            && census.pending() == 0
            && self.failures.sum(reported, targets.max(census.total()) - reported) > 0.0
    }

    /// The failure that remains even if devices are still to be added: at most `offered_max` with an offer or an attempt, and
    /// `waiting_max` on the roster. Both count as healthy. The tests of single models need the number of models, and are left out.
    pub(crate) fn certain_failure(&self, population: &Population, offered_max: u64, waiting_max: u64) -> Option<Failure> {
        let diluted = |census: &Census| Census {
            in_progress: census.in_progress + offered_max,
            waiting: census.waiting + waiting_max,
            ..*census
        };
        let Population { admitted, current, outside, .. } = population;
        let (admitted, current, outside) = (diluted(admitted), diluted(current), diluted(outside));
        self.significant_failure(&Population { admitted, current, outside, ..Population::default() })
    }

    fn significant_failure(&self, population: &Population) -> Option<Failure> {
        let Population { admitted, current, outside, .. } = population;
        // A deferred device that has yielded its slot rejoins with its first report, so those that fail come first.
        let [admitted, current] = [admitted, current].map(|it| Census { deferred: it.deferred + outside.deferred, ..*it });
        let of_slices = [admitted, current, Census { waiting: 0, ..*outside }].iter().find_map(|census| self.failure(census, 1));
        let slices = population.slice_count();
        let fails =
            |it: &Census| self.failure(&if self.lacks_control { it.without_single_crashes() } else { *it }, slices).is_some();
        of_slices.or_else(|| population.slices().find_map(|(census, failure)| fails(census).then_some(failure)))
    }

    /// A small fleet never reaches a bound of the test, so it fails once most of its devices have.
    fn failure_after_completion(&self, population: &Population) -> Option<Failure> {
        let admitted = &population.admitted;
        self.significant_failure(population).or(is_majority(admitted, admitted.started()).then_some(Failure::SmallSample))
    }

    /// Whether devices lose contact that a hold would not protect: all of them, or those that need no slot.
    fn outruns_hold(&self, population: &Population) -> bool {
        let loses_many = |it: Census| it.missing > 0 && self.strikes.stop(it.missing + it.silent, it.healthy(), FALSE_ALARMS);
        match self.pace {
            Pace::Stage => false,
            Pace::Widened | Pace::Waitlist => loses_many(population.outside) || loses_many(population.inherited),
            Pace::Open | Pace::Completed => self.is_cut_off(population),
        }
    }

    /// Whether most updated devices have lost contact, overall or in a slice, or so many that as many strikes would fail the gate.
    fn is_cut_off(&self, population: &Population) -> bool {
        let Population { admitted, outside, .. } = population;
        let (missing, silent) = (admitted.missing + outside.missing, admitted.silent + outside.silent);
        let (lost, healthy) = (missing + silent, admitted.healthy() + outside.healthy());
        let is_many = lost >= MAJORITY_FAILURES_MIN.max(healthy + 1) || self.strikes.stop(lost, healthy, FALSE_ALARMS);
        missing > 0 && (is_many || self.loses_slice(population))
    }

    /// The test that a slice fails. It shares the false-positive budget with `slices - 1` others.
    pub(super) fn failure(&self, census: &Census, slices: usize) -> Option<Failure> {
        let false_alarms = FALSE_ALARMS / slices as f64;
        let tried = census.started() - census.deferred - census.lost - census.missing;
        if self.failures.stop(census.failed, tried - census.failed, false_alarms) {
            return Some(Failure::Test);
        }
        // When a window opens, the first reports of the deferred devices are their transient failures. Crashes follow a success.
        let stops = |strikes: u64, of: u64| self.strikes.stop(strikes, of - strikes, false_alarms);
        let (strikes, trying) = (census.strikes(), self.trying(census));
        (stops(strikes, trying + census.postponed()) || stops(strikes - census.retrying, trying)).then_some(Failure::Strikes)
    }

    /// Devices that have an outcome, or may soon have one.
    fn trying(&self, census: &Census) -> u64 {
        census.started() - census.deferred - census.lost - census.missing + if self.has_roster { census.waiting } else { 0 }
    }

    /// Whether the `proof` of a slice passes the test by itself, even if its missing and crashed devices have failed.
    pub(super) fn passes_alone(&self, census: &Census, proof: u64) -> bool {
        self.failures.pass(census.failed + census.missing + census.crashed, proof) && !self.is_suspect(census)
    }

    /// Whether the outcomes so far are likelier for a bad release than for a good one.
    pub(super) fn looks_worse(&self, census: &Census) -> bool {
        self.failures.sum(census.failed, census.healthy()) > 0.0 || self.strikes.sum(census.strikes(), census.healthy()) > 0.0
    }

    /// Whether the slice looks bad, and outcomes that will tell more are pending. The retry of a late failure may take as long again,
    /// so prompt successes must not outvote it.
    pub(super) fn is_suspect(&self, census: &Census) -> bool {
        census.pending() > 0 && (self.looks_worse(census) || self.is_doubtful(census, census.missing + census.failed_late))
    }

    /// Whether the release would look bad if these devices, whose fate is unknown, had failed.
    fn is_doubtful(&self, census: &Census, unknown: u64) -> bool {
        unknown > 0 && self.failures.sum(census.failed + unknown, census.healthy()) > 0.0
    }

    /// Whether a fixed limit would be exceeded if the pending retries failed.
    fn may_exceed_limit(&self, census: &Census) -> bool {
        let tried = census.started() - census.deferred;
        census.retrying > 0 && self.limits.exceeded(census.failed + census.retrying, tried, true).is_some()
    }

    /// Whether the slice would fail if its missing devices had, or clearly more of its devices lose contact than of others. They may
    /// return, as after a power cut, so they only hold the rollout.
    fn misses_many(&self, census: &Census, slices: usize) -> bool {
        let (others, false_alarms) = (census.healthy() + census.pending(), FALSE_ALARMS / slices as f64);
        census.missing > 0 && self.failures.stop(census.failed + census.missing, others, false_alarms)
            || self.lost_contact.is_some_and(|test| test.stop(census.silent + census.missing, others, false_alarms))
    }

    /// Whether most updated devices of a slice are missing. The healthy ones of other slices must not hide that.
    fn loses_slice(&self, population: &Population) -> bool {
        let is_most = |census: &Census| census.missing + census.silent > census.healthy();
        population.slices().any(|(census, _)| is_most(census) && self.misses_many(census, population.slice_count()))
    }

    /// Whether overdue devices have stopped the growth of the roster, or of a slice in which they are the majority. Devices that one
    /// fault has hit can be stalled, missing or silent, depending on their check intervals, so they are tested together.
    pub(crate) fn is_blocked_by_overdue(&self, population: &Population) -> bool {
        let slices = population.slice_count();
        is_overdue(self.stalls, &population.admitted, 1) || population.slices().any(|(it, _)| self.is_mostly_overdue(it, slices))
    }

    pub(super) fn is_mostly_overdue(&self, slice: &Census, slices: usize) -> bool {
        slice.overdue() > slice.healthy() && is_overdue(self.slice_stalls, slice, slices)
    }

    /// Whether the gate learns, and most devices of the slice are overdue while others succeed. Only those others go on then.
    pub(super) fn stalls_alone(&self, slice: &Census, population: &Population) -> bool {
        self.lost_contact.is_some()
            && slice.unfinished() > 0
            && slice.healthy() < population.admitted.healthy()
            && self.is_mostly_overdue(slice, population.slice_count())
    }

    /// Whether devices lose contact more often than usual so far, and outcomes that will tell more are pending.
    fn may_lose_contact(&self, census: &Census) -> bool {
        census.pending() + self.contact.just_updated > 0
            && self.lost_contact.is_some_and(|test| test.sum(census.silent + census.missing, self.long_healthy(census)) > 0.0)
    }

    /// The devices that may join while some have lost contact, and too few others rule out that this is common. Proof can come
    /// several generations sooner than a loss shows.
    pub(super) fn unclear_loss_limit(&self, census: &Census) -> Option<u64> {
        let (lost, healthy) = (census.silent + census.missing, self.long_healthy(census));
        let is_unclear = lost > 0 && self.contact.just_updated > 0 && !self.lost_contact?.pass(lost, healthy);
        is_unclear.then(|| (healthy * UNCLEAR_LOSS_FACTOR).max(UNCLEAR_LOSS_DEVICES).saturating_sub(census.total()))
    }

    /// The healthy devices that have had the release for as long as it takes to miss one. Newer ones must not outvote the missed ones.
    fn long_healthy(&self, census: &Census) -> u64 {
        census.healthy().saturating_sub(self.contact.just_updated)
    }

    /// Whether most admitted devices are blocked, and those that this stage has proven are too few to conclude anything. The proof of
    /// earlier stages has been spent on opening this one.
    pub(super) fn needs_blocked(&self, Population { admitted, current, .. }: &Population, blocked: u64) -> bool {
        blocked > admitted.started() && !self.failures.pass(current.failed, current.proven)
    }

    /// Whether the roster must not grow now. A device that does not finish may be one that the release has broken.
    pub(super) fn brakes(&self, population: &Population) -> bool {
        let admitted = population.admitted;
        // A slice that has all overdue devices and no success explains them, and has no more slots itself.
        let explains = |it: &Census| it.healthy() == 0 && it.overdue() == admitted.overdue() && self.stalls_alone(it, population);
        let stalled_slice = population.slices().map(|(slice, _)| slice).find(|slice| explains(slice));
        let census = &stalled_slice.map_or(admitted, |slice| admitted.without_unfinished_of(slice));
        let awaits_stalled = self.is_doubtful(census, census.stalled + census.failed_late)
            || census.stalled > 0 && self.stalls.sum(census.unfinished(), census.healthy()) > 0.0
            || self.awaits_hanging(census);
        let loses_contact = self.contact.loses_proven || self.may_lose_contact(census) || self.loses_slice(population);
        self.is_suspect(census)
            || self.awaits_crashes
            || self.may_exceed_limit(census)
            || loses_contact
            || awaits_stalled
            || self.stalls_often(census, 1)
    }

    /// Whether the outcomes so far look bad, and the hanging devices can decide the test without another round.
    fn awaits_hanging(&self, census: &Census) -> bool {
        census.hanging > 0
            && self.looks_worse(census)
            && self.failures.stop(census.failed + census.hanging, census.healthy(), FALSE_ALARMS)
    }

    /// Whether some devices have not finished, and too few others have to rule out that this is common.
    pub(super) fn may_stall_often(&self, census: &Census) -> bool {
        let slow = census.unfinished() + census.failed_late;
        slow > 0 && !self.stalls.pass(slow, self.long_healthy(census))
    }

    /// Whether too many devices do not finish, or are missing.
    pub(super) fn stalls_often(&self, census: &Census, slices: usize) -> bool {
        self.stalls.stop(census.unfinished(), census.healthy(), STALL_FALSE_ALARMS / slices as f64)
            || self.misses_many(census, slices)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tests() -> Tests {
        Tests {
            failures: Weights::between(0.01, 0.1),
            strikes: Weights::between(STRIKE_RATES.0, STRIKE_RATES.1),
            stalls: Weights::between(STALL_RATES.0, STALL_RATES.1),
            slice_stalls: Weights::between(STALL_RATES.0, SLICE_STALL_RATE),
            limits: FixedLimits::of(&tidegate_model::Gate::default()),
            lost_contact: None,
            contact: ContactBaseline::default(),
            awaits_crashes: false,
            lacks_control: false,
            has_roster: true,
            is_step: false,
            pace: Pace::Stage,
        }
    }

    #[test]
    fn the_roster_waits_for_hanging_devices_that_can_decide_a_bad_start() {
        let brakes = |(failed, hanging, proven)| {
            let admitted = Census { failed, hanging, lost: hanging, proven, ..Census::default() };
            tests().brakes(&Population { admitted, ..Population::default() })
        };
        assert_eq!([(3, 2, 15), (1, 3, 16)].map(brakes), [true; 2]);
        assert_eq!([(3, 0, 17), (1, 1, 18), (3, 45, 952)].map(brakes), [false; 3]);
    }

    #[test]
    fn stalled_canaries_do_not_delay_the_others_if_their_slice_explains_them() {
        let brakes = |slices: [(u64, u64); 2]| {
            let [old, new] = slices.map(|(stalled, proven)| Census { stalled, proven, ..Census::default() });
            let admitted = Census { stalled: old.stalled + new.stalled, proven: old.proven + new.proven, ..old };
            let models = [("old".to_owned(), old), ("new".to_owned(), new)].into();
            let learning = Tests { lost_contact: Some(Weights::between(0.01, 0.03)), ..tests() };
            learning.brakes(&Population { admitted, models, ..Population::default() })
        };
        assert_eq!([[(2, 0), (0, 8)], [(5, 0), (0, 5)]].map(brakes), [false; 2]);
        assert_eq!([[(1, 0), (0, 9)], [(2, 0), (1, 7)], [(3, 1), (0, 6)]].map(brakes), [true; 3]);
    }

    #[test]
    fn the_stalled_and_silent_canaries_of_a_slice_are_tested_together() {
        let is_blocked = |slice: Census| {
            let models = [("old".to_owned(), slice), ("new".to_owned(), Census { proven: 400, ..Census::default() })].into();
            let admitted = Census { proven: slice.proven + 400, ..slice };
            tests().is_blocked_by_overdue(&Population { admitted, models, ..Population::default() })
        };
        let dead = |silent| Census { silent, failed: silent, stalled: 10 - silent, ..Census::default() };
        assert!((0..=10).map(dead).all(is_blocked));
        assert_eq!([1, 2].map(|stalled| is_blocked(Census { stalled, ..Census::default() })), [false, true]);
        assert!(!is_blocked(Census { not_begun: 10, ..dead(0) }), "they wait for a window");
        assert!(!is_blocked(Census { soaking: 1, ..dead(0) }), "its proof will earn slots");
    }

    #[test]
    fn a_small_fleet_is_spared_a_round_that_cannot_change_the_verdict() {
        let failure = |admitted, targets| {
            let outlook = Outlook { expects_offers: true, are_others_absent: false, is_stuck: false, targets };
            tests().assess(&Population { admitted, ..Population::default() }, outlook).failure
        };
        let half = Census { failed: 2, proven: 2, ..Census::default() };
        assert_eq!([5, 50].map(|targets| failure(half, Some(targets))), [Some(Failure::SmallSample); 2]);
        assert_eq!([Some(51), None].map(|targets| failure(half, targets)), [None; 2]);
        assert_eq!(failure(Census { silent: 1, ..half }, Some(5)), None, "a silent device may return");
    }

    #[test]
    fn first_failures_are_weighed_against_deferred_devices_that_have_yielded_their_slot() {
        let failure = |current, deferred| {
            let outside = Census { deferred, ..Census::default() };
            tests().significant_failure(&Population { current, outside, ..Population::default() })
        };
        let healthy = Census { proven: 10, ..Census::default() };
        assert_eq!(failure(Census { retrying: 9, ..healthy }, 119), None);
        assert_eq!(failure(Census { retrying: 9, ..healthy }, 0), Some(Failure::Strikes));
        assert_eq!(failure(Census { crashed: 9, ..healthy }, 119), Some(Failure::Strikes));
        assert_eq!(failure(Census { failed: 9, ..healthy }, 119), Some(Failure::Test));
    }
}
