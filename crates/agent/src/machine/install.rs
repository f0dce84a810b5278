//! Installation, supervision and rollback.

use super::{Machine, Mode, backoff_ms};
use crate::messages::{Kind, Target};
use crate::state::{Fallback, Fault, Installed, Instruction, Phase, Run, Update};

/// The exit code with which an install command requests a retry (`EX_TEMPFAIL`).
const EX_TEMPFAIL: i32 = 75;

/// A payload that should run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wanted {
    /// Its release.
    pub target: Target,
    /// Digest of its file.
    pub sha256: String,
    /// Whether it counts as running. A process that remains although it does not has failed its health check.
    pub is_up: bool,
    /// When to start it, if it is not running.
    pub due_ms: i64,
}

/// The result of a child process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exit {
    /// Its exit status.
    pub status: ExitStatus,
    /// The tail of its output.
    pub output: String,
}

/// How a child process terminated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExitStatus {
    /// It exited with this code.
    Code(i32),
    /// It was killed by this signal.
    Signal(i32),
    /// It could not be started at all.
    NotStarted,
    /// It had detached as a daemon or was adopted, so its status is not known.
    DaemonExited,
    /// It failed its health check.
    Unhealthy,
    /// It was stopped at its time limit.
    TimedOut,
    /// The agent or the device went down unexpectedly while it ran.
    Unknown,
}

impl Exit {
    /// The code for install events.
    fn code(&self) -> &'static str {
        match self.status {
            ExitStatus::NotStarted => "EXEC_FAILED",
            ExitStatus::Code(_) | ExitStatus::Signal(_) | ExitStatus::DaemonExited => "CRASHED",
            ExitStatus::Unhealthy => "UNHEALTHY",
            ExitStatus::TimedOut => "INSTALL_TIMEOUT",
            ExitStatus::Unknown => "INTERRUPTED",
        }
    }

    /// The status and the output.
    #[must_use]
    pub fn message(&self) -> String {
        let status = match self.status {
            ExitStatus::Code(code) => format!("exit code {code}"),
            ExitStatus::Signal(signal) => format!("signal {signal}"),
            ExitStatus::NotStarted => "not started".to_owned(),
            ExitStatus::DaemonExited => "the process exited".to_owned(),
            ExitStatus::Unhealthy => "health check failed".to_owned(),
            ExitStatus::TimedOut => "timed out".to_owned(),
            ExitStatus::Unknown => "the agent or the device went down while it was running".to_owned(),
        };
        if self.output.is_empty() { status } else { format!("{status}: {}", self.output) }
    }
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
        let wanted = |target: &Target, sha256: &String, run: &Run| Wanted {
            target: target.clone(),
            sha256: sha256.clone(),
            is_up: run.is_up,
            due_ms: run.due_ms,
        };
        let trial = self.state.update.as_ref().and_then(|update| match &update.phase {
            Phase::Trying { run, .. } => Some(wanted(&update.target, &update.artifact.sha256, run)),
            Phase::Fetching | Phase::Ready | Phase::Installing { .. } | Phase::Confirming { .. } => None,
        });
        let is_beside = is_beside && !self.is_trial_alone && !self.has_no_way_back();
        let steady = self.state.installed.as_ref().filter(|_| trial.is_none() || is_beside);
        let steady = steady.and_then(|installed| Some(wanted(&installed.target, installed.sha256.as_ref()?, &installed.run)));
        steady.into_iter().chain(trial).collect()
    }

    /// Whether a version is on trial after which the installed one must not run.
    pub(super) fn has_no_way_back(&self) -> bool {
        self.state.update.as_ref().is_some_and(|update| update.no_rollback && matches!(update.phase, Phase::Trying { .. }))
    }

    /// The update that the install command has to be run for.
    #[must_use]
    pub fn hook(&self) -> Option<&Update> {
        self.state.update.as_ref().filter(|update| matches!(update.phase, Phase::Installing { .. }))
    }

    /// Starts to install the downloaded update.
    pub(super) fn install(&mut self, now: i64) {
        self.report_once(Kind::Installing, "", "", now);
        (self.is_trial_alone, self.has_failed_alone, self.is_trial_saved) = (false, false, false);
        let Some(update) = &mut self.state.update else { return };
        let running = self.state.installed.as_ref().and_then(|installed| installed.sha256.as_ref());
        match self.rules.mode {
            // Another release of the same file needs no restart.
            Mode::Service { .. } if running == Some(&update.artifact.sha256) => self.succeed(now),
            Mode::Service { .. } => {
                update.phase = Phase::Trying { run: Run { due_ms: now, ..Run::default() }, until_ms: None };
            }
            Mode::Hook { .. } => update.phase = Phase::Installing { starts: 0, boot: None },
        }
    }

    pub(super) fn run_of(&mut self, sha256: &str) -> Option<&mut Run> {
        let trial = self.state.update.as_mut().filter(|update| update.artifact.sha256 == sha256);
        if let Some(Phase::Trying { run, .. }) = trial.map(|update| &mut update.phase) {
            return Some(run);
        }
        let installed = self.state.installed.as_mut().filter(|installed| installed.sha256.as_deref() == Some(sha256));
        installed.map(|installed| &mut installed.run)
    }

    pub(super) fn is_trial(&self, sha256: &str) -> bool {
        self.state
            .update
            .as_ref()
            .is_some_and(|update| update.artifact.sha256 == sha256 && matches!(update.phase, Phase::Trying { .. }))
    }

    /// A payload is about to be started.
    pub fn starting(&mut self, sha256: &str, now: i64) {
        if let Some(run) = self.run_of(sha256) {
            (run.is_up, run.since_ms) = (true, now);
        }
        if self.is_trial(sha256)
            && let Some(Phase::Trying { until_ms, .. }) = self.state.update.as_mut().map(|update| &mut update.phase)
        {
            *until_ms = Some(now + self.rules.health_within_ms);
        }
        self.track_health(now);
    }

    /// The agent stopped a payload on purpose.
    pub fn stopped(&mut self, sha256: &str, now: i64) {
        if let Some(run) = self.run_of(sha256) {
            *run = Run { is_up: false, due_ms: now, ..*run };
        }
        self.track_health(now);
    }

    /// A payload exited unexpectedly, or has failed its health check.
    pub fn exited(&mut self, sha256: &str, exit: &Exit, now: i64) {
        let (first, longest) = (self.rules.restart_ms, self.rules.restart_ms_max);
        let is_trial = self.is_trial(sha256);
        self.is_trial_alone &= !is_trial;
        let Some(run) = self.run_of(sha256) else { return };
        // A long run resets the crash count, unless the payload has never been healthy.
        let streak = if !is_trial && run.is_up && now - run.since_ms >= longest { 0 } else { run.crashes };
        let crashes = streak.saturating_add(1);
        *run = Run { is_up: false, crashes, due_ms: now + backoff_ms(first, longest, crashes, 0), ..*run };
        let is_streak = crashes >= self.rules.crashes_max;
        let is_fatal = is_streak || exit.status == ExitStatus::NotStarted;
        // A gate needs more than one report to count the device as failed. A crash after a recovery is news, whatever came before.
        let is_reported = crashes <= self.rules.crashes_max || self.state.unhealthy.is_none();
        if !is_trial && exit.status != ExitStatus::Unknown {
            self.installed_failed();
        }
        match (is_trial, self.state.fallback.is_some()) {
            (true, _) if is_fatal => self.abort_update(exit.code(), &exit.message(), now),
            (false, true) if is_fatal => self.roll_back(exit.code(), &exit.message(), now),
            (false, false) => {
                if is_reported {
                    self.report_crash(exit, now);
                    self.record_error(exit.code(), &exit.message(), now);
                }
                self.exited_after_probation(exit, is_streak, now);
            }
            // Gates must not take the device for healthy until it gives up. An unknown status may be a mere power cut.
            (false, true) if exit.status != ExitStatus::Unknown => self.report_crash(exit, now),
            (true, _) | (false, true) => {}
        }
    }

    /// The confirmed version has exited, or failed its health check.
    pub(super) fn installed_failed(&mut self) {
        if let Some(target) = self.state.installed.as_ref().map(|installed| installed.target.clone()) {
            self.mark_unhealthy(&target, Fault::Runtime);
        }
    }

    pub(super) fn report_crash(&mut self, exit: &Exit, now: i64) {
        if let Some(target) = self.state.installed.as_ref().map(|installed| installed.target.clone()) {
            self.report(Kind::Crashed, &target, exit.code(), &exit.message(), now);
            self.check_by(now + self.rules.settle_ms);
        }
    }

    /// After probation a payload is restarted indefinitely. If its file is corrupt or missing, it is downloaded again.
    fn exited_after_probation(&mut self, exit: &Exit, is_streak: bool, now: i64) {
        if let Some(software) = self.built_in().filter(|_| is_streak) {
            // Without an agent, nothing supervises the services.
            if self.state.installed.as_ref().is_some_and(|installed| installed.sha256 != software.sha256) {
                self.state.fallback = Some(Fallback { software, until_ms: now, instruction: Instruction::Rollout });
                self.roll_back(exit.code(), &exit.message(), now);
            }
        } else if is_streak && exit.status == ExitStatus::NotStarted {
            self.state.installed = None;
            self.state.checks.due_ms = now;
        }
    }

    /// The user or a local script confirmed the installation.
    pub(super) fn confirmed(&mut self, now: i64) {
        if self.state.update.as_ref().is_some_and(|update| matches!(update.phase, Phase::Confirming { .. })) {
            self.succeed(now);
        }
    }

    pub(super) fn succeed(&mut self, now: i64) {
        self.report_once(Kind::Succeeded, "", "", now);
        self.is_trial_alone = false;
        let Some(Update { target, instruction, artifact, phase, no_rollback, .. }) = self.state.update.take() else { return };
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
        let can_return = self.is_service() && !is_same && !no_rollback;
        self.state.fallback = old.filter(|old| can_return && old.sha256.is_some()).map(|old| Fallback {
            software: Installed { run: Run::default(), ..old },
            until_ms: now + self.rules.probation_ms,
            instruction,
        });
        self.state.unhealthy = None;
        self.state.user.approved_until_ms = None;
        self.state.last_error = None;
        self.check_by(if self.is_attempt_outdated { now } else { now + self.rules.settle_ms });
    }

    /// The install command is about to be run.
    pub fn hook_starting(&mut self, in_boot: Option<&str>) {
        if let Some(Phase::Installing { starts, boot }) = self.state.update.as_mut().map(|update| &mut update.phase) {
            *starts += 1;
            *boot = in_boot.map(str::to_owned);
        }
    }

    /// The install command exited.
    pub fn hook_exited(&mut self, exit: &Exit, now: i64) {
        let Some(update) = self.state.update.as_mut() else { return };
        let Phase::Installing { starts, .. } = &update.phase else { return };
        match exit.status {
            ExitStatus::Code(0) => {
                self.await_confirmation(now);
                self.confirm_if_unchecked(now);
            }
            ExitStatus::Code(EX_TEMPFAIL) => {
                // An earlier attempt was interrupted, and the release may be withdrawn before the next.
                let partly_installed = (*starts > 1).then(|| update.target.clone());
                update.phase = Phase::Ready;
                partly_installed.iter().for_each(|target| self.mark_unhealthy(target, Fault::Installation));
                self.state.checks.due_ms = now + self.rules.restart_ms_max;
                self.report_once(Kind::Deferred, "INSTALLER_BUSY", &exit.output, now);
            }
            ExitStatus::NotStarted | ExitStatus::TimedOut => self.abort_update(exit.code(), &exit.message(), now),
            ExitStatus::Code(_)
            | ExitStatus::Signal(_)
            | ExitStatus::DaemonExited
            | ExitStatus::Unhealthy
            | ExitStatus::Unknown => self.abort_update("INSTALL_FAILED", &exit.message(), now),
        }
    }

    /// The install command has done its work.
    pub(super) fn await_confirmation(&mut self, now: i64) {
        let Some(update) = self.state.update.as_mut() else { return };
        let Phase::Installing { boot, .. } = &update.phase else { return };
        update.phase =
            Phase::Confirming { until_ms: now + self.rules.confirm_within_ms, boot: boot.clone(), has_rebooted: false };
        if self.rules.mode == (Mode::Hook { awaits_reboot: true }) {
            self.report_once(Kind::Rebooting, "", "", now);
        }
    }

    /// Without a probe or a reboot, the command's exit code is the verdict.
    pub(super) fn confirm_if_unchecked(&mut self, now: i64) {
        let is_unchecked = self.rules.mode == (Mode::Hook { awaits_reboot: false }) && self.rules.alive_ms.is_some();
        let phase = self.state.update.as_ref().map(|update| &update.phase);
        if is_unchecked && matches!(phase, Some(Phase::Confirming { has_rebooted: false, .. })) {
            self.succeed(now);
        }
    }

    pub(super) fn confirmation_due_ms(&self) -> Option<i64> {
        match &self.state.update.as_ref()?.phase {
            Phase::Confirming { until_ms, .. } => Some(*until_ms),
            Phase::Fetching | Phase::Ready | Phase::Trying { .. } | Phase::Installing { .. } => None,
        }
    }

    /// Aborts an installation whose confirmation deadline has passed.
    pub(super) fn expire_confirmation(&mut self, now: i64) {
        if self.confirmation_due_ms().is_some_and(|until| until <= now) {
            self.abort_update("NOT_CONFIRMED", "the installation was not confirmed in time", now);
        }
    }
}
