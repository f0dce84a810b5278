//! The agent's persistent state. It is one file, so that a decision and its events are saved atomically.
//!
//! Timestamps are milliseconds of the device's wall clock, and are shifted when that clock is stepped.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use crate::messages::{Artifact, Event, Target};

/// Format version of the file. Format 1 is migrated; a later one is rejected unless its `min_reader` allows this one.
pub const FORMAT: u32 = 2;

/// The codes with which format 1 recorded that an install command may have left a release behind.
const INSTALL_FAILURES: [&str; 4] = ["INSTALL_FAILED", "INSTALL_TIMEOUT", "NOT_CONFIRMED", "INTERRUPTED"];

/// The content of `state.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// [`FORMAT`].
    pub format: u32,
    /// The lowest format that a reader must support. After a failed self-update, the previous agent reads what the new one wrote.
    #[serde(default)]
    pub min_reader: u32,
    /// Random; the prefix of event ids, and the default device key.
    pub id: String,
    /// Device key of the last agent, for `status`.
    pub device: Option<String>,
    /// Whether the last agent ran the software itself, for `status`.
    #[serde(default)]
    pub is_service: bool,
    /// When the file was written.
    pub saved_at_ms: i64,
    /// Number of the last event.
    pub events_made: u64,
    /// The last software that was confirmed healthy.
    pub installed: Option<Installed>,
    /// The release on this machine that is known not to be healthy.
    #[serde(default)]
    pub unhealthy: Option<Unhealthy>,
    /// The rollback target, during probation.
    pub fallback: Option<Fallback>,
    /// The update in progress.
    pub update: Option<Update>,
    /// Releases that failed here, by [`Target::key`]; blocked until somebody asks for a retry.
    #[serde(rename = "refused")]
    pub blocked: BTreeMap<String, Blocked>,
    /// The release that was last retried without a hold having been seen. That happens once, in case the cluster places none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub presumed_retry: Option<String>,
    /// The check schedule.
    #[serde(rename = "asking")]
    pub checks: CheckSchedule,
    /// The user's choices in effect.
    #[serde(rename = "person")]
    pub user: UserState,
    /// Unacknowledged events, oldest first.
    pub events: VecDeque<Event>,
    /// When to send them, after a failure.
    pub report_due_ms: i64,
    /// Why the last attempt to send them failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub report_error: Option<String>,
    /// The last error.
    #[serde(rename = "trouble")]
    pub last_error: Option<ErrorRecord>,
    /// With `--services`: one message per file that was invalid at the last reload.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub invalid_files: Vec<String>,
}

impl State {
    /// The state of a new device.
    #[must_use]
    pub fn new(id: String) -> Self {
        Self { format: FORMAT, min_reader: FORMAT, id, ..Self::default() }
    }

    /// This state in the current format; `None` if its format is not supported.
    #[must_use]
    pub fn migrated(mut self) -> Option<Self> {
        match self.format {
            1 => {
                // Only a service has ever been started.
                self.is_service = self.installed.as_ref().is_some_and(|installed| installed.run.since_ms != 0);
                self.unhealthy = self.last_failed_installation();
            }
            FORMAT.. if (1..=FORMAT).contains(&self.min_reader) => {}
            _ => return None,
        }
        Some(Self { format: FORMAT, min_reader: FORMAT, ..self })
    }

    /// Format 1 has no `unhealthy`, but a success cleared its last error. A service has been restored.
    fn last_failed_installation(&self) -> Option<Unhealthy> {
        let error = self.last_error.as_ref().filter(|error| INSTALL_FAILURES.contains(&error.code.as_str()))?;
        let (key, _) = self.blocked.iter().find(|(_, blocked)| blocked.at_ms == error.at_ms)?;
        let target = Target { release: Some(key.clone()), ..Target::default() };
        (!self.is_service).then_some(Unhealthy { target, fault: Fault::Installation })
    }

    /// The release that a failed installation has left on the machine, in place of [`Self::installed`].
    #[must_use]
    pub fn leftover(&self) -> Option<&Target> {
        self.unhealthy.as_ref().filter(|unhealthy| unhealthy.fault == Fault::Installation).map(|unhealthy| &unhealthy.target)
    }
}

/// A release that is installed, fully or partly, and does not work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unhealthy {
    /// The release.
    pub target: Target,
    /// When it failed.
    pub fault: Fault,
}

/// When a release failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fault {
    /// Before it was confirmed. Only a confirmed installation ends this: a probe cannot tell which version responds.
    Installation,
    /// After it was confirmed. It may recover.
    Runtime,
}

/// A release that failed here.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Blocked {
    /// A stable code.
    pub code: String,
    /// Human-readable detail.
    pub message: String,
    /// When.
    pub at_ms: i64,
    /// Why it was attempted.
    #[serde(default)]
    pub instruction: Instruction,
    /// Whether the cluster holds it back too.
    #[serde(default)]
    pub hold: Hold,
    /// Since when the cluster offers it, although it has the failure report and should hold it back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unheld_since_ms: Option<i64>,
}

/// Why the cluster offers a release.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Instruction {
    /// It is rolled out.
    #[default]
    Rollout,
    /// An operator has sent the device back to it.
    Revert,
    /// An operator has pinned the device to it.
    Override,
}

/// What is known about the cluster's backoff hold on a failed release. `rollout clear` removes that hold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Hold {
    /// There may never be one.
    #[default]
    Unknown,
    /// A local rollback was reported, which causes one.
    Expected,
    /// The cluster has withheld the release, so its next offer is a retry.
    Seen,
}

/// Software that has passed its health check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Installed {
    /// Its release.
    pub target: Target,
    /// Digest of its file; none if the agent cannot start it: it was preinstalled, or a successor with no way back has run.
    pub sha256: Option<String>,
    /// Its process, in service mode.
    pub run: Run,
}

/// Supervision state of a payload.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    /// Whether it is believed to be running.
    pub is_up: bool,
    /// Consecutive unexpected exits.
    pub crashes: u32,
    /// Since when it is up.
    pub since_ms: i64,
    /// When it is to be started next.
    pub due_ms: i64,
}

/// A rollback target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fallback {
    /// The last good software.
    pub software: Installed,
    /// End of the probation.
    pub until_ms: i64,
    /// Why the version on probation was installed.
    #[serde(default)]
    pub instruction: Instruction,
}

/// An update in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    /// What is offered.
    pub target: Target,
    /// Why it is offered.
    #[serde(default)]
    pub instruction: Instruction,
    /// The file that is installed.
    pub artifact: Artifact,
    /// The delta from the installed file, if offered.
    #[serde(default)]
    pub delta: Option<Artifact>,
    /// Whether the last response still offered it.
    pub is_offered: bool,
    /// Whether it may only be downloaded, because the maintenance window is closed. Nothing about it is reported so far.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_early: bool,
    /// Whether the installed version must not run again once this one has started, for example because it migrates data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_rollback: bool,
    /// Whether the user must approve it.
    pub needs_approval: bool,
    /// When it was last offered.
    pub offered_ms: i64,
    /// Its progress.
    pub phase: Phase,
    /// Failed downloads in a row.
    pub fetch_failures: u32,
    /// When to download next.
    pub fetch_due_ms: i64,
    /// Codes and kinds of the events already reported for it.
    #[serde(rename = "told")]
    pub reported: Vec<String>,
}

/// The progress of an update.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "is")]
pub enum Phase {
    /// The download is incomplete.
    Fetching,
    /// Verified and unpacked; awaits a check that still offers it.
    Ready,
    /// Service mode: on trial until it is healthy.
    Trying {
        /// Its process.
        run: Run,
        /// Health deadline; set at the first start.
        until_ms: Option<i64>,
    },
    /// Hook mode: the install command has to run, or runs.
    Installing {
        /// Number of attempts.
        starts: u32,
        /// Boot id at the last attempt.
        boot: Option<String>,
    },
    /// Hook mode: awaits `confirm` or the health check.
    Confirming {
        /// The deadline.
        until_ms: i64,
        /// Boot id when the command ran.
        boot: Option<String>,
        /// Whether the machine has rebooted since.
        has_rebooted: bool,
    },
}

/// The next check, and the result of the last one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckSchedule {
    /// When the next check is due.
    pub due_ms: i64,
    /// Consecutive failed checks.
    pub failures: u32,
    /// Time of the last response.
    #[serde(rename = "answered_ms")]
    pub responded_ms: Option<i64>,
    /// Its reason code.
    pub reason: Option<String>,
    /// An informational release.
    #[serde(rename = "news")]
    pub announcement: Option<Target>,
}

/// The user's choices in effect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserState {
    /// The choices that were applied last.
    #[serde(rename = "heeded")]
    pub applied: UserChoices,
    /// Until then, checks are interactive and their offer is installed.
    pub approved_until_ms: Option<i64>,
    /// Until when nothing is installed.
    pub deferred_until_ms: Option<i64>,
}

/// The content of `wishes.json`, which user commands write and the agent only reads. A changed timestamp marks a new command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct UserChoices {
    /// `opt-out` and `opt-in`.
    pub is_opted_out: bool,
    /// `approve`.
    pub approved_at_ms: Option<i64>,
    /// `confirm`.
    pub confirmed_at_ms: Option<i64>,
    /// `defer`.
    pub deferred_at_ms: Option<i64>,
    /// For how long.
    pub deferred_for_ms: i64,
}

/// A recorded error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorRecord {
    /// A stable code.
    pub code: String,
    /// Human-readable detail.
    pub message: String,
    /// When.
    pub at_ms: i64,
}
