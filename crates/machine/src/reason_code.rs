//! The one decoder of a rollout's stored `reason`, which holds either an operator's text or a code.

use tidegate_model::{Release, RolloutState, named_enum};

named_enum! {
    /// A reason that the cluster records in a rollout.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum ReasonCode {
        /// Failures exceeded a limit of the gate.
        GateFailed = "GATE_FAILED",
        /// Devices reported a failure code that no other release of the product has shown.
        NewProblem = "NEW_PROBLEM",
        /// Its devices crash or restart more than similar devices.
        MoreCrashes = "MORE_CRASHES",
        /// Its devices go silent more often than similar devices.
        MoreSilent = "MORE_SILENT",
        /// The Prometheus query of its gate is out of bounds. The reason [goes on](Self::with_details) with its value.
        QueryFailed = "QUERY_FAILED",
        /// A metric of its devices has changed by more than its limit. The reason [goes on](Self::with_details) with its name and change.
        MetricFailed = "METRIC_FAILED",
        /// Devices of a passed stage are failing.
        LateTrouble = "LATE_TROUBLE",
        /// Its stage, or one of its cells, has no known device.
        EmptyStage = "EMPTY_STAGE",
        /// The publication of its successor withdrew it.
        Superseded = "SUPERSEDED",
    }
}

/// Separates a code from its details.
const DETAILS: &str = ": ";

impl ReasonCode {
    /// The reason for a verdict whose evidence does not last: metrics change once the devices have gone back.
    #[must_use]
    pub fn with_details(self, details: &str) -> String {
        format!("{}{DETAILS}{details}", self.as_str())
    }

    /// The code and the details of a reason.
    #[must_use]
    pub fn split(reason: &str) -> (Option<Self>, &str) {
        match reason.split_once(DETAILS).map(|(code, details)| (Self::parse(code), details)) {
            Some(split @ (Some(Self::MetricFailed | Self::QueryFailed), _)) => split,
            Some(_) | None => (Self::parse(reason), ""),
        }
    }

    /// The code that a release's rollout has, if any. Text that spells a code counts only in a state that can have that code.
    #[must_use]
    pub fn of(release: &Release) -> Option<Self> {
        let rollout = &release.rollout;
        Self::split(&rollout.reason).0.filter(|code| match code {
            Self::GateFailed
            | Self::NewProblem
            | Self::MoreCrashes
            | Self::MoreSilent
            | Self::QueryFailed
            | Self::MetricFailed
            | Self::LateTrouble => rollout.gate_failed,
            Self::EmptyStage => matches!(rollout.state, RolloutState::Active | RolloutState::Paused),
            Self::Superseded => rollout.state == RolloutState::RolledBack && release.next.is_some(),
        })
    }
}
