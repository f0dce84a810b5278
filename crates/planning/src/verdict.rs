//! Whether the targets of a finished rollout are healthy. Its gates may have passed long ago, or before failures were reported.

use tidegate_eligibility::Reason;
use tidegate_model::{Policy, Ppm};
use tidegate_proto::admin::v1::RolloutCounts;

/// The share of failed targets that is too much for a policy that sets no limit, as for the built-in one.
const STOP_PPM_DEFAULT: u32 = 100_000;

/// Devices that have finished an attempt at a release.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Outcomes {
    /// Those that run it.
    pub succeeded: u64,
    /// Those that failed or rolled back.
    pub failed: u64,
}

impl Outcomes {
    /// Combines the counts of a device list with those of the gates. `known` is the length of the list, if it is complete.
    #[must_use]
    pub fn merge(self, reported: Self, known: Option<u64>) -> Self {
        let failed = self.failed.max(reported.failed.min(known.unwrap_or(u64::MAX)));
        // A partial list may have only absent targets. A device that has rolled back is listed with the release until its next check.
        let succeeded = known.map_or(self.succeeded.max(reported.succeeded), |known| self.succeeded.min(known - failed));
        Self { succeeded, failed }
    }
}

/// The devices that have `reported` success, but for which the gate has no outcome in any of its `stages`.
pub fn missing_after_success(reported: &RolloutCounts, stages: impl Iterator<Item = RolloutCounts>) -> u64 {
    let (succeeded, open) = stages.fold((0, 0), |(succeeded, open), it| (succeeded + it.succeeded, open + it.running));
    // The gate also turns successes into failures, and counts offers without a report as open.
    reported.succeeded.saturating_sub(succeeded).min(open.saturating_sub(reported.running))
}

/// Why a target does not run the release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absence {
    /// It failed to install it, or rolled it back.
    Failed,
    /// A freeze or a safeguard keeps it from the device.
    Blocked,
    /// Another hold or an override does.
    HeldBack,
    /// It stays on a higher version.
    Ahead,
    /// It stays on a higher version that was withdrawn or recalled.
    Stranded,
    /// It cannot install it.
    Ineligible,
    /// It has not checked or finished yet.
    Pending,
    /// It would not be offered the release yet, because it has no slot.
    Waiting,
}

impl Absence {
    /// From the reason that its next check would get. `by_version` is `Ahead` or `Stranded` if it runs a higher version.
    pub fn of(reason: Option<Reason>, by_version: Option<Self>) -> Self {
        match reason {
            Some(Reason::HoldBackoff) => Self::Failed,
            Some(Reason::HoldFreeze | Reason::HoldSafeguard) => Self::Blocked,
            Some(Reason::OfferOverride | Reason::UpToDateOverride | Reason::OverrideUnavailable) => Self::HeldBack,
            Some(reason) if reason.is_hold() => by_version.unwrap_or(Self::HeldBack),
            // A device may refuse a revert, or be too broken to check, so the offer of one does not count.
            Some(reason) if reason.is_offer() && reason != Reason::OfferRevert => Self::Pending,
            Some(
                Reason::DowngradeBlocked
                | Reason::IncompatibleHardware
                | Reason::IncompatibleOs
                | Reason::IncompatibleFramework
                | Reason::IncompatibleFromVersion,
            ) => by_version.unwrap_or(Self::Ineligible),
            Some(Reason::NotInPhase) => by_version.unwrap_or(Self::Waiting),
            Some(_) | None => by_version.unwrap_or(Self::Pending),
        }
    }
}

/// The active targets of a release. Absent ones say nothing about it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Targets {
    /// Those that run it.
    pub running: u64,
    /// Those that failed to install it, or rolled it back.
    pub failed: u64,
    /// Those that a freeze or a safeguard keeps it from.
    pub blocked: u64,
    /// Those that stay on a higher version, although it was withdrawn or recalled.
    pub stranded: u64,
    /// Those that run it and have stopped checking, if no gate has judged that.
    pub missing: u64,
    /// Crashes and failed health checks that were reported for it.
    pub crashes: u64,
    /// The total time for which devices have run it.
    pub run_minutes: u64,
}

impl Targets {
    /// Whether they crash at most twice as often as on an earlier release, which had so many `crashes` in `run_minutes`.
    pub fn crash_as_before(&self, crashes: u64, run_minutes: u64) -> bool {
        // The time of a device counts in whole hours.
        let time = |minutes: u64| u128::from(minutes.max(self.running * 60).max(1));
        u128::from(self.crashes) * time(run_minutes) <= 2 * u128::from(crashes) * time(self.run_minutes)
    }

    /// Why they are not healthy; `None` if they are, within the tolerance of the last gate.
    pub fn problem(&self, policy: &Policy) -> Option<String> {
        let Self { running, failed, blocked, stranded, missing, crashes, run_minutes } = *self;
        let active = running + failed + blocked + stranded;
        if exceeds_tolerance(policy, active - running, active) {
            let stranded = if stranded > 0 { format!(", {stranded} stranded on a higher version") } else { String::new() };
            let blocked = if blocked > 0 { format!(", and a hold blocks {blocked}") } else { String::new() };
            return Some(format!("runs on only {running} of {active} active targets: {failed} failed{stranded}{blocked}"));
        }
        if exceeds_tolerance(policy, active - running + missing, active) {
            return Some(format!("{missing} of {active} active targets have stopped checking since their update"));
        }
        // Crashes add up, so they count only while there is more than one per device and hour.
        (crashes * 2 >= running.max(1) && crashes * 60 > run_minutes)
            .then(|| format!("has crashed or been unhealthy {crashes} times on {running} targets"))
    }
}

/// Whether `absent` of the `active` targets are more than the last gate tolerates.
pub fn exceeds_tolerance(policy: &Policy, absent: u64, active: u64) -> bool {
    let gate = policy.stages.iter().rev().find_map(|stage| stage.gate.as_ref());
    let limit = gate.and_then(|gate| gate.max_failure_share.max(gate.sequential_test.map(|test| test.stop)));
    absent * u64::from(Ppm::EVERYBODY.get()) > active * u64::from(limit.map_or(STOP_PPM_DEFAULT, Ppm::get))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::policy;

    #[test]
    fn reports_count_where_the_device_list_is_partial_or_behind() {
        let all_failed = Outcomes { succeeded: 0, failed: 5 };
        assert_eq!(Outcomes::default().merge(all_failed, None), all_failed);
        assert_eq!(Outcomes { succeeded: 5, failed: 0 }.merge(all_failed, Some(5)), all_failed);
    }

    #[test]
    fn crashed_and_installing_devices_are_not_missing() {
        let counts = |(succeeded, running)| RolloutCounts { succeeded, running, ..RolloutCounts::default() };
        let missing = |stages: [_; 2]| missing_after_success(&counts((100, 5)), stages.into_iter().map(counts));
        assert_eq!(missing([(0, 10), (70, 25)]), 30);
        assert_eq!([missing([(0, 0), (70, 5)]), missing([(10, 0), (90, 40)])], [0, 0]);
    }

    #[test]
    fn a_hold_does_not_excuse_a_device_on_a_higher_version() {
        for by_version in [Absence::Stranded, Absence::Ahead] {
            assert_eq!(Absence::of(Some(Reason::HoldWindow), Some(by_version)), by_version);
        }
        assert_eq!(Absence::of(Some(Reason::HoldWindow), None), Absence::HeldBack);
    }

    #[test]
    fn crashes_are_usual_up_to_twice_the_earlier_rate() {
        let (fresh, week) = (Targets { running: 5, crashes: 3, ..Targets::default() }, 5 * 7 * 24 * 60);
        let earlier = [(2, 0), (1, 0), (0, 0), (1_000, week), (10, week)];
        assert_eq!(earlier.map(|(crashes, minutes)| fresh.crash_as_before(crashes, minutes)), [true, false, false, true, false]);
    }

    #[test]
    fn failures_after_the_last_gate_count() {
        let is_healthy =
            |gate: &str, targets: Targets| targets.problem(&policy(&format!("{{name: a, gate: {{bake: 1m{gate}}}}}"))).is_none();
        let five = Targets { running: 5, ..Targets::default() };
        assert!(is_healthy("", five) && is_healthy("", Targets::default()));
        assert!(is_healthy("", Targets { running: 99, failed: 1, crashes: 3, ..five }));
        assert!(!is_healthy("", Targets { running: 0, failed: 5, ..five }));
        assert!(!is_healthy("", Targets { blocked: 2, ..five }));
        assert!(!is_healthy("", Targets { stranded: 2, ..five }));
        assert_eq!([6, 7].map(|missing| is_healthy("", Targets { running: 60, missing, ..five })), [true, false]);
        assert!(is_healthy(", max_failure_percent: 50", Targets { failed: 2, ..five }));
        assert!(!is_healthy("", Targets { crashes: 6, ..five }));
        assert!(is_healthy("", Targets { crashes: 6, run_minutes: 5 * 24 * 60, ..five }));
    }
}
