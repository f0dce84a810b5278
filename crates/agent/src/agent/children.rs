//! The event loop's child processes: payloads, the install command and health probes.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::future::pending;
// past the seam: `Vfs` has no owners
use std::os::unix::fs::lchown;

use futures_util::future::select_all;
use futures_util::{FutureExt as _, StreamExt as _};
use rustix::process::Signal;
use tidegate_model::metrics;
use tokio::time::Instant;

use super::adoption::payload_scope;
use super::{Agent, Control, RunningProbe};
use crate::limits::SYNC_TIMEOUT;
use crate::machine::{BUILT_IN, Children, Exit, ExitStatus, Step, Wanted};
use crate::messages::Target;
use crate::process::{ChildSpec, Running};
use crate::settings::{Health, Job, Payload};
use crate::{health, unpack};

/// The digest of a payload that was stopped on purpose. `None` if the machine already knows that it has failed.
pub(super) type Stopped = Option<String>;

impl Agent {
    /// Takes the machine's steps until it has none.
    pub(super) async fn take_steps(&mut self, now: i64) {
        while let Some(step) = self.machine.next_step(&self.children(), now) {
            match step {
                Step::Stop(sha256) => self.stop_payload(&sha256, Some(sha256.clone())),
                Step::StopFailed(sha256) => self.stop_payload(&sha256, None),
                Step::Start(wanted) => self.start_payload(wanted, now).await,
                Step::Install => self.run_hook(now).await,
            }
        }
    }

    fn children(&self) -> Children {
        let running = self.payloads.iter().map(|(sha256, _)| sha256.clone()).collect();
        Children { running, is_stopping: !self.stopping.is_empty(), is_installing: self.hook.is_some() }
    }

    async fn start_payload(&mut self, wanted: Wanted, now: i64) {
        if let Health::CheckIn(file) = &self.settings.health {
            // Each agent checks in for itself.
            drop(self.dir.vfs().remove_file(file));
        }
        if self.settings.user.is_some() && self.settings.job.payload() == Payload::Executable {
            // If this fails, so does the start.
            drop(unpack::allow_execution(&self.dir.file(&wanted.sha256)));
        }
        self.prepare_service_data();
        self.machine.starting(&wanted.sha256, now);
        self.save();
        if !self.machine.may_start(&wanted.sha256, now) {
            return;
        }
        tracing::info!(release = wanted.target.name(), sha256 = wanted.sha256, "starting");
        match Running::start(&self.program(&wanted)).await {
            Ok(running) => self.payloads.push((wanted.sha256, running)),
            Err(exit) => self.exited(&wanted.sha256, &exit, now),
        }
    }

    /// Creates the service's data directory, and gives it to `--user`. A service that does not use it also starts on a full disk.
    fn prepare_service_data(&self) {
        if matches!(self.settings.job, Job::Agent { .. }) {
            return;
        }
        let dir = self.dir.service_data();
        let give = |()| self.settings.user.iter().try_for_each(|user| lchown(&dir, Some(user.uid), Some(user.gid)));
        if let Err(error) = self.dir.vfs().create_dir_all(&dir).and_then(give) {
            tracing::warn!(dir = %dir.display(), %error, "cannot prepare the service's data directory");
        }
    }

    fn stop_payload(&mut self, sha256: &str, stopped: Stopped) {
        let Some(number) = self.payloads.iter().position(|(own, _)| own == sha256) else { return };
        tracing::info!(sha256, "stopping");
        let (_, running) = self.payloads.swap_remove(number);
        self.begin_stop(running, stopped);
    }

    pub(super) fn begin_stop(&mut self, running: Running, stopped: Stopped) {
        let grace = self.settings.grace;
        self.stopping.push(Box::pin(async move {
            running.retire(grace).await;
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
        let (program, dir, arguments) = match &self.settings.job {
            Job::Service { entry: Some(entry), arguments } => (app.join(entry), Some(app), arguments.clone()),
            Job::Agent { built_in, arguments, .. } if wanted.sha256 == BUILT_IN => (built_in.clone(), None, arguments.clone()),
            Job::Service { entry: None, arguments } | Job::Agent { arguments, .. } => (file, None, arguments.clone()),
            Job::Hook { .. } => (file, None, Vec::new()),
        };
        ChildSpec {
            program,
            arguments,
            dir,
            environment: self.environment(&wanted.target, &wanted.sha256),
            user: self.settings.user.clone(),
            record: Some((self.dir.slot(&wanted.sha256), self.settings.launch_digest())),
            owner: self.owner.clone(),
            scope: payload_scope(&self.settings.job),
            is_quiet: false,
        }
    }

    /// Passes a reload on to the agent that this launcher runs.
    pub(super) fn reload_launched(&self) {
        if matches!(self.settings.job, Job::Agent { .. }) {
            self.payloads.iter().for_each(|(_, running)| running.signal(Signal::HUP));
        }
    }

    /// The variables that describe a release to child processes.
    fn environment(&self, target: &Target, sha256: &str) -> Vec<(String, OsString)> {
        let mut environment = vec![
            ("TIDEGATE_DIR", self.dir.path().into()),
            ("TIDEGATE_DATA_DIR", self.dir.service_data().into()),
            ("TIDEGATE_RELEASE", target.key().unwrap_or_default().into()),
            ("TIDEGATE_VERSION", target.version.clone().unwrap_or_default().into()),
            ("TIDEGATE_SHA256", sha256.into()),
            ("TIDEGATE_FILE", self.dir.named_file(sha256).into()),
        ];
        environment.extend(self.payload(sha256).and_then(Running::pid).map(|pid| ("TIDEGATE_PID", pid.to_string().into())));
        environment.into_iter().map(|(name, value)| (name.to_owned(), value)).chain(self.settings.environment.clone()).collect()
    }

    /// The numbers of the confirmed release, which is the one that checks name, while its service runs.
    pub(super) fn metrics(&self) -> Option<BTreeMap<&'static str, f64>> {
        let installed = self.machine.state().installed.as_ref().filter(|_| matches!(self.settings.job, Job::Service { .. }))?;
        let usage = self.payload(installed.sha256.as_ref()?)?.usage(self.host.platform.clock.wall_ms())?;
        let always = [(metrics::MEMORY, usage.memory_bytes as f64), (metrics::RESTARTS, installed.run.crashes.into())];
        Some(always.into_iter().chain(usage.cpu_percent.map(|percent| (metrics::CPU, percent))).collect())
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
        let work = health::probe(
            self.settings.health.clone(),
            self.machine.probe_timeout(self.settings.health_timeout),
            self.environment(&probe.target, &probe.sha256),
            self.settings.user.clone(),
            self.owner.clone(),
            self.host.platform.clone(),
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

    async fn run_hook(&mut self, now: i64) {
        let (Job::Hook { command }, Some(update)) = (&self.settings.job, self.machine.hook()) else { return };
        tracing::info!(release = update.target.name(), "installing");
        if let Err(error) = self.dir.link_by_name(&update.artifact.sha256, &update.artifact.name) {
            tracing::warn!(%error, "cannot give the file its name");
        }
        self.prepare_service_data();
        let mut environment = self.environment(&update.target, &update.artifact.sha256);
        environment.push(("TIDEGATE_COMPLETE".to_owned(), self.dir.completion_file().into()));
        let start = ChildSpec::shell(command, environment, &self.owner);
        // The file of an earlier command must be gone before this attempt is on disk.
        drop(self.dir.vfs().remove_file(&self.dir.completion_file()));
        drop(self.dir.vfs().sync_dir(self.dir.path()));
        self.machine.hook_starting(self.dir.boot_id().as_deref());
        self.save();
        if !self.machine.may_run_hook() {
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
        if exit.status == ExitStatus::Code(0) {
            // After a power loss, the state must not say more than the disk holds.
            drop(tokio::time::timeout(SYNC_TIMEOUT, self.host.platform.spawner.run_blocking("sync", rustix::fs::sync)).await);
        }
        let now = self.now();
        self.machine.hook_exited(&exit, now);
    }

    pub(super) async fn stop_children(&mut self, control: Control) {
        self.probe = None;
        // The hook may have requested the reboot that stops this agent. If it does not finish, the next agent runs it again.
        if let Some((hook, _)) = &mut self.hook
            && let Ok(exit) = tokio::time::timeout(self.settings.grace, hook.exited()).await
            && exit.status == ExitStatus::Code(0)
        {
            self.hook_exited(Some(exit)).await;
        }
        if let Some((hook, _)) = self.hook.take() {
            hook.stop(self.settings.grace).await;
        }
        for (sha256, running) in std::mem::take(&mut self.payloads) {
            match (control, &self.settings.job) {
                // The next launcher starts its own agent, from a binary that may have been upgraded.
                (Control::HandOver, Job::Agent { .. }) => self.begin_stop(running, Some(sha256)),
                (Control::HandOver, Job::Service { .. } | Job::Hook { .. }) if running.launch().is_some() => drop(running),
                (Control::Stop | Control::HandOver | Control::Reload, _) => {
                    let grace = self.settings.grace;
                    self.stopping.push(Box::pin(running.stop(grace).map(|_| Some(sha256))));
                }
            }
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
