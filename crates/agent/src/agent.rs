//! The agent's event loop: feeds the [`Machine`], persists its state, and executes its decisions.
//!
//! Each iteration saves changes, starts due work, and waits for the next event. No work starts before the state that led to it is
//! on disk.

use std::ffi::OsString;
use std::future::{Future, pending};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::select_all;
use tidegate_http::{Client, Config};
use tidegate_platform::freshness::offset_ms;
use tidegate_platform::{Platform, TlsError, VfsFile};
use tokio::sync::{mpsc, watch};

use crate::data_dir::{DataDir, DataDirError};
use crate::download::Downloads;
use crate::health::wait_healthy;
use crate::limits::{CLOCK_STEP_MS, RESPONSE_TIMEOUT, SLEEP_MAX};
use crate::machine::{Batch, CheckContext, Exit, ExitStatus, FetchFailure, Machine, Probe, Wanted};
use crate::messages::{CheckRequest, CheckResponse, Event, Kind, Target};
use crate::process::{ChildSpec, Running, stop_orphans};
use crate::settings::{Job, Payload, Settings};
use crate::share;
use crate::state::State;
use crate::token::{self, TokenError};
use crate::upstreams::{Receipt, UpstreamResult, Upstreams};

/// Delay before a failed state write is retried.
const SAVE_RETRY_DELAY: Duration = Duration::from_secs(30);

/// A message to a running agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Control {
    /// Reload the user's choices.
    Reload,
    /// Stop the payload and exit.
    Stop,
}

/// Why an agent cannot start.
#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    /// The data directory is unusable.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The CA file cannot be loaded.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The device token cannot be read.
    #[error(transparent)]
    Token(#[from] TokenError),
}

type Work<T> = Pin<Box<dyn Future<Output = T> + Send>>;

enum Exchange {
    Check(CheckContext, Box<UpstreamResult<CheckResponse>>),
    Report(Batch, UpstreamResult<Receipt>),
}

struct Agent {
    settings: Settings,
    platform: Platform,
    dir: DataDir,
    machine: Machine,
    /// The state on disk.
    saved: State,
    /// Wall clock minus boot clock.
    offset_ms: i64,
    upstreams: Upstreams,
    /// Index of the upstream that last responded.
    upstream: usize,
    downloads: Downloads,
    exchange: Option<Work<Exchange>>,
    download: Option<(String, Work<Result<(), FetchFailure>>)>,
    probe: Option<(Probe, Work<()>)>,
    payloads: Vec<(String, Running)>,
    hook: Option<Running>,
    /// Digests of the files that the last cleanup retained.
    retained: Vec<String>,
    /// Dropping it stops the server for peers.
    _running: watch::Sender<()>,
    _lock: Arc<dyn VfsFile>,
}

/// Runs an agent until it receives a stop message or the channel closes.
///
/// # Errors
/// The directory is locked or unwritable, or the CA or token file cannot be read.
pub async fn run(settings: Settings, platform: Platform, mut controls: mpsc::Receiver<Control>) -> Result<(), AgentError> {
    let mut agent = Agent::start(settings, platform).await?;
    loop {
        let is_saved = agent.save();
        let now = agent.now();
        agent.capture_output();
        agent.machine.tick(now);
        agent.run_payloads(now, is_saved).await;
        if is_saved {
            agent.run_hook(now).await;
            agent.start_work(now);
        }
        if is_saved && agent.is_changed() {
            continue;
        }
        if agent.wait(&mut controls, is_saved, now).await == Some(Control::Stop) {
            agent.stop().await;
            return Ok(());
        }
    }
}

impl Agent {
    async fn start(settings: Settings, platform: Platform) -> Result<Self, AgentError> {
        let dir = DataDir::new(Arc::clone(&platform.vfs), settings.dir.clone());
        let lock = dir.lock()?;
        let token = settings.device_token_file.as_deref().map(|path| token::read(&*platform.vfs, path)).transpose()?;
        let user_agent = concat!("tidegate-agent/", env!("CARGO_PKG_VERSION"));
        let client = Client::new(Config { user_agent, ca: settings.ca.clone(), ..Config::new(RESPONSE_TIMEOUT) }, &platform)?;
        let saved = dir.load(&*platform.random)?;
        let orphans = stop_orphans(&saved.id, matches!(settings.job, Job::Hook { .. }), settings.grace).await;
        if orphans > 0 {
            tracing::warn!(orphans, "stopped orphaned processes of a previous agent");
        }
        let (boot, wall_ms) = platform.clock.both();
        let device = settings.device.clone().unwrap_or_else(|| saved.id.clone());
        let state = State { device: Some(device.clone()), ..saved.clone() };
        let machine = Machine::restore(settings.rules.clone(), state, dir.boot_id().as_deref(), wall_ms);
        tracing::info!(product = settings.product, device, dir = %settings.dir.display(), "agent started");
        let upstreams = Upstreams {
            client: client.clone(),
            urls: settings.upstreams.clone().into(),
            product: settings.product.as_str().into(),
            device: device.into(),
            token,
        };
        let payload = settings.job.payload();
        let (spawner, keeps_archive) = (Arc::clone(&platform.spawner), settings.keeps_file);
        let sharing = settings.sharing.clone();
        let running = watch::Sender::new(());
        if let Some(sharing) = sharing.clone() {
            let served = share::serve(platform.clone(), dir.clone(), sharing, running.subscribe());
            platform.spawner.spawn("share", Box::pin(served));
        }
        let downloads = Downloads { client, dir: dir.clone(), spawner, payload, keeps_archive, sharing };
        let mut agent = Self {
            settings,
            platform,
            dir,
            machine,
            saved,
            offset_ms: offset_ms(wall_ms, boot),
            upstreams,
            upstream: 0,
            downloads,
            exchange: None,
            download: None,
            probe: None,
            payloads: Vec::new(),
            hook: None,
            retained: vec![String::new()],
            _running: running,
            _lock: lock,
        };
        agent.apply_choices(wall_ms);
        Ok(agent)
    }

    /// Reads the wall clock. If it was stepped, shifts all deadlines by the step.
    fn now(&mut self) -> i64 {
        let (boot, wall_ms) = self.platform.clock.both();
        let offset_ms = offset_ms(wall_ms, boot);
        let step_ms = offset_ms - std::mem::replace(&mut self.offset_ms, offset_ms);
        if step_ms.abs() >= CLOCK_STEP_MS {
            tracing::info!(step_ms, "the wall clock was stepped");
            self.machine.clock_stepped(step_ms);
        }
        wall_ms
    }

    /// Passes the output of the version on trial to the machine, for the failure report.
    fn capture_output(&mut self) {
        let Some(Probe::Payload(tried, _)) = self.machine.probe() else { return };
        if let Some((_, running)) = self.payloads.iter().find(|(sha256, _)| *sha256 == tried) {
            self.machine.record_output(running.output());
        }
    }

    fn apply_choices(&mut self, now: i64) {
        self.machine.apply_choices(&self.dir.choices(), now);
    }

    fn is_changed(&self) -> bool {
        *self.machine.state() != self.saved
    }

    /// Saves the state if it has changed. Returns `false` if the write fails.
    fn save(&mut self) -> bool {
        if !self.is_changed() {
            return true;
        }
        let now = self.now();
        self.machine.saving(now);
        match self.dir.save(self.machine.state()) {
            Ok(()) => {
                let is_new = |event: &&Event| event.kind == Kind::Succeeded && !self.saved.events.contains(event);
                for event in self.machine.state().events.iter().filter(is_new) {
                    tracing::info!(release = event.target.name(), "update succeeded");
                }
                self.saved = self.machine.state().clone();
                true
            }
            Err(error) => {
                tracing::error!(%error, "cannot save the state: updates are suspended");
                // A partial download may be what fills the disk.
                if let Some((sha256, _)) = self.download.take() {
                    drop(self.dir.vfs().remove_file(&self.dir.file(&sha256).with_extension("part")));
                }
                false
            }
        }
    }

    /// Stops unwanted payloads and starts due ones. While the state cannot be saved, only the installed version starts.
    async fn run_payloads(&mut self, now: i64, is_saved: bool) {
        let wanted = self.machine.wanted();
        let is_wanted = |sha256: &str| wanted.iter().any(|wanted| wanted.sha256 == sha256);
        let surplus: Vec<_> = self.payloads.extract_if(.., |(sha256, _)| !is_wanted(sha256)).collect();
        for (sha256, running) in surplus {
            tracing::info!(sha256, "stopping");
            running.stop(self.settings.grace).await;
            self.machine.stopped(&sha256, now);
        }
        let installed = self.machine.state().installed.as_ref().and_then(|installed| installed.sha256.clone());
        for wanted in wanted {
            let is_up = self.payloads.iter().any(|(sha256, _)| *sha256 == wanted.sha256);
            if is_up || wanted.due_ms > now || !is_saved && installed.as_ref() != Some(&wanted.sha256) {
                continue;
            }
            self.machine.starting(&wanted.sha256, now);
            if !self.save() && installed.as_ref() != Some(&wanted.sha256) {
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
        ChildSpec {
            program,
            arguments,
            dir,
            environment: self.environment(&wanted.target, &wanted.sha256),
            marker: self.saved.id.clone(),
        }
    }

    /// The variables that describe a release to child processes.
    fn environment(&self, target: &Target, sha256: &str) -> Vec<(&'static str, OsString)> {
        vec![
            ("TIDEGATE_DIR", self.dir.path().into()),
            ("TIDEGATE_RELEASE", target.key().unwrap_or_default().into()),
            ("TIDEGATE_VERSION", target.version.clone().unwrap_or_default().into()),
            ("TIDEGATE_SHA256", sha256.into()),
            ("TIDEGATE_FILE", self.dir.file(sha256).into()),
        ]
    }

    fn exited(&mut self, sha256: &str, exit: &Exit, now: i64) {
        tracing::warn!(sha256, status = ?exit.status, "the payload exited");
        self.machine.exited(sha256, exit, now);
    }

    /// Runs the install command if an update waits for it.
    async fn run_hook(&mut self, now: i64) {
        let (Job::Hook { command }, None, Some(update)) = (&self.settings.job, &self.hook, self.machine.hook()) else { return };
        tracing::info!(release = update.target.name(), "installing");
        let start = ChildSpec::shell(command, self.environment(&update.target, &update.artifact.sha256), &self.saved.id);
        self.machine.hook_starting(self.dir.boot_id().as_deref());
        if !self.save() {
            return;
        }
        match Running::start(&start).await {
            Ok(running) => self.hook = Some(running),
            Err(exit) => self.machine.hook_exited(&exit, now),
        }
    }

    /// Starts the health probe, download, report or check that is due.
    fn start_work(&mut self, now: i64) {
        let probe = self.machine.probe();
        if self.probe.as_ref().map(|(probe, _)| probe) != probe.as_ref() {
            self.probe = probe.map(|probe| (probe, self.wait_healthy()));
        }
        self.start_download(now);
        if self.exchange.is_none() {
            self.exchange = self.machine.batch(now).map(|batch| self.report(batch)).or_else(|| {
                let context = self.machine.due_check(now)?;
                Some(self.check(context))
            });
        }
        self.clean_up();
    }

    fn wait_healthy(&self) -> Work<()> {
        let update = self.machine.state().update.as_ref();
        let environment = update.map(|update| self.environment(&update.target, &update.artifact.sha256)).unwrap_or_default();
        let (health, is_service) = (self.settings.health.clone(), self.machine.is_service());
        Box::pin(wait_healthy(health, is_service, environment, self.saved.id.clone(), Arc::clone(&self.platform.network)))
    }

    fn start_download(&mut self, now: i64) {
        let wanted = self.machine.download().map(|update| (update.artifact.clone(), update.fetch_due_ms));
        let delta = self.machine.download().and_then(|update| update.delta.clone());
        if let Some((sha256, _)) = &self.download {
            let is_wanted = wanted.as_ref().is_some_and(|(artifact, _)| artifact.sha256 == *sha256);
            // A complete file is being unpacked, which must not be cancelled.
            if is_wanted || self.dir.vfs().exists(&self.dir.file(sha256)).unwrap_or(false) {
                return;
            }
            self.download = None;
        }
        let Some((artifact, _)) = wanted.filter(|(_, due_ms)| *due_ms <= now) else { return };
        if !self.downloads.is_ready(&artifact.sha256) {
            self.machine.download_begins(now);
        }
        let (downloads, upstream) = (self.downloads.clone(), self.upstreams.urls[self.upstream].clone());
        let sha256 = artifact.sha256.clone();
        self.download = Some((sha256, Box::pin(async move { downloads.fetch(&artifact, delta.as_ref(), &upstream).await })));
    }

    fn report(&self, batch: Batch) -> Work<Exchange> {
        let (upstreams, first) = (self.upstreams.clone(), self.upstream);
        Box::pin(async move {
            let result = upstreams.report(&batch, first).await;
            Exchange::Report(batch, result)
        })
    }

    fn check(&self, context: CheckContext) -> Work<Exchange> {
        let (upstreams, first) = (self.upstreams.clone(), self.upstream);
        let request = CheckRequest {
            product: self.settings.product.clone(),
            device: self.upstreams.device.as_ref().to_owned(),
            runs: context.runs.clone().unwrap_or_else(|| self.settings.runs.clone()),
            attributes: self.settings.attributes.clone(),
            tags: self.settings.tags.clone(),
            mode: if context.is_interactive { "interactive" } else { "background" },
            pending: context.pending.clone(),
        };
        Box::pin(async move {
            let result = upstreams.check(&request, first).await;
            Exchange::Check(context, Box::new(result))
        })
    }

    /// Removes the files of releases that are not needed any more.
    fn clean_up(&mut self) {
        let state = self.machine.state();
        let update = state.update.iter().flat_map(|update| std::iter::once(&update.artifact).chain(&update.delta));
        let update = update.map(|artifact| &artifact.sha256);
        // In hook mode the installed software lives elsewhere.
        let run = state.installed.iter().chain(state.fallback.as_ref().map(|fallback| &fallback.software));
        let software = run.filter(|_| self.machine.is_service() || self.settings.keeps_file);
        let retained: Vec<String> = software.filter_map(|software| software.sha256.as_ref()).chain(update).cloned().collect();
        if retained != self.retained && self.download.as_ref().is_none_or(|(sha256, _)| retained.contains(sha256)) {
            self.dir.clean_up(&retained.iter().map(String::as_str).collect::<Vec<_>>());
            self.retained = retained;
        }
    }

    /// Waits for the next event and passes it to the machine. Work due at `ticked_ms` has started; if more has fallen due since,
    /// this returns at once.
    async fn wait(&mut self, controls: &mut mpsc::Receiver<Control>, is_saved: bool, ticked_ms: i64) -> Option<Control> {
        let now = self.now();
        let due = self.machine.due_ms(ticked_ms).saturating_sub(now).max(0);
        let due = Duration::from_millis(due.unsigned_abs());
        let delay = due.min(if is_saved { SLEEP_MAX } else { SAVE_RETRY_DELAY });
        let random = self.platform.random.u64();
        tokio::select! {
            biased;
            control = controls.recv() => {
                let now = self.now();
                self.apply_choices(now);
                return Some(control.unwrap_or(Control::Stop));
            }
            (number, exit) = first_exit(&mut self.payloads) => {
                let (sha256, running) = self.payloads.swap_remove(number);
                running.kill_group();
                let now = self.now();
                self.exited(&sha256, &exit, now);
            }
            exit = or_pending(self.hook.as_mut().map(Running::exited)) => {
                self.hook = None;
                let now = self.now();
                self.machine.hook_exited(&exit, now);
            }
            exchange = or_pending(self.exchange.as_mut()) => {
                self.exchange = None;
                let now = self.now();
                self.handle_response(exchange, now, random);
            }
            fetched = or_pending(self.download.as_mut().map(|(_, work)| work)) => {
                let sha256 = self.download.take().map(|(sha256, _)| sha256).unwrap_or_default();
                let now = self.now();
                match fetched {
                    Ok(()) => self.machine.downloaded(&sha256, now),
                    Err(failure) => {
                        tracing::warn!(sha256, error = failure.to_string(), "download failed");
                        self.machine.download_failed(&failure, now, random);
                    }
                }
            }
            () = or_pending(self.probe.as_mut().map(|(_, work)| work)) => {
                let probe = self.probe.take();
                let now = self.now();
                if let Some((probe, _)) = probe {
                    self.machine.probe_passed(&probe, now);
                }
            }
            () = tokio::time::sleep(delay) => {}
        }
        None
    }

    fn handle_response(&mut self, exchange: Exchange, now: i64, random: u64) {
        match exchange {
            Exchange::Check(context, result) => match *result {
                Ok((response, upstream)) => {
                    tracing::debug!(reason = response.reason, "check completed");
                    self.upstream = upstream;
                    self.machine.check_succeeded(&context, &response, now);
                }
                Err(error) => {
                    tracing::warn!(error = error.message, "check failed");
                    self.machine.check_failed(&error.message, error.retry_after_ms, now, random);
                }
            },
            Exchange::Report(batch, Ok((Receipt { discarded }, _))) => {
                self.machine.report_succeeded(&batch);
                if discarded > 0 {
                    let reason = "the device token is missing or wrong (--device-token-file), or the device is decommissioned";
                    tracing::warn!(discarded, reason, "the cluster discarded reports");
                    self.machine.record_error("EVENT_DISCARDED", reason, now);
                }
            }
            Exchange::Report(batch, Err(error)) if error.is_rejection => {
                self.machine.report_rejected(&batch, &error.message, now)
            }
            Exchange::Report(batch, Err(error)) => {
                tracing::warn!(error = error.message, "cannot report events; they stay queued");
                self.machine.report_failed(&batch, &error.message, error.retry_after_ms, now, random);
            }
        }
    }

    /// Shuts down gracefully, so that the next start counts no crash.
    async fn stop(mut self) {
        let now = self.now();
        if let Some(mut hook) = self.hook.take() {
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
            running.stop(self.settings.grace).await;
            self.machine.stopped(&sha256, now);
        }
        self.save();
        tracing::info!("agent stopped");
    }
}

/// Waits until any payload exits.
async fn first_exit(payloads: &mut [(String, Running)]) -> (usize, Exit) {
    if payloads.is_empty() {
        return pending().await;
    }
    let ends = payloads.iter_mut().map(|(_, running)| Box::pin(running.exited()));
    let (exit, number, _) = select_all(ends).await;
    (number, exit)
}

/// Waits for `work`, or forever if there is none.
async fn or_pending<T>(work: Option<impl Future<Output = T>>) -> T {
    match work {
        Some(work) => work.await,
        None => pending().await,
    }
}
