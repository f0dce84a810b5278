//! Gate evaluation: what the findings and the bake mean for a stage or cell.

use tidegate_model::{Gate, GateTest, Lack};

use crate::engine::{Finding, TestVerdict};
use crate::gate_counts::GateCounts;

/// A gate's result for a stage or cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It failed this test.
    Fail(GateTest),
    /// Nothing failed, and it has not settled.
    Unsettled,
    /// Settled, and still baking.
    Baking,
    /// Baked without failing, but this condition is unmet.
    Lacks(Lack),
    /// Its test has passed, and devices that are online have not finished updating.
    Finishing,
    /// All conditions are met.
    Pass,
}

/// The bake state of a stage or cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BakeState {
    /// Not settled.
    Open,
    /// Settled, and still baking.
    Baking,
    /// Settled, and the bake is over.
    Baked,
}

/// Evaluates a gate by the `findings` of its tests. Failure takes precedence.
pub(crate) fn verdict(gate: &Gate, counts: &GateCounts, findings: &[Finding], bake_state: BakeState, approvals: u64) -> Verdict {
    if let Some(finding) = failure(findings) {
        return Verdict::Fail(finding.test);
    }
    let has_devices = counts.known > 0;
    let mut unmet = findings.iter().filter(|it| it.reading.verdict > TestVerdict::Go).map(|it| it.test);
    // These record what they lack, and an empty stage is told apart from one that lacks proof.
    let has_own_state =
        |test| matches!(test, GateTest::MinSample | GateTest::MinSuccessPercent) || test == GateTest::Proof && !has_devices;
    let is_growing = gate.sequential_test.is_some() && has_devices && counts.is_growing;
    match bake_state {
        BakeState::Open => Verdict::Unsettled,
        BakeState::Baking => Verdict::Baking,
        // Devices that installed late are still baking.
        BakeState::Baked if is_growing || !unmet.clone().all(has_own_state) => Verdict::Baking,
        BakeState::Baked if !has_devices && !gate.allow_empty && requires_devices(gate) => Verdict::Lacks(Lack::Devices),
        BakeState::Baked if unmet.clone().any(|test| test == GateTest::MinSample) => Verdict::Lacks(Lack::Sample),
        BakeState::Baked if unmet.any(|test| test == GateTest::MinSuccessPercent) => Verdict::Lacks(Lack::Success),
        BakeState::Baked if approvals < u64::from(gate.approvals) => Verdict::Lacks(Lack::Approvals),
        BakeState::Baked if counts.unfinished > 0 => Verdict::Finishing,
        BakeState::Baked => Verdict::Pass,
    }
}

/// The finding that fails the stage or cell. The devices of a passed stage stop the rollout without failing the current one.
pub(crate) fn failure(findings: &[Finding]) -> Option<&Finding> {
    findings.iter().find(|it| it.reading.verdict == TestVerdict::Stop && it.test != GateTest::PassedStages)
}

/// True if the gate has a limit or a sample, which an empty stage cannot satisfy. `fail_on_new_problem` is neither.
#[must_use]
pub fn requires_devices(gate: &Gate) -> bool {
    let has_limit = gate.max_failure_share.is_some() || gate.max_failures.is_some() || gate.min_success_share.is_some();
    has_limit || gate.min_sample > 0 || gate.sequential_test.is_some()
}

/// True once `min_sample` devices, or all awaited ones, have reported an outcome. An empty stage must not settle for lack of
/// awaited devices, or its bake could end before the first device is seen. A `proven` exposure must also finish growing.
pub(crate) fn is_settled(gate: &Gate, counts: &GateCounts) -> bool {
    if gate.sequential_test.is_some() {
        return !counts.is_growing && counts.census.healthy() > 0;
    }
    let reported = counts.own.succeeded + counts.own.failed;
    !counts.is_growing && (reported >= u64::from(gate.min_sample) || (counts.known > 0 && counts.awaited == 0))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use proptest::prelude::*;
    use tidegate_model::{Ppm, Span};

    use super::*;
    use crate::gate_counts::Counts;

    fn verdict(gate: &Gate, counts: &GateCounts, bake_state: BakeState, approvals: u64) -> Verdict {
        super::verdict(gate, counts, &crate::engine::table::run(gate, counts, None), bake_state, approvals)
    }

    fn share(percent: u32) -> Option<Ppm> {
        Some(Ppm::new(percent * 10_000).unwrap())
    }

    fn counted(attempted: u64, succeeded: u64, failed: u64) -> GateCounts {
        let counts = Counts { attempted, succeeded, failed, running: attempted - succeeded - failed, ..Counts::default() };
        GateCounts { all: counts, own: counts, known: attempted, ..GateCounts::default() }
    }

    fn baked(gate: &Gate, counts: &GateCounts) -> Verdict {
        verdict(gate, counts, BakeState::Baked, 0)
    }

    #[test]
    fn g_66_more_failures_than_the_limit_fail() {
        let gate = Gate { min_sample: 10, max_failure_share: share(20), ..Gate::default() };
        assert_eq!(verdict(&gate, &counted(10, 0, 2), BakeState::Open, 0), Verdict::Unsettled);
        assert_eq!(verdict(&gate, &counted(10, 0, 3), BakeState::Open, 0), Verdict::Fail(GateTest::MaxFailurePercent));
        assert_eq!(verdict(&gate, &counted(9, 0, 3), BakeState::Open, 0), Verdict::Unsettled, "below the sample");
        let cap = Gate { min_sample: 10, max_failures: Some(3), ..Gate::default() };
        assert_eq!(verdict(&cap, &counted(2, 0, 2), BakeState::Open, 0), Verdict::Unsettled);
        assert_eq!(verdict(&cap, &counted(3, 0, 3), BakeState::Open, 0), Verdict::Fail(GateTest::MaxFailures), "reached");
    }

    #[test]
    fn g_67_a_success_floor_is_met_when_it_is_reached() {
        let gate = Gate { min_sample: 10, min_success_share: share(50), ..Gate::default() };
        assert_eq!(baked(&gate, &counted(10, 5, 0)), Verdict::Pass);
        assert_eq!(baked(&gate, &counted(10, 4, 0)), Verdict::Lacks(Lack::Success));
        assert_eq!(baked(&gate, &counted(9, 9, 0)), Verdict::Lacks(Lack::Sample));
    }

    #[test]
    fn g_68_fail_comes_before_pass() {
        let gate = Gate { min_sample: 10, min_success_share: share(50), max_failure_share: share(20), ..Gate::default() };
        assert_eq!(baked(&gate, &counted(10, 5, 3)), Verdict::Fail(GateTest::MaxFailurePercent));
    }

    #[test]
    fn an_acknowledged_failure_fails_again_only_with_more_failures() {
        let gate = Gate { min_sample: 10, max_failure_share: share(20), ..Gate::default() };
        let acknowledged = |failed| GateCounts { acknowledged: 3, ..counted(10, 5, failed) };
        assert_eq!(baked(&gate, &acknowledged(3)), Verdict::Pass);
        assert_eq!(baked(&gate, &acknowledged(4)), Verdict::Fail(GateTest::MaxFailurePercent));
        // The condition must hold, too.
        assert_eq!(baked(&gate, &GateCounts { acknowledged: 3, ..counted(40, 36, 4) }), Verdict::Pass);
    }

    #[test]
    fn g_75_a_new_problem_fails_at_once_and_before_any_limit() {
        let gate = Gate { min_sample: 10, max_failures: Some(1), fail_on_new_problem: true, ..Gate::default() };
        let counts = |new_problems| GateCounts { new_problems, ..counted(1, 0, 1) };
        assert_eq!(verdict(&gate, &counts(1), BakeState::Open, 0), Verdict::Fail(GateTest::NewProblem));
        assert_eq!(verdict(&gate, &counts(0), BakeState::Open, 0), Verdict::Fail(GateTest::MaxFailures));
        let blind = Gate { fail_on_new_problem: false, max_failures: None, ..gate.clone() };
        assert_eq!(verdict(&blind, &counts(1), BakeState::Open, 0), Verdict::Unsettled, "it was not asked to");
        // What was acknowledged is counted by the limits alone; a further problem fails again with no more failed devices.
        let acknowledged = |new_problems| GateCounts { acknowledged: 1, ..counts(new_problems) };
        assert_eq!(verdict(&gate, &acknowledged(0), BakeState::Open, 0), Verdict::Unsettled);
        assert_eq!(verdict(&gate, &acknowledged(1), BakeState::Open, 0), Verdict::Fail(GateTest::NewProblem));
    }

    #[test]
    fn fail_on_new_problem_requires_no_devices() {
        let gate = Gate { fail_on_new_problem: true, ..Gate::default() };
        assert!(is_settled(&gate, &GateCounts::default()));
        assert_eq!(baked(&gate, &GateCounts::default()), Verdict::Pass, "no EMPTY_STAGE by itself");
    }

    #[test]
    fn an_empty_stage_is_not_evidence() {
        let asks = Gate { min_sample: 1, ..Gate::default() };
        assert_eq!(baked(&asks, &GateCounts::default()), Verdict::Lacks(Lack::Devices));
        assert_eq!(baked(&Gate { allow_empty: true, ..asks }, &GateCounts::default()), Verdict::Pass);
        assert_eq!(
            baked(&Gate { max_failures: Some(1), ..Gate::default() }, &GateCounts::default()),
            Verdict::Lacks(Lack::Devices)
        );
        assert_eq!(baked(&Gate::default(), &GateCounts::default()), Verdict::Pass, "it asks for nothing");
        let approved = Gate { approvals: 2, bake: Span::from_secs(1), ..Gate::default() };
        assert_eq!(verdict(&approved, &GateCounts::default(), BakeState::Baked, 1), Verdict::Lacks(Lack::Approvals));
        assert_eq!(verdict(&approved, &GateCounts::default(), BakeState::Baked, 2), Verdict::Pass);
        let silent = GateCounts { known: 3, ..GateCounts::default() };
        let floor = Gate { min_success_share: share(50), ..Gate::default() };
        assert_eq!(baked(&floor, &silent), Verdict::Lacks(Lack::Success), "a share of nobody");
    }

    #[test]
    fn a_cell_settles_by_its_sample_or_by_all_that_are_awaited() {
        let gate = Gate { min_sample: 2, ..Gate::default() };
        let counts = |reported, awaited, known| GateCounts { awaited, known, ..counted(reported, reported, 0) };
        assert!(is_settled(&Gate::default(), &GateCounts::default()), "no sample: at its opening");
        assert!(is_settled(&gate, &GateCounts { known: 9, ..counts(2, 7, 9) }));
        assert!(!is_settled(&gate, &GateCounts { known: 9, ..counts(1, 8, 9) }));
        assert!(is_settled(&gate, &GateCounts { known: 1, ..counts(1, 0, 1) }), "all known ones have told");
        assert!(!is_settled(&gate, &GateCounts::default()), "nobody to wait for is not enough");
    }

    fn gates() -> impl Strategy<Value = Gate> {
        let share = || proptest::option::of((0..=1_000_000u32).prop_map(|ppm| Ppm::new(ppm).unwrap()));
        (0..20u32, share(), share(), proptest::option::of(1..20u32), 0..3u32, any::<bool>()).prop_map(
            |(min_sample, max_failure_share, min_success_share, max_failures, approvals, fail_on_new_problem)| Gate {
                min_sample,
                max_failure_share,
                min_success_share,
                max_failures,
                approvals,
                fail_on_new_problem,
                ..Gate::default()
            },
        )
    }

    proptest! {
        /// P-46: of a fixed number of attempts, another failure never turns fail into anything else, another success
        /// never turns pass into anything else.
        #[test]
        fn p_46_verdicts_are_monotone_in_each_count(
            gate in gates(), attempted in 1..40u64, a in 0..40u64, b in 0..40u64, acknowledged in 0..5u64, approvals in 0..3u64,
            new_problems in 0..2u64,
        ) {
            let failed = a % attempted;
            let succeeded = b % (attempted - failed);
            let judge = |succeeded, failed| {
                let counts = GateCounts { acknowledged, new_problems, ..counted(attempted, succeeded, failed) };
                verdict(&gate, &counts, BakeState::Baked, approvals)
            };
            if let Verdict::Fail(_) = judge(succeeded, failed) {
                // Running devices fail, then succeeded ones do.
                prop_assert!(matches!(judge(succeeded, failed + 1), Verdict::Fail(_)));
                if succeeded > 0 {
                    prop_assert!(matches!(judge(succeeded - 1, failed + 1), Verdict::Fail(_)));
                }
            }
            if judge(succeeded, failed) == Verdict::Pass {
                prop_assert_eq!(judge(succeeded + 1, failed), Verdict::Pass);
                if failed > 0 {
                    prop_assert_eq!(judge(succeeded + 1, failed - 1), Verdict::Pass);
                }
            }
        }
    }
}
