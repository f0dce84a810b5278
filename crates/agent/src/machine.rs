//! The agent's pure state machine: no clock, no randomness, no I/O.
//!
//! `agent` feeds events to a [`Machine`] and saves its [`State`] before acting on it. After a crash at any point, the agent
//! resumes from the last saved step and repeats at most that step.
//!
//! `offer` handles check responses and downloads, `install` installations and rollbacks, `events` the report queue.

mod events;
mod install;
mod offer;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests;

use std::time::Duration;

use tidegate_platform::Backoff;
use tidegate_platform::freshness::whole_ms;

pub use events::Batch;
pub use install::{Ending, Exit, Proof, Wanted};
pub use offer::{Asked, FetchFailure, Gravity, is_digest};

use crate::answer::Target;
use crate::limits::{APPROVAL_MS, UNOFFERED_KEPT_MS};
use crate::state::{Phase, State, Trouble, Wishes};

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
    /// How long a new version has to become healthy.
    pub health_within_ms: i64,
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
    /// Interval of `running` events.
    pub report_every_ms: i64,
    /// Delay of the check that follows an installation.
    pub settle_ms: i64,
}

impl Rules {
    /// The defaults of the command line.
    #[must_use]
    pub fn new(mode: Mode) -> Self {
        Self {
            mode,
            artifact: None,
            health_within_ms: 30_000,
            probation_ms: 600_000,
            crashes_max: 3,
            confirm_within_ms: 3_600_000,
            restart_ms: 1_000,
            restart_ms_max: 300_000,
            retry_ms: 30_000,
            retry_ms_max: 3_600_000,
            report_every_ms: 3_600_000,
            settle_ms: 60_000,
        }
    }
}

/// The delay after this many consecutive failures. Jitter keeps a fleet from retrying all at once.
#[must_use]
pub fn pause(first_ms: i64, max_ms: i64, failures: u32, chance: u64) -> i64 {
    let [min, max] = [first_ms, max_ms].map(|ms| Duration::from_millis(ms.max(1).unsigned_abs()));
    whole_ms(Backoff::new(min, max).jittered(failures.saturating_sub(1), chance)).max(1)
}

/// Decides the agent's next step from its state.
#[derive(Debug)]
pub struct Machine {
    rules: Rules,
    state: State,
    /// Start of the period that the next `running` event covers.
    running_since_ms: i64,
    /// Batch size; reduced after a rejected batch.
    batch_max: usize,
    /// Latest output of the payload on trial.
    last_words: String,
}

impl Machine {
    /// Resumes from a stored state. `boot` is the boot id, if known.
    #[must_use]
    pub fn wake(rules: Rules, state: State, boot: Option<&str>, now: i64) -> Self {
        let mut machine =
            Self { rules, state, running_since_ms: now, batch_max: crate::limits::EVENTS_BATCH_MAX, last_words: String::new() };
        let saved = machine.state.saved_at_ms;
        // A device without a real-time clock boots in 1970. Assume that no time has passed.
        if now < saved {
            machine.clock_was_set(now - saved);
            machine.running_since_ms = now;
        }
        machine.resume(boot, now);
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
    pub fn clock_was_set(&mut self, by_ms: i64) {
        let state = &mut self.state;
        let mut moved =
            vec![&mut state.asking.due_ms, &mut state.report_due_ms, &mut state.saved_at_ms, &mut self.running_since_ms];
        moved.extend(state.person.approved_until_ms.as_mut());
        moved.extend(state.person.deferred_until_ms.as_mut());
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
        let person = &mut self.state.person;
        person.approved_until_ms = person.approved_until_ms.filter(|until| now < *until);
        if person.deferred_until_ms.is_some_and(|until| until <= now) {
            person.deferred_until_ms = None;
            self.ask_if_ready(now);
        }
        self.state.fallback = self.state.fallback.take().filter(|fallback| now < fallback.until_ms);
        let is_stale = |offered_ms: i64| now - offered_ms >= UNOFFERED_KEPT_MS;
        if self
            .state
            .update
            .as_ref()
            .is_some_and(|update| !update.is_offered && !update.phase.is_begun() && is_stale(update.offered_ms))
        {
            self.state.update = None;
        }
        self.end_installing(now);
        self.tell_running(now);
    }

    /// The next deadline after `now`. Work that was due earlier has started, or waits for work that has.
    #[must_use]
    pub fn due_ms(&self, now: i64) -> i64 {
        let state = &self.state;
        let person = [state.person.approved_until_ms, state.person.deferred_until_ms];
        let waiting = (!state.events.is_empty()).then_some(state.report_due_ms);
        let running = self.tells_running().then(|| self.running_since_ms + self.rules.report_every_ms);
        let fetch = state.update.as_ref().filter(|update| update.phase == Phase::Fetching && update.is_offered);
        let due = person
            .into_iter()
            .flatten()
            .chain(waiting)
            .chain(running)
            .chain(fetch.map(|update| update.fetch_due_ms))
            .chain(state.fallback.as_ref().map(|fallback| fallback.until_ms))
            .chain(self.installing_due_ms())
            .chain(self.wanted().into_iter().map(|wanted| wanted.due_ms))
            .chain([state.asking.due_ms]);
        due.filter(|due| *due > now).min().unwrap_or(i64::MAX)
    }

    /// Applies the user's choices that changed since the last call.
    pub fn heed(&mut self, wishes: &Wishes, now: i64) {
        let heeded = std::mem::replace(&mut self.state.person.heeded, wishes.clone());
        if heeded == *wishes {
            return;
        }
        let person = &mut self.state.person;
        if wishes.deferred_at_ms != heeded.deferred_at_ms {
            person.deferred_until_ms = wishes.deferred_at_ms.map(|_| now.saturating_add(wishes.deferred_for_ms));
        }
        if wishes.approved_at_ms.is_some() && wishes.approved_at_ms != heeded.approved_at_ms {
            person.approved_until_ms = Some(now + APPROVAL_MS);
            person.deferred_until_ms = None;
            self.state.refused.clear();
            self.state.asking.due_ms = now;
            if let Some(update) = &mut self.state.update {
                update.fetch_due_ms = now;
            }
        }
        if wishes.is_opted_out != heeded.is_opted_out {
            if let Some(update) = &mut self.state.update {
                update.told.retain(|told| told != "OPTED_OUT");
            }
            self.ask_if_ready(now);
        }
        self.tell_deferred(now);
        if wishes.confirmed_at_ms.is_some() && wishes.confirmed_at_ms != heeded.confirmed_at_ms {
            self.confirmed(now);
        }
    }

    /// Records the last error, for `status`.
    pub fn trouble(&mut self, code: &str, message: &str, now: i64) {
        self.state.trouble = Some(trouble(code, message, now));
    }

    /// Blocks a release that failed on this device.
    fn refuse(&mut self, target: &Target, code: &str, message: &str, now: i64) {
        let refused = &mut self.state.refused;
        let Some(key) = target.key() else { return };
        refused.insert(key.to_owned(), trouble(code, message, now));
        if refused.len() > crate::limits::REFUSED_MAX {
            let oldest = refused.iter().min_by_key(|(_, trouble)| trouble.at_ms).map(|(key, _)| key.clone());
            refused.retain(|key, _| Some(key) != oldest.as_ref());
        }
    }

    /// Schedules an immediate check if a downloaded release needs only that.
    fn ask_if_ready(&mut self, now: i64) {
        if self.state.update.as_ref().is_some_and(|update| update.phase == Phase::Ready) && self.may_install() {
            self.state.asking.due_ms = now;
        }
    }
}

impl Phase {
    /// Whether installation has started. From then on, check responses do not affect the update.
    #[must_use]
    pub fn is_begun(&self) -> bool {
        match self {
            Self::Fetching | Self::Ready => false,
            Self::Trying { .. } | Self::Installing { .. } | Self::Confirming { .. } => true,
        }
    }
}

fn trouble(code: &str, message: &str, now: i64) -> Trouble {
    Trouble { code: code.to_owned(), message: crate::text::for_event(message), at_ms: now }
}
