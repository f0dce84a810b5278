//! What the tests of the census know about a stage or cell.

use super::pace::Pace;
use super::{Census, Population, Tests};
use crate::limits::{FALSE_ALARMS, MAJORITY_FAILURES_MIN};

/// The devices of a stage or cell, and the tests that apply to them.
#[derive(Clone, Copy)]
pub(crate) struct Observed<'a> {
    pub(crate) tests: Tests,
    pub(crate) population: &'a Population,
    /// The number of its slices, which share one budget of false alarms.
    pub(crate) slices: usize,
    pub(crate) outlook: Outlook,
}

/// Whether more devices may still be offered the release. By default they may.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Outlook {
    /// The stage will admit no more devices, and has not just admitted any.
    pub(crate) is_final: bool,
    /// No further device needs a first slot.
    pub(crate) is_grown: bool,
    /// The stage has been open for so long that devices that have not checked are absent.
    pub(crate) are_others_absent: bool,
    /// Devices that are down hold all update slots, so no other can get the release.
    pub(crate) is_stuck: bool,
    /// Its lost canaries keep all remaining devices from a stacked release.
    pub(crate) is_cut_off: bool,
    /// Devices have crashed, and the stage has taken over the bake of the one before it. It then has a bake of its own too.
    pub(crate) watches_crashes: bool,
    /// See [`GateCounts::has_baked`](crate::gate_counts::GateCounts::has_baked).
    pub(crate) has_baked: bool,
    /// All known targets, present or not, if the population is a whole stage.
    pub(crate) targets: Option<u64>,
}

impl<'a> Observed<'a> {
    pub(crate) fn new(tests: Tests, population: &'a Population, outlook: Outlook) -> Self {
        Self { tests, population, slices: population.slices().count().max(1), outlook }
    }

    /// Whether most of the admitted devices that will check have done so.
    pub(super) fn is_sampled(&self) -> bool {
        let Population { admitted, outside, .. } = self.population;
        self.outlook.are_others_absent || admitted.waiting + outside.waiting <= admitted.started()
    }

    /// Whether no more evidence can come.
    pub(super) fn is_exhausted(&self) -> bool {
        let admitted = &self.population.admitted;
        (self.outlook.is_stuck || self.is_sampled() && self.outlook.is_final) && admitted.pending() + admitted.stalled == 0
    }

    /// Whether a stage still limits who gets the release.
    pub(super) fn is_staged(&self) -> bool {
        matches!(self.tests.pace, Pace::Stage | Pace::Widened)
    }

    /// The admitted devices. After completion, no device may be left that would show an outage.
    pub(super) fn admitted(&self) -> Census {
        self.whole(&self.population.admitted)
    }

    fn whole(&self, census: &Census) -> Census {
        if self.tests.pace == Pace::Completed { self.without_outage(census) } else { *census }
    }

    /// The groups that are tested on their own: all admitted devices, those of the current stage, and those outside it. A deferred
    /// device that has yielded its slot rejoins with its first report, so those that fail come first.
    pub(super) fn groups(&self) -> impl Iterator<Item = Census> {
        let Population { admitted, current, outside, .. } = self.population;
        let with_deferred = |it: &Census| Census { deferred: it.deferred + outside.deferred, ..*it };
        [with_deferred(admitted), with_deferred(current), Census { waiting: 0, ..*outside }].into_iter().map(|it| self.whole(&it))
    }

    /// Without single crashes, if no control group could show that an outage has caused them.
    pub(super) fn without_outage(&self, census: &Census) -> Census {
        if self.tests.lacks_control { census.without_single_crashes() } else { *census }
    }

    /// Without the silent devices, if most devices may have the release by now. Only reported failures justify rolling them back.
    pub(super) fn reported(&self, census: Census) -> Census {
        if self.is_staged() { census } else { census.without_silent() }
    }

    /// Whether most updated devices of the slice are missing. The healthy ones of other slices must not hide that.
    pub(super) fn loses(&self, slice: &Census) -> bool {
        slice.missing + slice.silent > slice.healthy() && self.tests.misses_many(slice, self.slices)
    }

    pub(super) fn loses_slice(&self) -> bool {
        self.population.slices().any(|(_, slice)| self.loses(slice))
    }

    /// Whether most updated devices have lost contact, overall or in a slice, or so many that as many strikes would fail the gate.
    pub(super) fn loses_most(&self) -> bool {
        let Population { admitted, outside, .. } = self.population;
        let (missing, healthy) = (admitted.missing + outside.missing, admitted.healthy() + outside.healthy());
        let lost = missing + admitted.silent + outside.silent;
        let is_many = lost >= MAJORITY_FAILURES_MIN.max(healthy + 1) || self.tests.strikes.stop(lost, healthy, FALSE_ALARMS);
        missing > 0 && (is_many || self.loses_slice())
    }

    /// Whether a rollout that admits devices without a slot must stop doing so until the lost devices return.
    pub(crate) fn closes_stage(&self) -> bool {
        let needs_no_slot = match self.tests.pace {
            Pace::Stage => self.tests.is_step,
            Pace::Open | Pace::Completed => true,
            Pace::Widened | Pace::Waitlist => false,
        };
        needs_no_slot && self.tests.can_close && self.loses_most()
    }

    /// Whether most devices of the slice are overdue while others succeed. Only those others go on then.
    pub(super) fn stalls_alone(&self, slice: &Census) -> bool {
        slice.unfinished() > 0
            && slice.healthy() < self.population.admitted.healthy()
            && self.tests.is_mostly_overdue(slice, self.slices)
    }

    /// Whether overdue devices have stopped the growth of the roster, or of a slice in which they are the majority. Devices that one
    /// fault has hit can be stalled, missing or silent, depending on their check intervals, so they are tested together.
    pub(crate) fn is_blocked_by_overdue(&self) -> bool {
        self.tests.is_overdue(&self.population.admitted)
            || self.population.slices().any(|(_, slice)| self.tests.is_mostly_overdue(slice, self.slices))
    }

    /// Whether most devices without an outcome are on time or only wait, as for a window, and the failures so far look tolerable.
    pub(super) fn mostly_waits(&self) -> bool {
        let Population { admitted, outside, .. } = self.population;
        let waiting = admitted.in_progress + admitted.not_begun + admitted.deferred + outside.deferred + outside.not_begun;
        waiting > admitted.unfinished() - admitted.not_begun
            && !(self.tests.looks_worse(admitted) || self.tests.is_doubtful(admitted, admitted.missing))
    }
}

#[cfg(test)]
mod tests {
    use tidegate_model::{Gate, GateTest};

    use super::*;
    use crate::engine::{TestVerdict, table};
    use crate::gate_counts::GateCounts;

    fn observed(population: &Population) -> Observed<'_> {
        Observed::new(Tests::example(), population, Outlook::default())
    }

    fn failure(observed: &Observed<'_>) -> Option<GateTest> {
        let findings = table::run(&Gate::default(), &GateCounts::default(), Some(observed));
        findings.iter().find(|finding| finding.reading.verdict == TestVerdict::Stop).map(|finding| finding.test)
    }

    #[test]
    fn the_roster_waits_for_hanging_devices_that_can_decide_a_bad_start() {
        let brakes = |(failed, hanging, proven)| {
            let admitted = Census { failed, hanging, lost: hanging, proven, ..Census::default() };
            observed(&Population { admitted, ..Population::default() }).verdict() >= TestVerdict::Brake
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
            observed(&Population { admitted, models, ..Population::default() }).verdict() >= TestVerdict::Brake
        };
        assert_eq!([[(2, 0), (0, 8)], [(5, 0), (0, 5)]].map(brakes), [false; 2]);
        assert_eq!([[(1, 0), (0, 9)], [(2, 0), (1, 7)], [(3, 1), (0, 6)]].map(brakes), [true; 3]);
    }

    #[test]
    fn the_stalled_and_silent_canaries_of_a_slice_are_tested_together() {
        let is_blocked = |slice: Census| {
            let models = [("old".to_owned(), slice), ("new".to_owned(), Census { proven: 400, ..Census::default() })].into();
            let admitted = Census { proven: slice.proven + 400, ..slice };
            observed(&Population { admitted, models, ..Population::default() }).is_blocked_by_overdue()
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
            let population = Population { admitted, ..Population::default() };
            failure(&Observed { outlook: Outlook { targets, ..Outlook::default() }, ..observed(&population) })
        };
        let half = Census { failed: 2, proven: 2, ..Census::default() };
        assert_eq!([5, 50].map(|targets| failure(half, Some(targets))), [Some(GateTest::SmallSample); 2]);
        assert_eq!([Some(51), None].map(|targets| failure(half, targets)), [None; 2]);
        assert_eq!(failure(Census { silent: 1, ..half }, Some(5)), None, "a silent device may return");
    }

    #[test]
    fn first_failures_are_weighed_against_deferred_devices_that_have_yielded_their_slot() {
        let failure = |current, deferred| {
            let outside = Census { deferred, ..Census::default() };
            failure(&observed(&Population { current, outside, ..Population::default() }))
        };
        let healthy = Census { proven: 10, ..Census::default() };
        assert_eq!(failure(Census { retrying: 9, ..healthy }, 119), None);
        assert_eq!(failure(Census { retrying: 9, ..healthy }, 0), Some(GateTest::Strikes));
        assert_eq!(failure(Census { crashed: 9, ..healthy }, 119), Some(GateTest::Strikes));
        assert_eq!(failure(Census { failed: 9, ..healthy }, 119), Some(GateTest::Failures));
    }
}
