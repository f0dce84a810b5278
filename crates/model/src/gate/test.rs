//! The names of the tests that a gate runs.

use crate::named_enum;

named_enum! {
    /// One test of a gate. The controller's table of tests says what each does.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum GateTest {
        /// `fail_on_new_problem`.
        NewProblem = "new_problem",
        /// The Prometheus query.
        Query = "query",
        /// The limits on device metrics.
        Metrics = "metrics",
        /// The crashes of the last days, compared with similar devices on other releases.
        CrashRate = "crash_rate",
        /// The devices that have been silent for a day, compared with similar ones that had no offer.
        LongSilence = "long_silence",
        /// `max_failure_percent`.
        MaxFailurePercent = "max_failure_percent",
        /// `max_failures`.
        MaxFailures = "max_failures",
        /// The sequential test of final failures.
        Failures = "failures",
        /// The same, including first attempts that failed, and early crashes.
        Strikes = "strikes",
        /// The failures of a fleet that is too small for a sequential test.
        SmallSample = "small_sample",
        /// The devices that have stopped checking since they began to update.
        LostContact = "lost_contact",
        /// The devices that have stopped checking after their proof.
        LostProven = "lost_proven",
        /// The devices that do not finish.
        Stalls = "stalls",
        /// The crashes that may yet turn out to recur.
        RecentCrashes = "recent_crashes",
        /// The failures among the devices that have run the release for equally long.
        LateFailures = "late_failures",
        /// The failures among the devices of the stages that have passed.
        PassedStages = "passed_stages",
        /// Whether enough devices are proven.
        Proof = "proof",
        /// `min_sample`.
        MinSample = "min_sample",
        /// `min_success_percent`.
        MinSuccessPercent = "min_success_percent",
    }
}

/// The test that has stopped a rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedTest {
    /// The test.
    pub test: GateTest,
    /// The name of the slice that has failed it, such as `model corgi`.
    pub slice: Option<String>,
}
