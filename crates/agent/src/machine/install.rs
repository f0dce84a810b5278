//! Installation, health checks and rollback.

use super::{Machine, Mode, pause};
use crate::answer::{Kind, Target};
use crate::limits::INSTALL_STARTS_MAX;
use crate::state::{Fallback, Installed, Phase, Run, Update};

/// The exit code with which an install command requests a retry (`EX_TEMPFAIL`).
const NOT_NOW: i32 = 75;

/// A payload that should run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wanted {
    /// Its release.
    pub target: Target,
    /// Digest of its file.
    pub sha256: String,
    /// When to start it, if it is not running.
    pub due_ms: i64,
}

/// The result of a child process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exit {
    /// Its exit status.
    pub how: Ending,
    /// The tail of its output.
    pub output: String,
}

/// How a child process terminated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    /// It exited with this code.
    Code(i32),
    /// It was killed by this signal.
    Signal(i32),
    /// It could not be started at all.
    NotStarted,
    /// The agent or the device went down unexpectedly while it ran.
    Unknown,
}

impl Exit {
    /// The code for install events.
    fn code(&self) -> &'static str {
        match self.how {
            Ending::NotStarted => "EXEC_FAILED",
            Ending::Code(_) | Ending::Signal(_) => "CRASHED",
            Ending::Unknown => "INTERRUPTED",
        }
    }

    fn message(&self) -> String {
        let how = match self.how {
            Ending::Code(code) => format!("exit code {code}"),
            Ending::Signal(signal) => format!("signal {signal}"),
            Ending::NotStarted => "not started".to_owned(),
            Ending::Unknown => "the agent or the machine ended while it ran".to_owned(),
        };
        if self.output.is_empty() { how } else { format!("{how}: {}", self.output) }
    }
}

/// The health check that an update must pass.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Proof {
    /// Of the payload with this digest and start time.
    Payload(String, i64),
    /// Of the software that the install command installed.
    Installation(String),
}

impl Machine {
    /// Whether the payload is run by the agent.
    #[must_use]
    pub fn is_service(&self) -> bool {
        matches!(self.rules.mode, Mode::Service { .. })
    }

    /// The payloads that should run. Others are to be stopped first.
    #[must_use]
    pub fn wanted(&self) -> Vec<Wanted> {
        let Mode::Service { is_beside } = self.rules.mode else { return Vec::new() };
        let trial = self.state.update.as_ref().and_then(|update| match &update.phase {
            Phase::Trying { run, .. } => {
                Some(Wanted { target: update.target.clone(), sha256: update.artifact.sha256.clone(), due_ms: run.due_ms })
            }
            Phase::Fetching | Phase::Ready | Phase::Installing { .. } | Phase::Confirming { .. } => None,
        });
        let steady = self.state.installed.as_ref().filter(|_| trial.is_none() || is_beside).and_then(|installed| {
            let sha256 = installed.sha256.clone()?;
            Some(Wanted { target: installed.target.clone(), sha256, due_ms: installed.run.due_ms })
        });
        steady.into_iter().chain(trial).collect()
    }

    /// The update that the install command has to be run for.
    #[must_use]
    pub fn hook(&self) -> Option<&Update> {
        self.state.update.as_ref().filter(|update| matches!(update.phase, Phase::Installing { .. }))
    }

    /// The health check that should be running.
    #[must_use]
    pub fn proof(&self) -> Option<Proof> {
        let update = self.state.update.as_ref()?;
        let awaits_reboot = self.rules.mode == Mode::Hook { awaits_reboot: true };
        match &update.phase {
            Phase::Trying { run, .. } if run.is_up => Some(Proof::Payload(update.artifact.sha256.clone(), run.since_ms)),
            Phase::Confirming { has_rebooted, .. } if *has_rebooted || !awaits_reboot => {
                Some(Proof::Installation(update.artifact.sha256.clone()))
            }
            Phase::Fetching | Phase::Ready | Phase::Trying { .. } | Phase::Installing { .. } | Phase::Confirming { .. } => None,
        }
    }

    /// Starts to install the downloaded update.
    pub(super) fn install(&mut self, now: i64) {
        self.tell_once(Kind::Installing, "", "", now);
        let Some(update) = &mut self.state.update else { return };
        let running = self.state.installed.as_ref().and_then(|installed| installed.sha256.as_ref());
        match self.rules.mode {
            // Another release of the same file needs no restart.
            Mode::Service { .. } if running == Some(&update.artifact.sha256) => self.succeed(now),
            Mode::Service { .. } => {
                update.phase = Phase::Trying { run: Run { due_ms: now, ..Run::default() }, until_ms: None };
            }
            Mode::Hook { .. } => update.phase = Phase::Installing { starts: 0, boot: None, is_stopped: false },
        }
    }

    fn run_of(&mut self, sha256: &str) -> Option<&mut Run> {
        let trial = self.state.update.as_mut().filter(|update| update.artifact.sha256 == sha256);
        if let Some(Phase::Trying { run, .. }) = trial.map(|update| &mut update.phase) {
            return Some(run);
        }
        let installed = self.state.installed.as_mut().filter(|installed| installed.sha256.as_deref() == Some(sha256));
        installed.map(|installed| &mut installed.run)
    }

    /// Whether a payload runs, as far as is known.
    #[cfg(test)]
    pub(super) fn run_of_is_up(&mut self, sha256: &str) -> bool {
        self.run_of(sha256).is_some_and(|run| run.is_up)
    }

    fn is_trial(&self, sha256: &str) -> bool {
        self.state
            .update
            .as_ref()
            .is_some_and(|update| update.artifact.sha256 == sha256 && matches!(update.phase, Phase::Trying { .. }))
    }

    /// A payload is about to be started.
    pub fn starting(&mut self, sha256: &str, now: i64) {
        let health_within_ms = self.rules.health_within_ms;
        if let Some(run) = self.run_of(sha256) {
            (run.is_up, run.since_ms) = (true, now);
        }
        if let Some(Phase::Trying { until_ms, run }) = self.state.update.as_mut().map(|update| &mut update.phase)
            && run.is_up
        {
            until_ms.get_or_insert(now + health_within_ms);
        }
    }

    /// The agent stopped a payload on purpose.
    pub fn stopped(&mut self, sha256: &str, now: i64) {
        if let Some(run) = self.run_of(sha256) {
            *run = Run { is_up: false, due_ms: now, ..*run };
        }
    }

    /// A payload exited unexpectedly.
    pub fn ended(&mut self, sha256: &str, exit: &Exit, now: i64) {
        let (first, longest) = (self.rules.restart_ms, self.rules.restart_ms_max);
        let is_trial = self.is_trial(sha256);
        let Some(run) = self.run_of(sha256) else { return };
        // A long run resets the crash count.
        let streak = if run.is_up && now - run.since_ms >= longest { 0 } else { run.crashes };
        let crashes = streak.saturating_add(1);
        *run = Run { is_up: false, crashes, due_ms: now + pause(first, longest, crashes, 0), ..*run };
        let is_streak = crashes >= self.rules.crashes_max;
        let is_hopeless = is_streak || exit.how == Ending::NotStarted;
        match (is_trial, self.state.fallback.is_some()) {
            (true, _) if is_hopeless => self.give_up(exit.code(), &exit.message(), now),
            (false, true) if is_hopeless => self.give_back(exit.code(), &exit.message(), now),
            (false, false) => self.ended_in_daily_use(exit, crashes, is_streak, now),
            (true, _) | (false, true) => {}
        }
    }

    /// After probation a payload is restarted indefinitely. If its file is corrupt or missing, it is downloaded again.
    fn ended_in_daily_use(&mut self, exit: &Exit, crashes: u32, is_streak: bool, now: i64) {
        let Some(target) = self.state.installed.as_ref().map(|installed| installed.target.clone()) else { return };
        if crashes == 1 {
            self.tell(Kind::Crashed, &target, exit.code(), &exit.message(), now);
            self.trouble(exit.code(), &exit.message(), now);
        }
        if is_streak && exit.how == Ending::NotStarted {
            self.state.installed = None;
            self.state.asking.due_ms = now;
        }
    }

    /// Records the output of the payload on trial, which may explain a health timeout.
    pub fn says(&mut self, output: String) {
        self.last_words = output;
    }

    /// A health check passed.
    pub fn proved(&mut self, proof: &Proof, now: i64) {
        if self.proof().as_ref() == Some(proof) {
            self.succeed(now);
        }
    }

    /// The user or a local script confirmed the installation.
    pub(super) fn confirmed(&mut self, now: i64) {
        if self.state.update.as_ref().is_some_and(|update| matches!(update.phase, Phase::Confirming { .. })) {
            self.succeed(now);
        }
    }

    fn succeed(&mut self, now: i64) {
        self.tell_once(Kind::Succeeded, "", "", now);
        let Some(Update { target, artifact, phase, .. }) = self.state.update.take() else { return };
        let sha256 = Some(artifact.sha256);
        let old = self.state.installed.take();
        let is_same = old.as_ref().is_some_and(|old| old.sha256 == sha256);
        let run = match phase {
            Phase::Trying { run, .. } => run,
            Phase::Fetching | Phase::Ready | Phase::Installing { .. } | Phase::Confirming { .. } => {
                old.as_ref().filter(|_| is_same).map(|old| old.run).unwrap_or_default()
            }
        };
        self.state.installed = Some(Installed { target, sha256, run: Run { crashes: 0, ..run } });
        let can_return = self.is_service() && !is_same;
        self.state.fallback = old
            .filter(|old| can_return && old.sha256.is_some())
            .map(|old| Fallback { software: Installed { run: Run::default(), ..old }, until_ms: now + self.rules.probation_ms });
        self.state.person.approved_until_ms = None;
        self.state.trouble = None;
        self.state.asking.due_ms = self.state.asking.due_ms.min(now + self.rules.settle_ms);
        self.running_since_ms = now;
    }

    /// Aborts the installation. The previous version restarts if it was stopped.
    fn give_up(&mut self, code: &str, message: &str, now: i64) {
        let Some(update) = self.state.update.take_if(|update| update.phase.is_begun()) else { return };
        let was_started = matches!(update.phase, Phase::Trying { until_ms: Some(_), .. });
        let is_back = was_started && self.state.installed.is_some();
        self.went_wrong(&update.target, is_back, code, message, now);
    }

    /// Rolls a version on probation back to the last good one.
    fn give_back(&mut self, code: &str, message: &str, now: i64) {
        let Some(fallback) = self.state.fallback.take() else { return };
        if let Some(given_up) = self.state.installed.replace(fallback.software) {
            self.went_wrong(&given_up.target, true, code, message, now);
        }
    }

    /// Reports a failed release and blocks it.
    fn went_wrong(&mut self, target: &Target, is_back: bool, code: &str, message: &str, now: i64) {
        if let Some(installed) = &mut self.state.installed {
            installed.run = Run { crashes: 0, due_ms: now, ..installed.run };
        }
        self.tell(Kind::Failed, target, code, message, now);
        if is_back {
            self.tell(Kind::RolledBackLocally, target, code, "", now);
        }
        self.trouble(code, &format!("{}: {message}", target.name()), now);
        self.refuse(target, code, message, now);
        self.state.person.approved_until_ms = None;
        self.running_since_ms = now;
    }

    /// The install command is about to be run.
    pub fn hook_starting(&mut self, in_boot: Option<&str>) {
        if let Some(Phase::Installing { starts, boot, is_stopped }) = self.state.update.as_mut().map(|update| &mut update.phase) {
            *starts += 1;
            *boot = in_boot.map(str::to_owned);
            *is_stopped = false;
        }
    }

    /// The install command exited.
    pub fn hook_ended(&mut self, exit: &Exit, now: i64) {
        let Some(update) = self.state.update.as_mut() else { return };
        let Phase::Installing { boot, .. } = &update.phase else { return };
        match exit.how {
            Ending::Code(0) => {
                let until_ms = now + self.rules.confirm_within_ms;
                update.phase = Phase::Confirming { until_ms, boot: boot.clone(), has_rebooted: false };
                if self.rules.mode == (Mode::Hook { awaits_reboot: true }) {
                    self.tell_once(Kind::Rebooting, "", "", now);
                }
            }
            Ending::Code(NOT_NOW) => {
                update.phase = Phase::Ready;
                self.state.asking.due_ms = now + self.rules.restart_ms_max;
                self.tell_once(Kind::Deferred, "INSTALLER_BUSY", &exit.output, now);
            }
            Ending::NotStarted => self.give_up(exit.code(), &exit.message(), now),
            Ending::Code(_) | Ending::Signal(_) | Ending::Unknown => self.give_up("INSTALL_FAILED", &exit.message(), now),
        }
    }

    /// The install command was stopped because the agent shuts down.
    pub fn hook_stopped(&mut self) {
        if let Some(Phase::Installing { is_stopped, .. }) = self.state.update.as_mut().map(|update| &mut update.phase) {
            *is_stopped = true;
        }
    }

    pub(super) fn installing_due_ms(&self) -> Option<i64> {
        match &self.state.update.as_ref()?.phase {
            Phase::Trying { until_ms, .. } => *until_ms,
            Phase::Confirming { until_ms, .. } => Some(*until_ms),
            Phase::Fetching | Phase::Ready | Phase::Installing { .. } => None,
        }
    }

    /// Aborts an installation whose health or confirmation deadline has passed.
    pub(super) fn end_installing(&mut self, now: i64) {
        if self.installing_due_ms().is_none_or(|until| now < until) {
            return;
        }
        if self.is_service() {
            let last_words = std::mem::take(&mut self.last_words);
            let colon = if last_words.is_empty() { "" } else { ": " };
            self.give_up("UNHEALTHY", &format!("it did not become healthy in time{colon}{last_words}"), now);
        } else {
            self.give_up("NOT_CONFIRMED", "nobody confirmed in time that it works", now);
        }
    }

    /// Resumes an installation after a restart.
    pub(super) fn resume(&mut self, boot: Option<&str>, now: i64) {
        let is_another = |begun: &Option<String>| begun.as_deref().is_some_and(|begun| boot.is_some_and(|boot| boot != begun));
        let until_ms = now + self.rules.confirm_within_ms;
        let soonest_ms = now + self.rules.health_within_ms;
        let Some(update) = &mut self.state.update else { return self.resume_payloads(now) };
        // A device that was off for long still gets time for its health check.
        if let Phase::Confirming { until_ms, .. } = &mut update.phase {
            *until_ms = soonest_ms.max(*until_ms);
        }
        match &mut update.phase {
            Phase::Installing { boot: begun, is_stopped: true, .. } if is_another(begun) => {
                update.phase = Phase::Confirming { until_ms, boot: begun.clone(), has_rebooted: true };
                self.tell_once(Kind::Rebooting, "", "", now);
            }
            Phase::Installing { starts, .. } if *starts >= INSTALL_STARTS_MAX => {
                self.give_up("INTERRUPTED", "the agent or the machine ended each time while it was installed", now);
            }
            Phase::Confirming { boot: begun, has_rebooted, .. } if is_another(begun) => {
                *has_rebooted = true;
                self.tell_once(Kind::Rebooting, "", "", now);
            }
            Phase::Fetching | Phase::Ready | Phase::Trying { .. } | Phase::Installing { .. } | Phase::Confirming { .. } => {}
        }
        self.resume_payloads(now);
    }

    /// A new payload that was running when the agent or device went down may be the cause, so that counts as a crash.
    fn resume_payloads(&mut self, now: i64) {
        let exit = Exit { how: Ending::Unknown, output: String::new() };
        for wanted in self.wanted() {
            let is_new = self.is_trial(&wanted.sha256) || self.state.fallback.is_some();
            let was_up = self.run_of(&wanted.sha256).is_some_and(|run| run.is_up);
            if is_new && was_up {
                self.ended(&wanted.sha256, &exit, now);
            }
            if let Some(run) = self.run_of(&wanted.sha256) {
                *run = Run { is_up: false, due_ms: now, ..*run };
            }
        }
        // An interrupted trial gets its full time again.
        if let Some(Phase::Trying { until_ms, .. }) = self.state.update.as_mut().map(|update| &mut update.phase) {
            *until_ms = None;
        }
    }
}
