//! Schedules health probes and acts on their results.
//!
//! A process has a start-up allowance, which only a probe that starts at or after its deadline can end. Once it has passed, it is
//! probed at an interval, and is unhealthy when probes have failed for two intervals. Only the verdict is stored: after a restart
//! of the agent, probing begins again.

use std::time::Duration;

use super::{Exit, ExitStatus, Machine, Mode};
use crate::limits::{
    BESIDE_ALONE_MS, BESIDE_OVERLAP_MS, BESIDE_PROBE_TIMEOUT, PROBE_RETRY_MS_MAX, PROBE_RETRY_MS_MIN, UNHEALTHY_INTERVALS,
};
use crate::messages::Target;
use crate::state::{Fault, Installed, Phase};

/// What is probed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Probe {
    /// Its release.
    pub target: Target,
    /// Digest of its file.
    pub sha256: String,
    /// The start of its process, which tells restarts apart; 0 in hook mode.
    since_ms: i64,
    /// Whether the old version runs too, and could respond in its place.
    is_beside_old: bool,
}

/// The probes of one [`Probe`] so far.
#[derive(Debug)]
pub(super) struct Probing {
    probe: Probe,
    /// When these probes began.
    began_ms: i64,
    /// When the next probe starts; `None` if there is none.
    due_ms: Option<i64>,
    /// When the first probe starts whose failure makes it unhealthy; `None` while it is healthy.
    deadline_ms: Option<i64>,
    has_passed: bool,
    has_failed: bool,
    /// Reports since it was last healthy, in hook mode.
    reports: u32,
}

impl Probing {
    /// Without a deadline, it begins as healthy.
    fn new(probe: Probe, began_ms: i64, due_ms: Option<i64>, deadline_ms: Option<i64>) -> Self {
        Self { probe, began_ms, due_ms, deadline_ms, has_passed: deadline_ms.is_none(), has_failed: false, reports: 0 }
    }

    pub(super) fn instants(&mut self) -> impl Iterator<Item = &mut i64> {
        [&mut self.began_ms].into_iter().chain(&mut self.due_ms).chain(&mut self.deadline_ms)
    }
}

impl Machine {
    /// The software whose health counts now.
    #[must_use]
    pub fn probe(&self) -> Option<Probe> {
        let installed = self.state.installed.as_ref();
        let Some(update) = self.state.update.as_ref().filter(|update| update.phase.is_begun()) else {
            // After a failed install command, a probe would blame the confirmed release for its successor.
            let is_there =
                |installed: &&Installed| if self.is_service() { installed.run.is_up } else { self.state.leftover().is_none() };
            let installed = installed.filter(is_there)?;
            let (target, sha256) = (installed.target.clone(), installed.sha256.clone()?);
            return Some(Probe { target, sha256, since_ms: installed.run.since_ms, is_beside_old: false });
        };
        let is_beside = self.rules.mode == Mode::Service { is_beside: true };
        let is_beside_old = is_beside && installed.is_some_and(|installed| installed.run.is_up);
        let since_ms = match &update.phase {
            Phase::Trying { run, .. } if run.is_up && !(self.is_trial_alone && is_beside_old) => run.since_ms,
            Phase::Confirming { has_rebooted, .. }
                if *has_rebooted || self.rules.mode != (Mode::Hook { awaits_reboot: true }) =>
            {
                0
            }
            Phase::Fetching | Phase::Ready | Phase::Trying { .. } | Phase::Installing { .. } | Phase::Confirming { .. } => {
                return None;
            }
        };
        Some(Probe { target: update.target.clone(), sha256: update.artifact.sha256.clone(), since_ms, is_beside_old })
    }

    /// When [`Self::probe`] is to be probed next.
    #[must_use]
    pub fn probe_due_ms(&self) -> Option<i64> {
        self.probing.as_ref().filter(|probing| self.is_current(&probing.probe))?.due_ms
    }

    /// The time limit of the next probe. While the old version is stopped for it, a hung probe is an outage.
    #[must_use]
    pub fn probe_timeout(&self, configured: Duration) -> Duration {
        let enough = BESIDE_PROBE_TIMEOUT + Duration::from_millis(self.beside_probe_ms) * 2;
        if self.is_trial_alone { configured.min(enough) } else { configured }
    }

    /// Begins to probe a new process or installation.
    pub(super) fn track_health(&mut self, now: i64) {
        if self.probing.as_ref().is_some_and(|probing| self.is_current(&probing.probe)) {
            return;
        }
        self.probing = self.probe().map(|probe| {
            let is_update = self.is_updating();
            let began_ms = if self.is_service() { probe.since_ms } else { now };
            let due_ms = match self.rules.alive_ms {
                Some(alive_ms) => (is_update && self.is_service()).then_some(began_ms + alive_ms),
                None if is_update && self.has_failed_alone => Some(began_ms + self.rules.health_within_ms),
                // The old version would respond before the new one even listens.
                None if probe.is_beside_old => Some(began_ms + (self.rules.health_within_ms / 2).min(BESIDE_OVERLAP_MS)),
                None => (is_update || self.rules.health_every_ms > 0).then_some(now),
            };
            let allowance_ms = began_ms + self.rules.health_within_ms;
            let deadline_ms = match (is_update, self.is_service()) {
                // An installation has until its confirmation is due.
                (true, false) => i64::MAX,
                (true, true) => allowance_ms,
                // The process may have run for long, beside a version that has failed.
                (false, _) => allowance_ms.max(now + UNHEALTHY_INTERVALS * self.rules.health_every_ms),
            };
            Probing::new(probe, now, due_ms, Some(deadline_ms))
        });
    }

    /// A probe passed.
    pub fn probe_passed(&mut self, probe: &Probe, now: i64) {
        if !self.is_current(probe) {
            return;
        }
        if probe.is_beside_old && self.rules.alive_ms.is_none() {
            self.beside_probe_ms = u64::try_from(now - self.probe_due_ms().unwrap_or(now)).unwrap_or(0);
            self.is_trial_alone = true;
            return;
        }
        if self.is_updating() {
            self.succeed(now);
        }
        self.recovered();
        let every_ms = self.rules.health_every_ms;
        let due_ms = (every_ms > 0 && self.rules.alive_ms.is_none()).then_some(now + every_ms);
        self.probing = self.probe().map(|probe| Probing::new(probe, now, due_ms, None));
    }

    /// A probe that started at `started_ms` failed. `output` may explain why. Returns whether that makes it unhealthy.
    pub fn probe_failed(&mut self, probe: &Probe, started_ms: i64, output: &str, now: i64) -> bool {
        let (every_ms, is_current) = (self.rules.health_every_ms, self.is_current(probe));
        let Some(probing) = self.probing.as_mut().filter(|_| is_current) else { return false };
        probing.has_failed = true;
        let is_overdue = started_ms >= probing.began_ms + self.rules.health_within_ms;
        let deadline_ms = *probing.deadline_ms.get_or_insert(started_ms + UNHEALTHY_INTERVALS * every_ms);
        // A probe that hangs until its timeout has failed all that time.
        if (if probing.has_passed { now } else { started_ms }) < deadline_ms {
            if self.is_trial_alone && now >= probing.began_ms + BESIDE_ALONE_MS {
                // It is broken or still starting. The old version serves until that is decided.
                (self.is_trial_alone, self.has_failed_alone, probing.due_ms) = (false, true, Some(deadline_ms));
                return false;
            }
            // A starting process is probed often at first, so that a quick one is not kept waiting.
            let while_starting = ((now - probing.began_ms) / 2).clamp(PROBE_RETRY_MS_MIN, PROBE_RETRY_MS_MAX);
            probing.due_ms = Some((now + if probing.has_passed { every_ms } else { while_starting }).min(deadline_ms));
            // An installation keeps its time to be confirmed, but the cluster learns that it is failing.
            if is_overdue && !self.is_service() && self.is_updating() && self.state.unhealthy.is_none() {
                self.mark_unhealthy(&probe.target, Fault::Installation);
                self.check_by(now);
            }
            return false;
        }
        probing.reports += 1;
        (probing.due_ms, probing.deadline_ms, probing.has_passed) = (Some(now + every_ms), None, true);
        let is_reported = probing.reports <= self.rules.crashes_max;
        let exit = Exit { status: ExitStatus::Unhealthy, output: output.to_owned() };
        if self.is_trial(&probe.sha256) {
            self.abort_update("UNHEALTHY", &exit.message(), now);
        } else if self.is_service() {
            self.exited(&probe.sha256, &exit, now);
        } else if is_reported {
            self.installed_failed();
            self.report_crash(&exit, now);
            self.record_error("UNHEALTHY", &exit.message(), now);
        }
        true
    }

    /// Whether the update has failed a probe. Without probes, whether nobody has confirmed it within the start-up allowance.
    pub(super) fn is_failing_probes(&self, now: i64) -> bool {
        let is_unconfirmed =
            |probing: &Probing| self.rules.alive_ms.is_some() && now >= probing.began_ms + self.rules.health_within_ms;
        let current = self.probing.as_ref().filter(|probing| self.is_current(&probing.probe));
        current.is_some_and(|probing| probing.has_failed || (!self.is_service() && is_unconfirmed(probing)))
    }

    fn is_current(&self, probe: &Probe) -> bool {
        self.probe().as_ref() == Some(probe)
    }

    fn is_updating(&self) -> bool {
        self.state.update.as_ref().is_some_and(|update| update.phase.is_begun())
    }
}
