//! The agent's persistent state. It is one file, so that a decision and its events are saved atomically.
//!
//! Timestamps are milliseconds of the device's wall clock, and are shifted when that clock is stepped.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use crate::messages::{Artifact, Event, Target};

/// Format version of the file. Other versions are rejected.
pub const FORMAT: u32 = 1;

/// The content of `state.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// [`FORMAT`].
    pub format: u32,
    /// Random; the prefix of event ids, and the default device key.
    pub id: String,
    /// Device key of the last agent, for `status`.
    pub device: Option<String>,
    /// When the file was written.
    pub saved_at_ms: i64,
    /// Number of the last event.
    pub events_made: u64,
    /// The installed software.
    pub installed: Option<Installed>,
    /// The rollback target, during probation.
    pub fallback: Option<Fallback>,
    /// The update in progress.
    pub update: Option<Update>,
    /// Releases that failed here, by [`Target::key`]; blocked until `approve`.
    #[serde(rename = "refused")]
    pub blocked: BTreeMap<String, ErrorRecord>,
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
        Self { format: FORMAT, id, ..Self::default() }
    }
}

/// Software that has passed its health check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Installed {
    /// Its release.
    pub target: Target,
    /// Digest of its file; none for preinstalled software.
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
}

/// An update in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    /// What is offered.
    pub target: Target,
    /// The file that is installed.
    pub artifact: Artifact,
    /// The delta from the installed file, if offered.
    #[serde(default)]
    pub delta: Option<Artifact>,
    /// Whether the last response still offered it.
    pub is_offered: bool,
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
        /// Whether the agent was stopped meanwhile: the command may have requested a reboot.
        is_stopped: bool,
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
