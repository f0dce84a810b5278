//! The agent's pure state machine: no clock, no randomness, no I/O.
//!
//! `agent` feeds events to a [`Machine`] and saves its [`State`] before acting on it. After a crash at any point, the agent
//! resumes from the last saved step and repeats at most that step.
//!
//! Start with `steps`, which compares what runs with what should, and returns the next step. `offer` derives the desired state from
//! check responses, `install` and `health` record what happened, `failures` decides on retries, and `events` queues reports.

mod events;
mod failures;
mod health;
mod install;
mod offer;
mod steps;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests;

use std::time::Duration;

use tidegate_platform::Backoff;
use tidegate_platform::freshness::whole_ms;

pub use events::Batch;
pub use health::Probe;
pub use install::{Exit, ExitStatus, Wanted};
pub use offer::{CheckContext, FailureKind, FetchFailure, is_digest};
pub use steps::{Children, Observed, Step};

use crate::limits::{APPROVAL_CHECK_MS, APPROVAL_MS, UNOFFERED_RETENTION_MS};
use crate::messages::Target;
use crate::state::{ErrorRecord, Phase, State, UserChoices};

/// Stands for the digest of [`Rules::built_in`], which has no file in the data directory.
pub const BUILT_IN: &str = "built-in";

/// The error code of a `wishes.json` that cannot be read; cleared when it can.
const CHOICES_UNREADABLE: &str = "CHOICES_UNREADABLE";

/// How this device installs updates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The agent runs the payload.
    Service {
        /// Whether the old version runs until the new one is healthy.
        is_beside: bool,
    },
    /// A command installs the file.
    Hook {
        /// Whether health counts only after a reboot.
        awaits_reboot: bool,
    },
}

/// The machine's parameters. Durations are in milliseconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rules {
    /// How updates are installed.
    pub mode: Mode,
    /// Name of the artifact to install, if there are several.
    pub artifact: Option<String>,
    /// The platform of the device, which otherwise selects it.
    pub platform: String,
    /// How long a process has to become healthy after its start.
    pub health_within_ms: i64,
    /// Interval between probes of a healthy version. With 0, only new versions are probed, and only until they pass.
    pub health_every_ms: i64,
    /// Set if there is no probe: a new service is healthy if it still runs after this time.
    pub alive_ms: Option<i64>,
    /// How long a healthy new version can still be rolled back.
    pub probation_ms: i64,
    /// Consecutive crashes that cause a rollback.
    pub crashes_max: u32,
    /// How long an installation by a command waits for its confirmation.
    pub confirm_within_ms: i64,
    /// Initial backoff before a crashed payload restarts.
    pub restart_ms: i64,
    /// Maximum restart backoff.
    pub restart_ms_max: i64,
    /// Initial backoff after a failed request.
    pub retry_ms: i64,
    /// Maximum request backoff.
    pub retry_ms_max: i64,
    /// Delay of the check that follows an installation.
    pub settle_ms: i64,
    /// A payload that is always there. It runs until a release is installed, and is the rollback target of last resort.
    pub built_in: Option<Target>,
}

impl Rules {
    /// The defaults of the command line.
    #[must_use]
    pub fn new(mode: Mode) -> Self {
        Self {
            mode,
            artifact: None,
            platform: String::new(),
            health_within_ms: 30_000,
            health_every_ms: 5_000,
            alive_ms: None,
            probation_ms: 600_000,
            crashes_max: 3,
            confirm_within_ms: 3_600_000,
            restart_ms: 1_000,
            restart_ms_max: 300_000,
            retry_ms: 30_000,
            retry_ms_max: 3_600_000,
            settle_ms: 60_000,
            built_in: None,
        }
    }
}

/// The delay after this many consecutive failures. Jitter keeps a fleet from retrying all at once.
#[must_use]
pub fn backoff_ms(first_ms: i64, max_ms: i64, failures: u32, random: u64) -> i64 {
    let [min, max] = [first_ms, max_ms].map(|ms| Duration::from_millis(ms.max(1).unsigned_abs()));
    whole_ms(Backoff::new(min, max).jittered(failures.saturating_sub(1), random)).max(1)
}

/// Decides the agent's next step from its state.
#[derive(Debug)]
pub struct Machine {
    rules: Rules,
    state: State,
    /// Batch size; reduced after a rejected batch.
    batch_max: usize,
    /// The health checks of the current process or installation.
    probing: Option<health::Probing>,
    /// With `is_beside`: the new version has passed a probe, and must pass again without the old one.
    is_trial_alone: bool,
    /// With `is_beside`: the new version has failed alone, so it is next probed at the end of its allowance.
    has_failed_alone: bool,
    /// The last release and code that failed verification, and what was installed then.
    untrusted: Option<(Option<Target>, &'static str, Option<Target>)>,
    /// With `is_beside`: how long the last probe beside the old version took to pass.
    beside_probe_ms: u64,
    /// When the last check ended.
    checked_ms: Option<i64>,
    /// The cluster could not place this device without a version, so it reports the oldest one.
    reports_oldest: bool,
    /// Whether the last check during the current installation no longer offered its release.
    is_attempt_outdated: bool,
    /// Whether the last attempt to save the state succeeded.
    is_writable: bool,
    /// Whether the state on disk has the current trial, so that the next agent would resume it.
    is_trial_saved: bool,
    /// See [`Self::postpone`].
    is_postponed: bool,
}

impl Machine {
    /// Resumes from a stored state, and from what is found on the machine.
    #[must_use]
    pub fn restore(rules: Rules, state: State, observed: &Observed, now: i64) -> Self {
        let mut machine = Self {
            rules,
            state,
            batch_max: crate::limits::EVENTS_BATCH_MAX,
            probing: None,
            is_trial_alone: false,
            has_failed_alone: false,
            untrusted: None,
            beside_probe_ms: 0,
            checked_ms: None,
            reports_oldest: false,
            is_attempt_outdated: false,
            is_writable: true,
            is_trial_saved: true,
            is_postponed: false,
        };
        machine.state.is_service = machine.is_service();
        let saved = machine.state.saved_at_ms;
        // A device without a real-time clock boots in 1970. Assume that no time has passed.
        if now < saved {
            machine.clock_stepped(now - saved);
        }
        // An operator who has fixed the credential or the upstream restarts the agent, and must not wait for the backoff.
        if machine.state.checks.failures > 0 {
            machine.check_by(now);
            machine.state.report_due_ms = now;
        }
        machine.assume_built_in();
        machine.resume(observed, now);
        machine
    }

    /// The state to persist.
    #[must_use]
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Stamps the state before it is saved.
    pub fn saving(&mut self, now: i64) {
        self.state.saved_at_ms = now;
    }

    /// Shifts all timestamps by a step of the wall clock, so that remaining delays are preserved.
    pub fn clock_stepped(&mut self, by_ms: i64) {
        let state = &mut self.state;
        let mut moved = vec![&mut state.checks.due_ms, &mut state.report_due_ms, &mut state.saved_at_ms];
        moved.extend(self.probing.iter_mut().flat_map(health::Probing::instants));
        moved.extend(self.checked_ms.as_mut());
        moved.extend(state.user.approved_until_ms.as_mut());
        moved.extend(state.user.deferred_until_ms.as_mut());
        if let Some(installed) = &mut state.installed {
            moved.extend([&mut installed.run.since_ms, &mut installed.run.due_ms]);
        }
        moved.extend(state.events.iter_mut().map(|event| &mut event.at_ms));
        moved.extend(state.fallback.as_mut().map(|fallback| &mut fallback.until_ms));
        if let Some(update) = &mut state.update {
            moved.extend([&mut update.offered_ms, &mut update.fetch_due_ms]);
            match &mut update.phase {
                Phase::Fetching | Phase::Ready | Phase::Installing { .. } => {}
                Phase::Trying { run, until_ms } => {
                    moved.extend([&mut run.since_ms, &mut run.due_ms]);
                    moved.extend(until_ms.as_mut());
                }
                Phase::Confirming { until_ms, .. } => moved.push(until_ms),
            }
        }
        for instant in moved {
            *instant = instant.saturating_add(by_ms);
        }
    }

    /// Processes expired deadlines.
    pub fn tick(&mut self, now: i64) {
        let user = &mut self.state.user;
        user.approved_until_ms = user.approved_until_ms.filter(|until| now < *until);
        if user.deferred_until_ms.is_some_and(|until| until <= now) {
            user.deferred_until_ms = None;
            self.check_if_ready(now);
        }
        self.state.fallback = self.state.fallback.take().filter(|fallback| now < fallback.until_ms);
        let is_stale = |offered_ms: i64| now - offered_ms >= UNOFFERED_RETENTION_MS;
        self.state.update.take_if(|update| !update.is_offered && !update.phase.is_begun() && is_stale(update.offered_ms));
        self.expire_confirmation(now);
        if self.recovery_due_ms().is_some_and(|due_ms| due_ms <= now) {
            self.recovered();
        }
        self.track_health(now);
    }

    /// The next deadline after `now`. Work that was due earlier has started, or waits for work that has.
    #[must_use]
    pub fn due_ms(&self, now: i64) -> i64 {
        let state = &self.state;
        let user = [state.user.approved_until_ms, state.user.deferred_until_ms];
        let waiting = (!state.events.is_empty()).then_some(state.report_due_ms);
        let fetch = state.update.as_ref().filter(|update| update.phase == Phase::Fetching && update.is_offered);
        let due = user
            .into_iter()
            .flatten()
            .chain(waiting)
            .chain(fetch.map(|update| update.fetch_due_ms))
            .chain(state.fallback.as_ref().map(|fallback| fallback.until_ms))
            .chain(self.confirmation_due_ms())
            .chain(self.probe_due_ms())
            .chain(self.recovery_due_ms())
            .chain(self.wanted().into_iter().map(|wanted| wanted.due_ms))
            .chain([state.checks.due_ms]);
        due.filter(|due| *due > now).min().unwrap_or(i64::MAX)
    }

    /// Applies the user's choices that changed since the last call.
    pub fn apply_choices(&mut self, choices: &UserChoices, now: i64) {
        self.state.last_error.take_if(|error| error.code == CHOICES_UNREADABLE);
        let applied = std::mem::replace(&mut self.state.user.applied, choices.clone());
        if applied == *choices {
            return;
        }
        let user = &mut self.state.user;
        if choices.deferred_at_ms != applied.deferred_at_ms {
            user.deferred_until_ms = choices.deferred_at_ms.map(|_| now.saturating_add(choices.deferred_for_ms));
        }
        if let Some(at) = choices.approved_at_ms.filter(|at| Some(*at) != applied.approved_at_ms) {
            let until = if self.state.update.is_some() { now + APPROVAL_MS } else { at.min(now) + APPROVAL_CHECK_MS };
            user.approved_until_ms = Some(until).filter(|until| now < *until);
            user.deferred_until_ms = None;
            self.state.blocked.clear();
            self.state.checks.due_ms = now;
            if let Some(update) = &mut self.state.update {
                update.fetch_due_ms = now;
            }
        }
        if choices.is_opted_out != applied.is_opted_out {
            if let Some(update) = &mut self.state.update {
                update.reported.retain(|reported| reported != "OPTED_OUT");
            }
            self.check_if_ready(now);
        }
        self.report_deferred(now);
        if choices.confirmed_at_ms.is_some() && choices.confirmed_at_ms != applied.confirmed_at_ms {
            self.confirmed(now);
        }
    }

    /// The user's choices cannot be read. They may hold an opt-out, so they count as one.
    pub fn choices_unreadable(&mut self, message: &str, now: i64) {
        self.apply_choices(&UserChoices { is_opted_out: true, ..self.state.user.applied.clone() }, now);
        self.record_error(CHOICES_UNREADABLE, message, now);
    }

    /// Keeps the next check response from starting an installation, or allows that again.
    pub fn postpone(&mut self, is_postponed: bool) {
        self.is_postponed = is_postponed;
    }

    /// Records the last error, for `status`.
    pub fn record_error(&mut self, code: &str, message: &str, now: i64) {
        self.state.last_error = Some(error_record(code, message, now));
    }

    /// Schedules an immediate check if a downloaded release needs only that.
    fn check_if_ready(&mut self, now: i64) {
        if self.state.update.as_ref().is_some_and(|update| update.phase == Phase::Ready) && self.may_install() {
            self.state.checks.due_ms = now;
        }
    }
}

impl Phase {
    /// Whether installation has started. From then on, a check response replaces the update only if it is failing.
    #[must_use]
    pub fn is_begun(&self) -> bool {
        match self {
            Self::Fetching | Self::Ready => false,
            Self::Trying { .. } | Self::Installing { .. } | Self::Confirming { .. } => true,
        }
    }
}

fn error_record(code: &str, message: &str, now: i64) -> ErrorRecord {
    ErrorRecord { code: code.to_owned(), message: crate::text::for_event(message), at_ms: now }
}
