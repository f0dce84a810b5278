//! Reconciles: compares the processes that run with those that should, and returns the next step.
//!
//! A step that changes the software is saved before it is taken, so that the next agent finds it. While the state cannot be saved,
//! no such step begins, and the confirmed version runs.

use super::{Exit, ExitStatus, Machine, Wanted};
use crate::limits::INSTALL_STARTS_MAX;
use crate::messages::Kind;
use crate::state::Phase;

/// What an agent finds on the machine when it starts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Observed {
    /// The boot id, if known.
    pub boot: Option<String>,
    /// Digests of the payloads that still run, and are adopted.
    pub running: Vec<String>,
    /// Whether the last install command has declared its work complete before it was interrupted.
    pub is_install_complete: bool,
}

/// The child processes of an agent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Children {
    /// Digests of the payloads that run.
    pub running: Vec<String>,
    /// Whether a payload is in its grace period.
    pub is_stopping: bool,
    /// Whether the install command runs.
    pub is_installing: bool,
}

/// What the agent does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Stop the payload with this digest, and then call [`Machine::stopped`].
    Stop(String),
    /// Stop the payload with this digest, whose failure is already recorded.
    StopFailed(String),
    /// Call [`Machine::starting`], save, and start the payload if [`Machine::may_start`].
    Start(Wanted),
    /// Call [`Machine::hook_starting`], save, and run the install command if [`Machine::may_run_hook`].
    Install,
}

impl Machine {
    /// The next step toward the desired state; `None` if there is nothing to do until an event or a deadline.
    #[must_use]
    pub fn next_step(&self, children: &Children, now: i64) -> Option<Step> {
        let wanted = self.wanted();
        let stop = children.running.iter().find_map(|sha256| match wanted.iter().find(|wanted| wanted.sha256 == *sha256) {
            None => Some(Step::Stop(sha256.clone())),
            Some(wanted) => (!wanted.is_up).then(|| Step::StopFailed(sha256.clone())),
        });
        if stop.is_some() || children.is_stopping {
            return stop;
        }
        let start = wanted.into_iter().find(|wanted| wanted.due_ms <= now && !children.running.contains(&wanted.sha256));
        let is_install_due = self.hook().is_some() && self.is_writable && !children.is_installing;
        start.map(Step::Start).or(is_install_due.then_some(Step::Install))
    }

    /// Whether the last attempt to save the state succeeded. If not, nothing is downloaded, sent or removed.
    #[must_use]
    pub fn is_writable(&self) -> bool {
        self.is_writable
    }

    /// The state was saved.
    pub fn save_succeeded(&mut self) {
        (self.is_writable, self.is_trial_saved) = (true, true);
    }

    /// Whether a trial continues even if the state cannot be saved: it has no way back, and may have run.
    fn is_trial_final(&self) -> bool {
        self.is_trial_saved && self.has_no_way_back()
    }

    /// The state cannot be saved. A trial that is not running gives way to the confirmed version, until a check offers it again.
    pub fn save_failed(&mut self) {
        self.is_writable = false;
        if !self.is_trial_final()
            && let Some(update) = &mut self.state.update
            && matches!(update.phase, Phase::Trying { run, .. } if !run.is_up)
        {
            update.phase = Phase::Ready;
            self.is_trial_alone = false;
        }
    }

    /// Completes [`Step::Start`]. A trial whose start was not saved is taken back: a crash of the device would go uncounted.
    pub fn may_start(&mut self, sha256: &str, now: i64) -> bool {
        let may_start = self.is_writable || !self.is_trial(sha256) || self.is_trial_final();
        if !may_start {
            self.stopped(sha256, now);
            self.save_failed();
        }
        may_start
    }

    /// Completes [`Step::Install`]. An attempt that was not saved is taken back.
    pub fn may_run_hook(&mut self) -> bool {
        if !self.is_writable
            && let Some(Phase::Installing { starts, .. }) = self.state.update.as_mut().map(|update| &mut update.phase)
        {
            *starts = starts.saturating_sub(1);
        }
        self.is_writable
    }

    /// Resumes the step that was in progress. An interrupted install command runs again, also after a reboot.
    pub(super) fn resume(&mut self, observed: &Observed, now: i64) {
        match self.hook().map(|update| &update.phase) {
            Some(Phase::Installing { starts: 1.., .. }) if observed.is_install_complete => self.await_confirmation(now),
            Some(Phase::Installing { starts: INSTALL_STARTS_MAX.., .. }) => {
                self.abort_update("INTERRUPTED", "the agent or the device went down during every installation attempt", now);
            }
            Some(_) | None => {}
        }
        if let Some(Phase::Confirming { until_ms, boot, has_rebooted }) =
            self.state.update.as_mut().map(|update| &mut update.phase)
        {
            // A device that was off for long still gets time for its health check.
            *until_ms = (now + self.rules.health_within_ms).max(*until_ms);
            if boot.is_some() && observed.boot.is_some() && *boot != observed.boot {
                *has_rebooted = true;
                self.report_once(Kind::Rebooting, "", "", now);
            }
        }
        self.confirm_if_unchecked(now);
        self.resume_payloads(&observed.running, now);
    }

    /// A new payload that was running and is gone may have brought the device down, so that counts as a crash.
    fn resume_payloads(&mut self, running: &[String], now: i64) {
        let exit = Exit { status: ExitStatus::Unknown, output: String::new() };
        // During a trial the confirmed version is not wanted, but the state may be from before it had stopped.
        let installed = self.state.installed.as_ref().and_then(|installed| installed.sha256.clone());
        for wanted in self.wanted().into_iter().filter(|wanted| !running.contains(&wanted.sha256)) {
            if wanted.is_up && (self.is_trial(&wanted.sha256) || self.state.fallback.is_some()) {
                self.exited(&wanted.sha256, &exit, now);
            }
            self.stopped(&wanted.sha256, now);
        }
        if let Some(sha256) = installed.filter(|sha256| self.is_service() && !running.contains(sha256)) {
            self.stopped(&sha256, now);
        }
    }
}
