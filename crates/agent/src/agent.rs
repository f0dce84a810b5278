//! The agent's event loop: feeds the [`Machine`], persists its state, and executes its decisions.
//!
//! Each iteration saves changes, starts due work, and waits for the next event. No work starts before the state that led to it is
//! on disk.

mod adoption;
mod children;
mod identity;

use std::future::{Future, pending};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tidegate_model::identity::BOOT_ATTRIBUTE;
use tidegate_model::limits::ATTRIBUTES_MAX;
use tidegate_model::platform::AGENT_ATTRIBUTE;
use tidegate_model::withdrawal::UNHEALTHY_ATTRIBUTE;
use tidegate_platform::freshness::offset_ms;
use tidegate_platform::tls::KnownTime;
use tidegate_platform::{BootTime, Platform, TlsError, VfsFile, causes};
use tokio::sync::mpsc;
use tokio::time::Instant;

use self::children::{Stopped, first_exit, hook_exit};
use crate::data_dir::{DataDir, DataDirError};
use crate::download::Downloads;
use crate::host::{Host, Tls};
use crate::limits::{CLOCK_STEP_MS, RENEWAL_INTERVAL_MS, SLEEP_MAX, TIMESTAMP_AGE_STEP_MS};
use crate::machine::{Batch, CheckContext, FetchFailure, Machine, Observed, Probe};
use crate::messages::{CheckRequest, CheckResponse, Event, Kind, Target};
use crate::process::{Owner, Running};
use crate::settings::{Job, Payload, Settings};
use crate::state::State;
use crate::token::{self, TokenError};
use crate::upstreams::{Check, ErrorKind, Identity, Receipt, STALE, UpstreamError, UpstreamResult};
use crate::{handover, trust, unpack};

/// Delay before a failed state write is retried.
const SAVE_RETRY_DELAY: Duration = Duration::from_secs(30);

/// A message to a running agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Control {
    /// Reload the user's choices, and check.
    Reload,
    /// Stop the payload and exit.
    Stop,
    /// Exit, and leave the payload running for the next agent.
    HandOver,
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
    /// The pinned root is unusable.
    #[error(transparent)]
    Root(#[from] tidegate_tuf::Error),
}

type Work<T> = Pin<Box<dyn Future<Output = T> + Send>>;

enum Exchange {
    /// With the verdict of its verification, if there was one.
    Check(CheckContext, Box<UpstreamResult<CheckResponse>>, Option<Result<(), tidegate_tuf::Error>>),
    Enrolment(Result<String, UpstreamError>),
    Report(Batch, UpstreamResult<Receipt>),
}

/// A check that waits for its batch.
struct QueuedCheck {
    /// The check and its due time, to notice a change.
    key: (CheckContext, i64),
    work: Work<Exchange>,
}

/// A probe that runs.
struct RunningProbe {
    probe: Probe,
    started_ms: i64,
    work: Work<Result<(), String>>,
}

struct Agent {
    settings: Settings,
    host: Host,
    dir: DataDir,
    machine: Machine,
    /// The state on disk.
    saved: State,
    /// Wall clock minus boot clock.
    offset_ms: i64,
    identity: Identity,
    renewal_due_ms: i64,
    /// Why the last enrolment failed, and when the check was due that it preceded.
    enrol_failure: Option<(UpstreamError, Option<i64>)>,
    /// What ran at the last refresh of the TUF metadata, and when the next one is due.
    refreshed: (Option<Target>, i64),
    /// Up to when the age of the TUF timestamp is recorded.
    aged_until: Arc<Mutex<BootTime>>,
    /// Index of the upstream that last responded.
    upstream: usize,
    downloads: Downloads,
    exchange: Option<Work<Exchange>>,
    queued_check: Option<QueuedCheck>,
    download: Option<(String, Work<Result<(), FetchFailure>>)>,
    probe: Option<RunningProbe>,
    owner: Owner,
    payloads: Vec<(String, Running)>,
    /// Payloads in their grace period. Nothing starts until they are gone.
    stopping: FuturesUnordered<Work<Stopped>>,
    /// The install command, and its deadline.
    hook: Option<(Running, Instant)>,
    /// Digests of the files that the last cleanup retained.
    retained: Vec<String>,
    _lock: Arc<dyn VfsFile>,
}

/// Runs an agent with one service until it receives a stop message or the channel closes.
///
/// # Errors
/// The directory is locked or unwritable, or the CA or token file cannot be read.
pub async fn run(settings: Settings, platform: Platform, controls: mpsc::Receiver<Control>) -> Result<(), AgentError> {
    let tls = Tls { ca: settings.ca.clone(), certificate: settings.certificate.clone(), dir: &settings.dir };
    let host = Host::new(platform, &settings.upstreams, tls, settings.sharing.clone())?;
    run_on(host, settings, controls).await.map(drop)
}

/// As [`run`], with connections that other services may share. Returns the message that ended it.
pub(crate) async fn run_on(host: Host, settings: Settings, mut controls: mpsc::Receiver<Control>) -> Result<Control, AgentError> {
    let mut agent = Agent::start(host, settings).await?;
    loop {
        let now = agent.now();
        agent.machine.tick(now);
        agent.save();
        agent.take_steps(now).await;
        let is_saved = agent.machine.is_writable();
        if is_saved {
            agent.start_work(now);
        }
        agent.start_probe(now);
        if is_saved && agent.is_changed() {
            continue;
        }
        match agent.wait(&mut controls, is_saved, now).await {
            Some(control @ (Control::Stop | Control::HandOver)) => {
                agent.stop(control).await;
                return Ok(control);
            }
            Some(Control::Reload) => {
                agent.machine.check_by(now);
                agent.reload_launched();
            }
            None => {}
        }
    }
}

impl Agent {
    async fn start(host: Host, settings: Settings) -> Result<Self, AgentError> {
        let platform = &host.platform;
        let dir = DataDir::new(Arc::clone(&platform.vfs), settings.dir.clone());
        let lock = dir.lock()?;
        let token = identity::read_token(&settings, &dir)?;
        settings.root.iter().try_for_each(|path| trust::read_root(&*platform.vfs, path, &settings.product).map(drop))?;
        let saved = dir.load(&*platform.random)?;
        let (owner, payload) = (Owner::new(&saved.id), settings.job.payload());
        let payloads = adoption::adopt(&dir, &settings, &owner).await;
        let shared = match payload {
            Payload::Archive(_) => Some("apps"),
            Payload::Executable | Payload::File => settings.user.as_ref().map(|_| "files"),
        };
        if let Some(shared) = shared
            && let Err(error) = [dir.path(), &dir.path().join(shared)].into_iter().try_for_each(unpack::allow_traversal)
        {
            tracing::warn!(%error, "cannot let other users reach the service's files");
        }
        let (boot, wall_ms) = platform.clock.both();
        let machine_key = || token::device(&token::read(dir.vfs(), settings.enrol_token_file.as_ref()?).ok()?);
        let issued = host.certified_name.clone().or_else(|| token.as_ref().map_or_else(machine_key, token::device));
        let device = issued.or(settings.device.clone()).unwrap_or_else(|| saved.id.clone());
        let running = payloads.iter().map(|(sha256, _)| sha256.clone()).collect();
        let is_install_complete = dir.vfs().exists(&dir.completion_file()).unwrap_or(false);
        let observed = Observed { boot: dir.boot_id(), running, is_install_complete };
        let mut machine = Machine::restore(settings.rules.clone(), saved.clone(), &observed, wall_ms);
        machine.set_device(&device, wall_ms);
        tracing::info!(product = settings.product, device, dir = %settings.dir.display(), "agent started");
        host.site.iter().for_each(|site| site.files.add_dir(&dir));
        let downloads = Downloads {
            client: host.upstreams.client.clone(),
            dir: dir.clone(),
            spawner: Arc::clone(&platform.spawner),
            payload,
            keeps_archive: settings.keeps_file,
            site: host.site.clone(),
            token: None,
        };
        let mut agent = Self {
            identity: Identity { product: settings.product.as_str().into(), device: device.into(), token },
            settings,
            host,
            dir,
            machine,
            saved,
            offset_ms: offset_ms(wall_ms, boot),
            upstream: 0,
            renewal_due_ms: 0,
            enrol_failure: None,
            refreshed: (None, 0),
            aged_until: Arc::new(Mutex::new(boot)),
            downloads,
            exchange: None,
            queued_check: None,
            download: None,
            probe: None,
            owner,
            payloads,
            stopping: FuturesUnordered::new(),
            hook: None,
            retained: vec![String::new()],
            _lock: lock,
        };
        agent.apply_choices(wall_ms);
        agent.restart_changed();
        if agent.settings.check_in_file.is_some() {
            agent.machine.check_by(wall_ms);
        }
        Ok(agent)
    }

    /// Reads the wall clock. If it was stepped, shifts all deadlines by the step.
    fn now(&mut self) -> i64 {
        let (boot, wall_ms) = self.host.platform.clock.both();
        let offset_ms = offset_ms(wall_ms, boot);
        let step_ms = offset_ms - std::mem::replace(&mut self.offset_ms, offset_ms);
        if step_ms.abs() >= CLOCK_STEP_MS {
            tracing::info!(step_ms, "the wall clock was stepped");
            self.machine.clock_stepped(step_ms);
            self.probe = None;
        }
        wall_ms
    }

    fn apply_choices(&mut self, now: i64) {
        match self.dir.read_choices() {
            Ok(choices) => self.machine.apply_choices(&choices, now),
            Err(error) => {
                tracing::error!(error = causes(&error), "cannot read the user's choices: updates are disabled until `opt-in`");
                self.machine.choices_unreadable(&causes(&error), now);
            }
        }
    }

    fn is_changed(&self) -> bool {
        *self.machine.state() != self.saved
    }

    /// Saves the state if it has changed, and tells the machine the result.
    fn save(&mut self) {
        if !self.is_changed() && self.machine.is_writable() {
            return;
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
                self.machine.save_succeeded();
            }
            Err(error) => {
                if self.machine.is_writable() {
                    tracing::error!(%error, "cannot save the state: updates are suspended");
                }
                // A partial download may be what fills the disk.
                if let Some((sha256, _)) = self.download.take() {
                    drop(self.dir.vfs().remove_file(&self.dir.file(&sha256).with_extension("part")));
                }
                self.machine.save_failed();
            }
        }
    }

    /// Starts the download, report or check that is due.
    fn start_work(&mut self, now: i64) {
        self.start_download(now);
        if self.exchange.is_none() {
            self.exchange = self.enrolment(now);
        }
        self.queue_check(now);
        if self.exchange.is_none() && !self.must_enrol() {
            self.exchange = self.machine.batch(now).map(|batch| self.report(batch)).or_else(|| {
                let context = self.machine.due_check(now).filter(|_| self.host.batcher.is_none())?;
                Some(self.check(context))
            });
        }
        // A payload that is shutting down may still read its files.
        if self.stopping.is_empty() {
            self.clean_up();
        }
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
        let (downloads, upstream) =
            (Downloads { token: self.identity.token.clone(), ..self.downloads.clone() }, self.host.upstreams.url(self.upstream));
        let sha256 = artifact.sha256.clone();
        self.download = Some((sha256, Box::pin(async move { downloads.fetch(&artifact, delta.as_ref(), &upstream).await })));
    }

    fn report(&self, batch: Batch) -> Work<Exchange> {
        let (upstreams, identity, first) = (self.host.upstreams.clone(), self.identity.clone(), self.upstream);
        Box::pin(async move {
            let result = upstreams.report(&identity, &batch, first).await;
            Exchange::Report(batch, result)
        })
    }

    fn check(&self, context: CheckContext) -> Work<Exchange> {
        let (upstreams, first, check) = (self.host.upstreams.clone(), self.upstream, self.request(&context));
        self.verified(context, async move { upstreams.check(&[check], first).await.swap_remove(0) })
    }

    /// Submits the next check for a batch, unless it is queued already.
    fn queue_check(&mut self, now: i64) {
        let Some(batcher) = self.host.batcher.clone().filter(|_| !self.check_awaits_enrolment()) else { return };
        let (context, earliest_ms) = self.machine.early_check();
        let key = (context.clone(), self.machine.state().checks.due_ms);
        if self.queued_check.as_ref().is_some_and(|queued| queued.key == key) {
            return;
        }
        let [earliest, due] = [earliest_ms.min(key.1), key.1].map(|at_ms| Instant::now() + delay_until(at_ms, now));
        let response = batcher.check(self.request(&context), earliest, due);
        self.queued_check = Some(QueuedCheck { key, work: self.verified(context, response) });
    }

    fn request(&self, context: &CheckContext) -> Check {
        let mut runs = context.runs.clone().unwrap_or_else(|| self.settings.runs.clone());
        if runs == Default::default() {
            runs.version = context.assumed_version.map(str::to_owned);
        }
        let mut attributes = self.settings.attributes.clone();
        if let Some(release) = &context.unhealthy {
            // A check with too many attributes is refused, and a broken device needs its response.
            if attributes.len() >= ATTRIBUTES_MAX {
                attributes.remove(AGENT_ATTRIBUTE);
            }
            if attributes.len() < ATTRIBUTES_MAX {
                attributes.insert(UNHEALTHY_ATTRIBUTE.to_owned(), release.clone());
            }
        }
        if attributes.len() < ATTRIBUTES_MAX {
            attributes.extend(self.dir.boot_id().map(|boot| (BOOT_ATTRIBUTE.to_owned(), boot)));
        }
        let request = CheckRequest {
            product: self.settings.product.clone(),
            device: self.identity.device.as_ref().to_owned(),
            runs,
            attributes,
            tags: self.settings.tags.clone(),
            mode: if context.is_interactive { "interactive" } else { "background" },
            pending: context.pending.clone(),
            metrics: self.metrics().unwrap_or_default(),
        };
        Check { request, token: self.identity.token.clone() }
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
        let due = delay_until(self.machine.due_ms(ticked_ms), now);
        let delay = due.min(if is_saved { SLEEP_MAX } else { SAVE_RETRY_DELAY });
        let random = self.host.platform.random.u64();
        tokio::select! {
            biased;
            control = controls.recv() => {
                let now = self.now();
                self.apply_choices(now);
                return Some(control.unwrap_or(Control::Stop));
            }
            (number, exit) = first_exit(&mut self.payloads) => {
                let (sha256, running) = self.payloads.swap_remove(number);
                // Its other processes may still run.
                self.begin_stop(running, None);
                let now = self.now();
                self.exited(&sha256, &exit, now);
            }
            Some(stopped) = self.stopping.next() => self.stopped(stopped),
            exit = or_pending(self.hook.as_mut().map(hook_exit)) => self.hook_exited(exit).await,
            exchange = or_pending(self.queued_check.as_mut().map(|queued| &mut queued.work)) => {
                self.queued_check = None;
                let now = self.now();
                self.handle_response(exchange, now, random);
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
            result = or_pending(self.probe.as_mut().map(|probe| &mut probe.work)) => self.probe_ended(result),
            () = tokio::time::sleep(delay) => {}
        }
        None
    }

    fn check_failed(&mut self, error: &UpstreamError, now: i64, random: u64) {
        match error.kind {
            ErrorKind::UnknownProduct => self.machine.product_unknown(&error.message, now, random),
            ErrorKind::Unauthenticated => {
                self.machine.unauthenticated(&self.enrol_failure.as_ref().map_or(error, |(cause, _)| cause).message, now, random)
            }
            ErrorKind::Rejected | ErrorKind::NoRoute | ErrorKind::Other => {
                self.machine.check_failed(&error.message, error.retry_after_ms, now, random)
            }
        }
    }

    fn handle_response(&mut self, exchange: Exchange, now: i64, random: u64) {
        match exchange {
            Exchange::Enrolment(result) => self.enrolled(result, now),
            Exchange::Check(context, result, verdict) => match *result {
                Ok((response, upstream)) => {
                    tracing::debug!(reason = response.reason, "check completed");
                    self.upstream = upstream;
                    self.check_in();
                    if response.reason != STALE {
                        self.host.known_time.confirm();
                    }
                    if let Job::Agent { dir, .. } = &self.settings.job {
                        self.machine
                            .postpone(handover::must_wait(&DataDir::new(Arc::clone(&self.host.platform.vfs), dir.clone())));
                    }
                    if let Some(Err(error)) = verdict {
                        tracing::warn!(code = error.code, error = error.message, "verification failed; nothing is installed");
                        self.refreshed.1 = 0;
                        return self.machine.check_untrusted(&context, &response, &error, now);
                    }
                    if verdict.is_some() {
                        let interval_ms = if KnownTime::is_unset(now) { TIMESTAMP_AGE_STEP_MS } else { RENEWAL_INTERVAL_MS };
                        self.refreshed = (context.runs.clone(), now + interval_ms);
                        self.machine.check_trusted();
                    }
                    self.machine.check_succeeded(&context, &response, now);
                    self.enrol_failure.iter().for_each(|(error, _)| self.machine.enrolment_failed(&error.message, now));
                }
                Err(error) => {
                    tracing::warn!(error = error.message, "check failed");
                    if error.kind == ErrorKind::UnknownProduct {
                        self.check_in();
                    }
                    self.check_failed(&error, now, random);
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
            Exchange::Report(batch, Err(error)) if error.kind == ErrorKind::Rejected => {
                self.machine.report_rejected(&batch, &error.message, now)
            }
            Exchange::Report(batch, Err(error)) => {
                tracing::warn!(error = error.message, "cannot report events; they stay queued");
                self.machine.report_failed(&batch, &error.message, error.retry_after_ms, now, random);
            }
        }
    }

    fn check_in(&mut self) {
        if handover::check_in(self.dir.vfs(), self.settings.check_in_file.as_deref()) {
            self.settings.check_in_file = None;
        }
    }

    /// Shuts down gracefully, so that the next start counts no crash.
    async fn stop(mut self, control: Control) {
        self.stop_children(control).await;
        self.save();
        tracing::info!("agent stopped");
    }
}

fn delay_until(at_ms: i64, now: i64) -> Duration {
    Duration::from_millis(at_ms.saturating_sub(now).max(0).unsigned_abs())
}

/// Waits for `work`, or forever if there is none.
async fn or_pending<T>(work: Option<impl Future<Output = T>>) -> T {
    match work {
        Some(work) => work.await,
        None => pending().await,
    }
}
