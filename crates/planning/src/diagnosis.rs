//! Health checks: turns the status that nodes report into findings with suggested fixes.

mod alarms;
mod clones;
mod cluster;
mod context;
mod discards;
mod expiries;
mod freeze;
mod held;
mod quota;
mod reboots;
mod storage;
mod tasks;
mod trust;

pub use alarms::{alarms, away_since, diverged_fleet_pair, diverged_pair};
pub use clones::of_clone;
pub use cluster::{NodeProbe, of_cluster, of_members};
pub use context::of_context;
pub use discards::{discards_summary, has_recovered, is_recent_refusal, of_discards};
pub use expiries::of_expiries;
pub use freeze::of_freeze;
pub use held::of_held;
pub use quota::{of_quota, used_percent};
pub use reboots::of_reboot_groups;
pub use storage::of_storage;
pub use tasks::of_task;
pub use trust::{of_review_quorum, of_reviewers, of_trust};

/// The first advice for any outage: replacing or recovering nodes can lose data, starting them cannot.
pub const START_NODES: &str = "start the stopped nodes first: tidegate explain nodes-down";

tidegate_model::named_enum! {
    /// Severity of a finding, in ascending order.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub enum Severity {
        /// The check passed.
        Ok = "ok",
        /// Needs attention, but the cluster works.
        Warning = "warning",
        /// Needs action now.
        Problem = "PROBLEM",
    }
}

/// The result of one health check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// How urgent it is.
    pub severity: Severity,
    /// What was checked, e.g. `node 2`.
    pub about: String,
    /// What was observed.
    pub found: String,
    /// The suggested fix. A passed check has none, unless it is about something that will need renewal.
    pub advice: String,
}

impl Finding {
    /// A passed check.
    pub fn ok(about: &str, found: impl Into<String>) -> Self {
        Self { severity: Severity::Ok, about: about.to_owned(), found: found.into(), advice: String::new() }
    }

    /// A finding of [`Severity::Warning`].
    pub fn warning(about: &str, found: impl Into<String>, advice: impl Into<String>) -> Self {
        Self { severity: Severity::Warning, about: about.to_owned(), found: found.into(), advice: advice.into() }
    }

    /// A finding of [`Severity::Problem`].
    pub fn problem(about: &str, found: impl Into<String>, advice: impl Into<String>) -> Self {
        Self { severity: Severity::Problem, ..Self::warning(about, found, advice) }
    }
}
