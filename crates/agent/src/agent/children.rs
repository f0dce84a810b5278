//! The event loop's child processes: payloads, the install command and health probes.

use std::ffi::OsString;
use std::future::pending;
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::future::select_all;
use tokio::time::Instant;

use super::{Agent, RunningProbe};
use crate::health;
use crate::machine::{Exit, ExitStatus, Wanted};
use crate::messages::Target;
use crate::process::{ChildSpec, Running, Scope};
use crate::settings::{Job, Payload};

/// The digest of a payload that was stopped on purpose. `None` if the machine already knows that it has failed.
pub(super) type Stopped = Option<String>;

impl Agent {
    /// Stops unwanted payloads and starts due ones. While the state cannot be saved, only the installed version starts.
    pub(super) async fn run_payloads(&mut self, now: i64, is_saved: bool) {
        let wanted = self.machine.wanted();
        let find = |sha256: &str| wanted.iter().find(|wanted| wanted.sha256 == sha256);
        let surplus: Vec<_> =
            self.payloads.extract_if(.., |(sha256, _)| find(sha256).is_none_or(|wanted| !wanted.is_up)).collect();
        for (sha256, running) in surplus {
            tracing::info!(sha256, "stopping");
            self.begin_stop(running, find(&sha256).is_none().then_some(sha256));
        }
        let installed = self.machine.state().installed.as_ref().and_then(|installed| installed.sha256.clone());
        for wanted in wanted {
            let is_installed = installed.as_ref() == Some(&wanted.sha256);
            let is_running = self.payloads.iter().any(|(sha256, _)| *sha256 == wanted.sha256);
            if is_running || !self.stopping.is_empty() || wanted.due_ms > now || !(is_saved || is_installed) {
                continue;
            }
            self.machine.starting(&wanted.sha256, now);
            if !self.save() && !is_installed {
                self.machine.stopped(&wanted.sha256, now);
                continue;
            }
            tracing::info!(release = wanted.target.name(), sha256 = wanted.sha256, "starting");
            match Running::start(&self.program(&wanted)).await {
                Ok(running) => self.payloads.push((wanted.sha256, running)),
                Err(exit) => self.exited(&wanted.sha256, &exit, now),
            }
        }
    }

    pub(super) fn begin_stop(&mut self, running: Running, stopped: Stopped) {
        let grace = self.settings.grace;
        self.stopping.push(Box::pin(async move {
            running.stop(grace).await;
            stopped
        }));
    }

    pub(super) fn stopped(&mut self, stopped: Stopped) {
        let now = self.now();
        stopped.iter().for_each(|sha256| self.machine.stopped(sha256, now));
    }

    pub(super) fn exited(&mut self, sha256: &str, exit: &Exit, now: i64) {
        tracing::warn!(sha256, status = ?exit.status, "the payload exited");
        self.machine.exited(sha256, exit, now);
    }

    fn program(&self, wanted: &Wanted) -> ChildSpec {
        let (file, app) = (self.dir.file(&wanted.sha256), self.dir.app(&wanted.sha256));
        let (program, dir) = match self.settings.job.payload() {
            Payload::Archive(entry) => (app.join(entry), Some(app)),
            Payload::Executable | Payload::File => (file, None),
        };
        let arguments = match &self.settings.job {
            Job::Service { arguments, .. } => arguments.clone(),
            Job::Hook { .. } => Vec::new(),
        };
        let environment = self.environment(&wanted.target, &wanted.sha256);
        ChildSpec { program, arguments, dir, environment, owner: self.owner.clone(), scope: Scope::Service, is_quiet: false }
    }

    /// The variables that describe a release to child processes.
    fn environment(&self, target: &Target, sha256: &str) -> Vec<(&'static str, OsString)> {
        let mut environment = vec![
            ("TIDEGATE_DIR", self.dir.path().into()),
            ("TIDEGATE_RELEASE", target.key().unwrap_or_default().into()),
            ("TIDEGATE_VERSION", target.version.clone().unwrap_or_default().into()),
            ("TIDEGATE_SHA256", sha256.into()),
            ("TIDEGATE_FILE", self.dir.named_file(sha256).into()),
        ];
        environment.extend(self.payload(sha256).and_then(Running::pid).map(|pid| ("TIDEGATE_PID", pid.to_string().into())));
        environment
    }

    fn payload(&self, sha256: &str) -> Option<&Running> {
        self.payloads.iter().find(|(own, _)| own == sha256).map(|(_, running)| running)
    }

    /// Starts the probe that is due, and cancels one whose subject has changed.
    pub(super) fn start_probe(&mut self, now: i64) {
        let subject = self.machine.probe();
        self.probe = self.probe.take().filter(|running| Some(&running.probe) == subject.as_ref());
        let is_due = self.probe.is_none() && self.machine.probe_due_ms().is_some_and(|due_ms| due_ms <= now);
        let Some(probe) = subject.filter(|_| is_due) else { return };
        let (environment, network) = (self.environment(&probe.target, &probe.sha256), Arc::clone(&self.host.platform.network));
        let work = health::probe(
            self.settings.health.clone(),
            self.machine.probe_timeout(self.settings.health_timeout),
            environment,
            self.owner.clone(),
            network,
        );
        self.probe = Some(RunningProbe { probe, started_ms: now, work: Box::pin(work) });
    }

    pub(super) fn probe_ended(&mut self, result: Result<(), String>) {
        let now = self.now();
        let Some(RunningProbe { probe, started_ms, .. }) = self.probe.take() else { return };
        let Err(cause) = result else { return self.machine.probe_passed(&probe, now) };
        let output = self.payload(&probe.sha256).map(Running::output).unwrap_or_default();
        // An event keeps the end of its message.
        if self.machine.probe_failed(&probe, started_ms, format!("{output}\n{cause}").trim(), now) {
            tracing::warn!(release = probe.target.name(), cause = crate::text::for_event(&cause), "unhealthy");
        } else {
            tracing::debug!(release = probe.target.name(), cause = crate::text::for_event(&cause), "health probe failed");
        }
    }

    /// Runs the install command if an update waits for it.
    pub(super) async fn run_hook(&mut self, now: i64) {
        let (Job::Hook { command }, None, Some(update)) = (&self.settings.job, &self.hook, self.machine.hook()) else { return };
        tracing::info!(release = update.target.name(), "installing");
        if let Err(error) = self.dir.link_by_name(&update.artifact.sha256, &update.artifact.name) {
            tracing::warn!(%error, "cannot give the file its name");
        }
        let start = ChildSpec::shell(command, self.environment(&update.target, &update.artifact.sha256), &self.owner);
        self.machine.hook_starting(self.dir.boot_id().as_deref());
        if !self.save() {
            return;
        }
        match Running::start(&start).await {
            Ok(running) => self.hook = Some((running, Instant::now() + self.settings.install_within)),
            Err(exit) => self.machine.hook_exited(&exit, now),
        }
    }

    /// Handles the result of [`hook_exit`].
    pub(super) async fn hook_exited(&mut self, exit: Option<Exit>) {
        let Some((running, _)) = self.hook.take() else { return };
        let exit = match exit {
            Some(exit) => exit,
            None => {
                tracing::warn!(limit = ?self.settings.install_within, "the install command timed out (--install-within)");
                Exit { status: ExitStatus::TimedOut, output: running.stop(self.settings.grace).await }
            }
        };
        let now = self.now();
        self.machine.hook_exited(&exit, now);
    }

    pub(super) async fn stop_children(&mut self) {
        self.probe = None;
        if let Some((mut hook, _)) = self.hook.take() {
            let now = self.now();
            // The hook may have requested the reboot that stops this agent.
            match tokio::time::timeout(self.settings.grace, hook.exited()).await {
                Ok(exit) if exit.status == ExitStatus::Code(0) => self.machine.hook_exited(&exit, now),
                Ok(_) | Err(_) => {
                    self.machine.hook_stopped();
                    hook.stop(self.settings.grace).await;
                }
            }
        }
        for (sha256, running) in std::mem::take(&mut self.payloads) {
            self.begin_stop(running, Some(sha256));
        }
        while let Some(stopped) = self.stopping.next().await {
            self.stopped(stopped);
        }
    }
}

/// Waits until any payload exits.
pub(super) async fn first_exit(payloads: &mut [(String, Running)]) -> (usize, Exit) {
    if payloads.is_empty() {
        return pending().await;
    }
    let ends = payloads.iter_mut().map(|(_, running)| Box::pin(running.exited()));
    let (exit, number, _) = select_all(ends).await;
    (number, exit)
}

/// Waits until the install command exits; `None` at its deadline.
pub(super) async fn hook_exit((running, deadline): &mut (Running, Instant)) -> Option<Exit> {
    tokio::time::timeout_at(*deadline, running.exited()).await.ok()
}
